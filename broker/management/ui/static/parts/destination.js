// Checks the destination of a replay or a move with a dry run, so that the user sees its limits before confirming.
import { html } from "../lib/html.js";
import { get, post, query, timeLimit } from "../lib/api.js";
import { count } from "../lib/format.js";

/**
 * @typedef {object} Check
 * @property {unknown} body what to show
 * @property {string} [warning] how the destination's limits remove messages
 */

/** An older release ignores dry_run and moves the messages, and a load balancer can pick any node. This list succeeds with a queue_id
 * only if all nodes know dry runs, because its filter needs the same cluster version.
 * @param {string} source */
async function requireDryRuns(source) {
  const list = await get(source + query({ death_reason: "rejected", after: Number.MAX_SAFE_INTEGER, limit: 1 }), timeLimit())
    .catch((error) => (error.status === 409 ? {} : Promise.reject(error)));
  if (!list.queue_id) throw new Error("The check is available after all nodes are upgraded.");
}

/** @param {string} why */
const unchecked = (why) => ({ body: html`<p class="trouble warn"><strong>The destination could not be checked.</strong> Its limits may discard messages. ${why}</p>` });

/**
 * Never rejects: a failed check is a result too.
 * @param {string} source the API path of the messages
 * @param {"requeue" | "move"} action
 * @param {object} request the body of the action's request
 * @param {boolean} [mixed] the messages can have different destinations
 * @returns {Promise<Check>}
 */
export async function checkDestination(source, action, request, mixed) {
  let result;
  try {
    await requireDryRuns(source);
    result = await post(`${source}/${action}`, { ...request, dry_run: true }, timeLimit());
  } catch (error) {
    return unchecked(/** @type {Error} */ (error).message);
  }
  const { done, failed, reason, warning, next } = result;
  if (!done && !failed) return unchecked("The check found no message to move.");
  return { warning, body: html`
    ${failed > 0 && html`<p class="trouble"><strong>${done ? "Some messages" : "Messages"} would stay in this queue:</strong> ${reason.replace(/^not moved: /, "")}.</p>`}
    ${warning && html`<p class="trouble"><strong>Warning:</strong> ${warning}</p>`}
    ${!failed && !warning && html`<p>The check found no problem with the destination.</p>`}
    ${mixed && next !== null && html`<p>Only the first ${count(done + failed)} messages were checked. Later ones may go to other queues.</p>`}
    ${mixed && warning && done > 1 && html`<p>If the messages go to several queues, the others may have limits too.</p>`}` };
}
