// Checks what becomes of selections, jobs, edits and dialogs when the user moves on or a response does not arrive.
// usage: interruptions.mjs URL AMQP_ADDRESS
import assert from "node:assert/strict";
import { setTimeout } from "node:timers/promises";
import { launch, require } from "./browser.mjs";
import { apiOf, phone, screenshot, visit } from "./visit.mjs";

const [url, broker] = process.argv.slice(2);
const api = apiOf(url);
const connection = await require("amqplib").connect("amqp://guest:guest@" + broker);
const channel = await connection.createConfirmChannel();
const depth = async (queue) => (await channel.checkQueue(queue)).messageCount;
await channel.assertQueue("orders", { messageTtl: 0, deadLetterExchange: "" }); // to the queue that a message's routing key names
await channel.bindQueue("orders", "amq.fanout", "");

/** Declares a queue with 600 dead letters, for which a job needs three requests. Returns the address of its workbench. */
async function deadLetters(queue) {
  await channel.assertQueue(queue);
  for (let i = 0; i < 600; i++) channel.publish("amq.fanout", queue, Buffer.from("m"));
  await channel.waitForConfirms();
  for (const end = Date.now() + 90_000; (await depth(queue)) < 600; await setTimeout(50)) assert(Date.now() < end, `${queue} should have 600 messages`);
  return `queues/%2F/${queue}?tab=dead-letters`;
}

const browser = await launch();
const test = (name, where, check, options) => visit(browser, name, `${url}/#/${where}`, check, options);
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const heading = (page, name) => page.getByRole("heading", { name, exact: true });
const result = (page) => page.locator(".result > div").evaluateAll((rows) => rows.map((r) => `${r.children[0].textContent} ${r.children[1].textContent}`));

/** Runs act, and returns the route of the next matching request. That request waits until the caller handles it. */
async function hold(page, pattern, act) {
  let arrived;
  const held = new Promise((resolve) => (arrived = resolve));
  await page.route(pattern, arrived, { times: 1 });
  await Promise.all([page.waitForRequest(pattern), act()]);
  return held;
}

/** Lets a held request continue, and waits until the page has had its response. */
async function release(page, route) {
  await route.continue();
  await (await route.request().response()).finished();
  await page.evaluate(() => fetch("login.json").then((response) => response.text()));
}

async function logIn(page) {
  for (const field of ["#user", "#password"]) await page.fill(field, "guest");
  await page.keyboard.press("Enter");
  await button(page, "Log out").waitFor();
}

async function deleteGroup(page) {
  await button(page.locator(".groups"), "Delete").click();
  await page.getByLabel("Type expired from orders to confirm").fill("expired from orders");
  await page.keyboard.press("Enter");
}

/** Gives the page the function expire(), which ends all its time limits at once. */
const manualTimeouts = (page) => page.addInitScript(() => {
  const limits = [];
  AbortSignal.timeout = () => limits[limits.push(new AbortController()) - 1].signal;
  window.expire = () => limits.splice(0).forEach((limit) => limit.abort(new DOMException("signal timed out", "TimeoutError")));
});

const failed = await deadLetters("failed"); // for the cases that change nothing

await test("a_selection_holds_only_in_its_list", "queues/%2F/failed?tab=messages", async (page) => {
  await page.getByLabel("Select message 1", { exact: true }).check();
  await page.getByText("1 selected").waitFor();
  await page.evaluate(() => (location.hash += "&state=dead_lettered")); // as a link or the Back button does
  await page.getByText("No dead letters are pending").waitFor();
  assert.equal(await page.getByText("1 selected").count(), 0);
  assert(await button(page, "Delete all").isDisabled());
});

await test("a_job_and_a_dialog_end_with_the_login", await deadLetters("logout"), async (page) => {
  const batch = await hold(page, /messages\/delete/, () => deleteGroup(page));
  await button(page, "Purge").click();
  await page.locator("dialog[open]").waitFor();
  await page.locator(".top button", { hasText: "Log out" }).dispatchEvent("click"); // behind the dialog
  await logIn(page);
  await page.locator(".workbench").waitFor();
  assert.equal(await page.locator("dialog, .result").count(), 0);
  await release(page, batch);
  await button(page, "Count again").click();
  await page.getByText("Counted 350 messages").waitFor();
  assert.deepEqual([await result(page), await depth("logout")], [[], 350]);
});

