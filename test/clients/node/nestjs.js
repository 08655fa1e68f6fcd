'use strict';
// A NestJS worker on the RabbitMQ transport. Every case checks that all jobs are done.
// usage: nestjs.js PHASE ADDR...
require('reflect-metadata');
const {Controller, Module} = require('@nestjs/common');
const {NestFactory} = require('@nestjs/core');
const {ClientProxyFactory, Ctx, EventPattern, Payload, Transport} = require('@nestjs/microservices');
const {lastValueFrom} = require('rxjs');
const {add, addrs, finish, mark, pause, same, unique, until, url, within} = require('./harness');

// RabbitMQ checks consumer timeouts once a minute.
const recoveryLimit = 80000;

/** Jobs is a queue with a producer. It records which jobs are done. */
class Jobs {
  sent = 0;
  /** @type {Set<number>} */
  done = new Set();
  /** @type {unknown[]} */
  errors = []; // logged by the workers

  /** @param {Record<string, unknown>} [args] additional queue arguments */
  constructor(args = {}) {
    this.options = {queue: unique('nestjs'), queueOptions: {durable: true, arguments: {'x-queue-type': 'quorum', ...args}}};
    this.producer = ClientProxyFactory.create({transport: Transport.RMQ, options: {...this.options, urls: [url(1)], persistent: true}});
  }

  /** @param {number} count */
  async send(count) {
    for (let i = 0; i < count; i++) await lastValueFrom(this.producer.emit('job', {id: this.sent++}));
  }

  /**
   * Starts a worker on the first node. The calls of decorators are those that TypeScript would generate.
   * @param {(id: number) => unknown} work
   * @returns {Promise<import('@nestjs/common').INestMicroservice>}
   */
  async startWorker(work) {
    const {done, errors} = this;
    class Worker {
      /**
       * @param {{id: number}} job
       * @param {import('@nestjs/microservices').RmqContext} context
       */
      async handle({id}, context) {
        await work(id);
        context.getChannelRef().ack(context.getMessage()); // throws if the channel is closed
        done.add(id);
      }
    }
    Payload()(Worker.prototype, 'handle', 0);
    Ctx()(Worker.prototype, 'handle', 1);
    EventPattern('job')(Worker.prototype, 'handle', Object.getOwnPropertyDescriptor(Worker.prototype, 'handle'));
    Controller()(Worker);
    class App {}
    Module({controllers: [Worker]})(App);
    const app = await NestFactory.createMicroservice(App, {
      transport: Transport.RMQ,
      logger: {log() {}, warn() {}, error: (e) => errors.push(e)},
      options: {
        ...this.options, urls: addrs.map((_, i) => url(i)), noAck: false, prefetchCount: 1, socketOptions: {reconnectTimeInSeconds: 1},
      },
    });
    await app.listen();
    return app;
  }

  async awaitDone() {
    await until(`all ${this.sent} jobs are done`, () => this.done.size === this.sent, recoveryLimit);
  }

  /** @param {import('@nestjs/common').INestMicroservice} worker */
  async close(worker) {
    await within('close', Promise.all([worker.close(), this.producer.close()]));
  }
}

add('features', 'closes_cleanly', async () => {
  for (let round = 0; round < 5; round++) {
    const jobs = new Jobs();
    const worker = await jobs.startWorker(() => {});
    await jobs.send(10);
    await jobs.awaitDone();
    await jobs.close(worker);
    same('logged errors', jobs.errors, []);
  }
});

/** @param {() => Promise<unknown>} firstAttempt of a job that exceeds the consumer timeout */
async function survivesTimeout(firstAttempt) {
  const jobs = new Jobs({'x-consumer-timeout': 2000});
  let attempts = 0;
  const worker = await jobs.startWorker((id) => id === 2 && attempts++ === 0 && firstAttempt());
  await jobs.send(10);
  await jobs.awaitDone();
  await jobs.close(worker);
}

add('features', 'continues_after_a_slow_job', () => survivesTimeout(() => pause(5000)));
add('features', 'continues_after_a_job_that_hangs', () => survivesTimeout(() => new Promise(() => {})));

add('recovery', 'recovers_when_its_node_is_killed', async () => {
  const jobs = new Jobs();
  const worker = await jobs.startWorker(() => pause(10));
  let disconnected = false;
  worker.status.subscribe((status) => { disconnected ||= status === 'disconnected'; });
  await jobs.send(5);
  await jobs.awaitDone();
  mark('running');
  while (!disconnected) await Promise.all([jobs.send(1), pause(20)]);
  await jobs.send(20);
  await jobs.awaitDone();
  await jobs.close(worker);
});

finish();
