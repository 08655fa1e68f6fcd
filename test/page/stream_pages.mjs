// Uses the pages of streams. usage: stream_pages.mjs URL AMQP_ADDRESS [DIRECTORY for the manual's picture]
// If SCREENSHOTS names a directory, each test's last view is saved there, wide in the light theme and narrow in the dark one.
import assert from "node:assert/strict";
import { execSync } from "node:child_process";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { launch, require } from "./browser.mjs";
import { attend, forAll } from "./checks.mjs";

const [url, broker, pictures] = process.argv.slice(2);
const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };

async function api(method, path, body) {
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert(response.ok, `${method} ${path}: ${text}`);
  return text && JSON.parse(text);
}

/** Repeats an assertion until it holds. */
async function eventually(check) {
  for (const end = Date.now() + 60000; ; await sleep(200)) {
    try {
      return await check();
    } catch (e) {
      if (Date.now() > end) throw e;
    }
  }
}

const browser = await launch();
const wide = { width: 1360, height: 900 };

async function test(name, where, check, user = "guest") {
  if (!name.match(process.env.ONLY ?? "")) return;
  const page = await browser.newPage({ viewport: wide, timezoneId: "Asia/Tokyo" });
  page.setDefaultTimeout(60000);
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("console", (m) => m.text().startsWith("hard to") && errors.push(m.text()));
  const screenshot = (suffix) => process.env.SCREENSHOTS && page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}-${suffix}.png` });
  try {
    await attend(page);
    await page.goto(`${url}/#/${where}`);
    await page.fill("#user", user);
    await page.fill("#password", user);
    await page.keyboard.press("Enter");
    await check(page);
    await forAll(page, name);
    assert.equal(await page.locator("main :is(i, img)").count(), 0, "a user's text became markup");
    await screenshot("wide");
    await page.emulateMedia({ colorScheme: "dark" });
    await page.setViewportSize({ width: 390, height: 1300 });
    await eventually(async () => assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), 390));
    await screenshot("narrow");
    assert.deepEqual(errors, []);
    console.log(`ok ${name}`);
  } catch (e) {
    console.log(`FAIL ${name}: ${[e.message, ...errors].join(" ").replace(/\s+/g, " ")}`);
    process.exitCode = 1;
  }
  await page.close();
}

const connection = await require("amqplib").connect(`amqp://guest:guest@${broker}`);
const channel = await connection.createConfirmChannel();
const declare = (name, more) => channel.assertQueue(name, { arguments: { "x-queue-type": "stream", ...more } });

function publish(stream, from, to, body = (i) => `message ${i}.`) {
  for (let i = from; i < to; i++) channel.sendToQueue(stream, Buffer.from(body(i)));
  return channel.waitForConfirms();
}

const storedOffset = async (stream, name) => (await api("GET", `warren/streams/%2F/${stream}/offsets`)).find((c) => c.name === name)?.offset;

/** Makes a named consumer process the message at an offset, and disconnect. */
async function processMessage(stream, name, offset) {
  const reader = await connection.createChannel();
  await reader.prefetch(1);
  const message = await new Promise((got) => reader.consume(stream, got, { arguments: { "x-stream-offset": { "!": "long", value: offset }, "x-stream-consumer-name": name } }));
  reader.ack(message);
  await reader.close();
  await eventually(async () => assert.equal(await storedOffset(stream, name), offset));
}

const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const figure = (page, name) => page.locator(".figure", { has: page.getByText(name, { exact: true }) }).locator("dd").first().innerText();
const offsets = async (page) => (await page.locator(".message .toggle").allInnerTexts()).map(Number);
const sequence = (from, to) => Array.from({ length: Math.abs(to - from) + 1 }, (_, i) => from + i * Math.sign(to - from));
const shows = (page, from, to) => eventually(async () => assert.deepEqual(await offsets(page), sequence(from, to)));
const enter = async (input, text) => (await input.fill(text), input.press("Enter"));
const inTokyo = (ms) => new Date(ms + 9 * 3600_000).toISOString().slice(0, 19).replace(/:00$/, "");

const billing = "<i>billing</i>";
await declare("clicks", { "x-max-age": "7D" });
await publish("clicks", 0, 30);
const [{ published_at: lastEarly }] = (await api("GET", "warren/queues/%2F/clicks/messages?after=29")).messages;
const between = 1000 * (Math.floor(lastEarly / 1000) + 1); // a whole second between offsets 29 and 30
await sleep(between + 500 - Date.now());
await publish("clicks", 30, 100);
await processMessage("clicks", billing, 9);
await api("PUT", "stream/super-streams/%2F/invoices", { "binding-keys": "us,eu" });
for (const partition of ["invoices-eu", "invoices-us"]) await publish(partition, 0, 10), await processMessage(partition, "tax", 3);
await channel.assertQueue("orders");
await publish("orders", 0, 3);

