// Sends to two lite topics of "chat", and receives only the one to which it subscribes.
const { ConsumeResult, LitePushConsumerBuilder, OffsetOption, Producer } = require('rocketmq-client-nodejs');

const topic = 'chat';
const { ACCESS_KEY: accessKey, SECRET_KEY: accessSecret } = process.env;
const config = {
  endpoints: process.argv[2] ?? '127.0.0.1:8081',
  namespace: '',
  sessionCredentials: accessKey ? { accessKey, accessSecret } : undefined,
  // The default logger writes errors only to a file, and prints a stack trace at every shutdown.
  logger: { info() {}, warn: console.warn, error: console.error },
};

async function main() {
  let finish;
  const done = new Promise((resolve) => (finish = resolve));
  const consume = (message) => {
    console.log('received', message.liteTopic, message.body.toString());
    if (message.body.toString() === 'bye') finish();
    return ConsumeResult.SUCCESS;
  };
  const consumer = await new LitePushConsumerBuilder()
    .setClientConfiguration(config)
    .setConsumerGroup('agents')
    .bindTopic(topic)
    .setMessageListener({ consume })
    .build();
  await consumer.subscribeLite('ann', OffsetOption.MAX_OFFSET); // Without the option, it continues at the group's position.

  const producer = new Producer({ ...config, topic });
  await producer.startup();
  for (const [liteTopic, text] of [['ann', 'hello'], ['bob', 'unheard'], ['ann', 'bye']]) {
    await producer.send({ topic, liteTopic, body: Buffer.from(text) });
  }
  await done;
  await producer.shutdown();
  await consumer.close();
  process.exit(); // A push consumer leaves timers running.
}

main();
