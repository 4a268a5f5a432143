// Sends a message to the topic "greetings" with RocketMQ 5's gRPC client, then receives and acknowledges it.
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const topic = 'greetings';
const { ACCESS_KEY: accessKey, SECRET_KEY: accessSecret } = process.env;
const config = {
  endpoints: process.argv[2] ?? '127.0.0.1:8081',
  namespace: '',
  sessionCredentials: accessKey ? { accessKey, accessSecret } : undefined,
  // The default logger writes errors only to a file, and prints a stack trace at every shutdown.
  logger: { info() {}, warn: console.warn, error: console.error },
};

async function main() {
  const producer = new Producer({ ...config, topic });
  await producer.startup();
  const receipt = await producer.send({ topic, body: Buffer.from('hello from node') });
  console.log('sent', receipt.messageId);
  await producer.shutdown();

  const consumer = new SimpleConsumer({ ...config, consumerGroup: 'greeter-node', subscriptions: new Map([[topic, '*']]) });
  await consumer.startup();
  for (let done = false; !done; ) {
    // A message that is not acknowledged within 30 seconds is delivered again.
    for (const message of await consumer.receive(16, 30_000)) {
      console.log('received', message.body.toString());
      await consumer.ack(message);
      done ||= message.messageId === receipt.messageId;
    }
  }
  await consumer.shutdown();
}

main();
