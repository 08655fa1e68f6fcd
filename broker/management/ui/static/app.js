// The page's frame: who is logged in, where one can go, and what is shown.
import { html, render, useEffect, useLayoutEffect, useState, useRef } from "./lib/html.js";
import { warnings } from "./lib/api.js";
import { session, logout, may } from "./lib/session.js";
import { link, route } from "./lib/route.js";
import { connected } from "./lib/live.js";
import { cluster } from "./lib/figures.js";
import { closedReason } from "./lib/readonly.js";
import { shareSession } from "./lib/tabs.js";
import { Dialogs } from "./parts/dialog.js";
import { ClusterState } from "./parts/health.js";
import { clusterName, tabTitle } from "./parts/place.js";
import { Badge } from "./parts/small.js";
import { StandbyBanner } from "./parts/standby.js";
import { Login } from "./pages/login.js";
import { Overview } from "./pages/overview.js";
import { Nodes, OneNode } from "./pages/nodes.js";
import { Replication } from "./pages/replication.js";
import { Connections, OneConnection, Channels, Consumers } from "./pages/clients.js";
import { MQTTSessions, RetainedMessages } from "./pages/mqtt.js";
import { Links } from "./pages/links.js";
import { Exchanges, OneExchange } from "./pages/exchanges.js";
import { Queues } from "./pages/queues.js";
import { OneQueue } from "./pages/queue.js";
import { Streams, OneStream } from "./pages/streams.js";
import { FindMessage } from "./pages/find.js";
import { Stuck } from "./pages/stuck.js";
import { Users, OneUser } from "./pages/users.js";
import { VHosts } from "./pages/vhosts.js";
import { Policies } from "./pages/policies.js";
import { Definitions } from "./pages/definitions.js";
import { Audit } from "./pages/audit.js";

// The menu by group. Each entry: name, address, page, page of one of them, who may see it
const menu = {
  Monitor: [
    ["Overview", "", Overview],
    ["Why is it stuck?", "stuck", Stuck],
    ["Find a message", "find", FindMessage],
    ["Cluster", "nodes", Nodes, OneNode, may.monitor],
    ["Replication", "replication", Replication, null, may.monitor],
  ],
  Messaging: [
    ["Queues", "queues", Queues, OneQueue],
    ["Streams", "streams", Streams, OneStream],
    ["Exchanges", "exchanges", Exchanges, OneExchange],
    ["Retained messages", "retained", RetainedMessages],
    ["Shovels and federation", "links", Links, null, may.monitor],
  ],
  Clients: [
    ["Connections", "connections", Connections, OneConnection],
    ["Channels", "channels", Channels],
    ["Consumers", "consumers", Consumers],
    ["MQTT sessions", "mqtt-sessions", MQTTSessions],
  ],
  Administration: [
    ["Policies", "policies", Policies, null, may.policies],
    ["Virtual hosts", "vhosts", VHosts, null, may.administer],
    ["Users", "users", Users, OneUser, may.administer],
    ["Definitions", "definitions", Definitions, null, may.administer],
    ["Audit log", "audit", Audit, null, may.administer],
  ],
};
const places = Object.values(menu).flat();

const allowed = ([, , , , who]) => !who || who.value;

/** Lets the next Tab press reach the page's content. */
const focusContent = () => document.getElementById("main")?.focus({ preventScroll: true });

function App() {
  const { segments } = route.value;
  useEffect(() => {
    warnings.value = [];
    scrollTo(0, 0); // another page is read from its beginning
    document.querySelector(".side [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" }); // on a phone there is room for some of them
  }, [segments.join("/"), session.value]);
  useLayoutEffect(() => {
    if (!document.activeElement?.closest("main, dialog, .finder")) focusContent();
  }, [segments.join("/"), session.value]);
  const [at = "", ...rest] = segments;
  const place = places.find((p) => p[1] === at && allowed(p));
  document.title = session.value ? tabTitle(place?.[0]) : "Warren";
  if (!session.value) return html`<${Login} />`;
  const Page = place && (rest.length && place[3] ? place[3] : place[2]);
  return html`
    <a class="skip" href="#main" onClick=${(e) => { e.preventDefault(); document.getElementById("main").focus(); }}>Skip to content</a>
    <header class="top">
      <a class="brand" href="#/"><${Mark} /> Warren</a>
      <span class="cluster" title=${clusterName.value && `Cluster ${clusterName.value}`}>${clusterName.value}</span>
      <${Finder} />
      <span class="grow" />
      <${State} />
      <${Theme} />
      <span class="who">${session.value.name}</span>
      <button type="button" class="quiet" onClick=${logout}>Log out</button>
    </header>
    <nav class="side" aria-label="Pages">
      ${Object.entries(menu).filter(([, entries]) => entries.some(allowed)).map(([group, entries]) => html`<div role="group" aria-label=${group}>
        <small aria-hidden="true">${group}</small>
        ${entries.filter(allowed).map(([name, where]) => html`<a href=${"#/" + where} aria-current=${where === at ? "page" : undefined}>${name}</a>`)}
      </div>`)}
    </nav>
    <main id="main" tabindex="-1"><${StandbyBanner} reason=${closedReason.value} /><${Warnings} />${Page ? html`<${Page} key=${segments.join("/")} name=${rest} />` : html`<h1>Page not found</h1>`}</main>
    <${Dialogs} />`;
}

