// What a person does with the management page. usage: page.mjs URL HOST:PORT of AMQP [FOLDER for pictures]
import { execFileSync, spawnSync } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { launch, require } from "./browser.mjs";
const amqp = require("amqplib");
import { actions, attend, forAll, walk } from "./checks.mjs";

const [url, broker, pictures] = process.argv.slice(2);
const user = "guest";
const patience = 20000; // ms
const quick = 5000; // ms until a page tells what there is, however much that is
const misused = 64; // the exit code of warrenctl that says so
const client = (name) => amqp.connect(`amqp://${user}:${user}@${broker}`, { clientProperties: { connection_name: name } });
const headers = { authorization: "Basic " + btoa(`${user}:${user}`), "content-type": "application/json" };

const api = async (method, path, body, at = url) => {
  const answer = await fetch(`${at}/api/${path}`, { method, headers, body: body && JSON.stringify(body) });
  const text = await answer.text();
  if (!answer.ok) throw new Error(`${method} ${path}: ${answer.status} ${text}`);
  return text && JSON.parse(text);
};

const browser = await launch();
const complaints = []; // of the browser's console
const [shown, agreed] = [new Set(), new Set()]; // commands
async function open(colorScheme, { at = url, as = user } = {}) {
  const page = await browser.newPage({ viewport: { width: 1360, height: 900 }, colorScheme });
  page.setDefaultTimeout(patience);
  page.on("console", (m) => ["error", "warning"].includes(m.type()) && complaints.push(`${page.url()}: ${m.text()}`));
  page.on("pageerror", (e) => complaints.push(`${page.url()}: ${e.message}`));
  await attend(page);
  await actions(page, shown, agreed);
  await page.goto(at);
  await page.fill("#user", as);
  await page.fill("#password", as);
  await page.keyboard.press("Enter");
  await page.waitForSelector(".side");
  return page;
}

const page = await open("light");
const goto = (where) => page.goto(`${url}/#/${where}`);
const dialog = page.locator("dialog");
const see = (text, where = page) => where.getByText(text, { exact: true }).first().waitFor();

/** Types the name of what is to be destroyed, and agrees. */
async function confirm(name, button) {
  await dialog.getByLabel(/^Type/).fill(name);
  await dialog.getByRole("button", { name: button }).click();
  await dialog.waitFor({ state: "detached" });
}

/** Submits a dialog, and waits until it has closed. */
async function agree(button) {
  await dialog.getByRole("button", { name: button }).click();
  await dialog.waitFor({ state: "detached" });
}

/** Enters a policy's definition, and shows its effect. It confirms any removal of messages, so that the policy can be saved. */
async function previewPolicy(definition) {
  await dialog.getByRole("button", { name: "Edit as JSON" }).click();
  await dialog.getByRole("textbox", { name: "Definition" }).fill(definition);
  await dialog.getByRole("button", { name: "Preview" }).click();
  await dialog.locator(".review").waitFor();
  if (await dialog.getByLabel(/^Type/).count()) await dialog.getByLabel(/^Type/).fill(await wanted());
}

/** What a dialog wants to be typed. */
const wanted = async () => /^Type (.*) to confirm$/.exec(await dialog.locator("label").last().textContent())[1];

/** Looks again and again until nothing is wrong any more; look says what is. */
async function settles(look) {
  for (const end = Date.now() + patience; ; await page.waitForTimeout(100)) {
    const wrong = await look();
    if (!wrong) return;
    if (Date.now() > end) throw new Error(wrong);
  }
}

/** Waits until a part of a page has these values below their names, each with its note: texts, or expressions for those that change. */
const says = (where, wanted) =>
  settles(async () => {
    const facts = await where.locator(":is(.facts > div, .figure dl)").evaluateAll((all) => Object.fromEntries(all.map((e) => [e.querySelector("dt").textContent, [...e.querySelectorAll("dd")].map((dd) => dd.textContent).join(" ")])));
    const wrong = Object.entries(wanted).filter(([name, value]) => !(value instanceof RegExp ? value.test(facts[name]) : value === facts[name]));
    return wrong.map(([name, value]) => `${name}: "${facts[name]}", not ${value}`).join("; ");
  });

/** What a button has the browser save. */
async function download(button) {
  const saved = page.waitForEvent("download");
  await page.getByRole("button", { name: button, exact: true }).click();
  return readFileSync(await (await saved).path(), "utf8");
}

let failed = false;
async function test(name, run) {
  complaints.length = 0;
  try {
    await run();
    if (complaints.length) throw new Error(complaints.join("; "));
    console.log(`ok ${name}`);
  } catch (e) {
    failed = true;
    console.log(`FAIL ${name}: ${String(e.message).replace(/\s+/g, " ")}`);
    await page.keyboard.press("Escape");
  }
}

await test("a_wrong_password_is_refused_and_the_right_one_leads_where_one_wanted", async () => {
  const stranger = await browser.newPage();
  const asked = `${url}/#/queues?sort=messages_ready&down=1`;
  await stranger.goto(asked);
  await stranger.fill("#user", user);
  await stranger.fill("#password", "wrong");
  await stranger.keyboard.press("Enter");
  await stranger.getByRole("alert").waitFor();
  await stranger.fill("#password", user);
  await stranger.keyboard.press("Enter");
  await stranger.getByRole("heading", { name: "Queues" }).waitFor();
  if (stranger.url() !== asked) throw new Error("one comes to " + stranger.url());
  await stranger.close();
});

await test("people_log_in_at_the_identity_provider", async () => {
  const visitor = await browser.newPage();
  visitor.setDefaultTimeout(patience);
  visitor.on("console", (m) => m.type() === "error" && complaints.push(m.text()));
  await visitor.goto(url);
  await visitor.getByRole("button", { name: "Log in with single sign-on" }).click();
  await visitor.locator(".who", { hasText: "anna" }).waitFor();
  if (new URL(visitor.url()).search) throw new Error("the code stays in the address: " + visitor.url());
  await visitor.close();
});

await api("PUT", "exchanges/%2F/orders", { type: "topic" });
await api("PUT", "queues/%2F/there", { durable: true });

await test("a_queue_is_added", async () => {
  await goto("queues");
  await page.getByRole("button", { name: "Add a queue" }).click();
  await dialog.getByLabel("Name").fill("orders.eu");
  await dialog.getByText("declare_queue").waitFor(); // the same on the command line
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await page.getByRole("link", { name: "orders.eu" }).waitFor();
});

await test("the_chart_of_an_empty_queue_counts_whole_messages", async () => {
  await page.addInitScript(() => {
    const draw = CanvasRenderingContext2D.prototype.fillText;
    window.drawn = []; // numbers, and where they are
    CanvasRenderingContext2D.prototype.fillText = function (text, x, y) {
      if (/^\d+$/.test(text)) drawn.push({ number: Number(text), y: this.getTransform().transformPoint({ x, y }).y });
      draw.call(this, text, x, y);
    };
  });
  await goto("queues/%2F/there");
  await page.reload();
  const numbers = () => page.evaluate(() => drawn.map(({ number }) => number));
  await settles(async () => (await numbers()).length < 2 && "nothing is drawn");
  const axis = await numbers();
  if (axis.some((n, i) => n === axis[i + 1])) throw new Error("it says " + axis.join(" "));
});

/** Where the highest line of a tab's nth chart is, [x, y] of each column that has one: lines are coloured, all else is grey. */
const outline = (tab, n) =>
  tab.locator(".chart canvas").nth(n).evaluate((canvas) => {
    const copy = new OffscreenCanvas(canvas.width, canvas.height).getContext("2d"); // the browser complains of one that is read again and again
    copy.drawImage(canvas, 0, 0);
    const { data, width } = copy.getImageData(0, 0, canvas.width, canvas.height);
    const tops = new Map();
    for (let i = 0; i < data.length; i += 4) {
      const [r, g, b, a] = data.subarray(i, i + 4), x = (i / 4) % width;
      if (a > 99 && Math.max(r, g, b) - Math.min(r, g, b) > 80 && !tops.has(x)) tops.set(x, Math.floor(i / 4 / width));
    }
    return { width, tops: [...tops].sort(([a], [b]) => a - b) };
  });

await test("a_chart_draws_how_many_there_are", async () => {
  await api("PUT", "queues/%2F/seven", { durable: true });
  for (let i = 0; i < 7; i++) await api("POST", "exchanges/%2F/amq.default/publish", { routing_key: "seven", payload: "", payload_encoding: "string", properties: {} });
  await goto("queues/%2F/seven");
  await page.locator(".chart").first().getByText(/^Ready 7$/).waitFor();
  await settles(async () => {
    const { tops } = await outline(page, 0);
    const [, top] = tops.at(-3); // the end of the line is round
    const shown = await page.evaluate((top) => {
      const [zero, other] = [(n) => n === 0, (n) => n > 0].map((is) => drawn.findLast(({ number }) => is(number))); // on the axis
      return ((zero.y - top) / (zero.y - other.y)) * other.number;
    }, top);
    return Math.abs(shown - 7) > 0.3 && `the line ends at ${shown}`;
  });
  await api("DELETE", "queues/%2F/seven");
});

await test("an_exchange_is_bound_and_published_to", async () => {
  await goto("exchanges/%2F/orders");
  await page.getByRole("button", { name: "Bind", exact: true }).click();
  await dialog.getByLabel("Destination name").fill("orders.eu");
  await dialog.getByLabel("Routing key").fill("order.#");
  await dialog.getByRole("button", { name: "Bind" }).click();
  await page.locator("svg.bindings").waitFor();
  for (const body of ["one", "two", "three"]) {
    await page.getByRole("button", { name: "Publish a message" }).click();
    await dialog.getByLabel("Routing key").fill("order.new");
    await dialog.getByLabel("Payload").fill(body);
    await dialog.getByRole("button", { name: "Publish" }).click();
    await dialog.waitFor({ state: "detached" });
  }
});

await test("of_many_bindings_a_page_is_shown_and_their_number", async () => {
  const key = "k".repeat(240); // all of them are more than a live view tells
  await api("POST", "definitions/%2F", {
    exchanges: [{ name: "wide", type: "topic", durable: true, auto_delete: false, internal: false, arguments: {} }],
    queues: [{ name: "wide", durable: true, auto_delete: false, arguments: {} }],
    bindings: Array.from({ length: 2500 }, (_, i) => ({ source: "wide", destination: "wide", destination_type: "queue", routing_key: `${i}.${key}`, arguments: {} })),
  });
  await goto("exchanges/%2F/wide");
  await page.getByRole("button", { name: "Unbind" }).nth(49).waitFor();
  await see("Page 1 of 50");
  await page.getByRole("button", { name: "Delete", exact: true }).click();
  await dialog.getByText(/^The exchange is in virtual host "\/".* This also deletes its bindings \(currently 2,500\)\.$/).waitFor();
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await page.getByLabel("Search by destination or routing key").fill("1234.");
  await page.getByRole("row", { name: /^wide queue 1234\.k/ }).waitFor();
  await see("1 of 2,500");
  await goto("queues/%2F/wide?tab=bindings");
  await see("2,501"); // with that of the default exchange
  const search = page.getByLabel("Search by source or routing key");
  await search.fill("1234.");
  await see("1 of 2,501");
  await search.fill("nowhere");
  await see("No matching source or routing key.");
});

await test("messages_are_looked_at_moved_and_deleted", async () => {
  await goto("queues/%2F/orders.eu?tab=messages");
  await see("three");
  await page.locator(".message input").nth(0).check();
  await page.getByRole("button", { name: "Move", exact: true }).click();
  await dialog.getByLabel("Destination queue").fill("there");
  await dialog.getByRole("button", { name: "Preview" }).click();
  await dialog.getByRole("button", { name: "Move" }).click();
  await dialog.waitFor({ state: "detached" });
  await page.locator(".message", { hasText: "one" }).waitFor({ state: "detached" });
  await page.locator(".message input").nth(0).check();
  await page.getByRole("button", { name: "Delete", exact: true }).last().click();
  await confirm("message 2", "Delete");
  await page.locator(".message", { hasText: "two" }).waitFor({ state: "detached" });
  await page.locator(".message input").nth(0).check();
  await page.getByRole("button", { name: "Move", exact: true }).click();
  await dialog.getByLabel("Destination queue").fill("there");
  execFileSync("sh", ["-c", await dialog.locator(".command code").textContent()]); // it does what the button does
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await page.locator(".message", { hasText: "three" }).waitFor({ state: "detached" });
  await goto("queues/%2F/there?tab=messages");
  await see("one");
  await see("three");
});

await test("messages_are_turned_and_searched", async () => {
  const writer = await client("writer");
  const channel = await writer.createConfirmChannel();
  await channel.assertQueue("long");
  for (let i = 1; i <= 25; i++) channel.sendToQueue("long", Buffer.from(`letter ${i}.`));
  await channel.waitForConfirms();
  await writer.close();
  await goto("queues/%2F/long?tab=messages");
  await see("letter 1.");
  await page.getByRole("button", { name: "Next" }).click();
  await see("letter 25.");
  await page.getByRole("button", { name: "Previous" }).click();
  await see("letter 1.");
  const first = (text) => page.locator(".message").first().getByText(text, { exact: true }).waitFor();
  await page.getByLabel("Start at message").fill("7");
  await page.keyboard.press("Enter");
  await first("letter 7.");
  await page.reload(); // the address says where one is
  await first("letter 7.");
  await page.getByRole("button", { name: "First" }).click();
  await first("letter 1.");
  await page.getByLabel("Filter value").fill("long");
  await page.keyboard.press("Enter");
  await see("No messages.");
  await page.getByLabel("Filter by").selectOption("Routing key");
  await see("letter 1.");
  await api("DELETE", "queues/%2F/long");
});

