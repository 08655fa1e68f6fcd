// The transaction counters of each node.
import { html } from "../lib/html.js";
import { useWatched } from "../lib/watch.js";
import { count } from "../lib/format.js";
import { Node, Section } from "./small.js";
import { Table } from "./table.js";

/**
 * @typedef {object} NodeTransactions
 * @property {string} name
 * @property {number} committed
 * @property {Record<string, number>} aborted by reason
 * @property {number} unknown
 * @property {number} prepared_parts
 * @property {number} resolved_commits
 * @property {number} resolved_aborts
 */

/** @param {NodeTransactions} node */
function aborts(node) {
  const reasons = Object.entries(node.aborted).filter(([, n]) => n > 0);
  const total = reasons.reduce((sum, [, n]) => sum + n, 0);
  return html`${count(total)}${reasons.map(([reason, n]) => html`<small>${reason.replaceAll("_", " ")}: ${count(n)}</small>`)}`;
}

/** @type {{name: string, key?: string, number?: boolean, show?: (node: NodeTransactions) => unknown}[]} */
const columns = [
  { name: "Node", show: (n) => html`<${Node} name=${n.name} />` },
  { name: "Committed", key: "committed", number: true },
  { name: "Aborted", number: true, show: aborts },
  { name: "Unknown outcome", key: "unknown", number: true },
  { name: "Prepared parts", key: "prepared_parts", number: true },
  { name: "Resolved without coordinator", number: true, show: (n) => count(n.resolved_commits + n.resolved_aborts) },
];

/** Shows nothing until the cluster has seen a transaction. */
export function Transactions() {
  const { data } = useWatched("warren/cluster");
  /** @type {{name: string, transactions?: Omit<NodeTransactions, "name">}[]} */
  const nodes = data?.nodes || [];
  const rows = nodes.flatMap((n) => (n.transactions ? [{ name: n.name, ...n.transactions }] : [])).sort((a, b) => a.name.localeCompare(b.name));
  const used = rows.some((n) => [n.committed, n.unknown, n.prepared_parts, n.resolved_commits, n.resolved_aborts, ...Object.values(n.aborted)].some(Boolean));
  return used && html`
    <${Section} title="Transactions">
      <p>The counters cover the time since each node started. A prepared part belongs to a transaction that spans queue groups and is not finished yet.</p>
      <${Table} rows=${rows} caption="Transactions" columns=${columns} />
    <//>`;
}
