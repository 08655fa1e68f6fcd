// A queue's state together with the doctor's findings for it. A queue is green only if the doctor has checked it.
import { html, useEffect, useState } from "../lib/html.js";
import { get, path, timeLimit } from "../lib/api.js";
import { useDiagnosis } from "../lib/diagnosis.js";
import { refusesPublishes } from "../lib/features.js";
import { count } from "../lib/format.js";
import { OneFinding } from "./findings.js";
import { Badge } from "./small.js";

/**
 * @typedef {import("./findings.js").Finding} Finding
 * @typedef {import("./findings.js").Diagnosis} Diagnosis
 * @typedef {import("../lib/features.js").Queue & {name: string, vhost: string, state: string, members?: string[], online?: string[]}} Queue
 */

const maxPerKind = 100; // a report lists no more findings of one kind

/** Short names for a row. Other kinds are spelled out.
 * @type {Record<string, string>} */
const labels = {
  consumers_not_acknowledging: "not acking",
  consumer_rejecting: "rejecting",
  queue_growing: "growing",
  messages_discarded: "discarding",
  deliveries_stalled: "stalled",
  dead_letters_accumulating: "dead letters",
  dead_letters_pending: "dead letters stuck",
};

/** @param {Finding} f */
const labelOf = (f) => labels[f.kind] ?? f.kind.replaceAll("_", " ");

/**
 * Returns why a queue without findings may still have a problem, or "".
 * @param {Diagnosis | undefined} report
 * @returns {string}
 */
function doubtAbout(report) {
  if (!report) return "The check is in progress.";
  if (report.unknown?.length) return report.unknown.join(" ");
  if (!["healthy", "findings"].includes(report.verdict ?? "")) return "The report has no verdict.";
  if (report.unchecked_queues) return `Each node examines only its worst queues, which left out ${count(report.unchecked_queues)}.`;
  const counts = new Map();
  for (const f of report.findings ?? []) if (f.queue) counts.set(f.kind, (counts.get(f.kind) ?? 0) + 1);
  return [...counts.values()].some((n) => n >= maxPerKind) ? `Only ${maxPerKind} queues with the same problem are reported.` : "";
}

/**
 * Returns a queue's findings, critical ones first. A pause is left out, because the queue's state is more recent than the report.
 * @param {Diagnosis | undefined} report
 * @param {Queue} q
 * @returns {Finding[]}
 */
const findingsOf = (report, q) => (report?.findings ?? []).filter((f) => f.vhost === q.vhost && f.queue === q.name && f.kind !== "queue_paused");

/**
 * Returns the badge of a state that is a problem in itself, or null.
 * @param {Queue} q
 * @returns {unknown}
 */
function troubledState(q) {
  if (q.state !== "running") return html`<${Badge} is=${q.state === "paused" ? "warn" : "bad"}>${q.state}<//>`;
  if (refusesPublishes(q)) return html`<${Badge} is="bad" title="The queue is at its length or size limit, and refuses publishes">full<//>`;
  if (!q.members || !q.online || q.online.length >= q.members.length) return null;
  return html`<${Badge} is="warn" title=${`${q.online.length} of ${q.members.length} replicas are online`}>under-replicated<//>`;
}

/** @param {Finding[]} found @param {string} text */
const findingBadge = (found, text) =>
  html`<${Badge} is=${found[0].severity === "critical" ? "bad" : "warn"} title=${found.map((f) => f.summary).join("\n")}>${text}<//>`;

/** @param {Finding[]} found */
const summarize = (found) => findingBadge(found, labelOf(found[0]) + (found.length > 1 ? ` +${found.length - 1}` : ""));

/**
 * @param {{q: Queue, brief?: boolean}} props With brief, the findings take the place of the state "running".
 * @returns {unknown}
 */
export function QueueState({ q, brief }) {
  const report = useDiagnosis();
  const found = findingsOf(report, q);
  const state = troubledState(q);
  if (state) return html`${state}${brief && found.length > 0 && html` ${summarize(found)}`}`;
  if (found.length) return brief ? summarize(found) : findingBadge(found, "running");
  return runningBadge(doubtAbout(report));
}

/** @param {string} doubt */
const runningBadge = (doubt) => html`<${Badge} is=${doubt ? "unchecked" : "ok"} title=${doubt ? `Not known to be healthy. ${doubt}` : undefined}>running<//>`;

/**
 * The state of a running super stream, with the findings of its partitions. A list does not name the partitions, so they are read from the
 * exchange's bindings, and only if a queue in the virtual host has a finding.
 * @param {{s: {vhost: string, name: string, partitions: number}}} props
 * @returns {unknown}
 */
export function SuperStreamState({ s: { vhost, name, partitions } }) {
  const report = useDiagnosis();
  const nearby = (report?.findings ?? []).filter((f) => f.vhost === vhost && f.queue && f.kind !== "queue_paused");
  const needed = nearby.length > 0;
  const [{ names, error }, set] = useState({});
  useEffect(() => {
    if (!needed) return;
    get(path("exchanges", vhost, name, "bindings", "source"), timeLimit()).then(
      (/** @type {{destination: string}[]} */ bindings) => set({ names: new Set(bindings.map((b) => b.destination)) }),
      (failure) => set({ error: failure }),
    );
  }, [needed, partitions, error && report]); // after an error, each new report causes another attempt
  const found = nearby.filter((f) => names?.has(f.queue));
  if (found.length) return findingBadge(found, "running");
  return runningBadge(needed && !names ? error?.message ?? "The check is in progress." : doubtAbout(report));
}

/**
 * Names a queue's findings in its heading.
 * @param {{q: Queue}} props
 * @returns {unknown}
 */
export function FindingsBadge({ q }) {
  const found = findingsOf(useDiagnosis(), q);
  return found.length > 0 && summarize(found);
}

/**
 * Shows a queue's findings with their evidence and remedies.
 * @param {{q: Queue, except?: Finding[]}} props The page already shows the findings in except.
 * @returns {unknown}
 */
export const QueueFindings = ({ q, except = [] }) =>
  findingsOf(useDiagnosis(), q).filter((f) => !except.some(({ kind }) => kind === f.kind))
    .map((f) => html`<${OneFinding} key=${f.kind + f.summary} of=${f} onItsPage />`);

/**
 * Explains why the queues without findings are not green.
 * @returns {unknown}
 */
export function UncheckedNote() {
  const report = useDiagnosis();
  const doubt = report && doubtAbout(report);
  return doubt && html`<p class="unchecked-note" role="status">Findings may be missing. ${doubt}</p>`;
}
