// The list of streams, and the page of a super stream.
import { html, useRef, useState } from "../lib/html.js";
import { del, get, path, create, put } from "../lib/api.js";
import { bytes, count, rate } from "../lib/format.js";
import { interval, useFetched } from "../lib/poll.js";
import { go, link, route } from "../lib/route.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { TimeRange } from "../parts/chart.js";
import { ask, destroy } from "../parts/dialog.js";
import { unavailableMessages } from "../parts/findings.js";
import { LagChart, missedBadge, useLagHistory } from "../parts/lag.js";
import { publish } from "../parts/publish.js";
import { Place, whereabouts } from "../parts/place.js";
import { SuperStreamState } from "../parts/queuestate.js";
import { Badge, Empty, Figure, Node, Section, Trouble } from "../parts/small.js";
import { Listing, Table } from "../parts/table.js";
import { VHostChoice, queueState } from "./queues.js";
import { Stream, retention } from "./stream.js";

/**
 * @typedef {object} Summary A stream or a super stream. The statistics are missing if they are unknown.
 * @property {string} name
 * @property {string} vhost
 * @property {boolean} super_stream
 * @property {number} partitions
 * @property {string} state
 * @property {string[]} [binding_keys]
 * @property {string} [leader]
 * @property {Record<string, unknown>} [arguments]
 * @property {Record<string, unknown>} [effective_settings]
 * @property {number} [messages]
 * @property {number} [message_bytes]
 * @property {number} [publish_rate]
 * @property {number} [max_lag]
 * @property {number} [max_missed]
 * @typedef {{name: string, key?: string, number?: boolean, minor?: boolean, show?: (s: Summary) => unknown}} Column
 * @typedef {{vhost: string, create: boolean, create_super_stream: boolean}} VHostActions
 * @typedef {import("../parts/lag.js").Consumer} Consumer
 */

/** @param {Summary} s */
const stateBadge = (s) => html`${s.state !== "running" ? html`<${Badge} is=${s.state === "down" ? "bad" : "warn"}>${s.state}<//>`
    : s.super_stream ? html`<${SuperStreamState} key=${path(s.vhost, s.name)} s=${s} />` : queueState(s)}
  ${!s.super_stream && unavailableMessages(s.vhost, s.name).length > 0 && html`<small><${Badge} is="bad">messages unavailable<//></small>`}`;

/** @type {Column} */
const nameColumn = {
  name: "Name", key: "name",
  show: (s) => html`<a class="wrap" href=${link(["streams", s.vhost, s.name, ...(s.super_stream ? ["partitions"] : [])])}>${s.name}</a>
    ${s.super_stream && html`<small>super stream, ${count(s.partitions)} ${s.partitions === 1 ? "partition" : "partitions"}</small>`}`,
};

/** @type {Column[]} */
const statusColumns = [
  { name: "State", key: "state", show: stateBadge },
  { name: "Leader", key: "leader", minor: true, show: (s) => (s.super_stream ? "–" : html`<${Node} name=${s.leader} />`) },
  { name: "Retention", minor: true, show: (s) => (s.super_stream ? "per partition" : retention(s)) },
  { name: "Messages", key: "messages", number: true },
  { name: "Size", key: "message_bytes", number: true, show: (s) => bytes(s.message_bytes) },
  { name: "Incoming", key: "publish_rate", number: true, show: (s) => rate(s.publish_rate) },
  { name: "Consumers", key: "consumers", number: true },
  { name: "Largest lag", key: "max_lag", number: true, show: (s) => html`${count(s.max_lag)}${!!s.max_missed && html`<small>${missedBadge(s.max_missed)}</small>`}` },
];

/** @param {VHostActions[]} writable @param {() => void} done */
function addStream(writable, done) {
  /** @typedef {{vhost: string, name: string, partitions: string, days: string, size: string}} Values */
  /** @param {Values} v @param {string} prefix */
  const limits = (v, prefix) => ({ [prefix + "max-age"]: v.days ? v.days + "D" : undefined, [prefix + "max-length-bytes"]: v.size ? Number(v.size) : undefined });
  const vhosts = writable.map((x) => x.vhost);
  /** @param {Values} v */
  const mayPartition = (v) => writable.some((x) => x.vhost === v.vhost && x.create_super_stream);
  /** @param {Values} v */
  const isSuper = (v) => v.partitions && mayPartition(v);
  ask({
    title: "Add a stream", button: "Add",
    fields: [
      { name: "vhost", label: "Virtual host", options: vhosts, value: vhosts.find((v) => v === route.value.query.vhost) },
      { name: "name", label: "Name", required: true, autofocus: true },
      { name: "partitions", label: "Partitions", type: "number", when: mayPartition, hint: "Enter a number to create a super stream. The limits then apply to each partition." },
      { name: "days", label: "Maximum age in days", type: "number" },
      { name: "size", label: "Maximum size in bytes", type: "number", hint: "Without a limit, a stream grows until the disk alarm." },
    ],
    command: (/** @type {Values} */ v) => (isSuper(v)
      ? ctl("add_super_stream", ...inVHost(v.vhost), ...option("--partitions", v.partitions), ...given("--max-age", v.days && `P${v.days}D`), ...given("--max-length-bytes", v.size), v.name || "NAME")
      : ctl("declare_queue", ...inVHost(v.vhost), ...option("--type", "stream"), ...given("--arguments", (v.days || v.size) && JSON.stringify(limits(v, "x-"))), v.name || "NAME")),
    action: async (/** @type {Values} */ v) => {
      if (isSuper(v)) await put(path("stream", "super-streams", v.vhost, v.name), { partitions: Number(v.partitions), arguments: limits(v, "") });
      else await create(path("queues", v.vhost, v.name), { durable: true, arguments: { ...limits(v, "x-"), "x-queue-type": "stream" } });
      done();
    },
  });
}

export function Streams() {
  /** @type {{data?: VHostActions[], error?: Error}} */
  const { data: vhosts = [], error } = useFetched("warren/stream-actions");
  const writable = vhosts.filter((v) => v.create);
  const { vhost } = route.value.query;
  /** @param {() => void} reload */
  const aside = (reload) => html`<${VHostChoice} vhosts=${vhosts.map((v) => v.vhost)} />
    ${writable.length > 0 && html`<button type="button" class="main" onClick=${() => addStream(writable, reload)}>Add a stream</button>`}`;
  return html`
    <h1>Streams <${Place} /></h1>
    <${Trouble} error=${error} />
    <${Listing} source=${vhost ? path("warren", "streams", vhost) : "warren/streams"} id=${(/** @type {Summary} */ s) => path(s.vhost, s.name, s.super_stream)} empty="No streams." stacked
      aside=${aside} columns=${[nameColumn, ...(vhosts.length > 1 ? [{ name: "Virtual host", key: "vhost" }] : []), ...statusColumns]} />`;
}

/** A super stream can have the name of a stream, so its address has a further segment.
 * @param {{name: string[]}} props */
export const OneStream = ({ name: [vhost, name, partitions] }) => html`<${partitions ? SuperStream : Stream} vhost=${vhost} name=${name} />`;

/** @param {Summary} s */
const deleteSuperStream = (s) =>
  destroy({
    title: `Delete ${s.name}`, name: s.name,
    what: `${whereabouts("The super stream is", [s])} This deletes the super stream's exchange and all its partitions, with their stored offsets and messages (currently ${count(s.messages)}).`,
    command: ctl("delete_super_stream", ...inVHost(s.vhost), s.name),
    action: async () => (await del(path("warren", "super-streams", s.vhost, s.name)), go(["streams"])),
  });

