// A queue's features, with RabbitMQ's abbreviations.
import { bytes, count, duration } from "./format.js";

/**
 * @typedef {object} Queue
 * @property {string} type
 * @property {boolean} durable
 * @property {boolean} [auto_delete]
 * @property {boolean} [exclusive]
 * @property {Record<string, any>} [effective_settings]
 * @property {{state: string, scope?: string}} [deduplication]
 */

/**
 * Whether a queue rejects publishes when it is full, and has no room for another message of its average size.
 * @param {Queue & {messages_ready?: number, messages_scheduled?: number, message_bytes_ready?: number}} q
 * @returns {boolean}
 */
export function refusesPublishes(q) {
  const settings = q.effective_settings ?? {};
  if (q.type === "stream" || !String(settings.overflow).startsWith("reject-publish")) return false;
  const { messages_ready: ready = 0, messages_scheduled: scheduled = 0, message_bytes_ready: size = 0 } = q;
  return ready + scheduled >= (settings["max-length"] ?? Infinity) || size + size / Math.max(ready, 1) > (settings["max-length-bytes"] ?? Infinity);
}

/**
 * @param {Queue} q
 * @returns {{ label: string, title: string }[]}
 */
export function featuresOf(q) {
  const settings = q.effective_settings ?? {};
  /** @type {{ label: string, title: string }[]} */
  const features = [];
  /** @type {(label: string, name: string, value: unknown, format?: (value: unknown) => string) => void} */
  const add = (label, name, value, format = String) => {
    if (value !== undefined && value !== false) features.push({ label, title: value === true ? name : `${name}: ${format(value)}` });
  };

  add("D", "Durable", q.durable);
  add("AD", "Auto-delete", q.auto_delete);
  add("Excl", "Exclusive", q.exclusive);
  const unique = q.deduplication?.scope === "queued" || q.deduplication?.scope === "waiting";
  add("Dedup", "Drops duplicates", q.deduplication?.state === "on" && !unique);
  add("Uniq", "Unique jobs", unique);
  add("Dedup off", "Deduplication needs an opt-in", q.deduplication?.state === "needs_opt_in");
  add("?", "Other features are unknown, because the node runs an older release", !q.effective_settings);
  if (q.type === "stream") {
    add("Age", "Max age", settings["max-age"]);
    add("Lim B", "Size limit", settings["max-length-bytes"], bytes);
    add("Local age", "Local max age", settings["local-max-age"]);
    add("Local B", "Local size limit", settings["local-max-length-bytes"], bytes);
    return features;
  }
  add("TTL", "Message TTL", settings["message-ttl"], duration);
  add("Exp", "Expires when unused for", settings["expires"], duration);
  add("Lim", "Length limit", settings["max-length"], count);
  add("Lim B", "Size limit", settings["max-length-bytes"], bytes);
  add("Ovfl", "Overflow behavior", settings.overflow);
  add("DLX", "Dead letter exchange", settings["dead-letter-exchange"], (name) => String(name || "(default)"));
  add("DLK", "Dead letter routing key", settings["dead-letter-routing-key"]);
  add("Pri", "Maximum priority", settings["max-priority"]);
  add("Grp", "Message groups by", settings["group-key"]);
  add("Fair", "Fair by", settings["fair-key"]);
  add("Unack", "Unacked limit", settings["max-unacked"], count);
  add("CTA", "Consumer timeout action", settings["consumer-timeout-action"]);
  add("SAC", "Single active consumer", settings["single-active-consumer"]);
  return features;
}
