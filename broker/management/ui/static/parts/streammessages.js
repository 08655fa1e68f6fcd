// The two views of a stream's messages: pages from a chosen start, and the live tail. Neither consumes or changes anything.
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { get, path, query } from "../lib/api.js";
import { count } from "../lib/format.js";
import { poll } from "../lib/poll.js";
import { adjust, route } from "../lib/route.js";
import { isFiltered, pageBefore, pageFrom, pageSize } from "../lib/streampages.js";
import { Filter, Input, currentFilter } from "./messagefilter.js";
import { MessageTable } from "./messagetable.js";
import { Badge, Empty, Section, Trouble } from "./small.js";

/**
 * @typedef {{vhost: string, name: string, first_offset?: number, committed_offset?: number}} Stream The offsets are unknown without a leader.
 * @typedef {import("../lib/streampages.js").Reader} Reader
 * @typedef {import("../lib/streampages.js").Page} Page
 * @typedef {{target: HTMLInputElement}} Change
 */

const starts = { "": "Newest", oldest: "Oldest", offset: "Offset", time: "Time" };

const slowAfter = 1000; // ms
const tailKeeps = 200; // messages
const tailReads = 100; // messages per second
const tailSearches = 5000; // offsets per second, with a filter

/** @param {Stream} q */
const sourceOf = (q) => path("warren", "queues", q.vhost, q.name, "messages");

/** @param {Stream} q @param {AbortSignal} signal @returns {Reader} */
function readerOf(q, signal) {
  if (q.first_offset === undefined || q.committed_offset === undefined) throw new Error("The stream's leader does not respond.");
  return { source: sourceOf(q), filter: currentFilter(), first: q.first_offset, end: q.committed_offset + 1, signal };
}

/** @param {string} text */
function offsetIn(text) {
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(Number(text))) throw new Error("An offset must be a whole number, 0 or more.");
  return Number(text);
}

/** Returns the offset of the first message that was stored at or after a time.
 * @param {Stream} q @param {string} time @returns {Promise<number>} */
export async function offsetAt(q, time) {
  const ms = new Date(time).getTime();
  if (Number.isNaN(ms)) throw new Error("The time is not valid.");
  return (await get(path("warren", "streams", q.vhost, q.name, "seek") + query({ time: Math.max(ms, 0) }))).offset;
}

/** Loads the page that the address names. It returns nothing while the start's offset or time has yet to be entered.
 * @param {Stream} q @param {Reader} r @returns {Promise<Page | undefined>} */
async function loadPage(q, r) {
  const { start, offset, time, from, before } = route.value.query;
  if (before) return pageBefore(r, offsetIn(before));
  if (from) return pageFrom(r, offsetIn(from));
  if (start === "oldest") return pageFrom(r, r.first);
  if (start === "offset") return offset ? pageFrom(r, offsetIn(offset)) : undefined;
  if (start === "time") return time ? pageFrom(r, await offsetAt(q, time)) : undefined;
  return pageBefore(r, r.end);
}

/** @param {Record<string, string | number>} changes */
const restart = (changes) => adjust({ from: "", before: "", ...changes });

/** The address has the time in UTC, so that it means the same everywhere.
 * @param {string} [time] */
function localTime(time = "") {
  const at = new Date(time);
  return Number.isNaN(at.getTime()) ? "" : new Date(at.getTime() - at.getTimezoneOffset() * 60000).toISOString().slice(0, 19).replace(/:00$/, "");
}

function Start() {
  const { start = "", offset, time } = route.value.query;
  return html`
    <label class="inline">Start at <select onChange=${(/** @type {Change} */ e) => restart({ start: e.target.value, offset: "", time: "" })}>
      ${Object.entries(starts).map(([key, text]) => html`<option value=${key} selected=${key === start}>${text}</option>`)}
    </select></label>
    ${start === "offset" && html`<${Input} type="number" min="0" aria-label="Offset" value=${offset} set=${(/** @type {string} */ v) => restart({ offset: v })} />`}
    ${start === "time" && html`<${Input} type="datetime-local" step="1" aria-label="Time" value=${localTime(time)}
      set=${(/** @type {string} */ v) => Date.parse(v) >= 0 && restart({ time: new Date(v).toISOString() })} />`}`;
}

