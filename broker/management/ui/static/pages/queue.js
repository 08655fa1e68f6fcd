// One queue: what is in it, where it is, and what can be done with it.
import { html } from "../lib/html.js";
import { path, query, request } from "../lib/api.js";
import { cluster } from "../lib/figures.js";
import { may } from "../lib/session.js";
import { ctl, inVHost } from "../lib/shell.js";
import { link, go, route } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";
import { compact, count, duration, percent, rate, bytes, when } from "../lib/format.js";
import { usePast } from "../lib/past.js";
import { featuresOf } from "../lib/features.js";
import { Chart, TimeRange } from "../parts/chart.js";
import { bind, unbind } from "../parts/binding.js";
import { ask, destroy } from "../parts/dialog.js";
import { Place } from "../parts/place.js";
import { Age, Arguments, Badge, Facts, Figure, Meter, Node, Redirect, Section, Trouble } from "../parts/small.js";
import { DeadLetters } from "../parts/deadletters.js";
import { deduplicationFacts } from "../parts/deduplication.js";
import { FairBacklogs, unackedLimitFacts } from "../parts/jobs.js";
import { Ledger } from "../parts/ledger.js";
import { Paged, Table, usePage } from "../parts/table.js";
import { Messages } from "../parts/messages.js";
import { MoveButton, moveBadge, moveFacts } from "../parts/move.js";
import { publish } from "../parts/publish.js";
import { PauseButton } from "../parts/pause.js";
import { FindingsBadge, QueueFindings } from "../parts/queuestate.js";
import { Scheduled } from "../parts/scheduled.js";
import { consumerColumns, publisherColumns } from "./clients.js";
import { purgeQueues, removeQueues, queueState, queueType, oldestAt } from "./queues.js";

const tabs = { "": "Overview", messages: "Messages", "dead-letters": "Dead letters", scheduled: "Scheduled", settings: "Settings", replicas: "Replicas", bindings: "Bindings" };

const lines = { ready: "messages_ready", unacked: "messages_unacknowledged", letters: "messages_dlx", delayed: "messages_delayed", in: "publish", out: "deliver_get", ack: "ack", again: "redeliver" };

// All but the consumers, who may be thousands.
const columns = "name,vhost,type,durable,auto_delete,exclusive,arguments,effective_settings,deduplication,deduplication_ids,messages_deduplicated,ledger,missing_dead_letter_exchange,node,members,online,group,pinned,move,state,policy,operator_policy,idle_since,consumers,message_bytes,message_bytes_ready,message_stats," +
  "oldest_ready_at,oldest_unacknowledged_at,consumer_capacity,commit_latency,message_returns,publishers,messages_by_priority,next_delayed_at,messages_scheduled,group_key,group_keys_owned,messages_waiting_for_key," +
  "max_unacked,unacked_limit_reached,fair_key,fair_keys,messages_unscanned,fair_backlogs," + ["messages", "messages_ready", "messages_unacknowledged", "messages_dlx", "messages_delayed"].map((c) => `${c},${c}_details`);

