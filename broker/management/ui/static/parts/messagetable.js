// The table of messages for queues, delayed message exchanges, streams and the live tail. Each message is one row, which expands.
//
// It is a plain table with a disclosure button in each row, so screen readers keep their table navigation. Only the current row is in the
// tab order, and the arrow keys move between rows.
import { html, useLayoutEffect, useMemo, useRef, useState } from "../lib/html.js";
import { ColumnChooser, columnsOf, payloadColumn, useColumnChoice, useNarrow } from "./messagecolumns.js";
import { MessageDetails } from "./messagedetails.js";

/**
 * @typedef {import("./messagedetails.js").Message} Message
 * @typedef {import("./messagecolumns.js").Column} Column
 * @typedef {{chosen: Set<number>, choose: (change: (was: Set<number>) => Set<number>) => void}} Selection the numbers of the selected messages
 * @typedef {{current: HTMLElement | undefined}} Ref
 */

/** Pending dead letters are numbered apart from the queue's other messages.
 * @param {Message} m */
const keyOf = (m) => (m.state === "dead_lettered" ? "d" : "m") + m.number;

/** @template T @param {Set<T>} set @param {T[]} items @param {boolean} included */
const withItems = (set, items, included) => new Set(included ? [...set, ...items] : [...set].filter((item) => !items.includes(item)));

/** @param {Ref} root @returns {HTMLElement[]} */
const rowsIn = (root) => [...(root.current?.querySelectorAll("tbody") ?? [])];

/** @param {Element | undefined} row */
const focusRow = (row) => /** @type {HTMLElement | null | undefined} */ (row?.querySelector(".toggle"))?.focus();

/** Keeps the user's place when the rows change. If the focused row is gone, the row in its position gets the focus. With steady, the page
 * scrolls so that the row that is being read stays where it is on the screen.
 * @param {Ref} root @param {boolean} steady */
function usePlace(root, steady) {
  // The DOM still has the previous rows while the component renders.
  const rows = rowsIn(root);
  const focused = /** @type {HTMLElement} */ (document.activeElement);
  const position = rows.findIndex((row) => row.contains(focused));
  const read = (/** @type {HTMLElement | undefined} */ row) =>
    row?.matches(".open, :has(:focus-visible)") && row.getBoundingClientRect().bottom > 0 && row.getBoundingClientRect().top < innerHeight;
  const anchor = steady ? [rows[position], ...rows].find(read) : undefined;
  const top = anchor?.getBoundingClientRect().top ?? 0;
  useLayoutEffect(() => {
    if (position >= 0 && document.activeElement === document.body) {
      const now = rowsIn(root);
      const next = focused.isConnected ? focused : (now[position] ?? now.at(-1))?.querySelector(".toggle") ?? root.current?.querySelector(".columns");
      /** @type {HTMLElement} */ (next).focus({ preventScroll: true });
    }
    if (anchor?.isConnected) scrollBy(0, anchor.getBoundingClientRect().top - top);
  });
  return rows[position]?.dataset.key;
}

/** Handles the keys that move between rows.
 * @param {KeyboardEvent} e @param {HTMLElement[]} rows */
function navigate(e, rows) {
  const at = rows.findIndex((row) => row.firstElementChild?.contains(/** @type {Node} */ (e.target))); // in the details, these keys scroll the payload
  const to = { ArrowDown: at + 1, j: at + 1, ArrowUp: at - 1, k: at - 1, Home: 0, End: rows.length - 1 }[e.key];
  if (at < 0 || to === undefined || e.ctrlKey || e.metaKey || e.altKey) return;
  e.preventDefault();
  focusRow(rows[to]);
}

/** @param {{m: Message, columns: Column[], current: boolean, enter: () => void, open: boolean, expand: (open: boolean) => void, selection?: Selection, children: unknown}} props
 * children are the details */
function Row({ m, columns, current, enter, open, expand, selection, children }) {
  const cells = useMemo(() => columns.map((c) => html`<td key=${c.id} class=${c.number ? "number" : ""}>${c.show(m)}</td>`), [m, columns]);
  const selected = selection?.chosen.has(m.number);
  const select = () => selection?.choose((was) => withItems(was, [m.number], !was.has(m.number)));
  const details = "details-" + keyOf(m);
  /** @param {KeyboardEvent & {currentTarget: HTMLElement}} e */
  const press = (e) => {
    if (e.ctrlKey || e.metaKey || e.altKey) return;
    if (e.key === "x") select();
    if (e.key === "Escape") focusRow(e.currentTarget), expand(false);
  };
  /** The whole row is a target for the mouse, except while the user selects its text.
   * @param {{target: HTMLElement, currentTarget: HTMLElement}} e */
  const click = ({ target, currentTarget: row }) => {
    if (target.closest(".tick") || (!target.closest(".toggle") && getSelection()?.toString())) return;
    focusRow(row);
    expand(!open);
  };
  const tabindex = current ? 0 : -1;
  return html`<tbody class="message ${open ? "open" : ""} ${selected ? "selected" : ""}" data-key=${keyOf(m)} onfocusin=${enter} onKeyDown=${press}>
    <tr onClick=${click}>
      ${selection && html`<td class="tick"><input type="checkbox" tabindex=${tabindex} aria-label="Select message ${m.number}" checked=${selected} onChange=${select} /></td>`}
      <th scope="row"><button type="button" class="quiet toggle" tabindex=${tabindex} aria-expanded=${open} aria-controls=${open ? details : undefined}
        aria-label=${m.offset === undefined ? `Message ${m.number}` : `Offset ${m.offset}`}>${m.offset ?? m.number}</button></th>
      ${cells}
    </tr>
    ${open && html`<tr id=${details}><td colspan=${columns.length + (selection ? 2 : 1)}>${children}</td></tr>`}
  </tbody>`;
}

