// What a node's memory budget is used for.
import { html } from "../lib/html.js";
import { bytes, count } from "../lib/format.js";
import { Badge, Meter, Section } from "./small.js";
import { Table } from "./table.js";

/**
 * @typedef {object} MemoryUse
 * @property {string} name
 * @property {number} bytes
 * @property {number} waiting
 * @property {number} refusals
 */

/** @type {Record<string, string>} */
const meanings = {
  receiving: "Messages that are being read from clients",
  transactions: "Messages of open transactions",
  publishing: "Messages that wait for their commit",
  reading: "Messages that are read for consumers",
  delivering: "Deliveries that are not yet written to their client",
  replaying: "Retained MQTT messages on their way to a new subscription",
  unacked: "Records of unacknowledged messages",
  caches: "Recently written and read messages",
  queued: "Non-durable queues and indexes of stored messages",
  definitions: "Queues, exchanges, bindings and MQTT sessions",
  connections: "Connections, channels and consumers",
  queries: "Listings, reports, imports and per-object metrics",
};

/** @type {{name: string, key?: string, number?: boolean, show?: (use: MemoryUse) => unknown}[]} */
const columns = [
  { name: "Use", key: "name" },
  { name: "Holds", show: (u) => meanings[u.name] },
  { name: "Size", number: true, show: (u) => bytes(u.bytes) },
  { name: "Waiting", number: true, show: (u) => (u.waiting ? html`<${Badge} is="warn">${count(u.waiting)}<//>` : "0") },
  { name: "Refused since start", key: "refusals", number: true },
];

/**
 * @param {{of: {limit: number, uses: MemoryUse[]}}} props
 * @returns {unknown}
 */
export function MemoryBudget({ of: { limit, uses } }) {
  const used = uses.reduce((sum, u) => sum + u.bytes, 0);
  return html`<${Section} title="Memory budget">
    <p>Clients can wait before the budget is full, because one use in one virtual host gets about half of the free budget. New definitions are refused when definitions, connections and queued together reach 75%.</p>
    <${Meter} value=${used} most=${limit} bad=${uses.some((u) => u.waiting)} text=${`${bytes(used)} of ${bytes(limit)}`} />
    <${Table} caption="Budget by use" rows=${uses} columns=${columns} />
  <//>`;
}
