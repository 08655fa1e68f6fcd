// Real browser clients over WebSocket. usage: clients.mjs ORIGIN NODES WARREN
// ORIGIN serves node_modules, NODES is a JSON list of endpoints, and WARREN is the executable.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { launch, require } from "./browser.mjs";

const [origin, endpoints, warren] = process.argv.slice(2);
/** @type {{http: string, amqp: string, webSTOMP: string, webMQTT: string}[]} */
const [n1, n2, n3] = JSON.parse(endpoints);
/** @type {(node: {http: string}, protocol: string) => string} */
const onManagementPort = (node, protocol) => `ws://${node.http}/ws/${protocol}`;
/** @type {(...args: string[]) => string[]} */
const ctl = (...args) => execFileSync(warren, ["-s", ...args], { argv0: "warrenctl", encoding: "utf8" }).split("\n").filter(Boolean).sort();

/** Runs in the browser. It defines connect, whose clients subscribe to one topic and record what arrives in received. */
function defineClients() {
  const received = (window.received = {});
  const stomp = (url, topic, record) =>
    new Promise((resolve, reject) => {
      const client = new window.StompJs.Client({ brokerURL: url, reconnectDelay: 0, connectHeaders: { login: "guest", passcode: "guest", host: "/" } });
      const destination = "/topic/" + topic.join(".");
      client.onWebSocketClose = () => (record("closed"), reject(new Error("closed")));
      client.onStompError = (frame) => (record("error: " + frame.body.trim()), reject(new Error(frame.body)));
      client.onConnect = () => {
        client.watchForReceipt("subscribed", () => resolve({ publish: (body) => client.publish({ destination, body }), close: () => client.deactivate() }));
        client.subscribe(destination, (m) => (record(m.body), m.ack()), { ack: "client-individual", receipt: "subscribed" });
      };
      client.activate();
    });
  const mqtt = (protocolVersion, qos) => async (url, topic, record, clientId) => {
    const client = await window.mqtt.connectAsync(url, { protocolVersion, clientId, username: "guest", password: "guest", reconnectPeriod: 0 }, false);
    client.on("message", (_, payload) => record(payload.toString())).on("close", () => record("closed"));
    await client.subscribeAsync(topic.join("/"), { qos });
    return { publish: async (body) => void (await client.publishAsync(topic.join("/"), body, { qos })), close: () => client.endAsync() };
  };
  const amqp = async (url, topic, record) => {
    const { AMQPWebSocketClient } = await import("/@cloudamqp/amqp-client/dist/amqp-websocket-client.mjs");
    const connection = await new AMQPWebSocketClient(url, "/", "guest", "guest").connect();
    const channel = await connection.channel();
    await channel.confirmSelect();
    const { name } = await channel.queueDeclare("");
    await channel.queueBind(name, "amq.topic", topic.join("."));
    await channel.basicConsume(name, { noAck: true }, (m) => record(m.bodyToString()));
    return { publish: (body) => channel.basicPublish("amq.topic", topic.join("."), body), close: () => connection.close() };
  };
  const kinds = { stomp, mqtt311: mqtt(4, 1), mqtt5: mqtt(5, 2), mqtt5qos0: mqtt(5, 0), amqp };
  window.clients = {};
  window.connect = async (kind, url, topic) => {
    const bodies = (received[kind] = []);
    window.clients[kind] = await kinds[kind](url, topic, (body) => bodies.push(body), kind);
  };
}

const browser = await launch();
const page = await browser.newPage();
page.setDefaultTimeout(60000);
await page.goto(origin + "/mqtt/dist/");
await page.addScriptTag({ url: "/mqtt/dist/mqtt.min.js" });
await page.addScriptTag({ url: "/@stomp/stompjs/bundles/stomp.umd.min.js" });
await page.evaluate(defineClients);

/** @type {(kind: string, url: string, topic: string[]) => Promise<void>} */
const connect = (kind, url, topic) => page.evaluate((args) => window.connect(...args), [kind, url, topic]);
const closeAll = () => page.evaluate(async () => {
  await Promise.all(Object.values(window.clients).map((c) => c.close()));
  window.clients = {};
});
/** @type {(kind: string, count: number) => Promise<string[]>} */
async function received(kind, count) {
  await page.waitForFunction(([kind, count]) => window.received[kind].length >= count, [kind, count], { polling: 20 });
  return page.evaluate((kind) => window.received[kind], kind);
}

