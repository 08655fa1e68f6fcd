// Sorts out 10,000 dead letters, and replays a group while the dead-letter queue's leader is killed.
// usage: dead_letters.mjs URL AMQP_ADDRESS NODE_TO_KILL ITS_PID [SCREENSHOT_DIRECTORY]
import assert from "node:assert/strict";
import { launch, require } from "./browser.mjs";
import { attend, forAll, walk } from "./checks.mjs";

const [url, broker, victim, victimPID, pictures] = process.argv.slice(2);
const markup = `<img src=x onerror="window.injected=1">`;
const [orders, mail, metrics, failed] = ["orders", "mail" + markup, "metrics", "failed"];
const sizes = { [orders]: 6000, [mail]: 3000, [metrics]: 1000 };

async function api(method, path, body) {
  const response = await fetch(`${url}/api/${path}`, { method, body: JSON.stringify(body), headers: { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" } });
  const text = await response.text();
  assert.ok(response.ok, `${method} ${path}: ${response.status} ${text}`);
  return text && JSON.parse(text);
}
async function until(what, holds) {
  for (const end = Date.now() + 90_000; !(await holds()); await new Promise((resolve) => setTimeout(resolve, 100))) assert.ok(Date.now() < end, what);
}

const connection = await require("amqplib").connect("amqp://guest:guest@" + broker);
const browser = await launch();
try {
  const channel = await connection.createConfirmChannel();
  const depth = async (queue) => (await channel.checkQueue(queue)).messageCount;
  const reaches = (queue, n) => until(`${queue} should have ${n} messages`, async () => (await depth(queue)) === n);
  const declare = (queue, more) => channel.assertQueue(queue, { durable: true, arguments: { "x-dead-letter-exchange": "dead", ...more } });
  await channel.assertExchange("dead", "fanout");
  await channel.assertQueue(failed, { durable: true });
  await channel.bindQueue(failed, "dead", "");
  await declare(orders, { "x-message-deduplication": true });
  await declare(mail, { "x-message-ttl": 0 });
  await declare(metrics, { "x-max-length": 0 });
  await api("PUT", `warren/queues/%2F/${failed}/move`, { node: victim });
  await until("the dead-letter queue should move", async () => {
    const q = await api("GET", `queues/%2F/${failed}`);
    return q.node === victim && (!q.move || q.move.state === "completed");
  });

  const { consumerTag } = await channel.consume(orders, (m) => channel.reject(m, false));
  const order = (i) => channel.sendToQueue(orders, Buffer.from(`{"order":${i},\r\n"note":${JSON.stringify(markup)}}`), {
    persistent: true, messageId: `order-${i}`, contentType: "application/json", appId: markup,
    headers: { "x-deduplication-header": `order-${i}`, attempt: { "!": "int16", value: 1 }, raw: Buffer.from([0xff, 0]), [markup]: markup, nested: { a: [1] },
      ...(i % 3 && { error: i % 3 === 1 ? "timeout" : markup + "\n at line".repeat(1000) }) },
  });
  for (let i = 0; i < 1000; i++) { // interleaved, so that each group spans the whole queue
    for (let j = 0; j < 6; j++) order(6 * i + j);
    for (let j = 0; j < 3; j++) channel.sendToQueue(mail, Buffer.from(markup), { persistent: true });
    channel.sendToQueue(metrics, Buffer.from([0xff, i % 256]), { persistent: true });
    if (i % 100 === 99) await channel.waitForConfirms();
  }
  await reaches(failed, 10_000);
  await channel.cancel(consumerTag);

  const page = await browser.newPage({ viewport: { width: 1366, height: 768 } });
  page.setDefaultTimeout(90_000);
  await attend(page);
  await page.goto(`${url}/#/queues/%2F/${failed}?tab=dead-letters`);
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("console", (m) => m.type() === "error" && !m.text().startsWith("Failed to load resource") && errors.push(m.text()));
  await page.keyboard.press("Enter");

  const [bench, dialog] = [page.locator(".workbench"), page.locator("dialog")];
  const button = (name, within = bench) => within.getByRole("button", { name, exact: true });
  const group = (reason) => bench.locator(".groups tbody tr", { hasText: reason });
  const counted = async (total) => {
    await bench.locator(".tally", { hasText: `Counted ${total.toLocaleString("en")} message` }).waitFor();
    return bench.locator(".groups tbody tr").evaluateAll((rows) => rows.map((r) => [...r.cells].slice(0, 3).map((c) => c.textContent)));
  };
  const result = async (title) => {
    await bench.getByRole("heading", { name: title, exact: true }).waitFor();
    return Object.fromEntries(await bench.locator(".result > div").evaluateAll((rows) => rows.map((r) => [r.children[0].textContent, Number(r.children[1].textContent.replace(",", ""))])));
  };
  const look = async (name) => {
    await forAll(page, name);
    for (const width of [390, 1366]) {
      await page.setViewportSize({ width, height: 768 });
      assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, `${name} overflows`);
      if (pictures) await page.screenshot({ path: `${pictures}/dead-letters-${name}-${width}.png`, fullPage: true });
    }
    assert.equal(await page.locator("main img").count(), 0, "markup became an element");
  };
  /** Calls a function before each batch of a replay, with the batch's index. */
  const onBatches = async (before) => {
    let batches = 0;
    await page.unroute("**/messages/requeue");
    await page.route("**/messages/requeue", async (route) => (route.request().postDataJSON().dry_run || await before(batches++), route.continue()));
  };

  assert.deepEqual(await counted(10_000), [["rejected", orders, "6,000"], ["expired", mail, "3,000"], ["maxlen", metrics, "1,000"]]);
  await button("Show", group("rejected")).click();
  await bench.locator(".letters tbody tr").nth(14).waitFor();
  assert.match(await bench.locator(".letters .payload").first().textContent(), /"order":0,\s+"note":"<img/);
  await bench.getByRole("heading", { name: "Messages: rejected from orders" }).waitFor();
  await page.waitForFunction(() => document.querySelector(".letters").getBoundingClientRect().bottom <= innerHeight);
  await look("groups");
  console.log("ok dead_letters_are_grouped");

  await bench.locator(".letters .toggle").nth(1).click();
  await bench.locator(".letters .details", { hasText: "originally published to (default) → orders" }).getByText("timeout").waitFor();
  await look("expanded");
  const splitBy = async (header) => {
    await bench.getByLabel("Split by header").fill(header);
    await page.keyboard.press("Enter");
    await (header ? bench.getByRole("columnheader", { name: header, exact: true }).waitFor() : bench.locator(".groups th.value").waitFor({ state: "detached" }));
    return counted(10_000);
  };
  assert.deepEqual((await splitBy("error")).map(([reason, , value]) => [reason, value.slice(0, 14)]), [
    ["expired", "no such header"], ["rejected", "no such header"], ["rejected", "timeout"], ["rejected", markup.slice(0, 14)], ["maxlen", "no such header"],
  ]);
  await button("Show", group("at line")).click();
  await bench.locator(".letters .payload").nth(1).getByText('"order":5,').waitFor();
  await look("split");
  await button("Replay", group("timeout")).click();
  await dialog.getByText("Destination: orders").waitFor();
  assert.match(await dialog.locator(".equivalent code").textContent(), /--original-address .* --header-group '?[0-9a-f]{16}:error'? /);
  await look("dialog");
  await button("Cancel", dialog).click();
  await splitBy("x-deduplication-header"); // each order has another value
  assert.match(await bench.locator(".tally").textContent(), /100 largest of 1,000 groups\. Only the first 1,000 groups are counted\. In further groups: 5,002 messages\./);
  await splitBy("");
  await button("Show", group("rejected")).click();
  console.log("ok rows_expand_and_groups_are_split_by_a_header");

  await bench.getByRole("button", { name: /^Edit message/ }).first().click();
  const payload = bench.getByLabel("Payload", { exact: true });
  await payload.fill((await payload.inputValue()).replace('"order":0', '"order":"corrected"'));
  await bench.getByLabel("Header attempt", { exact: true }).fill("2");
  await bench.getByLabel("correlation_id").fill("fixed");
  await bench.getByText("The check found no problem").waitFor();
  for (const [label, wrong, error] of [["priority", "300", "priority must be a whole number from 0 to 255"], ["Header raw", "/wE=", "holds binary data"]]) {
    const field = bench.getByLabel(label, { exact: true });
    const was = await field.inputValue();
    await field.fill(wrong);
    await button("Replay the edited message").click();
    await bench.getByRole("alert").getByText(error).waitFor();
    await field.fill(was);
  }
  await look("editor");
  await walk(page, "the editor");
  await button("Replay the edited message").click();
  await bench.locator(".outcome", { hasText: "is in orders, and the original was removed" }).waitFor();
  const copy = await channel.get(orders, { noAck: true }); // although the queue has seen its deduplication ID
  assert.equal(copy.content.toString(), `{"order":"corrected",\r\n"note":${JSON.stringify(markup)}}`);
  const { attempt, raw, nested, "x-death": deaths } = copy.properties.headers;
  assert.deepEqual([attempt, raw, nested, deaths[0].reason, copy.properties.correlationId, copy.properties.messageId], [2, Buffer.from([0xff, 0]), { a: [1] }, "rejected", "fixed", "order-0"]);
  assert.deepEqual([copy.fields.exchange, copy.fields.routingKey], ["", orders]);
  await counted(9999);
  await button("Show", group("maxlen")).click();
  await bench.locator(".letters .payload", { hasText: "base64 /wA=" }).first().waitFor();
  await button("Hide").click();
  console.log("ok an_edited_message_is_replayed");

  // The source queue dead-letters every replayed message again, at once.
  await onBatches((batch) => batch === 1 && button("Stop").click());
  await button("Replay", group("maxlen")).click();
  assert.match(await dialog.locator(".equivalent code").textContent(), /^warrenctl requeue_messages --original-address --death-reason maxlen --death-queue metrics --through \d+ failed$/);
  await button("Replay", dialog).click();
  assert.deepEqual(await result("Replay stopped"), { Replayed: 500, Skipped: 0, Failed: 0, Remaining: 500 });
  await button("Continue").click();
  assert.deepEqual(await result("Replay finished"), { Replayed: sizes[metrics], Skipped: 0, Failed: 0 });
  await bench.getByText('The queue "metrics" dead-letters its oldest messages').waitFor();
  await reaches(failed, 9999);
  console.log("ok a_replay_stops_continues_and_does_not_loop");

  await channel.deleteQueue(mail);
  await button("Replay", group("expired")).click();
  await dialog.getByText("no longer exists").waitFor();
  await button("Replay", dialog).click();
  assert.deepEqual(await result("Replay stopped"), { Replayed: 0, Skipped: 0, Failed: 250, Remaining: 2750 });
  await bench.getByText("no longer exists").waitFor();
  await counted(9999);
  await look("failed");
  await page.route("**/messages/delete", async (route) => (await route.fetch(), route.abort()), { times: 1 }); // the first response is lost
  await button("Delete", group("expired")).click();
  await dialog.getByLabel(`Type expired from ${mail} to confirm`).fill(`expired from ${mail}`);
  await button("Delete", dialog).click();
  assert.deepEqual(await result("Deletion finished"), { Deleted: sizes[mail] - 250, Skipped: 0, Failed: 0, "No longer here": 250 });
  await bench.getByText("A request was interrupted").waitFor();
  assert.deepEqual(await counted(6999), [["rejected", orders, "5,999"], ["maxlen", metrics, "1,000"]]);
  console.log("ok a_failed_replay_keeps_its_messages_and_a_group_is_deleted");

  // The kill follows the first copies of the fifth batch, while their originals are usually still stored.
  let killed;
  await onBatches(async (batch) => {
    if (batch !== 4) return;
    await look("progress");
    await until("the node to kill should lead the queue", async () => (await api("GET", `queues/%2F/${failed}`)).node === victim);
    killed = (async () => {
      while ((await depth(orders)) <= 1000);
      process.kill(Number(victimPID), "SIGKILL");
    })();
  });
  await button("Replay", group("rejected")).click();
  await button("Replay", dialog).click();
  await bench.getByRole("heading", { name: "Replay in progress" }).waitFor();
  const ended = bench.getByRole("heading", { name: /^Replay (finished|stopped)/ });
  while ((await ended.textContent()) === "Replay stopped") await button("Continue").click();
  await killed;
  const outcome = await result("Replay finished");
  assert.equal(outcome.Replayed + outcome.Skipped + (outcome["No longer here"] ?? 0), 5999, JSON.stringify(outcome));
  assert.deepEqual(await counted(1000), [["maxlen", metrics, "1,000"]]);
  await look("result");
  const [stored, ids] = [await depth(orders), []];
  await channel.consume(orders, (m) => ids.push(m.fields.exchange + m.properties.messageId), { noAck: true }); // the original exchange has an empty name
  await until("the replayed messages should arrive", () => ids.length === stored);
  assert.deepEqual(new Set(ids), new Set(Array.from({ length: sizes[orders] - 1 }, (_, i) => `order-${i + 1}`)));
  console.log("ok a_replay_survives_the_loss_of_the_leader");

  // A migration publishes its dead letters, so their x-death can name any queue.
  await channel.assertQueue("migrated", { durable: true });
  channel.sendToQueue("migrated", Buffer.from("old"), { headers: { "x-death": [{ reason: "rejected", queue: orders, exchange: "shop", "routing-keys": ["order.new"] }] } });
  await channel.waitForConfirms();
  await api("PUT", "users/support", { password: "support-password", tags: "management" });
  const permit = (write) => api("PUT", "permissions/%2F/support", { configure: "", write, read: "^migrated$" });
  await permit("^$");
  const other = await browser.newPage({ viewport: { width: 1366, height: 768 } });
  other.on("pageerror", (e) => errors.push(e.message));
  await other.goto(`${url}/#/queues/%2F/migrated?tab=dead-letters`);
  await other.fill("#user", "support");
  await other.fill("#password", "support-password");
  await other.keyboard.press("Enter");
  const question = other.locator("dialog");
  const shot = (name) => pictures && other.screenshot({ path: `${pictures}/dead-letters-${name}-1366.png` });
  await button("Replay", other).click();
  await question.getByText(/Refused: write access to queue 'orders'.*on amq\.default/).waitFor();
  assert.ok(await button("Replay", question).isDisabled());
  await shot("refused");
  await button("Cancel", question).click();
  await permit("^orders$");
  await button("Replay", other).click();
  await question.getByText("Refused: write access to exchange 'shop'").waitFor();
  await question.getByLabel("Restore the original exchange and routing key").uncheck();
  await question.getByText("published the x-death header").waitFor();
  assert.doesNotMatch(await question.locator(".equivalent code").textContent(), /original-address/);
  await shot("migrated");
  await button("Replay", question).click();
  await until("the migrated dead letter should arrive", () => ids.length === stored + 1);
  await other.close();
  console.log("ok a_migrated_dead_letter_is_replayed_with_the_permission_for_its_destination");

  // A full queue with reject-publish-dlx dead-letters the publishes that it refuses, but not an edit.
  await channel.assertQueue("overflow", { durable: true });
  await channel.assertQueue("full", { durable: true, maxLength: 1, deadLetterExchange: "", deadLetterRoutingKey: "overflow", arguments: { "x-overflow": "reject-publish-dlx" } });
  for (const text of ["stored", "refused"]) await new Promise((resolve) => channel.sendToQueue("full", Buffer.from(text), {}, resolve));
  await reaches("overflow", 1);
  const listed = async () => (await api("GET", "warren/queues/%2F/overflow/messages")).messages;
  const [{ number, published_at }] = await listed();
  const edit = () => api("POST", "warren/queues/%2F/overflow/messages/edit", { number, published_at, payload: "edited", payload_encoding: "string" });
  await assert.rejects(edit, /400 .*Check queue limits/);
  await new Promise((resolve) => channel.sendToQueue("full", Buffer.from("later"), {}, resolve)); // dead letters stay in order
  await until("the later dead letter should arrive", async () => (await listed()).at(-1).payload === "later");
  assert.deepEqual((await listed()).map((m) => m.payload), ["refused", "later"]);
  await channel.purgeQueue("full");
  assert.deepEqual(await edit(), { queue: "full", removed: true });
  console.log("ok a_refused_edit_changes_nothing");

  // The overview of a standby differs only in this field.
  const offered = await page.evaluate(async () => {
    const { cluster } = await import(new URL("lib/figures.js", document.querySelector("script[type=module][src]").src));
    cluster.value = { ...cluster.value, overview: { ...cluster.value.overview, closed_reason: "this cluster is a standby" } };
    await Promise.resolve(); // Preact renders in a microtask
    return [...document.querySelectorAll(".groups button")].map((b) => b.textContent);
  });
  assert.deepEqual(offered, ["Show"]);
  assert.equal(await page.evaluate(() => window.injected), undefined);
  assert.deepEqual(errors, []);
  console.log("ok a_standby_offers_no_action");
} finally {
  await browser.close();
  await connection.close();
}
