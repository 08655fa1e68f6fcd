// A queue's features, with RabbitMQ's abbreviations. Arguments and policies combine as in broker/policy/settings.go.
import { bytes, count, duration } from "./format.js";

/**
 * @typedef {object} Queue
 * @property {string} type
 * @property {boolean} durable
 * @property {boolean} [auto_delete]
 * @property {boolean} [exclusive]
 * @property {Record<string, unknown>} [arguments]
 * @property {Record<string, unknown>} [effective_policy_definition]
 * @property {{state: string}} [deduplication]
 */

/** @param {Queue} q */
function settingsOf(q) {
  const args = q.arguments ?? {};
  const policy = q.effective_policy_definition ?? {};
  /** @param {string} key */
  const argumentFirst = (key) => args["x-" + key] ?? policy[key];
  /** @param {string} key */
  const policyFirst = (key) => policy[key] ?? args["x-" + key];
  /** @param {string} key */
  const lower = (key) => {
    const limits = [args["x-" + key], policy[key]].filter((v) => typeof v === "number");
    return limits.length ? Math.min(...limits) : undefined;
  };
  return { args, policy, argumentFirst, policyFirst, lower, overflow: (q.type === "quorum" ? policyFirst : argumentFirst)("overflow") };
}

/**
 * Whether a queue rejects publishes when it is full, and has no room for another message of its average size.
 * @param {Queue & {messages_ready?: number, messages_scheduled?: number, message_bytes_ready?: number}} q
 * @returns {boolean}
 */
export function refusesPublishes(q) {
  const { lower, overflow } = settingsOf(q);
  if (q.type === "stream" || !String(overflow).startsWith("reject-publish")) return false;
  const { messages_ready: ready = 0, messages_scheduled: scheduled = 0, message_bytes_ready: size = 0 } = q;
  return ready + scheduled >= (lower("max-length") ?? Infinity) || size + size / Math.max(ready, 1) > (lower("max-length-bytes") ?? Infinity);
}

/**
 * @param {Queue} q
 * @returns {{ label: string, title: string }[]}
 */
export function featuresOf(q) {
  const { args, policy, argumentFirst, policyFirst, lower, overflow } = settingsOf(q);
  /** @type {{ label: string, title: string }[]} */
  const features = [];
  /** @type {(label: string, name: string, value: unknown, format?: (value: unknown) => string) => void} */
  const add = (label, name, value, format = String) => {
    if (value !== undefined && value !== false) features.push({ label, title: value === true ? name : `${name}: ${format(value)}` });
  };

  add("D", "Durable", q.durable);
  add("AD", "Auto-delete", q.auto_delete);
  add("Excl", "Exclusive", q.exclusive);
  add("Dedup", "Drops duplicates", q.deduplication?.state === "on");
  add("Dedup off", "Deduplication needs an opt-in", q.deduplication?.state === "needs_opt_in");
  if (q.type === "stream") {
    add("Age", "Max age", policyFirst("max-age"));
    add("Lim B", "Size limit", policyFirst("max-length-bytes"), bytes);
    add("Local age", "Local max age", policy["local-max-age"]);
    add("Local B", "Local size limit", policy["local-max-length-bytes"], bytes);
    return features;
  }
  add("TTL", "Message TTL", lower("message-ttl"), duration);
  add("Exp", "Expires when unused for", lower("expires"), duration);
  add("Lim", "Length limit", lower("max-length"), count);
  add("Lim B", "Size limit", lower("max-length-bytes"), bytes);
  add("Ovfl", "Overflow behavior", overflow);
  add("DLX", "Dead letter exchange", argumentFirst("dead-letter-exchange"), (name) => String(name || "(default)"));
  add("DLK", "Dead letter routing key", argumentFirst("dead-letter-routing-key"));
  add("Pri", "Maximum priority", args["x-max-priority"]);
  add("Grp", "Message groups by", argumentFirst("group-key") ?? policy["x-group-key"]);
  const timeoutActions = [args["x-consumer-timeout-action"], policy["consumer-timeout-action"]];
  add("CTA", "Consumer timeout action", timeoutActions.find((action) => action === "cancel" || action === "close"));
  add("SAC", "Single active consumer", args["x-single-active-consumer"] === true);
  return features;
}
