// Finds messages from the search box and from the page's form. usage: find.mjs URL
// If SCREENSHOT names a file, the first result is saved there.
import assert from "node:assert/strict";
import { launch } from "./browser.mjs";
import { forAll } from "./checks.mjs";

const [url] = process.argv.slice(2);
const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1360, height: 900 } });
  page.setDefaultTimeout(60000);
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  await page.goto(url);
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  await page.keyboard.press("Enter");

  await page.locator(".finder input").fill("order-17");
  await page.getByRole("option", { name: /Find the message with this ID/ }).click();
  await page.getByText(/Found 6 stored messages/).waitFor();
  if (process.env.SCREENSHOT) await page.screenshot({ path: process.env.SCREENSHOT });
  const text = await page.locator("main").innerText();
  for (const want of [
    /unacknowledged in orders; consumer worker of connection <b>billing<\/b> \(.+ -> .+\) holds it/,
    /ready in orders/, /scheduled in orders until/, /stored in the stream audit at offset 0/,
    /waiting in retrying for a retry at/, /a pending dead letter in blocked: it expired at/,
    /expired in brief at .+; the queue has no dead-letter exchange/,
  ]) assert.match(text, want);
  await forAll(page, "the result of a search");

  const search = async (by, value) => {
    await page.getByLabel("Search by").selectOption(by);
    await page.getByLabel("Value to find").fill(value);
    await page.getByRole("button", { name: "Find", exact: true }).click();
  };
  await search("header", "region=eu");
  await page.getByText("Found 1 stored message.").waitFor();
  await search("header", "region");
  await page.getByText("header must have the form name=value").waitFor();
  await search("message_id", "unknown");
  await page.getByText(/The message was acknowledged, never published/).waitFor();
  assert.deepEqual(errors, []);
  console.log("ok messages_are_found");
} finally {
  await browser.close();
}
