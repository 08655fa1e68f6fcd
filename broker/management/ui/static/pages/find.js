// Finds a message: where it is now, or when and why it was removed.
import { html, useEffect, useState } from "../lib/html.js";
import { get, path, query } from "../lib/api.js";
import { adjust, link, route } from "../lib/route.js";
import { Place as PagePlace } from "../parts/place.js";
import { Badge, Section, Trouble } from "../parts/small.js";
import { Table } from "../parts/table.js";

/** @typedef {{ text: string, message_id?: string, queue?: string, exchange?: string, action?: string, unrouted_by?: string, connections?: {name: string}[] }} Line */
/** @typedef {{ vhost: string, found: boolean, complete: boolean, summary: string, locations: Line[], removals: Line[], gaps: Line[] }} Report */

/** The query parameters that select messages, with their labels. */
const conditions = [["message_id", "Message ID"], ["correlation_id", "Correlation ID"], ["header", "Header (name=value)"]];

/** Runs a search once. It stops the request when the search changes or the user leaves the page.
 * @param {string} target the API path, or "" for no search
 * @param {number} attempt a new value repeats the search
 * @returns {{ report?: Report, error?: Error }} */
function useSearch(target, attempt) {
  const [result, setResult] = useState({});
  useEffect(() => {
    setResult({});
    if (!target) return;
    const request = new AbortController();
    get(target, { signal: request.signal }).then(
      (report) => request.signal.aborted || setResult({ report }),
      (error) => request.signal.aborted || setResult({ error }),
    );
    return () => request.abort();
  }, [target, attempt]);
  return result;
}

/** Links to the queue or exchange that a line is about.
 * @param {{ vhost: string, line: Line }} props */
function Place({ vhost, line }) {
  if (line.queue) return html`<a href=${link(["queues", vhost, line.queue])}>${line.queue}</a>`;
  const exchange = line.action ? line.unrouted_by : line.exchange;
  return html`exchange <a href=${link(["exchanges", vhost, exchange || "amq.default"])}>${exchange || "(default)"}</a>`;
}

/** @param {{ report: Report }} props */
function Result({ report }) {
  const { vhost, complete, summary, locations, removals, gaps } = report;
  const id = { name: "Message ID", show: (/** @type {Line} */ l) => l.message_id || "–" };
  const place = { name: "Where", show: (/** @type {Line} */ l) => html`<${Place} vhost=${vhost} line=${l} />` };
  const connections = (/** @type {Line} */ l) =>
    (l.connections ?? []).map((c) => html`<small><a href=${link(["connections", c.name])}>Open the connection</a></small>`);
  return html`
    <p role="status">
      ${!complete && html`<${Badge} is="warn">Incomplete<//> `}${" "}${summary}
    </p>
    ${gaps.map((g) => html`<p class="trouble warn">Incomplete: ${g.text}.</p>`)}
    ${locations.length > 0 && html`<${Section} title="Now"><${Table} rows=${locations} caption="Now" columns=${[
      id, place, { name: "State", show: (/** @type {Line} */ l) => html`${l.text}${connections(l)}` },
    ]} /><//>`}
    ${removals.length > 0 && html`<${Section} title="Earlier"><${Table} rows=${removals} caption="Earlier" columns=${[
      id, place, { name: "What happened", show: (/** @type {Line} */ l) => l.text },
    ]} /><//>`}`;
}

/** The page. The search is in the address, so that it can be shared. */
export function FindMessage() {
  const asked = route.value.query;
  const [vhosts, setVHosts] = useState({});
  const [attempt, setAttempt] = useState(0);
  useEffect(() => {
    get("vhosts?columns=name").then(
      (/** @type {{name: string}[]} */ list) => setVHosts({ names: list.map((v) => v.name) }),
      (error) => setVHosts({ error }),
    );
  }, []);
  const vhost = asked.vhost || (vhosts.names?.includes("/") ? "/" : vhosts.names?.[0]);
  const [by, value] = conditions.map(([name]) => [name, asked[name]]).find(([, given]) => given) ?? ["message_id", ""];
  const target = vhost && value ? path("warren", "messages", vhost) + query({ [by]: value, queue: asked.queue }) : "";
  const { report, error } = useSearch(target, attempt);
  const submit = (/** @type {SubmitEvent & {target: HTMLFormElement}} */ e) => {
    e.preventDefault();
    const form = Object.fromEntries(new FormData(e.target));
    adjust({ message_id: "", correlation_id: "", header: "", [String(form.by)]: form.value, vhost: form.vhost, queue: form.queue });
    setAttempt(attempt + 1);
  };
  return html`
    <h1>Find a message <${PagePlace} /></h1>
    <p>Nothing is consumed. Acknowledged messages leave no record.</p>
    <form class="tools" key=${target} onSubmit=${submit}>
      <select name="by" aria-label="Search by">${conditions.map(([name, label]) => html`<option value=${name} selected=${name === by}>${label}</option>`)}</select>
      <input name="value" class="search" aria-label="Value to find" placeholder="Value to find" required defaultValue=${value} />
      <label class="inline">Virtual host
        <select name="vhost">${(vhosts.names ?? []).map((/** @type {string} */ name) =>
          html`<option value=${name} selected=${name === vhost}>${name}</option>`)}</select>
      </label>
      <input name="queue" aria-label="Queue" placeholder="Queue (optional)" defaultValue=${asked.queue ?? ""} />
      <button type="submit">Find</button>
    </form>
    <${Trouble} error=${error || vhosts.error} />
    ${target && !report && !error && html`<p role="status">Searching…</p>`}
    ${report && html`<${Result} report=${report} />`}`;
}
