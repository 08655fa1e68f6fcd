// Explains routes on the exchange page. usage: explain_route.mjs URL
// If SCREENSHOTS names a directory, the explanations are saved there.
import assert from "node:assert/strict";
import { launch } from "./browser.mjs";

const [url] = process.argv.slice(2);
const pictures = process.env.SCREENSHOTS;
async function api(method, path, body) {
  const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  assert(response.ok, `${path}: ${await response.text()}`);
}
const markup = "<img src=x>";
await api("PUT", "exchanges/%2F/events", { type: "topic", arguments: { "alternate-exchange": "unrouted" } });
await api("PUT", "exchanges/%2F/regions", { type: "headers" });
await api("PUT", "exchanges/%2F/retry", { type: "direct" });
for (const [queue, dlx] of [["orders", "failed"], ["billing", "retry"], [markup]]) {
  await api("PUT", "queues/%2F/" + encodeURIComponent(queue), { durable: true, arguments: { "x-dead-letter-exchange": dlx } });
}
for (const [ends, routing_key, args] of [
  ["events/q/orders", "order.*"], ["events/q/billing", "Order.#"], ["events/e/regions", "order.#"], ["regions/e/events", ""],
  ["regions/q/billing", "", { zone: 7 }], ["regions/q/" + encodeURIComponent(markup), markup], ["retry/q/orders", "again"],
]) await api("POST", "bindings/%2F/e/" + ends, { routing_key, arguments: args ?? {} });

const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1280, height: 1400 } });
  page.setDefaultTimeout(30000);
  const errors = [];
  page.on("console", (m) => m.type() === "error" && errors.push(m.text()));
  page.on("pageerror", (e) => errors.push(e.message));
  await page.goto(url + "/#/exchanges/%2F/events");
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  await page.keyboard.press("Enter");
  const form = page.locator(".explain"), path = page.getByRole("group", { name: "Path of the message" });
  const explain = async (key, headers, want) => {
    await form.getByLabel("Routing key").fill(key);
    await form.getByLabel("Headers").fill(headers);
    await form.getByRole("button", { name: "Explain" }).click();
    await form.getByText(want).waitFor();
  };
  const picture = (name) => pictures && form.screenshot({ path: `${pictures}/explain-route-${name}.png` });

  await explain("order.created", '{"zone": 7}', "The message is routed to 3 queues.");
  assert.deepEqual(await path.locator(".missing").allInnerTexts(), ["failed exchange missing", "unrouted exchange missing"]);
  assert.match(await path.getByRole("list", { name: "Dead letters of billing" }).innerText(), /no binding of exchange "retry" matches/);
  assert.match(await path.innerText(), /events topic exchange shown above/);
  assert.equal(await path.getByRole("link", { name: markup }).count(), 1);
  assert.equal(await path.locator("img").count(), 0);
  await picture("light");
  await page.emulateMedia({ colorScheme: "dark" });
  await picture("dark");

  await explain("order.created", '{"zone": "7"}', "has the wrong type");
  await page.setViewportSize({ width: 400, height: 1400 });
  await explain("invoice", "", 'its alternate exchange "unrouted" does not exist');
  await picture("narrow");
  await explain("invoice", "[1]", "Headers must be a JSON object");
  assert.equal(await path.count(), 0);
  assert.deepEqual(errors, []);
} finally {
  await browser.close();
}
console.log("ok the_exchange_page_explains_a_route");
