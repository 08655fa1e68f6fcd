import { html } from "../lib/html.js";
import { path, create, put, del } from "../lib/api.js";
import { link, route } from "../lib/route.js";
import { ctl, inVHost, option } from "../lib/shell.js";
import { may } from "../lib/session.js";
import { ask, destroy } from "../parts/dialog.js";
import { Arguments, Trouble } from "../parts/small.js";
import { Listing } from "../parts/table.js";
import { useVHosts } from "./queues.js";

const scopes = ["all", "queues", "classic_queues", "quorum_queues", "streams", "exchanges"];

const kinds = {
  policies: { title: "Policies", one: "policy", set: "set_policy", clear: "clear_policy", what: "A policy applies settings to the queues and exchanges whose names match its pattern. If several policies match, only the one with the highest priority applies." },
  "operator-policies": { title: "Operator policies", one: "operator policy", set: "set_operator_policy", clear: "clear_operator_policy", what: "An operator policy sets limits that apply in addition to regular policies. Regular policies and queue arguments cannot raise these limits." },
};

const change = (kind, vhosts, p, done) => {
  const { one, set } = kinds[kind];
  ask({
    title: p ? `Edit ${p.name}` : `Add an ${one}`.replace("an p", "a p"),
    text: "The settings apply immediately to everything that matches. A length limit, a TTL or an expiry can delete existing messages.",
    fields: [
      ...(p ? [] : [{ name: "vhost", label: "Virtual host", options: vhosts }, { name: "name", label: "Name", required: true, autofocus: true }]),
      { name: "pattern", label: "Pattern", value: p?.pattern ?? "", required: p?.pattern !== "", hint: "A regular expression that matches queue or exchange names, such as ^orders" },
      { name: "apply", label: "Apply to", options: kind === "policies" ? scopes : scopes.filter((s) => s !== "exchanges" && s !== "all"), value: p?.["apply-to"] ?? "queues" },
      { name: "priority", label: "Priority", type: "number", value: p?.priority ?? 0 },
      { name: "definition", label: "Definition", type: "textarea", value: p ? JSON.stringify(p.definition, null, 1) : "", required: true, hint: "A JSON object with keys such as message-ttl, max-length, max-length-bytes, overflow, expires, dead-letter-exchange, message-deduplication, group-key and delivery-limit. Streams take max-age, and local-max-age or local-max-length-bytes to move older messages to the object store" },
    ],
    command: (v) => ctl(set, ...inVHost(p?.vhost ?? v.vhost), ...option("--apply-to", v.apply), ...option("--priority", v.priority), p?.name ?? (v.name || "NAME"), p ? v.pattern : v.pattern || "PATTERN", v.definition.replace(/\s+/g, " ") || "DEFINITION"),
    action: async (v) => {
      await (p ? put : create)(path(kind, p?.vhost ?? v.vhost, p?.name ?? v.name), { pattern: v.pattern, "apply-to": v.apply, priority: Number(v.priority), definition: JSON.parse(v.definition) });
      done();
    },
  });
};

export function Policies() {
  const [vhosts, unknown] = useVHosts();
  const { tab = "" } = route.value.query;
  const kind = tab && may.administer.value ? tab : "policies";
  const { title, what, clear } = kinds[kind];
  return html`
    <h1>Policies</h1>
    ${may.administer.value && html`<div class="tools"><nav class="tabs" aria-label="Policy types">${Object.entries(kinds).map(([key, { title }]) => html`<a href=${link(["policies"], { tab: key === "policies" ? "" : key })} aria-current=${key === kind ? "page" : undefined}>${title}</a>`)}</nav></div>`}
    <p>${what}</p>
    <${Trouble} error=${unknown} />
    <${Listing} key=${kind} source=${kind} id=${(p) => p.vhost + "\n" + p.name} empty=${`No ${title.toLowerCase()}.`}
      aside=${(reload) => html`<button type="button" class="main" disabled=${!vhosts.length} onClick=${() => change(kind, vhosts, null, reload)}>Add</button>`} columns=${[
      { name: "Name", key: "name" }, { name: "Virtual host", key: "vhost" },
      { name: "Pattern", key: "pattern", show: (p) => html`<code>${p.pattern}</code>` }, { name: "Apply to", key: "apply-to", show: (p) => p["apply-to"] },
      { name: "Priority", key: "priority", number: true, show: (p) => p.priority }, { name: "Definition", show: (p) => html`<${Arguments} of=${p.definition} />` },
      { name: "", show: (p, reload) => html`<button type="button" onClick=${() => change(kind, vhosts, p, reload)}>Edit</button> <button type="button" class="danger" onClick=${() =>
        destroy({ title: `Delete ${p.name}`, name: p.name, what: "The policy's settings stop applying immediately.", command: ctl(clear, ...inVHost(p.vhost), p.name), action: async () => (await del(path(kind, p.vhost, p.name)), reload()) })}>Delete</button>` },
    ]} />`;
}
