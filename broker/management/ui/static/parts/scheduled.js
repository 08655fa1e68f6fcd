// The messages that wait for their due time in a queue or in a delayed message exchange.
import { html, useState } from "../lib/html.js";
import { del, path, put, query } from "../lib/api.js";
import { bytes, when } from "../lib/format.js";
import { ctl, inVHost, option } from "../lib/shell.js";
import { useWatched } from "../lib/watch.js";
import { ask } from "./dialog.js";
import { readable } from "./payload.js";
import { Badge, Command, Section } from "./small.js";
import { Table } from "./table.js";

/** @typedef {{number: number, message_id: string, deliver_at: number, routing_key: string, payload: string, payload_bytes: number, payload_encoding: string}} Row */
/** @typedef {{id?: string, at?: string}} Values */

const previewBytes = 120;

/**
 * Formats a time for an input of the type datetime-local.
 * @param {number} ms
 */
const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, 16);

/** @param {{q: {type: string}, vhost: string, name: string, reload: () => void}} props q is the queue or the exchange */
export function Scheduled({ q, vhost, name, reload }) {
  const exchange = q.type === "x-delayed-message";
  const where = path(exchange ? "exchanges" : "queues", vhost, name, "scheduled");
  const target = [...inVHost(vhost), ...(exchange ? option("--exchange") : []), name];
  const [cursors, setCursors] = useState(/** @type {string[]} */ ([])); // where the pages up to this one begin
  const { data, error, reload: reloadList } = useWatched(where + query({ after: cursors.at(-1), limit: 20, truncate: previewBytes }));
  const refresh = () => (reloadList(), reload());

  /**
   * Selects one row by its number or, without a row, all messages with the ID that the user enters.
   * @param {Row} [row]
   */
  const selection = (row) => ({
    title: row ? `message ${row.number}` : "by message ID",
    fields: row ? [] : [{ name: "id", label: "Message ID", hint: "Applies to all scheduled messages with this ID.", required: true, autofocus: true }],
    url: (/** @type {Values} */ v) => `${where}/${row ? path("number", row.number) : path(v.id)}`,
  });

  /** @param {Row} [row] */
  const reschedule = (row) => {
    const { title, fields, url } = selection(row);
    const due = (/** @type {Values} */ v) => (row && v.at === localTime(row.deliver_at) ? row.deliver_at : new Date(v.at || "").getTime()); // the field has no seconds
    ask({
      title: `Reschedule ${title}`, text: "A time in the past makes the message due now.", button: "Reschedule",
      fields: [...fields, { name: "at", label: "Due (local time)", type: "datetime-local", required: true, value: row ? localTime(row.deliver_at) : "" }],
      command: (/** @type {Values} */ v) => ctl("reschedule", ...target, ...(row ? option("--number", row.number) : option("--message-id", v.id || "ID")), ...option("--at", due(v) || "TIME")),
      action: (/** @type {Values} */ v) => put(url(v), { deliver_at: due(v) }).then(refresh),
    });
  };

  /** @param {Row} [row] */
  const cancel = (row) => {
    const { title, fields, url } = selection(row);
    const match = row ? title : name;
    ask({
      title: `Delete ${title}`, text: "Canceling a scheduled message deletes it. It is neither delivered nor dead-lettered.", button: "Delete", danger: true,
      fields: [...fields, { name: "confirmation", label: `Type ${match} to confirm`, required: true, match }],
      command: (/** @type {Values} */ v) => ctl("cancel_scheduled", ...target, ...(row ? option("--number", row.number) : option("--message-id", v.id || "ID"))),
      action: (/** @type {Values} */ v) => del(url(v)).then(refresh),
    });
  };

  /** @type {{name: string, number?: boolean, minor?: boolean, show: (row: Row) => unknown}[]} */
  const columns = [
    { name: "Due", show: (m) => when(m.deliver_at) },
    { name: "Message ID", show: (m) => (m.message_id ? html`<code>${m.message_id}</code>` : "–") },
    { name: "Number", number: true, minor: true, show: (m) => m.number },
    { name: "Routing key", minor: true, show: (m) => html`<code>${m.routing_key || "(empty)"}</code>` },
    { name: "Size", number: true, minor: true, show: (m) => bytes(m.payload_bytes) },
    { name: "Payload", minor: true, show: (m) => html`<code>${readable(m).text}${m.payload_bytes > previewBytes ? "…" : ""}</code> ${readable(m).encoding === "base64" && html`<${Badge}>base64<//>`}` },
    {
      name: "",
      show: (m) => html`<button type="button" onClick=${() => reschedule(m)}>Reschedule</button> <button type="button" class="danger" onClick=${() => cancel(m)}>Cancel</button>`,
    },
  ];
  const empty = cursors.length ? "No further messages." : `No messages are scheduled. Publish with the header ${exchange ? "x-delay" : "x-deliver-at"} to schedule one.`;
  return html`<${Section} title="Scheduled messages">
    ${exchange && html`<p>These are the same delayed messages, in the order of their due times.</p>`}
    <div class="tools">
      <button type="button" onClick=${() => reschedule()}>Reschedule by ID</button>
      <button type="button" class="danger" onClick=${() => cancel()}>Cancel by ID</button>
      <span class="grow" />
      <button type="button" disabled=${!cursors.length} onClick=${() => setCursors(cursors.slice(0, -1))}>Earlier</button>
      <button type="button" disabled=${!data?.next} onClick=${() => setCursors([...cursors, data.next])}>Later</button>
    </div>
    <${Table} rows=${data?.messages} error=${error} caption="Scheduled messages" columns=${columns} empty=${empty} />
    <${Command}>${ctl("list_scheduled", ...target)}<//>
  <//>`;
}
