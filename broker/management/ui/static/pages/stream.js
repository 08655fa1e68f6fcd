// One stream: its consumers' lag, its messages and its settings.
import { html } from "../lib/html.js";
import { get, path, query } from "../lib/api.js";
import { featuresOf } from "../lib/features.js";
import { bytes, count, duration, rate } from "../lib/format.js";
import { usePast } from "../lib/past.js";
import { useFetched } from "../lib/poll.js";
import { go, link, route } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";
import { Chart, TimeRange } from "../parts/chart.js";
import { deduplicationFacts } from "../parts/deduplication.js";
import { OneFinding, unavailableMessages } from "../parts/findings.js";
import { LagChart, deleteOffset, missedBadge, resetOffset, useLagHistory } from "../parts/lag.js";
import { Ledger } from "../parts/ledger.js";
import { PauseButton } from "../parts/pause.js";
import { publish } from "../parts/publish.js";
import { FindingsBadge, QueueFindings } from "../parts/queuestate.js";
import { Scheduled } from "../parts/scheduled.js";
import { Place } from "../parts/place.js";
import { Age, Empty, Facts, Figure, Node, Redirect, Section, Trouble } from "../parts/small.js";
import { LiveTail, StreamMessages } from "../parts/streammessages.js";
import { Paged, usePage } from "../parts/table.js";
import { client, consumerColumns, publisherColumns, streamPublisherColumns } from "./clients.js";
import { Bindings, Replicas, Settings } from "./queue.js";
import { queueState, removeQueues } from "./queues.js";

/**
 * @typedef {{read?: boolean, publish?: boolean, bind?: boolean, configure?: boolean, unbind_refused?: {source: string, routing_key: string}[], min_replicas?: number}} Allowed
 * @typedef {import("../parts/lag.js").Consumer} Consumer
 * @typedef {{connection_details: {name: string, user_provided_name?: string}}} Client
 * @typedef {Client & {subscription_id: number, properties: {name?: string}, active: boolean, offset: number, offset_lag: number}} Subscription
 */

const columns = "name,vhost,type,durable,arguments,effective_settings,deduplication,deduplication_ids,messages_deduplicated,ledger,node,members,online,state," +
  "policy,operator_policy,consumers,publishers,messages,message_bytes,message_bytes_local,message_bytes_remote,messages_scheduled,message_stats,oldest_ready_at,commit_latency,first_offset,committed_offset,segments,super_streams";

/** Gets the largest lags of a stream's named consumers, and of its other stream protocol consumers.
 * @param {string} stream the stream's path @param {AbortSignal} signal @returns {Promise<Consumer[]>} */
async function readLags(stream, signal) {
  /** @param {string} list @param {string} sort */
  const largest = async (list, sort) => (await get(`${stream}/${list}` + query({ page: 1, page_size: 20, sort, sort_reverse: true }), { signal })).items;
  /** @type {[Consumer[], Subscription[]]} */
  const [named, subscriptions] = await Promise.all([largest("offsets", "lag"), largest("consumers", "offset_lag")]);
  const others = subscriptions.filter((s) => s.active && !named.some((c) => c.name === s.properties.name));
  const label = (/** @type {Subscription} */ s) => `${s.properties.name || s.connection_details.user_provided_name || "unnamed"} (${s.connection_details.name.split(" ")[0]} #${s.subscription_id})`;
  return [...named, ...others.map((s) => ({ name: label(s), lag: s.offset_lag }))];
}

