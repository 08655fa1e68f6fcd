// The state of the nodes and queue groups, as badges.
import { html } from "../lib/html.js";
import { cluster } from "../lib/figures.js";
import { Badge } from "./small.js";

/** @typedef {{name: string, running: boolean, being_drained?: boolean, mem_alarm?: boolean, disk_free_alarm?: boolean}} NodeInfo */

/**
 * A node that did not respond is down, unless its peers are still connected to it.
 * @param {NodeInfo} node
 * @returns {"running" | "slow" | "not responding" | "down"}
 */
export function stateOf(node) {
  const state = cluster.value.replication?.health?.node_states[node.name];
  if (state === "slow") return "slow";
  if (node.running) return "running";
  return state === "unknown" ? "not responding" : "down";
}

/**
 * @param {{of: NodeInfo}} props
 * @returns {unknown}
 */
export function NodeState({ of: node }) {
  const state = stateOf(node);
  if (state === "running" && node.being_drained) return html`<${Badge} is="warn">maintenance mode<//>`;
  return html`<${Badge} is=${{ running: "ok", slow: "warn", "not responding": "warn", down: "bad" }[state]}>${state}<//>`;
}

/**
 * The header's labels for the findings that are not about a node's state.
 * @type {Record<string, string[]>}
 */
const labels = {
  no_metadata_majority: ["bad", "No majority"],
  no_leader: ["bad", "Queues without a leader"],
  no_failure_tolerance: ["warn", "No failure tolerance"],
  clock_skew: ["warn", "Clock skew"],
};

/**
 * The header's indicator. It is green only if the cluster is known to be healthy.
 * @param {{nodes: NodeInfo[]}} props
 * @returns {unknown}
 */
export function ClusterState({ nodes }) {
  const { replication, errors = {} } = cluster.value;
  /** @type {{verdict: string, findings: {kind: string}[]} | undefined} */
  const health = errors.replication ? undefined : replication?.health;
  /** @param {NodeInfo[]} list */
  const names = (list) => list.map((n) => n.name).join(", ");
  const badges = [];
  for (const [look, state] of [["bad", "down"], ["warn", "slow"], ["warn", "not responding"]]) {
    const affected = nodes.filter((n) => stateOf(n) === state);
    if (affected.length) badges.push([look, `${names(affected)} ${state}`]);
  }
  const alarmed = nodes.filter((n) => n.mem_alarm || n.disk_free_alarm);
  const resources = [alarmed.some((n) => n.mem_alarm) && "Memory", alarmed.some((n) => n.disk_free_alarm) && "Disk"].filter(Boolean);
  if (alarmed.length) badges.push(["bad", `${resources.join(" / ")} alarm on ${names(alarmed)}`]);
  badges.push(...(health?.findings || []).map((f) => labels[f.kind]).filter(Boolean));
  if (!badges.length && !replication && !errors.replication) return null; // still loading
  if (!badges.length && health?.verdict === "healthy") {
    return html`<a href="#/nodes" role="status" class="state"><${Badge} is="ok">All nodes running<//></a>`;
  }
  if (!badges.length) badges.push(["warn", "Cluster state unknown"]);
  return html`<a href="#/stuck" role="status" class="state">${badges.map(([look, text]) => html`<${Badge} is=${look}>${text}<//>`)}</a>`;
}
