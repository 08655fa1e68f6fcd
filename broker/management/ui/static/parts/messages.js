// The messages of a queue, or those that an exchange delays, looked at without taking
// any: nobody is disturbed, and nothing counts as delivered.
import { html, useState } from "../lib/html.js";
import { path, post, query } from "../lib/api.js";
import { bytes, count, when } from "../lib/format.js";
import { adjust, route } from "../lib/route.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { useWatched } from "../lib/watch.js";
import { ask, destroy } from "./dialog.js";
import { Payload } from "./payload.js";
import { Age, Arguments, Badge, Command, Empty, Section, Trouble } from "./small.js";

export const filters = { text: "Text", routing_key: "Routing key", header: "Header" };

const states = { "": "All", unacknowledged: "Unacked", dead_lettered: "Dead-lettered" };

const mostAtOnce = 1000; // that the API deals with in one request

/** q is the queue or, if it delays messages, the exchange. Which messages are meant stands in the page's address. */
export function Messages({ q, vhost, name, reload }) {
  const delayed = q.type === "x-delayed-message";
  const [passed, turn] = useState([]); // where the pages began that one has come through
  const asked = route.value.query;
  const after = Math.max(asked.from - 1, 0) || 0; // the address may say anything
  const [by, setBy] = useState(Object.keys(filters).find((word) => asked[word]) || "text");
  const [chosen, choose] = useState(new Set());
  const where = path("warren", delayed ? "exchanges" : "queues", vhost, name, "messages");
  const words = Object.fromEntries(Object.keys(filters).filter((word) => word in asked).map((word) => [word, asked[word]]));
  const filtered = Object.keys(words).length > 0;
  // An edited address can have an empty filter. It must not turn "all matching messages" into all messages.
  const emptyFilter = Object.values(words).includes("");
  const state = states[asked.state] && asked.state;
  const letters = state === "dead_lettered";
  const held = state === "unacknowledged"; // which nobody can deal with but their consumers
  const { data, error, reload: again } = useWatched(where + query({ after, limit: 20, state, ...words }));
  const numbers = [...chosen];
  const all = !numbers.length;
  const what = all ? `all ${filtered ? "matching messages" : "messages"}` : numbers.length === 1 ? `message ${numbers[0]}` : `${numbers.length} messages`;
  const there = letters ? q.messages_dlx : delayed ? q.messages_delayed : q.messages_ready; // unknown while nobody leads the queue
  const many = `Messages affected: ${!all ? count(numbers.length) : there === undefined ? "unknown" : filtered ? `at most ${count(there)}` : count(there)}. `;
  const tick = (number) => choose((was) => { const now = new Set(was); now.delete(number) || now.add(number); return now; });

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
      const answer = await post(`${where}/${action}`, { ...these(), ...(all && { after: next, limit: Math.min(left, mostAtOnce) }), ...more });
      dealt += answer.done;
      stayed += answer.failed + answer.held;
      left -= answer.done + answer.failed + answer.held;
      ({ next, reason = "" } = answer);
      say(`${count(dealt)} processed so far`);
    }
    choose(new Set());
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
      action: ({ queue }, say) => operate("move", say, { to: { queue } }),
    });
  const requeue = () =>
    ask({
      title: delayed ? `Release ${what} now` : `Requeue ${what}`,
      text: many + (delayed ? "The messages are routed now, without waiting for the rest of their delay." : letters ? "Dead-lettering is canceled, and the messages return to this queue." : "Each message is republished to the queue that last dead-lettered it."),
      button: delayed ? "Release" : "Requeue", command: ctl("requeue_messages", ...meant), action: (_, say) => operate("requeue", say),
    });
  const remove = () =>
    destroy({ title: `Delete ${what}`, name: all ? `${what} in ${name}` : what, what: many + "Deleted messages are not dead-lettered.", command: ctl("delete_messages", ...meant), action: (_, say) => operate("delete", say) });
  const look = (from, through = []) => (adjust({ from }), turn(through));
  const begin = (changes) => (adjust({ from: "", ...changes }), turn([]), choose(new Set()));
  const none = (!data?.messages.length && all) || held || (all && (emptyFilter || Boolean(error)));
  const some = all ? " all" : "";
  return html`<${Section} title=${delayed ? "Delayed messages" : "Messages"}>
    <p>Browsing does not consume messages or mark them as redelivered. ${held ? "Unacked messages can only be settled by their consumers." : `If you select no messages, the buttons apply to all ${filtered ? "matching messages" : "messages"}, including those on other pages.`}</p>
    <div class="tools">
      ${!delayed && html`<label class="inline">State <select onChange=${(e) => begin({ state: e.target.value })}>${Object.entries(states).map(([key, text]) => html`<option value=${key} selected=${key === (state || "")}>${text}</option>`)}</select></label>`}
      <label class="inline">Filter by <select onChange=${(e) => (setBy(e.target.value), asked[by] && begin({ [by]: "", [e.target.value]: asked[by] }))}>${Object.entries(filters).map(([word, text]) => html`<option value=${word} selected=${word === by}>${text}</option>`)}</select></label>
      <input type="search" class="search" aria-label="Filter value" placeholder=${by === "header" ? "name=value" : "Filter value"} value=${asked[by] || ""} onChange=${(e) => begin({ [by]: e.target.value })} />
    </div>
    <div class="tools">
      <button type="button" disabled=${none} onClick=${requeue}>${delayed ? `Release${some} now` : `Requeue${some}${letters ? "" : " to original queue"}`}</button>
      <button type="button" disabled=${none} onClick=${move}>Move${some}</button>
      <button type="button" class="danger" disabled=${none} onClick=${remove}>Delete${some}</button>
      <span class="grow" />
      <label class="inline">Start at message <input type="number" min="1" placeholder="1" value=${asked.from || ""} onChange=${(e) => look(e.target.value)} /></label>
      <button type="button" disabled=${!after} onClick=${() => look(passed.at(-1), passed.slice(0, -1))}>${after && !passed.length ? "First" : "Previous"}</button>
      <button type="button" disabled=${!data?.next} onClick=${() => look(data.next + 1, [...passed, asked.from])}>Next</button>
    </div>
    <${Trouble} error=${error} />
    ${emptyFilter && html`<p role="alert">The page address has an empty filter, which is not applied. Enter a filter value or select single messages.</p>`}
    ${(data?.messages || []).map((m) => html`<${Message} key=${m.number} m=${m} source=${where} delayed=${delayed} ticked=${chosen.has(m.number)} tick=${() => tick(m.number)} />`)}
    ${data && !data.messages.length && html`<${Empty}>${data.next ? "No matches in this part of the queue. Select Next to continue the search." : `No messages${after ? " at or after this position" : ""}.`}<//>`}
    <${Command}>${ctl("list_messages", ...(held ? option("--unacknowledged") : []), ...meant)}<//>
  <//>`;
}

