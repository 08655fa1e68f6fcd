// A job queue's limit on unacknowledged messages, and the backlogs of its keys.
import { html } from "../lib/html.js";
import { count } from "../lib/format.js";
import { Badge, Facts, Section } from "./small.js";
import { Table } from "./table.js";

/** @typedef {{key: string, messages_ready: number, messages_unacknowledged: number}} KeyBacklog */

/**
 * @typedef {object} JobQueue
 * @property {number} [max_unacked]
 * @property {boolean} [unacked_limit_reached]
 * @property {string} [fair_key]
 * @property {number} [fair_keys] missing while the queue has no leader
 * @property {number} [messages_unscanned]
 * @property {KeyBacklog[]} [fair_backlogs] missing unless the user may read the queue's messages
 */

/**
 * @param {JobQueue} q
 * @returns {[string, unknown][]} rows of a Facts list
 */
export function unackedLimitFacts({ max_unacked: limit, unacked_limit_reached: reached }) {
  if (!limit) return [];
  return [["Unacked limit", html`${count(limit)}${reached && html` <${Badge} is="warn">reached<//> Ready messages wait for an acknowledgement.`}`]];
}

const columns = [
  { name: "Key", show: (/** @type {KeyBacklog} */ b) => (b.key ? html`<code class="wrap">${b.key}</code>` : "(no key)") },
  { name: "Ready", key: "messages_ready", number: true },
  { name: "Unacked", key: "messages_unacknowledged", number: true },
];

/**
 * @param {{q: JobQueue}} props
 * @returns {unknown}
 */
export function FairBacklogs({ q }) {
  if (q.fair_keys === undefined) return null;
  return html`<${Section} title="Largest backlogs by key">
    <${Facts} of=${[
      ["Fair key", html`<code>${q.fair_key}</code>`], ["Keys with ready messages", count(q.fair_keys)],
      Boolean(q.messages_unscanned) && ["Messages not yet scanned", count(q.messages_unscanned)],
    ]} />
    ${q.fair_backlogs
      ? html`<${Table} rows=${q.fair_backlogs} caption="Largest backlogs" columns=${columns} empty="No key has messages." />`
      : html`<p>Keys are message content, so only users who may read this queue's messages can see them.</p>`}
  <//>`;
}
