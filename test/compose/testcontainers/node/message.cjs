// Starts the image in WARREN_IMAGE with the RabbitMQ module of Testcontainers, and passes a message through it.
const assert = require("node:assert/strict");
const { test } = require("node:test");
const { RabbitMQContainer } = require("@testcontainers/rabbitmq");
const amqp = require("amqplib");

test("a message passes through the container", async (t) => {
  const container = await new RabbitMQContainer(process.env.WARREN_IMAGE).withNetworkMode(process.env.WARREN_NETWORK).start();
  t.after(() => container.stop());
  const connection = await amqp.connect(container.getAmqpUrl());
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue("orders");
  channel.sendToQueue("orders", Buffer.from("an order"));
  await channel.waitForConfirms();
  const message = await channel.get("orders", { noAck: true });
  await connection.close();
  assert.equal(String(message.content), "an order");
});
