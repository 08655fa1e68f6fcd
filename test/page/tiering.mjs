// Tiers a stream with a policy, and reads its local and remote bytes. usage: tiering.mjs URL
import assert from "node:assert/strict";
import { launch } from "./browser.mjs";
import { forAll } from "./checks.mjs";

const [url] = process.argv.slice(2);

/** @param {string} method @param {string} path @param {object} body */
async function api(method, path, body) {
  const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
}

for (let i = 0; i < 12; i++) {
  await api("POST", "exchanges/%2F/amq.default/publish", { routing_key: "history", properties: {}, payload: "x".repeat(256 << 10), payload_encoding: "string" });
}

const browser = await launch();
try {
  const page = await browser.newPage({ viewport: { width: 1360, height: 1400 } });
  page.setDefaultTimeout(60000);
  /** @type {string[]} */
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  await page.goto(url + "/#/queues/%2F/history");
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  await page.keyboard.press("Enter");

  /** @param {RegExp} text */
  const figure = (text) => page.locator(".figure", { hasText: text });
  await figure(/^Size\s*3\.\d MB/).waitFor();
  assert.equal(await figure(/^(Local|Remote)/).count(), 0, "a stream without tiering has neither figure");

  await api("PUT", "policies/%2F/tiered", { pattern: "^history$", "apply-to": "streams", definition: { "local-max-length-bytes": 1500000 } });
  await figure(/^Remote\s*[23]\.\d MB/).waitFor();
  await figure(/^Local\s*\d/).waitFor();
  await page.getByText("Local size limit: 1.5 MB").waitFor();
  await forAll(page, "a tiered stream");
  assert.deepEqual(errors, []);
  console.log("ok tiers_are_shown");
} finally {
  await browser.close();
}
