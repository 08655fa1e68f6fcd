// Tests the table of messages. usage: message_table.mjs URL AMQP_ADDRESS
// ONLY selects tests by a regular expression, and SCREENSHOTS names a directory for a screenshot of each.
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { launch, require } from "./browser.mjs";
import { forAll, walk } from "./checks.mjs";

const [url, broker] = process.argv.slice(2);
const [laptop, phone] = [{ width: 1366, height: 768 }, { width: 390, height: 844 }];
const markup = "<img src=x onerror=alert(1)>";

/** Waits until a function returns the wanted value. */
async function becomes(read, want) {
  for (const end = Date.now() + 60000; ; await sleep(100)) {
    try {
      return assert.deepEqual(await read(), want);
    } catch (e) {
      if (Date.now() > end) throw e;
    }
  }
}

const connection = await require("amqplib").connect(`amqp://guest:guest@${broker}`);
const channel = await connection.createConfirmChannel();
const browser = await launch();
const page = await browser.newPage({ viewport: laptop });
page.setDefaultTimeout(60000);
const errors = [];
page.on("pageerror", (e) => errors.push(e.message));
page.on("console", (m) => m.type() === "error" && errors.push(m.text()));
await page.goto(url);
await page.fill("#user", "guest");
await page.fill("#password", "guest");
await page.keyboard.press("Enter");
await page.locator(".side").waitFor();

const screenshot = (name) => process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });

async function test(name, check) {
  if (!name.match(process.env.ONLY ?? "")) return;
  try {
    await page.setViewportSize(laptop);
    await check();
    await screenshot(name);
    await forAll(page, name);
    assert.equal(await page.locator("main img").count(), 0, "a user's text became markup");
    await page.setViewportSize(phone);
    await becomes(() => page.evaluate(() => document.documentElement.scrollWidth), phone.width);
    await screenshot(name + "-phone");
    assert.deepEqual(errors, []);
    console.log(`ok ${name}`);
  } catch (e) {
    console.log(`FAIL ${name}: ${[e.stack, ...errors.splice(0)].join(" ").replace(/\s+/g, " ")}`);
    process.exitCode = 1;
  }
}

const order = (i) => JSON.stringify({ order: 10000 + i, customer: { id: i, country: "DE" }, items: [{ sku: `A-${i}`, qty: 2 }], total: 21.9 });

function publish(queue, from, to) {
  for (let i = from; i < to; i++) channel.sendToQueue(queue, Buffer.from(order(i)), { contentType: "application/json", messageId: `id-${i}`, headers: { tenant: `t${i % 3}` } });
  return channel.waitForConfirms();
}

async function filled(queue, messages, args = {}) {
  await channel.assertQueue(queue, { arguments: args });
  await publish(queue, 0, messages);
}

const rows = page.locator(".message");
const button = (name) => page.getByRole("button", { name, exact: true });
const headings = async () => (await page.getByRole("table", { name: "Messages" }).getByRole("columnheader").allInnerTexts()).map((text) => text.trim());
const cells = async (row) => (await rows.nth(row).locator("tr:first-child td:not(.tick)").allTextContents()).map((text) => text.trim());
const focus = () => page.evaluate(() => document.activeElement.getAttribute("aria-label") ?? document.activeElement.textContent);
const offer = (group, name) => page.getByRole("group", { name: group, exact: true }).getByRole("checkbox", { name, exact: true });
const press = async (...keys) => { for (const key of keys) await page.keyboard.press(key); };

async function open(where, messages) {
  await page.goto(`${url}/#/audit`); // the next page starts without state
  await rows.first().waitFor({ state: "detached" });
  await page.goto(`${url}/#/${where}`);
  await becomes(() => rows.count(), messages);
}

async function showOnly(fields) {
  await button("Columns").click();
  for (const name of ["State", "Published", "Routing key", "Size", "Payload"]) await offer("Message", name).uncheck();
  for (const [group, name] of fields) await offer(group, name).check();
}

