// All that is known about one message: the content of its expanded row.
import { html } from "../lib/html.js";
import { bytes, count, when } from "../lib/format.js";
import { Payload } from "./payload.js";
import { Age, Arguments, Badge } from "./small.js";

/**
 * @typedef {object} Envelope
 * @property {number} [offset] only in a stream
 * @property {string} state
 * @property {string} [consumer_tag]
 * @property {boolean} redelivered
 * @property {number} returned
 * @property {number} failed
 * @property {string} [reason] why a pending dead letter was dead-lettered
 * @property {string} exchange
 * @property {string} routing_key
 * @property {number} published_at
 * @property {number} [expires_at]
 * @property {Record<string, any>} properties
 * @typedef {import("./payload.js").Content & Envelope} Message
 */

/** Returns the properties other than the headers.
 * @param {Message} m */
export const propertiesOf = (m) => Object.entries(m.properties).filter(([name]) => name !== "headers" && !(name === "type" && m.amqp10_body)); // that type only marks the body as encoded

/** @param {Message} m @returns {[string, unknown][]} */
export const headersOf = (m) => Object.entries(m.properties.headers ?? {});

/** Returns the dead-letter history, newest first. A publisher can put anything in this header.
 * @param {Message} m */
export const deathsOf = (m) => [m.properties.headers?.["x-death"]].flat().filter((d) => typeof d?.reason === "string");

/** @param {unknown} value */
export const asText = (value) => (typeof value === "string" ? value : JSON.stringify(value));

/** @param {{m: Message, reason?: string}} props reason is why the message was dead-lettered */
export function State({ m, reason }) {
  return html`
    ${m.offset === undefined && html`<${Badge} is=${{ ready: "ok", dead_lettered: "warn" }[m.state] || ""}>${m.state.replace("_", "-").replace("unacknowledged", "unacked")}<//>`}${" "}
    ${reason && html`<${Badge} is="warn">${reason}<//>`}${" "}
    ${m.returned > 0 ? html`<${Badge} is="warn">requeued ${count(m.returned)} ${m.returned === 1 ? "time" : "times"}${m.failed > 0 && `, ${count(m.failed)} failed`}<//>` : m.redelivered && html`<${Badge} is="warn">redelivered<//>`}${" "}
    ${m.consumer_tag !== undefined && html`<span>consumer <code>${m.consumer_tag}</code></span>`}`;
}

/** @param {{m: Message, source: string, delayed?: boolean}} props source is the path of the list that has the message */
export function MessageDetails({ m, source, delayed }) {
  const lists = { Properties: propertiesOf(m), Headers: headersOf(m).filter(([name]) => !/^x-(first-|last-)?death/.test(name)) }; // deaths have their own lines
  return html`<div class="details">
    <header>
      <${State} m=${m} reason=${m.reason} />
      <span>${m.exchange || "(default)"} → <code>${m.routing_key || "(empty)"}</code></span>
      <span>${bytes(m.payload_bytes)}</span><span>${when(m.published_at)}, <${Age} of=${m.published_at} /> old</span>
      ${m.expires_at && html`<span>${delayed ? "due" : "expires"} ${when(m.expires_at)}</span>`}
    </header>
    ${deathsOf(m).map((d) => html`<div><${Badge} is="warn">${d.reason}<//> ${typeof d.count === "number" && d.count > 1 && `${count(d.count)} times `}in ${asText(d.queue)}, ${when(typeof d.time === "number" && 1000 * d.time)},
      ${" "}originally published to ${asText(d.exchange || "(default)")} → <code>${[d["routing-keys"]].flat().map(asText).join(", ")}</code></div>`)}
    <${Payload} m=${m} source=${source} state=${m.state === "dead_lettered" && m.state} />
    ${Object.entries(lists).map(([title, list]) => list.length > 0 && html`<div><small>${title}</small> <${Arguments} of=${Object.fromEntries(list)} /></div>`)}
  </div>`;
}
