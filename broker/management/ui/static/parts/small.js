// Small things that every page is made of.
import { html, useEffect, useRef, useState } from "../lib/html.js";
import { cluster } from "../lib/figures.js";
import { compact, duration, trend } from "../lib/format.js";
import { may } from "../lib/session.js";

/** A word with a colour that says how good it is: ok, warn, bad or none. */
export const Badge = ({ is = "", title, children }) => html`<span class="badge ${is}" title=${title}>${children}</span>`;

/** A node's name, with the way to its page for who may see it. */
export const Node = ({ name }) => (!name ? html`<${Badge} is="bad">none<//>` : may.monitor.value ? html`<a href=${"#/nodes/" + encodeURIComponent(name)}>${name}</a>` : name);

/** A part of a whole, with a mark where it becomes a problem, unless it is plain. */
export function Meter({ value, most, text, bad, plain }) {
  const part = most > 0 ? Math.min(1, value / most) : 0;
  return html`<span class="meter ${bad ? "bad" : part > 0.8 && !plain ? "warn" : ""}" role="img" aria-label=${text}>
    <svg viewBox="0 0 100 6" preserveAspectRatio="none" aria-hidden="true"><rect class="whole" width="100" height="6" /><rect class="part" width=${100 * part} height="6" /></svg>
    <span>${text}</span>
  </span>`;
}

/** How long ago something was, in ms since 1970: it grows while nothing else changes. */
export const Age = ({ of }) => (cluster.value.at, isFinite(of) && of ? duration(Math.max(0, Date.now() - of)) : "–");

/** A figure that matters, with what it means, and how it moves or what else there is to say. */
export const Figure = ({ name, value, move, note = move !== undefined && trend(move), href, is = "", title }) => {
  const inner = html`<dt>${name}</dt><dd class=${is}>${typeof value === "number" ? compact(value) : value}</dd>${note && html`<dd class="note">${note}</dd>`}`;
  return href ? html`<a class="figure" href=${href} title=${title}><dl>${inner}</dl></a>` : html`<div class="figure"><dl>${inner}</dl></div>`;
};

/** Names and values below each other. */
export const Facts = ({ of }) => html`<dl class="facts">
  ${of.filter(Boolean).map(([name, value]) => html`<div><dt>${name}</dt><dd>${value === undefined || value === null || value === "" ? "–" : value}</dd></div>`)}
</dl>`;

/** A table of arguments, such as a queue's. */
export const Arguments = ({ of = {} }) => {
  const rows = Object.entries(of);
  return rows.length ? html`<span class="arguments">${rows.map(([k, v]) => html`<span><code>${k}</code> ${typeof v === "string" ? v : JSON.stringify(v)}</span>`)}</span>` : "–";
};

export const Trouble = ({ error }) => error && html`<p class="trouble" role="alert">${error.message}</p>`;

/** Replaces the page's address, without a step in the browser's history.
 * @param {{to: string}} props */
export function Redirect({ to }) {
  useEffect(() => location.replace(to), [to]);
  return null;
}

export const Empty = ({ children }) => html`<p class="empty">${children}</p>`;

/** Copies the text of an element, and says whether it did. Over plain HTTP browsers have no clipboard: there it is selected first. */
async function copyOf(element) {
  try {
    await navigator.clipboard.writeText(element.textContent);
    return true;
  } catch {
    getSelection().selectAllChildren(element);
    return document.execCommand("copy");
  }
}

/** A command to copy. */
export function Command({ children }) {
  const code = useRef();
  const [said, say] = useState("Copy");
  const copy = async () => {
    say((await copyOf(code.current)) ? "Copied" : "Press Ctrl-C");
    setTimeout(() => say("Copy"), 1500);
  };
  return html`<span class="command"><code ref=${code}>${children}</code><button type="button" class="quiet" onClick=${copy} aria-label="Copy command">${said}</button></span>`;
}

export const Section = ({ title, aside, children }) => html`<section><header><h2>${title}</h2>${aside}</header>${children}</section>`;
