// A message's payload: the readable form of an AMQP 1.0 body, and indented JSON.
import { html, useMemo, useState } from "../lib/html.js";
import { get, query } from "../lib/api.js";
import { bytes } from "../lib/format.js";
import { indentJSON, isJSON } from "../lib/json.js";
import { Badge, Trouble } from "./small.js";

/**
 * @typedef {object} Content
 * @property {number} number
 * @property {string} payload
 * @property {number} payload_bytes
 * @property {string} payload_encoding
 * @property {{type: string, text: string, encoding: string, truncated: boolean}} [amqp10_body]
 */

const previewBytes = 4096; // the API's default
const maxBytes = 500_000;

/** @param {Content} m */
export const readable = (m) => m.amqp10_body ?? { text: m.payload, encoding: m.payload_encoding, type: "", truncated: false };

/** Whether a message has only the beginning of its payload.
 * @param {Content} m @param {number} limit the number of bytes that were requested */
export const isTruncated = (m, limit = previewBytes) => readable(m).truncated || m.payload_bytes > limit;

/** A truncated text cannot be validated, so its beginning decides.
 * @param {{text: string, encoding: string}} body @param {boolean} truncated */
export const holdsJSON = ({ text, encoding }, truncated) => encoding === "json" || (encoding === "string" && (truncated ? /^\s*(\[\s*)*\{\s*"/.test(text) : isJSON(text)));

/** @param {{m: Content, source: string, state?: string}} props source and state select the list that has the message */
export function Payload({ m, source, state }) {
  const [{ longer, error }, setLoaded] = useState({});
  const [raw, setRaw] = useState(false);
  const { text, encoding, type } = readable(longer ?? m);
  const truncated = longer ? isTruncated(longer, maxBytes) : isTruncated(m);
  const formatted = useMemo(() => (holdsJSON({ text, encoding }, truncated) ? indentJSON(text) : text), [text, truncated]);
  const load = () =>
    get(source + query({ after: m.number - 1, limit: 1, truncate: maxBytes, state })).then(
      ({ messages: [found] }) => setLoaded(found?.number === m.number ? { longer: found } : { error: new Error("The message is no longer stored.") }),
      (error) => setLoaded({ error }),
    );
  const notes = [
    type && html`<${Badge}>AMQP 1.0 ${type}<//>`,
    encoding === "base64" && html`<${Badge}>base64<//>`,
    truncated && html`<small>preview truncated</small>`,
    truncated && !longer && html`<button type="button" class="quiet" onClick=${load}>Show ${m.payload_bytes > maxBytes ? `the first ${bytes(maxBytes)}` : "all"}</button>`,
    formatted !== text && html`<button type="button" class="quiet" onClick=${() => setRaw(!raw)}>${raw ? "Format JSON" : "Show unformatted"}</button>`,
  ].filter(Boolean);
  return html`<pre tabindex="0" role="group" aria-label="Payload">${raw ? text : formatted}</pre>${notes.length > 0 && html`<div class="notes">${notes}</div>`}<${Trouble} error=${error} />`;
}
