import { html } from "../lib/html.js";
import { put } from "../lib/api.js";
import { cluster, past } from "../lib/figures.js";
import { rate, compact, count, duration, bytes } from "../lib/format.js";
import { may } from "../lib/session.js";
import { ctl } from "../lib/shell.js";
import { Chart, TimeRange } from "../parts/chart.js";
import { ask } from "../parts/dialog.js";
import { Figure, Section, Node, Trouble } from "../parts/small.js";
import { NodeState } from "../parts/health.js";
import { StandbyPanel } from "../parts/standby.js";
import { Table } from "../parts/table.js";
import { Verdict } from "../parts/verdict.js";

const rename = (was) =>
  ask({
    title: "Rename the cluster", button: "Rename", fields: [{ name: "name", label: "Name", value: was, required: true, autofocus: true }],
    command: ({ name }) => ctl("set_cluster_name", name || "NAME"), action: (v) => put("cluster-name", v),
  });

export function Overview() {
  const { overview: o, nodes, at, errors = {} } = cluster.value;
  const objects = o?.object_totals || {};
  const lengths = o?.queue_totals || {}; // messages_backlog is missing while an older node is running
  const stats = o?.message_stats || {};
  return html`
    <h1>${o?.cluster_name || "Overview"} ${o && may.administer.value && html`<button type="button" class="quiet" onClick=${() => rename(o.cluster_name)}>Rename</button>`}</h1>
    <${Trouble} error=${errors.overview || errors.nodes} />
    <${Verdict} />
    ${o?.standby_role && may.monitor.value && html`<${StandbyPanel} />`}
    <div class="figures">
      <${Figure} name="Ready" value=${lengths.messages_backlog ?? lengths.messages_ready} note=${objects.streams > 0 && (lengths.messages_backlog === undefined ? "including streams" : "without streams")} href="#/queues?sort=messages_ready&down=1" />
      <${Figure} name="Unacked" value=${o?.queue_totals?.messages_unacknowledged} href="#/queues?sort=messages_unacknowledged&down=1" />
      <${Figure} name="Queues" value=${objects.queues && objects.queues - (objects.streams ?? 0)} href="#/queues" />
      <${Figure} name="Streams" value=${objects.streams} href="#/streams" />
      <${Figure} name="Connections" value=${objects.connections} href="#/connections" />
      <${Figure} name="Channels" value=${objects.channels} href="#/channels" />
      <${Figure} name="Consumers" value=${objects.consumers} href="#/consumers" />
      <${Figure} name="Exchanges" value=${objects.exchanges} href="#/exchanges" />
    </div>
    <${TimeRange} retention="global" />
    <div class="charts">
      <${Chart} title="Message rates" past=${past} now=${at} format=${rate}
        lines=${[["publish", "Publish", "--blue"], ["confirm", "Confirm", "--green"], ["deliver", "Deliver / get", "--orange"], ["ack", "Ack", "--violet"], ["redeliver", "Redelivered", "--red"]]} />
      <${Chart} title="Queued messages" past=${past} now=${at} format=${compact}
        lines=${[["ready", "Ready", "--orange"], ["unacked", "Unacked", "--blue"]]} />
    </div>
    ${nodes && html`<${Section} title="Nodes"><${NodeTable} nodes=${nodes} /><//>`}
    ${o?.listeners?.length > 0 && html`<${Section} title="Listeners"><${ListenerTable} listeners=${o.listeners} /><//>`}
    <${Section} title="Message totals since node startup">
      <${Table} caption="Totals" rows=${o && totals.filter(([key]) => stats[key] !== undefined)} columns=${[
        { name: "", show: ([, text]) => text },
        { name: "Total", number: true, show: ([key]) => count(stats[key]) },
        { name: "Current rate", number: true, show: ([key]) => rate(stats[key + "_details"]?.rate) },
      ]} empty="No messages have been published yet." />
    <//>`;
}

const totals = [
  ["publish", "Published"],
  ["confirm", "Confirmed"],
  ["deliver_get", "Delivered"],
  ["ack", "Acknowledged"],
  ["redeliver", "Redelivered"],
  ["return_unroutable", "Unroutable (returned)"],
  ["drop_unroutable", "Unroutable (dropped)"],
];

/**
 * Shows one row per protocol, with each node's ports.
 * @param {{listeners: {protocol: string, node: string, port: number}[]}} props
 */
const ListenerTable = ({ listeners }) => html`<${Table} caption="Listeners" rows=${[...new Set(listeners.map((l) => l.protocol))].sort()} columns=${[
  { name: "Protocol", show: (protocol) => protocol },
  { name: "Node and port", show: (protocol) => [...new Set(listeners.filter((l) => l.protocol === protocol).map((l) => `${l.node}:${l.port}`))].join(", ") },
]} />`;

const NodeTable = ({ nodes }) => html`<${Table} caption="Nodes" rows=${nodes} columns=${[
        { name: "Node", show: (n) => html`<${Node} name=${n.name} />` },
        { name: "State", show: (n) => html`<${NodeState} of=${n} />` },
        { name: "Uptime", number: true, show: (n) => (n.running ? duration(n.uptime) : "–") },
        { name: "Memory", number: true, show: (n) => (n.running ? bytes(n.mem_used) : "–") },
        { name: "Disk free", number: true, show: (n) => (n.running ? bytes(n.disk_free) : "–") },
      ]} />`;
