// Edits policies and queue arguments in forms, and compares previews with the real effect. usage: policies.mjs URL AMQP_ADDRESS [SCREENSHOT_DIRECTORY]
import assert from "node:assert/strict";
import { launch, require } from "./browser.mjs";
import { actions, attend } from "./checks.mjs";

const [url, broker, pictures] = process.argv.slice(2);
const markup = "orders.<img src=x onerror=alert(1)>";
const large = "9007199254740993"; // a double cannot hold it

/** Returns the response as text, which keeps large numbers.
 * @type {(method: string, path: string, body?: object) => Promise<string>} */
async function api(method, path, body) {
  const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${path}: ${text}`);
  return text;
}

const connection = await require("amqplib").connect("amqp://guest:guest@" + broker);
const channel = await connection.createConfirmChannel();
const browser = await launch();
const page = await browser.newPage({ viewport: { width: 1366, height: 768 } });
const dialog = page.locator("dialog");
const button = (/** @type {string} */ name, where = dialog) => where.getByRole("button", { name, exact: true });
const field = (/** @type {string} */ label) => dialog.getByLabel(label, { exact: true });
const closed = () => dialog.waitFor({ state: "detached" });
const offered = () => field("Setting").locator("option").allTextContents();

/** @type {(key: string) => Promise<void>} */
const insert = (key) => field("Setting").selectOption(key).then(() => button("Insert").click());

/** @param {string} queue @param {number} messages */
async function publish(queue, messages) {
  for (let i = 0; i < messages; i++) channel.sendToQueue(queue, Buffer.from("an order"));
  await channel.waitForConfirms();
}

/** @param {string} queue @param {number} messages */
async function holds(queue, messages) {
  for (const end = Date.now() + 60000; ; await page.waitForTimeout(50)) {
    const { messageCount } = await channel.checkQueue(queue);
    if (messageCount === messages) return;
    assert.ok(Date.now() < end, `${queue} has ${messageCount} messages, not ${messages}`);
  }
}

/** @param {string} name */
async function fitsBothScreens(name) {
  for (const [width, height] of [[390, 844], [1366, 768]]) {
    await page.setViewportSize({ width, height });
    assert.ok(await dialog.evaluate((d) => d.scrollWidth <= d.clientWidth), `${name} overflows at ${width} pixels`);
    if (pictures) await page.screenshot({ path: `${pictures}/${name}-${width}.png` });
  }
}

async function aPreviewEqualsTheEffect() {
  await button("Add", page).click();
  await field("Name").fill("short");
  await field("Pattern").fill("^orders");
  await field("Priority").fill("1");
  await insert("max-length");
  await page.waitForFunction(() => document.activeElement.id === "definition-0");
  await page.keyboard.type("40");
  await dialog.getByText("can remove waiting messages").waitFor();
  await insert("dead-letter-exchange");
  await field("dead-letter-exchange").fill("amq.fanout");
  await fitsBothScreens("policy-form");
  await page.keyboard.press("Enter");
  for (const text of ["70 messages would be removed from 2 queues at once (70 dead-lettered, 0 discarded).", `2 queues: ${markup}, orders.eu`,
    'replaces "base", and lacks its consumer-timeout', "1 queue: orders.log"]) await dialog.getByText(text).first().waitFor();
  assert.ok(await button("Save").isDisabled());
  await fitsBothScreens("policy-preview");
  await holds("orders.eu", 100);

  await field("max-length").fill("30"); // outdates the preview
  await button("Preview").click();
  await dialog.getByText("90 messages would be removed").waitFor();
  await page.waitForFunction(() => document.activeElement.name === "confirm");
  await page.keyboard.type("short");
  await page.keyboard.press("Enter");
  await closed();
  await holds("orders.eu", 30);
  await holds(markup, 30);
  await holds("failed", 90);
}

async function aDeletionLetsAnotherPolicyApply() {
  await api("PUT", "policies/%2F/base", { pattern: "^orders.eu", definition: { "max-length": 25 } });
  await button("Delete", page.getByRole("row", { name: /^short/ })).click();
  await dialog.getByText("5 messages would be removed from 1 queue at once (0 dead-lettered, 5 discarded).").waitFor();
  await fitsBothScreens("policy-delete");
  await field("Type short to confirm").fill("short");
  await button("Delete").click();
  await closed();
  await holds("orders.eu", 25);
}

async function aBacklogAfterThePreviewNeedsAConfirmation() {
  await button("Add", page).click();
  await field("Name").fill("late");
  await field("Pattern").fill("^failed");
  await insert("max-length");
  await field("max-length").fill("90");
  await button("Preview").click();
  await dialog.getByText("No messages would be removed.").waitFor();
  await publish("failed", 1);
  await button("Save").click();
  await field("Type late to confirm").waitFor();
  await button("Cancel").click();
  await closed();
  await holds("failed", 91);
}

async function aLostRouteNeedsAConfirmationOrIsInherited() {
  await channel.assertQueue("wait", { arguments: { "x-queue-type": "quorum" } });
  await publish("wait", 20);
  await api("PUT", "policies/%2F/" + encodeURIComponent("<b>retry"), { pattern: "^wait$", definition: { "dead-letter-exchange": "amq.fanout" } });
  await button("Add", page).click();
  await field("Name").fill("limit");
  await field("Pattern").fill("^wait");
  await field("Priority").fill("1");
  await insert("max-unacked");
  await field("max-unacked").fill("10");
  await button("Preview").click();
  for (const text of ["1 queue could lose messages", "loses its present dead-letter route, and holds 20 messages", "Not checked:"]) await dialog.getByText(text).waitFor();
  await field("Type limit to confirm").waitFor();
  assert.ok(await button("Save").isDisabled());
  await fitsBothScreens("policy-lost-route");

  await button("Keep the displaced keys").click();
  await dialog.getByText('dead-letter-exchange from "<b>retry", max-unacked from "limit"').waitFor();
  await dialog.getByText("No messages would be removed.").waitFor();
  assert.equal(await field("inherit").inputValue(), "true");
  await fitsBothScreens("policy-inherit");
  await button("Save").click();
  await closed();

  await page.goto(url + "/#/queues/%2F/wait?tab=settings");
  for (const name of [/^dead-letter-exchange amq.fanout policy <b>retry/, /^max-unacked 10 policy limit/]) await page.getByRole("row", { name }).waitFor();
  if (pictures) await page.screenshot({ path: `${pictures}/policy-sources.png` });
  await page.goto(url + "/#/policies");
}

async function editingKeepsLargeNumbers() {
  await button("Add", page).click();
  await field("Name").fill("large");
  await field("Pattern").fill("^none");
  await field("Apply to").selectOption("streams");
  await insert("max-length-bytes");
  assert.deepEqual((await offered()).filter((key) => /^(max-age|message-ttl|ha-mode|queue-type)/.test(key)), ["max-age (can remove messages)"]);
  await field("max-length-bytes").fill(large);
  await button("Preview").click();
  await button("Save").click();
  await closed();
  await button("Edit", page.getByRole("row", { name: /^large/ })).click();
  await insert("silence-findings");
  await field("silence-findings").selectOption(["no_consumers", "queue_growing"]);
  await button("Preview").click();
  await button("Save").click();
  await closed();
  assert.ok((await api("GET", "policies/%2F/large")).includes(`{"max-length-bytes":${large},"silence-findings":["no_consumers","queue_growing"]}`));
}

async function switchingLosesNothing() {
  await page.goto(url + "/#/queues");
  await button("Add a queue", page).click();
  await field("Name").fill("new");
  await button("Edit as JSON").click();
  const json = dialog.getByRole("textbox", { name: "Arguments" });
  await json.fill('{"x-max-length": ');
  await button("Edit as a form").click();
  await dialog.getByText("The JSON is invalid").waitFor();
  const kept = `"x-max-length-bytes": ${large}, "${markup}": {"a":[${large},"}, \\""]}`;
  await json.fill(`{${kept}}`);
  await button("Edit as a form").click();
  await insert("single-active-consumer");
  await field("x-single-active-consumer").selectOption("true");
  assert.deepEqual((await offered()).filter((key) => /^x-(max-age|max-length-bytes|queue-type)|^alternate/.test(key)), []);
  await fitsBothScreens("queue-arguments");
  await button("Edit as JSON").click();
  assert.equal(await json.inputValue(), `{${kept}, "x-single-active-consumer": true}`);
  await button("Add").click();
  await closed();
  assert.ok((await api("GET", "queues/%2F/new")).includes(`"x-max-length-bytes":${large},"x-queue-type":"quorum","x-single-active-consumer":true`));
}

try {
  for (const [name, messages] of Object.entries({ "orders.eu": 100, [markup]: 50, failed: 0 })) {
    await channel.assertQueue(name, { arguments: { "x-queue-type": "quorum" } });
    await publish(name, messages);
  }
  await channel.assertQueue("orders.log", { arguments: { "x-queue-type": "stream" } });
  await channel.bindQueue("failed", "amq.fanout", "");
  await api("PUT", "policies/%2F/base", { pattern: "^orders.eu", definition: { "consumer-timeout": 60000 } });

  /** @type {string[]} */
  const errors = [];
  page.setDefaultTimeout(60000);
  await attend(page);
  await actions(page, new Set(), new Set());
  await page.goto(url + "/#/policies");
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("console", (m) => m.type() === "error" && errors.push(m.text()));
  await page.keyboard.press("Enter");
  await aPreviewEqualsTheEffect();
  await aDeletionLetsAnotherPolicyApply();
  await aBacklogAfterThePreviewNeedsAConfirmation();
  await aLostRouteNeedsAConfirmationOrIsInherited();
  await editingKeepsLargeNumbers();
  await switchingLosesNothing();
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
  await connection.close();
}
console.log("ok policy_previews_equal_the_effect");