/**
 * Connects the browser clients and an AMQP client over TCP to one topic. Each publishes once, and each must receive everything.
 * @param {Record<string, string>} urls by kind of client
 * @param {string[]} topic
 */
async function everyClientHearsEveryOther(urls, topic) {
  for (const [kind, url] of Object.entries(urls)) await connect(kind, url, topic);
  // The padding makes each message span several reads.
  const body = (/** @type {string} */ sender) => `${sender} → ${"é".repeat(40000)}`;
  const want = [...Object.keys(urls), "tcp"].map(body).sort();
  const tcp = await require("amqplib").connect("amqp://guest:guest@" + n1.amqp);
  try {
    const channel = await tcp.createChannel();
    const { queue } = await channel.assertQueue("", { exclusive: true });
    await channel.bindQueue(queue, "amq.topic", topic.join("."));
    await page.evaluate(() => void (window.received.tcp = []));
    await channel.consume(queue, (m) => page.evaluate((text) => window.received.tcp.push(text), m.content.toString()), { noAck: true });
    channel.publish("amq.topic", topic.join("."), Buffer.from(body("tcp")));
    for (const kind of Object.keys(urls)) await page.evaluate(([kind, text]) => window.clients[kind].publish(text), [kind, body(kind)]);
    for (const kind of [...Object.keys(urls), "tcp"]) {
      const got = (await received(kind, want.length)).sort();
      assert.ok(got.join() === want.join(), `${kind} received ${got.map((text) => `${text.slice(0, 12)} (${text.length})`)}`);
    }
  } finally {
    await tcp.close();
  }
}

/** @type {(name: string, run: () => Promise<void>) => Promise<void>} */
async function test(name, run) {
  try {
    await run();
    await closeAll();
    console.log(`ok ${name}`);
  } catch (e) {
    process.exitCode = 1;
    console.log(`FAIL ${name}: ${String(e.message).replace(/\s+/g, " ")}`);
  }
}

await test("an_allowed_origin_uses_the_management_port", async () => {
  await everyClientHearsEveryOther({
    stomp: onManagementPort(n2, "stomp"), mqtt311: onManagementPort(n3, "mqtt"), mqtt5: onManagementPort(n3, "mqtt"),
    mqtt5qos0: onManagementPort(n2, "mqtt"), amqp: onManagementPort(n3, "amqp"),
  }, ["rooms", "1"]);
  assert.deepEqual(ctl("list_connections", "protocol", "node").filter((line) => line.startsWith("Web")),
    ["Web AMQP 0-9-1\tn3", "Web MQTT 3-1-1\tn3", "Web MQTT 5-0\tn2", "Web MQTT 5-0\tn3", "Web STOMP 1.2\tn2"]);
  assert.deepEqual(ctl("list_web_mqtt_connections", "client_id", "protocol"),
    ["mqtt311\t{'Web MQTT', {3,1,1}}", "mqtt5\t{'Web MQTT', {5, 0}}", "mqtt5qos0\t{'Web MQTT', {5, 0}}"]);
  assert.deepEqual(ctl("list_mqtt_connections"), []);
});

// The first node has no allow-list. As in RabbitMQ, its own WebSocket ports then accept every origin.
await test("clients_use_rabbitmqs_ports_and_path", () =>
  everyClientHearsEveryOther({ stomp: n1.webSTOMP, mqtt311: n2.webMQTT, mqtt5: n3.webMQTT, mqtt5qos0: n1.webMQTT }, ["rooms", "2"]));

await test("a_foreign_origin_is_refused_on_the_management_port", async () => {
  for (const [kind, protocol] of [["stomp", "stomp"], ["mqtt5", "mqtt"], ["amqp", "amqp"]]) {
    const url = onManagementPort(n1, protocol);
    // Scripts cannot see why a handshake failed, but the browser's console says it.
    const forbidden = page.waitForEvent("console", (m) => m.text().includes(url) && m.text().includes("403"));
    await Promise.all([forbidden, assert.rejects(connect(kind, url, ["rooms", "3"]))]);
  }
});

await test("a_closed_stomp_client_gets_the_reason", async () => {
  await connect("stomp", onManagementPort(n3, "stomp"), ["rooms", "4"]);
  const [name] = ctl("list_stomp_connections", "node", "conn_name").find((line) => line.startsWith("n3")).split("\t").slice(1);
  ctl("close_connection", name, "maintenance window");
  assert.match((await received("stomp", 2)).join(), /^error: .*maintenance window,closed$/);
});

await browser.close();
