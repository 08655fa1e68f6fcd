// Checks that pages say what is wrong and where the user is. usage: orientation.mjs URL AMQP_ADDRESS
import assert from "node:assert/strict";
import { launch, require } from "./browser.mjs";
import { apiOf, phone, screenshot, visit } from "./visit.mjs";

const [url, broker] = process.argv.slice(2);
const api = apiOf(url);
const [cluster, vhost, hung] = ["<i>prod</i>", "<u>shop</u>", "<s>hung</s>"];
const [inVHost, hungPage] = [encodeURIComponent(vhost), `queues/${encodeURIComponent(vhost)}/${encodeURIComponent(hung)}`];
const all = { configure: ".*", write: ".*", read: ".*" };

await api("PUT", "cluster-name", { name: cluster });
await api("PUT", `vhosts/${inVHost}`, {});
await api("PUT", "users/clerk", { password: "clerk", tags: "management" });
for (const user of ["guest", "clerk"]) await api("PUT", `permissions/${inVHost}/${user}`, all);

const connection = await require("amqplib").connect(`amqp://guest:guest@${broker}/${inVHost}`, { clientProperties: { connection_name: "billing" } });
const channel = await connection.createConfirmChannel();
await channel.prefetch(2);
const fill = (queue, n) => (Array.from({ length: n }, () => channel.sendToQueue(queue, Buffer.from("m"))), channel.waitForConfirms());
await channel.assertQueue(hung, { arguments: { "x-queue-type": "quorum" } });
await fill(hung, 2); // they stay unacknowledged, so the queue's oldest message is not a ready one
await channel.consume(hung, () => {});
await channel.assertQueue("log", { arguments: { "x-queue-type": "stream" } });
await fill("log", 10);
await channel.consume("log", () => {}, { consumerTag: "reader", arguments: { "x-stream-offset": "first" } });
const features = { "x-queue-type": "quorum", "x-message-ttl": 36e5, "x-max-length": 1000, "x-dead-letter-exchange": "amq.fanout", "x-single-active-consumer": true };
for (let i = 10; i < 30; i++) await channel.assertQueue(`orders.europe.${i}${".priority".repeat(i % 5)}`, { arguments: i % 2 ? features : {} });
await fill("orders.europe.25", 1);

const browser = await launch();
const test = (name, where, check, options) => visit(browser, name, `${url}/#/${where}`, check, options);
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const stateOf = (page, queue) => page.getByRole("row", { name: queue }).locator("[data-label=State] .badge");
const noMarkup = async (page) => assert.equal(await page.locator("#app :is(i, u, s)").count(), 0);
const boxes = (locator) => locator.evaluateAll((all) => all.map((e) => e.getBoundingClientRect().toJSON()));

await test("headings_titles_and_confirmations_name_the_place_as_text", hungPage, async (page) => {
  for (const action of ["Purge", "Delete queue"]) {
    await button(page, action).click();
    await page.locator("dialog").getByText(`The queue is in virtual host "${vhost}" of cluster "${cluster}".`).waitFor();
    await noMarkup(page);
    await page.keyboard.press("Escape");
    await page.locator("dialog").waitFor({ state: "detached" });
  }
  assert.equal(await page.locator(".top .cluster").innerText(), cluster);
  for (const [where, heading, title] of [
    [hungPage, hung, `${hung} · ${vhost}`], [`exchanges/${inVHost}/amq.direct`, "amq.direct", `amq.direct · ${vhost}`],
    [`queues?vhost=${inVHost}`, "Queues", `Queues · ${vhost}`], ["users/clerk", "clerk", "clerk"],
  ]) {
    await page.goto(`${url}/#/${where}`);
    await page.locator("h1", { hasText: heading }).getByText(`${title.includes(vhost) ? `in virtual host ${vhost} ` : ""}on ${cluster}`, { exact: true }).waitFor();
    assert.equal(await page.title(), `${title} · ${cluster} · Warren`);
    await noMarkup(page);
  }
});

