// Connections, channels and consumers, of all nodes.
import { html } from "../lib/html.js";
import { useWatched } from "../lib/watch.js";
import { path, del } from "../lib/api.js";
import { link, go } from "../lib/route.js";
import { bytes, count, duration, rate, when, yes } from "../lib/format.js";
import { ctl } from "../lib/shell.js";
import { destroyAll } from "../parts/dialog.js";
import { Position } from "../parts/position.js";
import { Place } from "../parts/place.js";
import { Arguments, Badge, Facts, Node, Section, Trouble } from "../parts/small.js";
import { Listing, Paged, Table, usePage } from "../parts/table.js";

const state = (v) => html`<${Badge} is=${{ running: "ok", blocked: "bad", blocking: "warn", flow: "warn" }[v] || ""}>${v}<//>`;
const connection = (name) => html`<a class="line" href=${link(["connections", name])}>${name}</a>`;
/** @param {{protocol?: string}} c */
const isMQTT = (c) => !!c.protocol?.includes("MQTT");
/** @param {{protocol?: string}} c */
const isAMQP10 = (c) => !!c.protocol?.endsWith("AMQP 1-0");
/** @param {{protocol?: string, container_id?: string, client_properties?: {client_id?: string}}} c */
const clientID = (c) => (isMQTT(c) ? c.client_properties?.client_id : c.container_id);
/** A connection by its address, and what its client calls itself. */
export const client = (c) => html`${connection(c.name)}${(c.user_provided_name || clientID(c)) && html`<small>${c.user_provided_name || clientID(c)}</small>`}`;
const queue = (q) => html`<a href=${link(["queues", q.vhost, q.name])}>${q.name}</a>`;

/** A text for a header, in which a character is one octet: in UTF-8, as the node reads it. */
const octets = (text) => String.fromCharCode(...new TextEncoder().encode(text));

const close = (connections, done) =>
  destroyAll(connections, {
    kind: "connections", verb: "Close", what: "The reason is sent to each client. Most client libraries reconnect automatically.",
    fields: [{ name: "reason", label: "Reason", value: "Closed by an operator" }],
    command: (c, { reason }) => ctl("close_connection", c.name, reason), action: (c, { reason }) => del(path("connections", c.name), { headers: { "x-reason": octets(reason) } }),
  }, done);

export const Connections = () => html`
  <h1>Connections <${Place} /></h1>
  <${Listing} source="connections" by="name or client ID" id=${(c) => c.name} empty="No connections."
    actions=${[{ name: "Close", danger: true, run: close }]}
    columns=${[
      { name: "Name", key: "name", show: client },
      { name: "State", key: "state", show: (c) => html`${state(c.state)}${c.blocked_reason && html`<small>${c.blocked_reason}</small>`}` },
      { name: "Protocol", key: "protocol", minor: true, show: (c) => html`<span class="line">${c.protocol}</span>` },
      { name: "User", key: "user", minor: true },
      { name: "Virtual host", key: "vhost", minor: true },
      { name: "Node", key: "node", minor: true, show: (c) => html`<${Node} name=${c.node} />` },
      { name: "TLS", key: "ssl", minor: true, show: (c) => (c.ssl ? c.ssl_protocol : "–") },
      { name: "Channels", key: "channels", number: true, show: (c) => (isMQTT(c) || isAMQP10(c) || c.protocol === "stream" ? "–" : count(c.channels)) },
      { name: "From client", key: "recv_oct_details.rate", number: true, show: (c) => bytes(c.recv_oct_details?.rate) + "/s" },
      { name: "To client", key: "send_oct_details.rate", number: true, show: (c) => bytes(c.send_oct_details?.rate) + "/s" },
    ]} />`;

/** The members of protocol_details that a connection's page shows: key, label and format. */
const protocolFacts = [
  ["session_id", "Session ID"], ["clean_sess", "Clean start", yes], ["will_msg", "Will", yes], ["subscriptions", "Subscriptions", count], ["prefetch", "Prefetch", count],
  ["messages_unacknowledged", "Unacked", count], ["messages_unconfirmed", "Unconfirmed", count], ["messages_dropped", "QoS 0 messages dropped", count],
];

