// Edits one dead letter and replays it. Only the fields that the user has changed are sent, so the others keep their types and bytes.
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { get, post, query, timeLimit } from "../lib/api.js";
import { isTemporary } from "../lib/deaths.js";
import { bytes } from "../lib/format.js";
import { addressField, checkDestination, refusal } from "./destination.js";
import { Field } from "./dialog.js";
import { resultReporter } from "./editresults.js";
import { Section, Trouble } from "./small.js";

/**
 * A property or a header in the form.
 * @typedef {object} Entry
 * @property {string} name
 * @property {string} kind "string", "number", "boolean", or "object" for a value that can only be removed
 * @property {string} text
 * @property {string} [original] the text at the start; absent in a new header
 * @property {boolean} [removed]
 */

const maxPayloadBytes = 1 << 20;
const textProperties = ["content_type", "content_encoding", "message_id", "correlation_id", "reply_to", "type", "expiration", "user_id", "app_id", "cluster_id"];
const numberProperties = ["delivery_mode", "priority", "timestamp"];
const deathHeader = /^x-(death$|(first|last)-death-)/;

/** @param {string} name @param {unknown} value @param {string} [kind] @returns {Entry} */
function entryOf(name, value, kind = typeof value) {
  const rounded = Number.isInteger(value) && !Number.isSafeInteger(value); // JSON.parse has changed its last digits
  const text = value === undefined || rounded ? "" : typeof value === "string" ? value : JSON.stringify(value);
  return { name, kind, text, original: text };
}

/** Returns an entry's value as JSON. A number keeps its digits, even if JavaScript cannot represent it.
 * @param {Entry} entry */
function valueOf({ name, kind, text }) {
  if (kind === "string") return JSON.stringify(text);
  if (!(kind === "number" ? /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i : /^(true|false)$/).test(text.trim())) throw new Error(`${name} must be ${kind === "number" ? "a number" : "true or false"}.`);
  return text.trim();
}

/** @param {string[][]} fields names, and their values as JSON */
const objectOf = (fields) => `{${fields.map(([name, json]) => `${JSON.stringify(name)}:${json}`).join(",")}}`;

/** @param {Entry[]} entries @param {(entry: Entry) => boolean | undefined} isRemoved */
const changesOf = (entries, isRemoved) =>
  objectOf(entries.filter((e) => e.removed || e.text !== e.original).map((e) => [e.name, isRemoved(e) ? "null" : valueOf(e)]));

/** Returns a payload as text if a text area can hold it without changing it, and otherwise as base64. A text area turns every line break into LF.
 * @param {string} base64 */
function editable(base64) {
  const binary = { text: base64, encoding: "base64", crlf: false };
  let text;
  try {
    text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(Uint8Array.from(atob(base64), (c) => c.charCodeAt(0)));
  } catch {
    return binary; // not UTF-8
  }
  const [lf, crlf] = [text.replaceAll("\r\n", "\n"), text.includes("\r")];
  return crlf && (lf.includes("\r") || lf.replaceAll("\n", "\r\n") !== text) ? binary : { text: lf, encoding: "string", crlf };
}

/** An edit needs more permissions than a replay, so it has its own dry run.
 * @param {string} source @param {any} m @param {boolean} original @returns {Promise<import("./destination.js").Check>} */
async function checkEdit(source, m, original) {
  const address = original ? { original_address: true } : {};
  const check = await checkDestination(source, "requeue", { numbers: [m.number], ...address });
  if (check.refused) return check;
  try {
    await post(`warren/dry-run/${source}/edit`, { number: m.number, published_at: m.published_at, payload: "", payload_encoding: "string", ...address }, timeLimit());
    return check;
  } catch (caught) {
    const error = /** @type {import("../lib/deaths.js").Failure} */ (caught);
    if (error.status === 401) return refusal(error, "An edit needs the write permission on amq.default, and the permission to publish to the address of the copy.");
    const outcome = isTemporary(error) ? "The edit could not be checked" : "The message would be refused as it is"; // a change in the form may help
    return { ...check, body: html`<p class="trouble wrap"><strong>${outcome}:</strong> ${error.message}</p>${check.warning && html`<p class="trouble">${check.warning}</p>`}` };
  }
}

/** @typedef {{source: string, number: number, target: string, done: () => void, cancel: () => void}} EditorProps */

/** @param {EditorProps} props */
export function Editor(props) {
  const { source, number, cancel } = props;
  const [{ m, error }, set] = useState({});
  useEffect(() => {
    get(source + query({ after: number - 1, limit: 1, truncate: maxPayloadBytes, encoding: "base64" }), timeLimit()).then(
      ({ messages: [found] }) => set(found?.number === number ? { m: found } : { error: new Error("The message has left the queue.") }),
      (failure) => set({ error: failure }),
    );
  }, []);
  return html`<${Section} title=${`Edit message ${number}`} aside=${html`<button type="button" onClick=${cancel}>Cancel</button>`}>
    <${Trouble} error=${error} />
    ${m && html`<${Form} m=${m} ...${props} />`}
  <//>`;
}

