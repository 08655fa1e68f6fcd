// The doctor's report, shared by all parts of the page. It covers what the user may see, so it needs no monitoring tag.
import { computed, signal, useEffect } from "./html.js";
import { get } from "./api.js";
import { cluster } from "./figures.js";
import { connected } from "./live.js";
import { session } from "./session.js";

/** @typedef {import("../parts/findings.js").Diagnosis} Diagnosis */

// A report costs every node a pass over its queues, so the page waits between two, and longer after a slow one.
const interval = 15_000; // ms
const pauseFactor = 10;
const timeout = 10_000; // ms

/**
 * The report to show when there is no current one.
 * @param {string} reason
 * @returns {Diagnosis}
 */
export const unavailable = (reason) => ({ verdict: "unknown", summary: "The report is unavailable", unknown: [reason] });

/** @type {{value: Diagnosis | undefined}} */
const latest = signal();
let readers = 0;
let due = 0; // the time of the next request, at which an unread report also expires
let request = new AbortController();
let loading = false;

async function load() {
  const { signal } = (request = new AbortController());
  const started = Date.now();
  loading = true;
  /** @type {Diagnosis} */
  const report = await get("warren/stuck", { signal: AbortSignal.any([signal, AbortSignal.timeout(timeout)]) })
    .catch((/** @type {Error} */ error) => unavailable(Date.now() - started < timeout ? error.message : `The node did not respond within ${timeout / 1000} s.`));
  if (signal.aborted) return;
  loading = false;
  due = Date.now() + Math.max(interval, pauseFactor * Math.min(Date.now() - started, timeout));
  latest.value = report;
}

function loadIfDue() {
  if (loading || Date.now() < due) return;
  if (readers > 0 && !document.hidden && session.peek()) load();
  else latest.value = undefined;
}

function discard() {
  request.abort();
  loading = false;
  due = 0;
  latest.value = undefined;
  loadIfDue();
}

setInterval(loadIfDue, 1000);
session.subscribe(discard);
document.addEventListener("visibilitychange", () => document.hidden || (Date.now() >= due && discard()));
computed(() => cluster.value.replication?.health?.health_verdict === "degraded").subscribe(discard); // so that the report agrees with the top bar

/**
 * Keeps the report current while the calling component is shown.
 * @returns {Diagnosis | undefined} undefined until there is a current report
 */
export function useDiagnosis() {
  useEffect(() => {
    readers++;
    loadIfDue();
    return () => readers--;
  }, []);
  return connected.value ? latest.value : unavailable("The connection to the node is lost.");
}
