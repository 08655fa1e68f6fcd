import { html } from "../lib/html.js";
import { path, query, create, del } from "../lib/api.js";
import { link, go, route } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";
import { count, rate, trend } from "../lib/format.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { bind, unbind } from "../parts/binding.js";
import { ask, destroy } from "../parts/dialog.js";
import { Place, whereabouts } from "../parts/place.js";
import { Arguments, Badge, Facts, Section, Trouble } from "../parts/small.js";
import { deduplicationFacts } from "../parts/deduplication.js";
import { ExplainRoute } from "../parts/explain.js";
import { Listing, Paged, usePage } from "../parts/table.js";
import { Messages } from "../parts/messages.js";
import { publish } from "../parts/publish.js";
import { Scheduled } from "../parts/scheduled.js";
import { life, living, useVHosts, VHostChoice } from "./queues.js";

const types = ["direct", "fanout", "topic", "headers", "x-consistent-hash", "x-modulus-hash", "x-random", "x-local-random", "x-recent-history", "x-delayed-message", "x-jms-topic", "x-message-deduplication"];
const features = (x) => [x.durable && "durable", x.auto_delete && "auto-delete", x.internal && "internal"].filter(Boolean).map((f) => html`<${Badge}>${f}<//> `);
const shown = (name) => name || "(default)";

const add = (vhosts, done) =>
  ask({
    title: "Add an exchange",
    fields: [
      { name: "vhost", label: "Virtual host", options: vhosts },
      { name: "name", label: "Name", required: true, autofocus: true },
      { name: "type", label: "Type", options: types },
      ...life,
      { name: "internal", label: "Internal (clients cannot publish to it directly)", type: "checkbox" },
      { name: "arguments", label: "Arguments", type: "textarea", hint: 'JSON, such as {"alternate-exchange": "unrouted"}. For x-message-deduplication: x-cache-ttl, x-cache-size' },
    ],
    button: "Add",
    command: (v) => ctl("declare_exchange", ...inVHost(v.vhost), ...option("--type", v.type), ...living(v), ...(v.internal ? option("--internal") : []), ...given("--arguments", v.arguments), v.name || "NAME"),
    action: async ({ vhost, name, ...v }) => (await create(path("exchanges", vhost, name), { ...v, arguments: JSON.parse(v.arguments.trim() || "{}") }), done()),
  });

export function Exchanges() {
  const [vhosts, unknown] = useVHosts();
  const vhost = route.value.query.vhost;
  return html`
    <h1>Exchanges <${Place} /></h1>
    <${Trouble} error=${unknown} />
    <${Listing} source=${vhost ? path("exchanges", vhost) : "exchanges"} id=${(x) => x.vhost + "\n" + x.name}
      aside=${(reload) => html`<${VHostChoice} vhosts=${vhosts} /><button type="button" class="main" disabled=${!vhosts.length} onClick=${() => add(vhosts, reload)}>Add an exchange</button>`}
      columns=${[
        { name: "Name", key: "name", show: (x) => html`<a href=${link(["exchanges", x.vhost, x.name || "amq.default"])}>${shown(x.name)}</a>` },
        ...(vhosts.length > 1 ? [{ name: "Virtual host", key: "vhost", minor: true }] : []),
        { name: "Type", key: "type" },
        { name: "Features", minor: true, show: features },
        { name: "Policy", key: "policy", minor: true, show: (x) => x.policy || "–" },
        { name: "Message rate in", key: "message_stats.publish_in_details.rate", number: true, show: (x) => rate(x.message_stats?.publish_in_details?.rate || 0) },
        { name: "Message rate out", key: "message_stats.publish_out_details.rate", number: true, show: (x) => rate(x.message_stats?.publish_out_details?.rate || 0) },
      ]} />`;
}

