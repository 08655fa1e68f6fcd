// The deduplication of a queue or exchange, as rows of a Facts list.
import { html } from "../lib/html.js";
import { count, duration } from "../lib/format.js";
import { Badge } from "./small.js";

/**
 * @typedef {object} Deduplicating
 * @property {{state: string, scope?: string, ttl?: number, size?: number, header?: string}} [deduplication]
 * @property {number} [deduplication_ids]
 * @property {number} [messages_deduplicated]
 */

/**
 * @param {Deduplicating} of
 * @returns {[string, unknown][]}
 */
export function deduplicationFacts({ deduplication: d, deduplication_ids: ids, messages_deduplicated: dropped }) {
  /** @type {[string, unknown][]} */
  const facts = [];
  if (d?.state === "on") {
    const states = d.scope === "waiting" ? "scheduled or ready" : "scheduled, ready or unacknowledged";
    const scope = d.scope === "queued" || d.scope === "waiting" ? `while the message is ${states}` : `for ${duration(d.ttl)}, up to ${count(d.size)} IDs`;
    facts.push(["Deduplication", `By ${d.header} or message_id, ${scope}`]);
  }
  if (d?.state === "needs_opt_in") {
    facts.push(["Deduplication", html`<${Badge} is="warn">needs opt-in<//> Duplicates are stored, because x-message-deduplication was declared before the cluster supported it.
      To drop them, set a policy with <code>message-deduplication: true</code>.`]);
  }
  // A queue behind a deduplicating exchange has these without settings of its own.
  if (dropped !== undefined && (d?.state === "on" || ids || dropped)) facts.push(["Duplicates dropped", count(dropped)], ["Deduplication IDs", count(ids)]);
  return facts;
}
