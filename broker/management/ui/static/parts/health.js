// The state of the nodes and queue groups, as badges.
import { html } from "../lib/html.js";
import { cluster } from "../lib/figures.js";
import { connected } from "../lib/live.js";
import { Badge } from "./small.js";

/** @typedef {{name: string, running: boolean, being_drained?: boolean, mem_alarm?: boolean, disk_free_alarm?: boolean, standby_lag_alarm?: boolean}} NodeInfo */

/**
 * A node that did not respond is down, unless its peers have a sign that it runs.
 * @param {NodeInfo} node
 * @returns {"running" | "slow" | "not responding" | "unreachable" | "down"}
 */
export function stateOf(node) {
  const state = cluster.value.replication?.health?.node_states[node.name];
  if (state === "slow" || state === "unreachable") return state;
  if (node.running) return "running";
  return state === "unknown" ? "not responding" : "down";
}

/**
 * The health model's view of a node. It is undefined while that is unavailable.
 * @param {NodeInfo} node
 * @returns {{state?: string, reason?: string} | undefined}
 */
export function healthOf(node) {
  const { replication, errors = {} } = cluster.value;
  if (errors.replication || !connected.value) return undefined;
  return [...(replication?.nodes ?? []), ...(replication?.absent_nodes ?? [])].find((/** @type {{name: string}} */ n) => n.name === node.name);
}

/**
 * A node's badge. It is green only if the node is known to serve clients.
 * @param {{of: NodeInfo}} props
 * @returns {unknown}
 */
export function NodeState({ of: node }) {
  const [state, health] = [stateOf(node), healthOf(node)];
  /** @param {string} look @param {string} text */
  const badge = (look, text) => html`<${Badge} is=${look} title=${health?.reason || undefined}>${text}<//>`;
  if (state !== "running") return badge(state === "down" || state === "unreachable" ? "bad" : "warn", state);
  if (node.being_drained) return badge("warn", "maintenance mode");
  if (health?.state === "degraded") return badge("warn", "degraded");
  return badge(health?.state === "serving" ? "ok" : "", "running");
}

/**
 * The header's labels for the findings that are not about a node's state.
 * @type {Record<string, string[]>}
 */
const labels = {
  no_metadata_majority: ["bad", "No majority"],
  data_directory_missing: ["bad", "Data directory missing"],
  no_leader: ["bad", "Queues without a leader"],
  no_failure_tolerance: ["warn", "No failure tolerance"],
  broken_link: ["bad", "Nodes cannot connect"],
  secret_mismatch: ["bad", "Cluster secrets differ"],
  address_gone: ["bad", "Node address changed"],
  degraded_link: ["warn", "Network fault"],
  cpu_throttled: ["warn", "CPU throttled"],
  open_files: ["warn", "Open file limit reached"],
  clock_skew: ["warn", "Clock skew"],
  standby_not_following: ["warn", "Standby not following"],
  standby_unhealthy: ["warn", "Standby unhealthy"],
  max_lag_suspended: ["warn", "Maximum lag suspended"],
  former_standby_promoted: ["bad", "Former standby promoted"],
  stream_messages_unavailable: ["bad", "Stream messages unavailable"],
  log_messages_unavailable: ["bad", "Messages unavailable"],
  stream_files_set_aside: ["warn", "Stream files set aside"],
};

/**
 * The header's indicator. It is green only if the cluster is known to be healthy.
 * @param {{nodes: NodeInfo[]}} props
 * @returns {unknown}
 */
export function ClusterState({ nodes }) {
  const { replication, errors = {} } = cluster.value;
  /** @type {{verdict: string, health_verdict?: string, reasons?: string[], findings: {kind: string}[]} | undefined} */
  const health = errors.replication ? undefined : replication?.health;
  /** @param {NodeInfo[]} list */
  const names = (list) => list.map((n) => n.name).join(", ");
  const badges = [];
  for (const [look, state] of [["bad", "down"], ["bad", "unreachable"], ["warn", "slow"], ["warn", "not responding"]]) {
    const affected = nodes.filter((n) => stateOf(n) === state);
    if (affected.length) badges.push([look, `${names(affected)} ${state}`]);
  }
  const alarmed = nodes.filter((n) => n.mem_alarm || n.disk_free_alarm);
  const resources = [alarmed.some((n) => n.mem_alarm) && "Memory", alarmed.some((n) => n.disk_free_alarm) && "Disk"].filter(Boolean);
  if (alarmed.length) badges.push(["bad", `${resources.join(" / ")} alarm on ${names(alarmed)}`]);
  if (nodes.some((n) => n.standby_lag_alarm)) badges.push(["bad", "Standby lag blocks publishers"]);
  const running = nodes.filter((n) => stateOf(n) === "running");
  const drained = running.filter((n) => n.being_drained);
  if (drained.length) badges.push([drained.length === running.length ? "bad" : "warn", `${names(drained)} in maintenance mode`]);
  const degraded = running.filter((n) => healthOf(n)?.state === "degraded" && !drained.includes(n) && !alarmed.includes(n));
  if (degraded.length) badges.push(["warn", `${names(degraded)} degraded`]);
  badges.push(...new Set((health?.findings || []).map((f) => labels[f.kind]).filter(Boolean)));
  const verdict = health?.health_verdict ?? health?.verdict;
  if (!badges.length && !replication && !errors.replication) return null; // still loading
  if (!badges.length && verdict === "healthy") {
    return html`<a href="#/nodes" role="status" class="state"><${Badge} is="ok">All nodes running<//></a>`;
  }
  if (!badges.length) badges.push(["warn", verdict === "degraded" ? "Cluster degraded" : "Cluster state unknown"]);
  return html`<a href="#/stuck" role="status" class="state" title=${health?.reasons?.join("\n")}>${badges.map(([look, text]) => html`<${Badge} is=${look}>${text}<//>`)}</a>`;
}
