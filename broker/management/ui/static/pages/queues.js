import { html } from "../lib/html.js";
import { del, path, create } from "../lib/api.js";
import { go, link, route, adjust } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";
import { featuresOf } from "../lib/features.js";
import { count, rate } from "../lib/format.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { ask, destroyAll } from "../parts/dialog.js";
import { Place, whereabouts } from "../parts/place.js";
import { QueueState, UncheckedNote } from "../parts/queuestate.js";
import { bodyWith, membersOf } from "../parts/members.js";
import { SettingsField } from "../parts/settings.js";
import { Age, Badge, Node, Trouble } from "../parts/small.js";
import { Listing } from "../parts/table.js";

const sum = (rows, figure) => count(rows.reduce((n, q) => n + (q[figure] || 0), 0));
const scheduledToo = (rows) => (rows.some((q) => q.messages_scheduled > 0) ? ` Scheduled messages are deleted too (currently ${sum(rows, "messages_scheduled")}).` : "");
const located = (rows) => whereabouts(rows.length > 1 ? "The queues are" : `The ${rows[0].type === "stream" ? "stream" : "queue"} is`, rows);

export const removeQueues = (rows, done) =>
  destroyAll(rows, {
    kind: "queues", verb: "Delete", what: `${located(rows)} This also deletes all messages in the ${rows.length > 1 ? "queues" : rows[0].type === "stream" ? "stream" : "queue"} (currently ${sum(rows, "messages")}).${scheduledToo(rows)}` +
      (rows[0].super_streams ? ` The super stream ${rows[0].super_streams.join(", ")} loses this partition, which changes how its clients route messages.` : ""),
    command: (q) => ctl("delete_queue", ...inVHost(q.vhost), q.name), action: (q) => del(path("queues", q.vhost, q.name)),
  }, done);

export const purgeQueues = (rows, done) =>
  destroyAll(rows, {
    kind: "queues", verb: "Purge", what: `${located(rows)} This deletes all ready messages (currently ${sum(rows, "messages_ready")}).${scheduledToo(rows)} Unacked messages are not affected.`,
    command: (q) => ctl("purge_queue", ...inVHost(q.vhost), q.name), action: (q) => del(path("queues", q.vhost, q.name, "contents")),
  }, done);

/** How long a new queue or exchange lives, and the command's options for it. */
export const life = [
  { name: "durable", label: "Durable (survives a restart)", type: "checkbox", value: true },
  { name: "auto_delete", label: "Auto-delete (deleted when no longer in use)", type: "checkbox" },
];
export const living = (v) => [...(v.durable ? [] : option("--transient")), ...(v.auto_delete ? option("--auto-delete") : [])];

export const addQueue = (vhosts, done) =>
  ask({
    title: "Add a queue",
    fields: [
      { name: "vhost", label: "Virtual host", options: vhosts },
      { name: "name", label: "Name", required: true, autofocus: true },
      { name: "type", label: "Type", options: [["quorum", "Quorum (replicated)"], ["classic", "Classic (replicated if durable)"], ["stream", "Stream (replayable log)"]] },
      ...life,
      { name: "arguments", label: "Arguments", component: SettingsField, scope: (v) => ({ place: "argument", kinds: [v.type], without: "queue-type" }) },
    ],
    button: "Add",
    command: (v) => ctl("declare_queue", ...inVHost(v.vhost), ...option("--type", v.type), ...living(v), ...given("--arguments", v.arguments), v.name || "NAME"),
    action: async ({ durable, auto_delete, ...v }) => {
      const args = [...membersOf(v.arguments).filter(([key]) => key !== "x-queue-type"), ["x-queue-type", JSON.stringify(v.type)]];
      await create(path("queues", v.vhost, v.name), bodyWith({ durable, auto_delete }, "arguments", args));
      v.type === "stream" ? go(["streams", v.vhost, v.name]) : done?.();
    },
  });

/** The vhosts that the user may use, to choose one from, and what went wrong if they are not known. */
export function useVHosts() {
  const { data, error } = useWatched("vhosts?columns=name");
  return [(data || []).map((v) => v.name), error];
}