await test("streams_are_no_backlog_and_no_queues", "", async (page) => {
  await eventually(async () => assert.deepEqual(await Promise.all(["Ready", "Queues", "Streams"].map((name) => figure(page, name))), ["3", "1", "3"]));
  await page.locator(".chart").getByText(/^Ready 3$/).waitFor();
  assert.equal((await api("GET", "overview")).queue_totals.messages_ready, 123);
  await page.goto(`${url}/#/queues`);
  await eventually(async () => assert.deepEqual(await page.locator("td[data-label=Name]").allInnerTexts(), ["orders"]));
  await page.goBack();
  await page.locator(".figures").waitFor();
});

await test("a_super_stream_is_one_row", "streams", async (page) => {
  await eventually(async () => {
    const rows = await page.locator("tbody tr").allInnerTexts();
    assert.equal(rows.length, 2);
    assert.match(rows[0], /^clicks\s+running\s+\S+\s+Max age: 7D\s+100\s.*\s90$/s);
    assert.match(rows[1], /^invoices\s+super stream, 2 partitions\s+running\s.*\s20\s.*\s6$/s);
  });
});

await test("a_super_stream_has_a_page", "streams/%2F/invoices/partitions", async (page) => {
  await page.getByRole("row", { name: "tax 12 0" }).waitFor();
  assert.deepEqual(await page.locator("td[data-label='Binding key']").allInnerTexts(), ["us", "eu"]);
  await page.getByRole("link", { name: "invoices-eu" }).click();
  await page.getByRole("link", { name: "invoices", exact: true }).click();
  await page.locator(".chart").getByText("tax 12").waitFor();
});

await test("a_super_stream_with_many_names_is_polled_less_often", "streams", async (page) => {
  const times = [];
  await page.route(/super-streams\/%2F\/invoices$/, async (route) => {
    times.push(Date.now());
    const json = await (await route.fetch()).json();
    return route.fulfill({ json: { ...json, named_consumers: sequence(1, 100).map((i) => ({ name: `c${i}`, lag: i, missed: 0 })) } });
  });
  await page.getByRole("link", { name: "invoices" }).click();
  await eventually(() => assert(times.length > 1));
  assert(times[1] - times[0] > 9000);
  await page.unrouteAll({ behavior: "wait" });
});

await test("streams_are_added_and_deleted", "streams", async (page) => {
  const dialog = page.locator("dialog");
  for (const partitions of ["", "2"]) {
    await button(page, "Add a stream").click();
    for (const [label, value] of [["Name", "new"], ["Partitions", partitions], ["Maximum age in days", "3"], ["Maximum size in bytes", "5000"]]) await dialog.getByLabel(label).fill(value);
    const command = await dialog.locator(".command code").innerText();
    const declared = async () => (await api("GET", `queues/%2F/${partitions ? "new-1" : "new"}`)).arguments;
    const remove = async () => {
      await page.getByRole("link", { name: "new", exact: true }).click();
      await button(page, "Delete").click();
      await enter(dialog.getByLabel("Type new to confirm"), "new");
      await eventually(async () => assert.equal(await page.locator(".listing tbody tr").count(), 2));
    };
    await button(dialog, "Add").click();
    await dialog.waitFor({ state: "detached" });
    const viaDialog = await declared();
    assert.equal(viaDialog["x-max-length-bytes"], 5000);
    await remove();
    execSync(command);
    assert.deepEqual({ ...(await declared()), "x-max-age": "3D", "x-queue-leader-locator": 0 }, { ...viaDialog, "x-queue-leader-locator": 0 });
    await remove();
  }
});

