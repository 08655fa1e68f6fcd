// The lag of a stream's consumers: its chart, and the dialogs that change a stored offset.
import { html, useEffect, useMemo, useState } from "../lib/html.js";
import { del, path, put } from "../lib/api.js";
import { count } from "../lib/format.js";
import { interval, poll } from "../lib/poll.js";
import { range } from "../lib/range.js";
import { ctl, inVHost, option } from "../lib/shell.js";
import { Chart } from "./chart.js";
import { destroy } from "./dialog.js";
import { Badge, Empty } from "./small.js";
import { offsetAt } from "./streammessages.js";

/**
 * @typedef {{name: string, lag: number, missed?: number, offset?: number}} Consumer
 * @typedef {{vhost: string, name: string, first_offset: number, committed_offset: number}} Stream
 */

const colors = ["--blue", "--orange", "--violet", "--green", "--red"];
const maxSamples = 3600;
const maxDelay = 2000; // ms by which a sample can be late, and still be connected to the previous one
const prefix = "lag of "; // keeps a consumer's name apart from a sample's other keys

/** The lags that this page has seen. Nodes keep no samples of them, so all other times are gaps. */
export class LagHistory {
  /** @type {Record<string, number>[]} */
  samples = [];
  range = range.peek();
  interval = interval; // ms until the next sample

  /** @param {number} at @param {Consumer[]} consumers none if the lags are unknown */
  add(at, consumers) {
    const last = this.samples.at(-1)?.at ?? at;
    if (at < last) this.samples = []; // the clock was set back
    if (at - last > this.interval + maxDelay) this.samples.push({ at: last + 1 });
    this.samples.push({ at, ...Object.fromEntries(consumers.map((c) => [prefix + c.name, c.lag])) });
    this.samples.splice(0, this.samples.length - maxSamples);
  }

  /** The consumers with a lag in the time range, by their largest lag. */
  names() {
    const since = (this.samples.at(-1)?.at ?? 0) - 1000 * this.range.age;
    const peaks = new Map();
    for (const sample of this.samples.filter((s) => s.at >= since))
      for (const key in sample) if (key !== "at") peaks.set(key, Math.max(peaks.get(key) ?? 0, sample[key]));
    return [...peaks].sort((a, b) => b[1] - a[1]).map(([key]) => key.slice(prefix.length));
  }
}

/** Records the lags that read returns, once per second unless pause returns a different interval.
 * @param {(signal: AbortSignal) => Promise<Consumer[]>} read @param {() => number} pause @returns {LagHistory} */
export function useLagHistory(read, pause = () => interval) {
  const history = useMemo(() => new LagHistory(), []);
  const [, changed] = useState();
  /** @param {Consumer[]} consumers */
  const add = (consumers) => (history.add(Date.now(), consumers), changed({}));
  useEffect(() => poll(async (signal) => add(await read(signal)), () => add([]), () => (history.interval = pause())), []);
  history.range = range.value;
  return history;
}

/** @param {{history: LagHistory}} props */
export function LagChart({ history }) {
  const all = history.names();
  const names = all.slice(0, colors.length).sort();
  if (!names.length) return html`<figure class="chart"><figcaption><b>Consumer lag</b></figcaption><${Empty}>No lag is known. It is shown for named consumers and for those of the stream protocol.<//></figure>`;
  const title = `Consumer lag${all.length > names.length ? `, the ${names.length} largest` : ""}`;
  return html`<${Chart} key=${JSON.stringify(names)} title=${html`${title} <small>recorded while this page is open</small>`} past=${history}
    now=${history.samples.at(-1)?.at} lines=${names.map((name, i) => [prefix + name, name, colors[i]])} />`;
}

/** @param {number | undefined} missed */
export const missedBadge = (missed) => (missed ? html`<${Badge} is="bad" title="These messages were removed before the consumer processed them">${count(missed)} missed<//>` : count(missed));

/** @param {Stream} q @param {Consumer} c */
const offsetPath = (q, c) => path("warren", "streams", q.vhost, q.name, "offsets", c.name);

const connectedConsumer = "Stop the consumer first. A connected consumer is not moved: it continues at its current position, and stores its own offset again.";

/** The offset after the newest message. committed_offset is -1 once retention has emptied the stream.
 * @param {Stream} q */
export const endOffset = (q) => Math.max(q.committed_offset + 1, q.first_offset);

/** @param {Stream} q @param {Consumer} c @param {() => void} done */
export function resetOffset(q, c, done) {
  /** @typedef {{to: string, offset: string, time: string}} Values */
  /** @param {Values} v The stored offset is the one before the next message. */
  const stored = (v) => (v.to === "oldest" ? q.first_offset - 1 : v.to === "newest" ? endOffset(q) - 1 : Number(v.offset) - 1);
  /** @param {Values} v */
  const shownTime = (v) => (Date.parse(v.time) ? new Date(v.time).toISOString() : "TIME");
  /** @param {Values} v */
  const shownOffset = (v) => (v.to === "offset" && !v.offset ? "OFFSET" : stored(v));
  destroy({
    title: `Reset the offset of ${c.name}`, name: c.name, button: "Reset",
    what: `The next subscription with this name starts at the new position, so it repeats or skips messages. ${connectedConsumer}`,
    fields: /** @type {any} */ ([
      { name: "to", label: "Resume at", options: [
        ["oldest", `The oldest message (offset ${q.first_offset})`], ["newest", `After the newest message (offset ${endOffset(q)})`], ["offset", "An offset"], ["time", "A time"],
      ] },
      { name: "offset", label: "Offset", type: "number", required: true, hint: "The first message that the consumer receives. The stored offset is the one before it.", when: (/** @type {Values} */ v) => v.to === "offset" },
      { name: "time", label: "Time", type: "datetime-local", required: true, hint: "In your time zone", when: (/** @type {Values} */ v) => v.to === "time" },
    ]),
    command: (/** @type {Values} */ v) => ctl("reset_offset", ...inVHost(q.vhost), ...option("--stream", q.name), ...option("--reference", c.name),
      ...(v.to === "time" ? option("--time", shownTime(v)) : option(`--offset=${shownOffset(v)}`))),
    action: async (/** @type {Values} */ v) => {
      if (v.to === "offset" && Number(v.offset) < q.first_offset) throw new Error(`The stream's oldest offset is ${q.first_offset}.`);
      await put(offsetPath(q, c), { offset: v.to === "time" ? (await offsetAt(q, v.time)) - 1 : stored(v) });
      done();
    },
  });
}

/** @param {Stream} q @param {Consumer} c @param {() => void} done */
export const deleteOffset = (q, c, done) =>
  destroy({
    title: `Delete the offset of ${c.name}`, name: c.name,
    what: `The next subscription with this name starts where its client asks to start. ${connectedConsumer}`,
    command: ctl("delete_stream_offset", ...inVHost(q.vhost), ...option("--stream", q.name), ...option("--reference", c.name)),
    action: async () => (await del(offsetPath(q, c)), done()),
  });