export function VHostChoice({ vhosts }) {
  const chosen = route.value.query.vhost || "";
  return html`<label>Virtual host <select onChange=${(e) => adjust({ vhost: e.target.value, page: "" })}>
    ${["", ...vhosts].map((v) => html`<option value=${v} selected=${v === chosen}>${v || "All"}</option>`)}</select></label>`;
}

/** When the oldest message was published, Infinity if there is none: that of a consumer counts, too. */
export const oldestAt = (q) => Math.min(q.oldest_ready_at || Infinity, q.oldest_unacknowledged_at || Infinity);

/** What clients call the queue, and how many copies there are: a classic one that is durable has as many as others. */
export const queueType = (q) => html`${q.type}${q.members?.length > 1 && html` <${Badge} title=${`Replicas on ${q.members.join(", ")}`}>×${q.members.length}<//>`}`;

export const queueState = (q) => html`<${QueueState} q=${q} />`;

/** A queue without message counts has no leader that responded, so its rates are unknown. */
const rateOf = (q, name) => rate(q.message_stats?.[name + "_details"]?.rate ?? (q.messages_ready === undefined ? undefined : 0));

export function Queues() {
  const [vhosts, unknown] = useVHosts();
  const vhost = route.value.query.vhost;
  return html`
    <h1>Queues <${Place} /></h1>
    <${Trouble} error=${unknown} />
    <${Listing} source=${vhost ? path("queues", vhost) : "queues/detailed"} id=${(q) => q.vhost + "\n" + q.name} empty="No queues." stacked dense="queues" parameters=${{ exclude_streams: true, effective_settings: true }}
      aside=${(reload) => html`<${VHostChoice} vhosts=${vhosts} /><button type="button" class="main" disabled=${!vhosts.length} onClick=${() => addQueue(vhosts, reload)}>Add a queue</button>`}
      actions=${[{ name: "Purge", danger: true, run: purgeQueues }, { name: "Delete", danger: true, run: removeQueues }]}
      columns=${[
        { name: "Name", key: "name", show: (q) => html`<a href=${link(["queues", q.vhost, q.name])} title=${q.name}>${q.name}</a>` },
        ...(vhosts.length > 1 ? [{ name: "Virtual host", key: "vhost", show: (q) => html`<span title=${q.vhost}>${q.vhost}</span>` }] : []),
        { name: "Type", key: "type", minor: true, show: (q) => html`<span class="line">${queueType(q)}</span>` },
        { name: "Features", show: (q) => html`<span class="features" title=${featuresOf(q).map((f) => f.title).join("\n")}>${featuresOf(q).map(({ label, title }) => html`<abbr class="badge" title=${title}>${label}</abbr> `)}</span>` },
        { name: "State", key: "state", show: (q) => html`<${QueueState} q=${q} brief />` },
        { name: "Leader", key: "node", optional: true, show: (q) => html`<${Node} name=${q.node} />` },
        { name: "Policy", key: "policy", optional: true, show: (q) => q.policy || "–" },
        { name: "Consumers", key: "consumers", number: true },
        { name: "Ready", key: "messages_ready", number: true, show: (q) => html`${count(q.messages_ready)}${q.messages_scheduled > 0 && html`<small>+${count(q.messages_scheduled)} scheduled</small>`}` },
        { name: "Unacked", key: "messages_unacknowledged", number: true },
        { name: "Oldest", key: "oldest_message_at", number: true, ascending: true, show: (q) => html`<${Age} of=${oldestAt(q)} />` },
        { name: "Incoming", key: "message_stats.publish_details.rate", number: true, show: (q) => rateOf(q, "publish") },
        { name: "Deliver", key: "message_stats.deliver_get_details.rate", number: true, show: (q) => rateOf(q, "deliver_get") },
        { name: "Ack", key: "message_stats.ack_details.rate", number: true, show: (q) => rateOf(q, "ack") },
      ]} />
    <${UncheckedNote} />`;
}
