// Why is it stuck? What usually holds messages up, looked for at once.
import { html } from "../lib/html.js";
import { link } from "../lib/route.js";
import { unavailable } from "../lib/diagnosis.js";
import { cluster } from "../lib/figures.js";
import { connected } from "../lib/live.js";
import { useWatched } from "../lib/watch.js";
import { count, rate } from "../lib/format.js";
import { Place } from "../parts/place.js";
import { Age, Badge, Node, Section, Trouble } from "../parts/small.js";
import { Report } from "../parts/findings.js";
import { Table } from "../parts/table.js";
import { client } from "./clients.js";
import { oldestAt } from "./queues.js";

const most = 100; // of each kind that the node tells, the worst first

const lists = ["blocked", "leaderless", "unacknowledged", "unconsumed", "paused", "undelivered", "waiting_for_memory", "unroutable", "transactional"];

const queue = { name: "Queue", show: (q) => html`<a href=${link(["queues", q.vhost, q.name])}>${q.name}</a>` };
const ready = { name: "Ready", key: "messages_ready", number: true };
const unacked = { name: "Unacked", key: "messages_unacknowledged", number: true };
const consumers = { name: "Consumers", key: "consumers", number: true };
const callers = [{ name: "Connection", show: (c) => client(c.connection) }, { name: "User", show: (c) => c.connection.user }];
const oldest = { name: "Oldest", number: true, show: (q) => html`<${Age} of=${oldestAt(q)} />` };

export function Stuck() {
  const { data, error } = useWatched("warren/stuck");
  const nodes = cluster.value.nodes || [];
  const short = nodes.filter((n) => n.mem_alarm || n.disk_free_alarm);
  return html`
    <h1>Why is it stuck? <${Place} /></h1>
    <${Trouble} error=${error} />
    ${data && html`
      <${Report} of=${data.verdict === "healthy" && (error || !connected.value) ? unavailable("The last report was healthy, but it is out of date.") : data} />
      ${(data.turnover > 0 || lists.some((name) => data[name]?.length)) && html`
        <h2 class="subheading">Right now</h2>
        <p>These lists cover the last 5 seconds. An entry is normal on a busy cluster, unless the report above has a finding for it.</p>`}
      <${Observation} title="Blocked publishers" count=${data.blocked.length}
        why=${html`${short.map((n) => html`<${Node} name=${n.name} /> has a ${n.mem_alarm ? "memory" : "disk"} alarm. `)} A publisher is blocked while its queue's leader is on a node with a memory or disk alarm. The finding for the alarm says how to clear it. Flow control also slows publishers when a queue has no leader or its leader is overloaded. If the reason names a quota, raise that limit of the virtual host or user, or consume messages to free stored bytes.`}>
        <${Table} rows=${data.blocked} columns=${[
          { name: "Connection", show: client }, { name: "User", key: "user" },
          { name: "Node", show: (c) => html`<${Node} name=${c.node} />` }, { name: "Reason", show: (c) => html`<${Badge} is="bad">${c.blocked_reason || (c.state === "flow" ? "flow control" : c.state)}<//>` },
        ]} />
      <//>
      <${Observation} title="Queues without a leader" count=${data.leaderless.length}
        why="These queues cannot accept or deliver messages until a majority of their replicas is online. Start the offline nodes.">
        <${Table} rows=${data.leaderless} columns=${[queue, { name: "Replicas", show: (q) => q.members.map((node) => html`<div class="line"><${Node} name=${node} />${!q.online.includes(node) && html` <${Badge} is="bad">offline<//>`}</div>`) }]} />
      <//>
      <${Observation} title="Consumers that do not acknowledge" count=${data.unacknowledged.length}
        why="These queues have unacked messages but no recent acknowledgements. Their consumers may be slow or hung, or may never send acknowledgements.">
        <${Table} rows=${data.unacknowledged} columns=${[queue, unacked, ready, consumers, oldest]} />
      <//>
      <${Observation} title="Queues without consumers" count=${data.unconsumed.length}
        why="These queues have messages but no consumers. Check that the consumer application is running and uses the correct queue name.">
        <${Table} rows=${data.unconsumed} columns=${[queue, ready, oldest]} />
      <//>
      <${Observation} title="Paused queues" count=${data.paused.length}
        why="An operator has paused deliveries from these queues. Open a queue to resume it.">
        <${Table} rows=${data.paused} columns=${[queue, ready, consumers, oldest]} />
      <//>
      <${Observation} title="Stalled deliveries" count=${data.undelivered.length}
        why="These queues have ready messages and consumers, but are not delivering. Usually the consumers have reached their prefetch limit. With single active consumer, only the active consumer receives messages. Messages also wait if no consumer's filter selects them, if their message group is busy, or if the consumer's node or the queue's leader is short of memory.">
        <${Table} rows=${data.undelivered} columns=${[queue, ready, unacked, consumers]} />
      <//>
      ${data.waiting_for_memory && html`<${Observation} title="Consumers that wait for memory" count=${data.waiting_for_memory.length}
        why="The next message for these consumers does not fit in their node's memory budget. Usually other clients hold that memory, because they have stopped reading or have too many unacked messages. Look for their queues under “Consumers that do not acknowledge”. Disconnect those clients, set a prefetch limit, or add memory.">
        <${Table} rows=${data.waiting_for_memory} columns=${[
          { name: "Queue", show: (c) => queue.show(c.queue) }, { name: "Consumer tag", show: (c) => c.consumer_tag || "(basic.get)" },
          { name: "Connection", show: (c) => client({ name: c.channel_details.connection_name }) },
          { name: "Node", show: (c) => html`<${Node} name=${c.channel_details.node} />` },
        ]} />
      <//>`}
      <${Observation} title="Unroutable messages" count=${data.unroutable.length}
        why="These connections publish messages that match no binding. Check the exchange and the routing key.">
        <${Table} rows=${data.unroutable} columns=${[
          ...callers,
          { name: "Returned", number: true, show: (c) => rate(c.returned) },
          { name: "Dropped", number: true, show: (c) => rate(c.dropped) },
        ]} />
      <//>
      <${Observation} title="Transactional channels" count=${data.transactional.length}
        why="On these channels, publishes and acknowledgements take effect only on commit, and the client waits for every commit. Publisher confirms are faster if you do not need atomicity.">
        <${Table} rows=${data.transactional} columns=${[
          ...callers,
          { name: "Uncommitted messages", key: "messages_uncommitted", number: true },
          { name: "Uncommitted acks", key: "acks_uncommitted", number: true },
        ]} />
      <//>
      <${Observation} title="Connection churn" count=${data.turnover && (data.newcomers.length || 1)}
        why=${`Clients are opening and closing connections at a rate of ${rate(data.turnover)}. Each new connection must authenticate, so use long-lived connections instead.`}>
        <${Table} rows=${data.newcomers} empty="None of these connections is open right now. See the node logs to identify the clients." columns=${[
          { name: "User", key: "user" }, { name: "Client address", key: "peer_host" }, { name: "Client-provided name", show: (c) => c.user_provided_name || "–" },
          { name: "Open connections under 1 minute old", key: "connections", number: true },
        ]} />
      <//>`}`;
}

const Observation = ({ title, count: n, why, children }) =>
  n > 0 && html`<${Section} title=${title} aside=${html`<${Badge}>${n >= most ? `${most} or more` : n}<//>`}><p>${why}</p>${children}<//>`;
