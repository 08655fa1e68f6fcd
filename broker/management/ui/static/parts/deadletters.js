// The workbench for dead letters: a queue's messages, grouped by their latest death.
import { html, signal, useEffect, useRef, useState } from "../lib/html.js";
import { path } from "../lib/api.js";
import { batchOf, countGroups, keyOf, maxGroups, newJob, pageOf, runJob } from "../lib/deaths.js";
import { cluster } from "../lib/figures.js";
import { bytes, count, when } from "../lib/format.js";
import { link } from "../lib/route.js";
import { session } from "../lib/session.js";
import { ctl, inVHost, option } from "../lib/shell.js";
import { Editor } from "./deadletteredit.js";
import { addressField, checkDestination } from "./destination.js";
import { ask, destroy } from "./dialog.js";
import { EditResults, dropSuccesses } from "./editresults.js";
import { MessageDetails, asText, deathsOf } from "./messagedetails.js";
import { Input } from "./messagefilter.js";
import { readable } from "./payload.js";
import { whereabouts } from "./place.js";
import { Badge, Command, Empty, Meter, Section, Trouble } from "./small.js";

/** @typedef {import("../lib/deaths.js").Group} Group */
/** @typedef {import("../lib/deaths.js").Job} Job */

const shownGroups = 100;
const titleLength = 60; // of a header's value

/** The latest job of each queue, by API path. A job continues while the user looks at another page.
 * @type {{value: Record<string, {job: Job, stop: AbortController} | undefined>}} */
const jobs = signal({});

// A job must neither continue with the next user's credentials nor be shown to that user.
session.subscribe(() => {
  for (const entry of Object.values(jobs.value)) entry?.stop.abort();
  jobs.value = {};
});

/** @param {number} n */
const messages = (n) => `${count(n)} ${n === 1 ? "message" : "messages"}`;

/** Continues a description of a group with its value of the header that splits the groups.
 * @param {Group} group */
function withHeader({ header, value }) {
  if (!header) return "";
  return value === undefined ? ` (no header ${header})` : ` (${header} = "${value.length > titleLength ? value.slice(0, titleLength) + "…" : value}")`;
}

/** @param {any} m a dead letter */
function originalAddress(m) {
  const { exchange, "routing-keys": keys } = deathsOf(m)[0] ?? {};
  return exchange === undefined ? "unknown" : `${asText(exchange) || "(default)"} → ${asText([keys].flat()[0]) || "(empty)"}`;
}

/** @param {string} source @param {Job} job */
function start(source, job) {
  const stop = new AbortController();
  const owner = session.value;
  runJob(source, job, stop.signal, (now) => session.value === owner && (jobs.value = { ...jobs.value, [source]: { job: now, stop } }));
}

/** @param {string} vhost @param {string} name @param {Group} group @param {boolean} [original] */
function commandsFor(vhost, name, group, original) {
  const selected = [
    ...inVHost(vhost), ...option("--death-reason", group.reason), ...option("--death-queue", group.queue),
    ...(group.header_group ? option("--header-group", group.header_group) : []), ...option("--through", group.last), name
  ];
  return {
    list: ctl("list_messages", ...selected), remove: ctl("delete_messages", ...selected),
    replay: ctl("requeue_messages", ...(original ? option("--original-address") : []), ...selected),
  };
}

/** Counts the groups, again after each job.
 * @param {string} source @param {string} split @param {boolean} paused */
function useTally(source, split, paused) {
  const [state, set] = useState({ counting: true });
  const [round, setRound] = useState(0);
  const current = useRef();
  /** @param {object} changes */
  const update = (changes) => set((/** @type {object} */ was) => ({ ...was, ...changes }));
  useEffect(() => {
    if (paused) return update({ counting: true }); // the counts are out of date until the next round ends
    const stop = (current.current = new AbortController());
    set({ counting: true });
    countGroups(source, split, stop.signal, (tally) => update({ tally, counting: !tally.complete }))
      .catch((error) => stop.signal.aborted || update({ error, counting: false }));
    return () => stop.abort();
  }, [source, split, paused, round]);
  return { ...state, recount: () => setRound((/** @type {number} */ was) => was + 1), stop: () => (current.current?.abort(), update({ counting: false })) };
}

/** @typedef {{effective_settings?: Record<string, any>, missing_dead_letter_exchange?: string}} Queue */

/** @param {{q: Queue, vhost: string, name: string}} props */
export const DeadLetters = ({ q, vhost, name }) => html`<${Outgoing} q=${q} vhost=${vhost} /><${Workbench} key=${path(vhost, name)} vhost=${vhost} name=${name} />`;

