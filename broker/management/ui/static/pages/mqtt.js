// Retained MQTT messages and stored MQTT sessions, by virtual host.
import { html } from "../lib/html.js";
import { path, del } from "../lib/api.js";
import { route, adjust, link } from "../lib/route.js";
import { bytes, count, duration, when, yes } from "../lib/format.js";
import { ctl, inVHost } from "../lib/shell.js";
import { destroyAll } from "../parts/dialog.js";
import { Place, whereabouts } from "../parts/place.js";
import { Badge, Node, Trouble } from "../parts/small.js";
import { Listing } from "../parts/table.js";
import { useVHosts } from "./queues.js";

/**
 * @typedef {{vhost: string, topic: string, qos: number, client_id: string, published_at: number, expires_at?: number,
 *   payload_bytes: number, payload: string, payload_encoding: string}} Retained
 * @typedef {{vhost: string, client_id: string, queue: string, connected: boolean, node?: string, user?: string, expiry_interval: number,
 *   disconnected_at?: number, expires_at?: number, has_will: boolean, awaiting_pubrel?: number, awaiting_pubcomp?: number, shared_subscriptions: string[]}} Session
 */
/**
 * @template Row
 * @typedef {{name: string, key?: string, number?: boolean, minor?: boolean, show?: (row: Row) => unknown}} Column
 */

const neverExpires = 0xffffffff;

/** @type {Column<Retained>[]} */
const retainedColumns = [
  { name: "Topic", key: "topic" },
  { name: "Payload (first 256 bytes)", key: "payload", show: (m) => html`<code class="wrap">${m.payload}</code>${m.payload_encoding === "base64" && html`<small>Base64</small>`}` },
  { name: "Size", key: "payload_bytes", number: true, show: (m) => bytes(m.payload_bytes) },
  { name: "QoS", key: "qos", number: true, minor: true, show: (m) => m.qos },
  { name: "Publisher", key: "client_id", minor: true, show: (m) => html`<span class="wrap">${m.client_id}</span>` },
  { name: "Published", key: "published_at", minor: true, show: (m) => when(m.published_at) },
  { name: "Expires", key: "expires_at", minor: true, show: (m) => when(m.expires_at) },
];

/** @type {Column<Session>[]} */
const sessionColumns = [
  { name: "Client ID", key: "client_id", show: (s) => html`${s.client_id}<small><a href=${link(["queues"], { vhost: s.vhost, name: s.queue })}>Queue</a></small>` },
  { name: "State", key: "connected", show: (s) => (s.connected ? html`<${Badge} is="ok">connected<//>` : html`<${Badge}>disconnected<//><small>${when(s.disconnected_at)}</small>`) },
  { name: "User", key: "user", minor: true, show: (s) => s.user || "–" },
  { name: "Node", key: "node", minor: true, show: (s) => (s.node ? html`<${Node} name=${s.node} />` : "–") },
  {
    name: "Session expiry", key: "expiry_interval", number: true,
    show: (s) => html`${s.expiry_interval === neverExpires ? "never" : s.expiry_interval ? duration(1000 * s.expiry_interval) : "at disconnect"}${s.expires_at && html`<small>${when(s.expires_at)}</small>`}`,
  },
  { name: "Will", key: "has_will", minor: true, show: (s) => yes(s.has_will) },
  { name: "QoS 2 in flight", number: true, minor: true, show: (s) => count(s.awaiting_pubrel === undefined ? undefined : s.awaiting_pubrel + (s.awaiting_pubcomp ?? 0)) },
  { name: "Shared subscriptions", key: "shared_subscriptions", minor: true, show: (s) => html`<span class="wrap">${s.shared_subscriptions.join(", ") || "–"}</span>` },
];

/**
 * Lists one collection of the virtual host in the URL, and deletes the selected rows.
 * @param {{title: string, collection: string, nameKey: string, by: string, kind: string, what: string, deletion: {command: string}, columns: Column<any>[]}} props
 */
function Collection({ title, collection, nameKey, by, kind, what, deletion: { command }, columns }) {
  const [all, error] = useVHosts();
  /** @type {string[]} */
  const vhosts = all;
  const vhost = route.value.query.vhost || (vhosts.includes("/") ? "/" : vhosts[0]);
  /** @type {(rows: Record<string, string>[], done: () => void) => void} */
  const remove = (rows, done) =>
    destroyAll(rows.map((row) => ({ name: row[nameKey], vhost: row.vhost })), {
      kind, verb: "Delete", what: `${whereabouts("The selection is", [{ vhost }])} ${what}`, fields: [],
      command: (/** @type {Record<string, string>} */ o) => ctl(command, ...inVHost(o.vhost), o.name),
      action: (/** @type {Record<string, string>} */ o) => del(path("warren", "mqtt", collection, o.vhost, o.name)),
    }, done);
  const choice = () => html`<label>Virtual host <select onChange=${(/** @type {{target: HTMLSelectElement}} */ e) => adjust({ vhost: e.target.value, page: "" })}>
    ${vhosts.map((v) => html`<option value=${v} selected=${v === vhost}>${v}</option>`)}</select></label>`;
  return html`
    <h1>${title} <${Place} /></h1>
    <${Trouble} error=${error} />
    ${vhost && html`<${Listing} key=${vhost} source=${path("warren", "mqtt", collection, vhost)} by=${by} id=${(/** @type {Record<string, string>} */ row) => row[nameKey]}
      columns=${columns} empty="No ${kind}." aside=${choice} actions=${[{ name: "Delete", danger: true, run: remove }]} />`}`;
}

export const RetainedMessages = () => html`<${Collection} title="Retained messages" collection="retained" nameKey="topic" by="topic" kind="retained messages"
  what="New subscribers will no longer receive it. Current subscribers are not notified." deletion=${{ command: "delete_retained_message" }} columns=${retainedColumns} />`;

export const MQTTSessions = () => html`<${Collection} title="MQTT sessions" collection="sessions" nameKey="client_id" by="client ID" kind="MQTT sessions"
  what="The session's subscriptions and queued messages are deleted. A connected client is disconnected, and its will is published."
  deletion=${{ command: "delete_mqtt_session" }} columns=${sessionColumns} />`;
