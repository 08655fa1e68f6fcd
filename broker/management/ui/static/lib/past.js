// How figures were: the selected time range as the API has kept it, then what the page has seen.
import { get, query } from "./api.js";
import { useEffect, useMemo, useState } from "./html.js";
import { range } from "./range.js";

const span = 5; // seconds that a rate is about, as in the API

const isLength = (column) => /^(messages|mem_used$)/.test(column); // else it is a counter
const lengths = (object) => object.queue_totals || object;
const counters = (object) => object.message_stats || object;

/** Samples {at, ...values} of an object under api/, the oldest first; columns are the API's names of the values. */
export class Past {
  constructor(target, columns) {
    this.target = target;
    this.columns = Object.entries(columns);
    this.samples = [];
    this.range = range.peek();
  }

  /** Begins anew with what the API knows; without its answer the lines begin now. */
  async begin() {
    const rangeChanged = this.range !== range.peek();
    const samples = (this.samples = rangeChanged ? this.samples.slice(-1).map((s) => ({ ...s, at: Date.now() })) : []); // the newest values still hold
    const { age, step } = (this.range = range.peek());
    const ages = query({ lengths_age: age, lengths_incr: step, msg_rates_age: age, msg_rates_incr: step, node_stats_age: age, node_stats_incr: step });
    const known = this.read(await get(this.target + ages).catch(() => ({})), Date.now());
    if (samples !== this.samples) return; // a later request has replaced this one
    const first = this.samples[0]?.at ?? Infinity;
    this.samples.unshift(...known.filter((s) => s.at < first));
  }

  /** Begins now, and again whenever the page is seen after it was not, and was told nothing, or the time range changes. Returns what ends that. */
  keep(begun = () => {}) {
    const begin = () => document.hidden || this.begin().then(begun);
    const unsubscribe = range.subscribe(begin); // also calls it now
    document.addEventListener("visibilitychange", begin);
    return () => (unsubscribe(), document.removeEventListener("visibilitychange", begin));
  }

  /** Adds how the object stands now. */
  add(at, object) {
    const last = this.samples.at(-1);
    if (at <= last?.at) return;
    if (at - last?.at > 2000) this.samples.push({ ...last, at: at - 1000 }); // only what changes is told: so it was until then
    const values = this.columns.map(([key, c]) => [key, isLength(c) ? lengths(object)[c] : counters(object)[c + "_details"]?.rate || 0]);
    this.samples.push({ at, ...Object.fromEntries(values) });
    const { age, step } = this.range;
    while (step > 1 && this.samples.at(-2)?.at - this.samples.at(-3)?.at < 1000 * step) this.samples.splice(-2, 1); // one per step, and the newest
    while (this.samples[1]?.at < at - 1000 * age) this.samples.shift();
  }

  /** The samples in an answer that came now: the node's clock may differ. The newest is of a second that is not over. */
  read(object, now) {
    const lines = this.columns.map(([key, c]) => [key, c, (isLength(c) ? lengths : counters)(object)[c + "_details"]?.samples || []]);
    const times = lines.find(([, , samples]) => samples.length)?.[2] || [];
    const { step } = this.range;
    const back = Math.ceil(span / step); // samples that a rate spans
    const newest = times[0]?.timestamp;
    const nodeNow = Math.min(Math.max(now, newest), newest + 1000 * (step - 1)); // the node's clock is within the newest step
    const value = (c, s, i) => (!s.length ? (isLength(c) ? null : 0) : isLength(c) ? s[i].sample : Math.max(0, s[i].sample - s[i + back].sample) / (back * step));
    return times
      .slice(0, -back)
      .map(({ timestamp }, i) => ({ at: now - nodeNow + timestamp, ...Object.fromEntries(lines.map(([key, c, s]) => [key, value(c, s, i)])) }))
      .slice(nodeNow === newest ? 1 : 0)
      .filter(({ at }) => !(at < now - object.uptime)) // a node has no samples from before its start
      .reverse();
  }
}

/** The past of what a page is about, to which the page adds. */
export function usePast(target, columns) {
  const past = useMemo(() => new Past(target, columns), []);
  const [, begun] = useState(0);
  useEffect(() => past.keep(() => begun((n) => n + 1)), []);
  return past;
}
