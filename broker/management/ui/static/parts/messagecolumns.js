// The columns of the message table: which exist, which the user has chosen, and the panel that chooses them.
import { html, useEffect, useState } from "../lib/html.js";
import { bytes, when } from "../lib/format.js";
import { jsonFields } from "../lib/jsonfields.js";
import { State, asText, deathsOf, headersOf, propertiesOf } from "./messagedetails.js";
import { holdsJSON, isTruncated, readable } from "./payload.js";
import { Badge, Trouble } from "./small.js";

/**
 * A column's ID is its kind, a colon and its name, such as "header:tenant".
 * @typedef {import("./messagedetails.js").Message} Message
 * @typedef {{id: string, title: string, kind?: string, width: number, least: number, number?: boolean, show: (m: Message) => unknown}} Column
 *   shrinks from width to least pixels before the table scrolls sideways
 * @typedef {{ids: string[], error?: Error, toggle: (id: string) => void, reset: () => void}} Choice
 */

const maxCellLength = 300; // characters
const maxOffered = 40; // fields of each kind; the search finds the others

/** A cell shows one line. Its tooltip has more, and the expanded row has everything.
 * @param {string} text */
function line(text, truncated = false) {
  const shown = text.length > maxCellLength || truncated ? text.slice(0, maxCellLength).replace(/[\ud800-\udbff]$/, "") + "…" : text;
  return text ? html`<code title=${shown}>${shown}</code>` : html`<small>(empty)</small>`;
}