await test("what_died_is_put_back_at_once", async () => {
  const mourner = await client("mourner");
  const channel = await mourner.createChannel();
  await channel.assertQueue("failed");
  await channel.assertQueue("work", { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
  const bodies = ["bill 1", "bill 2", "letter 3"];
  let left = bodies.length;
  const dead = new Promise((all) => channel.consume("work", (m) => (channel.nack(m, false, false), --left || all())));
  for (const body of bodies) channel.sendToQueue("work", Buffer.from(body));
  await dead;
  await channel.close(); // its answer comes after all that was sent
  await mourner.close();
  await goto("queues/%2F/failed?tab=messages");
  await see("letter 3");
  await page.getByLabel("Filter value").fill("bill");
  await page.keyboard.press("Enter");
  await page.locator(".message", { hasText: "letter 3" }).waitFor({ state: "detached" });
  await page.getByRole("button", { name: "Requeue all to original queue" }).click();
  await see("warrenctl requeue_messages --original-address --text bill failed", dialog);
  await dialog.getByRole("button", { name: "Requeue" }).click();
  await dialog.waitFor({ state: "detached" });
  await see("No messages.");
  await goto("queues/%2F/work?tab=messages");
  await see("bill 1");
  await see("bill 2");
  await page.getByRole("button", { name: "Delete all" }).click();
  await confirm("all messages in work", "Delete");
  await see("No messages.");
});

await test("messages_that_are_held_or_dead_are_found", async () => {
  const holder = await client("holder");
  const channel = await holder.createChannel();
  // Its dead letters have no queue to go to, and wait for one.
  await channel.assertQueue("lost", { arguments: { "x-queue-type": "quorum", "x-dead-letter-exchange": "amq.fanout", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish" } });
  for (const body of ["refused", "held", "free"]) channel.sendToQueue("lost", Buffer.from(body));
  await channel.prefetch(1);
  const held = new Promise((seen) => channel.consume("lost", (m) => (String(m.content) === "held" ? seen() : channel.nack(m, false, false)), { consumerTag: "hand" }));
  await held;
  await goto("queues/%2F/lost?tab=messages");
  await see("free");
  await page.getByLabel("State").selectOption("unacknowledged");
  await page.locator(".message", { hasText: "consumer hand" }).getByText("held", { exact: true }).waitFor();
  await page.locator(".message", { hasText: "free" }).waitFor({ state: "detached" });
  await page.getByLabel("State").selectOption("dead_lettered");
  await see("refused");
  await page.reload(); // the address says which are meant
  await see("refused");
  await page.getByRole("button", { name: "Requeue all" }).click();
  await see("warrenctl requeue_messages --dead-lettered lost", dialog);
  await dialog.getByRole("button", { name: "Requeue" }).click();
  await see("No dead letters are pending.");
  await holder.close();
  await api("DELETE", "queues/%2F/lost");
});

await test("what_is_delayed_is_seen_moved_deleted_and_let_go", async () => {
  await api("PUT", "exchanges/%2F/later", { type: "x-delayed-message", arguments: { "x-delayed-type": "fanout" } });
  await api("POST", "bindings/%2F/e/later/q/work", {});
  for (const payload of ["reminder", "mistake", "urgent"])
    await api("POST", "exchanges/%2F/later/publish", { routing_key: "", payload, payload_encoding: "string", properties: { headers: { "x-delay": 3600000 } } });
  const figure = (name) => page.locator(".figure", { hasText: name }).locator("dd").first();
  const shows = (name, value) => figure(name).getByText(value, { exact: true }).waitFor();
  await goto("queues/%2F/work");
  await shows("Delayed", "3");
  await shows("Ready", "0");
  await goto("exchanges/%2F/later");
  const message = (payload) => page.locator(".message", { hasText: payload });
  await message("mistake").getByRole("checkbox").check();
  await page.getByRole("button", { name: "Delete", exact: true }).last().click();
  await confirm(await wanted(), "Delete");
  await message("mistake").waitFor({ state: "detached" });
  await message("urgent").getByRole("checkbox").check();
  await page.getByRole("button", { name: "Move", exact: true }).click();
  await dialog.getByLabel("Destination queue").fill("failed");
  await dialog.getByRole("button", { name: "Preview" }).click();
  await dialog.getByRole("button", { name: "Move" }).click();
  await message("urgent").waitFor({ state: "detached" });
  await see("reminder");
  await page.getByRole("button", { name: "Release all now" }).click();
  await dialog.getByRole("button", { name: "Release" }).click();
  await see("No messages.");
  await goto("queues/%2F/work");
  await shows("Delayed", "0");
  await shows("Ready", "1");
  await goto("queues/%2F/failed?tab=messages");
  await see("urgent");
});

const publishTo = (exchange, key, payload, properties = {}) =>
  api("POST", `exchanges/%2F/${exchange}/publish`, { routing_key: key, payload, payload_encoding: "string", properties });

await test("scheduled_messages_are_rescheduled_and_canceled", async () => {
  await api("PUT", "queues/%2F/reminders", { durable: true });
  for (const id of ["order/1", "order/2", "café #3", "<b>4</b>"]) await publishTo("amq.default", "reminders", `about ${id}`, { message_id: id, headers: { "x-deliver-at": Date.now() + 3600000 } });
  const row = (id) => page.getByRole("row", { name: `about ${id}` });
  await goto("queues");
  await see("+4 scheduled");
  await goto("queues/%2F/reminders");
  await says(page, { Scheduled: /^4/, Ready: /^0/ });
  await page.getByRole("button", { name: "Purge" }).click();
  await dialog.getByText("Scheduled messages are deleted too (currently 4).").waitFor();
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await goto("queues/%2F/reminders?tab=scheduled");
  await row("<b>4</b>").waitFor();
  await forAll(page, "scheduled messages");

  await row("order/1").getByRole("button", { name: "Cancel" }).click();
  await confirm("message 1", "Delete");
  await row("order/1").waitFor({ state: "detached" });
  await page.getByRole("button", { name: "Cancel by ID" }).click();
  await dialog.getByLabel("Message ID").fill("café #3");
  await confirm("reminders", "Delete");
  await row("café #3").waitFor({ state: "detached" });

  const reschedule = async (time) => {
    await dialog.getByLabel("Due").fill(time);
    await dialog.getByRole("button", { name: "Reschedule" }).click();
    await dialog.waitFor({ state: "detached" });
  };
  const later = `${new Date().getFullYear() + 2}-01-31T09:30`;
  await row("<b>4</b>").getByRole("button", { name: "Reschedule" }).click();
  await reschedule(later);
  await page.getByRole("button", { name: "Reschedule by ID" }).click();
  await dialog.getByLabel("Message ID").fill("order/2");
  await reschedule("2020-01-01T00:00");
  await row("order/2").waitFor({ state: "detached" });
  const { messages } = await api("GET", "queues/%2F/reminders/scheduled");
  if (messages.length !== 1 || messages[0].deliver_at !== new Date(later).getTime()) throw new Error(`scheduled: ${JSON.stringify(messages)}`);
  await goto("queues/%2F/reminders?tab=messages");
  await see("about order/2");
  await api("DELETE", "queues/%2F/reminders");

  await publishTo("later", "", "postponed", { headers: { "x-delay": 3600000 } });
  await goto("exchanges/%2F/later");
  await page.getByRole("row", { name: "postponed" }).getByRole("button", { name: "Cancel" }).click();
  await dialog.getByText("warrenctl cancel_scheduled --exchange later").waitFor();
  await confirm(await wanted(), "Delete");
  await page.getByText(/^No messages are scheduled/).waitFor();
});

await test("a_queue_is_paused_and_resumed", async () => {
  await api("PUT", "queues/%2F/invoices", { durable: true });
  await publishTo("amq.default", "invoices", "invoice");
  await goto("queues/%2F/invoices");
  for (const [button, state] of [["Pause", "paused"], ["Resume", "running"]]) {
    await page.getByRole("button", { name: button }).click();
    await dialog.getByRole("button", { name: button }).click();
    await dialog.waitFor({ state: "detached" });
    await page.getByRole("heading", { name: `invoices ${state}` }).waitFor();
    const got = await api("POST", "queues/%2F/invoices/get", { count: 1, ackmode: "ack_requeue_false", encoding: "auto" });
    if (got.length !== (state === "paused" ? 0 : 1)) throw new Error(`a ${state} queue returned ${got.length} messages`);
  }
  await api("DELETE", "queues/%2F/invoices");
});

await test("duplicates_groups_filters_and_transactions_are_shown", async () => {
  const worker = await client("worker");
  try {
    const channel = await worker.createChannel();
    await channel.assertQueue("carts", { arguments: { "x-message-deduplication": true, "x-group-key": "routing-key" } });
    for (const id of ["a", "a", "b"]) await publishTo("amq.default", "carts", id, { message_id: id });
    await channel.prefetch(1);
    await channel.consume("carts", () => {});
    await channel.consume("carts", () => {}, { consumerTag: "auditor", noAck: true, arguments: { "x-browse": true, "x-filter": "total > 100" } });
    await goto("queues/%2F/carts");
    await says(page, { "Duplicates dropped": "1", "Deduplication IDs": "2", "Keys owned by consumers": "1", Features: /Message groups by: routing-key/ });
    await page.getByRole("row", { name: "auditor browsing Filter: total > 100" }).waitFor();
    await forAll(page, "a queue with deduplication and groups");

    const { AMQPClient } = require("@cloudamqp/amqp-client"); // amqplib has no transactions
    const publisher = await new AMQPClient(`amqp://${user}:${user}@${broker}`).connect();
    const transactional = await publisher.channel();
    await transactional.txSelect();
    await transactional.basicPublish("", "carts", "c");
    await transactional.txCommit();
    await publisher.close();
    await goto("replication");
    await page.locator("section", { hasText: "Resolved without coordinator" }).getByRole("row", { name: /^\S+ 1 0 0 0 0$/ }).waitFor();
  } finally {
    await worker.close();
  }
  await api("DELETE", "queues/%2F/carts");
});

await test("a_quota_is_set_and_its_usage_is_shown", async () => {
  await api("PUT", "vhosts/metered", {});
  await api("PUT", "permissions/metered/guest", { configure: ".*", write: ".*", read: ".*" });
  await api("PUT", "queues/metered/stored", { durable: true });
  await api("POST", "exchanges/metered/amq.default/publish", { routing_key: "stored", payload: "x".repeat(100), payload_encoding: "string", properties: {} });
  await goto("vhosts");
  const row = page.getByRole("row", { name: /^metered/ });
  await row.getByRole("button", { name: "Limits" }).click();
  await dialog.getByLabel("Max stored bytes").fill("500");
  await dialog.getByRole("button", { name: "Save" }).click();
  await see("max-stored-bytes: 100 B of 500 B", row);
  await api("DELETE", "vhosts/metered");
});

await test("a_queue_with_thousands_of_consumers_is_shown", async () => {
  const crowd = await client("crowd");
  const channel = await crowd.createChannel();
  await channel.assertQueue("crowded");
  await Promise.all(Array.from({ length: 2500 }, (_, i) => channel.consume("crowded", () => {}, { consumerTag: `c${i}` }))); // more than a live view tells
  await goto("queues/%2F/crowded");
  await see("Page 1 of 50");
  await page.getByLabel("Search by tag or connection").fill("c1234");
  await see("1 of 2,500");
  await crowd.close();
  await see("This queue has no consumers.");
});

await test("several_queues_are_purged_by_a_command_each", async () => {
  await goto("queues");
  for (const name of ["orders.eu", "there"]) await page.getByRole("row", { name }).getByRole("checkbox").check();
  await page.getByRole("button", { name: "Purge (2)" }).click();
  await dialog.getByText(/^warrenctl purge_queue orders.eu\s+warrenctl purge_queue there$/).waitFor();
  await confirm("2 queues", "Purge");
  await goto("queues/%2F/there?tab=messages");
  await see("No messages.");
});

await test("names_stay_text_in_urls_commands_and_csv", async () => {
  const names = ["contents", "-q", "a;b", "=1+1"];
  for (const name of names) await api("PUT", "queues/%2F/" + encodeURIComponent(name), { durable: true });
  const values = ["-q", "--", "it's $HOME `x` \\", "=a", "", "a\nb", "a\x1b\r\t\u009b1"];
  const { refusals, commands } = await page.evaluate(async (values) => {
    const [{ del, path }, { ctl, inVHost }] = await Promise.all(["lib/api.js", "lib/shell.js"].map((name) => import(new URL(name, document.querySelector("script[type=module]").src))));
    return {
      refusals: await Promise.all([".", ".."].map((name) => del(path("queues", "/", name, "contents")).then(() => "sent", (e) => e.message))),
      commands: values.map((v) => ctl("purge_queue", v, ...inVHost("-v"))),
    };
  }, values);
  if (refusals.some((text) => !text.includes("Use warrenctl"))) throw new Error(refusals.join("; "));
  await api("GET", "queues/%2F/contents");
  values.forEach((v, i) => {
    const got = execFileSync("bash", ["-c", commands[i].replace(/^warrenctl purge_queue/, "printf '%s\\0'")], { encoding: "utf8" });
    const want = v.startsWith("-") ? ["-p", "-v", "--", v] : [v, "-p", "-v"];
    if (got !== want.join("\0") + "\0" || /[^\P{Cc}\n]/u.test(commands[i])) throw new Error(`${JSON.stringify(commands[i])} passes ${JSON.stringify(got)}`);
  });
  await goto("queues");
  await page.getByRole("link", { name: "a;b" }).waitFor();
  const csv = await download("CSV");
  if (!csv.includes('\r\n"a;b",') || !csv.includes("\r\n'=1+1,") || csv.includes('""""')) throw new Error(`saved as ${csv}`);
  for (const name of names) await api("DELETE", "queues/%2F/" + encodeURIComponent(name));
});

await test("a_queue_is_published_to_and_purged", async () => {
  await goto("queues/%2F/orders.eu");
  await page.getByRole("button", { name: "Publish" }).click();
  await dialog.getByLabel("Payload").fill("by hand");
  await dialog.getByRole("button", { name: "Publish" }).click();
  await dialog.waitFor({ state: "detached" });
  await goto("queues/%2F/orders.eu?tab=messages");
  await see("by hand");
  await page.getByRole("button", { name: "Purge" }).click();
  await confirm("orders.eu", "Purge");
  await see("No messages.");
});

await test("an_exchange_is_added_unbound_and_deleted", async () => {
  await goto("exchanges");
  await page.getByRole("button", { name: "Add an exchange" }).click();
  await dialog.getByLabel("Name").fill("parcels");
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await page.getByRole("link", { name: "parcels" }).click();
  for (const [kind, name] of [["Queue", "orders.eu"], ["Exchange", "amq.topic"]]) {
    await page.getByRole("button", { name: "Bind", exact: true }).click();
    await dialog.getByLabel("Destination type").selectOption(kind);
    await dialog.getByLabel("Destination name").fill(name);
    await dialog.getByRole("button", { name: "Bind" }).click();
    await page.getByRole("button", { name: "Unbind" }).click();
    await confirm(name, "Unbind");
    await page.getByText(/^No bindings\./).waitFor();
  }
  await page.getByRole("button", { name: "Delete" }).click();
  await confirm("parcels", "Delete");
  await page.getByRole("heading", { name: "Exchanges" }).waitFor();
  await page.getByRole("link", { name: "parcels" }).waitFor({ state: "detached" });
});

await test("a_queue_is_bound_and_unbound_on_its_own_page", async () => {
  await goto("queues/%2F/orders.eu?tab=bindings");
  await page.getByRole("button", { name: "Bind", exact: true }).click();
  await dialog.getByLabel("From exchange").fill("amq.headers");
  await dialog.getByLabel("Arguments").fill('{"country": "de"}');
  await see(`warrenctl declare_binding --arguments '{"country": "de"}' amq.headers orders.eu`, dialog);
  await dialog.getByRole("button", { name: "Bind" }).click();
  const row = page.getByRole("row", { name: /^amq.headers .*country de/ });
  await row.getByRole("button", { name: "Unbind" }).click();
  await confirm("amq.headers", "Unbind");
  await row.waitFor({ state: "detached" });
});

await test("what_does_not_live_for_ever_is_added", async () => {
  await goto("queues");
  await page.getByRole("button", { name: "Add a queue" }).click();
  await dialog.getByLabel("Name").fill("brief");
  await dialog.getByLabel("Type").selectOption("classic");
  await dialog.getByLabel("Durable").uncheck();
  await dialog.getByLabel("Auto-delete").check();
  await see("warrenctl declare_queue --type classic --transient --auto-delete brief", dialog);
  await dialog.getByRole("button", { name: "Add", exact: true }).click();
  await page.getByRole("link", { name: "brief" }).click();
  for (const feature of ["Auto-delete", "Transient"]) await see(feature);
  await api("DELETE", "queues/%2F/brief");
});

await test("the_cluster_gets_a_name", async () => {
  for (const name of ["rabbits", "warren"]) {
    await goto("");
    await page.getByRole("button", { name: "Rename" }).click();
    await dialog.getByLabel("Name").fill(name);
    await see(`warrenctl set_cluster_name ${name}`, dialog);
    await dialog.getByRole("button", { name: "Rename" }).click();
    await page.getByRole("heading", { name: new RegExp(`^${name} `) }).waitFor();
  }
});

await test("lists_are_turned_searched_and_dealt_with_at_once", async () => {
  await api("POST", "definitions/%2F", { queues: Array.from({ length: 55 }, (_, i) => ({ name: `many.${i}`, durable: true, auto_delete: false, arguments: {} })) });
  await goto("queues");
  await see("Page 1 of 2");
  await page.getByRole("button", { name: "Next" }).click();
  await see("Page 2 of 2");
  await page.getByRole("button", { name: "Previous" }).click();
  await see("Page 1 of 2");
  await page.getByLabel("regex").check();
  for (const [name, found] of [["^many.5.$", /^5 of /], ["many.", /^55 of /]]) {
    await page.getByLabel("Search by name").fill(name);
    await page.getByText(found).waitFor();
  }
  await page.getByLabel("Rows").selectOption("100");
  await page.getByRole("link", { name: "many.54" }).waitFor();
  const [csv, json] = [await download("CSV"), JSON.parse(await download("JSON"))];
  if (!/^name,.*\r\nmany\.0,/.test(csv) || csv.trim().split("\n").length !== 56 || json.length !== 55) throw new Error(`saved as ${csv.slice(0, 200)}`);
  await api("POST", "exchanges/%2F/amq.default/publish", { routing_key: "many.7", payload: "", payload_encoding: "string", properties: {} });
  for (const [column, order, first] of [["Ready", "descending", "many.7"], ["Name", "ascending", "many.0"], ["Name", "descending", "many.9"]]) {
    await page.getByRole("button", { name: column, exact: true }).click();
    await page.locator(`th[aria-sort=${order}]`, { hasText: column }).waitFor();
    await page.locator("tbody tr").first().getByRole("link", { name: first, exact: true }).waitFor();
  }
  await page.getByLabel("Select all on this page").check();
  await page.getByRole("button", { name: "Delete (55)" }).click();
  await confirm("55 queues", "Delete");
  await see("No matching name.");
});

await test("what_destroys_asks_for_the_name", async () => {
  await goto("queues/%2F/there");
  await page.getByRole("button", { name: "Delete queue", exact: true }).click();
  const sure = dialog.getByRole("button", { name: "Delete" });
  await dialog.getByLabel(/Type/).fill("other");
  if (await sure.isEnabled()) throw new Error("another name will do");
  await dialog.getByLabel(/Type/).fill("there");
  await sure.click();
  await page.getByRole("heading", { name: "Queues" }).waitFor();
  await page.getByRole("link", { name: "there" }).waitFor({ state: "detached" });
});

await test("users_vhosts_and_policies_are_made", async () => {
  await goto("users");
  await page.getByRole("button", { name: "Add a user" }).click();
  await dialog.getByLabel("Name").fill("app");
  await dialog.getByLabel("Password").fill("secret");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByRole("link", { name: "app" }).click();
  await page.getByRole("button", { name: "Set permissions" }).click();
  await dialog.getByLabel("Virtual host").selectOption("/");
  await dialog.getByLabel("Read regexp").fill(".*");
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByRole("button", { name: "Clear" }).waitFor();
  await page.getByRole("button", { name: "Set topic permissions" }).click();
  await dialog.getByLabel("Virtual host").selectOption("/");
  await dialog.getByLabel("Write regexp").fill("^own\\.");
  await dialog.getByText("warrenctl set_topic_permissions app amq.topic '^own\\.' '^'").waitFor();
  await dialog.getByRole("button", { name: "Save" }).click();
  const topics = page.getByRole("row", { name: /amq.topic \^own/ });
  await topics.getByRole("button", { name: "Edit" }).click();
  await dialog.getByLabel("Read regexp").fill("^news");
  await dialog.getByRole("button", { name: "Save" }).click();
  await see("^news", topics);
  await topics.getByRole("button", { name: "Clear" }).click();
  await confirm("amq.topic", "Clear");
  await see("No topic permissions are set, so all routing keys are allowed.");
  await goto("vhosts");
  await page.getByRole("button", { name: "Add a virtual host" }).click();
  await dialog.getByLabel("Name").fill("shop");
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "detached" });
  await page.getByRole("link", { name: "shop" }).waitFor();
  await goto("queues");
  await page.getByLabel("Virtual host").selectOption("shop");
  await see("No queues.");
  await goto("policies");
  await page.getByRole("button", { name: "Add" }).first().click();
  await dialog.getByLabel("Name", { exact: true }).fill("limits");
  await dialog.getByLabel("Pattern").fill("^orders");
  await previewPolicy('{"max-length": 10000}');
  await dialog.getByRole("button", { name: "Save" }).click();
  await goto("queues/%2F/orders.eu?tab=settings");
  for (const setting of [/^max-length 10000 policy$/, /^queue-type quorum argument$/]) await page.getByRole("row", { name: setting }).waitFor();
  await goto("audit");
  await page.getByRole("row", { name: /guest .* policy\.set .*limits/ }).waitFor();
  await page.getByRole("row", { name: /shop/ }).first().waitFor();
  await page.getByLabel("Filter by text").fill("policy.set");
  await page.keyboard.press("Enter");
  await page.getByRole("row", { name: /shop/ }).first().waitFor({ state: "detached" });
  await page.getByRole("row", { name: /limits/ }).waitFor();
});

await test("each_change_of_an_import_is_found", async () => {
  await goto("audit");
  await api("POST", "definitions", { global_parameters: Array.from({ length: 250 }, (_, n) => ({ name: `site-${n}-`, value: n })) });
  const search = async (text) => {
    await page.getByLabel("Filter by text").fill(text);
    await page.keyboard.press("Enter");
  };
  await search("parameter.set");
  await settles(async () => { // the result of the search can replace a line that was just opened
    await page.locator("details", { hasText: "site-240-" }).locator("summary").click();
    return !(await page.getByText("site-240-").isVisible()) && "the line with site-240- does not open";
  });
  await search("name=site-249-");
  await page.getByText(/^\d+ changes$/).waitFor({ state: "detached" });
  await page.getByRole("row", { name: /parameter\.set .*site-249-/ }).waitFor();
});

await test("a_user_is_changed_and_deleted", async () => {
  await goto("users/app");
  await page.getByRole("button", { name: "Password and tags" }).click();
  await dialog.getByLabel("New password").fill("other");
  await dialog.getByLabel("Tags").fill("monitoring");
  await dialog.getByText(/^warrenctl change_password app\s+warrenctl set_user_tags app monitoring$/).waitFor();
  await dialog.getByRole("button", { name: "Save" }).click();
  await see("monitoring");
  const known = await fetch(`${url}/api/whoami`, { headers: { authorization: "Basic " + btoa("app:other") } });
  if (!known.ok) throw new Error(`the new password: ${known.status}`);
  await page.getByRole("button", { name: "Limits" }).click();
  await dialog.getByLabel("Connections").fill("5");
  await dialog.getByText(`warrenctl set_user_limits app '{"max-connections":5}'`).waitFor();
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "detached" });
  await goto("users");
  await page.getByRole("row", { name: /^app .*max-connections 5/ }).getByRole("link").click();
  await page.getByRole("button", { name: "Limits" }).click();
  await dialog.getByLabel("Connections").fill("");
  await see("warrenctl clear_user_limits app max-connections", dialog);
  await dialog.getByRole("button", { name: "Save" }).click();
  await dialog.waitFor({ state: "detached" });
  const entry = page.getByRole("row", { name: /^\// });
  await entry.getByRole("button", { name: "Edit" }).click();
  await dialog.getByLabel("Read regexp").fill("^own");
  await dialog.getByRole("button", { name: "Save" }).click();
  await see("^own", entry);
  await entry.getByRole("button", { name: "Clear" }).click();
  await confirm("/", "Clear");
  await see("This user has no access to any virtual host.");
  await page.getByRole("button", { name: "Delete" }).click();
  await confirm("app", "Delete");
  await page.getByRole("heading", { name: "Users" }).waitFor();
  await page.getByRole("link", { name: "app" }).waitFor({ state: "detached" });
});

await test("what_a_user_may_do_is_searched", async () => {
  await goto("users/guest?name=nowhere");
  await see("No matching virtual host.");
  await page.getByLabel("Search by virtual host").fill("/");
  await page.getByRole("button", { name: "Clear" }).waitFor();
});

await test("settings_without_effect_and_failed_imports_are_shown", async () => {
  await goto("policies");
  await page.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.getByLabel("Name", { exact: true }).fill("fédéré");
  await dialog.getByLabel("Pattern").fill("^federated$");
  await previewPolicy('{"shards-per-node": 2}');
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByText(/^Warning: policy "fédéré" .* sharding plugin is not supported/).waitFor();
  await api("DELETE", `policies/%2F/${encodeURIComponent("fédéré")}`);

  await goto("definitions");
  const partial = { exchanges: [{ vhost: "/", name: "amq.topic" }, { vhost: "/", name: "latest", type: "x-lvc" }] };
  await page.getByLabel("Definitions file").setInputFiles({ name: "partial.json", mimeType: "application/json", buffer: Buffer.from(JSON.stringify(partial), "utf16le") });
  await page.getByRole("button", { name: "Import" }).click();
  await confirm("partial.json", "Import");
  await page.getByText(/^partial.json: the import is incomplete/).waitFor();
  await page.getByText(/^exchange "latest" in vhost "\/": unknown exchange type/).waitFor();
  complaints.length = 0; // the browser logs the status 400
});

await test("definitions_go_out_and_in", async () => {
  for (const [of, vhost] of [["All", "/"], ["shop", "shop"]]) {
    await goto("definitions");
    await page.getByLabel("Virtual host").selectOption(of);
    const more = { queues: [{ name: "imported", ...(of === vhost ? {} : { vhost }), durable: true, auto_delete: false, arguments: {} }] };
    await page.getByLabel("Definitions file").setInputFiles({ name: "more.json", mimeType: "application/json", buffer: Buffer.from(JSON.stringify(more)) });
    await page.getByRole("button", { name: "Import" }).click();
    await dialog.getByLabel(/^Type/).fill("more.json");
    await dialog.getByRole("button", { name: "Import" }).click();
    await see("Imported more.json.");
    const { queues } = JSON.parse(await download("Download"));
    if (!queues.some((q) => q.name === "imported") || queues.some((q) => q.name === "orders.eu") !== (vhost === "/")) throw new Error(`the file of ${of} has ${queues.map((q) => q.name)}`);
    await goto(`queues/${encodeURIComponent(vhost)}/imported`);
    await see("running");
  }
});

await test("a_virtual_host_is_changed_limited_and_deleted", async () => {
  await goto("vhosts");
  const row = page.getByRole("row", { name: /^shop/ });
  await row.getByRole("button", { name: "Edit" }).click();
  await dialog.getByLabel("Description").fill("what the shop needs");
  await dialog.getByRole("button", { name: "Save" }).click();
  await see("what the shop needs", row);
  await row.getByRole("button", { name: "Limits" }).click();
  await dialog.getByLabel("Queues").fill("7");
  await dialog.getByText(`warrenctl set_vhost_limits -p shop '{"max-queues":7}'`).waitFor();
  await dialog.getByRole("button", { name: "Save" }).click();
  await see("max-queues", row);
  await row.getByRole("button", { name: "Delete" }).click();
  await confirm("shop", "Delete");
  await row.waitFor({ state: "detached" });
});

await test("policies_are_changed_and_deleted", async () => {
  await goto("policies");
  const row = page.getByRole("row", { name: /^limits/ });
  await row.getByRole("button", { name: "Edit" }).click();
  await previewPolicy('{"max-length": 77}');
  await dialog.getByRole("button", { name: "Save" }).click();
  await row.getByText("77").waitFor();
  await row.getByRole("button", { name: "Delete" }).click();
  await confirm("limits", "Delete");
  await see("No policies.");
  await page.getByRole("link", { name: "Operator policies" }).click();
  await page.getByRole("button", { name: "Add", exact: true }).click();
  await dialog.getByLabel("Name", { exact: true }).fill("ceiling");
  await dialog.getByLabel("Pattern").fill("^");
  await previewPolicy('{"max-length": 10000}');
  await dialog.getByText(/^warrenctl set_operator_policy /).waitFor();
  await dialog.getByRole("button", { name: "Save" }).click();
  await page.getByRole("row", { name: /^ceiling/ }).getByRole("button", { name: "Delete" }).click();
  await confirm("ceiling", "Delete");
  await see("No operator policies.");
});

await test("one_goes_anywhere_by_typing", async () => {
  await goto("");
  await page.keyboard.press("/");
  await page.keyboard.type("orders.eu");
  await page.getByRole("option", { name: /orders.eu/ }).first().waitFor();
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: /orders.eu/ }).waitFor();
  await page.keyboard.press("/");
  await page.keyboard.type("amq.");
  const options = page.getByRole("option", { name: /^(amq\.|Find the message)/ });
  await options.nth(2).waitFor();
  const names = await options.locator("span").allTextContents();
  for (const [key, at] of [["ArrowDown", 1], ["ArrowDown", 2], ["ArrowUp", 1], ["ArrowUp", 0], ["ArrowUp", names.length - 1], ["ArrowDown", 0], ["ArrowDown", 1]]) {
    await page.keyboard.press(key);
    await page.getByRole("option", { selected: true }).getByText(names[at], { exact: true }).waitFor();
  }
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: names[1] }).waitFor();
  await page.keyboard.press("Control+k");
  await page.keyboard.type("audit");
  await page.getByRole("option", { name: /Audit log/ }).click();
  await page.getByRole("heading", { name: "Audit log" }).waitFor();
});