/** Says where the queue's own dead letters go, because the workbench lists only those that have arrived in it.
 * @param {{q: Queue, vhost: string}} props */
function Outgoing({ q, vhost }) {
  const { "dead-letter-exchange": exchange, "dead-letter-routing-key": key } = q.effective_settings ?? {};
  if (exchange === undefined) return key !== undefined && html`<p class="wrap">This queue discards its dead letters, because it has a dead-letter routing key but no dead-letter exchange.</p>`;
  const target = q.missing_dead_letter_exchange ? html`the exchange <code>${exchange}</code>, which does not exist`
    : exchange ? html`the queues that are bound to the exchange <a href=${link(["exchanges", vhost, exchange])}>${exchange}</a>${key && html`, with the routing key <code>${key}</code>`}`
    : key ? html`the queue <a href=${link(["queues", vhost, key], { tab: "dead-letters" })}>${key}</a>`
    : "the queue that each message's routing key names";
  return html`<p class="wrap">This queue's own dead letters go to ${target}. This tab shows only dead letters that have arrived in this queue.</p>`;
}

/** @param {{vhost: string, name: string}} props */
function Workbench({ vhost, name }) {
  const source = path("warren", "queues", vhost, name, "messages");
  const { job, stop: stopJob } = jobs.value[source] ?? {};
  const running = Boolean(job?.running);
  const [split, setSplit] = useState("");
  const { tally, counting, error, recount, stop } = useTally(source, split, running);
  const [shownKey, setShown] = useState("");
  const reveal = useRef(false); // the list also reappears after each count, and must not move the page then
  /** @param {string} key */
  const show = (key) => ((reveal.current = true), setShown(key));
  useEffect(() => () => dropSuccesses(source), [running, shownKey]);
  /** @type {Group[]} */
  const groups = tally?.groups ?? [];
  const shown = !counting && !running && groups.find((group) => keyOf(group) === shownKey);
  const overview = cluster.value.overview;
  const writable = Boolean(overview) && !overview.closed_reason;

  const later = "Messages that arrived after the count are left alone.";
  /** @param {Group} group */
  const replay = (group) => {
    /** @type {string | undefined} */
    let warning;
    /** @param {{original: boolean}} values */
    const planned = ({ original }) => ({ ...newJob("requeue", group, original), warning });
    ask({
      title: `Replay ${messages(group.messages)}`, button: "Replay", fields: [addressField], live: true,
      command: (/** @type {{original: boolean}} */ { original }) => commandsFor(vhost, name, group, original).replay,
      text: `The messages with the reason "${group.reason}"${withHeader(group)} go to the end of ${group.queue}. Each is removed here only after that queue confirms it, so a node failure during the replay at worst causes duplicates. ${later}`,
      review: async (/** @type {{original: boolean}} */ values) => {
        const check = await checkDestination(source, "requeue", batchOf(planned(values)));
        warning = check.warning ?? warning;
        return check;
      },
      action: (/** @type {{original: boolean}} */ values) => start(source, planned(values)),
    });
  };
  /** @param {Group} group */
  const remove = (group) =>
    destroy({
      title: `Delete ${messages(group.messages)}`, name: `${group.reason} from ${group.queue}`, command: commandsFor(vhost, name, group).remove,
      what: `${whereabouts(`The queue "${name}" is`, [{ vhost }])} This permanently deletes its dead letters that came from ${group.queue} with the reason "${group.reason}"${withHeader(group)}. ${later}`,
      action: () => start(source, newJob("delete", group)),
    });
  const busy = counting || running;
  /** @param {Group} group */
  const row = (group) => html`<tr key=${keyOf(group)} class=${group === shown ? "shown" : ""}>
    <td><${Badge} is="warn">${group.reason}<//></td>
    <td class="wrap"><a href=${link(["queues", vhost, group.queue])}>${group.queue}</a></td>
    ${group.header && html`<td class="wrap value">${group.value === undefined ? html`<small>no such header</small>` : html`<code>${group.value || "(empty)"}</code>`}</td>`}
    <td class="number">${count(group.messages)}</td>
    <td class="actions">
      <button type="button" disabled=${busy} aria-expanded=${group === shown} onClick=${() => show(group === shown ? "" : keyOf(group))}>${group === shown ? "Hide" : "Show"}</button>
      ${writable && html`
        <button type="button" disabled=${busy} onClick=${() => replay(group)}>Replay</button>
        <button type="button" class="danger" disabled=${busy} onClick=${() => remove(group)}>Delete</button>`}
    </td>
  </tr>`;

  // A stopped deletion is confirmed again with a new count, so that the user sees how many messages are left to delete.
  return html`<div class="workbench">
    ${job && html`<${Progress} job=${job} stop=${() => stopJob?.abort()} resume=${writable && job.action === "requeue" && (() => start(source, job))}
      dismiss=${() => (jobs.value = { ...jobs.value, [source]: undefined })} />`}
    <${EditResults} source=${source} />
    <${Section} title="Dead letters by reason and source"
      aside=${html`<button type="button" disabled=${running} onClick=${counting && !running ? stop : recount}>${counting && !running ? "Stop counting" : "Count again"}</button>`}>
      <label class="inline split">Split by header <${Input} type="search" placeholder="Header name" spellcheck="false" disabled=${running} value=${split} set=${setSplit} /></label>
      <${Trouble} error=${error} />
      ${groups.length > 0 && html`<table class="groups">
        <thead><tr><th>Reason</th><th>Source queue</th>${groups[0].header && html`<th class="wrap value">${groups[0].header}</th>`}<th class="number">Messages</th><th class="actions"><span class="unseen">Actions</span></th></tr></thead>
        <tbody>${groups.slice(0, shownGroups).map(row)}</tbody>
      </table>`}
      <p class="empty tally" role="status">${running ? "The messages are counted again when the action has ended." : describeTally(tally, counting)}</p>
    <//>
    ${shown && html`<${GroupMessages} key=${shownKey} vhost=${vhost} name=${name} source=${source} group=${shown} writable=${writable} replayed=${recount} reveal=${reveal} />`}
  </div>`;
}

