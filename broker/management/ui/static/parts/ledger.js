// A queue's ledger: what became of every message that it has stored.
import { html } from "../lib/html.js";
import { count } from "../lib/format.js";
import { Badge, Facts, Section } from "./small.js";

/**
 * @typedef {object} QueueLedger
 * @property {number} stored
 * @property {number} held
 * @property {number} removed
 * @property {number} acknowledged
 * @property {number} moved
 * @property {number} duplicates
 * @property {Record<string, number>} discarded
 * @property {Record<string, number>} dead_lettered
 * @property {Record<string, number>} dead_letters
 */

/** @type {Record<string, string>} */
const reasons = {
  maxlen: "over the length limit",
  delivery_limit: "over the delivery limit",
  retention: "removed by retention",
  operator: "deleted by an operator",
  skipped: "skipped for a subscriber",
  forced_recovery: "removed in a forced recovery",
  confirmed: "confirmed by their targets",
  no_target: "dropped: no target queue",
  cycle: "dropped: dead-letter cycle",
};

/**
 * @param {Record<string, number>} counts
 * @param {string[]} unintended the reasons to highlight
 * @returns {unknown}
 */
function byReason(counts, unintended) {
  const lines = Object.entries(counts).map(([reason, n]) => {
    const text = `${count(n)} ${reasons[reason] || reason}`;
    return html`<div>${unintended.includes(reason) ? html`<${Badge} is="warn">${text}<//>` : text}</div>`;
  });
  return lines.length ? lines : "0";
}

/**
 * @param {{of?: QueueLedger, missingExchange?: string, stream?: boolean}} props consuming removes nothing from a stream
 * @returns {unknown}
 */
export function Ledger({ of: l, missingExchange, stream }) {
  return html`<${Section} title="Message ledger">
    ${missingExchange && html`<p><${Badge} is="warn">missing<//> The dead-letter exchange <code>${missingExchange}</code> does not exist.</p>`}
    ${l ? html`
      <p>${count(l.stored)} stored = ${count(l.held)} held + ${count(l.removed)} removed</p>
      <${Facts} of=${[
        !stream && ["Acknowledged", count(l.acknowledged)],
        l.moved > 0 && ["Moved by an operator", count(l.moved)],
        ["Discarded", byReason(l.discarded, ["delivery_limit", "corrupt"])],
        !stream && ["Dead-lettered", byReason(l.dead_lettered, [])],
        Object.keys(l.dead_letters).length > 0 && ["Outcome of dead letters", byReason(l.dead_letters, ["no_target", "cycle", "corrupt"])],
        l.duplicates > 0 && ["Duplicates, not stored", count(l.duplicates)],
      ]} />` : html`<p>The ledger is unavailable while the queue has no leader, and until all nodes are upgraded.</p>`}
  <//>`;
}