await test("a_node_is_drained_and_revived", async () => {
  await goto("nodes/n2");
  await page.getByRole("button", { name: "Drain" }).click();
  await dialog.getByLabel("Type n2 to confirm").fill("n2");
  await dialog.getByRole("button", { name: "Drain" }).click();
  await see("maintenance mode");
  await goto("replication");
  await page.getByText("preferred: n2").first().waitFor();
  await page.getByRole("button", { name: "Rebalance" }).click();
  await dialog.getByText("waiting: n2 is in maintenance mode").first().waitFor();
  if (await dialog.getByText(/n2: \d+ →/).count()) throw new Error("a drained node can be given leaders");
  await dialog.getByRole("button", { name: "Cancel" }).click();
  await goto("nodes/n2");
  await page.getByRole("button", { name: "Revive" }).click();
  await dialog.getByRole("button", { name: "Revive" }).click();
  await see("running");
});

await test("a_group_gets_another_leader", async () => {
  await goto("replication");
  await page.getByRole("button", { name: "Transfer" }).first().click();
  const [group] = /\d+$/.exec(await dialog.getByRole("heading").textContent());
  const node = await dialog.getByLabel("Node").inputValue();
  const standing = async () => (await api("GET", "warren/groups")).find((g) => g.id === Number(group));
  const before = await standing();
  await see(`warrenctl transfer_leadership --group ${group} ${node}`, dialog);
  const done = page.waitForResponse(/\/leader$/);
  await dialog.getByRole("button", { name: "Transfer" }).click();
  if (!(await done).ok()) throw new Error(`it is refused: ${(await done).status()}`);
  await dialog.waitFor({ state: "detached" });
  const led = `^${group} (ok|lagging|under-replicated) ${node} set manually for \\d+ .*`;
  await page.getByRole("row", { name: new RegExp(led) }).waitFor({ timeout: 3 * patience });
  await settles(async () => {
    const { queues, term, elections_last_hour: elections } = await standing();
    const shown = await page.getByRole("row", { name: new RegExp(`${led} ${queues} ${term} ${elections} [\\d,]+ [1-9]\\S* [kM]?B `) }).count();
    return (!shown || term <= before.term || elections <= before.elections_last_hour) && `term ${term} after ${before.term}, ${elections} elections after ${before.elections_last_hour}: ${shown ? "" : "not "}shown`;
  });
});

