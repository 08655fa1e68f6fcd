// Checks that the overview's history of an outage remains when the node returns. usage: outage.mjs URL
import assert from "node:assert/strict";
import { setTimeout as pause } from "node:timers/promises";
import { launch } from "./browser.mjs";
import { apiOf, visit } from "./visit.mjs";

const [url] = process.argv.slice(2);
const api = apiOf(url);
const overview = "overview?lengths_age=60&lengths_incr=1&msg_rates_age=60&msg_rates_incr=1";

/** The times at which both of the overview's charts have a value. */
function knownTimes({ queue_totals: lengths, message_stats: rates }) {
  const times = (details) => (details?.samples ?? []).map((s) => s.timestamp);
  return times(lengths.messages_backlog_details).filter((at) => times(rates.publish_details).includes(at));
}

const isRunning = async () => (await api("GET", "nodes")).find((n) => n.name === "n3").running;
async function until(done) {
  while (!(await done())) await pause(200);
}

await api("PUT", "queues/%2F/orders", { durable: true }); // an unused virtual host has no samples
await api("POST", "exchanges/%2F/amq.default/publish", { routing_key: "orders", payload: "m", payload_encoding: "string", properties: {} });

const browser = await launch();
await visit(browser, "charts_keep_an_outage_after_the_node_returns", url, async (page) => {
  console.log("at watching");
  await until(async () => !(await isRunning()));
  const down = Date.now() + 1000;
  let during = [];
  await until(async () => (during = knownTimes(await api("GET", overview)).filter((at) => at > down && at < Date.now() - 2000)).length >= 5);
  const missingFrom = (times) => during.filter((at) => at > Date.now() - 55000 && !times.includes(at)); // older samples are coarser
  console.log("at outage seen");
  await until(isRunning);
  await until(async () => (await api("GET", "overview")).listeners.some((l) => l.node === "n3")); // the node responds to queries
  const after = knownTimes(await api("GET", overview));
  assert.deepEqual(missingFrom(after), []);
  const history = page.waitForResponse(/api\/overview\?lengths_age/);
  await page.reload();
  const drawn = knownTimes(await (await history).json());
  assert.deepEqual(missingFrom(drawn), []);
  await page.locator(".chart canvas").first().waitFor();
});
await browser.close();
