// The messages of a queue, or those that an exchange delays, looked at without taking
// any: nobody is disturbed, and nothing counts as delivered.
import { html, useState } from "../lib/html.js";
import { path, post, query, timeLimit } from "../lib/api.js";
import { count } from "../lib/format.js";
import { adjust, route } from "../lib/route.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { useWatched } from "../lib/watch.js";
import { addressField, checkDestination } from "./destination.js";
import { ask, destroy } from "./dialog.js";
import { Filter, Input, filters } from "./messagefilter.js";
import { MessageTable } from "./messagetable.js";
import { Command, Empty, Section, Trouble } from "./small.js";

const states = { "": "All", unacknowledged: "Unacked", dead_lettered: "Dead letters pending" };

const mostAtOnce = 1000; // that the API deals with in one request

/** q is the queue or, if it delays messages, the exchange. Which messages are meant stands in the page's address. */
export function Messages({ q, vhost, name, reload }) {
  const delayed = q.type === "x-delayed-message";
  const [passed, turn] = useState([]); // where the pages began that one has come through
  const asked = route.value.query;
  const after = Math.max(asked.from - 1, 0) || 0; // the address may say anything
  const [selection, select] = useState({});
  const where = path("warren", delayed ? "exchanges" : "queues", vhost, name, "messages");
  const words = Object.fromEntries(Object.keys(filters).filter((word) => word in asked).map((word) => [word, asked[word]]));
  const filtered = Object.keys(words).length > 0;
  // An edited address can have an empty filter. It must not turn "all matching messages" into all messages.
  const emptyFilter = Object.values(words).includes("");
  const state = states[asked.state] && asked.state;
  const letters = state === "dead_lettered";
  const held = state === "unacknowledged"; // which nobody can deal with but their consumers
  const { data, error, stale, reload: again } = useWatched(where + query({ after, limit: 20, state, ...words }));
  // A number can mean another message in another state or a re-created queue, so a selection holds only in the list where it was made.
  const list = where + query({ state, ...words, queue_id: data?.queue_id });
  const chosen = selection.list === list ? selection.chosen : new Set();
  const choose = (change) => stale || select((was) => ({ list, chosen: change(was.list === list ? was.chosen : new Set()) }));
  const numbers = [...chosen];
  const all = !numbers.length;
  const what = all ? `all ${filtered ? "matching messages" : "messages"}` : numbers.length === 1 ? `message ${numbers[0]}` : `${numbers.length} messages`;
  const there = letters ? q.messages_dlx : delayed ? q.messages_delayed : q.messages_ready; // unknown while nobody leads the queue
  const many = `Messages affected: ${!all ? count(numbers.length) : there === undefined ? "unknown" : filtered ? `at most ${count(there)}` : count(there)}. `;

  const these = () => (all ? { filter: words, state } : { numbers, state });
  const sought = all ? words : {};
  const meant = [
    ...inVHost(vhost), ...(delayed ? option("--delayed") : []), ...(letters ? option("--dead-lettered") : []), ...given("--numbers", numbers.join(",")),
    ...(sought.text !== undefined ? option("--text", sought.text) : []), ...(sought.header !== undefined ? option("--header", sought.header) : []),
    ...(sought.routing_key !== undefined ? option("--routing-key", sought.routing_key) : []), name
  ];
  const operate = async (action, say, more = {}) => {
    // Those that come back to the queue are not taken again: there were only so many. While nobody leads it their number is not
    // known, and the answer says why nothing is done.
    let left = numbers.length || (letters ? q.messages_dlx : delayed ? q.messages_delayed : q.messages) || mostAtOnce;
    let [dealt, stayed, reason, next] = [0, 0, "", 0];
    while (next !== null && left > 0 && !reason) {
      const answer = await post(`${where}/${action}`, { ...these(), queue_id: data?.queue_id, ...(all && { after: next, limit: Math.min(left, mostAtOnce) }), ...more }, timeLimit());
      dealt += answer.done;
      stayed += answer.failed + answer.held;
      left -= answer.done + answer.failed + answer.held;
      ({ next, reason = "" } = answer);
      say(`${count(dealt)} processed so far`);
    }
    select({});
    again();
    reload();
    if (stayed) throw new Error(`${count(dealt)} processed, ${count(stayed)} left in place: ${reason || "unacked messages can only be settled by their consumers"}.`);
  };
  const move = () =>
    ask({
      title: `Move ${what}`,
      text: many + "Each message is removed only after the destination queue confirms it.",
      fields: [{ name: "queue", label: "Destination queue", required: true, autofocus: true }],
      button: "Move",
      command: ({ queue }) => ctl("move_messages", ...meant, queue || "QUEUE"),
      review: ({ queue }) => checkDestination(where, "move", { ...these(), queue_id: data?.queue_id, to: { queue }, ...(all && { limit: 1 }) }),
      action: ({ queue }, say) => operate("move", say, { to: { queue } }),
    });
  const address = ({ original }) => (original ? { original_address: true } : {});
  const requeue = () =>
    ask({
      title: delayed ? `Release ${what} now` : `Requeue ${what}`,
      text: many + (delayed ? "The messages are routed now, without waiting for the rest of their delay." : letters ? "Dead-lettering is canceled, and the messages return to this queue." : "Each message is republished to the queue that last dead-lettered it."),
      button: delayed ? "Release" : "Requeue", fields: delayed || letters ? [] : [addressField], live: true,
      command: ({ original }) => ctl("requeue_messages", ...(original ? option("--original-address") : []), ...meant),
      action: (values, say) => operate("requeue", say, address(values)),
      review: !delayed && ((values) => checkDestination(where, "requeue", { ...these(), queue_id: data?.queue_id, ...address(values) }, !letters)),
    });
  const remove = () =>
    destroy({ title: `Delete ${what}`, name: all ? `${what} in ${name}` : what, what: many + "Deleted messages are not dead-lettered.", command: ctl("delete_messages", ...meant), action: (_, say) => operate("delete", say) });
  const look = (from, through = []) => (adjust({ from }), turn(through));
  const begin = (changes) => (adjust({ from: "", ...changes }), turn([]), select({}));
  const none = stale || (!data?.messages.length && all) || held || (all && (emptyFilter || Boolean(error)));
  const some = all ? " all" : "";
  const filter = html`
    ${!delayed && html`<label class="inline">State <select onChange=${(e) => begin({ state: e.target.value })}>${Object.entries(states).map(([key, text]) => html`<option value=${key} selected=${key === (state || "")}>${text}</option>`)}</select></label>`}
    <${Filter} change=${begin} />`;
  return html`<${Section} title=${delayed ? "Delayed messages" : "Messages"} aside=${filter}>
    <${Trouble} error=${error} />
    ${emptyFilter && html`<p role="alert">The page address has an empty filter, which is not applied. Enter a filter value or select single messages.</p>`}
    <${MessageTable} messages=${data?.messages} source=${where} delayed=${delayed} selection=${held ? undefined : { chosen, choose }}>
      <button type="button" disabled=${none} onClick=${requeue}>${delayed ? `Release${some} now` : `Requeue${some}${letters ? "" : " to original queue"}`}</button>
      <button type="button" disabled=${none} onClick=${move}>Move${some}</button>
      <button type="button" class="danger" disabled=${none} onClick=${remove}>Delete${some}</button>
      <span class="line" role="status">${!all && `${count(numbers.length)} selected`}</span>
      ${!all && html`<button type="button" class="quiet" onClick=${() => select({})}>Clear</button>`}
      <span class="grow" />
      <label class="inline">Start at message <${Input} type="number" min="1" placeholder="1" value=${asked.from} set=${look} /></label>
      <button type="button" disabled=${!after} onClick=${() => look(passed.at(-1), passed.slice(0, -1))}>${after && !passed.length ? "First" : "Previous"}</button>
      <button type="button" disabled=${!data?.next} onClick=${() => look(data.next + 1, [...passed, asked.from])}>Next</button>
    <//>
    ${data && !data.messages.length && html`<${NoMessages} more=${data.next} after=${after} filtered=${filtered} letters=${letters} showAll=${() => begin({ state: "" })} />`}
    <p><small>Browsing does not consume messages or mark them as redelivered. ${held ? "Unacked messages can only be settled by their consumers." : `If you select no messages, the buttons apply to all ${filtered ? "matching messages" : "messages"}, including those on other pages.`}</small></p>
    <${Command}>${ctl("list_messages", ...(held ? option("--unacknowledged") : []), ...meant)}<//>
  <//>`;
}

function NoMessages({ more, after, filtered, letters, showAll }) {
  if (more) return html`<${Empty}>No matches in this part of the queue. Select Next to continue the search.<//>`;
  const position = after ? " at or after this position" : "";
  if (!letters) return html`<${Empty}>No messages${position}.<//>`;
  return html`<${Empty}>No ${filtered ? "matching " : ""}dead letters are pending${position}.<//>
    <${Empty}>A dead letter is pending in the queue that dead-lettered it, until its target queues confirm it. Dead letters that have arrived in this queue are ordinary messages.<//>
    <button type="button" onClick=${showAll}>Show this queue's messages</button>`;
}
