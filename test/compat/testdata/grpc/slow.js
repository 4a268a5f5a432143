// A push consumer whose listener runs until a file exists. Arguments: the file, the endpoint. It runs until it is killed.
const { existsSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const { ConsumeResult, PushConsumer } = require('rocketmq-client-nodejs');

const [file, endpoints] = process.argv.slice(2);

async function consume() {
  console.log('listener called');
  while (!existsSync(file)) {
    await sleep(50);
  }
  return ConsumeResult.SUCCESS;
}

new PushConsumer({
  endpoints,
  namespace: '',
  consumerGroup: 'slow-node',
  subscriptions: new Map([['slow', '*']]),
  messageListener: { consume },
  requestTimeout: 60_000,
  logger: { info() {}, debug() {}, warn: console.warn, error: console.error },
}).startup();