await test("a_rebalance_ends_the_choice_of_a_leader", async () => {
  await goto("replication");
  const chosen = page.getByText("set manually", { exact: true });
  await chosen.waitFor();
  await page.getByRole("button", { name: "Rebalance" }).click();
  await dialog.getByText(/^The leader of group \d+ was set manually/).waitFor();
  await dialog.getByRole("button", { name: "Rebalance" }).click();
  await dialog.waitFor({ state: "detached" });
  await chosen.waitFor({ state: "detached" });
});

await test("a_super_stream_is_added_and_its_offset_is_reset", async () => {
  await goto("streams");
  await page.getByRole("button", { name: "Add a stream" }).click();
  await dialog.getByLabel("Virtual host").selectOption("/");
  await dialog.getByLabel("Name").fill("taxes");
  await dialog.getByLabel("Partitions").fill("1");
  await agree("Add");
  const connection = await client("auditor");
  const channel = await connection.createChannel();
  await channel.prefetch(1);
  channel.publish("taxes", "0", Buffer.from("m"));
  channel.ack(await new Promise((got) => channel.consume("taxes-0", got, { arguments: { "x-stream-offset": "first", "x-stream-consumer-name": "auditor" } })));
  const offsets = async () => (await api("GET", "warren/streams/%2F/taxes-0/offsets")).map((c) => c.offset).join();
  await settles(async () => (await offsets()) !== "0" && "the offset is not stored");
  await connection.close();
  await goto("streams/%2F/taxes-0");
  for (const [action, left] of [["Reset", "-1"], ["Delete", ""]]) {
    await page.getByRole("row", { name: /^auditor / }).getByRole("button", { name: action }).click();
    await confirm("auditor", action);
    if ((await offsets()) !== left) throw new Error(`after ${action}, the stored offsets are "${await offsets()}"`);
  }
  await page.getByRole("link", { name: "taxes", exact: true }).click();
  await page.getByRole("link", { name: "View the exchange" }).waitFor();
  await page.getByRole("button", { name: "Delete" }).click();
  await confirm("taxes", "Delete");
  await see("No streams.");
  complaints.splice(0, Infinity, ...complaints.filter((c) => !c.includes("404"))); // a poll can overlap with the deletion
});

await test("a_queue_gets_another_replica_and_loses_it", async () => {
  await api("PUT", "queues/%2F/lonely", { durable: true, arguments: { "x-queue-type": "quorum", "x-quorum-initial-group-size": 1 } });
  await goto("queues/%2F/lonely?tab=replicas");
  await page.getByRole("button", { name: "Add a replica" }).click();
  const node = await dialog.getByLabel("Node").inputValue();
  await see(`warrenctl add_member lonely ${node}`, dialog);
  await dialog.getByRole("button", { name: "Add" }).click();
  const row = page.getByRole("row", { name: new RegExp(`^${node} (follower|leader) voter`) });
  await row.getByRole("button", { name: "Remove" }).click();
  await confirm(node, "Remove");
  await row.waitFor({ state: "detached" });
});

await test("relocating_a_queue_shows_its_command", async () => {
  await goto("queues/%2F/orders.eu");
  await page.getByRole("button", { name: "Relocate" }).click();
  await dialog.locator(".equivalent code", { hasText: "warrenctl move_queue orders.eu n" }).waitFor();
  await agree("Cancel");
});

await test("replicas_are_shown_as_the_api_tells_them", async () => {
  await goto("queues/%2F/orders.eu?tab=replicas");
  await settles(async () => { // other queues of the group may be at work
    const told = await api("GET", "queues/quorum/%2F/orders.eu/status");
    const end = told.find((r) => r["Raft State"] === "leader")["Last Log Index"];
    const wanted = told.map((r) => [r["Node Name"], r["Last Written"], end - r["Last Log Index"], r["Last Applied"], r["Snapshot Index"]].map((v) => v.toLocaleString("en")).join(" "));
    const shown = await page.locator("tbody tr").evaluateAll((rows) => rows.map((row) => [0, 3, 4, 5, 6].map((i) => row.cells[i].textContent).join(" ")));
    return (String(shown) !== String(wanted) || end === 0) && `${shown.join("; ")}, not ${wanted.join("; ")}`;
  });
});

await test("what_a_node_does_is_drawn", async () => {
  await goto("nodes/n1");
  await page.locator(".chart", { hasText: "Memory" }).getByText(/^[1-9]\S* MB$/).waitFor();
  await page.locator(".chart", { hasText: "CPU" }).getByText(/[1-9]\S*%$/).waitFor();
});

await test("node_page_shows_the_memory_budget", async () => {
  await goto("nodes/n1");
  await page.getByRole("row", { name: /^definitions / }).getByText(/^[1-9]\S* [kKM]B$/).waitFor();
});

await test("a_log_is_followed", async () => {
  await goto("nodes/n1");
  await page.getByRole("link", { name: "Log", exact: true }).click();
  const log = page.getByRole("log");
  await log.locator("div").first().waitFor();
  await api("PUT", "queues/%2F/noted", { durable: true });
  await log.getByText(/queue=noted/).waitFor();
  await page.getByLabel("Filter by text").fill("queue=noted");
  const one = () => page.waitForFunction(() => document.querySelectorAll(".log div").length === 1);
  await one();
  await page.reload(); // the address says which are meant
  await one();
});

/** Fails unless a page's background is that of its theme. */
async function shines(reader, theme) {
  const colour = await reader.evaluate(() => getComputedStyle(document.body).backgroundColor);
  const [least, most] = { light: [240, 255], dark: [0, 40] }[theme];
  if (colour.match(/\d+/g).some((v) => v < least || v > most)) throw new Error(`the ${theme} theme has the background ${colour}`);
}