/** @param {{rows: Message[], columns: Column[], stream: boolean, numberWidth: number, minWidth: number, selection?: Selection}} props */
function Head({ rows, columns, stream, numberWidth, minWidth, selection }) {
  const range = columns.reduce((sum, c) => sum + c.width - c.least, 0) || 1;
  /** The columns share the room above the table's minimum width.
   * @param {Column} c */
  const widthOf = ({ least, width }) => `clamp(${least}px, ${least}px + (100cqw - ${minWidth}px) * ${(width - least) / range}, ${width}px)`;
  const numbers = rows.map((m) => m.number);
  const selected = numbers.filter((n) => selection?.chosen.has(n)).length;
  const all = selected === rows.length;
  return html`<thead><tr>
    ${selection && html`<td class="tick"><input type="checkbox" aria-label="Select the messages on this page" checked=${all} indeterminate=${selected > 0 && !all}
      onChange=${() => selection.choose((was) => withItems(was, numbers, !all))} /></td>`}
    <th scope="col" style=${{ width: numberWidth + "px" }}>${stream ? "Offset" : "Number"}</th>
    ${columns.map((c) => html`<th key=${c.id} scope="col" class=${c.number ? "number" : ""} title=${c.kind && `${c.title} (${c.kind})`} style=${{ width: c.id === payloadColumn ? "" : widthOf(c) }}>
      ${c.title} ${c.kind && html`<small>${c.kind}</small>`}</th>`)}
  </tr></thead>`;
}

/**
 * @param {object} props
 * @param {Message[]} [props.messages]
 * @param {string} props.source the path of the messages
 * @param {boolean} [props.stream]
 * @param {boolean} [props.delayed] the source is a delayed message exchange
 * @param {boolean} [props.tail] new messages arrive at the top. A message that drops off the end stays while it is expanded or focused
 * @param {Selection} [props.selection]
 * @param {unknown} props.children the controls above the table
 */
export function MessageTable({ messages = [], source, stream = false, delayed, tail = false, selection, children }) {
  const root = useRef();
  const choice = useColumnChoice(source, stream);
  const narrow = useNarrow();
  const columns = useMemo(() => columnsOf(choice.ids, narrow), [JSON.stringify(choice.ids), narrow]);
  const [choosing, setChoosing] = useState(false);
  const [expanded, setExpanded] = useState(new Set());
  const [visited, visit] = useState("");
  const focused = usePlace(root, tail);

  const previous = useRef([]);
  const listed = new Set(messages.map(keyOf));
  const kept = (/** @type {Message} */ m) => tail && !listed.has(keyOf(m)) && (expanded.has(keyOf(m)) || keyOf(m) === focused);
  /** @type {Message[]} */
  const rows = (previous.current = [...messages, ...previous.current.filter(kept)]);
  const current = rows.find((m) => keyOf(m) === visited) ?? rows[0];

  // The widths are fixed, so that the columns do not shift when other messages arrive.
  const numberWidth = 34 + 10 * Math.max(4, ...rows.map((m) => String(m.number).length));
  const minWidth = columns.reduce((/** @type {number} */ sum, /** @type {Column} */ c) => sum + c.least, numberWidth + (selection ? 30 : 0));
  const closeChooser = () => (setChoosing(false), root.current.querySelector(".columns").focus());
  return html`<div class="message-table" ref=${root}>
    <div class="tools">
      ${children}
      <button type="button" class="columns" aria-expanded=${choosing} aria-controls=${choosing ? "column-chooser" : undefined} onClick=${() => setChoosing(!choosing)}>Columns</button>
    </div>
    ${choosing && html`<${ColumnChooser} id="column-chooser" messages=${rows} choice=${choice} close=${closeChooser} />`}
    ${rows.length > 0 && html`
      <div class="scroll"><table aria-label="Messages" aria-describedby="message-keys" style=${{ minWidth: minWidth + "px" }} onKeyDown=${(/** @type {KeyboardEvent} */ e) => navigate(e, rowsIn(root))}>
        <${Head} rows=${rows} columns=${columns} stream=${stream} numberWidth=${numberWidth} minWidth=${minWidth} selection=${selection} />
        ${rows.map((m) => html`<${Row} key=${keyOf(m)} m=${m} columns=${columns} selection=${selection} current=${m === current} enter=${() => visit(keyOf(m))}
          open=${expanded.has(keyOf(m))} expand=${(/** @type {boolean} */ open) => setExpanded((/** @type {Set<string>} */ was) => withItems(was, [keyOf(m)], open))}>
          <${MessageDetails} m=${m} source=${source} delayed=${delayed} />
        <//>`)}
      </table></div>
      <small id="message-keys" class="minor">Keys: ↑ and ↓ (or k and j), Home and End move between rows. Enter or Space expands a row.${selection && " x selects it."}</small>`}
  </div>`;
}