const maxSummed = 100; // the number of names in the API's response
const slowInterval = 10_000; // ms

/** For each request, the partitions' leaders send all their stored offsets. If there are many, the page is updated less often.
 * @param {{partitions: number, named_consumers: Consumer[] | null}} s */
const intervalOf = ({ partitions, named_consumers: names }) => (names && (names.length === maxSummed || names.length * partitions > 1000) ? slowInterval : interval);

/** @param {{vhost: string, name: string}} props */
function SuperStream({ vhost, name }) {
  const source = path("warren", "super-streams", vhost, name);
  const [s, setSummary] = useState();
  const [error, setError] = useState();
  const actions = useFetched(source + "/actions");
  const pause = useRef(interval);
  const lags = useLagHistory(async (signal) => {
    const summary = await get(source, { signal }).catch((e) => (setError(e), Promise.reject(e)));
    setSummary(summary);
    setError();
    pause.current = intervalOf(summary);
    return summary.named_consumers?.slice(0, 20) ?? [];
  }, () => pause.current);
  if (!s) return html`<h1>${name} <${Place} /></h1><${Trouble} error=${error} />`;
  /** @type {Column} */
  const keys = { name: "Binding key", show: (p) => html`<code>${p.binding_keys?.join(", ")}</code>` };
  return html`
    <h1>${name} <${Badge}>super stream<//> ${stateBadge(s)} <${Place} /></h1>
    <${Trouble} error=${error || actions.error} />
    <div class="tools">
      <a href=${link(["exchanges", vhost, name])}>View the exchange</a>
      <span class="grow" />
      ${actions.data?.publish && html`<button type="button" onClick=${() => publish(vhost, name, s.partition_details[0]?.binding_keys[0] ?? "", undefined)}>Publish</button>`}
      ${actions.data?.delete && html`<button type="button" class="danger" onClick=${() => deleteSuperStream(s)}>Delete</button>`}
    </div>
    <div class="figures">
      <${Figure} name="Partitions" value=${s.partitions} />
      <${Figure} name="Messages" value=${s.messages ?? "–"} />
      <${Figure} name="Size" value=${bytes(s.message_bytes)} />
      <${Figure} name="Incoming" value=${rate(s.publish_rate)} />
      <${Figure} name="Consumers" value=${s.consumers ?? "–"} />
    </div>
    <${TimeRange} retention="basic" />
    <div class="charts"><${LagChart} history=${lags} /></div>
    <${Section} title="Partitions"><div class="stacked">
      <${Table} caption="Partitions" rows=${s.partition_details} empty="This super stream has no partitions." columns=${[nameColumn, keys, ...statusColumns]} />
    </div><//>
    <${SummedConsumers} of=${s.named_consumers} />`;
}

/** @param {{of: Consumer[] | null}} props */
const SummedConsumers = ({ of }) => html`<${Section} title="Named consumers">
  <p>These are sums over the partitions in which a name has stored an offset. To browse messages or to reset an offset, open a partition.</p>
  ${of ? html`<${Table} caption="Named consumers" rows=${of} empty="No consumer has stored an offset." columns=${[
    { name: "Name", show: (/** @type {Consumer} */ c) => html`<span class="wrap">${c.name}</span>` }, { name: "Lag", key: "lag", number: true },
    { name: "Missed", number: true, show: (/** @type {Consumer} */ c) => missedBadge(c.missed) },
  ]} />` : html`<${Empty}>The lag is unknown, because the leader of a partition has not reported it.<//>`}
  ${of?.length === maxSummed && html`<small>Only the ${maxSummed} names with the largest lag are shown.</small>`}
<//>`;
