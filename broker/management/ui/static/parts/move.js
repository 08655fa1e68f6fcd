// Moving a queue to another queue group, and the progress of that move.
import { html } from "../lib/html.js";
import { path, request } from "../lib/api.js";
import { cluster } from "../lib/figures.js";
import { bytes, percent } from "../lib/format.js";
import { may } from "../lib/session.js";
import { ctl, inVHost } from "../lib/shell.js";
import { ask } from "./dialog.js";
import { Badge, Meter } from "./small.js";

/** @typedef {Record<string, any>} Fields an object from the HTTP API, or the values of a form */

/** @param {Fields} q */
const movePath = (q) => path("warren", "queues", q.vhost, q.name, "move");

/**
 * The button that starts or cancels the move of a replicated queue.
 * @param {{ q: Fields, done: () => void }} props
 */
export function MoveButton({ q, done }) {
  /** @type {Fields[]} */
  const members = cluster.value.nodes || [];
  const nodes = members.filter((n) => n.running && !n.being_drained).map((n) => n.name);
  const move = () =>
    ask({
      title: `Move ${q.name}`, button: "Move",
      text: "The queue moves to a queue group that the node leads, and balancing leaves it there. Clients stay connected, and no other queue moves.",
      fields: [
        { name: "node", label: "Node", options: nodes, value: nodes.find((n) => n !== q.node) },
        { name: "separate", label: "Leave the current queue group", type: "checkbox", when: (/** @type {Fields} */ v) => v.node === q.node },
        { name: "replicas", label: "Replicas", type: "number", hint: "Leave empty to keep the count. With one replica, the queue is unavailable while its node is down, and its messages are lost with that node's disk." },
      ],
      command: (/** @type {Fields} */ v) => ctl("move_queue", ...inVHost(q.vhost), q.name, v.node, ...(v.separate ? [["--separate"]] : []), ...(v.replicas ? [["--replicas", v.replicas]] : [])),
      action: (/** @type {Fields} */ v) => request("PUT", movePath(q), { node: v.node, separate: v.separate, replicas: v.replicas ? Number(v.replicas) : undefined }).then(done),
    });
  const cancel = () =>
    ask({
      title: `Stop moving ${q.name}`, button: "Stop moving", text: "The queue stays in its queue group with all its messages.",
      command: ctl("move_queue", ...inVHost(q.vhost), q.name, ["--cancel"]), action: () => request("DELETE", movePath(q)).then(done),
    });
  if (!may.administer.value || !q.members) return null;
  return q.move?.state === "active"
    ? html`<button type="button" onClick=${cancel}>Stop moving</button>`
    : html`<button type="button" disabled=${!nodes.length} onClick=${move}>Relocate</button>`;
}

/**
 * The badge of an active move, for the heading of the queue's page.
 * @param {Fields} queue
 */
export const moveBadge = ({ move: m }) =>
  m?.state === "active" && html`<${Badge} is="warn" title=${`To queue group ${m.to_group}`}>moving${m.total_bytes > 0 && `: ${percent(m.copied_bytes / m.total_bytes)}`}<//>`;

/**
 * The rows of a queue's details about its group and its latest move.
 * @param {Fields} queue
 */
export const moveFacts = ({ group, pinned, move: m }) => [
  group && ["Queue group", pinned ? `${group} (pinned)` : group],
  m?.state === "active" && ["Moving", html`<div>To queue group ${m.to_group}: ${m.reason}</div>
    ${m.total_bytes > 0 && html`<${Meter} value=${m.copied_bytes} most=${m.total_bytes} text=${`${bytes(m.copied_bytes)} of ${bytes(m.total_bytes)}`} plain />`}`],
  m?.state === "failed" && ["Latest move", `Failed: ${m.failure}`],
  m?.state === "canceled" && ["Latest move", "Canceled"],
];
