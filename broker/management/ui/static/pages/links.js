// Shovels and federation links: their state, and the actions on them.
import { html } from "../lib/html.js";
import { path, create, get, put, del } from "../lib/api.js";
import { when } from "../lib/format.js";
import { may } from "../lib/session.js";
import { ctl, inVHost } from "../lib/shell.js";
import { ask, destroy } from "../parts/dialog.js";
import { Place } from "../parts/place.js";
import { Badge, Node, Trouble } from "../parts/small.js";
import { Listing } from "../parts/table.js";
import { useVHosts } from "./queues.js";

/**
 * @typedef {{kind: "shovel" | "federation" | "upstream", vhost: string, name: string, parameter: string, state: string, reason?: string,
 *   paused_by?: string, node?: string, since: number, forwarded: number, pending: number, blocked?: string, info?: Record<string, string>}} Link
 * @typedef {Record<string, string>} Values
 */

const kinds = { shovel: "Shovel", federation: "Federation link", upstream: "Upstream" };
/** @type {Values} */
const colors = { running: "ok", failed: "bad", starting: "warn", paused: "warn" };
const ackMode = { name: "ack-mode", label: "Acknowledgement mode", options: ["on-confirm", "on-publish", "no-ack"], hint: "Only on-confirm never loses a message" };
const uriHint = "Leave empty for the selected virtual host in this cluster";

const forms = {
  shovel: {
    title: "Add a shovel",
    text: "The shovel starts immediately, and moves all messages out of the source queue.",
    fields: [
      { name: "src-uri", label: "Source URI", hint: uriHint },
      { name: "src-queue", label: "Source queue", required: true },
      { name: "dest-uri", label: "Destination URI", hint: uriHint },
      { name: "dest-queue", label: "Destination queue", required: true },
    ],
  },
  "federation-upstream": {
    title: "Add an upstream",
    text: "Links start when a policy names the upstream in its federation-upstream key.",
    fields: [{ name: "uri", label: "URI", required: true, hint: "For example, amqp://user:password@host/vhost" }],
  },
};

/** @type {(component: keyof typeof forms, vhosts: string[], done: () => void) => void} */
function add(component, vhosts, done) {
  const form = forms[component];
  const keys = [...form.fields, ackMode];
  /** A bare amqp:// would mean the default virtual host, whichever one is selected.
   * @type {(v: Values) => Values} */
  const value = (v) => Object.fromEntries(keys.map(({ name }) => [name, name.endsWith("-uri") && !v[name] ? "amqp:///" + path(v.vhost) : v[name]]));
  ask({
    ...form,
    fields: [{ name: "vhost", label: "Virtual host", options: vhosts }, { name: "name", label: "Name", required: true, autofocus: true }, ...keys],
    command: (/** @type {Values} */ v) => ctl("set_parameter", ...inVHost(v.vhost), component, v.name || "NAME", JSON.stringify(value(v))),
    action: (/** @type {Values} */ v) => create(path("parameters", component, v.vhost, v.name), { value: value(v) }).then(done),
  });
}

/** Edits the whole definition, which can have keys that the form for adding lacks.
 * @type {(component: keyof typeof forms, link: Link, done: () => void) => Promise<unknown>} */
function edit(component, { vhost, parameter }, done) {
  const title = `Edit ${parameter}`, target = path("parameters", component, vhost, parameter);
  return get(target).then(({ value }) => ask({
    title,
    fields: [{ name: "definition", label: "Definition", type: "textarea", required: true, value: JSON.stringify(value, null, 1) }],
    command: (/** @type {Values} */ v) => ctl("set_parameter", ...inVHost(vhost), component, parameter, v.definition.replace(/\n\s*/g, " ")),
    action: (/** @type {Values} */ v) => put(target, { value: JSON.parse(v.definition) }).then(done),
  }), (error) => ask({ title, idle: true, body: html`<${Trouble} error=${error} />` }));
}

