// The position of a connected stream consumer.
import { html } from "../lib/html.js";
import { path } from "../lib/api.js";
import { count } from "../lib/format.js";
import { route } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";

/**
 * Shows the lag only on the stream's own page, because it needs the stream's end.
 * @param {{of: {queue: {vhost: string, name: string}, stream_next_offset: number}}} props
 * @returns {unknown}
 */
export function Position({ of: { queue, stream_next_offset: next } }) {
  const { data, error } = useWatched(route.value.segments[0] === "streams" && path("queues", queue.vhost, queue.name) + "?columns=committed_offset,messages");
  const known = !error && data?.committed_offset !== undefined;
  return html`<small>Next offset: ${count(next)}${known && `, lag: ${count(Math.max(0, Math.min(data.committed_offset + 1 - next, data.messages)))}`}</small>`;
}
