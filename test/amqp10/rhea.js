'use strict';
// rhea scenarios. Their output is compared with RabbitMQ's. The arguments are: CASE PREFIX URL URL URL.
const {once} = require('node:events');
const rhea = require('rhea');
const WebSocket = require('ws');

const [name, prefix, ...urls] = process.argv.slice(2);
const queue = `/queues/${prefix}q`;
const connections = [];

/** Connects to the next node, over TCP or WebSocket. */
async function connect() {
  const url = new URL(urls[connections.length % urls.length]);
  const container = rhea.create_container();
  const options = {username: 'guest', password: 'guest', reconnect: false, max_frame_size: 4096};
  if (url.protocol === 'ws:') options.connection_details = container.websocket_connect(WebSocket)(url.href, ['amqp']);
  else Object.assign(options, {host: url.hostname, port: url.port});
  const connection = container.connect(options);
  connections.push(connection);
  connection.on('disconnected', (context) => { throw new Error(`disconnected: ${context.error}`); });
  await once(connection, 'connection_open');
  return connection;
}

/**
 * Sends durable messages one at a time, and prints their outcomes.
 * @param {string} address
 * @param {...unknown} bodies
 */
async function publish(address, ...bodies) {
  const sender = (await connect()).open_sender(address);
  for (const outcome of ['accepted', 'released', 'rejected']) sender.on(outcome, () => console.log(address, outcome));
  await once(sender, 'sendable');
  for (const body of bodies) {
    sender.send({durable: true, body});
    await once(sender, 'settled');
  }
}

/**
 * Attaches a receiver without credit.
 * @param {string} source
 */
async function attach(source) {
  const receiver = (await connect()).open_receiver({source, credit_window: 0, autoaccept: false});
  await once(receiver, 'receiver_open');
  return receiver;
}

/**
 * Grants one credit and waits for the message.
 * @param {import('rhea').Receiver} receiver
 */
async function next(receiver) {
  receiver.add_credit(1);
  return (await once(receiver, 'message'))[0];
}

const cases = {
  async outcomes() {
    await publish(queue, {order: [1, 'two']});
    await publish(`/exchanges/amq.direct/${prefix}unbound`, 'unroutable');
    const receiver = await attach(queue);
    for (const settle of [(d) => d.modified({delivery_failed: true}), (d) => d.reject()]) {
      const {message, delivery} = await next(receiver);
      console.log(JSON.stringify(message.body), 'delivery count', message.delivery_count ?? 0);
      settle(delivery);
    }
    const {message} = await next(await attach(`/queues/${prefix}dead`));
    console.log('dead letter:', message.message_annotations['x-opt-deaths'][0].reason);
  },
  async drain() {
    await publish(queue, 'a', 'b');
    const receiver = await attach(queue);
    receiver.on('message', ({message}) => console.log(message.body));
    receiver.add_credit(10);
    receiver.drain_credit();
    await once(receiver, 'receiver_drained');
    console.log('drained, credit', receiver.credit);
  },
  async large() {
    const body = Array.from({length: 100000}, (_, i) => i).join();
    await publish(queue, body);
    console.log('intact:', (await next(await attach(queue))).message.body === body);
  },
  async errors() {
    const connection = await connect();
    const [{sender}] = await once(connection.open_sender(`${queue}-missing`), 'sender_error');
    console.log('target:', sender.error.condition);
    const [{receiver}] = await once(connection.open_receiver({source: `${queue}-missing`, credit_window: 0}), 'receiver_error');
    console.log('source:', receiver.error.condition);
  },
};

async function main() {
  await cases[name]();
  for (const connection of connections) {
    connection.removeAllListeners('disconnected').on('disconnected', () => {});
    connection.close();
    await once(connection, 'connection_close');
  }
}

main();
