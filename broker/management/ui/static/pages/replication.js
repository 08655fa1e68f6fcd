// Replication: groups of queues that share a log, the worst first.
import { html } from "../lib/html.js";
import { path, post, put } from "../lib/api.js";
import { cluster } from "../lib/figures.js";
import { useWatched } from "../lib/watch.js";
import { bytes, count } from "../lib/format.js";
import { may } from "../lib/session.js";
import { ctl, option } from "../lib/shell.js";
import { ask } from "../parts/dialog.js";
import { Transactions } from "../parts/transactions.js";
import { Place } from "../parts/place.js";
import { Age, Badge, Figure, Node, Section, Trouble } from "../parts/small.js";
import { Table } from "../parts/table.js";

const looks = { ok: "ok", lagging: "warn", "under-replicated": "warn", damaged: "bad", "no leader": "bad", unknown: "warn" };

const heirs = (g) => g.replicas.filter((r) => r.voter && r.node !== g.leader).map((r) => r.node);

const transfer = (g, reload) =>
  ask({
    title: `Transfer leadership of queue group ${g.id}`,
    text: "The selected node leads this queue group until the next rebalance. To keep leaders balanced, the current leader takes over another group from the selected node. Clients see a pause of a few milliseconds.",
    fields: [{ name: "node", label: "Node", options: heirs(g) }],
    button: "Transfer",
    command: ({ node }) => ctl("transfer_leadership", ...option("--group"), g.id, node),
    action: async ({ node }) => (await put(path("warren", "groups", g.id, "leader"), { node }), reload()),
  });

/** Why a group cannot be led by whom it should be now; nothing when it can. */
function obstacle(g) {
  const node = cluster.value.nodes?.find((n) => n.name === g.preferred);
  const replica = g.replicas.find((r) => r.node === g.preferred);
  if (!node?.running) return "is down";
  if (node.being_drained) return "is in maintenance mode";
  if (node.disk_free_alarm) return "has a disk alarm";
  return replica?.voter ? "" : "is catching up";
}

/** How many groups each node leads, if the groups in moving are led by whom they should be. */
function shares(groups, moving = []) {
  const leads = new Map();
  for (const g of groups) for (const r of g.replicas) leads.set(r.node, leads.get(r.node) || 0);
  for (const g of groups) {
    const leader = moving.includes(g) ? g.preferred : g.leader;
    if (leader) leads.set(leader, (leads.get(leader) || 0) + 1);
  }
  return leads;
}

const rebalance = (groups, reload) => {
  const astray = groups.filter((g) => g.preferred && g.leader !== g.preferred);
  const moving = astray.filter((g) => !obstacle(g));
  const chosen = groups.filter((g) => g.chosen);
  const [now, then] = [shares(groups), shares(groups, moving)];
  ask({
    title: "Rebalance queue leaders",
    text: "This spreads queue leaders evenly across the nodes. Whole queue groups change their leader first. If the counts are still uneven, single queues move to other groups with their messages, which can take minutes. Keep this page open until the rebalance ends."
      + (astray.length ? " The following groups also move back to their preferred node." : ""),
    body: html`
      ${astray.length > 0 && html`<${Table} caption="Planned transfers" rows=${astray} columns=${[
        { name: "Group", number: true, show: (g) => g.id }, { name: "Queues", key: "queues", number: true },
        { name: "From", show: (g) => g.leader || "no leader" }, { name: "To", key: "preferred" },
        { name: "", show: (g) => obstacle(g) && html`<${Badge} is="warn">waiting: ${g.preferred} ${obstacle(g)}<//>` },
      ]} />`}
      ${chosen.length > 0 && html`<p>${chosen.length === 1 ? `The leader of group ${chosen[0].id} was set manually` : `The leaders of ${chosen.length} groups were set manually`}. Rebalancing clears manual choices, so leadership may move.</p>`}
      <p>Groups led by each node: ${[...now].sort().map(([node, n]) => `${node}: ${n}${then.get(node) === n ? "" : ` → ${then.get(node)}`}`).join(" · ")}</p>`,
    button: "Rebalance",
    command: ctl("rebalance", "all"),
    action: async () => {
      let report;
      do {
        report = await post("warren/rebalance", {});
        reload();
      } while (report.pending.some((p) => p.split && p.target)); // a failed move has no target
      if (!report.complete) throw new Error(`The rebalance has not finished. ${report.pending.map((p) => `Group ${p.group}: ${p.reason}.`).join(" ")}`);
    },
  });
};

