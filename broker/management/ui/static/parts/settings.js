// A dialog's field for a policy's definition or a queue's arguments. Its value is JSON text, which the form edits in place.
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { get } from "../lib/api.js";
import { bytes, duration } from "../lib/format.js";
import { membersOf, objectOf } from "./members.js";
import { Badge, Trouble } from "./small.js";

/**
 * @typedef {object} Setting an element of GET /api/warren/queue-settings
 * @property {string} key
 * @property {string} [argument]
 * @property {string} description
 * @property {string} type
 * @property {string} values
 * @property {string[]} [words]
 * @property {string[]} places
 * @property {string[]} applies_to
 * @property {string[]} [skipped_by]
 * @property {string} [needs]
 * @property {string} [removes]
 * @property {string} [unavailable]
 *
 * @typedef {object} Scope
 * @property {string} place argument, policy or operator_policy
 * @property {string[]} kinds classic, quorum, stream or exchange
 * @property {string} [without] a key that another field sets
 *
 * @typedef {{ target: HTMLInputElement }} Input
 */

/** @type {(s: Setting, scope: Scope) => string} */
const nameIn = (s, { place }) => (place === "argument" && s.argument) || s.key;

/** Returns why a setting does nothing in a scope, if that is so.
 * @type {(s: Setting, scope: Scope) => string | undefined} */
const obstacle = (s, { place, kinds }) =>
  s.unavailable ?? (!s.places.includes(place) ? "it cannot be set here" : kinds.some((k) => s.applies_to.includes(k)) ? undefined : `it applies only to these types: ${s.applies_to.join(", ")}`);

/** @param {{ name: string, label: string, required?: boolean, value: string, set: (text: string) => void, values: object, scope: (values: any) => Scope }} props */
export function SettingsField({ name, label, required, value, set, values, scope }) {
  const [settings, setSettings] = useState();
  const [{ asJSON, error }, setMode] = useState({});
  useEffect(() => void get("warren/queue-settings").then(setSettings, (/** @type {Error} */ error) => setMode({ asJSON: true, error })), []);
  const toggle = () => {
    try {
      membersOf(value);
      setMode({ asJSON: !asJSON });
    } catch (error) {
      setMode({ asJSON, error });
    }
  };
  return html`<fieldset class="settings">
    <legend>${label}</legend>
    <button type="button" class="quiet" disabled=${!settings} onClick=${toggle}>${asJSON ? "Edit as a form" : "Edit as JSON"}</button>
    ${asJSON
      ? html`<textarea name=${name} aria-label=${label} required=${required} rows="6" spellcheck="false" value=${value} onInput=${(/** @type {Input} */ e) => set(e.target.value)} />`
      : html`<${Form} ...${{ name, required, value, set }} settings=${settings ?? []} scope=${scope(values)} />`}
    <${Trouble} error=${error} />
  </fieldset>`;
}

/** @param {{ name: string, required?: boolean, value: string, set: (text: string) => void, settings: Setting[], scope: Scope }} props */
function Form({ name, required, value, set, settings, scope }) {
  const members = membersOf(value);
  const [choice, choose] = useState("");
  const [box, chooser, added] = [useRef(), useRef(), useRef(-1)];
  useEffect(() => {
    box.current.children[added.current]?.querySelector("input, select").focus();
    added.current = -1;
  }, [value]);
  /** @param {import("./members.js").Member[]} list */
  const store = (list) => set(list.length ? objectOf(list) : "");
  /** @param {string} key */
  const settingOf = (key) => settings.find((s) => s.argument === key || nameIn(s, scope) === key);
  const offered = settings.filter((s) => !obstacle(s, scope) && s.key !== scope.without && !members.some(([key]) => settingOf(key) === s));
  const chosen = offered.find((s) => s.key === choice);
  const add = () => {
    if (!chosen) return;
    added.current = members.length;
    store([...members, [nameIn(chosen, scope), chosen.type === "array" ? "[]" : '""']]);
    choose("");
  };
  return html`<div ref=${box}>
      ${members.map(([key, json], i) => html`<${Row} key=${key} id=${`${name}-${i}`} name=${key} json=${json} setting=${settingOf(key)} scope=${scope}
        set=${(/** @type {string} */ now) => store(members.map((m, j) => (j === i ? [key, now] : m)))}
        remove=${() => (store(members.filter((_, j) => j !== i)), chooser.current.focus())} />`)}
    </div>
    <div class="choice">
      <select ref=${chooser} name=${name} aria-label="Setting" required=${required && !members.length} value=${chosen?.key ?? ""} onInput=${(/** @type {Input} */ e) => choose(e.target.value)}>
        <option value="">Choose a setting</option>
        ${offered.map((s) => html`<option key=${s.key} value=${s.key}>${nameIn(s, scope)}${s.removes && " (can remove messages)"}</option>`)}
      </select>
      <button type="button" disabled=${!chosen} onClick=${add}>Insert</button>
    </div>
    ${chosen && html`<small>${chosen.description}.</small>`}`;
}