await test("a_tab_that_missed_the_logout_is_logged_out", "", async (page) => {
  const second = await page.context().newPage();
  await second.goto(url);
  await button(second, "Log out").waitFor();
  await page.goto(`${url}/login.json`); // the tab keeps its sessionStorage, as a closed one does for its restoration
  await button(second, "Log out").click();
  await second.locator("#user").waitFor();
  assert.equal(await page.evaluate(() => sessionStorage.length), 1);
  await page.goto(url);
  await page.locator("#user, .top").waitFor();
  assert.deepEqual([await page.locator(".top").count(), await page.evaluate(() => sessionStorage.length)], [0, 0]);
  await logIn(page);
});

await api("PUT", "policies/%2F/limit", { pattern: "^nothing", definition: { "max-length": 1 } });
await test("an_edit_during_the_second_preview_saves_nothing", "policies", async (page) => {
  const dialog = page.locator("dialog");
  await button(page, "Edit").click();
  await dialog.getByLabel("Priority").fill("5");
  await button(dialog, "Preview").click();
  await button(dialog, "Save").waitFor();
  const preview = await hold(page, /limit\/preview/, () => button(dialog, "Save").click());
  await dialog.getByLabel("Pattern").fill("^failed");
  await release(page, preview);
  await button(dialog, "Preview").click();
  await dialog.getByText("599 messages would be removed").waitFor();
  const { pattern, priority } = await api("GET", "policies/%2F/limit");
  assert.deepEqual([pattern, priority], ["^nothing", 0]);
  await button(dialog, "Cancel").click();
});

await test("a_stopped_deletion_needs_a_new_confirmation", await deadLetters("stopped"), async (page) => {
  const batch = await hold(page, /messages\/delete/, () => deleteGroup(page));
  await button(page, "Stop").click();
  await batch.continue();
  await heading(page, "Deletion stopped").waitFor();
  assert.equal(await button(page, "Continue").count(), 0);
  await page.getByText("Counted 350 messages").waitFor();
  await deleteGroup(page);
  await heading(page, "Deletion finished").waitFor();
  assert.deepEqual([await result(page), await depth("stopped")], [["Deleted 350", "Skipped 0", "Failed 0"], 0]);
});

await test("a_job_that_times_out_has_an_unknown_result", await deadLetters("silent"), async (page) => {
  const batch = await hold(page, /messages\/delete/, () => deleteGroup(page));
  await batch.fetch(); // the node deletes the messages, but the page gets no response
  await button(page, "Stop").click();
  await page.evaluate(() => window.expire());
  await heading(page, "Deletion stopped").waitFor();
  await page.getByRole("alert").getByText("did not respond in time. A requested change may still have been made.").waitFor();
  await page.getByText("some of these may have been deleted").waitFor();
  assert.deepEqual(await result(page), ["Deleted 0", "Skipped 0", "Failed 0", "Remaining, at most 600"]);
  await page.getByText("Counted 350 messages").waitFor();
}, { prepare: manualTimeouts });

await test("a_job_outlasts_a_response_that_breaks_off", await deadLetters("broken"), async (page) => {
  await page.evaluate(() => {
    const { fetch } = window;
    window.fetch = async (target, options) => {
      const response = await fetch(target, options);
      if (!target.endsWith("/delete")) return response;
      window.fetch = fetch;
      return new Response(new ReadableStream({ pull: (body) => body.error(new TypeError("network error")) }), response);
    };
  });
  await deleteGroup(page);
  await heading(page, "Deletion finished").waitFor();
  await page.getByText("probably deleted without a response").waitFor();
  assert.deepEqual(await result(page), ["Deleted 350", "Skipped 0", "Failed 0", "No longer here 250"]);
});

await test("the_error_of_an_edit_outlasts_its_form", failed, async (page) => {
  const submit = async (number) => {
    await button(page, `Edit message ${number}`).click();
    await heading(page, `Edit message ${number}`).waitFor();
    return hold(page, /api\/warren\/queues\/.*\/edit/, () => button(page, "Replay the edited message").click()); // not its dry run
  };
  const tab = (name) => page.locator(".tabs").getByRole("link", { name }).click();
  await button(page, "Show").click();
  const refused = await submit(1);
  await button(page, "Cancel").click();
  await refused.fulfill({ status: 400, json: { reason: "<b>refused</b>" } });
  await page.getByRole("alert").getByText("The edit of message 1 ended with an error. <b>refused</b>").waitFor();
  await submit(2);
  await tab("Bindings");
  await page.locator(".workbench").waitFor({ state: "detached" });
  await page.evaluate(() => window.expire());
  await tab("Dead letters");
  await page.getByRole("alert").getByText(/message 2 .* may or may not be in orders/).waitFor();
  await screenshot(page, "edit-errors");
  await button(page.getByRole("alert").filter({ hasText: "message 1" }), "Dismiss").click();
  await page.getByText("<b>refused</b>").waitFor({ state: "detached" });
  assert.equal(await page.getByRole("alert").count(), 1);
}, { prepare: manualTimeouts, viewport: phone });