/** @param {{vhost: string, name: string}} props */
export function Stream({ vhost, name }) {
  const stream = path("warren", "streams", vhost, name);
  const past = usePast(path("queues", vhost, name), { in: "publish", out: "deliver_get" });
  const lags = useLagHistory((signal) => readLags(stream, signal));
  const actions = useFetched(stream + "/actions");
  const { data: q, at, error, reload } = useWatched(path("queues", vhost, name) + query({ columns }));
  if (!q) return html`<h1>${name} <${Place} /></h1><${Trouble} error=${error} />`;
  if (q.type !== "stream") return html`<${Redirect} to=${link(["queues", vhost, name])} />`;
  past.add(at, q);
  /** @type {Allowed} */
  const allowed = actions.data ?? {};
  /** @type {[string, string, unknown, boolean | undefined][]} */
  const tabs = [
    ["", "Overview", Overview, true], ["messages", "Messages", StreamMessages, allowed.read], ["tail", "Live tail", LiveTail, allowed.read],
    ["scheduled", "Scheduled", Scheduled, allowed.read], ["settings", "Settings", Settings, true], ["replicas", "Replicas", Replicas, true], ["bindings", "Bindings", Bindings, true],
  ];
  const [tab, , View, visible] = tabs.find(([key]) => key === route.value.query.tab) ?? tabs[0];
  return html`
    <h1>${name} ${queueState(q)} <${FindingsBadge} q=${q} /> <${Place} /></h1>
    <${Trouble} error=${error || actions.error} />
    <div class="tools">
      <nav class="tabs" aria-label="Views">${tabs.filter((t) => t[3]).map(([key, text]) => html`<a href=${link(["streams", vhost, name], { tab: key })} aria-current=${key === tab ? "page" : undefined}>${text}</a>`)}</nav>
      <span class="grow" />
      ${allowed.publish && html`<button type="button" onClick=${() => publish(vhost, "", name, reload)}>Publish</button>`}
      ${allowed.configure && html`<${PauseButton} q=${q} done=${reload} />
        <button type="button" class="danger" onClick=${() => removeQueues([q], () => go(["streams"]))}>Delete</button>`}
    </div>
    ${unavailableMessages(vhost, name).map((f) => html`<${OneFinding} of=${{ ...f, vhost: "", queue: "" }} />`)}
    ${visible ? html`<${View} q=${q} vhost=${vhost} name=${name} past=${past} at=${at} lags=${lags} allowed=${allowed} reload=${reload} />`
      : actions.data && html`<${Empty}>You need the read permission for this stream to see its messages.<//>`}`;
}

/** A section with one page of a list. The list's parameters in the address begin with its title.
 * @param {{title: string, source: string, columns: object[], empty: string, always?: boolean}} props without always, an empty list is hidden */
function List({ title, source, columns, empty, always }) {
  const list = usePage(source, {}, title);
  if (!always && !list.error && !list.data?.total_count) return null;
  return html`<${Section} title=${title}><${Paged} list=${list} at=${title} by="name" caption=${title} columns=${columns} empty=${empty} /><//>`;
}

/** @param {{q: any, allowed: Allowed}} props */
function NamedConsumers({ q, allowed }) {
  const list = usePage(path("warren", "streams", q.vhost, q.name, "offsets"), {}, "named_");
  /** @param {Consumer} c */
  const buttons = (c) => html`<button type="button" disabled=${q.first_offset === undefined} onClick=${() => resetOffset(q, c, list.reload)}>Reset</button>${" "}
    <button type="button" class="danger" onClick=${() => deleteOffset(q, c, list.reload)}>Delete</button>`;
  return html`<${Section} title="Named consumers">
    <${Paged} list=${list} at="named_" by="name" caption="Named consumers" empty="No consumer has stored an offset." columns=${[
      { name: "Name", show: (/** @type {Consumer} */ c) => html`<span class="wrap">${c.name}</span>` },
      { name: "Stored offset", number: true, minor: true, show: (/** @type {Consumer} */ c) => (c.offset === -1 ? "none" : count(c.offset)) },
      { name: "Lag", key: "lag", number: true },
      { name: "Missed", number: true, show: (/** @type {Consumer} */ c) => missedBadge(c.missed) },
      ...(allowed.read ? [{ name: "", show: buttons }] : []),
    ]} />
  <//>`;
}

const connectionColumn = { name: "Connection", show: (/** @type {Client} */ c) => client(c.connection_details) };