await filled("payments.dead", 0);
await filled("payments", 30, { "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "payments.dead" });
await becomes(async () => (await channel.checkQueue("payments.dead")).messageCount, 30);
await filled("events", 30, { "x-queue-type": "stream" });

for (const [name, where] of [["queue", "queues/%2F/payments.dead?tab=messages"], ["stream", "streams/%2F/events?tab=messages"], ["live_tail", "streams/%2F/events?tab=tail"]]) {
  await test(`15_messages_of_a_${name}_fit_on_a_laptop`, async () => {
    await open(where, 20);
    const visible = await rows.evaluateAll((all) => all.map((row) => row.getBoundingClientRect()).filter((box) => box.top >= 0 && box.bottom <= innerHeight).length);
    assert.equal(await page.evaluate(() => scrollY), 0);
    assert.ok(visible >= 15, `${visible} rows fit`);
    await walk(page, name);
    await page.evaluate(() => scrollTo(0, 0));
  });
}

await test("a_phone_shows_the_payload_and_the_details_without_scrolling_sideways", async () => {
  await page.setViewportSize(phone);
  await open("queues/%2F/payments.dead?tab=messages", 20);
  assert.deepEqual(await headings(), ["Number", "Payload"]);
  await rows.nth(1).getByText(order(1)).click();
  await rows.nth(1).getByText(/in payments, .* originally published to \(default\) → payments/).waitFor();
  assert.ok(await page.locator(".message-table .scroll").evaluate((e) => e.scrollWidth <= e.clientWidth));
});

await test("columns_are_chosen_and_remembered_per_queue", async () => {
  await filled("orders", 3);
  await filled("other", 1);
  const defaults = ["Number", "State", "Published", "Routing key", "Size", "Payload"];
  await open("queues/%2F/orders?tab=messages", 3);
  await showOnly([["Properties", "message_id"], ["Headers", "tenant"], ["JSON fields", "customer.country"], ["JSON fields", "items[0].sku"]]);
  await press("Escape");
  await becomes(focus, "Columns");
  await page.reload();
  await becomes(headings, ["Number", "message_id property", "tenant header", "customer.country JSON", "items[0].sku JSON"]);
  assert.deepEqual(await cells(2), ["id-2", "t2", "DE", "A-2"]);
  await open("queues/%2F/other?tab=messages", 1);
  assert.deepEqual(await headings(), defaults);

  await channel.purgeQueue("orders");
  channel.sendToQueue("orders", Buffer.from("plain"));
  await open("queues/%2F/orders?tab=messages", 1);
  await becomes(() => cells(0), ["–", "–", "–", "–"]);
  await button("Columns").click();
  assert.ok(await offer("Headers", "tenant").isChecked(), "a chosen column is offered even if no message has it");
  await button("Reset columns").click();
  await page.reload();
  await becomes(headings, defaults);
});

await test("the_payload_stays_in_view_beside_added_columns", async () => {
  await filled("added", 3);
  await open("queues/%2F/added?tab=messages", 3);
  await button("Columns").click();
  for (const [group, name] of [["JSON fields", "order"], ["Headers", "tenant"], ["JSON fields", "customer.country"]]) await offer(group, name).check();
  await press("Escape");
  const scroll = page.locator(".message-table .scroll");
  assert.ok(await scroll.evaluate((e) => e.scrollWidth <= e.clientWidth));
  await screenshot("added-columns");
  await page.setViewportSize(phone);
  await becomes(async () => (await headings()).slice(0, 3), ["Number", "Payload", "State"]);
  const { x, width } = await page.getByRole("columnheader", { name: "Payload" }).boundingBox();
  assert.ok(width > 150 && x + width < phone.width, `the payload is ${width} pixels wide, at ${x}`);
});

await test("the_keyboard_moves_expands_and_selects", async () => {
  await filled("keys", 5);
  await open("queues/%2F/keys?tab=messages", 5);
  await button("Columns").focus();
  await press("Tab", "Tab", "Tab");
  for (const [key, number] of [["ArrowUp", 1], ["ArrowDown", 2], ["j", 3], ["k", 2], ["End", 5], ["j", 5], ["ArrowUp", 4], ["Home", 1], ["j", 2]]) {
    await press(key);
    assert.equal(await focus(), `Message ${number}`, key);
  }
  for (const [key, expanded] of [["Enter", true], ["Enter", false], ["Space", true]]) {
    await press(key);
    await becomes(() => button("Message 2").getAttribute("aria-expanded"), String(expanded));
  }
  assert.match(await page.locator("#" + (await button("Message 2").getAttribute("aria-controls"))).innerText(), /"order": 10001,[^]*message_id id-1[^]*tenant t1/);
  await press("Tab", "ArrowDown");
  assert.equal(await focus(), "Payload", "the arrow keys scroll the payload");
  await press("Escape");
  await becomes(() => page.locator(".details").count(), 0);
  assert.equal(await focus(), "Message 2");
  await press("Tab");
  assert.equal(await focus(), "Copy command", "Tab skips the other rows");

  await press("Shift+Tab", "x", "j", "x", "j", "x", "x");
  await page.getByRole("status").getByText("2 selected").waitFor();
  const all = page.getByLabel("Select the messages on this page");
  assert.ok(await all.evaluate((box) => box.indeterminate));
  await page.locator("section").getByRole("button", { name: "Delete", exact: true }).press("Enter");
  await page.getByLabel("Type 2 messages to confirm").fill("2 messages");
  await press("Enter");
  await becomes(() => rows.locator(".toggle").allInnerTexts(), ["1", "4", "5"]);
  await page.locator("dialog").waitFor({ state: "detached" });

  await button("Message 1").focus();
  await channel.get("keys", { noAck: true });
  await becomes(focus, "Message 4");
  await all.check();
  await page.getByRole("status").getByText("2 selected").waitFor();
  await screenshot("selected");
  await button("Clear").click();
  await button("Delete all").waitFor();
});

await test("fields_stay_text_and_keep_their_digits", async () => {
  await filled("odd", 0);
  const json = `{"id":12345678901234567890,"price":1.10,${JSON.stringify(markup)}:${JSON.stringify(markup)},"a.b":1,"a":{"b":2},"__proto__":null}`;
  const headers = { [markup]: markup, trace: { "!": "long", value: 9007199254740993n }, type: "from the header", "x-death": [{ reason: markup, queue: { type: "img" } }] };
  channel.sendToQueue("odd", Buffer.from(json), { messageId: markup, type: "from the property", headers });
  await open("queues/%2F/odd?tab=messages", 1);
  assert.equal((await cells(0)).at(-1), json);
  const fields = ["id", "price", `["${markup}"]`, '["a.b"]', "a.b", "a", "__proto__"];
  await showOnly([["Properties", "message_id"], ["Headers", markup], ["Headers", "trace"], ...fields.map((name) => ["JSON fields", name])]);
  await becomes(() => cells(0), [markup, markup, "9007199254740993", "12345678901234567890", "1.10", markup, "1", "2", '{"b":2}', "null"]);
  assert.equal((await headings())[2], `${markup} header`);
  await button("Message 1").click();
  const details = await page.locator(".details").innerText();
  for (const text of ['"id": 12345678901234567890,', "trace 9007199254740993", "type from the property", "type from the header", 'in {"type":"img"}']) assert.ok(details.includes(text), `${text} is not in ${details}`);
});

await test("binary_huge_and_truncated_payloads_take_one_row_each", async () => {
  await filled("large", 0);
  const cutNumber = `{"first":1,"pad":"${"x".repeat(4096 - 30)}","cut":1234567890,"last":2}`; // the preview ends inside the number
  const wide = JSON.stringify(Object.fromEntries(Array.from({ length: 200 }, (_, i) => [`k${i}`, i])));
  for (const body of [Buffer.from([0xff, 0, 1, 2]), "", "line\n".repeat(400_000), cutNumber, wide, '{"a":'.repeat(2000)]) channel.sendToQueue("large", Buffer.from(body));
  await open("queues/%2F/large?tab=messages", 6);
  const heights = await rows.evaluateAll((all) => all.map((row) => row.offsetHeight));
  assert.ok(Math.max(...heights) < 30, `heights: ${heights}`);
  assert.deepEqual((await cells(0)).slice(-2), ["4 B", "base64 /wABAg=="]);
  assert.deepEqual((await cells(1)).slice(-2), ["0 B", "(empty)"]);
  assert.deepEqual((await cells(2)).slice(-2), ["2.0 MB", "line\n".repeat(60) + "…"]);

  channel.sendToQueue("large", Buffer.from('{"last":3}'));
  await button("Columns").click();
  for (const name of ["first", "cut", "last", "k99"]) {
    await page.getByLabel("Search the columns").fill(name);
    await offer("JSON fields", name).check();
  }
  await becomes(async () => (await cells(3)).slice(-5, -1), ["1", "1234…", "not in the preview", "not in the preview"]);
  assert.deepEqual((await cells(4)).slice(-5, -1), ["–", "–", "–", "99"]);
  await button("Columns").click();

  await button("Message 4").click();
  await button("Show all").click();
  await rows.nth(3).locator("pre").getByText('"cut": 1234567890,').waitFor();
  await button("Message 3").click();
  await button("Show the first 500 kB").click();
  await becomes(() => rows.nth(2).locator("pre").evaluate((pre) => pre.textContent.length), 500_000);
  await rows.nth(2).getByText("preview truncated").waitFor();
  await button("Message 3").click();
});

await test("the_live_tail_keeps_its_expanded_row_and_the_focus", async () => {
  await filled("live", 20, { "x-queue-type": "stream" });
  await open("streams/%2F/live?tab=tail", 20);
  await button("Offset 17").press("Enter");
  await button("Show unformatted").press("Enter");
  await button("Offset 17").press("j");
  const top = () => page.evaluate(() => document.activeElement.getBoundingClientRect().top);
  const before = await top();
  for (const [from, to] of [[20, 21], [21, 120], [120, 220], [220, 320]]) {
    await publish("live", from, to);
    await page.locator(`[aria-label="Offset ${to - 1}"]`).waitFor();
    assert.equal(await focus(), "Offset 16");
    assert.equal(await page.locator(".details pre").innerText(), order(17));
    // Below the last row, the page has nothing to scroll to.
    assert.ok(to > 200 ? (await top()) > 0 && (await top()) < laptop.height : Math.abs((await top()) - before) < 3, `the row moved from ${before} to ${await top()}`);
  }
  assert.deepEqual((await rows.locator(".toggle").allInnerTexts()).slice(199), ["120", "17", "16"]);
  await screenshot("live-kept");
  await press("k", "Enter", "Home");
  await becomes(() => rows.count(), 200);
  assert.equal(await focus(), "Offset 319");
});

await test("a_dead_letter_queue_explains_that_none_are_pending", async () => {
  await open("queues/%2F/payments.dead?tab=messages", 20);
  await page.getByLabel("State").selectOption({ label: "Dead letters pending" });
  await page.getByText("No dead letters are pending.").waitFor();
  await page.getByText("Dead letters that have arrived in this queue are ordinary messages.").waitFor();
  await screenshot("none-pending");
  await button("Show this queue's messages").click();
  await becomes(() => rows.count(), 20);
  assert.match((await cells(0))[0], /^ready\s+expired$/);
});

await test("a_filter_keeps_its_text_while_messages_arrive", async () => {
  await filled("busy", 1);
  await open("queues/%2F/busy?tab=messages", 1);
  await page.getByLabel("Filter value").pressSequentially("A-1");
  await publish("busy", 1, 3);
  await becomes(() => rows.count(), 3);
  await press("Enter");
  await becomes(() => rows.locator(".toggle").allInnerTexts(), ["2"]);
});

await browser.close();
await connection.close();