await test("one_chooses_a_theme_and_logs_out", async () => {
  const reader = await open("dark"); // as the system has it
  await shines(reader, "dark");
  const label = await reader.locator(".top").getByText("Theme", { exact: true }).boundingBox();
  if (label.width < 20) throw new Error("the label of the theme switch is not visible");
  await reader.getByLabel("Theme").selectOption("Light");
  const light = reader.locator(":root[data-theme=light] .side");
  await light.waitFor();
  await reader.reload();
  await light.waitFor();
  await shines(reader, "light");
  await reader.getByRole("button", { name: "Log out" }).click();
  await reader.locator("#user").waitFor();
  await reader.reload();
  await reader.locator("#user").waitFor();
  await reader.close();
});

/** Has a page be told other answers than the nodes': by their paths, or by a function of those. */
const pretend = (reader, answer) =>
  reader.route(/warren\/events/, (route) => {
    const watched = new URL(route.request().url()).searchParams.getAll("watch");
    return route.fulfill({ contentType: "text/event-stream", body: watched.map((watch) => `event: update\ndata: ${JSON.stringify({ watch, ...answer(watch) })}\n\n`).join("") });
  });

await test("the_queue_list_shows_features_from_arguments_and_policies", async () => {
  const queues = {
    plain: [{}, ["D Durable"]],
    argued: [
      { "x-message-ttl": 0, "x-expires": 3600000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "failed", "x-max-priority": 5, "x-single-active-consumer": true },
      ["D Durable", "TTL Message TTL: 0 ms", "Exp Expires when unused for: 1 h", "DLX Dead letter exchange: (default)", "DLK Dead letter routing key: failed", "Pri Maximum priority: 5", "SAC Single active consumer"],
    ],
    "ruled.classic": [ // the lower limit applies; otherwise the argument wins
      { "x-message-ttl": 90000, "x-max-length": 10, "x-dead-letter-exchange": "own", "x-overflow": "drop-head" },
      ["D Durable", "TTL Message TTL: 1 min", "Lim Length limit: 10", "Lim B Size limit: 2.0 MB", "Ovfl Overflow behavior: drop-head", "DLX Dead letter exchange: own"],
    ],
    "ruled.quorum": [
      { "x-queue-type": "quorum", "x-overflow": "drop-head" },
      ["D Durable", "TTL Message TTL: 1 min", "Lim Length limit: 1,000", "Lim B Size limit: 2.0 MB", "Ovfl Overflow behavior: reject-publish", "DLX Dead letter exchange: shared"],
    ],
  };
  await api("PUT", "vhosts/features", {});
  try {
    await api("PUT", "permissions/features/guest", { configure: ".*", write: ".*", read: ".*" });
    await api("PUT", "policies/features/ruled", { pattern: "^ruled", definition: { "message-ttl": 60000, "max-length": 1000, "max-length-bytes": 2e6, overflow: "reject-publish", "dead-letter-exchange": "shared" } });
    await api("PUT", "policies/features/log", { pattern: "^log", definition: { "max-length-bytes": 5e6 } });
    for (const [name, [args]] of Object.entries(queues)) await api("PUT", `queues/features/${name}`, { durable: true, arguments: args });
    for (const list of ["queues", "queues?vhost=features"]) {
      await goto(list);
      for (const [name, [, want]] of Object.entries(queues))
        await settles(async () => {
          const got = await page.getByRole("row", { name }).locator(".features abbr").evaluateAll((all) => all.map((e) => `${e.textContent} ${e.title}`));
          return String(got) !== String(want) && `${name} has ${got.join("; ")}, want ${want.join("; ")}`;
        });
    }
    await api("PUT", "queues/features/log", { durable: true, arguments: { "x-queue-type": "stream", "x-max-age": "7D", "x-max-length-bytes": 1000 } });
    await goto("streams?vhost=features");
    await see("Max age: 7D");
    await see("Size limit: 5.0 MB"); // the policy wins
    await goto("queues/features/ruled.quorum");
    await see("Dead letter exchange: shared");
    const mistaken = { "x-queue-type": "quorum", "x-dead-letter-exchange": "dead", "x-dead-letter-strategy": "at-least-once", "x-mesage-ttl": 5, "<b>x</b>": 1 };
    await api("PUT", "queues/features/mistaken", { durable: true, arguments: mistaken });
    await goto("queues/features/mistaken?tab=settings");
    const ignored = page.getByRole("region", { name: "Ignored settings" }), effective = page.getByRole("region", { name: "Settings", exact: true });
    for (const name of [/dead-letter-strategy.*overflow is drop-head/, /mesage-ttl.*did you mean "x-message-ttl"/, /<b>x<\/b>.*unknown argument/])
      await ignored.getByRole("row", { name }).waitFor();
    await settles(async () => {
      const keys = String(await effective.locator("code").allTextContents());
      return keys !== "dead-letter-exchange,delivery-limit,queue-type" && `the effective settings are ${keys}`;
    });
    await effective.getByRole("row", { name: /dead-letter-exchange.*does not exist/ }).waitFor();
    await goto("");
  } finally {
    await api("DELETE", "vhosts/features");
  }
});

await test("charts_show_the_selected_time_range", async () => {
  const reader = await open("light");
  const select = reader.getByLabel("Time range");
  const offers = (want) =>
    settles(async () => {
      const got = (await select.locator("option").allTextContents()).join(", ");
      return got !== want && `the ranges are ${got}, want ${want}`;
    });
  await offers("Last minute, Last 10 minutes, Last hour, Last 8 hours, Last day");
  // In this history, 7 messages per second were published until half an hour ago, and none since.
  await reader.route(/api\/overview\?.*msg_rates_age=3600&msg_rates_incr=60/, (route) => {
    const last = Math.floor(Date.now() / 60000) * 60000;
    const samples = Array.from({ length: 61 }, (_, i) => ({ timestamp: last - 60000 * i, sample: 7 * 60 * Math.min(30, 60 - i) }));
    return route.fulfill({ json: { queue_totals: {}, message_stats: { publish_details: { samples } } } });
  });
  await select.selectOption("Last hour");
  const showsHistory = () =>
    settles(async () => {
      const { width, tops } = await outline(reader, 0);
      const high = tops.filter(([, y]) => y < 50).length / width;
      return !(high > 0.35 && high < 0.5) && `the rate is high in ${high} of the chart, want nearly half`;
    });
  await showsHistory();
  await reader.reload(); // the range is in the address
  await showsHistory();
  const rate = await reader.evaluate(async () => (await import(new URL("lib/figures.js", document.querySelector("script[type=module]").src))).past.samples[5].publish);
  if (rate !== 7) throw new Error(`the rate is ${rate}, want 7`);

  await reader.goto(`${url}/#/queues/%2F/orders.eu?range=3600`); // longer than a queue's samples are kept
  await offers("Last minute, Last 10 minutes");
  await reader.waitForURL(/orders\.eu$/);
  for (const [where, chart] of [["queues/%2F/orders.eu", "Queued messages"], ["nodes/n1", "Memory"]]) {
    await reader.goto(`${url}/#/${where}`);
    await reader.locator(".chart", { hasText: chart }).waitFor();
    const answered = reader.waitForResponse((r) => r.url().includes(`api/${where}?lengths_age=600&lengths_incr=10`));
    await select.selectOption("Last 10 minutes");
    if (!(await (await answered).text()).includes('"samples"')) throw new Error(`${where} has no samples`);
    await reader.locator(".chart", { hasText: chart }).locator("span b").first().getByText(/^\d/).waitFor();
  }
  await reader.close();
});

await test("what_a_rebalance_moves_is_shown_before", async () => {
  const reader = await open("light");
  const names = ["n1", "n2", "n3"];
  const group = (id, preferred) => ({ id, state: "ok", leader: "n1", preferred, queues: 5, term: 2, elections: 1, last: 9, snapshot: 0, replicas: names.map((node) => ({ node, alive: true, voter: true, behind: 0 })) });
  const told = { "/api/warren/groups": [group(1, "n1"), group(2, "n3")], "/api/nodes": names.map((name) => ({ name, running: true })) };
  await pretend(reader, (watch) => ({ status: 200, body: told[watch] || {} }));
  await reader.goto(`${url}/#/replication`);
  await reader.reload();
  await reader.getByRole("button", { name: "Rebalance" }).click();
  const asked = reader.locator("dialog");
  await asked.getByRole("row", { name: "2 5 n1 n3" }).waitFor();
  await see("Groups led by each node: n1: 2 → 1 · n2: 0 · n3: 0 → 1", asked);
  const done = reader.waitForResponse(/api\/warren\/rebalance/);
  await asked.getByRole("button", { name: "Rebalance" }).click();
  if (!(await done).ok()) throw new Error(`it is refused: ${(await done).status()}`);
  await reader.close();
});

await test("a_rebalance_continues_until_single_queues_have_moved_or_failed", async () => {
  const reader = await open("light");
  const pending = (target, reason) => ({ complete: false, nodes: [], pending: [{ group: 1, queues: 2, leader: "n1", target, reason, split: true }] });
  const moving = pending("n2", "the queues are still moving to n2");
  const reports = [moving, pending("", "node n2 lacks disk space"), moving, moving, { complete: true, nodes: [], pending: [] }];
  let requests = 0;
  await reader.route(/api\/warren\/rebalance/, (route) => route.fulfill({ json: reports[Math.min(requests++, reports.length - 1)] }));
  await reader.goto(`${url}/#/replication`);
  await reader.getByRole("button", { name: "Rebalance" }).click();
  const asked = reader.locator("dialog");
  await asked.getByText("Keep this page open until the rebalance ends.").waitFor();
  await asked.getByRole("button", { name: "Rebalance" }).click();
  await see("The rebalance has not finished. Group 1: node n2 lacks disk space.", asked);
  if (requests !== 2) throw new Error(`the failure was shown after ${requests} requests, want 2`);
  await asked.getByRole("button", { name: "Rebalance" }).click();
  await asked.waitFor({ state: "detached" });
  if (requests !== reports.length) throw new Error(`the dialog closed after ${requests} requests, want ${reports.length}`);
  await reader.close();
});

await test("figures_are_told_as_they_are", async () => {
  const reader = await open("light");
  const node = { running: true, version: "1.2.3", uptime: 93784000, processors: 4, cpu_time_details: { rate: 1000 }, mem_used: 2.5e9, mem_limit: 7e9, disk_free: 8e9, disk_total: 32e9, disk_free_limit: 5e7 };
  const queue = {
    name: "orders.eu", vhost: "/", type: "quorum", durable: true, arguments: {}, members: ["n1"], online: ["n1"], state: "running", node: "n1",
    messages_ready: 1234, messages_unacknowledged: 7, messages_delayed: 56, messages_dlx: 3,
    messages_ready_details: { rate: 12.34 }, messages_unacknowledged_details: { rate: -2.5 }, messages_delayed_details: { rate: 0 }, messages_dlx_details: { rate: 150 },
    consumers: 2, consumer_capacity: 0.4, message_bytes: 25000, commit_latency: 2.5, message_stats: {},
    oldest_ready_at: Date.now() - 60000 * 205.1, oldest_unacknowledged_at: Date.now() - 5000,
    message_returns: [[0, 80], [1, 15], [3, 4], [7, 0], [15, 0], [null, 1]].map(([at_most, messages]) => ({ at_most, messages })),
  };
  const replica = (name, state, last, applied, snapshot) => ({ "Node Name": name, "Raft State": state, Membership: "voter", "Last Log Index": last, "Last Written": last, "Last Applied": applied, "Snapshot Index": snapshot, Term: 4 });
  const group = { state: "ok", leader: "n1", preferred: "n1", queues: 5, term: 2, elections_last_hour: 1, last: 12345, log_bytes: 6.4e7, snapshot: 12000, snapshot_bytes: 2.5e6, replicas: [] };
  const told = {
    "/api/nodes": [{ ...node, name: "n1" }, { ...node, name: "n2", mem_alarm: true, disk_free_alarm: true }, { ...node, name: "n3", disk_total: undefined }, { name: "n4", running: false }],
    "/api/queues/quorum/%2F/orders.eu/status": [replica("n1", "leader", 1500, 1400, 1200), replica("n2", "follower", 1490, 1300, 1100)],
    "/api/warren/groups": [{ ...group, id: 1, snapshot_at: Date.now() - 60000 * 125.1 }, { ...group, id: 2, snapshot_at: 0 }, { ...group, id: 3, snapshot: 0 }],
    "/api/warren/cluster": { nodes: [{ name: "n1", zone: "attic", leads: 3, groups: 12, fsync_p99: 12.34 }], sight: {} },
  };
  await pretend(reader, (watch) => ({ status: 200, body: told[watch] || (watch.startsWith("/api/queues/") ? queue : {}) }));
  await reader.goto(`${url}/#/nodes`);
  await reader.reload();
  await see("attic", reader);
  const order = await reader.locator(".card h2").allTextContents();
  if (order.join(" ") !== "n2 n4 n1 n3") throw new Error(`those that need somebody do not come first: ${order}`);
  await says(reader.locator(".card").nth(order.indexOf("n1")), {
    Zone: "attic", Version: "1.2.3", Uptime: "1 d 2 h", "Leader of": "3 of 12 queue groups", CPU: "25% of 4 cores", Memory: "2.5 GB of 7.0 GB", "Disk used": "24.0 GB of 32.0 GB", "Disk free": "8.0 GB (alarm below 50.0 MB)", "fsync (p99)": "12 ms",
  });
  const bar = await reader.locator(".card").nth(order.indexOf("n1")).getByRole("img", { name: "24.0 GB of 32.0 GB" }).locator(".part").getAttribute("width");
  if (bar !== "75") throw new Error(`the disk bar is ${bar}% full, want 75%`);
  await says(reader.locator(".card").nth(order.indexOf("n3")), { "Disk used": "–", "Disk free": /^8.0 GB/ }); // an older version
  for (const alarm of ["memory alarm", "disk alarm"]) await see(alarm, reader.locator(".card", { hasText: "n2" }));
  await reader.goto(`${url}/#/queues/%2F/orders.eu`);
  await says(reader, {
    Ready: "1,234 +12.3/s", Unacked: "7 −2.5/s", Delayed: "56 steady", "Dead letters pending": "3 +150/s", "Oldest message": "3 h 25 min", Consumers: "2 capacity 40%", Size: "25.0 kB", "Commit latency": "2.5 ms",
    Never: "80", Once: "15", "2 to 3 times": "4", "16 times or more": "1",
  });
  await reader.goto(`${url}/#/queues/%2F/orders.eu?tab=replicas`);
  for (const row of ["n1 leader voter 1,500 0 1,400 1,200 4", "n2 follower voter 1,490 10 1,300 1,100 4"]) await reader.getByRole("row", { name: row }).waitFor();
  await reader.goto(`${url}/#/replication`);
  for (const row of ["1 ok n1 5 2 1 12,345 64.0 MB 2.5 MB 2 h 5 min old", "2 ok n1 5 2 1 12,345 64.0 MB 2.5 MB before restart", "3 ok n1 5 2 1 12,345 64.0 MB –"]) await reader.getByRole("row", { name: row }).waitFor();
  await reader.close();
});

