// The cluster: which nodes there are, how they are, and who sees whom.
import { html } from "../lib/html.js";
import { usePast } from "../lib/past.js";
import { useWatched } from "../lib/watch.js";
import { path, put, del } from "../lib/api.js";
import { link, go, route } from "../lib/route.js";
import { bytes, duration, count, percent } from "../lib/format.js";
import { may } from "../lib/session.js";
import { ctl, option } from "../lib/shell.js";
import { MemoryBudget } from "../parts/budget.js";
import { Chart, TimeRange } from "../parts/chart.js";
import { ask, destroy } from "../parts/dialog.js";
import { Place } from "../parts/place.js";
import { Badge, Facts, Meter, Section, Trouble } from "../parts/small.js";
import { Log } from "../parts/log.js";
import { removeNode } from "../parts/removal.js";
import { Table } from "../parts/table.js";
import { NodeState, healthOf } from "../parts/health.js";
import { Tolerance } from "../parts/tolerance.js";

export function Nodes() {
  const { data: nodes, error } = useWatched("nodes");
  const { data: cluster, error: unknown } = useWatched("warren/cluster");
  const seen = new Map((cluster?.nodes || []).map((n) => [n.name, n]));
  return html`
    <h1>Cluster <${Place} /></h1>
    <${Trouble} error=${error || unknown} />
    ${cluster?.failure_tolerance && html`<${Tolerance} of=${cluster.failure_tolerance} />`}
    <div class="cards">${[...(nodes || [])].sort((a, b) => !unwell(a) - !unwell(b)).map((n) => html`<${Card} key=${n.name} node=${n} more=${seen.get(n.name)} />`)}</div>
    ${cluster?.sight && html`<${Section} title="Node connectivity"><p>Each row shows which other nodes a node can reach, and the round-trip time.</p><${Sight} sight=${cluster.sight} trips=${cluster.round_trips} /><//>`}`;
}

const state = (n) => html`<${NodeState} of=${n} />`;

/** Whether a node needs somebody: such ones come first. */
const unwell = (n) => !n.running || n.mem_alarm || n.disk_free_alarm || n.being_drained || ["degraded", "unreachable"].includes(healthOf(n)?.state);

/** Says why a node does not serve clients, or not fully.
 * @param {{of: {name: string, running: boolean}}} props */
const Reason = ({ of: n }) => healthOf(n)?.reason && html`<p class="reason">${healthOf(n).reason}</p>`;

/** How much of its processors a node uses. */
const busy = (n) => `${percent((n.cpu_time_details?.rate || 0) / 1000 / n.processors)} of ${n.processors} ${n.processors === 1 ? "core" : "cores"}`;

/** A bar of the used disk space. Nodes that are down or run an older version do not report disk_total. */
function diskUsage(n) {
  if (!n.running || !n.disk_total) return "–";
  const used = Math.max(0, n.disk_total - n.disk_free);
  return html`<${Meter} value=${used} most=${n.disk_total} bad=${n.disk_free_alarm} text=${`${bytes(used)} of ${bytes(n.disk_total)}`} />`;
}