/** How far a follower is behind its leader: in one line, so that nothing moves while it changes. */
const Lag = ({ of: r, known }) =>
  html`${r.unresponsive ? html`<${Badge} is="warn">not responding<//> ` : !r.alive ? html`<${Badge} is="bad">down<//> ` : r.damaged ? html`<${Badge} is="warn">resynchronizing<//> ` : !r.voter && html`<${Badge} is="warn">catching up<//> `}${r.behind ? html`${count(r.behind)} ${r.behind === 1 ? "entry" : "entries"}, ${r.behind_bytes > 0 && `${bytes(r.behind_bytes)}, `}<${Age} of=${r.behind_since} />` : html`<span class="empty">${known ? "none" : "unknown"}</span>`}`;

/** When a follower answered its leader last. */
const Contact = ({ of: r, known }) => html`<span class="empty">${r.last_contact ? html`<${Age} of=${r.last_contact} /> ago` : known && r.alive ? "now" : "unknown"}</span>`;

/** Wraps a cell whose value only the group's leader knows. */
const fromLeader = (show) => (g) => (g.leader ? show(g) : html`<span class="empty">unknown</span>`);

const followers = (g) => g.replicas.filter((r) => r.node !== g.leader);

export function Replication() {
  const { data: groups, error, reload } = useWatched("warren/groups");
  const list = groups || [];
  const bad = list.filter((g) => g.state !== "ok");
  return html`
    <h1>Replication <${Place} /></h1>
    <${Trouble} error=${error} />
    <div class="figures">
      <${Figure} name="Queue groups" value=${groups ? list.length : "–"} />
      <${Figure} name="Unhealthy" value=${groups ? bad.length : "–"} is=${bad.length ? "bad" : ""} />
      ${[...shares(list)].sort().map(([node, n]) => html`<${Figure} name=${`Led by ${node}`} value=${n} />`)}
    </div>
    <${Section} title="Queue groups" aside=${may.administer.value && html`<button type="button" disabled=${!groups} onClick=${() => rebalance(list, reload)}>Rebalance</button>`}>
      <p>A queue group is a set of queues that share one replicated Raft log. A few seconds after a node rejoins, leadership moves back to it automatically.</p>
      <${Table} rows=${groups} caption="Queue groups" columns=${[
        { name: "Group", number: true, show: (g) => g.id },
        { name: "State", show: (g) => html`<${Badge} is=${looks[g.state]}>${g.state === "damaged" ? "corrupt" : g.state}<//>` },
        { name: "Leader", show: (g) => html`${!g.leader && g.state === "unknown" ? "unknown" : html`<${Node} name=${g.leader} />`}${g.leader !== g.preferred && g.preferred && html`<small>preferred: ${g.preferred}</small>`}${g.chosen && html`<small>set manually</small>`}${g.leader_since > 0 && html`<small class="line">for <${Age} of=${g.leader_since} /></small>`}` },
        { name: html`Followers<br />(last contact)`, show: (g) => followers(g).map((r) => html`<div class="line"><${Node} name=${r.node} /> <${Contact} of=${r} known=${!!g.leader} /></div>`) },
        { name: "Replication lag", show: (g) => html`<div class="lag">${followers(g).map((r) => html`<div class="line"><${Lag} of=${r} known=${!!g.leader} /></div>`)}</div>` },
        { name: "Queues", key: "queues", number: true },
        { name: "Term", number: true, show: fromLeader((g) => count(g.term)) },
        { name: html`Elections<br />(last hour)`, number: true, show: (g) => count(g.elections_last_hour) },
        { name: html`Last index<br />(log size)`, number: true, show: fromLeader((g) => html`${count(g.last)}<small>${bytes(g.log_bytes)}</small>`) },
        { name: "Snapshot", number: true, show: (g) => (g.snapshot ? html`${bytes(g.snapshot_bytes)}<small>${g.snapshot_at ? html`<${Age} of=${g.snapshot_at} /> old` : "before restart"}</small>` : "–") },
        ...(may.administer.value ? [{ name: "", show: (g) => g.leader && heirs(g).length > 0 && html`<button type="button" title="Transfer leadership to another node" onClick=${() => transfer(g, reload)}>Transfer</button>` }] : []),
      ]} />
    <//>
    <${Transactions} />`;
}
