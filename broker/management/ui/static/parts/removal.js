// Removes a node as warrenctl remove_node does, and reports the progress.
import { get, path, put } from "../lib/api.js";

/**
 * @typedef {object} Removal
 * @property {string} node
 * @property {"member" | "moving" | "catching_up" | "leaving" | "removed"} state
 * @property {string} obstacle
 * @property {number} replicas
 * @property {number[]} pending_groups
 */

const interval = 500; // ms; each request queries all nodes

/**
 * @param {Removal} removal
 * @returns {string}
 */
function progress({ node, obstacle, replicas, pending_groups: pending }) {
  if (obstacle) return `Waiting: ${obstacle}`;
  if (replicas) return `Moving replicas: ${replicas} left on ${node}`;
  if (pending.length) return `Waiting for the replicas of ${pending.length} queue group(s) to catch up`;
  return "Finishing the removal";
}

/**
 * Starts or resumes a node's removal, and resolves when the next node may be stopped.
 * @param {string} name
 * @param {(text: string) => void} show displays the progress, and throws if the dialog was closed
 * @returns {Promise<void>}
 */
export async function removeNode(name, show) {
  const target = path("warren", "nodes", name, "removal");
  /** @type {Removal} */
  let removal = await put(target);
  while (removal.state !== "removed") {
    if (removal.state === "member") throw new Error(`${name} is a member of the cluster: its removal was canceled, or it has joined again.`);
    show(`${progress(removal)}. Do not stop another node yet.`);
    await new Promise((resume) => setTimeout(resume, interval));
    removal = await get(target).catch((error) => {
      throw new Error(`The removal continues, but its progress is unknown. Do not stop another node yet. ${error.message}`);
    });
  }
}
