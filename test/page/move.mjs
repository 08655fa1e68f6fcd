// Moves a queue from its page, and watches the progress and the new leader. usage: move.mjs URL AMQP_ADDRESS [SCREENSHOT_DIRECTORY]
import assert from "node:assert/strict";
import { launch, require } from "./browser.mjs";
import { attend, forAll } from "./checks.mjs";

const [url, broker, pictures] = process.argv.slice(2);
const body = Buffer.alloc(1 << 20);
const [firstBacklog, lastBacklog] = [192, 3072]; // in messages

const connection = await require("amqplib").connect("amqp://guest:guest@" + broker);
const browser = await launch();
try {
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue("orders", { durable: true });

  const page = await browser.newPage({ viewport: { width: 1360, height: 1400 } });
  page.setDefaultTimeout(60000);
  await attend(page);
  await page.goto(url + "/#/queues/%2F/orders");
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  /** @type {string[]} */
  const errors = [];
  page.on("pageerror", (e) => errors.push(e.message));
  page.on("console", (m) => m.type() === "error" && errors.push(m.text()));
  await page.keyboard.press("Enter");

  /** @param {string} name */
  const button = (name) => page.getByRole("button", { name, exact: true });
  /** @param {string} name */
  const fact = (name) => page.locator(".facts > div", { has: page.locator(`dt:text-is("${name}")`) }).locator("dd");
  /** @param {string} name */
  const screenshot = (name) => pictures && page.screenshot({ path: `${pictures}/${name}.png` });
  const dialog = page.locator("dialog");

  await button("Relocate").click();
  await dialog.getByLabel("Replicas").fill("99");
  await button("Move").click();
  await dialog.getByRole("alert").filter({ hasText: /at most \d+ replicas, not 99/ }).waitFor();
  await screenshot("move-refused");
  await button("Cancel").click();
  assert.match(errors.splice(0).join("\n"), /^Failed to load resource: .* 400 \(Bad Request\)$/);

  // A move reports its progress only after a second, so the backlog doubles until a move takes that long.
  let messages = 0;
  for (let backlog = firstBacklog, progress; !progress; backlog *= 2) {
    assert.ok(backlog <= lastBacklog, "no move has shown its progress");
    for (; messages < backlog; messages++) {
      channel.sendToQueue("orders", body, { persistent: true });
      if (messages % 8 === 7) await channel.waitForConfirms();
    }
    const target = (await fact("Leader").innerText()) === "n3" ? "n2" : "n3";
    await button("Relocate").click();
    await dialog.getByLabel("Node").selectOption(target);
    await dialog.locator(".equivalent code", { hasText: `warrenctl move_queue orders ${target}` }).waitFor();
    await screenshot("move-dialog");
    await button("Move").click();
    await dialog.waitFor({ state: "detached" });

    const moved = fact("Leader").filter({ hasText: target });
    const seen = await page.waitForFunction((node) => {
      const value = (name) => [...document.querySelectorAll(".facts dt")].find((dt) => dt.textContent === name)?.nextElementSibling;
      const copying = value("Moving")?.querySelector(".meter") && !/\s0 B of/.test(value("Moving").innerText); // the first status can precede the first bytes
      if (copying) return { text: value("Moving").innerText, main: document.querySelector("main").innerText };
      return value("Leader").textContent === node && {};
    }, target);
    const { text, main } = await seen.jsonValue();
    if ((progress = text)) {
      await screenshot("move-progress");
      assert.match(progress, /^To queue group \d+: requested by an operator\s+[\d.]+ [MG]B of [\d.]+ [MG]B$/);
      assert.match(main, /^orders\s+running\s+moving: \d[^]*Stop moving/);
      await forAll(page, "a moving queue");
    }
    await moved.waitFor();
    await fact("Queue group").filter({ hasText: /^\d+ \(pinned\)$/ }).waitFor();
    await fact("Moving").waitFor({ state: "detached" });
    await button("Relocate").waitFor();
  }
  assert.equal((await channel.checkQueue("orders")).messageCount, messages);
  await screenshot("move-done");
  await forAll(page, "a moved queue");
  assert.deepEqual(errors, []);
  console.log("ok a_queue_moves");
} finally {
  await browser.close();
  await connection.close();
}
