// Checks that the UI shows what it does not know: gaps in charts, the doctor's verdict and degraded nodes. usage: charts.mjs URL AMQP_ADDRESS
// If SCREENSHOTS names a directory, the pages are saved there.
import assert from "node:assert/strict";
import { launch, require } from "./browser.mjs";
import { forAll } from "./checks.mjs";

const [url, broker] = process.argv.slice(2);
const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };

/** @param {string} method @param {string} path @param {object} [body] */
async function api(method, path, body) {
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert(response.ok, `${method} ${path}: ${text}`);
  return text && JSON.parse(text);
}

const browser = await launch();

/** Opens a page in a new tab, after prepare has set up its routes.
 * @param {string} name @param {string} where @param {(page: object) => Promise<void>} check @param {(page: object) => Promise<unknown>} [prepare] */
async function test(name, where, check, prepare) {
  const page = await browser.newPage({ viewport: { width: 1360, height: 900 } });
  page.setDefaultTimeout(60000);
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  try {
    await prepare?.(page);
    await page.goto(`${url}/#/${where}`);
    await page.fill("#user", "guest");
    await page.fill("#password", "guest");
    await page.keyboard.press("Enter");
    await check(page);
    if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
    await forAll(page, name);
    assert.deepEqual(errors, []);
    console.log(`ok ${name}`);
  } catch (e) {
    console.log(`FAIL ${name}: ${e.message.replace(/\s+/g, " ")}`);
    process.exitCode = 1;
  }
  await page.close();
}

/** Replaces the event stream with one that stays open, and whose paths have the given bodies.
 * @param {object} page @param {Record<string, unknown>} bodies */
const mockEvents = (page, bodies) =>
  page.addInitScript((bodies) => {
    const events = Object.entries(bodies).map(([watch, body]) => `data: ${JSON.stringify({ watch, status: 200, body })}\n\n`).join("");
    const stream = () => new Response(new ReadableStream({ start: (c) => c.enqueue(new TextEncoder().encode(events)) }));
    const real = fetch;
    globalThis.fetch = async (path, options) => (String(path).includes("warren/events") ? stream() : real(path, options));
  }, bodies);

/** Waits until the lines of the nth chart, read from left to right, match a pattern of "#" for a line and "." for none.
 * @param {object} page @param {number} n @param {RegExp} pattern */
const draws = (page, n, pattern) =>
  page.waitForFunction(([n, source]) => {
    const canvas = globalThis.document.querySelectorAll(".chart canvas")[n];
    if (!canvas) return false;
    const copy = new globalThis.OffscreenCanvas(canvas.width, canvas.height).getContext("2d");
    copy.drawImage(canvas, 0, 0);
    const { data } = copy.getImageData(0, 0, canvas.width, canvas.height);
    const columns = Array(100).fill(".");
    for (let i = 0; i < data.length; i += 4) {
      const [r, g, b, a] = data.subarray(i, i + 4); // only lines are colored
      if (a > 99 && Math.max(r, g, b) - Math.min(r, g, b) > 80) columns[Math.floor((((i / 4) % canvas.width) * 100) / canvas.width)] = "#";
    }
    return new RegExp(source).test(columns.join(""));
  }, [n, pattern.source], { polling: 500 });

const connection = await require("amqplib").connect(`amqp://guest:guest@${broker}`, { clientProperties: { connection_name: "<b>billing</b>" } });
const channel = await connection.createConfirmChannel();
await channel.assertQueue("orders", { arguments: { "x-queue-type": "quorum", "x-max-length": 3, "x-overflow": "reject-publish" } });
for (let i = 0; i < 3; i++) channel.sendToQueue("orders", Buffer.from("m"));
await channel.waitForConfirms();

