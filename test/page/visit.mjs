// Logs in to the UI, and runs named cases. If SCREENSHOTS names a directory, the pages are saved there.
import assert from "node:assert/strict";
import { attend, forAll } from "./checks.mjs";

export const laptop = { width: 1366, height: 768 };
export const phone = { width: 390, height: 844 };

/** Returns a function that calls the HTTP API of a node as guest. */
export const apiOf = (url) => async (method, path, body) => {
  const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: body && JSON.stringify(body) });
  const text = await response.text();
  assert(response.ok, `${method} ${path}: ${text}`);
  return text && JSON.parse(text);
};

export async function screenshot(page, name) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
}

/** Runs one case in a browser context of its own. The user's password is its name. */
export async function visit(browser, name, address, check, { user = "guest", viewport = laptop, prepare } = {}) {
  const context = await browser.newContext({ viewport });
  context.setDefaultTimeout(Number(process.env.PATIENCE ?? 90000));
  const page = await context.newPage();
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("console", (m) => m.text().startsWith("hard to read") && errors.push(m.text()));
  try {
    await attend(page);
    await prepare?.(page);
    await page.goto(address);
    await page.fill("#user", user);
    await page.fill("#password", user);
    await page.keyboard.press("Enter");
    await page.locator(".top .cluster:not(:empty)").waitFor();
    await check(page);
    await forAll(page, name);
    assert.deepEqual(errors, []);
    console.log(`ok ${name}`);
  } catch (e) {
    console.log(`FAIL ${name}: ${e.message.replace(/\s+/g, " ")}`);
    process.exitCode = 1;
  }
  await screenshot(page, name);
  await context.close();
}
