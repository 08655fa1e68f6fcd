// The filter of a list of messages. It is part of the page's address.
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { route } from "../lib/route.js";

/** @typedef {{target: HTMLInputElement}} Change */

export const filters = { text: "Text", routing_key: "Routing key", header: "Header" };

/** @returns {Record<string, string>} */
export const currentFilter = () => Object.fromEntries(Object.entries(route.value.query).filter(([word, value]) => Object.hasOwn(filters, word) && value));

/** @param {{change: (query: Record<string, string>) => void}} props */
export function Filter({ change }) {
  const filter = currentFilter();
  const [by, setBy] = useState(Object.keys(filter)[0] ?? "text");
  /** @param {Change} e */
  const choose = ({ target: { value } }) => (setBy(value), filter[by] && change({ [by]: "", [value]: filter[by] }));
  return html`
    <label class="inline">Filter by <select onChange=${choose}>${Object.entries(filters).map(([word, text]) => html`<option value=${word} selected=${word === by}>${text}</option>`)}</select></label>
    <${Input} type="search" class="search" aria-label="Filter value" placeholder=${by === "header" ? "name=value" : "Filter value"} value=${filter[by]} set=${(/** @type {string} */ v) => change({ [by]: v })} />`;
}

/** An input that keeps what is being typed while the page updates.
 * @param {{value?: string, set: (value: string) => void}} props */
export function Input({ value = "", set, ...attributes }) {
  const box = useRef();
  useEffect(() => void (box.current.value !== value && (box.current.value = value)), [value]);
  return html`<input ref=${box} ...${attributes} onChange=${(/** @type {Change} */ e) => set(e.target.value)} />`;
}