/** @param {EditorProps & {m: any}} props */
function Form({ m, source, target, done }) {
  const [original] = useState(() => editable(m.payload));
  const [payload, setPayload] = useState(original.text);
  const [properties, setProperties] = useState(() => [
    ...textProperties.map((name) => entryOf(name, m.properties[name], "string")), ...numberProperties.map((name) => entryOf(name, m.properties[name], "number")),
  ]);
  const [headers, setHeaders] = useState(() => Object.entries(m.properties.headers ?? {}).filter(([name]) => !deathHeader.test(name)).map(([name, value]) => entryOf(name, value)));
  const [{ busy, error }, setState] = useState({});
  const form = useRef();
  useEffect(() => form.current.elements[0].focus(), []);
  const [check, setCheck] = useState();
  const [restore, setRestore] = useState(addressField.value);
  useEffect(() => {
    let current = true;
    checkEdit(source, m, restore).then((found) => current && setCheck(found));
    return () => (current = false);
  }, [restore]);

  const body = () => {
    const named = headers.filter((/** @type {Entry} */ h) => h.original !== undefined || (!h.removed && (h.name || h.text)));
    if (named.some((/** @type {Entry} */ h) => h.original === undefined && !h.name)) throw new Error("A new header needs a name.");
    const text = original.crlf ? payload.replaceAll("\n", "\r\n") : payload;
    return new Blob([objectOf([
      ["number", m.number], ["published_at", m.published_at], ...(restore ? [["original_address", "true"]] : []),
      ["properties", changesOf(properties, (p) => p.text === "")], ["headers", changesOf(named, (h) => h.removed)],
      ...(payload === original.text ? [] : [["payload", JSON.stringify(text)], ["payload_encoding", JSON.stringify(original.encoding)]]),
    ])]);
  };
  /** @param {Event} event */
  const submit = async (event) => {
    event.preventDefault();
    setState({ busy: true });
    const report = resultReporter(source);
    try {
      const { queue, removed, reason } = await post(`${source}/edit`, body(), timeLimit());
      report({ text: `The edited copy of message ${m.number} is in ${queue}, ${removed ? "and the original was removed" : "but " + reason}. ${check.warning ?? ""}`, ok: removed });
      done();
    } catch (caught) {
      const failure = /** @type {Error} */ (caught);
      const text = isTemporary(failure) ? `The copy may or may not be in ${target}, so look there before you try again. ${failure.message}` : failure.message;
      if (form.current) setState({ error: new Error(text) });
      else report({ text: `The edit of message ${m.number} ended with an error. ${text}`, ok: false }); // the form has been closed
    }
  };
  /** @param {Entry[]} list @param {number} i @param {Partial<Entry>} changes */
  const changed = (list, i, changes) => list.map((entry, at) => (at === i ? { ...entry, ...changes } : entry));
  return html`<form class="editor" ref=${form} onSubmit=${submit}>
    ${m.payload_bytes > maxPayloadBytes ? html`<p>The payload has ${bytes(m.payload_bytes)}, which is too large to edit here. It stays as it is.</p>` : html`<div class="field">
      <label for="edit-payload">${original.encoding === "base64" ? "Payload (base64)" : "Payload"}</label>
      <textarea id="edit-payload" rows="6" spellcheck="false" value=${payload} onInput=${(/** @type {any} */ e) => setPayload(e.target.value)} />
    </div>`}
    <fieldset><legend>Headers</legend>
      ${headers.map((/** @type {Entry} */ h, /** @type {number} */ i) => html`<${Header} entry=${h} change=${(/** @type {Partial<Entry>} */ c) => setHeaders(changed(headers, i, c))} />`)}
      <button type="button" onClick=${() => setHeaders([...headers, { name: "", kind: "string", text: "" }])}>Add a header</button>
    </fieldset>
    <fieldset class="properties"><legend>Properties</legend>
      ${properties.map((/** @type {Entry} */ p, /** @type {number} */ i) => html`<label><small>${p.name}</small>
        <input autocomplete="off" spellcheck="false" value=${p.text} onInput=${(/** @type {any} */ e) => setProperties(changed(properties, i, { text: e.target.value }))} /></label>`)}
    </fieldset>
    <${Field} ...${addressField} name="edit-original" value=${restore} set=${(/** @type {boolean} */ on) => (setCheck(undefined), setRestore(on))} />
    <div role="status">${check?.body ?? html`<p>Checking the destination…</p>`}</div>
    <${Trouble} error=${error} />
    <div class="tools">
      <button type="submit" class="main" disabled=${busy || !check || check.refused}>Replay the edited message</button>
      <small class="wrap">The original is removed after ${target} confirms the copy. Fields that you do not change keep their types and bytes.</small>
    </div>
  </form>`;
}

/** @param {{entry: Entry, change: (changes: Partial<Entry>) => void}} props */
function Header({ entry, change }) {
  const { name, kind, text, original, removed } = entry;
  const added = original === undefined;
  const fixed = kind === "object" || /[\r\n]/.test(original ?? ""); // an input would change nested types, or drop the line breaks
  return html`<div class="header">
    ${added ? html`<input aria-label="Name of the new header" placeholder="name" value=${name} onInput=${(/** @type {any} */ e) => change({ name: e.target.value })} />` : html`<code class="wrap">${name}</code>`}
    <input aria-label=${added ? "Value of the new header" : `Header ${name}`} value=${text} readonly=${fixed} disabled=${removed} spellcheck="false"
      placeholder=${kind === "number" && !original ? "too large to show" : ""} onInput=${(/** @type {any} */ e) => change({ text: e.target.value })} />
    ${added ? html`<select aria-label="Type of the new header" onChange=${(/** @type {any} */ e) => change({ kind: e.target.value })}>
      ${["string", "number", "boolean"].map((k) => html`<option selected=${k === kind}>${k}</option>`)}</select>` : html`<small>${fixed ? "read-only" : kind}</small>`}
    <label class="inline"><input type="checkbox" aria-label=${`Remove header ${name}`} checked=${removed} onChange=${(/** @type {any} */ e) => change({ removed: e.target.checked })} /> Remove</label>
  </div>`;
}
