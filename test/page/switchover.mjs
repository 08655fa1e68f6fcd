// Checks a standby's disabled actions, and its switchover. usage: switchover.mjs PRIMARY_URL STANDBY_URL
import assert from "node:assert/strict";
import { launch } from "./browser.mjs";
import { apiOf, phone, screenshot, visit } from "./visit.mjs";

const [primary, standby] = process.argv.slice(2);
await apiOf(primary)("PUT", "queues/%2F/orders", { durable: true });
await apiOf(primary)("PUT", "policies/%2F/limit", { pattern: "^orders", definition: { "max-length": 10 } });
await apiOf(primary)("PUT", "users/app", { password: "app", tags: "" });

const browser = await launch();
const button = (scope, name) => scope.getByRole("button", { name, exact: true });
const becomes = (page, name, state) => button(page.locator("main"), name).and(page.locator(`:${state}`)).first().waitFor();
const following = (page) => page.locator(".facts").getByText("following", { exact: true }).waitFor();

await visit(browser, "a_standby_offers_only_the_actions_that_it_accepts", standby, async (page) => {
  await following(page);
  for (const [where, refused, accepted] of [
    ["", ["Rename"], ["Switch over"]],
    ["queues", ["Add a queue"], ["Columns"]],
    ["exchanges/%2F/amq.direct", ["Publish a message", "Bind"], ["Explain"]],
    ["policies", ["Add", "Edit", "Delete"], []],
    ["vhosts", ["Add a virtual host", "Edit", "Limits", "Delete"], []],
    ["users/app", ["Password and tags", "Limits", "Set permissions", "Delete"], []],
    ["users/guest", [], ["Password and tags"]], // a local user
    ["definitions", [], ["Download"]],
    ["nodes/n1", [], ["Drain"]],
    ["queues/%2F/orders", ["Publish", "Pause", "Relocate", "Purge", "Delete queue"], []],
  ]) {
    await page.goto(`${standby}/#/${where}`);
    for (const name of refused) await becomes(page, name, "disabled");
    for (const name of accepted) await becomes(page, name, "enabled");
  }
  assert.match(await button(page, "Purge").getAttribute("title"), /^Read-only: this cluster is a standby/);
});

await visit(browser, "a_failed_check_needs_force_and_a_refusal_is_shown", standby, async (page) => {
  await following(page);
  await button(page, "Switch over").click();
  const dialog = page.locator("dialog");
  await dialog.getByText("health: <b>disk alarm</b>").waitFor();
  await dialog.getByLabel(/^Type/).fill(await page.locator(".top .cluster").textContent());
  assert(await button(dialog, "Switch over").isDisabled());
  await dialog.getByLabel("Switch over although").check();
  await dialog.getByText("warrenctl switchover --force").waitFor();
  await screenshot(page, "switchover-failed-check");
  await button(dialog, "Switch over").click();
  await page.getByRole("alert").getByText("The switchover has failed: timed out with force true").waitFor();
  await page.goto(`${standby}/#/queues`);
  await button(page, "Options").waitFor();
  await page.goto(`${standby}/#/`);
  await following(page);
  assert.equal(await page.getByText("The switchover has failed").count(), 0, "a result was shown again");
}, {
  viewport: phone,
  prepare: (page) => page.route(/api\/standby\/switchover/, (route) => {
    const { dry_run: dryRun, force } = route.request().postDataJSON();
    const checks = [{ subject: "health", result: "failed", text: "<b>disk alarm</b>" }];
    return route.fulfill(dryRun ? { json: { checks } } : { status: 409, json: { reason: `timed out with force ${force}` } });
  }),
});

await visit(browser, "a_switchover_is_checked_confirmed_and_reported", standby, async (page) => {
  await following(page);
  await button(page, "Switch over").click();
  const dialog = page.locator("dialog");
  await dialog.locator(".switchover-checks li", { hasText: "health" }).waitFor();
  await dialog.getByText("warrenctl switchover", { exact: true }).waitFor();
  assert.equal((await apiOf(standby)("GET", "standby")).role, "standby");
  await dialog.getByLabel(/^Type/).fill(await page.locator(".top .cluster").textContent());
  await screenshot(page, "switchover-checks");
  const progress = page.getByRole("status").getByText("Switching over");
  await page.route(/api\/standby\/switchover/, async (route) => (await progress.waitFor(), route.continue()));
  await page.keyboard.press("Enter");
  await page.getByRole("status").getByText("The switchover is complete").waitFor();
  await page.locator(".facts").getByText("primary", { exact: true }).waitFor();
  await screenshot(page, "switchover-done");
  await page.goto(`${standby}/#/queues/%2F/orders`);
  await becomes(page, "Purge", "enabled");
});

await visit(browser, "a_result_ends_when_the_role_changes_again", primary, async (page) => {
  await following(page);
  await button(page, "Switch over").click();
  await page.locator("dialog").getByLabel(/^Type/).fill(await page.locator(".top .cluster").textContent());
  await page.keyboard.press("Enter");
  const result = page.getByText("The outcome is unknown");
  await result.waitFor();
  await apiOf(primary)("POST", "standby/switchover", { force: true });
  await page.locator(".facts").getByText("primary", { exact: true }).waitFor();
  await result.waitFor({ state: "detached" });
}, {
  prepare: (page) => page.route(/api\/standby\/switchover/, (route) => (route.request().postDataJSON().dry_run ? route.fulfill({ json: {} }) : route.abort())),
});

await browser.close();