/** @type {Record<string, Omit<Column, "id">>} */
const builtIn = {
  "message:state": { title: "State", width: 190, least: 120, show: (m) => html`<${State} m=${m} reason=${m.reason || deathsOf(m)[0]?.reason} />` },
  "message:published": { title: "Published", width: 165, least: 150, show: (m) => when(m.published_at) },
  "message:exchange": { title: "Exchange", width: 130, least: 90, show: (m) => line(m.exchange || "(default)") },
  "message:routing_key": { title: "Routing key", width: 140, least: 104, show: (m) => line(m.routing_key) },
  "message:size": { title: "Size", width: 72, least: 72, number: true, show: (m) => bytes(m.payload_bytes) },
  "message:payload": { title: "Payload", width: 260, least: 170, show: (m) => html`${readable(m).encoding === "base64" && html`<${Badge}>base64<//>`} ${line(readable(m).text, isTruncated(m))}` },
};

/** This column takes the remaining width. */
export const payloadColumn = "message:payload";

/** @type {WeakMap<Message, Map<string, string>>} */
const parsed = new WeakMap();

/** @param {Message} m */
function payloadFields(m) {
  const fields = parsed.get(m) ?? jsonFields(holdsJSON(readable(m), isTruncated(m)) ? readable(m).text : "");
  parsed.set(m, fields);
  return fields;
}

/** @type {Record<string, {legend: string, fields: (m: Message) => Map<string, unknown>}>} */
const kinds = {
  property: { legend: "Properties", fields: (m) => new Map(propertiesOf(m)) },
  header: { legend: "Headers", fields: (m) => new Map(headersOf(m)) },
  JSON: { legend: "JSON fields", fields: payloadFields },
};

/** @param {string} id */
const kindOf = (id) => id.split(":", 1)[0];

/** @param {string} id @returns {Column} */
function columnOf(id) {
  if (Object.hasOwn(builtIn, id)) return { id, ...builtIn[id] };
  const kind = kindOf(id);
  const name = id.slice(kind.length + 1);
  /** @param {Message} m */
  const show = (m) => {
    const fields = kinds[kind].fields(m);
    if (fields.has(name)) return line(asText(fields.get(name)));
    return html`<small>${kind === "JSON" && fields.size > 0 && isTruncated(m) ? "not in the preview" : "–"}</small>`;
  };
  return { id, title: name || "(empty)", kind, width: 175, least: 105, show };
}

/** Returns the built-in columns in their fixed order, then the fields in the order in which they were chosen, and then the payload.
 * On a narrow screen the payload comes first, because only one column fits.
 * @param {string[]} ids @param {boolean} narrow */
export function columnsOf(ids, narrow) {
  const fixed = Object.keys(builtIn).filter((id) => ids.includes(id) && id !== payloadColumn);
  const others = [...fixed, ...ids.filter((id) => !Object.hasOwn(builtIn, id))];
  const payload = ids.filter((id) => id === payloadColumn);
  return (narrow ? [...payload, ...others] : [...others, ...payload]).map(columnOf);
}

const narrowScreen = matchMedia("(max-width: 760px)");

/** Whether the screen is as narrow as a phone's. The component renders again when that changes. */
export function useNarrow() {
  const [, render] = useState();
  useEffect(() => {
    narrowScreen.addEventListener("change", render);
    return () => narrowScreen.removeEventListener("change", render);
  }, []);
  return narrowScreen.matches;
}

/** @param {boolean} stream */
function defaultColumns(stream) {
  if (narrowScreen.matches) return [payloadColumn];
  return [...(stream ? [] : ["message:state"]), "message:published", "message:routing_key", "message:size", payloadColumn];
}

/** @param {string} key @returns {{ids?: string[], error?: Error}} */
function storedChoice(key) {
  try {
    return { ids: JSON.parse(localStorage.getItem(key) ?? "null")?.filter((/** @type {string} */ id) => Object.hasOwn(builtIn, id) || Object.hasOwn(kinds, kindOf(id))) };
  } catch {
    return { error: new Error("The saved columns cannot be read. Choose them again.") };
  }
}

/** The chosen columns of one queue, stream or exchange. The browser remembers them.
 * @param {string} source the path of the messages @param {boolean} stream @returns {Choice} */
export function useColumnChoice(source, stream) {
  const key = "warren.columns." + source;
  const [{ ids = defaultColumns(stream), error }, set] = useState(() => storedChoice(key));
  /** @param {string[]} [ids] */
  const save = (ids) => {
    try {
      ids ? localStorage.setItem(key, JSON.stringify(ids)) : localStorage.removeItem(key);
      set({ ids });
    } catch (e) {
      set({ ids, error: new Error(`The browser cannot save the columns: ${/** @type {Error} */ (e).message}`) });
    }
  };
  return { ids, error, reset: () => save(), toggle: (id) => save(ids.includes(id) ? ids.filter((/** @type {string} */ other) => other !== id) : [...ids, id]) };
}

/** Offers the fields of the loaded messages, and the chosen ones even if no loaded message has them.
 * @param {{id: string, messages: Message[], choice: Choice, close: () => void}} props */
export function ColumnChooser({ id, messages, choice, close }) {
  const [search, setSearch] = useState("");
  /** @param {string} legend @param {string[]} ids */
  const group = (legend, ids) => {
    const matching = ids.map(columnOf).filter((c) => c.title.toLowerCase().includes(search.toLowerCase()));
    const offered = matching.filter((c, i) => i < maxOffered || choice.ids.includes(c.id));
    return html`<fieldset><legend>${legend}</legend><div>
      ${offered.map((c) => html`<label key=${c.id}><input type="checkbox" checked=${choice.ids.includes(c.id)} onChange=${() => choice.toggle(c.id)} /> ${c.title}</label>`)}
      ${!offered.length && html`<small>${search ? "No matches." : "None in the loaded messages."}</small>`}
      ${offered.length < matching.length && html`<small>Search to find ${matching.length - offered.length} more.</small>`}
    </div></fieldset>`;
  };
  /** @param {string} kind */
  const found = (kind) => {
    const ids = new Set(choice.ids.filter((id) => kindOf(id) === kind));
    for (const m of messages) for (const name of kinds[kind].fields(m).keys()) ids.add(`${kind}:${name}`);
    return [...ids].sort((a, b) => depth(a) - depth(b) || (a < b ? -1 : 1));
  };
  return html`<div id=${id} class="chooser" role="group" aria-label="Columns" onKeyDown=${(/** @type {KeyboardEvent} */ e) => e.key === "Escape" && close()}>
    <div class="tools">
      <input type="search" class="search" aria-label="Search the columns" placeholder="Search the columns" value=${search} onInput=${(/** @type {{target: HTMLInputElement}} */ e) => setSearch(e.target.value)} />
      <button type="button" onClick=${choice.reset}>Reset columns</button>
    </div>
    <${Trouble} error=${choice.error} />
    ${group("Message", Object.keys(builtIn))}
    ${Object.entries(kinds).map(([kind, { legend }]) => group(legend, found(kind)))}
  </div>`;
}

/** Shallow fields are offered first, so that one long array does not hide the others.
 * @param {string} id */
const depth = (id) => id.split(/[.[]/).length + (id.includes("[") ? 100 : 0);
