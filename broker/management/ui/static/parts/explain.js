// Shows where a message would be routed, without publishing it. The path is made of nested lists, so screen readers can follow it.
import { html, useRef, useState } from "../lib/html.js";
import { get, path, query } from "../lib/api.js";
import { link } from "../lib/route.js";
import { count } from "../lib/format.js";
import { ctl, inVHost, option } from "../lib/shell.js";
import { Field } from "./dialog.js";
import { Arguments, Badge, Command, Section, Trouble } from "./small.js";

/**
 * @typedef {Record<string, any>} Fields an object from the HTTP API; see docs/operate/explain-route.md
 * @typedef {Fields & { matched: Fields[], unmatched: Fields[] }} Step
 * @typedef {Fields & { steps: Step[], queues: Fields[] }} Route
 * @typedef {{ vhost: string, route: Route, seen: Set<number|string>, deadLetters?: Route[] }} Drawing the state of drawing one route
 */

/** @type {Record<string, string>} */
const colors = { routed: "ok", possible: "warn", unknown: "warn", unroutable: "bad", refused: "bad" };

/**
 * Checks that a field holds a JSON object.
 * @param {string} label
 * @param {string} text
 * @returns {string} the text between the braces. It is not encoded again, because JavaScript would change large numbers and 1.0.
 */
function members(label, text) {
  const object = text.trim() || "{}";
  try {
    JSON.parse(object);
  } catch (err) {
    throw new Error(`${label} must be a JSON object: ${err}`, { cause: err });
  }
  if (!object.startsWith("{")) throw new Error(`${label} must be a JSON object, such as {"name": "value"}.`);
  return object.slice(1, -1).trim();
}

/**
 * The form and its result.
 * @param {{ vhost: string, exchange: string }} props
 */
export function ExplainRoute({ vhost, exchange }) {
  const [key, setKey] = useState("");
  const [headerText, setHeaders] = useState("");
  const [otherText, setOthers] = useState("");
  const [{ report, command, error }, setResult] = useState({});
  const latest = useRef();
  /** @param {Event} event */
  const explain = async (event) => {
    event.preventDefault();
    latest.current = event;
    let result;
    try {
      const headers = members("Headers", headerText), others = members("Other properties", otherText);
      if (headers && "headers" in JSON.parse(`{${others}}`)) throw new Error("Give the headers in only one of the two fields.");
      const properties = (headers || others) && `{${[headers && `"headers":{${headers}}`, others].filter(Boolean).join(",")}}`;
      result = {
        report: await get(path("warren", "exchanges", vhost, exchange, "route") + query({ routing_key: key, properties })),
        command: ctl("explain_route", ...inVHost(vhost), ...(properties ? option("--properties", properties) : []), exchange, key),
      };
    } catch (err) {
      result = { error: err };
    }
    if (latest.current === event) setResult(result);
  };
  return html`<${Section} title="Explain a route"><div class="explain">
    <form onSubmit=${explain}>
      <${Field} name="route-key" label="Routing key" value=${key} set=${setKey} hint="Nothing is published" />
      <${Field} name="route-headers" label="Headers" value=${headerText} set=${setHeaders} hint='JSON, such as {"region": "eu", "CC": ["audit"]}' />
      <${Field} name="route-others" label="Other properties" value=${otherText} set=${setOthers} hint='JSON, such as {"message_id": "17"}' />
      <div class="tools"><button type="submit">Explain</button></div>
    </form>
    <${Trouble} error=${error} />
    <div aria-live="polite">${report && html`<p class="verdict"><${Badge} is=${colors[report.outcome]}>${report.outcome}<//> ${report.summary}</p>`}</div>
    ${report && html`
      <div class="path" role="group" aria-label="Path of the message" tabindex="0">
        ${step({ vhost, route: report, seen: new Set(), deadLetters: report.dead_letters }, 0)}
      </div>
      <${Command}>${command}<//>`}
  </div><//>`;
}

