// The doctor's report: its verdict and its findings.
import { html } from "../lib/html.js";
import { cluster } from "../lib/figures.js";
import { link } from "../lib/route.js";
import { rate } from "../lib/format.js";
import { may } from "../lib/session.js";
import { Badge, Node, Section } from "./small.js";

/**
 * @typedef {{connection: string, name?: string, user: string, node: string, rate?: number, prefetch?: number, reason?: string}} Client
 * @typedef {object} Finding
 * @property {string} kind
 * @property {"critical" | "warning"} severity
 * @property {string} summary
 * @property {string} [node]
 * @property {string} [vhost]
 * @property {string} [queue]
 * @property {string} [exchange]
 * @property {string} [link] the name of a shovel or federation link
 * @property {string} [silenced_by] the name of a policy
 * @property {string[] | null} evidence
 * @property {Client[]} [clients]
 * @property {Client[]} [publishers]
 * @property {Client[]} [consumers]
 * @property {string} remedy
 */

/** @typedef {{verdict?: string, summary?: string, findings?: Finding[], unknown?: string[], silenced?: Finding[], notes?: string[], unchecked_queues?: number}} Diagnosis */

/**
 * @param {{of: Diagnosis}} props
 * @returns {unknown}
 */
export function VerdictBadge({ of: { verdict = "unknown", findings = [] } }) {
  const look = verdict === "healthy" ? "ok" : findings.some((f) => f.severity === "critical") ? "bad" : "warn";
  return html`<${Badge} is=${look}>${verdict}<//>`;
}

/**
 * @param {{of: Diagnosis}} props
 * @returns {unknown}
 */
export function Report({ of: report }) {
  const { summary, findings = [], unknown = [], silenced = [], notes = [] } = report;
  /** @param {Finding} f */
  const show = (f) => html`<${OneFinding} key=${[f.kind, f.vhost, f.summary].join()} of=${f} />`;
  return html`
    <${Section} title=${summary} aside=${html`<${VerdictBadge} of=${report} />`}>
      ${unknown.map((text) => html`<p><${Badge} is="warn">unknown<//> ${text}</p>`)}
      ${notes.map((text) => html`<p><${Badge}>note<//> ${text}</p>`)}
      <p><code>warrenctl doctor</code> prints the same report.</p>
    <//>
    ${findings.map(show)}
    ${silenced.length > 0 && html`
      <h2 class="subheading">Silenced findings</h2>
      <p>A policy keeps each of these out of the verdict.</p>
      ${silenced.map(show)}`}`;
}

const unavailableKinds = ["stream_messages_unavailable", "log_messages_unavailable"];

/**
 * Returns the findings about a stream's messages that no replica can serve. Only monitoring users get them.
 * @param {string} vhost
 * @param {string} name
 * @returns {Finding[]}
 */
export const unavailableMessages = (vhost, name) =>
  (cluster.value.replication?.health?.findings ?? []).filter((/** @type {Finding} */ f) => unavailableKinds.includes(f.kind) && f.vhost === vhost && f.queue === name);

/**
 * Shows a finding of any kind, from the fields that it has.
 * @param {{of: Finding, onItsPage?: boolean}} props On its queue's page, a finding has no heading and no link to that page.
 * @returns {unknown}
 */
export const OneFinding = ({ of: f, onItsPage }) => html`<section class="finding ${f.silenced_by ? "silenced" : f.severity}">
  <header>
    ${onItsPage ? html`<b class="grow">${f.summary}</b>` : html`<h2>${f.summary}</h2>`}<code>${f.kind}</code>
    ${f.silenced_by ? html`<${Badge}>silenced<//>` : html`<${Badge} is=${f.severity === "critical" ? "bad" : "warn"}>${f.severity}<//>`}
  </header>
  <dl>
    ${f.silenced_by && html`<dt>Policy</dt><dd>${f.silenced_by}</dd>`}
    ${!onItsPage && f.vhost && html`<dt>Virtual host</dt><dd>${f.vhost}</dd>`}
    ${!onItsPage && f.queue && html`<dt>Queue</dt><dd><a href=${link(["queues", f.vhost, f.queue])}>${f.queue}</a></dd>`}
    ${f.exchange && html`<dt>Exchange</dt><dd><a href=${link(["exchanges", f.vhost, f.exchange])}>${f.exchange}</a></dd>`}
    ${f.link && html`<dt>Link</dt><dd>${may.monitor.value ? html`<a href="#/links">${f.link}</a>` : f.link}</dd>`}
    ${f.node && html`<dt>Node</dt><dd><${Node} name=${f.node} /></dd>`}
    ${!!f.evidence?.length && html`<dt>Evidence</dt><dd>${f.evidence.map((text) => html`<div>${text}</div>`)}</dd>`}
    ${f.publishers && html`<dt>Publishers</dt><dd>${f.publishers.map(clientLine)}</dd>`}
    ${f.consumers && html`<dt>Consumers</dt><dd>${f.consumers.map(clientLine)}</dd>`}
    ${f.clients && html`<dt>Clients</dt><dd>${f.clients.map(clientLine)}</dd>`}
    ${f.remedy && html`<dt>Remedy</dt><dd>${f.remedy}</dd>`}
  </dl>
</section>`;

/**
 * @param {Client} c
 * @returns {unknown}
 */
function clientLine(c) {
  const facts = [c.name && c.connection, c.user && `user ${c.user}`, c.prefetch && `prefetch ${c.prefetch}`, c.rate !== undefined && rate(c.rate), c.reason];
  const name = c.connection ? html`<a href=${link(["connections", c.connection])}>${c.name || c.connection}</a>` : c.name;
  return html`<div>${name} <small>${facts.filter(Boolean).join(", ")}</small></div>`;
}
