// Checks that forms have no harmful defaults, and that adding replaces nothing. usage: forms.mjs URL
import assert from "node:assert/strict";
import { launch } from "./browser.mjs";

const [url] = process.argv.slice(2);

/** @param {string} method @param {string} path @param {object} [body] */
async function api(method, path, body) {
  const headers = { authorization: "Basic " + btoa("guest:guest"), "content-type": "application/json" };
  const response = await fetch(`${url}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert(response.ok, `${path}: ${text}`);
  return text && JSON.parse(text);
}

const browser = await launch();
const page = await browser.newPage();
const dialog = page.locator("dialog");
const submit = () => dialog.locator("[type=submit]").click();
const save = () => submit().then(() => dialog.waitFor({ state: "detached" }));

/** Opens a form and fills it in.
 * @param {string} where @param {string} button @param {Record<string, string>} values @param {RegExp} [row] the row that has the button */
async function fill(where, button, values, row) {
  await page.goto(`${url}/#/${where}`);
  await page.reload();
  await (row ? page.getByRole("row", { name: row }) : page).getByRole("button", { name: button, exact: true }).click();
  await dialog.waitFor();
  if (where.startsWith("policies") && values.definition) await dialog.getByRole("button", { name: "Edit as JSON" }).click();
  for (const [name, value] of Object.entries(values)) await dialog.locator(`[name=${name}]`)[name === "vhost" ? "selectOption" : "fill"](value);
}

/** Submits the form, which must show an error and change nothing.
 * @param {string} reason */
async function refused(reason) {
  const before = await api("GET", "definitions");
  await submit();
  await dialog.getByText(reason).waitFor();
  assert.deepEqual(await api("GET", "definitions"), before);
}

const missingFields = () => dialog.locator("[name]:invalid").evaluateAll((all) => all.map((e) => e.name));

async function defaultsAreHarmless() {
  for (const where of ["policies", "policies?tab=operator-policies"]) {
    await fill(where, "Add", { name: "retries" });
    assert.deepEqual(await missingFields(), ["pattern", "definition"]);
  }
  await fill("users/app", "Set permissions", {});
  assert.deepEqual(await missingFields(), ["vhost"]);
  await dialog.getByLabel("Virtual host").selectOption("/");
  await refused("Enter at least one expression");

  await fill("links", "Add a shovel", { vhost: "a shop", name: "local", "src-queue": "from", "dest-queue": "to" });
  await save();
  await page.getByRole("row", { name: /^local/ }).getByText("running").waitFor();
  assert.deepEqual((await api("GET", "queues")).map((q) => q.vhost), ["a shop", "a shop"]);
}

// Each object is created after its form was opened, so the page cannot know it.
async function addingReplacesNothing() {
  const policyForm = { name: "p", pattern: "new", definition: '{"max-length": 1}' };
  const policy = { pattern: "old", "apply-to": "queues", definition: { "max-length": 9 } };
  const queue = (/** @type {string} */ type) => ({ durable: true, arguments: { "x-queue-type": type } });
  const shovel = { "src-uri": "amqp:///a%20shop", "src-queue": "from", "dest-uri": "amqp:///a%20shop", "dest-queue": "to" };
  for (const [where, button, values, path, existing, row] of [
    ["users", "Add a user", { name: "ops", password: "new" }, "users/ops", { password: "old", tags: "administrator" }],
    ["vhosts", "Add a virtual host", { name: "v" }, "vhosts/v", { description: "old" }],
    ["policies", "Add", policyForm, "policies/%2F/p", policy],
    ["policies?tab=operator-policies", "Add", policyForm, "operator-policies/%2F/p", policy],
    ["users/app", "Set permissions", { vhost: "/", read: ".*" }, "permissions/%2F/app", { configure: "", write: "", read: "old" }],
    ["users/app", "Set topic permissions", { vhost: "/" }, "topic-permissions/%2F/app", { exchange: "amq.topic", write: "old", read: "old" }],
    ["users/app", "Limits", { "max-channels": "1" }, "user-limits/app/max-channels", { value: 9 }],
    ["vhosts", "Limits", { "max-queues": "1" }, "vhost-limits/v/max-queues", { value: 9 }, /^v/],
    ["links", "Add a shovel", { name: "s", "src-queue": "a", "dest-queue": "b" }, "parameters/shovel/%2F/s", { value: shovel }],
    ["links", "Add an upstream", { name: "origin", uri: "amqp:///v" }, "parameters/federation-upstream/%2F/origin", { value: { uri: "amqp://u:secret@127.0.0.1", "max-hops": 2 } }],
    ["queues", "Add a queue", { name: "q" }, "queues/%2F/q", queue("quorum")],
    ["exchanges", "Add an exchange", { name: "x" }, "exchanges/%2F/x", { type: "direct", durable: true }],
    ["streams", "Add a stream", { name: "log" }, "queues/%2F/log", queue("stream")],
    ["streams", "Add a stream", { name: "super", partitions: "2" }, "queues/%2F/super-1", queue("stream")],
  ]) {
    await fill(where, button, values, row);
    await api("PUT", path, existing);
    await refused("already exists");
  }
}

async function editingKeepsOtherValues() {
  for (const [values, meanwhile, password] of [
    [{ password: "second" }, { password: "old", tags: "monitoring" }, "second"],
    [{ tags: "management" }, { password: "third", tags: "monitoring" }, "third"],
  ]) {
    await fill("users/ops", "Password and tags", values);
    await api("PUT", "users/ops", meanwhile);
    await save();
    const response = await fetch(`${url}/api/whoami`, { headers: { authorization: "Basic " + btoa("ops:" + password) } });
    assert.deepEqual((await response.json()).tags, [values.tags ?? meanwhile.tags]);
  }

  await fill("users/app", "Limits", { "max-connections": "3" });
  await api("PUT", "user-limits/app/max-channels", { value: 5 });
  await save();
  assert.deepEqual((await api("GET", "users/app")).limits, { "max-connections": 3, "max-channels": 5 });

  await fill("vhosts", "Edit", { description: "new" }, /^v/);
  await api("PUT", "vhosts/v", { default_queue_type: "quorum" });
  await save();
  assert.equal((await api("GET", "vhosts/v")).default_queue_type, "quorum");

  await fill("links", "Edit", {}, /^origin/);
  const definition = dialog.getByLabel("Definition");
  await definition.fill((await definition.inputValue()).replace(": 2", ": 3"));
  await save();
  assert.deepEqual((await api("GET", "parameters/federation-upstream/%2F/origin")).value, { uri: "amqp://u:secret@127.0.0.1", "max-hops": 3 });
}

try {
  await api("PUT", "users/app", { password: "app", tags: "" });
  await api("PUT", "vhosts/a%20shop", {});
  await page.goto(url);
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  await page.keyboard.press("Enter");
  await page.waitForSelector(".side");
  await defaultsAreHarmless();
  await addingReplacesNothing();
  await editingKeepsOtherValues();
} finally {
  await browser.close();
}
console.log("ok forms_have_safe_defaults_and_replace_nothing");