export function OneQueue({ name: [vhost, name] }) {
  const past = usePast(path("queues", vhost, name), lines);
  const { data: q, at, error, reload } = useWatched(path("queues", vhost, name) + query({ columns }));
  if (!q) return html`<h1>${name} <${Place} /></h1><${Trouble} error=${error} />`;
  if (q.type === "stream") return html`<${Redirect} to=${link(["streams", vhost, name], route.value.query)} />`;
  past.add(at, q);
  const tab = route.value.query.tab || "";
  const View = { "": Overview, messages: Messages, "dead-letters": DeadLetters, scheduled: Scheduled, settings: Settings, replicas: Replicas, bindings: Bindings }[tab] || Overview;
  return html`
    <h1>${name} ${queueState(q)} ${moveBadge(q)} <${FindingsBadge} q=${q} /> <${Place} /></h1>
    <${Trouble} error=${error} />
    <div class="tools">
      <nav class="tabs" aria-label="Views">${Object.entries(tabs).filter(([key]) => key !== "replicas" || q.members).map(([key, text]) => html`<a href=${link(["queues", vhost, name], { tab: key })} aria-current=${key === tab ? "page" : undefined}>${text}</a>`)}</nav>
      <span class="grow" />
      <button type="button" onClick=${() => publish(vhost, "", name, reload)}>Publish</button>
      <${PauseButton} q=${q} done=${reload} />
      <${MoveButton} q=${q} done=${reload} />
      <button type="button" class="danger" onClick=${() => purgeQueues([q], reload)}>Purge</button>
      <button type="button" class="danger" onClick=${() => removeQueues([q], () => go(["queues"]))}>Delete queue</button>
    </div>
    <${View} q=${q} vhost=${vhost} name=${name} past=${past} at=${at} reload=${reload} />`;
}

function Overview({ q, vhost, name, past, at }) {
  const consumers = usePage(path("warren", "queues", vhost, name, "consumers"));
  const publishers = usePage(path("warren", "queues", vhost, name, "publishers"), {}, "publishers_");
  const delayed = q.messages_delayed !== undefined;
  const messages = (state) => link(["queues", vhost, name], { tab: "messages", state });
  return html`
  <${QueueFindings} q=${q} />
  <div class="figures">
    <${Figure} name="Ready" value=${q.messages_ready} move=${q.messages_ready_details?.rate} />
    <${Figure} name="Unacked" value=${q.messages_unacknowledged} href=${messages("unacknowledged")} move=${q.messages_unacknowledged_details?.rate} />
    ${delayed && html`<${Figure} name="Delayed" value=${q.messages_delayed} move=${q.messages_delayed_details.rate} />`}
    ${q.messages_scheduled > 0 && html`<${Figure} name="Scheduled" value=${q.messages_scheduled} href=${link(["queues", vhost, name], { tab: "scheduled" })} />`}
    <${Figure} name="Dead letters pending" title="Dead-lettered messages that this queue holds until their target queues confirm them" value=${q.messages_dlx} href=${messages("dead_lettered")} move=${q.messages_dlx_details?.rate} is=${q.messages_dlx > 0 ? "warn" : ""} />
    <${Figure} name="Oldest message" value=${html`<${Age} of=${oldestAt(q)} />`} />
    <${Figure} name="Consumers" value=${q.consumers} note=${q.consumers > 0 && `capacity ${percent(q.consumer_capacity)}`} is=${q.consumers || !q.messages_ready ? "" : "warn"} />
    <${Figure} name="Size" value=${bytes(q.message_bytes)} />
  </div>
  <${TimeRange} retention="basic" />
  <div class="charts">
    <${Chart} key=${delayed} title="Queued messages" past=${past} now=${at} format=${compact}
      lines=${[["ready", "Ready", "--orange"], ["unacked", "Unacked", "--blue"], ...(delayed ? [["delayed", "Delayed", "--violet"]] : []), ["letters", "Dead letters pending", "--red"]]} />
    <${Chart} title="Message rates" past=${past} now=${at} format=${rate} lines=${[["in", "Publish", "--blue"], ["out", "Deliver / get", "--orange"], ["ack", "Ack", "--violet"], ["again", "Redelivered", "--red"]]} />
  </div>
  ${q.fair_key && html`<${FairBacklogs} q=${q} />`}
  <${Section} title="Consumers"><${Paged} list=${consumers} by="tag or connection" caption="Consumers" columns=${consumerColumns.slice(1)} empty="This queue has no consumers." /><//>
  <${Section} title="Publishers">
    <${Paged} list=${publishers} at="publishers_" by="publisher" caption="Publishers" columns=${publisherColumns}
      empty=${q.publishers ? "The publishers belong to other users, or their node does not list them." : "No open connection has published to this queue."} />
  <//>
  <${Ledger} of=${q.ledger} missingExchange=${q.missing_dead_letter_exchange} />
  <${Section} title="Details">
    <${Facts} of=${[
      ["Type", queueType(q)], ["Virtual host", q.vhost], ["Leader", html`<${Node} name=${q.node} />`],
      ...moveFacts(q),
      ["Features", featuresOf(q).map(({ title }) => html`<div>${title}</div>`).concat(q.durable ? [] : html`<div>Transient</div>`)],
      ...deduplicationFacts(q), ...unackedLimitFacts(q),
      ["Policy", q.policy], ["Operator policy", q.operator_policy], ["Idle since", when(q.idle_since)],
      q.members && ["Commit latency", duration(q.commit_latency)], ["Publishing channels", count(q.publishers)],
      q.messages_by_priority && ["Ready by priority", Object.entries(q.messages_by_priority).map(([priority, n]) => `${priority}: ${count(n)}`).join(", ")],
      q.group_key && ["Keys owned by consumers", count(q.group_keys_owned)], q.group_key && ["Messages waiting for their key", count(q.messages_waiting_for_key)],
      q.next_delayed_at && ["Next delayed retry", when(q.next_delayed_at)],
    ]} />
  <//>
  ${q.message_returns && html`<${Returns} of=${q.message_returns} />`}`;
}

