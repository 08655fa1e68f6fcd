// Questions to the user. What destroys something asks for the name of it, and
// everything shows the command that does the same. A form that adds an object
// uses create() of lib/api.js. Examples belong in hints, never in initial values.
import { html, signal, useEffect, useRef, useState } from "../lib/html.js";
import { session } from "../lib/session.js";
import { lines } from "../lib/shell.js";
import { Command, Trouble } from "./small.js";

const asked = signal(null);
session.subscribe(() => (asked.value = null)); // a dialog belongs to the user who opened it

/** Opens a dialog of fields; action gets their values, and a function that tells how far it is.
 *  Its promise keeps the dialog open until it ends. An idle question only shows what there is: it cannot be agreed to.
 *  With review, the action runs only after the user has seen its effect. review gets the values and a function that changes some and reviews again.
 *  It resolves to { body, confirm }, where confirm is a name to type, if any. If it has refused, the action is not offered.
 *  With live, every change of a field starts a review. A field with a component is shown by that component. */
export const ask = (question) => (asked.value = { fields: [], button: "Save", ...question });

/** Asks for the name of what will be destroyed, and then does it; fields are asked before. */
export const destroy = ({ title, name, what, fields = [], button = "Delete", command, action }) =>
  ask({
    title,
    text: what,
    button,
    command,
    danger: true,
    fields: [...fields, { name: "name", label: `Type ${name} to confirm`, required: true, match: name }],
    action,
  });

/** The same for several objects of a kind at once, whose number is asked for: command and action are about one of them. */
export const destroyAll = (objects, { kind, verb, what, fields, command, action }, done) => {
  const name = objects.length === 1 ? objects[0].name : `${objects.length} ${kind}`;
  destroy({
    title: `${verb} ${name}`, name, what, fields, button: verb,
    command: (v) => lines(objects.map((o) => command(o, v))),
    action: async (v, say) => {
      const failures = [];
      for (const [i, o] of objects.entries()) {
        if (i) say(`${i} of ${objects.length}`);
        await action(o, v).catch((e) => failures.push(`${o.name}: ${e.message}`));
      }
      if (failures.length) throw new Error(failures.join("; "));
      done?.();
    },
  });
};

export function Dialogs() {
  const question = asked.value;
  return question && html`<${Question} key=${question.title} ...${question} />`;
}

function Question({ title, text, body, fields, button, danger, idle, command, action, review, live }) {
  const [box, effect] = [useRef(), useRef()];
  const [values, set] = useState(() => Object.fromEntries(fields.map((f) => [f.name, f.value ?? (f.type === "checkbox" ? false : f.options ? first(f.options) : "")])));
  const [state, setState] = useState({});
  useEffect(() => box.current.showModal(), []);
  const close = () => box.current?.close(); // which gives the focus back to who asked
  const [latest, setReviewed] = useState();
  const [typed, setTyped] = useState("");
  const reviewed = latest?.values === values ? latest : undefined; // any edit outdates it
  const [current, revised] = [useRef(), useRef()];
  const touched = useRef(false); // a live review must not take the focus from the field that was changed
  current.current = values;
  const submit = async (e) => {
    e?.preventDefault();
    setState({ busy: true });
    try {
      if (review && reviewed?.confirm === undefined) { // a harmless effect is checked again, because it may have become harmful
        const now = await review(values, (changes) => set((revised.current = { ...values, ...changes })));
        if (!box.current?.open) return;
        if (current.current !== values) return setState({}); // edited during the review
        if (!reviewed || now.refused || now.confirm !== undefined) return setReviewed({ ...now, values }), setTyped(""), setState({});
      }
      await action(values, (said) => {
        if (!box.current?.open) throw new Error("Stopped."); // by who has closed it
        setState({ busy: true, said });
      });
      close();
    } catch (error) {
      setState({ error });
    }
  };
  useEffect(() => void (revised.current === values && submit()), [values]);
  useEffect(() => void (review && (live || !fields.length) && submit()), [live && values]);
  useEffect(() => {
    if (!effect.current) return;
    if (!(live && touched.current)) box.current.querySelector("#field-confirm, [type=submit]").focus({ preventScroll: true });
    effect.current.scrollIntoView();
  }, [latest]);
  const confirming = reviewed?.confirm !== undefined;
  const missing = (confirming && typed !== reviewed.confirm) || fields.some((f) => f.match !== undefined && values[f.name] !== f.match);
  const equivalent = typeof command === "function" ? command(values) : command;
  return html`<dialog ref=${box} onClose=${() => (asked.value = null)} aria-labelledby="question">
    <form onSubmit=${submit}>
      <h2 id="question">${title}</h2>
      ${text && html`<p>${text}</p>`}
      ${body}
      ${fields.filter((f) => f.when?.(values) ?? true).map((f) => html`<${f.component ?? Field} key=${f.name} ...${f} values=${values} value=${values[f.name]} set=${(v) => ((touched.current = true), set((was) => ({ ...was, [f.name]: v })))} />`)}
      ${reviewed && html`<div class="review" role="status" ref=${effect}>${reviewed.body}</div>`}
      ${review && !reviewed && state.busy && html`<p role="status">Checking the effect…</p>`}
      ${confirming && html`<${Field} name="confirm" label=${`Type ${reviewed.confirm} to confirm`} required value=${typed} set=${setTyped} />`}
      <${Trouble} error=${state.error} />
      ${state.said && html`<p role="status">${state.said}</p>`}
      ${equivalent && html`<div class="equivalent">Equivalent command<${Command}>${equivalent}<//></div>`}
      <footer>
        <button type="button" onClick=${close}>Cancel</button>
        <button type="submit" class=${danger || confirming ? "danger" : "main"} disabled=${state.busy || missing || idle || reviewed?.refused}>${review && !reviewed ? "Preview" : button}</button>
      </footer>
    </form>
  </dialog>`;
}

const first = (options) => (Array.isArray(options[0]) ? options[0][0] : options[0]);

/** One input with its label; type text, number, password, checkbox, textarea, or options to choose from. */
export function Field({ name, label, type = "text", options, value, set, hint, required, autofocus, list }) {
  const id = "field-" + name;
  const common = { id, name, required, autofocus, onInput: (e) => set(e.target.value) };
  const input = options
    ? html`<select ...${common}>${options.map((o) => (Array.isArray(o) ? o : [o, o])).map(([v, text]) => html`<option value=${v} selected=${v === value}>${text}</option>`)}</select>`
    : type === "textarea"
      ? html`<textarea ...${common} rows="4" value=${value} spellcheck="false" />`
      : type === "checkbox"
        ? html`<input type="checkbox" id=${id} checked=${value} onChange=${(e) => set(e.target.checked)} />`
        : html`<input type=${type} ...${common} value=${value} autocomplete=${type === "password" ? "new-password" : "off"} spellcheck="false" list=${list} />`;
  return html`<div class="field ${type}"><label for=${id}>${label}</label>${input}${hint && html`<small>${hint}</small>`}</div>`;
}
