'use strict';
// Tests rabbitmq-stream-js-client. test/streams runs this script.
// usage: streams.js PHASE HOST PORT USE_ADDRESS_RESOLVER CA_FILE
const {existsSync, readFileSync} = require('node:fs');
const {connect, Offset} = require('rabbitmq-stream-js-client');
const {CompressionType} = require('rabbitmq-stream-js-client/dist/compression');
const {addrs: [hostname, port, resolver, caFile], add, finish, mark, pause, same, unique, until, Inbox} = require('./harness');

const LIMIT = 60000;
const range = (first, end) => Array.from({length: end - first}, (_, i) => first + i);
const content = (value) => Buffer.from(String(value));

const open = (listeners) => connect({
  hostname, port: Number(port), username: 'guest', password: 'guest', vhost: '/', listeners,
  ssl: caFile ? {ca: readFileSync(caFile, 'utf8')} : undefined,
  addressResolver: {enabled: resolver === 'true'},
});

// feature adds a case that gets a client and a new stream.
const feature = (name, run) => add('features', name, async () => {
  const client = await open();
  const stream = unique('js');
  await client.createStream({stream});
  await run(client, stream);
  await client.close();
});

// publish calls send with a new publisher, and waits for the given number of confirms.
async function publish(client, params, count, send, filter) {
  const publisher = await client.declarePublisher(params, filter);
  const errors = [];
  publisher.on('publish_confirm', (error, ids) => errors.push(...ids.map(() => error)));
  await send(publisher);
  await publisher.flush();
  await until('all messages are confirmed', () => errors.length >= count, LIMIT);
  same('errors', errors.filter(Boolean), []);
  await client.deletePublisher(publisher.extendedId);
}

// publishRange publishes messages whose body and publishing ID are their number.
const publishRange = (client, params, first, end, filter) => publish(client, params, end - first, async (publisher) => {
  for (const i of range(first, end)) await publisher.basicSend(BigInt(i), content(i));
}, filter);

async function consume(client, params) {
  const inbox = new Inbox();
  inbox.consumer = await client.declareConsumer(params, inbox.put);
  inbox.expect = async (first, end) => {
    for (const i of range(first, end)) {
      const m = await inbox.take(`message ${i}`, LIMIT);
      same('offset and body', [m.offset, m.content.toString()], [BigInt(i), String(i)]);
    }
  };
  return inbox;
}

feature('starts', async (client, stream) => {
  await publishRange(client, {stream}, 0, 500);
  await pause(150);
  const between = new Date();
  await pause(150);
  await publishRange(client, {stream}, 500, 501);
  await pause(150);
  await publishRange(client, {stream}, 501, 502);
  const starts = [[0, Offset.first()], [237, Offset.offset(237n)], [500, Offset.timestamp(between)], [501, Offset.last()], [502, Offset.next()]];
  const inboxes = [];
  for (const [first, offset] of starts) inboxes.push([first, await consume(client, {stream, offset})]);
  await publishRange(client, {stream}, 502, 510);
  for (const [first, inbox] of inboxes) await inbox.expect(first, 510);
  same('first chunk', (await client.streamStatsRequest(stream)).firstChunkId, 0n);
});

feature('stored offsets', async (client, stream) => {
  await publishRange(client, {stream}, 0, 10);
  const inbox = await consume(client, {stream, offset: Offset.first(), consumerRef: 'c'});
  await inbox.expect(0, 10);
  same('code before the first store', await inbox.consumer.queryOffset().catch((e) => e.message.split(' ').at(-1)), '19');
  await inbox.consumer.storeOffset(7n);
  same('stored offset', await inbox.consumer.queryOffset(), 7n);
  same('on another connection', await client.queryOffset({stream, reference: 'c'}), 7n);
});

feature('named producer', async (client, stream) => {
  await publishRange(client, {stream, publisherRef: 'p'}, 0, 60);
  await publishRange(client, {stream, publisherRef: 'p'}, 30, 100);
  same('sequence', await (await client.declarePublisher({stream, publisherRef: 'p'})).getLastPublishingId(), 99n);
  await (await consume(client, {stream, offset: Offset.first()})).expect(0, 100);
});

