// Lists. The broker sorts, searches and cuts them into pages, so a list of a
// hundred thousand queues costs as much as one of ten. What a list shows is in the
// page's address.
import { html, useState, useEffect, useRef } from "../lib/html.js";
import { route, adjust } from "../lib/route.js";
import { query } from "../lib/api.js";
import { saveList } from "../lib/save.js";
import { useWatched } from "../lib/watch.js";
import { useChosenColumns } from "./columns.js";
import { Trouble, Empty } from "./small.js";
import { count } from "../lib/format.js";

const sizes = [25, 50, 100, 500];

/** What a column is: of numbers, or of minor interest, so that it is not shown where there is little room. */
const kind = (c) => [c.number && "number", c.minor && "minor"].filter(Boolean).join(" ");

/** Without show, a column displays the row's field named key. */
const cell = (c, row, reload) => (c.show ? c.show(row, reload) : c.number ? count(row[c.key]) : row[c.key]);

/**
 * columns: [{name, key: "what the broker sorts by", show: (row) => cell, number: true, minor: true, ascending: true (the first click sorts upward)}]
 * actions: [{name, run: (rows) => ...}] on the rows that are ticked, which need id(row).
 * parameters: further query parameters of the source.
 * stacked: on a phone, show each row as a card instead of scrolling sideways.
 * dense: the name of a list with one line per row and a choice of columns. On a phone, its controls are behind one button.
 */
