// Reads a stream's page and the page of its client's connection. usage: streams.mjs URL
// If SCREENSHOT names a file, the stream's page is saved there.
import assert from "node:assert/strict";
import { launch } from "./browser.mjs";
import { forAll } from "./checks.mjs";

const [url] = process.argv.slice(2);
const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1360, height: 1400 } });
  page.setDefaultTimeout(60000);
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  await page.goto(url + "/#/queues/%2F/events");
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  await page.keyboard.press("Enter");

  const table = (name) => page.getByRole("region", { name, exact: true });
  const row = (name) => table(name).locator("tbody tr").innerText();
  assert.match(await row("Named consumers"), /^<b>billing<\/b>\s+1\s+7\s+0\s+Reset\s+Delete$/);
  assert.match(await row("Stream publishers"), /shop\s+<i>checkout<\/i>\s+9\s+9\s+0$/);
  assert.match(await row("Stream consumers"), /shop\s+audit\s+up\s+0\s+9$/);
  await page.locator(".chart").getByText(/^audit \(.* #0\) 9$/).waitFor();
  if (process.env.SCREENSHOT) await page.screenshot({ path: process.env.SCREENSHOT });
  await forAll(page, "a stream");

  await table("Stream publishers").getByRole("link").click();
  await page.getByRole("heading", { name: "Client properties" }).waitFor();
  assert.match(await row("Stream consumers"), /^events\s+audit\s+up\s+0\s+9\s+0$/);
  assert.match(await row("Stream publishers"), /^events\s+<i>checkout<\/i>\s+9\s+9\s+0$/);
  assert.doesNotMatch(await page.locator("main").innerText(), /No channels/);
  assert.deepEqual(errors, []);
  console.log("ok streams_are_shown");
} finally {
  await browser.close();
}
