// The doctor's verdict in one line, for the overview.
import { html, useEffect, useState } from "../lib/html.js";
import { get } from "../lib/api.js";
import { cluster } from "../lib/figures.js";
import { connected } from "../lib/live.js";
import { VerdictBadge, unavailable } from "./findings.js";
import { Badge } from "./small.js";

/** @typedef {import("./findings.js").Diagnosis} Diagnosis */

const interval = 15_000; // ms from one response to the next request; a report costs every node a pass over its queues
const timeout = 10_000; // ms

/**
 * Polls the report while the page is visible.
 * @param {(report: Diagnosis | undefined) => void} show gets undefined when the previous report no longer applies
 * @returns {() => void} stops polling
 */
function poll(show) {
  let request = new AbortController();
  /** @type {ReturnType<typeof setTimeout> | undefined} */
  let timer;
  const stop = () => {
    clearTimeout(timer);
    request.abort();
  };
  const load = async () => {
    const { signal } = (request = new AbortController());
    timer = setTimeout(() => {
      request.abort();
      next(unavailable(`The node did not respond within ${timeout / 1000} s.`));
    }, timeout);
    /** @type {Diagnosis} */
    const report = await get("warren/stuck", { signal }).catch((error) => unavailable(error.message));
    if (!signal.aborted) next(report);
  };
  /** @param {Diagnosis} report */
  const next = (report) => {
    clearTimeout(timer);
    show(report);
    timer = setTimeout(load, interval);
  };
  const restart = () => {
    stop();
    show(undefined);
    if (!document.hidden) load();
  };
  restart();
  document.addEventListener("visibilitychange", restart);
  return () => {
    stop();
    document.removeEventListener("visibilitychange", restart);
  };
}

/** @returns {unknown} */
export function Verdict() {
  const [polled, show] = useState();
  const degraded = cluster.value.replication?.health?.health_verdict === "degraded";
  useEffect(() => poll(show), [degraded]); // poll at once when the header changes, so that the two agree
  /** @type {Diagnosis | undefined} */
  const report = connected.value ? polled : unavailable("The connection to the node is lost.");
  const first = report?.findings?.[0]?.summary ?? report?.unknown?.[0];
  const summary = [report?.summary, first].filter(Boolean).join(": ");
  return html`<section class="verdict" aria-label="Doctor's verdict">
    <b>Doctor</b>
    ${report ? html`<${VerdictBadge} of=${report} />` : html`<${Badge}>checking<//>`}
    <span class="summary" title=${summary}>${summary}</span>
    <a href="#/stuck">Findings</a>
  </section>`;
}