/** How often messages came back: one that does so again and again harms its consumers. */
function Returns({ of: classes }) {
  const all = classes.reduce((sum, c) => sum + c.messages, 0);
  const name = ({ at_most: most }, i) => {
    const least = i && classes[i - 1].at_most + 1;
    return most === 0 ? "Never" : most === 1 ? "Once" : most ? `${least} to ${most} times` : `${least} times or more`;
  };
  return html`<${Section} title="Messages by requeue count">
    <p>Counted over the first ${count(all)} ${all === 1 ? "message" : "messages"} in the queue. Requeued messages keep their position, so they are usually near the head.</p>
    <${Facts} of=${classes.map((c, i) => [name(c, i), html`<${Meter} value=${c.messages} most=${all} text=${count(c.messages)} plain />`])} />
  <//>`;
}

/** The queue's effective and ignored settings, with their sources. */
export function Settings({ q, vhost, name }) {
  const { data, error } = useWatched(path("warren", "queues", vhost, name, "explain"));
  const ignored = data?.settings.filter((s) => s.ignored) ?? [];
  const shown = [
    { name: "Setting", show: (s) => html`<code>${s.key}</code>` }, { name: "Value", show: (s) => html`${typeof s.value === "string" ? s.value : JSON.stringify(s.value)}${s.warning && html`<div class="reason">${s.warning}</div>`}` },
    { name: "Source", show: (s) => html`${s.source}${s.policy && html` <code>${s.policy}</code>`}${s.overruled && html`<small>overrides ${Object.entries(s.overruled).map(([who, v]) => `${v} (${who})`).join(", ")}</small>`}` },
  ];
  return html`
    <${Section} title="Effective settings">
      <${Trouble} error=${error} />
      <${Table} rows=${data?.settings.filter((s) => !s.ignored)} caption="Settings" empty="No arguments or policies apply to this queue." columns=${shown} />
    <//>
    ${ignored.length > 0 && html`<${Section} title="Ignored settings">
      <${Table} rows=${ignored} caption="Ignored settings" columns=${[...shown, { name: "Reason", show: (s) => html`<span class="wrap">${s.ignored}</span>` }]} />
    <//>`}
    <${Section} title="Declared arguments"><${Arguments} of=${q.arguments} /><//>`;
}

