// Who changed what, and from where.
import { html } from "../lib/html.js";
import { adjust, route } from "../lib/route.js";
import { when } from "../lib/format.js";
import { Place } from "../parts/place.js";
import { Arguments } from "../parts/small.js";
import { Pages, Table, usePage } from "../parts/table.js";

/** What changed: of an import many changes may share a line. */
function Details({ of: { details, changes = [details] } }) {
  const all = changes.map((c) => html`<div><${Arguments} of=${Object.fromEntries(Object.entries(c).filter(([, v]) => v !== "null"))} /></div>`);
  return all.length > 1 ? html`<details><summary>${all.length} changes</summary>${all}</details>` : all;
}

export function Audit() {
  const { text } = route.value.query;
  const { data, error } = usePage("warren/audit", { text });
  return html`
    <h1>Audit log <${Place} /></h1>
    <p>This log lists recent changes to definitions, users and limits, and administrative actions on connections and messages. For older entries, or entries from before a restart, search the node logs for "audit".</p>
    <div class="tools"><input type="search" class="search" aria-label="Filter by text" placeholder="Filter by text" value=${text} onChange=${(e) => adjust({ text: e.target.value, page: "" })} /></div>
    <div class="listing"><${Table} rows=${data?.items} error=${error} caption="Changes" empty="No audit entries." columns=${[
      { name: "Time", show: (a) => html`<span class="line">${when(a.at)}</span>` }, { name: "User", show: (a) => a.who }, { name: "Source", show: (a) => a.from },
      { name: "Action", show: (a) => html`<code>${a.what}</code>` }, { name: "Details", show: (a) => html`<${Details} of=${a} />` }, { name: "Node", show: (a) => a.node },
    ]} /><${Pages} of=${data} /></div>`;
}