export function OneConnection({ name: [name] }) {
  const { data: c, error } = useWatched(path("connections", name));
  const channels = usePage(path("connections", name, "channels"));
  if (!c) return html`<h1>${name} <${Place} /></h1><${Trouble} error=${error} />`;
  return html`
    <h1>${name} ${state(c.state)} <${Place} /></h1>
    <${Trouble} error=${error} />
    <div class="tools"><button type="button" class="danger" onClick=${() => close([c], () => go(["connections"]))}>Close</button></div>
    <${Section} title="Client">
      <${Facts} of=${[
        c.blocked_reason && ["Reason for blocking", c.blocked_reason],
        ["Protocol", c.protocol], isMQTT(c) ? ["Client ID", clientID(c)] : ["Client-provided name", c.user_provided_name], isAMQP10(c) && ["Container ID", c.container_id],
        ["User", c.user], ["Virtual host", c.vhost], ["Node", html`<${Node} name=${c.node} />`], ["Connected at", when(c.connected_at)],
        ["Authentication", c.auth_mechanism], ["TLS", c.ssl ? `${c.ssl_protocol} ${c.ssl_cipher}` : "no"], [isMQTT(c) ? "Keep alive" : "Heartbeat", c.timeout + " s"], c.frame_max > 0 && ["Frame max", bytes(c.frame_max)],
        ["From client", bytes(c.recv_oct)], ["To client", bytes(c.send_oct)],
        ...protocolFacts.filter(([key]) => c.protocol_details?.[key] !== undefined).map(([key, label, show = String]) => [label, show(c.protocol_details[key])]),
      ]} />
    <//>
    <${Section} title="Client properties"><${Arguments} of=${c.client_properties} /><//>
    ${isAMQP10(c) ? html`<${Sessions} name=${name} vhost=${c.vhost} />` : c.protocol === "stream" ? html`<${Streams} name=${name} vhost=${c.vhost} />` : !isMQTT(c) && html`<${Section} title="Channels"><${Paged} list=${channels} by="channel name" caption="Channels" columns=${[{ name: "Number", number: true, show: (c) => c.number }, ...channelColumns.slice(1)]} empty="No channels." /><//>`}`;
}

/** @param {string} name @param {string} key */
const numberColumn = (name, key) => ({ name, key, number: true });

/**
 * The sessions and links of an AMQP 1.0 connection.
 * @param {{name: string, vhost: string}} props
 */
function Sessions({ name, vhost }) {
  const { data, error } = useWatched(path("connections", name, "sessions"));
  const session = { name: "Session", number: true, show: (s) => s.channel_number };
  const links = (title, key, columns) => html`<${Section} title=${title}><${Table} caption=${title} empty="No links."
    rows=${data?.flatMap((s) => s[key].map((l) => ({ ...s, ...l })))}
    columns=${[session, { name: "Link", key: "link_name" }, ...columns, numberColumn("Delivery count", "delivery_count"), numberColumn("Credit", "credit")]} /><//>`;
  return html`
    <${Section} title="Sessions"><${Table} caption="Sessions" rows=${data} error=${error} empty="No sessions." columns=${[
      session, numberColumn("Incoming window", "incoming_window"), numberColumn("Client's incoming window", "remote_incoming_window"),
      numberColumn("Unsettled deliveries", "outgoing_unsettled_deliveries"),
    ]} /><//>
    ${links("Publishing links", "incoming_links", [
      { name: "Target", show: (l) => l.target_address ?? "–" }, { name: "Settle mode", minor: true, show: (l) => l.snd_settle_mode },
      numberColumn("Unconfirmed", "unconfirmed_messages"),
    ])}
    ${links("Consuming links", "outgoing_links", [
      { name: "Source", show: (l) => html`${l.source_address}${l.filter.map((f) => html`<small>${f.name}: <code>${JSON.stringify(f.value)}</code></small>`)}` },
      { name: "Queue", show: (l) => (l.queue_name ? queue({ vhost, name: l.queue_name }) : "–") }, { name: "Ack required", minor: true, show: (l) => yes(!l.send_settled) },
    ])}`;
}

/**
 * A section with one page of a list. The list's parameters in the address begin with its title.
 * @param {{title: string, source: string, columns: object[]}} props
 */
const List = ({ title, source, columns }) => html`<${Section} title=${title}><${Paged} list=${usePage(source, {}, title)} at=${title} by="name" caption=${title} columns=${columns} /><//>`;

export const streamPublisherColumns = [
  { name: "Name", key: "reference" }, numberColumn("Published", "published"), numberColumn("Confirmed", "confirmed"), numberColumn("Errors", "errored"),
];

/**
 * The publishers and consumers of a stream protocol connection.
 * @param {{name: string, vhost: string}} props
 */
function Streams({ name, vhost }) {
  const stream = { name: "Stream", show: (c) => queue(c.queue) };
  return html`<${List} title="Stream publishers" source=${path("stream", "connections", vhost, name, "publishers")} columns=${[stream, ...streamPublisherColumns]} />
    <${List} title="Stream consumers" source=${path("stream", "connections", vhost, name, "consumers")} columns=${[
      stream, { name: "Name", show: (c) => c.properties.name }, { name: "State", key: "activity_status" },
      numberColumn("Offset", "offset"), numberColumn("Lag", "offset_lag"), numberColumn("Credit", "credits"),
    ]} />`;
}

