// Shows a queue with unique jobs, max-unacked and a fair key. usage: jobs.mjs URL AMQP_ADDRESS [SCREENSHOT_DIRECTORY]
import assert from "node:assert/strict";
import { launch, require } from "./browser.mjs";
import { attend, forAll } from "./checks.mjs";

const [url, broker, pictures] = process.argv.slice(2);
const markup = "<img src=x onerror=alert(1)>";

/** @type {(path: string, body: object) => Promise<void>} */
const put = async (path, body) => {
  const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };
  const response = await fetch(`${url}/api/${path}`, { method: "PUT", headers, body: JSON.stringify(body) });
  assert.ok(response.ok, await response.text());
};

const connection = await require("amqplib").connect("amqp://guest:guest@" + broker);
const browser = await launch();
try {
  const channel = await connection.createConfirmChannel();
  const args = { "x-message-deduplication": true, "x-deduplication-scope": "queued", "x-max-unacked": 1, "x-fair-key": "header:tenant" };
  await channel.assertQueue("jobs", { durable: true, arguments: args });
  ["acme", "acme", "acme", "acme", markup, markup, undefined].forEach((tenant, i) => channel.sendToQueue("jobs", Buffer.from("job"), { messageId: `job-${i}`, headers: { tenant } }));
  channel.sendToQueue("jobs", Buffer.from("job"), { messageId: "job-0" });
  await channel.waitForConfirms();
  await channel.consume("jobs", () => {});
  await put("users/writer", { password: "writer", tags: "management" });
  await put("permissions/%2F/writer", { configure: "", write: ".*", read: "" });

  /** @type {string[]} */
  const errors = [];
  /** @param {string} user */
  const open = async (user) => {
    const tab = await browser.newPage({ viewport: { width: 1360, height: 1900 } });
    tab.setDefaultTimeout(60000);
    await attend(tab);
    await tab.goto(url + "/#/queues/%2F/jobs");
    await tab.fill("#user", user);
    await tab.fill("#password", user);
    tab.on("pageerror", (e) => errors.push(e.message));
    tab.on("console", (m) => m.type() === "error" && errors.push(m.text()));
    await tab.keyboard.press("Enter");
    return tab;
  };

  const page = await open("guest");
  /** @param {string} name */
  const fact = (name) => page.locator(".facts > div", { has: page.locator(`dt:text-is("${name}")`) }).locator("dd");
  await fact("Unacked limit").filter({ hasText: /^1 reached/ }).waitFor();
  assert.equal(await fact("Deduplication").innerText(), "By x-deduplication-header or message_id, while the message is scheduled, ready or unacknowledged");
  assert.equal(await fact("Duplicates dropped").innerText(), "1");
  assert.equal(await fact("Keys with ready messages").innerText(), "3");
  const cells = await page.getByRole("region", { name: "Largest backlogs" }).locator("td").allInnerTexts();
  assert.deepEqual(cells, ["acme", "3", "1", markup, "2", "0", "(no key)", "1", "0"]);
  if (pictures) await page.screenshot({ path: `${pictures}/jobs.png` });
  await forAll(page, "a job queue");

  await page.goto(url + "/#/queues");
  for (const title of ["Unique jobs", "Fair by: header:tenant", "Unacked limit: 1"]) await page.getByTitle(title, { exact: true }).waitFor({ state: "attached" });

  const restricted = await open("writer");
  await restricted.getByText("Keys are message content").waitFor();
  assert.doesNotMatch(await restricted.locator("main").innerText(), /acme/);
  assert.deepEqual(errors, []);
  console.log("ok a_job_queue_is_shown");
} finally {
  await browser.close();
  await connection.close();
}