await test("fifteen_queues_fit_on_a_laptop", "queues", async (page) => {
  await page.locator("th", { hasText: "Virtual host" }).waitFor();
  await page.locator("tbody tr").nth(20).waitFor();
  const rows = await boxes(page.locator("tbody tr"));
  const visible = rows.filter((r) => r.bottom <= page.viewportSize().height).length;
  assert(visible >= 15, `${visible} rows are visible`);
  assert(rows.every((r) => r.height < 40), `the rows' heights are ${rows.map((r) => r.height)}`);
  assert.equal(await page.locator(".listing .scroll").evaluate((e) => e.scrollWidth - e.clientWidth), 0);
  assert.equal(await page.locator("td[data-label=Ack]").first().innerText(), "0/s");
  await noMarkup(page);
});

await test("oldest_sorts_by_ready_and_unacknowledged_messages", "queues?sort=name&down=1", async (page) => {
  await button(page, "Oldest").click();
  await page.locator("tbody tr:nth-child(1)", { hasText: hung }).waitFor();
  await page.locator("tbody tr:nth-child(2)", { hasText: "orders.europe.25" }).waitFor();
});

await test("a_column_keeps_the_focus_when_another_appears", "queues", async (page) => {
  await button(page, "Oldest").focus();
  await api("PUT", "permissions/%2F/clerk", all);
  await page.locator("th", { hasText: "Virtual host" }).waitFor();
  await api("DELETE", "permissions/%2F/clerk");
  assert.equal(await page.evaluate(() => document.activeElement.textContent), "Oldest");
}, { user: "clerk" });

await test("chosen_columns_are_remembered", "queues", async (page) => {
  await button(page, "Columns").click();
  const columns = page.getByRole("group", { name: "Columns" });
  await columns.getByLabel("Leader").check();
  await columns.getByLabel("Features").uncheck();
  await screenshot(page, "columns");
  await page.reload();
  await page.locator("td[data-label=Leader]").first().waitFor();
  assert.equal(await page.locator("td[data-label=Features]").count(), 0);
});

await test("a_phone_shows_queues_before_controls", "queues", async (page) => {
  await page.locator("tbody tr").first().waitFor();
  const [first] = await boxes(page.locator("tbody tr"));
  assert(first.top < phone.height / 3, `the first queue begins at ${first.top} px`);
  await screenshot(page, "phone");
  await button(page, "Options").click();
  for (const name of ["Add a queue", "Oldest"]) await button(page, name).waitFor();
  assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), phone.width);
}, { viewport: phone });

await test("content_is_one_tab_press_after_a_link_or_a_search", "", async (page) => {
  const focusAfterTab = async () => (await page.keyboard.press("Tab"), page.evaluate(() => document.activeElement.ariaLabel ?? document.activeElement.textContent));
  await page.locator(".side").getByRole("link", { name: "Queues" }).press("Enter");
  await page.getByLabel("Search by name").waitFor();
  assert.equal(await focusAfterTab(), "Search by name");
  await page.keyboard.press("Control+k");
  await page.keyboard.type("europe.10");
  await page.getByRole("option", { name: /orders.europe.10/ }).waitFor();
  await page.keyboard.press("Enter");
  await button(page, "Purge").and(page.locator(":enabled")).waitFor();
  assert.equal(await focusAfterTab(), "Overview");
});

await test("tabs_share_a_login_and_a_logout", "", async (page) => {
  const second = await page.context().newPage();
  await second.goto(`${url}/#/users`);
  await second.getByRole("link", { name: "clerk" }).waitFor();
  assert.deepEqual(await second.evaluate(() => [localStorage.length, document.cookie]), [0, ""]);
  await button(second, "Log out").click();
  await page.locator("#user").waitFor();
  assert.equal(await page.evaluate(() => sessionStorage.length), 0);
});

await test("users_have_their_virtual_hosts_and_admin_is_questioned", "users", async (page) => {
  assert.equal(await page.getByRole("row", { name: /^guest/ }).locator("[data-label='Virtual hosts']").innerText(), `/, ${vhost}`);
  await button(page, "Add a user").click();
  for (const [name, value] of [["name", "ops"], ["password", "secret"], ["tags", "admin"]]) await page.fill(`dialog [name=${name}]`, value);
  await page.keyboard.press("Enter");
  await page.getByRole("alert").getByText('did you mean "administrator"?').waitFor();
  await page.getByRole("row", { name: /^ops admin no access/ }).waitFor();
  await noMarkup(page);
});

