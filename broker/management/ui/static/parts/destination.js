// Checks the destination of a replay or a move with a dry run, so that the user sees it and its limits before confirming.
import { html } from "../lib/html.js";
import { get, post, query, timeLimit } from "../lib/api.js";
import { isTemporary } from "../lib/deaths.js";
import { count } from "../lib/format.js";

/**
 * @typedef {object} Check
 * @property {unknown} body what to show
 * @property {string} [warning] how the destination's limits remove messages
 * @property {boolean} [refused] the node would refuse the action
 */

/** The field of a replay's dialog. Its value belongs in the request as original_address. */
export const addressField = {
  name: "original", type: "checkbox", value: true, label: "Restore the original exchange and routing key",
  hint: "Only the source queue receives the messages. Without this, they keep the dead-letter address, and a consumer such as Celery sends its retries there.",
};

const listedDestinations = 10;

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

/** @param {import("../lib/deaths.js").Failure} error @param {string} remedy */
export const refusal = (error, remedy) => ({
  refused: true, body: html`<p class="trouble wrap"><strong>Refused:</strong> ${error.message}. ${remedy}</p>`,
});

/** @param {Record<string, number>} destinations @param {number} unverified */
function describeDestinations(destinations, unverified) {
  const names = Object.keys(destinations);
  // A header that a client published can name any queue, so none may be left out then.
  const listed = unverified > 0 ? names : names.slice(0, listedDestinations);
  return html`
    ${names.length > 0 && html`<p class="wrap">${names.length === 1 ? "Destination" : "Destinations"}: ${listed.map((name, i) => html`${i > 0 && ", "}<code>${name}</code>`)}${listed.length < names.length && `, and ${count(names.length - listed.length)} more`}</p>`}
    ${unverified > 0 && html`<p class="trouble warn">A client, such as a shovel or a migration, published the x-death header of ${unverified === 1 ? "a message" : "some messages"}. It can name any queue and address, so check that you expect them.</p>`}`;
}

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
  } catch (caught) {
    const error = /** @type {import("../lib/deaths.js").Failure} */ (caught);
    if (error.status === undefined || isTemporary(error)) return unchecked(error.message);
    const restores = "original_address" in request;
    if (error.status !== 401) return refusal(error, restores ? "During an upgrade, clear the option above." : "");
    const address = restores ? " To restore an address that a client published, you also need the permission to publish to it." : "";
    return refusal(error, `You need the write permission on the destination queue or on amq.default.${address}`);
  }
  const { done, failed, reason, warning, next, destinations = {}, unverified = 0 } = result;
  if (!done && !failed) return unchecked("The check found no message to move.");
  return { warning, body: html`
    ${describeDestinations(destinations, unverified)}
    ${failed > 0 && html`<p class="trouble"><strong>${done ? "Some messages" : "Messages"} would stay in this queue:</strong> ${reason.replace(/^not moved: /, "")}.</p>`}
    ${warning && html`<p class="trouble"><strong>Warning:</strong> ${warning}</p>`}
    ${!failed && !warning && html`<p>The check found no problem with the destination.</p>`}
    ${mixed && next !== null && html`<p>Only the first ${count(done + failed)} messages were checked. Later ones may go to other queues.</p>`}
    ${mixed && warning && done > 1 && html`<p>If the messages go to several queues, the others may have limits too.</p>`}` };
}