const limit = 'The queue "orders" dead-letters messages that wait for 0 ms.';
await channel.assertQueue("capped", { maxLength: 1 });
await test("the_limits_of_a_destination_are_shown_before_the_confirmation", failed, async (page) => {
  const dialog = page.locator("dialog");
  const warns = async (text) => {
    await dialog.getByText(text).waitFor();
    await screenshot(page, "warning-" + (await dialog.locator("h2").innerText()).split(" ")[0]);
    await button(dialog, "Cancel").click();
    await dialog.waitFor({ state: "detached" });
  };
  const check = await hold(page, /messages\/requeue/, () => button(page, "Replay").click());
  assert(await dialog.locator("[type=submit]").isDisabled());
  await check.continue();
  await warns(limit);
  await button(page, "Show").click();
  await button(page, "Edit message 1").click();
  await page.locator(".editor").getByText(limit).waitFor();
  await page.locator(".tabs").getByRole("link", { name: "Messages" }).click();
  await button(page, "Requeue all to original queue").click();
  await warns(limit);
  await button(page, "Move all").click();
  await dialog.getByLabel("Destination queue").fill("capped");
  await button(dialog, "Preview").click();
  await warns('The queue "capped" discards its oldest messages');
  assert.deepEqual([await depth("failed"), await depth("capped")], [600, 0]);
});

for (const [name, pattern, response, reason, dryRuns] of [
  ["a_failed_dry_run", /messages\/requeue/, { status: 503, json: { reason: "no leader" } }, "no leader", 1],
  ["an_unfinished_upgrade", /messages\?death_reason/, { status: 409, json: {} }, "after all nodes are upgraded", 0],
  ["an_older_node", /messages\?death_reason/, { json: { messages: [], next: null } }, "after all nodes are upgraded", 0], // which would ignore dry_run
]) {
  await test(`${name}_leaves_the_destination_unchecked`, failed, async (page) => {
    let sent = 0;
    page.on("request", (request) => (sent += request.url().endsWith("/requeue")));
    await page.route(pattern, (route) => route.fulfill(response));
    await button(page, "Replay").click();
    await page.locator("dialog").getByText(new RegExp(`could not be checked.*${reason}`)).waitFor();
    assert(await button(page.locator("dialog"), "Replay").isEnabled());
    assert.equal(sent, dryRuns);
  }, { viewport: phone });
}

await test("a_refused_replay_is_offered_only_without_its_option", failed, async (page) => {
  const [dialog, refusal] = [page.locator("dialog"), { status: 409, json: { reason: "needs cluster level 7" } }];
  await page.route(/messages\/requeue/, (route) => (route.request().postDataJSON().original_address ? route.fulfill(refusal) : route.continue()));
  await button(page, "Replay").click();
  await dialog.getByText("Refused: needs cluster level 7. During an upgrade, clear the option above.").waitFor();
  assert(await button(dialog, "Replay").isDisabled());
  await dialog.getByLabel("Restore the original exchange and routing key").uncheck();
  await dialog.getByText(limit).waitFor();
  assert(await button(dialog, "Replay").isEnabled());
  assert.equal(await depth("failed"), 600);
});

await channel.assertQueue("direct", { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
await channel.assertQueue("routed", { deadLetterExchange: "amq.topic", deadLetterRoutingKey: "dead" });
await test("a_source_queue_links_to_its_dead_letters", "queues/%2F/routed?tab=dead-letters", async (page) => {
  const target = page.getByText("This queue's own dead letters go to").getByRole("link");
  assert.equal(await target.getAttribute("href"), "#/exchanges/%2F/amq.topic");
  await screenshot(page, "source-queue");
  await page.goto(`${url}/#/queues/%2F/direct?tab=dead-letters`);
  await target.filter({ hasText: "failed" }).click();
  await page.getByText("Counted 600 messages").waitFor();
});

await connection.close();
await browser.close();
