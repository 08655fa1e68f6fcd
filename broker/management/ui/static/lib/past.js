// How figures were: the selected time range as the API has kept it, then what the page has seen.
import { get, query } from "./api.js";
import { useEffect, useMemo, useState } from "./html.js";
import { range } from "./range.js";

const span = 5; // seconds that a rate is about, as in the API

const isLength = (column) => /^(messages|mem_used$)/.test(column); // else it is a counter
const lengths = (object) => object.queue_totals || object;
const counters = (object) => object.message_stats || object;

const silence = 5000; // ms without a report, after which the API is asked what happened meanwhile

/** @param {object} object @param {string} column */
const detailsOf = (object, column) => (isLength(column) ? lengths : counters)(object)[column + "_details"];

/** A column's current length or rate, or null if it is unknown.
 * @param {object} object @param {string} column @returns {number | null} */
function current(object, column) {
  const details = detailsOf(object, column);
  if (!details || details.incomplete) return null;
  return isLength(column) ? lengths(object)[column] : details.rate;
}

/** A counter's rate over the known samples that lead up to a time, or null if there are none or the counter restarted.
 * @param {Map<number, number>} samples by time in ms @param {number} time @param {number} step @returns {number | null} */
function rateAt(samples, time, step) {
  let seconds = 0;
  while (seconds < span && samples.has(time - 1000 * (seconds + step))) seconds += step;
  const growth = samples.get(time) - samples.get(time - 1000 * seconds);
  return seconds && growth >= 0 ? growth / seconds : null;
}

/** Samples {at, ...values} of an object under api/, the oldest first; columns are the API's names of the values. */
export class Past {
  constructor(target, columns) {
    this.target = target;
    this.columns = Object.entries(columns);
    this.samples = [];
    this.range = range.peek();
  }

  /** Begins anew with what the API knows; without its answer the lines begin now. */
  begin() {
    const rangeChanged = this.range !== range.peek();
    this.samples = rangeChanged ? this.samples.slice(-1).map((s) => ({ ...s, at: Date.now() })) : []; // the newest values still hold
    this.range = range.peek();
    this.reported = undefined;
    return this.load(-Infinity, this.samples[0]?.at);
  }

  /** Replaces the samples between two times with the API's. Without an end, it fills in up to the oldest sample.
   * @param {number} from @param {number} [to] */
  async load(from, to) {
    const { samples, range: { age, step } } = this;
    const ages = query({ lengths_age: age, lengths_incr: step, msg_rates_age: age, msg_rates_incr: step, node_stats_age: age, node_stats_incr: step });
    const known = this.read(await get(this.target + ages).catch(() => ({})), Date.now());
    if (samples !== this.samples) return; // a later request has replaced this one
    const end = to ?? samples[0]?.at ?? Infinity;
    const between = (s) => s.at > from && s.at < end;
    const filling = known.length || from === -Infinity ? known.filter(between) : [{ at: from + 1 }];
    samples.splice(0, Infinity, ...samples.filter((s) => s.at <= from), ...filling, ...samples.filter((s) => s.at >= end));
    this.loaded?.();
  }

  /** Begins now, and again whenever the page is seen after it was not, and was told nothing, or the time range changes. Returns what ends that. */
  keep(loaded) {
    this.loaded = loaded;
    const begin = () => document.hidden || this.begin();
    const unsubscribe = range.subscribe(begin); // also calls it now
    document.addEventListener("visibilitychange", begin);
    return () => (unsubscribe(), document.removeEventListener("visibilitychange", begin));
  }

  /** Adds how the object stands now. An empty object adds a gap. reported is the time at which the node sent the object. */
  add(at, object, reported = at) {
    const last = this.samples.at(-1);
    if (at <= last?.at) return;
    // The node reports only changes, so silence usually means no change. It can also be a pause or a broken connection, so ask.
    const silentSince = reported - this.reported > silence ? this.reported : at - last?.at > silence && last.at;
    if (silentSince) this.load(silentSince, at);
    this.reported = reported;
    if (at - last?.at > 2000) this.samples.push(silentSince ? { at: at - 1000 } : { ...last, at: at - 1000 });
    const values = this.columns.map(([key, c]) => [key, current(object, c)]);
    this.samples.push({ at, ...Object.fromEntries(values) });
    const { age, step } = this.range;
    while (step > 1 && this.samples.at(-2)?.at - this.samples.at(-3)?.at < 1000 * step) this.samples.splice(-2, 1); // one per step, and the newest
    while (this.samples[1]?.at < at - 1000 * age) this.samples.shift();
  }

  /** The samples in an answer that came now: the node's clock may differ. The newest is of a second that is not over.
   * There is one for each step, with null for the values that the answer omits. */
  read(object, now) {
    const lines = this.columns.map(([key, c]) => [key, c, new Map(detailsOf(object, c)?.samples?.map((s) => [s.timestamp, s.sample]))]);
    const newest = Math.max(...lines.flatMap(([, , samples]) => [...samples.keys()]));
    if (newest === -Infinity) return [];
    const { age, step } = this.range;
    const nodeNow = Math.min(Math.max(now, newest), newest + 1000 * (step - 1)); // the node's clock is within the newest step
    const value = (c, samples, time) => (isLength(c) ? (samples.get(time) ?? null) : rateAt(samples, time, step));
    return Array.from({ length: age / step + 1 }, (_, i) => newest - 1000 * step * i)
      .slice(nodeNow === newest ? 1 : 0)
      .map((time) => ({ at: now - nodeNow + time, ...Object.fromEntries(lines.map(([key, c, samples]) => [key, value(c, samples, time)])) }))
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