/** @param {import("../lib/deaths.js").Tally | undefined} tally @param {boolean} counting */
function describeTally(tally, counting) {
  if (counting) return `Counting: ${messages(tally?.seen ?? 0)} so far.`;
  if (!tally) return "Nothing was counted.";
  return [
    tally.complete ? `Counted ${messages(tally.seen)}.` : `Counted only the first ${messages(tally.seen)}, so actions apply only to these.`,
    !tally.groups.length ? "No dead letters were found." : tally.others > 0 && `Never dead-lettered, and in no group: ${count(tally.others)}.`,
    tally.groups.length > shownGroups && `These are the ${shownGroups} largest of ${count(tally.groups.length)} groups.`,
    tally.ungrouped > 0 && `Only the first ${count(maxGroups)} groups are counted. In further groups: ${messages(tally.ungrouped)}.`,
  ].filter(Boolean).join(" ");
}

/** The progress of a job, and then its result.
 * @param {{job: Job, stop: () => void, resume: false | (() => void), dismiss: () => void}} props */
function Progress({ job, stop, resume, dismiss }) {
  const { group, running, done, held, failed } = job;
  const [noun, verb] = job.action === "delete" ? ["Deletion", "Deleted"] : ["Replay", "Replayed"];
  const ended = job.after === null;
  const rest = Math.max(group.messages - done - held - failed, 0);
  const state = running ? "in progress" : !ended ? "stopped" : failed ? "finished with failures" : "finished";
  const button = useRef();
  useEffect(() => button.current.focus(), [running]); // the button that had the focus is now disabled or gone
  const gone = job.uncertain
    ? `A request was interrupted, so these were probably ${verb.toLowerCase()} without a response.`
    : "They were consumed, deleted or expired after the count.";
  const unsure = `A request was interrupted, so some of these may have been ${verb.toLowerCase()}.`;
  const lines = [
    [verb, done, ""],
    ["Skipped", held, held > 0 && "They were unacknowledged, or already being moved."],
    ["Failed", failed, failed > 0 && `They stay in this queue. First error: ${job.reason}`],
    ...(rest > 0 && !running ? [ended ? ["No longer here", rest, gone] : job.uncertain ? ["Remaining, at most", rest, unsure] : ["Remaining", rest, ""]] : []),
  ];
  return html`<${Section} title=${`${noun} ${state}`} aside=${html`
    ${!running && !ended && resume && html`<button type="button" class="main" onClick=${resume}>Continue</button>`}
    <button type="button" ref=${button} onClick=${running ? stop : dismiss}>${running ? "Stop" : "Dismiss"}</button>`}>
    <p class="wrap"><${Badge} is="warn">${group.reason}<//> from ${group.queue}${withHeader(group)}</p>
    ${running && html`<${Meter} value=${group.messages - rest} most=${group.messages} text=${`${count(group.messages - rest)} of ${count(group.messages)}`} plain />`}
    ${job.error && html`<p class="trouble ${running ? "warn" : ""}" role="alert">${running && "Trying again. "}${job.error.message}</p>`}
    <dl class="result" aria-live=${running ? "off" : "polite"}>
      ${lines.map(([label, n, why]) => html`<div><dt>${label}</dt><dd class="number">${count(n)}</dd><dd class="why">${why}</dd></div>`)}
    </dl>
    ${job.warning && html`<p class="trouble warn">${job.warning} This also applies to replayed messages. If they are dead-lettered again, they can return to this queue.</p>`}
    ${job.uncertain && job.action === "requeue" && html`<p class="empty">An interruption loses no message, but the source queue may get some twice.</p>`}
  <//>`;
}

