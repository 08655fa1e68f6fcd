// Counts a queue's dead letters, and replays or deletes a group of them. Both work in steps, and outlast a node failure.
import { get, post, query, timeLimit } from "./api.js";

/**
 * The messages that one queue has last dead-lettered for one reason.
 * @typedef {object} Group
 * @property {string} reason
 * @property {string} queue
 * @property {string} [header] the name of the header that splits the groups
 * @property {string} [value] the beginning of that header's value; absent if the messages lack the header
 * @property {string} [header_group] the filter for that value
 * @property {number} messages
 * @property {number} first the lowest message number
 * @property {number} last the highest message number; later arrivals have higher ones
 * @property {string} queueID the queue in which these numbers were counted
 */

/**
 * @typedef {object} Tally
 * @property {Group[]} groups largest first
 * @property {number} others messages that were never dead-lettered
 * @property {number} ungrouped dead letters whose groups would exceed maxGroups
 * @property {number} seen
 * @property {boolean} complete
 */

/**
 * A replay or deletion of a group.
 * @typedef {object} Job
 * @property {"requeue" | "delete"} action
 * @property {Group} group
 * @property {boolean} original a replay restores the original exchange and routing key
 * @property {number | null} after where to continue; null at the end
 * @property {number} done
 * @property {number} held
 * @property {number} failed
 * @property {string} reason of the first failure
 * @property {boolean} uncertain a request has failed, so `done` may lack its messages
 * @property {boolean} running
 * @property {string} [warning] how the limits of a replay's destination remove messages
 * @property {Error} [error] why the job is waiting, or has ended early
 */

/** @typedef {Error & {status?: number}} Failure */

/** A header can have another value in every message, so a count keeps only the groups that it finds first. */
export const maxGroups = 1000;

const batchMessages = 250;
const pageMessages = 15;
const retryDelay = 1000;
const retryFor = 30_000;

/** Whether a request may succeed if it is repeated.
 * @param {Failure} error */
export const isTemporary = ({ status = 400 }) => status === 0 || status === 429 || status >= 500;

/**
 * Repeats a request while a node or a leader is unavailable.
 * @template T
 * @param {() => Promise<T>} send
 * @param {AbortSignal} stop
 * @param {(error: Error) => void} [waiting]
 * @returns {Promise<T>}
 */
async function patiently(send, stop, waiting) {
  for (const end = Date.now() + retryFor; ; ) {
    try {
      return await send();
    } catch (caught) {
      const error = /** @type {Failure} */ (caught);
      if (!isTemporary(error)) throw error;
      waiting?.(error);
      await new Promise((resolve) => setTimeout(resolve, retryDelay));
      if (stop.aborted || Date.now() > end) throw error;
    }
  }
}

/** @param {Group} group */
export const keyOf = (group) => JSON.stringify([group.reason, group.queue, group.header_group]);

/** @param {Group} group */
const filterOf = (group) => ({ death_reason: group.reason, death_queue: group.queue, header_group: group.header_group });

/**
 * Counts from the head of the queue, and reports the sums after each step.
 * @param {string} source the API path of the queue's messages
 * @param {string} split the name of a header that splits the groups, or ""
 * @param {AbortSignal} stop
 * @param {(tally: Tally) => void} report
 */
export async function countGroups(source, split, stop, report) {
  /** @type {Map<string, Group>} */
  const groups = new Map();
  for (let after = 0, others = 0, ungrouped = 0, seen = 0; after !== null && !stop.aborted; ) {
    const step = await patiently(() => get(`${source}/deaths${query({ after, split })}`, timeLimit()), stop);
    if (stop.aborted) return;
    for (const group of step.groups) {
      if (split && !group.header_group) throw new Error("Splitting by a header is available after all nodes are upgraded."); // an older node ignores split
      const before = groups.get(keyOf(group));
      if (!before && groups.size === maxGroups) ungrouped += group.messages;
      else groups.set(keyOf(group), before ? { ...before, messages: before.messages + group.messages, last: group.last } : { ...group, header: split, queueID: step.queue_id });
      seen += group.messages;
    }
    [after, others, seen] = [step.next, others + step.others, seen + step.others];
    report({ groups: [...groups.values()].sort((a, b) => b.messages - a.messages), others, ungrouped, seen, complete: after === null });
  }
}

/**
 * Returns the next messages of a group, with the beginning of each payload.
 * @param {string} source
 * @param {Group} group
 * @param {number} after
 * @param {AbortSignal} stop
 * @returns {Promise<any[]>}
 */
export async function pageOf(source, group, after, stop) {
  const found = [];
  while (after !== null && after < group.last && found.length < pageMessages && !stop.aborted) {
    const page = await patiently(() => get(source + query({ ...filterOf(group), after, limit: pageMessages - found.length, truncate: 200 }), timeLimit()), stop);
    found.push(...page.messages);
    after = page.next;
  }
  return found.filter((m) => m.number <= group.last);
}

/**
 * @param {Job["action"]} action
 * @param {Group} group
 * @param {boolean} [original]
 * @returns {Job}
 */
export const newJob = (action, group, original = false) => ({ action, group, original, after: group.first - 1, done: 0, held: 0, failed: 0, reason: "", uncertain: false, running: false });

/** Returns the request for a job's next batch.
 * @param {Job} job */
export const batchOf = ({ group, after, original }) => ({
  filter: filterOf(group), after, through: group.last, queue_id: group.queueID, limit: batchMessages, ...(original && { original_address: true }),
});

/**
 * Runs or continues a job. Repeating a batch is safe, because the messages that it has moved are no longer selected.
 * @param {string} source
 * @param {Job} job
 * @param {AbortSignal} stop takes effect after the current batch
 * @param {(job: Job) => void} report
 */
export async function runJob(source, job, stop, report) {
  /** @param {Partial<Job>} changes */
  const update = (changes) => report((job = { ...job, ...changes }));
  const send = () => post(`${source}/${job.action}`, batchOf(job), timeLimit());
  update({ running: true, error: undefined });
  try {
    while (job.after !== null && !stop.aborted) {
      const batch = await patiently(send, stop, (error) => update({ error, uncertain: true }));
      update({
        after: batch.next, done: job.done + batch.done, held: job.held + batch.held, failed: job.failed + batch.failed,
        reason: job.reason || batch.reason || "", error: undefined,
      });
      if (batch.failed > 0 && batch.done === 0) break; // the source queue is missing or full, so the rest would fail too
    }
    update({ running: false });
  } catch (error) {
    update({ running: false, error: /** @type {Error} */ (error) });
  }
}