await test("an_offset_is_reset", "queues/%2F/clicks", async (page) => {
  const dialog = page.locator("dialog");
  await page.locator(".chart").getByText(`${billing} 90`).waitFor();
  assert.match(page.url(), /#\/streams\/%2F\/clicks$/);
  for (const [to, field, value, stored] of [["oldest", "", "", -1], ["newest", "", "", 99], ["time", "Time", inTokyo(between + 60_000_000).slice(0, 16), 99], ["offset", "Offset", "50", 49]]) {
    await button(page, "Reset").click();
    await dialog.getByText("A connected consumer is not moved").waitFor();
    await dialog.getByLabel("Resume at").selectOption(to);
    if (field) await dialog.getByLabel(field, { exact: true }).fill(value);
    assert(await button(dialog, "Reset").isDisabled());
    await dialog.getByLabel(/^Type/).fill(billing);
    execSync(await dialog.locator(".command code").innerText());
    assert.equal(await storedOffset("clicks", billing), stored, `the command for ${to}`);
    await api("PUT", "warren/streams/%2F/clicks/offsets/" + encodeURIComponent(billing), { offset: 9 });
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/reset-dialog.png` });
    await button(dialog, "Reset").click();
    await dialog.waitFor({ state: "detached" });
    assert.equal(await storedOffset("clicks", billing), stored, to);
  }
  await page.locator(".chart").getByText(`${billing} 50`).waitFor();
  execSync(`warrenctl reset_offset --stream clicks --reference '${billing}' --time ${new Date(between).toISOString()}`);
  assert.equal(await storedOffset("clicks", billing), 29);
  const endOfEmptied = await page.evaluate(async () => {
    const { endOffset } = await import(new URL("parts/lag.js", document.querySelector("script[src]").src));
    return endOffset({ first_offset: 100, committed_offset: -1 });
  });
  assert.equal(endOfEmptied, 100);
});

await test("unknown_lag_is_a_gap_and_missed_messages_are_shown", "streams/%2F/clicks", async (page) => {
  const legend = page.locator(".chart figcaption").first();
  await legend.getByText(/billing<\/i> \d+$/).waitFor();
  await page.route(/clicks\/offsets/, (route) => route.fulfill({ status: 503, json: { reason: "no leader" } }));
  await legend.getByText(`${billing} –`).waitFor();
  const samples = await page.evaluate(async () => {
    const { LagHistory } = await import(new URL("parts/lag.js", document.querySelector("script[src]").src));
    const history = new LagHistory();
    for (const at of [1000, 2000, 60000]) history.add(at, [{ name: "at", lag: 7 }]);
    return history.samples.map((s) => Object.values(s).join());
  });
  assert.deepEqual(samples, ["1000,7", "2000,7", "2001", "60000,7"]);

  await declare("short", { "x-max-length-bytes": 1000, "x-stream-max-segment-size-bytes": 500 });
  await publish("short", 0, 2);
  await processMessage("short", "slow", 0);
  for (let i = 0; i < 10; i++) await publish("short", 0, 10, () => "x".repeat(100));
  await page.goto(`${url}/#/streams/%2F/short`);
  await eventually(async () => {
    const { first_offset: first } = await api("GET", "queues/%2F/short");
    assert.equal(await page.locator("td[data-label=Missed]").innerText(), `${first - 1} missed`);
  });
});

await test("a_stream_is_browsed_by_offset", "streams/%2F/clicks?tab=messages", async (page) => {
  await shows(page, 99, 80);
  assert.deepEqual(await page.locator("main button:not(.toggle)").allInnerTexts(), ["Publish", "Pause", "Delete", "Newer", "Older", "Reload", "Columns"]);
  assert(await button(page, "Newer").isDisabled());
  await button(page, "Older").click();
  await shows(page, 79, 60);
  await page.getByLabel("Start at").selectOption("Oldest");
  await shows(page, 0, 19);
  assert(await button(page, "Older").isDisabled());
  await button(page, "Newer").click();
  await shows(page, 20, 39);
  await page.getByLabel("Start at").selectOption("Offset");
  await enter(page.getByRole("spinbutton"), "95");
  await shows(page, 95, 99);
  await page.getByLabel("Start at").selectOption("Newest");
  await enter(page.getByLabel("Filter value"), "message 7.");
  await shows(page, 7, 7);
  await enter(page.getByLabel("Filter value"), "");
  await page.getByLabel("Start at").selectOption("Time");
  await page.locator("[type=datetime-local]").fill(inTokyo(between));
  await shows(page, 30, 49);
  await page.reload();
  await shows(page, 30, 49);
  assert.equal(await page.locator(".message td:last-child").first().innerText(), "message 30.");
});

await test("messages_in_segment_files_keep_their_times", "streams", async (page) => {
  await declare("archived", { "x-stream-max-segment-size-bytes": 1 << 20 });
  const times = async () => (await api("GET", "warren/queues/%2F/archived/messages?limit=3&truncate=0")).messages.map((m) => m.published_at);
  for (let i = 0; i < 3; i++) await publish("archived", i, i + 1), await sleep(20);
  const before = await times();
  for (let i = 0; i < 6; i++) await publish("archived", 0, 1, () => "x".repeat(500_000));
  await eventually(async () => assert((await api("GET", "queues/%2F/archived")).segments > 0));
  assert.deepEqual(await times(), before);
  await page.goto(`${url}/#/streams/%2F/archived?tab=messages&start=time&time=${new Date(before[1]).toISOString()}`);
  await shows(page, 1, 8);
});

await test("browsing_crosses_a_gap_in_the_offsets", "streams/%2F/clicks?tab=messages", async (page) => {
  await shows(page, 99, 80);
  await page.route(/clicks\/messages/, async (route) => { // offsets 10 to 79 are missing
    const target = new URL(route.request().url());
    const after = Number(target.searchParams.get("after"));
    if (after >= 10 && after < 80) target.searchParams.set("after", 80);
    const json = await (await route.fetch({ url: target.href })).json();
    return route.fulfill({ json: { ...json, messages: json.messages.filter((m) => m.offset < 10 || m.offset >= 80) } });
  });
  await button(page, "Older").click();
  await shows(page, 9, 0);
});

await test("json_and_amqp_1_0_bodies_are_readable", "streams", async (page) => {
  await declare("bodies");
  const json = '{"id":12345678901234567890,"price":1.10,"tags":[],"note":"a\\", {b}: <img src=x>"}';
  await publish("bodies", 0, 1, () => json);
  const [host, port] = broker.split(":");
  const client = require("rhea").connect({ host, port, username: "guest", password: "guest", reconnect: false });
  const sender = client.open_sender("/queues/bodies");
  await once(sender, "sendable");
  for (const body of ["Please pay <i>invoice</i> 17", { invoice: 17, paid: false }, "long ".repeat(2000) + "end"]) sender.send({ body }), await once(sender, "accepted");
  client.close();
  await page.goto(`${url}/#/streams/%2F/bodies?tab=messages&start=oldest`);
  await shows(page, 0, 3);
  for (const offset of sequence(0, 3)) await button(page, `Offset ${offset}`).click();
  const [message, text] = [(i) => page.locator(".message").nth(i), (i) => page.locator(".message pre").nth(i).textContent()];
  assert.equal(await text(0), '{\n  "id": 12345678901234567890,\n  "price": 1.10,\n  "tags": [],\n  "note": "a\\", {b}: <img src=x>"\n}');
  assert.equal(await text(1), "Please pay <i>invoice</i> 17");
  assert.equal(await text(2), '{\n  "invoice": 17,\n  "paid": false\n}');
  assert.match(await text(3), /^long long /);
  await button(message(3), "Show all").click();
  await eventually(async () => assert.match(await text(3), / end$/));
  await button(message(0), "Show unformatted").click();
  await eventually(async () => assert.equal(await text(0), json));
  await button(message(0), "Format JSON").click();
  assert.match(execSync("warrenctl list_messages -s bodies offset payload", { encoding: "utf8" }), /^1\tPlease pay <i>invoice<\/i> 17$/m);
});

await test("the_live_tail_is_bounded_and_stops", "streams", async (page) => {
  await declare("live");
  let requests = 0;
  page.on("request", (r) => r.url().includes("live/messages") && requests++);
  const isQuiet = () => eventually(async () => {
    const before = requests;
    await sleep(2500);
    assert.equal(requests, before);
  });
  await page.goto(`${url}/#/streams/%2F/live?tab=tail`);
  await page.getByText("Waiting for messages.").waitFor();
  await publish("live", 0, 3);
  await shows(page, 2, 0);
  await button(page, "Pause the tail").click();
  await isQuiet();
  await publish("live", 3, 5);
  await shows(page, 2, 0);
  await button(page, "Resume the tail").click();
  await shows(page, 4, 0);
  for (const end of [105, 205]) await publish("live", end - 100, end), await shows(page, end - 1, Math.max(0, end - 200));
  await publish("live", 205, 5000);
  await page.getByText(/^The tail has skipped/).waitFor();
  await eventually(async () => assert.equal((await offsets(page))[0], 4999));
  assert.equal((await offsets(page)).length, 200);
  await page.getByRole("link", { name: "Settings" }).click();
  await isQuiet();
  await page.goBack();
  await shows(page, 4999, 4980);
});

await test("replicas_without_a_replacement_cannot_be_removed", "streams/%2F/clicks?tab=replicas", async (page) => {
  await page.getByText(/^No replica can be removed/).waitFor();
  assert.equal(await button(page, "Remove").count(), 0);
  await assert.rejects(api("DELETE", "queues/quorum/%2F/clicks/replicas/delete", { node: "n3" }), /no other node/);
});

await test("deleting_a_partition_names_its_super_stream", "streams/%2F/invoices-eu", async (page) => {
  await button(page.locator(".tools").first(), "Delete").click();
  await page.getByText(/The super stream invoices loses this partition/).waitFor();
  await button(page, "Cancel").click();
});

await test("unavailable_messages_are_explained", "streams/%2F/clicks?tab=messages", async (page) => {
  await shows(page, 99, 80);
  await page.route(/clicks\/messages/, () => {}); // a request for unavailable messages waits
  await button(page, "Older").click();
  await page.getByText("Loading…").waitFor();
  assert.deepEqual(await offsets(page), []);
  await page.evaluate(async () => {
    const { cluster } = await import(new URL("lib/figures.js", document.querySelector("script[src]").src));
    const findings = [{ kind: "stream_messages_unavailable", severity: "critical", summary: "No replica can serve", vhost: "/", queue: "clicks", remedy: "Put it back" }];
    cluster.subscribe(({ replication: r }) => r && r.health.findings !== findings && (cluster.value = { ...cluster.peek(), replication: { ...r, health: { ...r.health, findings } } }));
  });
  await page.locator(".finding").getByText("Put it back").waitFor();
  await page.locator(".side").getByRole("link", { name: "Streams" }).click();
  await page.getByRole("row", { name: /^clicks running messages unavailable/ }).waitFor();
  assert.equal(await page.locator("main").getByText("messages unavailable").count(), 1);
});

await api("PUT", "users/reader", { password: "reader", tags: "management" });
await api("PUT", "permissions/%2F/reader", { configure: "", write: "", read: "^clicks$" });

await test("only_permitted_actions_are_offered", "streams/%2F/clicks", async (page) => {
  const offers = async (where, ready, want) => {
    await page.goto(`${url}/#/${where}`);
    await page.locator("main").getByText(ready, { exact: true }).first().waitFor();
    assert.deepEqual(await page.locator("main button:not(.sort, .quiet)").allInnerTexts(), want, where);
  };
  await offers("streams/%2F/clicks", "Reset", ["Reset", "Delete"]); // these change the offset
  await offers("streams/%2F/clicks?tab=bindings", "(default)", []);
  await offers("streams", "clicks", []);
  await offers("streams/%2F/invoices/partitions", "invoices-eu", []);
  await offers("streams/%2F/invoices-eu?tab=tail", "You need the read permission for this stream to see its messages.", []);
  await offers("streams/%2F/invoices-eu", "tax", []);
  assert.deepEqual(await page.locator(".tabs a").allInnerTexts(), ["Overview", "Settings", "Replicas", "Bindings"]);
}, "reader");

await api("PUT", "users/binder", { password: "binder", tags: "management" });
for (const exchange of ["amq.direct", "amq.fanout"]) await channel.bindQueue("clicks", exchange, "k");

await test("binding_needs_the_read_permission_for_the_exchange", "streams", async (page) => {
  await page.locator(".side").waitFor();
  for (const [read, want] of [["^clicks$", []], ["^(clicks|amq.fanout)$", ["Bind", "Unbind"]]]) {
    await api("PUT", "permissions/%2F/binder", { configure: "", write: "^clicks$", read });
    await page.goto(`${url}/#/streams`);
    await page.getByRole("heading", { name: "Streams" }).waitFor();
    await page.goto(`${url}/#/streams/%2F/clicks?tab=bindings`);
    for (const name of ["amq.direct", "Live tail"]) await page.getByRole("link", { name }).waitFor();
    assert.deepEqual(await page.locator("main button:not(.sort, .quiet)").allInnerTexts(), want);
  }
  await button(page, "Unbind").click();
  await enter(page.getByLabel("Type amq.fanout to confirm"), "amq.fanout");
  await page.getByRole("link", { name: "amq.fanout" }).waitFor({ state: "detached" });
}, "binder");

if (pictures) {
  await test("picture", "streams", async (page) => {
    await declare("payments", { "x-max-age": "7D" });
    await publish("payments", 0, 1);
    for (const name of ["analytics", "billing", "fraud-check"]) await processMessage("payments", name, 0);
    await page.goto(`${url}/#/streams/%2F/payments`);
    for (let second = 1, end = 1; second <= 62; second++) {
      const done = sleep(1000);
      await publish("payments", end, (end += Math.round(200 + 60 * Math.sin(second / 6))));
      const positions = { analytics: 3000 * Math.floor(end / 3000), billing: Math.round(0.8 * end), "fraud-check": end - 40 };
      for (const [name, offset] of Object.entries(positions)) await api("PUT", `warren/streams/%2F/payments/offsets/${name}`, { offset });
      await done;
    }
    await page.screenshot({ path: `${pictures}/stream-light.png` });
  });
}

await connection.close();
await browser.close();
