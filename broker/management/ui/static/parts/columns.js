// The choice of a list's columns, which the browser remembers.
import { html, useState } from "../lib/html.js";

/** @typedef {{name: string, optional?: boolean}} Column An optional column is hidden until the user chooses it. */

/** @param {string} key @returns {Record<string, boolean>} */
function stored(key) {
  try {
    return { ...JSON.parse(localStorage.getItem(key) ?? "{}") };
  } catch {
    return {}; // the next choice replaces an unreadable value
  }
}

/**
 * Returns the columns to show, and the checkboxes that choose them. The first column cannot be hidden.
 * @param {string | undefined} list the name under which the choice is stored
 * @param {Column[]} all
 * @returns {[Column[], unknown]}
 */
export function useChosenColumns(list, all) {
  const key = "warren.columns." + list;
  const [choices, set] = useState(() => (list ? stored(key) : {}));
  /** @param {Column} c */
  const shown = (c) => c === all[0] || (choices[c.name] ?? !c.optional);
  /** @param {Column} c */
  const toggle = (c) => {
    const changed = { ...choices, [c.name]: !shown(c) };
    set(changed);
    localStorage.setItem(key, JSON.stringify(changed));
  };
  return [all.filter(shown), html`<div class="list-columns" role="group" aria-label="Columns">
    ${all.slice(1).map((c) => html`<label class="inline"><input type="checkbox" checked=${shown(c)} onChange=${() => toggle(c)} /> ${c.name}</label>`)}
  </div>`];
}