/** @param {{vhost: string, name: string, source: string, group: Group, writable: boolean, replayed: () => void, reveal: {current: boolean}}} props */
function GroupMessages({ vhost, name, source, group, writable, replayed, reveal }) {
  const [starts, setStarts] = useState([group.first - 1]); // the cursors of the pages up to this one
  const [{ list, error }, setPage] = useState({});
  const [editing, edit] = useState(0);
  const [expanded, expand] = useState([]);
  /** @param {number} number */
  const toggle = (number) => expand(expanded.includes(number) ? expanded.filter((/** @type {number} */ n) => n !== number) : [...expanded, number]);
  const after = starts.at(-1);
  useEffect(() => {
    const stop = new AbortController();
    pageOf(source, group, after, stop.signal).then((found) => ({ list: found }), (failure) => ({ error: failure }))
      .then((page) => stop.signal.aborted || setPage(page));
    return () => stop.abort();
  }, [after]);
  const box = useRef();
  useEffect(() => {
    if (!reveal.current || !(list || error)) return;
    reveal.current = false;
    box.current.focus({ preventScroll: true });
    box.current.scrollIntoView({ block: "nearest" });
  }, [list, error]);
  /** @param {number[]} to */
  const turn = (to) => (setPage({}), setStarts(to));
  const close = () => (document.getElementById(`edit-${editing}`)?.focus(), edit(0));
  /** @param {any} m */
  const row = (m) => html`<tbody key=${m.number} class="message ${expanded.includes(m.number) ? "open" : ""}"><tr>
    <th scope="row" class="line"><button type="button" class="quiet toggle" aria-expanded=${expanded.includes(m.number)} aria-label=${`Message ${m.number}`}
      onClick=${() => toggle(m.number)}>${m.number}</button></th>
    <td class="line minor">${when(m.published_at)}</td>
    <td class="clipped minor"><code>${originalAddress(m)}</code></td>
    <td class="clipped payload">${readable(m).encoding === "base64" && html`<${Badge}>base64<//>${" "}`}<code>${readable(m).text}</code></td>
    <td class="number minor">${bytes(m.payload_bytes)}</td>
    <td>${m.state === "unacknowledged" ? html`<${Badge}>unacked<//>` : writable &&
      html`<button type="button" class="quiet" id=${`edit-${m.number}`} aria-label=${`Edit message ${m.number}`} onClick=${() => edit(m.number)}>Edit</button>`}</td>
  </tr>${expanded.includes(m.number) && html`<tr><td colspan="6">
    <${MessageDetails} m=${m} source=${source} />
    <a class="elsewhere" href=${link(["queues", vhost, name], { tab: "messages", from: m.number })}>Show in the Messages tab</a>
  </td></tr>`}</tbody>`;
  const last = list?.at(-1)?.number ?? group.last;
  return html`
    ${editing > 0 && writable && html`<${Editor} key=${editing} source=${source} number=${editing} target=${group.queue} done=${replayed} cancel=${close} />`}
    <div class="group-messages" tabindex="-1" ref=${box}><${Section} title=${`Messages: ${group.reason} from ${group.queue}${withHeader(group)}`} aside=${html`
      <button type="button" disabled=${starts.length === 1} onClick=${() => turn(starts.slice(0, -1))}>Previous</button>
      <button type="button" disabled=${last >= group.last} onClick=${() => turn([...starts, last])}>Next</button>`}>
      <${Trouble} error=${error} />
      ${list?.length > 0 && html`<div class="letters-box"><table class="letters">
        <thead><tr>
          <th>Number</th><th class="minor">Arrived</th><th class="minor line">Original address</th><th>Payload</th><th class="number minor">Size</th>
          <th><span class="unseen">Actions</span></th>
        </tr></thead>
        ${list.map(row)}
      </table></div>`}
      ${list?.length === 0 && html`<${Empty}>These messages have left the queue. Count again.<//>`}
      <${Command}>${commandsFor(vhost, name, group).list}<//>
    <//></div>`;
}
