// The doctor's report: its verdict and its findings.
import { html } from "../lib/html.js";
import { link } from "../lib/route.js";
import { rate } from "../lib/format.js";
import { Badge, Node, Section } from "./small.js";

/**
 * @typedef {{connection: string, name?: string, user: string, node: string, rate?: number, prefetch?: number}} Client
 * @typedef {object} Finding
 * @property {string} kind
 * @property {"critical" | "warning"} severity
 * @property {string} summary
 * @property {string} [node]
 * @property {string} [vhost]
 * @property {string} [queue]
 * @property {string[]} evidence
 * @property {Client[]} [publishers]
 * @property {Client[]} [consumers]
 * @property {string} remedy
 */

/**
 * @param {{of: {verdict?: string, summary?: string, findings?: Finding[], unknown?: string[]}}} props
 * @returns {unknown}
 */
export function Report({ of: { verdict = "unknown", summary, findings = [], unknown = [] } }) {
  const look = verdict === "healthy" ? "ok" : findings.some((f) => f.severity === "critical") ? "bad" : "warn";
  return html`
    <${Section} title=${summary} aside=${html`<${Badge} is=${look}>${verdict}<//>`}>
      ${unknown.map((text) => html`<p><${Badge} is="warn">unknown<//> ${text}</p>`)}
      <p><code>warrenctl doctor</code> prints the same report.</p>
    <//>
    ${findings.map((f) => html`<${OneFinding} key=${[f.kind, f.summary].join()} of=${f} />`)}`;
}

/**
 * @param {{of: Finding}} props
 * @returns {unknown}
 */
const OneFinding = ({ of: f }) => html`<section class="finding ${f.severity}">
  <header><h2>${f.summary}</h2><code>${f.kind}</code><${Badge} is=${f.severity === "critical" ? "bad" : "warn"}>${f.severity}<//></header>
  <dl>
    ${f.queue && html`<dt>Queue</dt><dd><a href=${link(["queues", f.vhost, f.queue])}>${f.queue}</a></dd>`}
    ${f.node && html`<dt>Node</dt><dd><${Node} name=${f.node} /></dd>`}
    <dt>Evidence</dt><dd>${f.evidence.map((text) => html`<div>${text}</div>`)}</dd>
    ${f.publishers && html`<dt>Publishers</dt><dd>${f.publishers.map(clientLine)}</dd>`}
    ${f.consumers && html`<dt>Consumers</dt><dd>${f.consumers.map(clientLine)}</dd>`}
    <dt>Remedy</dt><dd>${f.remedy}</dd>
  </dl>
</section>`;

/**
 * @param {Client} c
 * @returns {unknown}
 */
function clientLine(c) {
  const facts = [c.name && c.connection, `user ${c.user}`, c.prefetch && `prefetch ${c.prefetch}`, c.rate !== undefined && rate(c.rate)];
  return html`<div><a href=${link(["connections", c.connection])}>${c.name || c.connection}</a> <small>${facts.filter(Boolean).join(", ")}</small></div>`;
}