export function Message({ m, source, delayed, ticked, tick }) {
  const { headers = {}, ...properties } = m.properties;
  const own = Object.entries(headers).filter(([name]) => !/^x-(first-|last-)?death/.test(name)); // of deaths there is a list
  if (m.amqp10_body) delete properties.type; // it only marks the body as encoded
  const listed = { ...properties, ...Object.fromEntries(own) };
  return html`<article class="message">
    <header>
      ${m.offset !== undefined ? html`<b>Offset ${m.offset}</b>` : html`
        <label><input type="checkbox" checked=${ticked} onChange=${tick} /> <b>${m.number}</b></label>
        <${Badge} is=${{ ready: "ok", dead_lettered: "warn" }[m.state] || ""}>${m.state.replace("_", "-").replace("unacknowledged", "unacked")}<//>`}
      ${m.consumer_tag !== undefined && html`<span>consumer <code>${m.consumer_tag}</code></span>`}
      ${m.returned > 0 ? html`<${Badge} is="warn">requeued ${count(m.returned)} ${m.returned === 1 ? "time" : "times"}${m.failed > 0 && `, ${count(m.failed)} failed`}<//>` : m.redelivered && html`<${Badge} is="warn">redelivered<//>`}
      ${m.reason && html`<${Badge}>${m.reason}<//>`}
      <span>${m.exchange || "(default)"} → <code>${m.routing_key || "(empty)"}</code></span>
      <span>${bytes(m.payload_bytes)}</span><span>${when(m.published_at)}, <${Age} of=${m.published_at} /> old</span>
      ${m.expires_at && html`<span>${delayed ? "due" : "expires"} ${when(m.expires_at)}</span>`}
    </header>
    ${[headers["x-death"]].flat().filter((d) => d?.reason).map((d) => html`<div><${Badge} is="warn">${d.reason}<//> ${d.count > 1 && `${count(d.count)} times `}in ${d.queue}, ${when(1000 * d.time)}, originally published to ${d.exchange || "(default)"} → <code>${[d["routing-keys"]].flat().join(", ")}</code></div>`)}
    <${Payload} key=${m.state === "dead_lettered"} m=${m} source=${source} state=${m.state === "dead_lettered" && m.state} />
    ${Object.keys(listed).length > 0 && html`<${Arguments} of=${listed} />`}
  </article>`;
}