const channelColumns = [
  { name: "Channel", key: "name", show: (c) => html`<a class="line" href=${link(["connections", c.connection_details?.name])}>${c.name}</a>${c.user_provided_name && html`<small>${c.user_provided_name}</small>`}` },
  { name: "State", key: "state", minor: true, show: (c) => state(c.state) },
  { name: "Mode", minor: true, show: (c) => (c.confirm ? "confirm" : c.transactional ? "transactional" : "–") },
  { name: "Prefetch", key: "prefetch_count", number: true, show: (c) => c.global_prefetch_count || c.prefetch_count || "unlimited" },
  { name: "Consumers", key: "consumer_count", number: true },
  { name: "Unacked", key: "messages_unacknowledged", number: true },
  { name: "Unconfirmed", key: "messages_unconfirmed", number: true },
  { name: "Publish", key: "message_stats.publish_details.rate", number: true, show: (c) => rate(c.message_stats?.publish_details?.rate || 0) },
  { name: "Deliver / get", key: "message_stats.deliver_get_details.rate", number: true, show: (c) => rate(c.message_stats?.deliver_get_details?.rate || 0) },
];

export const Channels = () => html`
  <h1>Channels <${Place} /></h1>
  <${Listing} source="channels" id=${(c) => c.name} columns=${[channelColumns[0], { name: "User", key: "user" }, { name: "Virtual host", key: "vhost" }, ...channelColumns.slice(1)]} empty="No channels." />`;

/** @param {{consumer_tag: string, browse?: boolean, filter?: string, stream_consumer_name?: string, arguments?: Record<string, unknown>}} c */
const tagAndFilters = (c) => {
  const values = c.arguments?.["x-stream-filter"];
  const list = [c.filter, values !== undefined && `x-stream-filter: ${[values].flat().join(", ")}`].filter(Boolean);
  const name = c.stream_consumer_name && html`<small>Name: <code>${c.stream_consumer_name}</code></small>`;
  return html`<span class="wrap">${c.consumer_tag}</span>${c.browse && html` <${Badge} title="Reads messages without consuming them">browsing<//>`}${name}${c.stream_next_offset !== undefined && html`<${Position} of=${c} />`}${list.map((text) => html`<small>Filter: <code>${text}</code></small>`)}`;
};

/** @param {string} name @param {{user_provided_name?: string}} of */
const clientOf = (name, of) => client({ name, user_provided_name: of.user_provided_name });

export const publisherColumns = [
  { name: "Connection", show: (p) => clientOf(p.connection_name, p) },
  { name: "User", key: "user" },
  { name: "Node", minor: true, show: (p) => html`<${Node} name=${p.node} />` },
  { name: "Channel", number: true, show: (p) => p.channel || "–" },
  { name: "Channel rate", number: true, show: (p) => rate(p.channel_publish_rate) },
];

export const consumerColumns = [
  { name: "Queue", key: "queue.name", show: (c) => queue(c.queue) },
  { name: "Consumer tag", key: "consumer_tag", show: tagAndFilters },
  { name: "Connection", key: "channel_details.connection_name", show: (c) => clientOf(c.channel_details.connection_name, c) },
  { name: "Active", key: "active", show: (c) => yes(c.active) },
  { name: "Ack required", key: "ack_required", show: (c) => yes(c.ack_required) },
  { name: "Exclusive", key: "exclusive", minor: true, show: (c) => yes(c.exclusive) },
  { name: "Prefetch", key: "prefetch_count", number: true, show: (c) => c.prefetch_count || "unlimited" },
  { name: "Unacked", key: "messages_unacknowledged", number: true },
  { name: "Channel rate", key: "channel_deliver_rate", number: true, show: (c) => rate(c.channel_deliver_rate) },
  { name: "Consumer timeout", key: "consumer_timeout", number: true, show: (c) => (c.consumer_timeout ? duration(c.consumer_timeout) : "–") },
];

export const Consumers = () => html`
  <h1>Consumers <${Place} /></h1>
  <${Listing} source="consumers" by="queue, tag or connection" id=${(c) => `${c.channel_details.connection_name} ${c.channel_details.number} ${c.consumer_tag} ${c.queue.name}`} columns=${[{ name: "Virtual host", key: "queue.vhost", show: (c) => c.queue.vhost }, ...consumerColumns]} empty="No consumers." />`;