await test("an_unnamed_stream_consumer_has_a_position_and_a_lag", `streams/${inVHost}/log`, async (page) => {
  const position = page.getByRole("row", { name: /^reader/ }).getByText(/^Next offset: \d+, lag: \d+$/);
  const [next, lag] = (await position.innerText()).match(/\d+/g).map(Number);
  assert(next >= 2 && next + lag === 10, `the next offset is ${next}, and the lag ${lag}`);
  await fill("log", 5);
  await position.filter({ hasText: `lag: ${lag + 5}` }).waitFor();
  await position.scrollIntoViewIfNeeded();
});

const crowd = Array.from({ length: 100 }, (_, i) => ({ kind: "no_consumers", severity: "warning", summary: "s", vhost, queue: `other.${i}` }));
for (const [name, response, reason] of [
  ["failed", { status: 503, json: { reason: "no leader" } }, "no leader"],
  ["partial", { json: { verdict: "unknown", unknown: ["n2 did not respond"] } }, "n2 did not respond"],
  ["truncated", { json: { verdict: "findings", findings: crowd } }, "Only 100 queues"],
  ["selective", { json: { verdict: "healthy", unchecked_queues: 7 } }, "which left out 7"],
]) {
  let requests = 0;
  await test(`no_queue_is_green_after_a_${name}_report`, "queues", async (page) => {
    await page.getByRole("status").getByText(reason).waitFor();
    await page.locator("tbody .badge.unchecked").nth(20).waitFor();
    assert.equal(await page.locator("main .badge.ok").count(), 0);
    assert(requests < 21, `${requests} reports were requested for 21 rows`);
  }, { prepare: (page) => page.route(/api\/warren\/stuck/, (route) => (requests++, route.fulfill(response))) });
}

const loss = { kind: "messages_discarded", severity: "warning", summary: "The log has lost messages", vhost, queue: "log", remedy: "Check the disk" };
await test("a_stream_shows_its_findings", "streams", async (page) => {
  await stateOf(page, "log").and(page.locator(".warn")).waitFor();
  await page.getByRole("link", { name: "log", exact: true }).click();
  await page.locator(".finding", { hasText: loss.summary }).getByText(loss.remedy).waitFor();
}, { prepare: (page) => page.route(/api\/warren\/stuck/, (route) => route.fulfill({ json: { verdict: "findings", findings: [loss] } })) });

for (const name of ["bills", "calm"]) await api("PUT", `stream/super-streams/${inVHost}/${name}`, { partitions: 2 });
await test("a_super_stream_shows_the_findings_of_its_partitions", "streams", async (page) => {
  await stateOf(page, /^bills/).and(page.locator(".warn")).waitFor();
  await stateOf(page, /^calm/).and(page.locator(".ok")).waitFor();
  await page.getByRole("link", { name: "bills", exact: true }).click();
  await page.locator("h1 .badge.warn").waitFor();
}, { prepare: (page) => page.route(/api\/warren\/stuck/, (route) => route.fulfill({ json: { verdict: "findings", findings: [{ ...loss, queue: "bills-1" }] } })) });

await test("no_super_stream_is_green_after_a_partial_report", "streams", async (page) => {
  await stateOf(page, /^calm/).and(page.locator('.unchecked[title$="left out 7."]')).waitFor();
}, { prepare: (page) => page.route(/api\/warren\/stuck/, (route) => route.fulfill({ json: { verdict: "healthy", unchecked_queues: 7 } })) });

await test("a_user_without_monitoring_sees_the_hung_consumer", "queues", async (page) => {
  await stateOf(page, hung).and(page.locator(".warn")).getByText("not acking").waitFor();
  await stateOf(page, "orders.europe.10").and(page.locator(".ok")).waitFor();
  await screenshot(page, "findings");
  await page.getByRole("link", { name: hung }).click();
  await page.locator(".finding", { hasText: "has consumers that do not acknowledge" }).getByText("Remedy").waitFor();
  await page.locator("h1 .badge.warn", { hasText: "not acking" }).waitFor();
  assert.equal(await page.locator("h1 .badge.ok").count(), 0);
  await noMarkup(page);
}, { user: "clerk" });

await connection.close();
await browser.close();