await test("a_full_queue_has_no_history_from_before_its_leader", "queues/%2F/orders", async (page) => {
  await page.locator("h1 .badge.bad", { hasText: "full" }).waitFor();
  const { leader, members } = await api("GET", "queues/%2F/orders");
  const node = members.find((name) => name !== leader);
  await api("PUT", "queues/quorum/%2F/orders/leader", { node });
  await page.locator(".facts").getByText(node, { exact: true }).first().waitFor();
  await page.evaluate(() => (globalThis.location.hash += "?range=600"));
  await page.reload();
  await draws(page, 0, /^\.{85,}#+\.*$/);
});

await test("a_gap_in_the_last_day_is_drawn_as_a_gap", "", async (page) => {
  await page.getByLabel("Time range").selectOption("Last day");
  for (const chart of [0, 1]) await draws(page, chart, /^\.+#{20,}\.{15,}#{20,}\.*$/);
  await page.locator(".verdict .badge:not(:text('checking'))").waitFor();
}, (page) => page.route(/api\/overview\?.*lengths_age=86400/, (route) => {
  const last = Math.floor(Date.now() / 1_800_000) * 1_800_000;
  const series = (value) => ({ samples: Array.from({ length: 49 }, (_, i) => ({ timestamp: last - 1_800_000 * i, sample: value(48 - i) })).filter((_, i) => i < 18 || i > 30) });
  return route.fulfill({ json: { queue_totals: { messages_backlog_details: series((i) => 500 + 10 * i) }, message_stats: { publish_details: series((i) => 12 * 1800 * i) } } });
}));

await test("a_single_sample_between_gaps_is_drawn", "", async (page) => {
  await page.getByLabel("Time range").selectOption("Last day");
  await draws(page, 1, /^\.{40,}#{1,3}\.{30,}#*\.*$/);
}, (page) => page.route(/api\/overview\?.*lengths_age=86400/, (route) => {
  const last = Math.floor(Date.now() / 1_800_000) * 1_800_000;
  const only = (timestamp) => ({ samples: [{ timestamp, sample: 500 }] });
  return route.fulfill({ json: { queue_totals: { messages_backlog_details: only(last - 24 * 1_800_000) }, message_stats: { publish_details: only(last) } } });
}));

await test("a_failed_report_is_unknown", "", async (page) => {
  await page.locator(".verdict .badge.ok", { hasText: "healthy" }).waitFor();
  await page.route(/api\/warren\/stuck/, (route) => route.fulfill({ status: 503, json: { reason: "no leader" } }));
  await page.locator(".verdict .badge.warn", { hasText: "unknown" }).waitFor();
  assert.match(await page.locator(".verdict").innerText(), /no leader/);
}, (page) => page.route(/api\/warren\/stuck/, (route) => route.fulfill({ json: { verdict: "healthy", summary: "No problems found" } })));

await test("findings_of_any_kind_are_shown", "stuck", async (page) => {
  assert.match(await page.locator(".finding.critical").innerText(), /<i>new<\/i>\s+future_kind\s+critical\s+Clients\s+user app, wrong password/);
  assert.match(await page.locator(".finding.silenced").innerText(), /silenced\s+Policy\s+quiet\s+Virtual host\s+\/\s+Exchange\s+events/);
}, async (page) => mockEvents(page, {
  "/api/warren/stuck": {
    ...(await api("GET", "warren/stuck")), verdict: "findings", summary: "1 problem found (1 silenced)",
    findings: [{ kind: "future_kind", severity: "critical", summary: "<i>new</i>", evidence: null, clients: [{ user: "app", reason: "wrong password" }] }],
    silenced: [{ kind: "unroutable", severity: "warning", summary: "Dropped", vhost: "/", exchange: "events", silenced_by: "quiet", evidence: ["7 messages"], remedy: "Bind a queue." }],
  },
}));

await test("a_degraded_node_is_not_green", "nodes", async (page) => {
  await page.locator(".top .badge.warn", { hasText: "n2 degraded" }).waitFor();
  assert.match(await page.locator(".card").first().innerText(), /^n2\s+degraded\s+its disk is full/);
  assert.equal(await page.locator(".top .badge.ok, .card:first-child .badge.ok").count(), 0);
  assert.equal(await page.locator(".card.degraded").count(), 1);
}, async (page) => {
  const cluster = await api("GET", "warren/cluster");
  Object.assign(cluster.nodes.find((n) => n.name === "n2"), { state: "degraded", reason: "its disk is full" });
  await mockEvents(page, { "/api/nodes": await api("GET", "nodes"), "/api/warren/cluster": cluster });
});

await test("channels_and_consumers_name_their_client", "channels", async (page) => {
  await page.getByRole("row", { name: /<b>billing<\/b> guest \/ running/ }).waitFor();
  await channel.prefetch(2);
  await channel.consume("orders", () => {}, { consumerTag: "worker" });
  await page.getByRole("link", { name: "Consumers" }).click();
  await page.getByRole("row", { name: /^\/ orders worker/ }).locator("[data-label=Unacked]", { hasText: "2" }).waitFor();
});

await test("a_drained_node_is_not_green", "", async (page) => {
  await api("PUT", "warren/nodes/n3/maintenance", {});
  await page.locator(".top .badge.warn", { hasText: "n3 in maintenance mode" }).waitFor();
  assert.equal(await page.locator(".top .badge.ok").count(), 0);
  await page.locator(".verdict .badge", { hasText: "findings" }).waitFor();
  await page.getByRole("row", { name: /^n1 running/ }).locator(".badge.ok").waitFor();
});

await connection.close();
await browser.close();