await test("nodes_tell_what_they_are", async () => {
  await goto("nodes");
  await see("Node connectivity");
  const version = execFileSync("warrenctl", ["version"], { encoding: "utf8" }).trim();
  await says(page.locator(".card").first(), { Zone: "eu-1a", Version: version, "Leader of": /^\d+ of [1-9]\d* queue groups$/, "Disk used": /^[\d.]+ [MGT]B of [\d.]+ [MGT]B$/, "fsync (p99)": /^\d+(\.\d)? m?s$/ });
});

await test("the_keyboard_is_enough", async () => {
  await api("PUT", "queues/%2F/typed", { durable: true });
  await goto("queues/%2F/typed");
  await page.getByRole("heading", { name: "typed" }).waitFor();
  const focused = () => page.evaluate(() => document.activeElement.textContent.trim());
  const tabTo = async (name) => {
    for (let i = 0; (await focused()) !== name; i++) {
      if (i === 60) throw new Error(`Tab does not come to ${name}`);
      await page.keyboard.press("Tab");
    }
  };
  await tabTo("Skip to content");
  await page.keyboard.press("Enter");
  if (await page.evaluate(() => document.activeElement.id) !== "main") throw new Error("the content has not got the focus");
  await tabTo("Delete queue");
  await page.keyboard.press("Enter");
  await dialog.waitFor();
  await tabTo("Cancel");
  await page.keyboard.press("Enter");
  await dialog.waitFor({ state: "detached" });
  if ((await focused()) !== "Delete queue") throw new Error(`a dialog gives the focus back to "${await focused()}"`);
  await page.keyboard.press("Enter");
  await dialog.waitFor();
  await page.keyboard.type("typed");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "Queues" }).waitFor();
});