/** Shows the warnings of the latest change, until the next change or another page. */
const Warnings = () => warnings.value.map((text) => html`<p class="trouble warn" role="alert">Warning: ${text}</p>`);

const Mark = () => html`<svg viewBox="0 0 32 32" width="22" height="22" aria-hidden="true"><rect width="32" height="32" rx="7" fill="var(--accent)" /><path d="M9 10 16 22 23 10M9 10h14" fill="none" stroke="#fff" stroke-width="2.4" /><circle cx="9" cy="10" r="3.6" fill="#fff" /><circle cx="23" cy="10" r="3.6" fill="#fff" /><circle cx="16" cy="22" r="3.6" fill="#fff" /></svg>`;

/** What is wrong, on every page; nothing when nothing is. */
function State() {
  const { nodes, alarms, errors = {} } = cluster.value;
  if (!connected.value) return html`<${Badge} is="warn">Reconnecting…<//>`;
  if (!may.monitor.value) return html`<span role="status" class="state">${errors.alarms && html`<${Badge} is="bad">${errors.alarms.message}<//>`}${alarms && !errors.alarms && html`<${Badge}>No alarms<//>`}</span>`;
  if (errors.nodes) return html`<${Badge} is="warn">Node status unavailable<//>`;
  if (!nodes) return null;
  return html`<${ClusterState} nodes=${nodes} />`;
}

/** Light, dark, or as the system has it. */
function Theme() {
  const [theme, set] = useState(localStorage.getItem("warren.theme") || "");
  useEffect(() => {
    theme ? localStorage.setItem("warren.theme", theme) : localStorage.removeItem("warren.theme");
    document.documentElement.dataset.theme = theme;
    dispatchEvent(new Event("theme"));
  }, [theme]);
  return html`<label class="inline"><span>Theme</span><select onChange=${(e) => set(e.target.value)}>
    ${[["", "System"], ["light", "Light"], ["dark", "Dark"]].map(([v, text]) => html`<option value=${v} selected=${v === theme}>${text}</option>`)}
  </select></label>`;
}

/** Goes anywhere by typing: "/" or Ctrl-K. */
function Finder() {
  const [text, set] = useState("");
  const [found, show] = useState([]);
  const [at, move] = useState(0);
  const box = useRef();
  useEffect(() => {
    const key = (e) => {
      const typing = /^(INPUT|TEXTAREA|SELECT)$/.test(e.target.tagName);
      if ((e.key === "/" && !typing) || (e.key === "k" && (e.ctrlKey || e.metaKey))) {
        e.preventDefault();
        box.current.focus();
        box.current.select();
      }
    };
    addEventListener("keydown", key);
    return () => removeEventListener("keydown", key);
  }, []);
  useEffect(() => {
    if (!text) return show([]);
    let over = false;
    const timer = setTimeout(async () => {
      const { find } = await import("./lib/find.js");
      const pages = places.filter(allowed).filter(([name]) => name.toLowerCase().includes(text.toLowerCase()));
      const list = [...pages.map(([name, where]) => ({ kind: "page", name, href: "#/" + where })), ...(await find(text))];
      const message = { kind: "message", name: "Find the message with this ID", href: link(["find"], { message_id: text.trim() }) };
      if (!over) show([...list.slice(0, 11), message]), move(0);
    }, 150);
    return () => ((over = true), clearTimeout(timer));
  }, [text]);
  const open = (hit) => hit && ((location.hash = hit.href), set(""), focusContent());
  const keys = (e) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (step) e.preventDefault(), move((at + step + found.length) % found.length);
    if (e.key === "Enter") open(found[at]);
    if (e.key === "Escape") set(""), focusContent();
  };
  return html`<div class="finder">
    <input ref=${box} type="search" role="combobox" aria-expanded=${found.length > 0} aria-controls="found" aria-activedescendant=${found.length ? "found-" + at : undefined}
      aria-label="Go to a page, queue, stream, exchange or connection" placeholder="Go to …  ( / )" value=${text} onInput=${(e) => set(e.target.value)} onKeyDown=${keys} />
    ${found.length > 0 && html`<ul id="found" role="listbox">${found.map((hit, i) => html`<li id=${"found-" + i} role="option" aria-selected=${i === at} onMouseDown=${(e) => (e.preventDefault(), open(hit))}><span>${hit.name}</span><small>${hit.kind}</small></li>`)}</ul>`}
  </div>`;
}

shareSession();
render(html`<${App} />`, document.getElementById("app"));