export function Replicas({ q, vhost, name, allowed }) {
  const { data, error, reload } = useWatched(path("queues", "quorum", vhost, name, "status"));
  const end = data?.find((r) => r["Raft State"] === "leader")?.["Last Log Index"] || 0; // each says it at its own moment
  const known = (v, show = count) => (typeof v === "number" ? show(v) : "–"); // a node that is down says nothing
  const change = (method, what, node) => request(method, path("queues", "quorum", vhost, name, "replicas", what), { node }).then(reload);
  const others = (cluster.value.nodes || []).filter((n) => n.running && !n.being_drained && !data?.some((r) => r["Node Name"] === n.name)).map((n) => n.name);
  const irreplaceable = !others.length && data?.length <= allowed?.min_replicas;
  const add = () =>
    ask({
      title: `Add a replica of ${name}`, text: "This adds a replica for every queue in the same queue group. The replica becomes a voter after it catches up.", button: "Add",
      fields: [{ name: "node", label: "Node", options: others }],
      command: ({ node }) => ctl("add_member", ...inVHost(vhost), name, node), action: ({ node }) => change("POST", "add", node),
    });
  const remove = (node) =>
    destroy({
      title: `Remove the replica on ${node}`, name: node, button: "Remove",
      what: "This removes the replica for every queue in the same queue group. If the group would be left with too few replicas, a replacement is first added on another node.",
      command: ctl("delete_member", ...inVHost(vhost), name, node), action: () => change("DELETE", "delete", node),
    });
  return html`<${Section} title="Replicas" aside=${may.administer.value && html`<button type="button" data-standby="allowed" disabled=${!others.length} onClick=${add}>Add a replica</button>`}>
    <p>This queue shares a Raft log with the other queues in its queue group.${may.monitor.value && html` <a href="#/replication">View all queue groups</a>.`}</p>
    ${may.administer.value && irreplaceable && html`<p>No replica can be removed, because no other node is available to replace it.</p>`}
    <${Trouble} error=${error} />
    <${Table} rows=${data} caption="Replicas" columns=${[
      { name: "Node", show: (r) => html`<${Node} name=${r["Node Name"]} />` },
      { name: "State", show: (r) => html`<${Badge} is=${/leader|follower/.test(r["Raft State"]) ? "ok" : "bad"}>${r["Raft State"]}<//>` },
      { name: "Membership", key: "Membership" },
      { name: "Last written", number: true, show: (r) => known(r["Last Written"]) },
      { name: "Lag (entries)", number: true, show: (r) => known(r["Last Log Index"], (last) => count(Math.max(0, end - last))) },
      { name: "Last applied", number: true, show: (r) => count(r["Last Applied"]) },
      { name: "Snapshot index", number: true, show: (r) => count(r["Snapshot Index"]) },
      { name: "Term", key: "Term", number: true },
      ...(may.administer.value && !irreplaceable ? [{ name: "", show: (r) => html`<button type="button" class="danger" data-standby="allowed" onClick=${() => remove(r["Node Name"])}>Remove</button>` }] : []),
    ]} />
  <//>`;
}

export function Bindings({ vhost, name, allowed = { bind: true } }) {
  const mayUnbind = (b) => allowed.bind && !allowed.unbind_refused?.some((x) => x.source === b.source && x.routing_key === b.routing_key);
  const list = usePage(path("queues", vhost, name, "bindings"));
  return html`<${Section} title="Bindings" aside=${allowed.bind && html`<button type="button" onClick=${() => bind(vhost, { destination: name, kind: "q" }, list.reload)}>Bind</button>`}>
    <${Paged} list=${list} by="source or routing key" caption="Bindings" columns=${[
      { name: "From exchange", show: (b) => html`<a href=${link(["exchanges", vhost, b.source || "amq.default"])}>${b.source || "(default)"}</a>` },
      { name: "Routing key", show: (b) => html`<code>${b.routing_key || "(empty)"}</code>` },
      { name: "Arguments", show: (b) => html`<${Arguments} of=${b.arguments} />` },
      { name: "", show: (b) => b.source && mayUnbind(b) && html`<button type="button" class="danger" onClick=${() => unbind(b, b.source, list.reload)}>Unbind</button>` },
    ]} />
  <//>`;
}