feature('sub-batches', async (client, stream) => {
  const batch = (first, end) => range(first, end).map((n) => ({content: content(n)}));
  await publish(client, {stream}, 4, async (publisher) => { // without pauses, so that the entries could share a chunk
    await publisher.send(content(0));
    await publisher.flush();
    await publisher.sendSubEntries(batch(1, 10), CompressionType.None);
    await publisher.sendSubEntries(batch(10, 19), CompressionType.Gzip);
    await publisher.send(content(19));
  });
  const inbox = await consume(client, {stream, offset: Offset.first()});
  for (const i of range(0, 20)) same('body', (await inbox.take()).content.toString(), String(i)); // the client does not number the records
});

feature('filters', async (client, stream) => {
  for (const [i, value] of ['red', 'blue', undefined, 'red'].entries()) await publishRange(client, {stream}, 10 * i, 10 * i + 10, () => value);
  const filtered = (value, matchUnfiltered) =>
    consume(client, {stream, offset: Offset.first(), filter: {values: [value], matchUnfiltered, postFilterFunc: () => true}});
  const red = await filtered('red', false);
  await red.expect(0, 10);
  await red.expect(30, 40);
  await (await filtered('blue', true)).expect(10, 30);
});

feature('single active consumer', async (client, stream) => {
  const other = await open();
  const member = {stream, offset: Offset.first(), consumerRef: 'g', singleActive: true};
  await publishRange(client, {stream}, 0, 10);
  const active = await consume(client, member);
  await active.expect(0, 10);
  const resume = async (reference) => Offset.offset(await other.queryOffset({reference, stream}) + 1n);
  const standby = await consume(other, {...member, consumerUpdateListener: resume});
  await publishRange(client, {stream}, 10, 20);
  await active.expect(10, 20);
  same('messages of the inactive consumer', standby.items, []);
  await active.consumer.storeOffset(14n);
  await client.closeConsumer(active.consumer.extendedId);
  await standby.expect(15, 20);
  await other.close();
});

for (const routingStrategy of ['hash', 'key']) {
  feature(`super stream with ${routingStrategy} routing`, async (client) => {
    const superStream = unique('super');
    const keys = ['a', 'b', 'c'];
    await client.createSuperStream({streamName: superStream}, keys);
    same('partitions', await client.queryPartitions({superStream}), keys.map((key) => `${superStream}-${key}`));
    const publisher = await client.declareSuperStreamPublisher({superStream, routingStrategy}, (_, options) => options.messageProperties.messageId);
    const key = (i) => (routingStrategy === 'key' ? keys[i % 3] : String(i));
    for (const i of range(0, 30)) await publisher.send(content(i), {messageProperties: {messageId: key(i)}});
    const partitionOf = new Map();
    await client.declareSuperStreamConsumer({superStream}, (m, consumer) => { partitionOf.set(Number(m.content), consumer.streamName); });
    await until('all messages arrive', () => partitionOf.size === 30, LIMIT);
    same('partitions in use', new Set(partitionOf.values()).size, 3);
    if (routingStrategy === 'key') for (const [i, partition] of partitionOf) same('partition', partition, `${superStream}-${key(i)}`);
  });
}

feature('deletion while in use', async (client, stream) => {
  const updates = new Inbox();
  const user = await open({metadata_update: updates.put});
  await user.declarePublisher({stream});
  await consume(user, {stream, offset: Offset.first()});
  await client.deleteStream({stream});
  for (const what of ['the first update', 'the second update']) same(what, (await updates.take(what, LIMIT)).metadataInfo, {code: 6, stream});
  await until('the client has dropped both', () => user.publisherCounts() + user.consumerCounts() === 0, LIMIT);
  await user.close();
});

// The client has no automatic recovery, so applications call restart. After killing node N, the test creates the file $TMPDIR/killed-N.
add('recovery', 'restart after a node is killed', async () => {
  const client = await open();
  const stream = unique('js');
  await client.createStream({stream});
  const publisher = await client.declarePublisher({stream, publisherRef: 'p'});
  const received = new Map();
  await client.declareConsumer({stream, offset: Offset.first()}, (m) => { received.set(Number(m.offset), Number(m.content)); });
  for (const round of range(0, 4)) {
    if (round > 0) {
      await until(`node ${round} is killed`, () => existsSync(`${process.env.TMPDIR}/killed-${round}`), LIMIT);
      await client.restart();
    }
    const all = range(0, 20 * round + 20);
    for (const i of all) await publisher.basicSend(BigInt(i), content(i));
    await until('all messages arrive', () => received.size >= all.length, LIMIT);
    same('offsets and bodies', [...received], all.map((i) => [i, i]));
    mark(`round ${round}`);
  }
});

finish();