/** @param {{ id: string, name: string, json: string, setting?: Setting, scope: Scope, set: (json: string) => void, remove: () => void }} props */
function Row({ id, name, json, setting: s, scope, set, remove }) {
  const common = { id, required: true, "aria-describedby": id + "-hint" };
  const input = s && inputFor(s, json, set, common);
  const useless = s && obstacle(s, scope);
  const skipping = scope.place === "argument" || useless ? [] : (s?.skipped_by ?? []).filter((k) => scope.kinds.includes(k));
  return html`<div class="setting">
    <div><label for=${id}>${name}</label> ${s?.removes && html`<${Badge} is="warn">can remove ${s.removes}<//>`}</div>
    ${input || html`<input ...${common} readonly value=${json} />`}
    <button type="button" class="quiet" aria-label=${"Remove " + name} onClick=${remove}>Remove</button>
    <small id=${id + "-hint"}>
      ${s?.description && `${s.description}. Must be ${s.values}${inUnits(s, json)}. `}${s?.needs && `Needs ${s.needs}. `}
      ${!input && "The form keeps this value as it is. Use JSON to change it. "}
      ${skipping.length > 0 && `Queues of the type ${skipping.join(" or ")} skip a policy with this key. `}
      ${useless && html`<strong>This has no effect: ${useless}.</strong>`}
    </small>
  </div>`;
}

/** @type {(s: Setting, json: string) => string} */
function inUnits({ values }, json) {
  const format = /of milliseconds/.test(values) ? duration : /of bytes/.test(values) && bytes;
  return format && Number(json) >= 1000 ? `; this is ${format(Number(json))}` : "";
}

const jsonNumber = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

/** Returns the input for a setting, or nothing if no input can show the value. Numbers use text inputs, which keep every digit.
 * @param {Setting} s @param {string} json @param {(json: string) => void} set @param {object} common */
function inputFor(s, json, set, common) {
  const value = JSON.parse(json);
  if (s.type === "array") {
    if (!Array.isArray(value) || value.some((word) => !s.words?.includes(word))) return;
    const changed = (/** @type {{ target: HTMLSelectElement }} */ e) => set(JSON.stringify([...e.target.selectedOptions].map((o) => o.value)));
    return html`<select multiple ...${common} onInput=${changed}>${s.words?.map((word) => html`<option selected=${value.includes(word)}>${word}</option>`)}</select>`;
  }
  if (typeof value === "object" || s.unavailable) return;
  const text = typeof value === "string" ? value : json;
  const numeric = s.type === "integer" || s.type === "number";
  const changed = (/** @type {Input} */ { target: { value: typed } }) =>
    set((numeric ? jsonNumber.test(typed) : s.type === "boolean" && /^(true|false)$/.test(typed)) ? typed : JSON.stringify(typed));
  const words = s.type === "boolean" ? ["true", "false"] : s.words;
  if (words) return html`<select ...${common} value=${text} onInput=${changed}>${[...new Set(["", ...words, text])].map((word) => html`<option key=${word} value=${word}>${word || "Choose a value"}</option>`)}</select>`;
  // A text may be empty, such as the name of the default exchange.
  return html`<input ...${common} required=${numeric} inputmode=${numeric && !/-1/.test(s.values) ? "decimal" : "text"} autocomplete="off" spellcheck="false" value=${text} onInput=${changed} />`;
}