/**
 * Draws a queue or an exchange.
 * @param {string} vhost
 * @param {"queue"|"exchange"} kind
 * @param {string} name
 * @param {Fields} [facts]
 */
const box = (vhost, kind, name, { type, missing } = {}) => html`<span class="box ${missing ? "missing" : kind}">
  ${missing ? name : html`<a href=${link([kind + "s", vhost, name || "amq.default"])}>${name || "(default)"}</a>`}
  ${" "}<small>${type} ${kind}</small>${missing && html` <strong>missing</strong>`}
</span>`;

/** @param {string} [text] */
const why = (text) => text && html`<p class="why">${text}</p>`;

/**
 * @param {number} n
 * @param {string} what
 */
const omitted = (n, what) => n > 0 && html`<li class="off">${what} not shown: ${count(n)}</li>`;

/**
 * Draws an exchange and everything behind it. An exchange that is already drawn is only named, which ends cycles.
 * @param {Drawing} d
 * @param {number} index
 * @returns {unknown}
 */
function step(d, index) {
  const s = d.route.steps[index];
  if (!s) return null;
  const self = box(d.vhost, "exchange", s.exchange, s);
  if (d.seen.has(index)) return html`${self} <small>shown above</small>`;
  d.seen.add(index);
  const branches = [
    ...s.matched.map((b) => binding(d, b)), omitted(s.matched_count - s.matched.length, "Matching bindings"),
    ...s.unmatched.map((b) => binding(d, b)), omitted(s.unmatched_count - s.unmatched.length, "Other bindings"),
    s.alternate && alternate(d, s.alternate),
  ].filter(Boolean);
  return html`${self}${s.notes.map(why)}${branches.length > 0 && html`<ul aria-label=${`From exchange ${s.exchange || "(default)"}`}>${branches}</ul>`}`;
}

/**
 * @param {Drawing} d
 * @param {Fields} b
 * @returns {unknown}
 */
function binding(d, b) {
  const [is, state] = b.near_miss ? ["warn", "near miss"] : b.reason ? ["", "no match"] : b.candidate ? ["warn", "candidate"] : ["ok", "match"];
  return html`<li class=${b.reason ? "off" : ""}>
    <${Badge} is=${is}>${state}<//> <code>${b.routing_key || "(empty key)"}</code>
    ${Object.keys(b.arguments).length > 0 && html` <${Arguments} of=${b.arguments} />`} to${" "}
    ${b.step === undefined ? box(d.vhost, b.destination_type, b.destination) : step(d, b.step)}
    ${why(b.reason)}${!b.reason && b.destination_type === "queue" && deadLetters(d, b.destination)}
  </li>`;
}

/**
 * @param {Drawing} d
 * @param {Fields} a
 * @returns {unknown}
 */
const alternate = (d, a) => html`<li class=${a.used ? "" : "off"}>
  <${Badge} is=${a.missing ? "bad" : a.used ? "ok" : ""}>alternate<//> set by ${a.source}${a.used ? "" : ", not needed"}:${" "}
  ${a.step === undefined ? box(d.vhost, "exchange", a.exchange, a) : step(d, a.step)}
</li>`;

/**
 * Draws the route of a queue's dead letters, once per queue.
 * @param {Drawing} d
 * @param {string} queue
 */
function deadLetters(d, queue) {
  if (!d.deadLetters || d.seen.has(queue) || !d.route.queues.some((q) => q.name === queue)) return null;
  d.seen.add(queue);
  const route = d.deadLetters.find((r) => r.queue === queue);
  if (!route) return html` <small>no dead-letter exchange</small>`;
  return html`<ul aria-label=${`Dead letters of ${queue}`}><li>
    <${Badge} is=${colors[route.outcome]}>dead letters: ${route.outcome}<//> <code>${route.routing_key || "(empty key)"}</code> to${" "}
    ${step({ vhost: d.vhost, route, seen: new Set() }, 0)}${why(route.summary)}
  </li></ul>`;
}