const subscriptionColumns = [
  connectionColumn, { name: "Name", show: (/** @type {Subscription} */ s) => s.properties.name ?? "–" }, { name: "State", key: "activity_status" },
  { name: "Offset", number: true, show: (/** @type {Subscription} */ s) => (s.active ? count(s.offset) : "–") },
  { name: "Lag", number: true, show: (/** @type {Subscription} */ s) => (s.active ? count(s.offset_lag) : "–") },
];

/** Whether a stream moves messages to the object store, or has done so.
 * @param {{message_bytes_remote?: number, effective_settings?: Record<string, unknown>}} q */
const tiered = (q) => (q.message_bytes_remote ?? 0) > 0 || ["local-max-age", "local-max-length-bytes"].some((key) => q.effective_settings?.[key] !== undefined);

/** @param {{q: any, vhost: string, name: string, past: object, at: number, lags: object, allowed: Allowed}} props */
function Overview({ q, vhost, name, past, at, lags, allowed }) {
  /** @param {number} offset */
  const offsetText = (offset) => (q.messages > 0 ? count(offset) : "–");
  return html`
    <${QueueFindings} q=${q} except=${unavailableMessages(vhost, name)} />
    <div class="figures">
      <${Figure} name="Messages" value=${q.messages ?? "–"} />
      <${Figure} name="Size" value=${bytes(q.message_bytes)} />
      ${tiered(q) && html`<${Figure} name="Local" value=${bytes(q.message_bytes_local)} />
        <${Figure} name="Remote" value=${bytes(q.message_bytes_remote)} />`}
      <${Figure} name="Oldest offset" value=${offsetText(q.first_offset)} />
      <${Figure} name="Newest offset" value=${offsetText(q.committed_offset)} />
      <${Figure} name="Oldest message" value=${html`<${Age} of=${q.oldest_ready_at} />`} />
      ${q.messages_scheduled > 0 && html`<${Figure} name="Scheduled" value=${q.messages_scheduled} />`}
      <${Figure} name="Consumers" value=${q.consumers ?? "–"} />
    </div>
    <${TimeRange} retention="basic" />
    <div class="charts">
      <${LagChart} history=${lags} />
      <${Chart} title="Message rates" past=${past} now=${at} format=${rate} lines=${[["in", "Publish", "--blue"], ["out", "Deliver", "--orange"]]} />
    </div>
    <${NamedConsumers} q=${q} allowed=${allowed} />
    <${List} title="Consumers" always source=${path("warren", "queues", vhost, name, "consumers")} columns=${consumerColumns.slice(1)} empty="No consumer is connected." />
    <${List} title="Stream consumers" source=${path("warren", "streams", vhost, name, "consumers")} columns=${subscriptionColumns} />
    <${List} title="Stream publishers" source=${path("stream", "publishers", vhost, name)} columns=${[connectionColumn, ...streamPublisherColumns]} />
    <${List} title="Publishers" source=${path("warren", "queues", vhost, name, "publishers")} columns=${publisherColumns} />
    <${Ledger} of=${q.ledger} stream />
    <${Section} title="Details">
      <${Facts} of=${[
        ["Virtual host", vhost], ["Leader", html`<${Node} name=${q.node} />`], ["Replicas", q.members?.join(", ")],
        q.super_streams && ["Partition of", q.super_streams.map((/** @type {string} */ s) => html`<div><a href=${link(["streams", vhost, s, "partitions"])}>${s}</a></div>`)],
        ["Retention", retention(q)], ...deduplicationFacts(q), ["Policy", q.policy], ["Operator policy", q.operator_policy],
        ["Segment files", count(q.segments)], ["Commit latency", duration(q.commit_latency)],
      ]} />
    <//>`;
}

/** @param {{effective_settings?: Record<string, unknown>}} stream */
export function retention(stream) {
  if (!stream.effective_settings) return "–"; // a node of an earlier release has responded
  const limits = featuresOf({ effective_settings: stream.effective_settings, type: "stream", durable: false });
  return limits.length ? limits.map(({ title }) => html`<div class="line">${title}</div>`) : "unlimited";
}