/** @param {{q: Stream}} props */
export function StreamMessages({ q }) {
  const asked = route.value.query;
  const [{ page, error, slow }, set] = useState({});
  const [refreshes, refresh] = useState(0);
  useEffect(() => {
    const stop = new AbortController();
    const timer = setTimeout(() => set({ slow: true }), slowAfter); // until then the previous page stays, so that paging does not flicker
    /** @param {{page?: Page, error?: Error}} result */
    const show = (result) => stop.signal.aborted || (clearTimeout(timer), set(result));
    (async () => loadPage(q, readerOf(q, stop.signal)))().then((page) => show({ page }), (error) => show({ error }));
    return () => (clearTimeout(timer), stop.abort());
  }, [JSON.stringify(asked), refreshes, q.committed_offset === undefined]);
  const newestFirst = !asked.start;
  const filtered = Object.keys(currentFilter()).length > 0;
  const older = html`<button type="button" disabled=${!(page?.from > (q.first_offset ?? Infinity))} onClick=${() => restart({ before: page.from })}>Older</button>`;
  const newer = html`<button type="button" disabled=${!(page?.to <= (q.committed_offset ?? -1))} onClick=${() => restart({ from: page.to })}>Newer</button>`;
  const covered = page?.to > page?.from && `${filtered ? "Searched offsets" : "Offsets"} ${count(page.from)} to ${count(page.to - 1)}, ${newestFirst ? "newest" : "oldest"} first`;
  return html`<${Section} title="Messages" aside=${html`<${Start} /><${Filter} change=${restart} />`}>
    <${Trouble} error=${error} />
    <${MessageTable} stream source=${sourceOf(q)} messages=${page && (newestFirst ? [...page.messages].reverse() : page.messages)}>
      <span class="empty grow" role="status">${slow ? "Loading…" : covered}</span>
      ${newestFirst ? [newer, older] : [older, newer]}
      <button type="button" onClick=${() => (restart({}), refresh(refreshes + 1))}>Reload</button>
    <//>
    ${page?.messages.length === 0 && html`<${Empty}>${covered && filtered ? "No matches at these offsets." : "No messages at this position."}<//>`}
    ${!page && !error && asked.start && !asked[asked.start] && asked.start !== "oldest" && html`<${Empty}>Enter the ${asked.start === "time" ? "time" : "offset"} to start at.<//>`}
  <//>`;
}

/** @typedef {{messages: Page["messages"], skipped: number, next?: number}} Tail messages has the newest first */

/** Adds the next messages to a tail. If the stream grows faster than the tail reads, it skips to the newest ones.
 * @param {Tail} tail @param {Reader} r @returns {Promise<Tail>} */
async function advance({ messages, skipped, next }, r) {
  const wanted = next ?? Math.max(r.first, r.end - pageSize);
  const from = Math.max(wanted, r.end - (isFiltered(r) ? tailSearches : tailReads));
  const page = await pageFrom(r, from, tailReads);
  return { messages: [...page.messages.reverse(), ...messages].slice(0, tailKeeps), skipped: skipped + from - wanted, next: page.to };
}

/** @param {{q: Stream, paused: boolean, children: unknown}} props children are the controls above the table */
function TailMessages({ q, paused, children }) {
  const [{ tail, error }, set] = useState({ tail: { messages: [], skipped: 0 } });
  const current = useRef();
  current.current = q;
  useEffect(() => {
    if (paused) return;
    let latest = tail;
    return poll(async (signal) => {
      latest = await advance(latest, readerOf(current.current, signal));
      set({ tail: latest });
    }, (error) => set({ tail: latest, error }));
  }, [paused]);
  return html`
    <${Trouble} error=${error} />
    ${tail.skipped > 0 && html`<p class="trouble warn" role="status">The tail has skipped ${count(tail.skipped)} offsets to keep up. The Messages tab has all messages.</p>`}
    <${MessageTable} stream tail source=${sourceOf(q)} messages=${tail.messages}>${children}<//>
    ${!tail.messages.length && html`<${Empty}>Waiting for messages.<//>`}`;
}

/** @param {{q: Stream}} props */
export function LiveTail({ q }) {
  const [paused, pause] = useState(false);
  return html`<${Section} title="Live tail" aside=${html`<${Filter} change=${restart} />`}>
    <${TailMessages} key=${JSON.stringify(currentFilter())} q=${q} paused=${paused}>
      <button type="button" class=${paused ? "main" : ""} onClick=${() => pause(!paused)}>${paused ? "Resume" : "Pause"} the tail</button>
      <${Badge} is=${paused ? "warn" : "ok"}>${paused ? "paused" : "following"}<//>
      <span class="empty grow">Keeps the last ${tailKeeps} messages, newest first.</span>
    <//>
  <//>`;
}