export function Listing({ source, columns: all, id, actions = [], empty = "No items.", aside, by = "name", stacked, dense, parameters }) {
  const [columns, chooser] = useChosenColumns(dense, all);
  const [open, setOpen] = useState(false);
  const q = route.value.query;
  const asked = { ...parameters, ...sought(), sort: q.sort, sort_reverse: q.down && "true" };
  const { data, error, reload } = usePage(source, asked);
  const [unsaved, saved] = useState();
  const [ticked, tick] = useState(new Set());
  useEffect(() => tick(new Set()), [source, q.page, q.name, q.sort]);
  const rows = data?.items || [];
  const chosen = rows.filter((r) => id && ticked.has(id(r)));
  const sort = ({ key, number, ascending }) => adjust({ sort: key, down: (q.sort === key ? !q.down : number && !ascending) ? "1" : "", page: "" }); // the most first
  return html`<div class="listing ${stacked ? "stacked" : ""} ${dense ? "dense" : ""} ${open ? "open" : ""}">
    <div class="tools">
      <${Search} by=${by} />
      ${actions.map((a) => html`<button type="button" disabled=${!chosen.length} class=${a.danger ? "danger" : ""} onClick=${() => a.run(chosen, reload)}>${a.name}${chosen.length ? ` (${chosen.length})` : ""}</button>`)}
      <span class="grow" />
      ${dense && html`<button type="button" class="options" aria-expanded=${open} onClick=${() => setOpen(!open)}><span class="wide">Columns</span><span class="narrow">Options</span></button>`}
      ${aside?.(reload)}
    </div>
    ${open && chooser}
    <${Trouble} error=${error || unsaved} />
    <div class="scroll" tabindex="0" role="region" aria-label="List">
      <table>
        <thead><tr>
          ${actions.length > 0 && html`<th class="tick"><input type="checkbox" aria-label="Select all on this page" checked=${rows.length > 0 && chosen.length === rows.length} onChange=${(e) => tick(new Set(e.target.checked ? rows.map(id) : []))} /></th>`}
          ${columns.map((c) => html`<th key=${c.name} class=${kind(c)} aria-sort=${q.sort === c.key && c.key ? (q.down ? "descending" : "ascending") : undefined}>
            ${c.key ? html`<button type="button" class="sort" onClick=${() => sort(c)}>${c.name}<span aria-hidden="true">${q.sort === c.key ? (q.down ? "▾" : "▴") : ""}</span></button>` : c.name}</th>`)}
        </tr></thead>
        <tbody>
          ${rows.map((r) => html`<tr key=${id ? id(r) : undefined}>
            ${actions.length > 0 && html`<td class="tick"><input type="checkbox" aria-label="Select ${id(r)}" checked=${ticked.has(id(r))} onChange=${(e) => tick((was) => { const s = new Set(was); e.target.checked ? s.add(id(r)) : s.delete(id(r)); return s; })} /></td>`}
            ${columns.map((c) => html`<td key=${c.name} class=${kind(c)} data-label=${c.name}>${cell(c, r, reload)}</td>`)}
          </tr>`)}
        </tbody>
      </table>
    </div>
    ${data && !rows.length && html`<${Empty}>${q.name ? nothing(by) : empty}<//>`}
    <${Pages} of=${data} />
    ${rows.length > 0 && html`<div class="files">Export as ${["csv", "json"].map((as) => html`<button type="button" class="quiet" onClick=${() => saveList(source, asked, all.map((c) => c.key).filter(Boolean), as).then(() => saved(), saved)}>${as.toUpperCase()}</button>`)}</div>`}
  </div>`;
}

/** What is looked for in a list, as the address has it. */
const sought = (at = "") => {
  const { [at + "name"]: name, [at + "regex"]: regex } = route.value.query;
  return { name, use_regex: regex && "true" };
};

/** The page of a list that the address names, as it changes: {data, error, reload}. A second list on a page has words of its own there, which begin with at. */
export function usePage(source, asked = {}, at = "") {
  const { [at + "page"]: turned, size } = route.value.query;
  const page = Number(turned) || 1;
  const watched = useWatched(source && source + query({ ...sought(at), ...asked, page, page_size: Number(size) || 50 }));
  useEffect(() => {
    if (watched.error?.status === 400 && page > 1) adjust({ [at + "page"]: 1 }); // the list has become shorter
  }, [watched.error]);
  return watched;
}

/** A list of usePage's on the page of what it belongs to. A long one can be searched; children stand between the search and the table. */
export const Paged = ({ list: { data, error }, by, at, empty, children, ...table }) => html`
  ${(data?.total_count > sizes[0] || sought(at).name) && html`<div class="tools"><${Search} by=${by} at=${at} /></div>`}
  ${children}
  <${Table} ...${table} rows=${data?.items} error=${error} empty=${data?.total_count ? nothing(by) : empty} />
  <${Pages} of=${data} at=${at} />`;

const nothing = (by) => `No matching ${by}.`;

/** How many there are of a list that usePage looks at, and the way to its other pages; nothing for a short one. */
export const Pages = ({ of: p, at = "" }) => p?.total_count > sizes[0] && html`<nav class="pages" aria-label="Pagination">
  <span>${count(p.filtered_count)}${p.filtered_count !== p.total_count ? ` of ${count(p.total_count)}` : ""}</span>
  <button type="button" disabled=${p.page <= 1} onClick=${() => adjust({ [at + "page"]: p.page - 1 })}>Previous</button>
  <span>Page ${p.page} of ${Math.max(1, p.page_count)}</span>
  <button type="button" disabled=${p.page >= p.page_count} onClick=${() => adjust({ [at + "page"]: p.page + 1 })}>Next</button>
  <label>Rows <select onChange=${(e) => adjust({ size: e.target.value, [at + "page"]: "" })}>${sizes.map((s) => html`<option selected=${s === p.page_size}>${s}</option>`)}</select></label>
</nav>`;

/** Searches while one types, but not at each letter. */
function Search({ by, at = "" }) {
  const { name = "", use_regex: regex } = sought(at);
  const [text, set] = useState(name);
  const own = useRef(name); // what the address has from here
  useEffect(() => {
    if (name !== own.current) set((own.current = name)); // a link has brought another one
  }, [name]);
  useEffect(() => {
    if (text === name) return;
    const here = location.hash.split("?")[0];
    const timer = setTimeout(() => {
      if (location.hash.split("?")[0] !== here) return; // who has gone on is not brought back
      own.current = text;
      adjust({ [at + "name"]: text, [at + "page"]: "" });
    }, 250);
    return () => clearTimeout(timer);
  }, [text]);
  return html`<input type="search" class="search" placeholder="Search by ${by}" aria-label="Search by ${by}" value=${text} onInput=${(e) => set(e.target.value)} />
    <label class="inline"><input type="checkbox" checked=${!!regex} onChange=${(e) => adjust({ [at + "regex"]: e.target.checked ? "1" : "" })} /> Regex</label>`;
}

/** A list that is there as a whole. Without rows nothing is known yet, or error says why: only an empty list is empty. */
export function Table({ rows, error, columns, empty = "None.", caption }) {
  if (!rows?.length) return html`<${Trouble} error=${error} />${rows && html`<${Empty}>${empty}<//>`}`;
  return html`<${Trouble} error=${error} /><div class="scroll" tabindex="0" role="region" aria-label=${caption || "Table"}><table>
    <thead><tr>${columns.map((c) => html`<th class=${kind(c)}>${c.name}</th>`)}</tr></thead>
    <tbody>${rows.map((r) => html`<tr>${columns.map((c) => html`<td class=${kind(c)} data-label=${c.name}>${cell(c, r)}</td>`)}</tr>`)}</tbody>
  </table></div>`;
}
