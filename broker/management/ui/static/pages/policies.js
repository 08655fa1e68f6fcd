import { html } from "../lib/html.js";
import { path, create, put, del } from "../lib/api.js";
import { link, route } from "../lib/route.js";
import { ctl, inVHost, option } from "../lib/shell.js";
import { may, session } from "../lib/session.js";
import { ask } from "../parts/dialog.js";
import { bodyWith, membersOf, objectOf } from "../parts/members.js";
import { reviewDeletion, reviewPolicy } from "../parts/policyeffect.js";
import { SettingsField } from "../parts/settings.js";
import { Place } from "../parts/place.js";
import { Arguments, Trouble } from "../parts/small.js";
import { Listing } from "../parts/table.js";
import { useVHosts } from "./queues.js";

const queues = ["classic", "quorum", "stream"];
const scopes = { all: [...queues, "exchange"], queues, classic_queues: ["classic"], quorum_queues: ["quorum"], streams: ["stream"], exchanges: ["exchange"] };

const kinds = {
  policies: { title: "Policies", one: "policy", place: "policy", set: "set_policy", clear: "clear_policy", what: "A policy applies settings to the queues and exchanges whose names match its pattern. If several policies match, only the one with the highest priority applies. With the key inherit, it adds its keys to those of the next one." },
  "operator-policies": { title: "Operator policies", one: "operator policy", place: "operator_policy", set: "set_operator_policy", clear: "clear_operator_policy", what: "An operator policy sets limits that apply in addition to regular policies. Regular policies and queue arguments cannot raise these limits." },
};

/** The definition as JSON text. The listing was parsed, which rounds large numbers, so a policy with one is read again. */
async function definitionOf(kind, p) {
  const parsed = JSON.stringify(p.definition);
  if (!/\d{16}/.test(parsed)) return objectOf(membersOf(parsed));
  const response = await fetch("api/" + path(kind, p.vhost, p.name), { credentials: "omit", headers: { authorization: session.value.authorization } });
  const exact = response.ok && membersOf(await response.text()).find(([key]) => key === "definition");
  if (!exact) throw new Error(`Cannot read the policy (HTTP status ${response.status}). Reload the page.`);
  return objectOf(membersOf(exact[1]));
}

const inheriting = (definition) => objectOf([...membersOf(definition).filter(([key]) => key !== "inherit"), ["inherit", "true"]]);

const change = (kind, vhosts, p, done, definition = "") => {
  const { one, set, place } = kinds[kind];
  const target = (v) => path(kind, p?.vhost ?? v.vhost, p?.name ?? v.name);
  const body = (v) => {
    if (!v.definition) throw new Error("The definition is empty. Choose a setting and select Insert.");
    return bodyWith({ pattern: v.pattern, "apply-to": v.apply, priority: Number(v.priority) }, "definition", membersOf(v.definition));
  };
  ask({
    title: p ? `Edit ${p.name}` : `Add an ${one}`.replace("an p", "a p"),
    text: "The settings apply immediately to everything that matches. A preview shows their effect before you save them.",
    fields: [
      ...(p ? [] : [{ name: "vhost", label: "Virtual host", options: vhosts }, { name: "name", label: "Name", required: true, autofocus: true }]),
      { name: "pattern", label: "Pattern", value: p?.pattern ?? "", required: p?.pattern !== "", hint: "A regular expression that matches queue or exchange names, such as ^orders" },
      { name: "apply", label: "Apply to", options: Object.keys(scopes).filter((s) => kind === "policies" || s === p?.["apply-to"] || !scopes[s].includes("exchange")), value: p?.["apply-to"] ?? "queues" },
      { name: "priority", label: "Priority", type: "number", value: p?.priority ?? 0 },
      { name: "definition", label: "Definition", component: SettingsField, scope: (v) => ({ place, kinds: scopes[v.apply] }), value: definition, required: true },
    ],
    command: (v) => ctl(set, ...inVHost(p?.vhost ?? v.vhost), ...option("--apply-to", v.apply), ...option("--priority", v.priority), p?.name ?? (v.name || "NAME"), p ? v.pattern : v.pattern || "PATTERN", v.definition.replace(/\s*\n\s*/g, " ") || "DEFINITION"),
    review: (v, revise) => reviewPolicy(target(v), p?.name ?? v.name, body(v), !p, () => revise({ definition: inheriting(v.definition) })),
    action: async (v) => {
      await (p ? put : create)(target(v), body(v));
      done();
    },
  });
};

const edit = (kind, p, done) =>
  definitionOf(kind, p).then((definition) => change(kind, [], p, done, definition), (error) => ask({ title: `Edit ${p.name}`, body: html`<${Trouble} error=${error} />`, idle: true }));

const remove = (kind, p, done) => {
  const [{ clear }, target] = [kinds[kind], path(kind, p.vhost, p.name)];
  ask({
    title: `Delete ${p.name}`, text: "The policy's settings stop applying immediately.", button: "Delete", command: ctl(clear, ...inVHost(p.vhost), p.name),
    review: () => reviewDeletion(target, p.name), action: () => del(target).then(done),
  });
};

export function Policies() {
  const [vhosts, unknown] = useVHosts();
  const { tab = "" } = route.value.query;
  const kind = tab && may.administer.value ? tab : "policies";
  const { title, what } = kinds[kind];
  return html`
    <h1>Policies <${Place} /></h1>
    ${may.administer.value && html`<div class="tools"><nav class="tabs" aria-label="Policy types">${Object.entries(kinds).map(([key, { title }]) => html`<a href=${link(["policies"], { tab: key === "policies" ? "" : key })} aria-current=${key === kind ? "page" : undefined}>${title}</a>`)}</nav></div>`}
    <p>${what}</p>
    <${Trouble} error=${unknown} />
    <${Listing} key=${kind} source=${kind} id=${(p) => p.vhost + "\n" + p.name} empty=${`No ${title.toLowerCase()}.`}
      aside=${(reload) => html`<button type="button" class="main" disabled=${!vhosts.length} onClick=${() => change(kind, vhosts, null, reload)}>Add</button>`} columns=${[
      { name: "Name", key: "name" }, { name: "Virtual host", key: "vhost" },
      { name: "Pattern", key: "pattern", show: (p) => html`<code>${p.pattern}</code>` }, { name: "Apply to", key: "apply-to", show: (p) => p["apply-to"] },
      { name: "Priority", key: "priority", number: true, show: (p) => p.priority }, { name: "Definition", show: (p) => html`<${Arguments} of=${p.definition} />` },
      { name: "", show: (p, reload) => html`<button type="button" onClick=${() => edit(kind, p, reload)}>Edit</button> <button type="button" class="danger" onClick=${() => remove(kind, p, reload)}>Delete</button>` },
    ]} />`;
}