export function OneExchange({ name: [vhost, name] }) {
  const plain = name === "amq.default" ? "" : name;
  const { data: x, error, reload: again } = useWatched(path("exchanges", vhost, name));
  // There may be a hundred thousand of them. The default exchange has one of each queue, which says nothing.
  const out = usePage(plain && path("exchanges", vhost, name, "bindings", "source"));
  const { data: into, error: intoUnknown } = useWatched(plain && path("exchanges", vhost, name, "bindings", "destination") + query({ page: 1, page_size: drawn }));
  if (!x) return html`<h1>${shown(plain)} <${Place} /></h1><${Trouble} error=${error} />`;
  return html`
    <h1>${shown(plain)} ${features(x)} <${Place} /></h1>
    <${Trouble} error=${error} />
    <div class="tools">
      <button type="button" onClick=${() => publish(vhost, plain, "")}>Publish a message</button>
      ${plain && html`<button type="button" onClick=${() => bind(vhost, { source: plain }, out.reload)}>Bind</button>`}
      ${plain && !plain.startsWith("amq.") && html`<button type="button" class="danger" onClick=${() =>
        destroy({ title: `Delete ${plain}`, name: plain, what: `${whereabouts("The exchange is", [{ vhost }])} This also deletes its bindings${out.data && into ? ` (currently ${count(out.data.total_count + into.total_count)})` : ""}.`, command: ctl("delete_exchange", ...inVHost(vhost), plain), action: async () => (await del(path("exchanges", vhost, name)), go(["exchanges"])) })}>Delete</button>`}
    </div>
    <${Section} title="Details">
      <${Facts} of=${[
        ["Virtual host", vhost], ["Type", x.type], ["Policy", x.policy],
        ...(x.effective_policy_sources ? [["Policy keys", Object.entries(x.effective_policy_sources).map(([key, from]) => `${key} from ${from.policy ?? from.operator_policy}`).join(", ")]] : []),
        ["Arguments", html`<${Arguments} of=${x.arguments} />`],
        ...deduplicationFacts(x),
        ["Message rate in", rate(x.message_stats?.publish_in_details?.rate || 0)], ["Message rate out", rate(x.message_stats?.publish_out_details?.rate || 0)],
        x.messages_delayed !== undefined && ["Delayed", `${count(x.messages_delayed)}, ${trend(x.messages_delayed_details.rate)}`],
      ]} />
    <//>
    <${Section} title="Bindings">
      <${Trouble} error=${intoUnknown} />
      ${plain ? html`<${Paged} list=${out} by="destination or routing key" caption="Bindings" empty="No bindings. Unless an alternate exchange is set, messages published here are dropped, or returned if they are mandatory." columns=${[
        { name: "To", show: (b) => destination(b) }, { name: "Routing key", show: (b) => html`<code>${b.routing_key || "(empty)"}</code>` },
        { name: "Arguments", show: (b) => html`<${Arguments} of=${b.arguments} />` },
        { name: "", show: (b) => html`<button type="button" class="danger" onClick=${() => unbind(b, b.destination, out.reload)}>Unbind</button>` },
      ]}><${Picture} exchange=${x} into=${into} out=${out.data} /><//>` : html`<p>Every queue is implicitly bound to the default exchange, with the queue name as the routing key.</p>`}
    <//>
    <${ExplainRoute} key=${vhost + "\n" + name} vhost=${vhost} exchange=${name} />
    ${x.messages_delayed !== undefined && html`<${Messages} q=${x} vhost=${vhost} name=${name} reload=${again} /><${Scheduled} q=${x} vhost=${vhost} name=${name} reload=${again} />`}`;
}

export const destination = (b) => html`<a href=${link([b.destination_type === "queue" ? "queues" : "exchanges", b.vhost, b.destination])}>${b.destination}</a> <small>${b.destination_type}</small>`;

const drawn = 24; // on each side: more is for the table

/** Where messages come from and go to, as a picture: sources, the exchange, destinations. */
function Picture({ exchange, into, out }) {
  const [from, to] = [into?.total_count || 0, out?.total_count || 0];
  if (!from && !to) return null;
  const left = (into?.items || []).slice(0, drawn).map((b) => ({ name: shown(b.source), key: b.routing_key, href: link(["exchanges", b.vhost, b.source || "amq.default"]), is: "exchange" }));
  const right = (out?.items || []).slice(0, drawn).map((b) => ({ name: b.destination, key: b.routing_key, href: link([b.destination_type === "queue" ? "queues" : "exchanges", b.vhost, b.destination]), is: b.destination_type }));
  const step = 34, width = 1080, box = 220, straight = 130, height = Math.max(left.length, right.length, 1) * step + 10;
  const middle = height / 2, centre = width / 2;
  const y = (i, list) => middle + (i - (list.length - 1) / 2) * step;
  const cut = (text, most) => (text.length > most ? text.slice(0, most - 1) + "…" : text);
  const place = (list, x, towards) => list.map((b, i) => {
    const at = y(i, list), edge = towards > 0 ? x + box : x, knee = edge + towards * straight, hub = centre - towards * 80;
    return html`
      <path class="edge" d=${`M${edge} ${at} H${knee} C${(knee + hub) / 2} ${at} ${(knee + hub) / 2} ${middle} ${hub} ${middle}`} />
      <text class="key" x=${edge + towards * 8} y=${at - 5} text-anchor=${towards > 0 ? "start" : "end"}>${cut(b.key, 20)}</text>
      <a href=${b.href}><rect class=${b.is} x=${x} y=${at - 12} width=${box} height="24" rx=${b.is === "queue" ? 3 : 12} /><text x=${x + box / 2} y=${at + 4} text-anchor="middle">${cut(b.name, 30)}</text><title>${b.name}</title></a>`;
  });
  const begin = left.length ? 0 : centre - 81; // nothing leads here: the exchange is the left end
  const end = right.length ? width : centre + 81;
  return html`<svg class="bindings" viewBox=${`${begin} 0 ${end - begin} ${height}`} width=${end - begin} role="img" aria-label=${`Bindings of ${exchange.name}: ${from} incoming, ${to} outgoing`}>
    ${place(left, 0, 1)}${place(right, width - box, -1)}
    <rect class="exchange hub" x=${centre - 80} y=${middle - 15} width="160" height="30" rx="15" /><text x=${centre} y=${middle + 4} text-anchor="middle">${cut(exchange.name, 20)}</text>
  </svg>${Math.max(from, to) > drawn && html`<small>The diagram shows only the first ${drawn} of ${count(Math.max(from, to))} bindings.</small>`}`;
}
