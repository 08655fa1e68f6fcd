// How many node failures the cluster tolerates right now.
import { html } from "../lib/html.js";
import { Badge } from "./small.js";

/**
 * @typedef {object} FailureTolerance
 * @property {number} node_failures
 * @property {number} metadata -1 if the meta group has no majority
 * @property {number[]} limiting_groups
 * @property {number[]} unavailable_groups
 * @property {number[]} [unknown_groups]
 */

/**
 * @param {{of: FailureTolerance}} props
 * @returns {unknown}
 */
export function Tolerance({ of: t }) {
  const lost = [t.metadata < 0 && "the meta group", groups(t.unavailable_groups)].filter(Boolean);
  if (lost.length) return html`<p><${Badge} is="bad">No majority<//> in ${lost.join(" and ")}.</p>`;
  if (t.unknown_groups) return html`<p><${Badge} is="warn">Failure tolerance unknown<//> in ${groups(t.unknown_groups)}, because nodes are slow to respond.</p>`;
  const limits = [t.metadata === t.node_failures && "the meta group", groups(t.limiting_groups)].filter(Boolean);
  return html`<p><${Badge} is=${t.node_failures ? "ok" : "warn"}>Tolerates ${t.node_failures} node ${t.node_failures === 1 ? "failure" : "failures"}<//> right now, limited by ${limits.join(" and ")}.</p>`;
}

/**
 * @param {number[]} ids
 * @returns {string} empty if there are none
 */
const groups = (ids) => (ids.length ? `${ids.length} queue ${ids.length === 1 ? "group" : "groups"}` : "");
