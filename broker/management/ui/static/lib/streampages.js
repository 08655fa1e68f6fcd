// Reads pages of a stream's messages, in either direction. The API's "after" and "next" are the offset at which a page starts.
import { get, query } from "./api.js";

/**
 * @typedef {{offset: number, number: number}} Message
 * @typedef {{messages: Message[], from: number, to: number}} Page the matching messages with from <= offset < to, oldest first
 * @typedef {object} Reader
 * @property {string} source the path of the messages
 * @property {Record<string, string>} filter
 * @property {number} first the stream's oldest offset
 * @property {number} end the offset after its newest message
 * @property {AbortSignal} signal
 */

export const pageSize = 20;

/** The number of offsets that one backward page searches if there is a filter. */
const searchSpan = 500;

/** @param {Reader} r */
export const isFiltered = (r) => Object.keys(r.filter).length > 0;

/** @param {Reader} r @param {number} from @returns {Promise<Page>} */
export async function pageFrom(r, from, limit = pageSize) {
  const { messages, next } = await get(r.source + query({ after: from, limit, ...r.filter }), { signal: r.signal });
  return { messages, from: Math.max(from, r.first), to: next ?? Math.max(from, r.end, (messages.at(-1)?.offset ?? -1) + 1) };
}

/** @param {Reader} r @param {number} before @returns {Promise<Page>} */
export async function pageBefore(r, before) {
  const to = Math.min(before, r.end);
  const from = Math.max(r.first, to - (isFiltered(r) ? searchSpan : pageSize));
  const messages = [];
  for (let at = from; at < to; ) {
    const page = await pageFrom(r, at, to - at);
    messages.push(...page.messages.filter((m) => m.offset < to));
    at = page.to;
  }
  if (messages.length || isFiltered(r) || from <= r.first) return { messages, from, to };
  return { ...(await pageBefore(r, await startOfGap(r, from))), to };
}

/** Finds the start of a range of offsets without messages, which a forced recovery or a loss can leave.
 * @param {Reader} r @param {number} inGap */
async function startOfGap(r, inGap) {
  let [stored, absent] = [r.first, inGap];
  while (absent - stored > 1) {
    const middle = stored + Math.floor((absent - stored) / 2);
    const [found] = (await pageFrom(r, middle, 1)).messages;
    if (found?.offset < absent) stored = found.offset;
    else absent = middle;
  }
  return absent;
}