/** @param {{link: Link, done: () => void}} props */
function Actions({ link, done }) {
  const { kind, vhost, name, parameter } = link;
  const shovel = kind === "shovel";
  const component = shovel ? "shovel" : "federation-upstream";
  const subject = `${shovel ? "shovel" : "upstream"} ${parameter}`;
  const scope = shovel ? "" : " This applies to all links of the upstream.";
  const target = shovel ? path("shovels", "vhost", vhost, parameter) : path("federation-upstreams", vhost, parameter);
  /** @type {(button: string, what: string, text: string, command: string, send: () => Promise<unknown>) => unknown} */
  const action = (button, what, text, command, send) =>
    html`<button type="button" onClick=${() => ask({ title: `${button} ${what}`, button, text, command, action: () => send().then(done) })}>${button}</button> `;
  const remove = () =>
    destroy({
      title: `Delete ${subject}`, name: parameter, command: ctl("clear_parameter", ...inVHost(vhost), component, parameter),
      what: shovel ? "The shovel stops. Its queues are kept." : "All its links stop. Exchange links delete their upstream queues, with the messages in them.",
      action: () => del(path("parameters", component, vhost, parameter)).then(done),
    });
  return html`
    ${link.paused_by
      ? action("Resume", subject, "It starts moving messages. Make sure that it does not also run on another cluster." + scope,
        shovel ? ctl("resume_shovel", ...inVHost(vhost), parameter) : ctl("resume_federation_upstream", ...inVHost(vhost), parameter), () => put(target + "/resume"))
      : action("Pause", subject, "It moves no messages until it is resumed." + scope,
        shovel ? ctl("pause_shovel", ...inVHost(vhost), parameter) : ctl("pause_federation_upstream", ...inVHost(vhost), parameter), () => put(target + "/pause"))}
    ${!link.paused_by && kind !== "upstream" && action("Restart", name, "It closes its connections and connects again.",
      shovel ? ctl("restart_shovel", ...inVHost(vhost), name) : ctl("restart_federation_link", link.info?.id), () => del(path("warren", "links", vhost, kind, name, "restart")))}
    <button type="button" onClick=${() => edit(component, link, done)}>Edit</button>${" "}
    <button type="button" class="danger" onClick=${remove}>Delete</button>`;
}

/** @type {(uri?: string, name?: string) => string | undefined} */
const end = (uri, name) => (name ? `${name} (${uri})` : uri);

/** @type {(link: Link) => string | undefined} */
const route = ({ info = {} }) =>
  info.src_uri ? `${end(info.src_uri, info.src_queue ?? info.src_exchange ?? info.src_address)} → ${end(info.dest_uri, info.dest_queue ?? info.dest_exchange ?? info.dest_address)}` : info.uri;

/** @type {{name: string, key?: string, number?: boolean, minor?: boolean, show?: (link: Link, reload: () => void) => unknown}[]} */
const columns = [
  { name: "Name", key: "name", show: (l) => html`${l.name}<small>${route(l)}</small>` },
  { name: "Type", key: "kind", minor: true, show: (l) => kinds[l.kind] },
  { name: "Virtual host", key: "vhost", minor: true },
  { name: "State", key: "state", show: (l) => html`<${Badge} is=${l.blocked ? "warn" : colors[l.state]} title=${l.since ? "Since " + when(l.since) : undefined}>${l.blocked || l.state}<//><small class="wrap">${l.reason}</small>` },
  { name: "Node", key: "node", minor: true, show: (l) => (l.node ? html`<${Node} name=${l.node} />` : "–") },
  { name: "Forwarded", key: "forwarded", number: true },
  { name: "Pending", key: "pending", number: true, minor: true },
  { name: "", show: (l, reload) => may.policies.value && html`<${Actions} link=${l} done=${reload} />` },
];

export function Links() {
  const [vhosts, error] = useVHosts();
  /** @type {(reload: () => void) => unknown} */
  const buttons = (reload) => may.policies.value && /** @type {(keyof typeof forms)[]} */ (Object.keys(forms)).map((component) =>
    html`<button type="button" class="main" disabled=${!vhosts.length} onClick=${() => add(component, vhosts, reload)}>${forms[component].title}</button>`);
  return html`
    <h1>Shovels and federation <${Place} /></h1>
    <${Trouble} error=${error} />
    <${Listing} source="warren/links" id=${(/** @type {Link} */ l) => path(l.kind, l.vhost, l.name)} columns=${columns} aside=${buttons} empty="No shovels or federation upstreams." />`;
}
