// Why is it stuck? What usually holds messages up, looked for at once.
import { html } from "../lib/html.js";
import { link } from "../lib/route.js";
import { cluster } from "../lib/figures.js";
import { useWatched } from "../lib/watch.js";
import { count, rate } from "../lib/format.js";
import { Age, Badge, Node, Section, Trouble } from "../parts/small.js";
import { Table } from "../parts/table.js";
import { client } from "./clients.js";
import { oldestAt } from "./queues.js";

const most = 100; // of each kind that the node tells, the worst first

const queue = { name: "Queue", show: (q) => html`<a href=${link(["queues", q.vhost, q.name])}>${q.name}</a>` };
const ready = { name: "Ready", number: true, show: (q) => count(q.messages_ready) };
const unacked = { name: "Unacknowledged", number: true, show: (q) => count(q.messages_unacknowledged) };
const consumers = { name: "Consumers", number: true, show: (q) => count(q.consumers) };
const callers = [{ name: "Connection", show: (c) => client(c.connection) }, { name: "User", show: (c) => c.connection.user }];
const oldest = { name: "Oldest", number: true, show: (q) => html`<${Age} of=${oldestAt(q)} />` };

export function Stuck() {
  const { data, error } = useWatched("warren/stuck");
  const nodes = cluster.value.nodes || [];
  const short = nodes.filter((n) => n.mem_alarm || n.disk_free_alarm);
  return html`
    <h1>Why is it stuck?</h1>
    <${Trouble} error=${error} />
    ${data && html`
      <${Finding} title="Publishers that wait" count=${data.blocked.length} fine="No publisher is held back."
        why=${html`${short.map((n) => html`<${Node} name=${n.name} /> is short of ${n.mem_alarm ? "memory" : "disk"}. `)} Publishers to queues that a short node leads wait until there is room: consume or purge, or give it more. So do publishers to a queue whose leader does not keep up, or that has none.`}>
        <${Table} rows=${data.blocked} columns=${[
          { name: "Connection", show: client }, { name: "User", show: (c) => c.user },
          { name: "Node", show: (c) => html`<${Node} name=${c.node} />` }, { name: "Why", show: (c) => html`<${Badge} is="bad">${c.blocked_reason || (c.state === "flow" ? "its queue's leader does not keep up" : c.state)}<//>` },
        ]} />
      <//>
      <${Finding} title="Queues without a leader" count=${data.leaderless.length} fine="Every queue has a leader."
        why="They take and deliver nothing until most of their replicas are there: start the nodes that are missing.">
        <${Table} rows=${data.leaderless} columns=${[queue, { name: "Replicas", show: (q) => q.members.map((node) => html`<div class="line"><${Node} name=${node} />${!q.online.includes(node) && html` <${Badge} is="bad">missing<//>`}</div>`) }]} />
      <//>
      <${Finding} title="Consumers that do not acknowledge" count=${data.unacknowledged.length} fine="All consumers answer."
        why="They hold messages and have acknowledged none for a while: they are at work on them, hang, or forget to acknowledge.">
        <${Table} rows=${data.unacknowledged} columns=${[queue, unacked, ready, consumers, oldest]} />
      <//>
      <${Finding} title="Messages that nobody consumes" count=${data.unconsumed.length} fine="Every queue with messages has a consumer."
        why="Is the consumer's process running, and does it know the queue's name?">
        <${Table} rows=${data.unconsumed} columns=${[queue, ready, oldest]} />
      <//>
      <${Finding} title="Consumers that are given nothing" count=${data.undelivered.length} fine="What is ready is being delivered."
        why="Messages are ready and none is delivered: the consumers hold as many as their prefetch allows, or another one is the queue's single active consumer.">
        <${Table} rows=${data.undelivered} columns=${[queue, ready, unacked, consumers]} />
      <//>
      <${Finding} title="Messages that go nowhere" count=${data.unroutable.length} fine="Every message that is published finds a queue."
        why="No queue is bound for their exchange and routing key.">
        <${Table} rows=${data.unroutable} columns=${[
          ...callers,
          { name: "Returned", number: true, show: (c) => rate(c.returned) },
          { name: "Dropped", number: true, show: (c) => rate(c.dropped) },
        ]} />
      <//>
      <${Finding} title="Channels with transactions" count=${data.transactional.length} fine="No channel has transactions."
        why="What they publish and acknowledge counts only once they commit it, and they wait for that each time. Publisher confirms do not.">
        <${Table} rows=${data.transactional} columns=${[
          ...callers,
          { name: "Published, not committed", number: true, show: (c) => count(c.messages_uncommitted) },
          { name: "Acknowledged, not committed", number: true, show: (c) => count(c.acks_uncommitted) },
        ]} />
      <//>
      <${Finding} title="Clients that come and go" count=${data.turnover && (data.newcomers.length || 1)} fine="Clients keep their connections."
        why=${`Connections are opened and closed again, ${rate(data.turnover)}: each costs a login. A process can keep one for all that it does.`}>
        <${Table} rows=${data.newcomers} empty="None of them is open now: the nodes' logs have their names." columns=${[
          { name: "User", show: (c) => c.user }, { name: "From", show: (c) => c.peer_host }, { name: "Calls itself", show: (c) => c.user_provided_name || "–" },
          { name: "Open, and new in the last minute", number: true, show: (c) => count(c.connections) },
        ]} />
      <//>`}`;
}

const Finding = ({ title, count: n, fine, why, children }) =>
  html`<${Section} title=${title} aside=${n ? html`<${Badge} is="warn">${n >= most ? `${most} or more` : n}<//>` : html`<${Badge} is="ok">none<//>`}>${n ? html`<p>${why}</p>${children}` : html`<p class="empty">${fine}</p>`}<//>`;
