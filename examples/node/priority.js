// Sends three jobs to the priority topic "jobs", and receives the most urgent first.
const { Producer, SimpleConsumer } = require('rocketmq-client-nodejs');

const topic = 'jobs';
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
  for (const priority of [1, 3, 2]) {
    await producer.send({ topic, priority, body: Buffer.from(`job-${priority}`) });
  }
  await producer.shutdown();

  const consumer = new SimpleConsumer({ ...config, consumerGroup: 'workers', subscriptions: new Map([[topic, '*']]) });
  await consumer.startup();
  for (let left = 3; left > 0; ) {
    for (const job of await consumer.receive(1, 30_000)) {
      console.log('received', job.body.toString());
      await consumer.ack(job);
      left--;
    }
  }
  await consumer.shutdown();
}

main();
