import { html } from "../lib/html.js";
import { path, create, put, del } from "../lib/api.js";
import { link } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { ask, destroy } from "../parts/dialog.js";
import { Limits, limitSaver, quotas } from "../parts/limits.js";
import { Place } from "../parts/place.js";
import { Trouble } from "../parts/small.js";
import { Listing } from "../parts/table.js";

const types = [["", "Not set"], "quorum", "classic", "stream"];

const change = (v, done) => {
  const type = v?.default_queue_type && v.default_queue_type !== "undefined" ? v.default_queue_type : "";
  const said = v ? option : given; // an empty one takes away what there was
  /** The API reports an unset type as classic, so sending it back would override the node's default.
   * @param {{type: string}} f */
  const newType = (f) => (f.type === type ? "" : f.type);
  ask({
    title: v ? `Edit ${v.name}` : "Add a virtual host",
    text: !v && "If your user is stored in this cluster, it gets full permissions in the new virtual host.",
    fields: [
      ...(v ? [] : [{ name: "name", label: "Name", required: true, autofocus: true }]),
      { name: "description", label: "Description", value: v?.description ?? "" },
      { name: "tags", label: "Tags", value: (v?.tags || []).join(", ") },
      { name: "type", label: "Default queue type", options: type ? types.slice(1) : types, value: type }, // there is no way back
    ],
    command: (f) => ctl(v ? "update_vhost_metadata" : "add_vhost", v?.name ?? (f.name || "NAME"), ...said("--description", f.description), ...said("--tags", f.tags), ...given("--default-queue-type", newType(f))),
    action: async (f) => (await (v ? put : create)(path("vhosts", v?.name ?? f.name), { description: f.description, tags: f.tags, ...(newType(f) ? { default_queue_type: f.type } : {}) }), done()),
  });
};

export function VHosts() {
  const { data: limits, error: unknown, reload: limitsAgain } = useWatched("vhost-limits");
  const limitsOf = (name) => (limits || []).find((l) => l.vhost === name)?.value || {};
  const limit = (name) =>
    ask({
      title: `Limits for ${name}`,
      fields: [["max-connections", "Max connections"], ["max-queues", "Max queues"], ...quotas].map(([key, label]) => ({ name: key, label, type: "number", value: limitsOf(name)[key] ?? "", hint: "Leave empty for no limit" })),
      command: (v) => ctl("set_vhost_limits", ...inVHost(name), JSON.stringify(Object.fromEntries(Object.entries(v).filter(([, n]) => n !== "").map(([k, n]) => [k, Number(n)])))),
      action: limitSaver(path("vhost-limits", name), limitsOf(name), limitsAgain),
    });
  return html`
    <h1>Virtual hosts <${Place} /></h1>
    <${Trouble} error=${unknown} />
    <${Listing} source="vhosts" id=${(v) => v.name} aside=${(reload) => html`<button type="button" class="main" onClick=${() => change(null, reload)}>Add a virtual host</button>`} columns=${[
      { name: "Name", key: "name", show: (v) => html`<a href=${link(["queues"], { vhost: v.name })}>${v.name}</a>${v.description && html`<small>${v.description}</small>`}` },
      { name: "Messages", key: "messages", number: true },
      { name: "Default queue type", key: "default_queue_type", show: (v) => (v.default_queue_type && v.default_queue_type !== "undefined" ? v.default_queue_type : "not set") },
      { name: "Limits", show: (v) => html`<${Limits} of=${limits?.find((l) => l.vhost === v.name)} />` },
      { name: "", show: (v, reload) => html`<button type="button" onClick=${() => change(v, reload)}>Edit</button> <button type="button" disabled=${!limits} onClick=${() => limit(v.name)}>Limits</button> <button type="button" class="danger" onClick=${() =>
        destroy({ title: `Delete ${v.name}`, name: v.name, what: "This deletes all queues, messages, exchanges, policies and permissions in the virtual host, and closes its connections.", command: ctl("delete_vhost", v.name), action: async () => (await del(path("vhosts", v.name)), reload()) })}>Delete</button>` },
    ]} />`;
}
