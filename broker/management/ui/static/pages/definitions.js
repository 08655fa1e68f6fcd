import { html, useState } from "../lib/html.js";
import { get, path, request } from "../lib/api.js";
import { save, today } from "../lib/save.js";
import { ctl, given } from "../lib/shell.js";
import { destroy } from "../parts/dialog.js";
import { Place } from "../parts/place.js";
import { Command, Section, Trouble } from "../parts/small.js";
import { useVHosts } from "./queues.js";

const kinds = ["users", "vhosts", "permissions", "topic_permissions", "parameters", "policies", "queues", "exchanges", "bindings"];

const replaces = "The file overwrites existing users (including passwords), permissions and policies that have the same name. Existing queues, exchanges and bindings are not changed.";

/** Counts the entries of a definitions file, if the browser can parse it.
 * @param {string} text */
function contentsOf(text) {
  try {
    const content = JSON.parse(text);
    return kinds.filter((k) => content[k]?.length).map((k) => `${content[k].length} ${k.replace("_", " ")}`).join(", ") || "nothing to import";
  } catch {
    return "no preview is available because the file is not valid UTF-8 JSON";
  }
}

/** One list of an import report.
 * @param {{ title: string, notes?: { object: string, reason: string }[], count?: number }} props */
const Notes = ({ title, notes = [], count = 0 }) =>
  count > 0 && html`<${Section} title=${`${title} (${count})`}><ul>${notes.map((n) => html`<li>${n.object}: ${n.reason}</li>`)}</ul><//>`;

export function Definitions() {
  const [vhosts, unknown] = useVHosts();
  const [vhost, choose] = useState("");
  const [state, set] = useState({});
  const where = vhost ? path("definitions", vhost) : "definitions";
  const download = async () => {
    try {
      save(`warren-${vhost ? vhost.replace(/\W+/g, "_") : "all"}-${today()}.json`, "application/json", JSON.stringify(await get(where), null, 2));
      set({});
    } catch (error) {
      set({ error });
    }
  };
  const pick = async (e) => {
    const file = e.target.files[0];
    if (!file) return;
    // The node gets the file unchanged: it also reads UTF-16, and reports the position of a syntax error.
    const bytes = new Blob([await file.arrayBuffer()]);
    set({ file: file.name, bytes, contents: contentsOf(await bytes.text()) });
  };
  const upload = async () => {
    try {
      set({ done: state.file, report: await request("POST", where, state.bytes, { headers: { prefer: "return=representation" } }) });
    } catch (error) {
      if (!error.body?.failed) throw error;
      set({ error: new Error(`${state.file}: ${error.message.split("\n")[0]}.`), report: error.body });
    }
  };
  const load = () =>
    destroy({
      title: `Import ${state.file}`, name: state.file, what: replaces, button: "Import",
      command: ctl("import_definitions", ...given("--only-vhost", vhost), state.file),
      action: upload,
    });
  return html`
    <h1>Definitions <${Place} /></h1>
    <p>Definitions are users, virtual hosts, permissions, policies, queues, exchanges and bindings. They do not include messages. Warren uses RabbitMQ's file format, so you can move definitions in either direction.</p>
    <div class="tools"><label>Virtual host <select onChange=${(e) => choose(e.target.value)}>${["", ...vhosts].map((v) => html`<option value=${v} selected=${v === vhost}>${v || "All"}</option>`)}</select></label></div>
    <${Section} title="Export">
      <button type="button" class="main" onClick=${download}>Download</button>
      <${Command}>${ctl("export_definitions", ...given("--only-vhost", vhost), "definitions.json")}<//>
    <//>
    <${Section} title="Import">
      <p>Importing creates any objects that do not exist yet. ${replaces}</p>
      <input type="file" accept="application/json,.json" aria-label="Definitions file" onClick=${(e) => (e.target.value = "")} onChange=${pick} />
      ${state.bytes && html`<p>${state.file}: ${state.contents}</p>
        <button type="button" class="main" onClick=${load}>Import</button>`}
      ${state.done && html`<p role="status">Imported ${state.done}.</p>`}
      <${Command}>${ctl("import_definitions", ...given("--only-vhost", vhost), "definitions.json")}<//>
    <//>
    <${Trouble} error=${state.error || unknown} />
    <${Notes} title="Not imported" notes=${state.report?.failed} count=${state.report?.failed_count} />
    <${Notes} title="Skipped" notes=${state.report?.skipped} count=${state.report?.skipped_count} />
    <${Notes} title="Warnings" notes=${state.report?.warnings} count=${state.report?.warning_count} />`;
}