function Card({ node: n, more = {} }) {
  return html`<article class="card ${!n.running ? "down" : unwell(n) ? "degraded" : healthOf(n)?.state === "serving" ? "" : "unknown"}">
    <header><h2><a href=${"#/nodes/" + encodeURIComponent(n.name)}>${n.name}</a></h2>${state(n)}
      ${n.mem_alarm && html`<${Badge} is="bad">memory alarm<//>`}${n.disk_free_alarm && html`<${Badge} is="bad">disk alarm<//>`}</header>
    <${Reason} of=${n} />
    <${Facts} of=${[
      ["Zone", more.zone || "none"],
      ["Version", n.version],
      ["Uptime", n.running ? duration(n.uptime) : "–"],
      ["Leader of", more.leads === undefined || !n.running ? "–" : `${more.leads} of ${more.groups} queue groups`],
      ["CPU", n.running ? busy(n) : "–"],
      ["Memory", n.running ? html`<${Meter} value=${n.mem_used} most=${n.mem_limit} bad=${n.mem_alarm} text=${`${bytes(n.mem_used)} of ${bytes(n.mem_limit)}`} />` : "–"],
      ["Disk used", diskUsage(n)],
      ["Disk free", n.running ? `${bytes(n.disk_free)} (alarm below ${bytes(n.disk_free_limit)})` : "–"],
      ["fsync (p99)", more.fsync_p99 === undefined || !n.running ? "–" : duration(more.fsync_p99)],
    ]} />
  </article>`;
}

/** A matrix: a row is what one node says of the others, and how long they take to answer it. Who does not answer says nothing. */
const Sight = ({ sight, trips }) => {
  const names = Object.keys(Object.assign({}, sight, ...Object.values(sight))).sort();
  return html`<${Table} caption="Node connectivity" rows=${names} columns=${[
    { name: "From", show: (from) => html`<b>${from}</b>` },
    ...names.map((to) => ({ name: to, show: (from) => (from === to ? "" : !sight[from] ? "–" : sight[from][to] ? html`<${Badge} is="ok">reachable<//> <small>${duration(trips?.[from]?.[to])}</small>` : html`<${Badge} is="bad">unreachable<//>`) })),
  ]} />`;
};

export function OneNode({ name: [name] }) {
  const past = usePast(path("nodes", name), { memory: "mem_used", work: "cpu_time" });
  const { data: n, at, error, reload } = useWatched(path("nodes", name));
  const { data: memory, error: unknown } = useWatched(path("nodes", name, "memory"));
  if (!n) return html`<h1>${name} <${Place} /></h1><${Trouble} error=${error} />`;
  past.add(at, n);
  if (!n.running) return html`<${Gone} node=${n} error=${error} />`;
  const tab = may.administer.value && route.value.query.tab === "log" ? "log" : "";
  const maintenance = path("warren", "nodes", name, "maintenance");
  const drain = () =>
    destroy({
      title: `Drain ${name}`, name, what: "This puts the node into maintenance mode. It closes its client connections and transfers leadership to other nodes. It keeps its data, and its replicas still vote.", button: "Drain",
      command: ctl("drain", ...option("--node", name)), action: async () => (await put(maintenance), reload()),
    });
  const revive = () =>
    ask({
      title: `Revive ${name}`, text: "This takes the node out of maintenance mode. It accepts client connections and can lead queues again.", button: "Revive",
      command: ctl("revive", ...option("--node", name)), action: async () => (await del(maintenance), reload()),
    });
  return html`
    <h1>${name} ${state(n)} <${Place} /></h1>
    <${Trouble} error=${error || unknown} />
    <${Reason} of=${n} />
    ${may.administer.value && html`<div class="tools">
      <nav class="tabs" aria-label="Views">${[["", "Overview"], ["log", "Log"]].map(([key, text]) => html`<a href=${link(["nodes", name], { tab: key })} aria-current=${key === tab ? "page" : undefined}>${text}</a>`)}</nav>
      <span class="grow" />
      ${n.being_drained ? html`<button type="button" onClick=${revive}>Revive</button>` : html`<button type="button" class="danger" data-standby="allowed" onClick=${drain}>Drain</button>`}</div>`}
    ${tab ? html`<${Log} node=${name} />` : html`<${Standing} node=${n} memory=${memory} past=${past} at=${at} />`}`;
}

/** A node that does not answer, which may come back or not. */
function Gone({ node: { name, ...n }, error }) {
  const forget = () =>
    destroy({
      title: `Remove ${name} from the cluster`, name, what: "Removal is permanent: the node can rejoin only with an empty data directory. Its replicas are re-created on other nodes. Once started, the removal continues even if you close this dialog.", button: "Remove",
      command: ctl("remove_node", name), action: async (_, say) => (await removeNode(name, say), go(["nodes"])),
    });
  return html`
    <h1>${name} ${state({ name, ...n })} <${Place} /></h1>
    <${Trouble} error=${error} />
    <${Reason} of=${{ name, ...n }} />
    <p>This node is not responding. When it returns, it catches up automatically.</p>
    ${may.administer.value && html`<div class="tools"><button type="button" class="danger" data-standby="allowed" onClick=${forget}>Remove from cluster</button></div>`}`;
}

const Standing = ({ node: n, memory, past, at }) => html`
    <${TimeRange} retention="global" />
    <div class="charts">
      <${Chart} title="Memory" past=${past} now=${at} format=${bytes} lines=${[["memory", "Used", "--blue"]]} />
      <${Chart} title="CPU" past=${past} now=${at} format=${(ms = 0) => percent(ms / 1000 / n.processors)} lines=${[["work", "Used", "--orange"]]} />
    </div>
    <${Section} title="Details">
      <${Facts} of=${[
        ["Version", n.version], ["Uptime", duration(n.uptime)], ["Data directory", n.data_dir], ["OS process ID", n.os_pid], ["CPU", busy(n)],
        ["Memory", `${bytes(n.mem_used)} of ${bytes(n.mem_limit)}`], ["Disk used", diskUsage(n)], ["Disk free", `${bytes(n.disk_free)} (alarm below ${bytes(n.disk_free_limit)})`],
        ["File descriptors", `${count(n.fd_used)} of ${count(n.fd_total)}`], ["Connections", count(n.connections)],
      ]} />
    <//>
    <${Section} title="Listeners">
      <${Table} rows=${n.listeners} caption="Listeners" columns=${[{ name: "Protocol", key: "protocol" }, { name: "Address", key: "ip_address" }, { name: "Port", number: true, show: (l) => l.port }]} />
    <//>
    ${n.memory_budget && html`<${MemoryBudget} of=${n.memory_budget} />`}
    ${memory?.memory && html`<${Section} title="Memory breakdown"><${Breakdown} memory=${memory.memory} /><//>`}`;

const Breakdown = ({ memory }) => {
  const total = memory.total?.rss || memory.total || 0;
  const parts = Object.entries(memory).filter(([, v]) => typeof v === "number" && v > 0).sort((a, b) => b[1] - a[1]);
  return html`<${Table} caption="Memory" rows=${parts} columns=${[
    { name: "Category", show: ([k]) => k.replaceAll("_", " ") },
    { name: "Size", number: true, show: ([, v]) => bytes(v) },
    { name: "Share", number: true, show: ([, v]) => percent(v / total) },
  ]} />`;
};