await test("a_command_is_copied_over_plain_http", async () => {
  const reader = await open("light", { at: url.replace(/\/\/[^:]+/, "//warren.test") }); // this machine's own addresses are trusted
  if (await reader.evaluate(() => isSecureContext)) throw new Error("the browser trusts the address");
  await reader.goto(reader.url().replace(/#.*|$/, "#/definitions"));
  await reader.getByRole("button", { name: "Copy command" }).first().click();
  await see("Copied", reader);
  await reader.keyboard.press("/");
  await reader.keyboard.press("Control+V");
  const pasted = await reader.getByRole("combobox", { name: /^Go to/ }).inputValue();
  if (pasted !== "warrenctl export_definitions definitions.json") throw new Error(`it copied "${pasted}"`);
  await reader.close();
});

// Who may not know of nodes.
await api("PUT", "users/clerk", { password: "clerk", tags: "management" });
const clerk = await open("light", { as: "clerk" });

await test("who_may_not_know_of_nodes_is_told_of_alarms", async () => {
  await see("No alarms", clerk);
});

/** A line of what the page "Why is it stuck?" has found of one kind. */
const finding = (title, line, where = page) => where.locator("section", { has: where.getByRole("heading", { name: title, exact: true }) }).getByRole("row", { name: line });

await test("what_holds_messages_up_is_found", async () => {
  const sleeper = await client("sleeper");
  const channel = await sleeper.createChannel();
  for (const queue of ["asleep", "alone"]) await channel.assertQueue(queue);
  await channel.prefetch(1);
  await channel.consume("asleep", () => {}); // acknowledges nothing
  for (const queue of ["asleep", "asleep", "alone"]) channel.sendToQueue(queue, Buffer.from("m"));
  const teller = await sleeper.createChannel();
  await teller.rpc(0x5a000a, {}, 0x5a000b); // tx.select, for which the client has no name
  teller.sendToQueue("asleep", Buffer.from("m")); // and does not commit it
  const busy = setInterval(() => {
    for (const mandatory of [false, true]) channel.publish("amq.direct", "nobody", Buffer.from("m"), { mandatory });
    client("visitor").then((visitor) => visitor.close());
  }, 100);
  try {
    await goto("stuck");
    await finding("Consumers that do not acknowledge", /^asleep 1 1 1 /).waitFor();
    await finding("Queues without consumers", /^alone 1 /).waitFor();
    await finding("Stalled deliveries", /^asleep 1 1 1$/).waitFor();
    await finding("Unroutable messages", /^\S+ -> \S+ .*guest [1-9]\S*\/s [1-9]\S*\/s$/).waitFor();
    await finding("Transactional channels", /^\S+ -> \S+ sleeper guest 1 0$/).waitFor();
    await finding("Connection churn", /^guest 127.0.0.1 .* \d+$/).waitFor();
  } finally {
    clearInterval(busy);
    await sleeper.close();
  }
  await goto("queues/%2F/asleep");
  await see("Once");
  await says(page, { Never: "1", Once: "1", "Oldest message": /^(\d+ min )?\d+ m?s$/, "Commit latency": /^\d+(\.\d)? m?s$/ });
  for (const queue of ["asleep", "alone"]) await api("DELETE", `queues/%2F/${queue}`);
});

await test("a_publisher_that_waits_is_found_among_hundreds", async () => {
  const idle = await Promise.all(Array.from({ length: 510 }, () => client("idle"))); // more than a page of connections
  const publisher = await client("held back");
  const channel = await publisher.createChannel();
  await channel.assertQueue("slow");
  const publishing = setInterval(() => channel.sendToQueue("slow", Buffer.from("m")), 50);
  try {
    const blocked = once(publisher, "blocked", { signal: AbortSignal.timeout(patience) });
    console.log("at all disks are full");
    await blocked;
    await goto("stuck");
    await finding("Blocked publishers", /held back guest n\d low on disk$/).waitFor();
    await see("Disk alarm on n1, n2, n3");
    await see("There are alarms in effect in the cluster", clerk);
  } finally {
    clearInterval(publishing);
    console.log("at disks are free again");
    await Promise.all([...idle, publisher].map((c) => c.close()));
  }
});

// A shop that sells while it is looked at.
const shop = await client("shop");
const till = await shop.createConfirmChannel();
await till.assertQueue("sales");
await till.consume("sales", (m) => till.ack(m), { consumerTag: "till" });
const selling = setInterval(() => till.sendToQueue("sales", Buffer.from("tea")), 50);
let shopPage;

await test("clients_are_seen_at_work", async () => {
  await goto("consumers");
  await page.getByLabel("Search by queue, tag or connection").fill("till");
  await page.getByRole("row", { name: /sales till/ }).waitFor();
  await goto("channels");
  await page.getByRole("row", { name: /running confirm / }).filter({ hasText: /[1-9][\d.]*\/s\s*[1-9][\d.]*\/s$/ }).waitFor(); // published and delivered
  await goto("connections");
  await page.getByRole("row", { name: /shop/ }).getByRole("link").first().click();
  await see("Client-provided name");
  await page.getByRole("row", { name: /running confirm / }).waitFor();
  shopPage = new URL(page.url()).hash.slice(2);
});

await test("several_connections_are_closed", async () => {
  const twins = await Promise.all([client("twin"), client("twin")]);
  const closed = Promise.all(twins.map((twin) => once(twin, "close")));
  await goto("connections");
  const rows = page.getByRole("row", { name: /twin/ });
  for (const i of twins.keys()) await rows.nth(i).getByRole("checkbox").check();
  await page.getByRole("button", { name: "Close (2)" }).click();
  await confirm("2 connections", "Close");
  await closed;
});

await test("a_connection_is_closed", async () => {
  const doomed = await client("doomed");
  const closed = once(doomed, "close");
  await Promise.all(Array.from({ length: 30 }, () => doomed.createChannel()));
  await goto("connections");
  await page.getByRole("row", { name: /doomed/ }).getByRole("link").first().click();
  await page.getByLabel("Search by channel name").fill("(17)");
  await see("1 of 30");
  await page.getByRole("button", { name: "Close" }).click();
  await confirm(await wanted(), "Close");
  await page.getByRole("heading", { name: "Connections" }).waitFor();
  await closed;
});

// Topics and client IDs are untrusted text, with characters that are special in HTML, URLs and shells.
const device = `<img src=x onerror="alert(1)"> 'a/b' 50%?`;
const deviceTopic = `/home/${device}/v1.2`;
const mqttOptions = { protocolVersion: 5, reconnectPeriod: 0, clean: false, properties: { sessionExpiryInterval: 3600 } };
/** @param {string} clientId */
const mqttClient = (clientId) => require("mqtt").connectAsync("mqtt://" + process.env.MQTT, { ...mqttOptions, clientId }, false);

await test("mqtt_connections_are_found_by_client_id", async () => {
  const sensor = await mqttClient(device);
  await sensor.publishAsync(deviceTopic, "<b>21 °C</b>", { qos: 1, retain: true });
  await sensor.publishAsync("home/binary", Buffer.from([0xff, 0]), { qos: 1, retain: true });
  await sensor.subscribeAsync("commands/#", { qos: 1 });
  await goto("connections");
  await page.getByRole("row", { name: /shop running AMQP 0-9-1/ }).waitFor();
  await page.getByLabel("Search by name or client ID").fill("onerror");
  await page.getByRole("row", { name: /shop/ }).waitFor({ state: "detached" });
  await page.getByRole("row", { name: /MQTT 5-0/ }).filter({ hasText: device }).getByRole("link").first().click();
  await says(page, { Protocol: "MQTT 5-0", "Client ID": device, "Clean start": "no", Subscriptions: "1", Node: "n2" });
  const closed = once(sensor, "close");
  await page.getByRole("button", { name: "Close" }).click();
  await confirm(await wanted(), "Close");
  await closed;
  await page.getByRole("heading", { name: "Connections" }).waitFor();
  await goto("");
  await page.getByRole("row", { name: /^mqtt n1:\d+, n2:\d+, n3:\d+$/ }).waitFor();
});

await test("a_retained_message_is_deleted", async () => {
  await goto("retained");
  const row = page.getByRole("row").filter({ hasText: deviceTopic });
  await see("<b>21 °C</b>", row);
  await page.getByRole("row", { name: /home\/binary \/wA= Base64/ }).waitFor();
  await row.getByRole("checkbox").check();
  await page.getByRole("button", { name: "Delete (1)" }).click();
  await confirm(deviceTopic, "Delete");
  await row.waitFor({ state: "detached" });
  const left = (await api("GET", "warren/mqtt/retained/%2F")).map((m) => m.topic).join();
  if (left !== "home/binary") throw new Error("retained topics: " + left);
});

await test("an_mqtt_session_is_deleted", async () => {
  const other = await mqttClient("thermostat");
  await goto("mqtt-sessions");
  await page.getByRole("row", { name: /thermostat Queue connected guest n2 1 h/ }).waitFor();
  await other.endAsync();
  const row = page.getByRole("row").filter({ hasText: device });
  await see("disconnected", row);
  await row.getByRole("checkbox").check();
  await page.getByRole("button", { name: "Delete (1)" }).click();
  await confirm(device, "Delete");
  await row.waitFor({ state: "detached" });
  const left = (await api("GET", "warren/mqtt/sessions/%2F")).map((s) => s.client_id).join();
  if (left !== "thermostat") throw new Error("sessions: " + left);
});

await test("a_shovel_is_added_paused_restarted_and_deleted", async () => {
  await goto("links");
  await page.getByRole("button", { name: "Add a shovel" }).click();
  await dialog.getByLabel("Name", { exact: true }).fill(device);
  await dialog.getByLabel("Source queue").fill("dug");
  await dialog.getByLabel("Destination queue").fill("heaped");
  await agree("Save");
  const row = page.getByRole("row").filter({ hasText: device });
  await see("running", row);
  await api("POST", "exchanges/%2F/amq.default/publish", { properties: {}, routing_key: "dug", payload: "m", payload_encoding: "string" });
  await see("1", row.locator('[data-label="Forwarded"]'));
  for (const [action, state] of [["Pause", "paused"], ["Resume", "running"], ["Restart", "running"]]) {
    await row.getByRole("button", { name: action }).click();
    await agree(action);
    await see(state, row);
  }
  await row.getByRole("button", { name: "Delete" }).click();
  await confirm(device, "Delete");
  await row.waitFor({ state: "detached" });
  for (const name of ["dug", "heaped"]) await api("DELETE", `queues/%2F/${name}`);
});

await test("a_failed_federation_link_shows_its_reason_without_the_password", async () => {
  await goto("links");
  await page.getByRole("button", { name: "Add an upstream" }).click();
  await dialog.getByLabel("Name", { exact: true }).fill("origin");
  await dialog.getByLabel("URI").fill(`amqp://nobody:hunter2@${broker}`);
  await agree("Save");
  const row = page.getByRole("row").filter({ hasText: "origin" });
  await see("unused", row);
  await api("PUT", "policies/%2F/federated", { pattern: "^amq\\.match$", "apply-to": "exchanges", definition: { "federation-upstream": "origin" } });
  await row.getByText(/ACCESS_REFUSED/).waitFor();
  if ((await row.textContent()).includes("hunter2")) throw new Error("the password is shown");
  for (const [action, state] of [["Pause", "paused"], ["Resume", "failed"], ["Restart", "failed"]]) {
    await row.getByRole("button", { name: action }).click();
    await agree(action);
    await see(state, row);
  }
  await row.getByRole("button", { name: "Delete" }).click();
  await confirm("origin", "Delete");
  await row.waitFor({ state: "detached" });
  await api("DELETE", "policies/%2F/federated");
});

const places = ["", "nodes", "nodes/n1", "nodes/n1?tab=log", "replication", "queues", ...["", "?tab=messages", "?tab=settings", "?tab=replicas", "?tab=bindings"].map((tab) => "queues/%2F/orders.eu" + tab),
  "streams", "exchanges", "exchanges/%2F/amq.default", "exchanges/%2F/orders", "connections", "channels", "consumers", "mqtt-sessions", "retained", "links", "stuck", "policies", "policies?tab=operator-policies", "vhosts", "users", "users/guest", "definitions", "audit"];

await test("what_cannot_be_told_does_not_look_empty", async () => {
  const reader = await open("light");
  await pretend(reader, () => ({ status: 413, body: { reason: "too much" } }));
  for (const where of places) {
    await reader.goto(`${url}/#/${where}`);
    await reader.reload();
    await reader.getByRole("alert").filter({ hasText: "too much" }).first().waitFor();
    if (await reader.locator("main .empty").count()) throw new Error(`${where || "the overview"} looks empty`);
  }
  await reader.close();
});

await test("why_messages_stay_is_said_where_nobody_leads_their_queue", async () => {
  const reader = await open("light");
  const queue = { name: "lost", vhost: "/", type: "quorum", durable: true, arguments: {}, members: ["n3"], online: [], state: "down" }; // nobody can tell how long it is
  const message = { number: 1, state: "ready", exchange: "", routing_key: "lost", published_at: 1, payload_bytes: 5, payload: "hello", properties: {} };
  await pretend(reader, (watch) => ({ status: 200, body: watch.includes("/messages") ? { messages: [message], next: null } : watch.startsWith("/api/queues/") ? queue : [] }));
  const reason = "queue temporarily unavailable";
  await reader.route("**/messages/delete", (route) => route.fulfill({ status: 503, json: { reason } }));
  await reader.goto(`${url}/#/queues/%2F/lost?tab=messages`);
  await reader.reload();
  await reader.getByRole("button", { name: "Delete all" }).click();
  const asked = reader.locator("dialog");
  await asked.getByLabel(/^Type/).fill("all messages in lost");
  await asked.getByRole("button", { name: "Delete" }).click();
  await asked.getByRole("alert").filter({ hasText: reason }).waitFor();
  await reader.close();
  complaints.length = 0; // the browser tells of the answer, too
});

await test("how_many_messages_are_meant_is_said_before", async () => {
  const reader = await open("light");
  const message = { number: 9, state: "ready", exchange: "", routing_key: "orders.eu", published_at: 1, payload_bytes: 5, payload: "hello", properties: {} };
  const full = { name: "orders.eu", vhost: "/", type: "quorum", durable: true, arguments: {}, state: "running", messages: 1241, messages_ready: 1234, messages_unacknowledged: 7, messages_dlx: 3 };
  let queue = full;
  await pretend(reader, (watch) => ({ status: 200, body: watch.includes("/messages") ? { messages: [message], next: 9 } : watch.startsWith("/api/queues/") ? queue : [] }));
  const asked = reader.locator("dialog");
  const mean = async (many) => {
    for (const action of [/^Requeue/, /^Move/, /^Delete/]) {
      await reader.locator("section").getByRole("button", { name: action }).click();
      await asked.getByText(`Messages affected: ${many}.`).waitFor();
      await asked.getByRole("button", { name: "Cancel" }).click();
      await asked.waitFor({ state: "detached" });
    }
  };
  const look = async (query = "") => {
    await reader.goto(`${url}/#/queues/%2F/orders.eu?tab=messages${query}`);
    await reader.reload();
  };
  await look();
  await mean("1,234"); // and not those that consumers have
  await reader.locator(".message input").check();
  await mean("1");
  await look("&state=dead_lettered");
  await mean("3");
  await look("&text=hello");
  await mean("at most 1,234");
  queue = { ...full, messages_ready: undefined }; // nobody leads it
  await look();
  await mean("unknown");
  await reader.close();
});

await test("the_header_is_green_only_if_the_cluster_is_known_to_be_healthy", async () => {
  const nodes = [{ name: "n1", running: true }, { name: "n2", running: true }];
  for (const [verdict, kind, n2, text] of [
    ["findings", "no_leader", "running", "Queues without a leader"], ["findings", "slow_node", "slow", "n2 slow"],
    ["findings", "node_unreachable", "unreachable", "n2 unreachable"], ["findings", "degraded_link", "running", "Network fault"],
    ["unknown", "", "running", "Cluster state unknown"], ["healthy", "", "running", "All nodes running"],
  ]) {
    const reader = await open("light");
    const health = { verdict, findings: kind ? [{ kind }] : [], node_states: { n1: "running", n2 } };
    const told = { "/api/nodes": nodes, "/api/warren/cluster": { health } };
    await reader.addInitScript((told) => { // unlike pretend, this keeps the stream open, so the header does not show "Reconnecting…"
      const events = Object.entries(told).map(([watch, body]) => `data: ${JSON.stringify({ watch, status: 200, body })}\n\n`).join("");
      const stream = () => new Response(new ReadableStream({ start: (c) => c.enqueue(new TextEncoder().encode(events)) }));
      const real = fetch;
      window.fetch = async (path, options) => (String(path).includes("warren/events") ? stream() : real(path, options));
    }, told);
    await reader.goto(`${url}/#/audit`);
    await reader.reload();
    await reader.locator(`.top .badge${verdict === "healthy" ? ".ok" : ":not(.ok)"}`, { hasText: text }).waitFor();
    await reader.close();
  }
});

await test("a_finding_and_its_queue_name_the_clients", async () => {
  const worker = await client("picky worker");
  try {
    const channel = await worker.createChannel();
    await channel.assertQueue("poisoned", { exclusive: true });
    const { consumerTag } = await channel.consume("poisoned", (m) => m && channel.nack(m));
    channel.sendToQueue("poisoned", Buffer.from("m"));
    await goto("stuck");
    const found = page.locator(".finding", { hasText: "redelivery_loop" });
    await found.getByRole("link", { name: "picky worker" }).nth(1).waitFor(); // as publisher and as consumer
    await found.getByRole("link", { name: "poisoned" }).click();
    for (const title of ["Consumers", "Publishers"]) await finding(title, /picky worker.* [\d.,]+\/s/).waitFor();
    await goto("connections?name=picky");
    await see("picky worker");
    await see("Administration", page.getByRole("group", { name: "Administration" }));
    await channel.cancel(consumerTag);
  } finally {
    await worker.close();
  }
});

await test("the_queue_list_shows_its_rates_on_a_laptop", async () => {
  const reader = await open("light");
  const members = ["n1", "n2", "n3"];
  const message_stats = { publish_details: { rate: 12345 }, deliver_get_details: { rate: 12345 } };
  const queue = {
    name: "orders.europe.priority", vhost: "production-shop", type: "quorum", durable: true, state: "running", node: "rabbit@warren-0.warren", policy: "limits-for-orders",
    members, online: members, arguments: { "x-message-ttl": 1, "x-max-length": 1 }, consumers: 12, messages_ready: 1234567, messages_unacknowledged: 1234,
    oldest_ready_at: Date.now() - 12_300_000, message_stats,
  };
  const list = { items: [queue], page: 1, page_count: 1, total_count: 1, filtered_count: 1 };
  const answer = (watch) => (watch.startsWith("/api/queues") ? list : watch.startsWith("/api/vhosts") ? [{ name: "/" }, { name: queue.vhost }] : watch === "/api/nodes" ? [] : {});
  await pretend(reader, (watch) => ({ status: 200, body: answer(watch) }));
  await reader.goto(`${url}/#/queues`);
  await reader.reload();
  await see(queue.vhost, reader.getByRole("table"));
  const hidden = await reader.locator(".listing .scroll").evaluate((e) => e.scrollWidth - e.clientWidth);
  if (hidden > 0) throw new Error(`${hidden} px are cut off`);
  await reader.close();
});

await test("queues_without_a_leader_and_who_waits_for_it_are_found", async () => {
  const reader = await open("light");
  const none = Object.fromEntries(["unacknowledged", "unconsumed", "undelivered", "paused", "unroutable", "transactional", "newcomers"].map((kind) => [kind, []]));
  const blocked = [{ name: "client -> n1", user: "app", node: "n1", state: "flow" }];
  const leaderless = [{ name: "lost", vhost: "/", members: ["n1", "n2", "n3"], online: ["n2"] }];
  const told = { "/api/warren/stuck": { ...none, turnover: 0, blocked, leaderless }, "/api/nodes": [] };
  await pretend(reader, (watch) => ({ status: 200, body: told[watch] || {} }));
  await reader.goto(`${url}/#/stuck`);
  await reader.reload();
  await finding("Blocked publishers", "client -> n1 app n1 flow control", reader).waitFor();
  await finding("Queues without a leader", "lost n1 offline n2 n3 offline", reader).waitFor();
  await reader.close();
});

// Pictures show a broker that has something to do: a shop, whose mails do not all arrive.
async function openShop() {
  for (const name of ["wide", "failed", "work", "crowded", "slow", "imported", "lonely", "noted"]) await api("DELETE", `queues/%2F/${name}`);
  for (const name of ["wide", "later"]) await api("DELETE", `exchanges/%2F/${name}`);
  const queue = (name, more) => ({ name, durable: true, auto_delete: false, arguments: { "x-queue-type": "quorum", ...more } });
  const binding = (destination, routing_key, source = "orders") => ({ source, destination, destination_type: "queue", routing_key, arguments: {} });
  const nodes = await api("GET", "nodes");
  const addresses = nodes.map((n) => `http://127.0.0.1:${n.listeners.find((l) => l.protocol === "http").port}`); // a queue is led where it is declared
  for (const [i, { name, ...more }] of [queue("orders.us"), queue("invoices"), queue("mail", { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "mail.failed" }), queue("mail.failed"), queue("statistics")].entries())
    await api("PUT", `queues/%2F/${name}`, more, addresses[(i + 1) % addresses.length]);
  await api("POST", "definitions/%2F", {
    exchanges: [{ name: "reminders", type: "x-delayed-message", durable: true, auto_delete: false, internal: false, arguments: { "x-delayed-type": "fanout" } }],
    bindings: [binding("orders.us", "order.us.#"), binding("invoices", "order.*.paid"), binding("mail", "order.#"), binding("statistics", "#"), binding("mail", "", "reminders")],
  });
  await api("PUT", "policies/%2F/orders", { pattern: "^orders\\.", "apply-to": "queues", priority: 1, definition: { "max-length": 100000, "delivery-limit": 10 } });
  await api("PUT", "operator-policies/%2F/ceiling", { pattern: "", "apply-to": "queues", definition: { "max-length-bytes": 10 ** 9 } });
  const work = async (name, from, prefetch, ms, answer) => {
    const channel = await (await client(name)).createChannel();
    await channel.prefetch(prefetch);
    await channel.consume(from, (m) => setTimeout(() => answer(channel, m), ms), { consumerTag: name });
  };
  const ack = (channel, m) => channel.ack(m);
  await work("warehouse Hamburg", "orders.eu", 20, 250, ack);
  await work("warehouse Boston", "orders.us", 10, 250, ack);
  await work("billing", "invoices", 10, 60, ack);
  await work("mailer", "mail", 50, 40, (channel, m) => (Math.random() < 0.02 ? channel.nack(m, false, false) : channel.ack(m)));
  await work("reports", "statistics", 100, 0, () => {}); // has a bug
  const channel = await (await client("web shop")).createConfirmChannel();
  const order = (i) => Buffer.from(JSON.stringify({ order: 4711 + i, customer: `c-${i % 89}`, items: ["tea", "biscuits"], total: 12.5 + (i % 40) }));
  const properties = { persistent: true, contentType: "application/json", appId: "web shop" };
  const sell = (i) => {
    channel.publish("orders", `order.${i % 3 ? "eu" : "us"}.${i % 2 ? "new" : "paid"}`, order(i), properties);
    if (i % 40 === 0) channel.publish("reminders", "", order(i), { ...properties, headers: { "x-delay": 600000 } });
    if (i % 25 === 0) channel.publish("amq.direct", "gift", order(i), { ...properties, mandatory: true });
    setTimeout(sell, 12 + 8 * Math.sin(i / 300), i + 1);
  };
  sell(0);
  await new Promise((filled) => setTimeout(filled, 65000)); // charts show a minute
}
if (pictures) await openShop();
const posing = pictures ? ["queues/%2F/mail", "queues/%2F/mail.failed?tab=messages"] : [];

// Only the screenshots that the documentation uses are saved, unless ALL_PICTURES is set.
const docs = new URL("../../docs/", import.meta.url);
const manual = ["../README.md", ...readdirSync(docs, { recursive: true }).filter((name) => name.endsWith(".md"))].map((name) => readFileSync(new URL(name, docs), "utf8")).join("\n");

/** Looks whether all can read and use what is shown, and takes a picture of it if there are to be any. */
async function inspect(reader, name, theme) {
  await reader.locator("main h1").waitFor();
  await reader.locator("main :is(table, .empty, dl, figure, input)").first().waitFor();
  await forAll(reader, name);
  if (!pictures || !(process.env.ALL_PICTURES || manual.includes(`images/${name}-${theme}.png`))) return;
  await reader.waitForTimeout(2500);
  await reader.screenshot({ path: `${pictures}/${name}-${theme}.png` });
}

for (const theme of pictures && (process.env.ALL_PICTURES || manual.includes("-dark.png")) ? ["light", "dark"] : ["light"]) { // what is legible is looked for in both in any case
  await test(`every_page_is_whole_and_legible_${theme}`, async () => {
    const reader = await open(theme);
    await shines(reader, theme);
    for (const where of [...places, ...posing, shopPage]) {
      await reader.goto(`${url}/#/${where}`);
      const name = where === shopPage ? "connection" : where.replace(/\W+/g, "-") || "overview";
      await inspect(reader, name, theme);
      if (!pictures) await walk(reader, name); // with the traffic for pictures, messages are replaced faster than Tab can pass them
    }
    await reader.getByRole("button", { name: "Log out" }).click();
    await inspect(reader, "login", theme);
    await reader.close();
  });
}

await test("the_queue_list_is_usable_on_a_phone", async () => {
  const reader = await open("light");
  await reader.setViewportSize({ width: 375, height: 812 });
  await reader.goto(`${url}/#/queues`);
  await reader.getByRole("link", { name: "sales" }).waitFor();
  await inspect(reader, "queues-phone", "light");
  const name = "a_long_name_".repeat(12);
  await api("PUT", `queues/%2F/${name}`, { durable: true, arguments: { "x-message-ttl": 60000 } });
  const row = reader.getByRole("row", { name });
  for (const label of ["Features", "State", "Consumers", "Ready", "Unacked", "Incoming", "Deliver"]) await row.locator(`[data-label=${label}]`).waitFor();
  const caption = await row.locator("[data-label=Ready]").evaluate((cell) => getComputedStyle(cell, "::before").content);
  if (caption !== '"Ready"') throw new Error(`the number of ready messages is labeled ${caption}`);
  const overflowing = await reader.locator("html, .scroll").evaluateAll((all) => all.filter((e) => e.scrollWidth > e.clientWidth).map((e) => e.tagName));
  if (overflowing.length) throw new Error(`${overflowing} must be scrolled sideways`);
  await reader.getByRole("button", { name: "Options" }).click();
  await reader.getByRole("button", { name: "Ready", exact: true }).click();
  await reader.locator("th[aria-sort=descending]", { hasText: "Ready" }).waitFor();
  await row.getByRole("checkbox").check();
  await reader.getByRole("button", { name: "Delete (1)" }).click();
  await reader.locator("dialog").getByLabel(/^Type/).fill(name);
  if (await reader.locator("dialog").evaluate((e) => e.scrollWidth > e.clientWidth)) throw new Error("the dialog must be scrolled sideways");
  await reader.locator("dialog").getByRole("button", { name: "Delete" }).click();
  await row.waitFor({ state: "detached" });
  await reader.close();
});

await test("charts_begin_with_the_last_minute", async () => {
  const late = await open("light");
  // What the page sees by itself would fill a third in the time there is.
  await settles(async () => {
    const { width, tops } = await outline(late, 1);
    return tops.length <= width / 2 && `${tops.length} columns of ${width} are drawn`;
  });
  await late.close();
});

/** Resolves when the page has changed so many times, or could have: once a second. */
const changes = (times) =>
  page.locator("main").evaluate((main, left) => new Promise((seen) => {
    const changed = new MutationObserver(() => --left || seen());
    changed.observe(main, { subtree: true, characterData: true, childList: true });
    setTimeout(seen, 1000 * left);
  }), times);

/** The page must not jump while something goes on. */
async function still(goingOn) {
  await page.evaluate(() => {
    window.jumped = 0;
    window.jumps = new PerformanceObserver((l) => l.getEntries().forEach((e) => (window.jumped += e.value)));
    window.jumps.observe({ type: "layout-shift" });
  });
  await goingOn();
  const jumped = await page.evaluate(() => (window.jumps.disconnect(), window.jumped));
  if (jumped > 0.02) throw new Error(`${page.url()} jumped by ${jumped}`);
}

await test("charts_move_and_nothing_jumps", async () => {
  await goto("");
  const chart = page.locator(".chart canvas").first();
  const drawn = () => chart.evaluate((c) => c.toDataURL());
  const before = await drawn();
  await still(() => page.waitForFunction((was) => document.querySelector(".chart canvas").toDataURL() !== was, before));
});

await test("pages_change_and_nothing_jumps", async () => {
  await till.assertQueue("stock", { arguments: { "x-queue-type": "quorum" } });
  await till.bindQueue("stock", "amq.fanout", "");
  const stocking = setInterval(() => till.publish("amq.fanout", "", Buffer.from("tea")), 20);
  const stock = ["messages", "replicas", "bindings"].map((tab) => `queues/%2F/stock?tab=${tab}`); // a page of messages is full by then
  try {
    for (const where of ["nodes", "nodes/n1", "replication", "queues", "queues/%2F/sales", "exchanges", "exchanges/%2F/amq.fanout", ...stock, "connections", shopPage, "channels", "consumers", "stuck", "audit"]) {
      await goto(where);
      await page.locator("main :is(td, .card, .message, section > header .badge)").first().waitFor();
      await changes(2); // what comes first may take its room
      await still(() => changes(2));
    }
  } finally {
    clearInterval(stocking);
    await till.deleteQueue("stock");
  }
});

await test("a_killed_node_shows", async () => {
  await goto("nodes");
  await page.locator(".card").nth(2).waitFor();
  await see("Node connectivity"); // what is told from now on is news
  if (await page.locator(".card.down").count()) throw new Error("a node is down that was not killed");
  console.log("at watching the nodes");
  await page.locator(".card.down", { hasText: "n3" }).waitFor();
  await see("n3 down");
  console.log("at seeing n3 down"); // how long that took is for who killed it to say
  const card = await page.locator(".card.down").textContent();
  if (card.includes("0 B")) throw new Error(`a node that says nothing has ${card}`);
  for (const sight of [/^n1 reachable [\d.]+ m?s unreachable$/, /^n2 reachable [\d.]+ m?s unreachable$/, /^n3 – –$/]) await page.getByRole("row", { name: sight }).waitFor();
});

await test("of_a_replica_that_is_down_nothing_is_known", async () => {
  await goto("queues/%2F/orders.eu?tab=replicas");
  const cells = page.getByRole("row", { name: /^n3/ }).getByRole("cell");
  await cells.getByText("noproc").waitFor();
  const behind = await cells.nth(4).textContent();
  if (behind !== "–") throw new Error(`it is ${behind} entries behind`);
});

await test("what_a_lost_replica_lacks_is_told", async () => {
  await goto("replication");
  await page.locator(".lag .line", { hasText: /^down [\d,]+ entr(y|ies), [\d.]+ k?B, (\d+ min )?\d+ s$/ }).first().waitFor();
  await page.getByText(/^\d.* ago$/).first().waitFor();
});

await test("twenty_thousand_queues_are_no_burden", async () => {
  await api("POST", "definitions/%2F", { queues: Array.from({ length: 20000 }, (_, i) => ({ name: `customer.${i}`, durable: true, auto_delete: false, arguments: {} })) });
  const reader = await open("light");
  const large = [];
  reader.on("response", async (r) => Number(r.headers()["content-length"]) > 300000 && large.push(r.url()));
  for (const where of places) {
    await reader.goto(`${url}/#/${where}`);
    await reader.locator("main :is(td, .empty, dd, figure, input)").first().waitFor();
    if (await reader.getByRole("alert").count()) throw new Error(`${where}: ${await reader.getByRole("alert").first().textContent()}`);
  }
  for (const [where, told] of [["", /^20(\.\d)?K$/], ["stuck", "warrenctl doctor"], ["queues?sort=messages_ready&down=1", /^20,\d{3}$/]]) {
    await reader.goto(`${url}/#/${where}`);
    await settles(async () => { // what else the machine does may hold it up, but not each time
      const begun = Date.now();
      await reader.reload();
      await reader.getByText(told).first().waitFor();
      return Date.now() - begun > quick && `"${where}" comes after ${Date.now() - begun} ms`;
    });
  }
  await reader.getByLabel("Search by name").fill("customer.1999");
  await reader.getByText(/^11 of 20,/).waitFor();
  await reader.close();
  if (large.length) throw new Error(`a whole list is loaded: ${large.join(", ")}`);
});

await test("a_node_that_is_lost_is_forgotten", async () => {
  await goto("nodes/n3");
  await page.getByRole("button", { name: "Remove from cluster" }).click();
  await confirm("n3", "Remove");
  await page.getByRole("heading", { name: "Cluster" }).waitFor();
  await page.locator(".card", { hasText: "n3" }).waitFor({ state: "detached" });
});

await test("an_explained_route_shows_its_command", async () => {
  const reader = await open("light", { at: `${url}/#/exchanges/%2F/amq.direct` });
  const form = reader.locator(".explain");
  await form.getByLabel("Routing key").fill("nowhere");
  await form.getByRole("button", { name: "Explain" }).click();
  await form.getByText("warrenctl explain_route amq.direct nowhere").waitFor();
  await reader.close();
});

await test("each_action_has_a_command_that_does_the_same", async () => {
  const known = new Set(execFileSync("warrenctl", ["help", "--list-commands"], { encoding: "utf8" }).match(/\w+/g));
  const seen = new Set([...shown].flatMap((text) => [...text.matchAll(/^warrenctl (\w+)/gm)].map(([, name]) => name)));
  seen.add("switchover"); // it needs a pair of clusters, so switchover.mjs checks it
  const source = new URL("../../broker/management/ui/static/", import.meta.url);
  const written = readdirSync(source, { recursive: true }).filter((name) => /^(pages|parts).*\.js$/.test(name)).flatMap((name) => readFileSync(new URL(name, source), "utf8").match(/(?<=ctl\(")\w+(?=")|(?<=")\w+_\w+(?=")/g) || []);
  const wrong = [...[...seen].filter((name) => !known.has(name)).map((name) => `there is no ${name}`), ...new Set(written.filter((name) => known.has(name) && !seen.has(name)))];
  const alike = new Map([...agreed].flatMap((text) => text.split("\n")).map((command) => [command.replace(/\d+/g, ""), command])); // one of them will do
  for (const command of alike.values()) {
    const { status, stderr } = spawnSync("sh", ["-c", command.replace(/^warrenctl/, "$& --dry-run")], { input: "secret\n".repeat(2), encoding: "utf8" });
    if (status === misused && stderr.includes("Usage")) wrong.push(`${command}: ${stderr.slice(0, 200)}`);
  }
  if (wrong.length) throw new Error(`of ${seen.size} commands: ${wrong.join("; ")}`);
});

clearInterval(selling);
await shop.close();
await browser.close();
process.exit(failed ? 1 : 0);
