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

/** @param {{m: Content, source: string, state?: string}} props source and state select the list that has the message */
export function Payload({ m, source, state }) {
  const [{ longer, error }, setLoaded] = useState({});
  const [raw, setRaw] = useState(false);
  const { text, encoding, type, truncated: cut } = readable(longer ?? m);
  const truncated = cut || m.payload_bytes > (longer ? maxBytes : previewBytes);
  const formatted = useMemo(() => {
    const json = encoding === "json" || (encoding === "string" && (truncated ? /^\s*(\[\s*)*\{\s*"/.test(text) : isJSON(text)));
    return json ? indentJSON(text) : text;
  }, [text, truncated]);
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
  return html`<pre>${raw ? text : formatted}</pre>${notes.length > 0 && html`<div class="notes">${notes}</div>`}<${Trouble} error=${error} />`;
}
