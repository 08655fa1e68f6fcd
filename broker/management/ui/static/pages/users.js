import { html } from "../lib/html.js";
import { path, create, get, put, del } from "../lib/api.js";
import { closedReason } from "../lib/readonly.js";
import { link, go } from "../lib/route.js";
import { useWatched } from "../lib/watch.js";
import { ctl, inVHost, lines } from "../lib/shell.js";
import { ask, destroy } from "../parts/dialog.js";
import { Limits, limitSaver, quotas } from "../parts/limits.js";
import { Place } from "../parts/place.js";
import { Arguments, Badge, Section, Trouble } from "../parts/small.js";
import { Listing, Paged, usePage } from "../parts/table.js";
import { useVHosts } from "./queues.js";

const tagsOf = (u) => (Array.isArray(u.tags) ? u.tags : String(u.tags || "").split(",").filter(Boolean));

const tagsIn = (text) => text.split(/[\s,]+/).filter(Boolean);

const tagField = (value) => ({
  name: "tags", label: "Tags", value, hint: "Comma-separated: administrator, monitoring, policymaker, management or standby. Leave empty for a user that only connects over AMQP.",
});

/**
 * The API replaces a whole user, so the unedited values are read again. Those on the page could restore an old password or a revoked tag.
 * @param {{name: string}} shown @param {string} password empty to keep it @param {string} tags
 */
async function update(shown, password, tags) {
  const target = path("users", shown.name);
  const current = await get(target);
  const secret = password ? { password } : { password_hash: current.password_hash, hashing_algorithm: current.hashing_algorithm };
  await put(target, { ...secret, tags: tags === tagsOf(shown).join(",") ? current.tags : tags });
}

const change = (user, done) =>
  ask({
    title: user ? `Edit ${user.name}` : "Add a user",
    fields: [
      ...(user ? [] : [{ name: "name", label: "Name", required: true, autofocus: true }]),
      { name: "password", label: user ? "New password" : "Password", type: "password", required: !user, hint: user && "Leave empty to keep the current password" },
      tagField(user ? tagsOf(user).join(", ") : ""),
    ],
    command: (v) => {
      const name = user?.name ?? (v.name || "NAME"); // commands ask for the password
      return lines(!user && ctl("add_user", name), user && v.password && ctl("change_password", name), (user || v.tags) && ctl("set_user_tags", name, ...tagsIn(v.tags)));
    },
    action: async (v) => {
      const tags = tagsIn(v.tags).join(",");
      await (user ? update(user, v.password, tags) : create(path("users", v.name), { password: v.password, tags }));
      done();
    },
  });

const shownVHosts = 5;

/** @param {{vhosts?: string[]}} user */
const vhostsOf = ({ vhosts = [] }) =>
  vhosts.length ? html`<span class="wrap">${vhosts.slice(0, shownVHosts).join(", ")}${vhosts.length > shownVHosts && ` and ${vhosts.length - shownVHosts} more`}</span>` : "no access";

export const Users = () => html`
    <h1>Users <${Place} /></h1>
    <${Listing} source="users" parameters=${{ with_vhosts: true }} id=${(u) => u.name} aside=${(reload) => html`<button type="button" class="main" onClick=${() => change(null, reload)}>Add a user</button>`} columns=${[
      { name: "Name", key: "name", show: (u) => html`<a href=${link(["users", u.name])}>${u.name}</a>` },
      { name: "Tags", key: "tags", show: (u) => tagsOf(u).map((t) => html`<${Badge}>${t}<//> `) },
      { name: "Virtual hosts", show: vhostsOf },
      { name: "Password", show: (u) => (u.password_hash ? "set" : html`<${Badge} is="warn">none<//>`) },
      { name: "Limits", show: (u) => html`<${Arguments} of=${u.limits} />` },
    ]} />`;

const vhostField = (vhosts) => ({ name: "vhost", label: "Virtual host", required: true, options: vhosts.length === 1 ? vhosts : [["", "Select a virtual host"], ...vhosts] });

const permissionFields = (vhosts, p) => [
  ...(p ? [] : [vhostField(vhosts)]),
  ...["configure", "write", "read"].map((name) => ({ name, label: `${name[0].toUpperCase()}${name.slice(1)} regexp`, value: p ? p[name] : "", hint: name === "configure" && "Each regular expression matches queue and exchange names. An empty expression matches no name, and .* matches all." })),
];

export function OneUser({ name: [name] }) {
  const { data: user, error, reload } = useWatched(path("users", name));
  const { data: limits, reload: reloadLimits } = useWatched(path("user-limits", name));
  const permissions = usePage(path("users", name, "permissions"));
  const topics = usePage(path("users", name, "topic-permissions"), {}, "topic-");
  const [vhosts, unknown] = useVHosts();
  const { data: pair } = useWatched(closedReason.value && "standby");
  const onStandby = pair?.local_users.includes(name) ? "allowed" : "refused"; // other users are copied from the primary
  if (!user) return html`<h1>${name} <${Place} /></h1><${Trouble} error=${error} />`;
  const allow = (p) =>
    ask({
      title: p ? `Permissions for ${name} in ${p.vhost}` : `Set permissions for ${name}`,
      fields: permissionFields(vhosts, p),
      command: (v) => ctl("set_permissions", ...inVHost(p?.vhost ?? (v.vhost || "VHOST")), name, v.configure, v.write, v.read),
      action: async ({ vhost, ...rights }) => {
        if (!p && !Object.values(rights).some(Boolean)) throw new Error("Enter at least one expression. To let the user only connect to the virtual host and view it, enter ^$.");
        await (p ? put : create)(path("permissions", p?.vhost ?? vhost, name), rights);
        permissions.reload();
      },
    });
  const restrict = (p) =>
    ask({
      title: p ? `Topic permissions for ${name} on ${p.exchange || "the default exchange"}` : `Set topic permissions for ${name}`,
      text: "The user can publish to this topic exchange only with routing keys that match the write expression, and bind to it only with routing keys that match the read expression.",
      fields: [
        ...(p ? [] : [vhostField(vhosts), { name: "exchange", label: "Topic exchange", value: "amq.topic", required: true }]),
        ...["write", "read"].map((right) => ({ name: right, label: right === "write" ? "Write regexp" : "Read regexp", value: p ? p[right] : "^", hint: right === "write" && "A regular expression for routing keys, such as ^orders\\.{username}\\." })),
      ],
      command: (v) => ctl("set_topic_permissions", ...inVHost(p?.vhost ?? (v.vhost || "VHOST")), name, p?.exchange ?? v.exchange, v.write, v.read),
      action: async (v) => (await (p ? put : create)(path("topic-permissions", p?.vhost ?? v.vhost, name), { exchange: p?.exchange ?? v.exchange, write: v.write, read: v.read }), topics.reload()),
    });
  /** Without the name of an exchange the API would lift all restrictions in a virtual host: the default one's is made to allow everything. */
  const lift = ({ vhost, exchange }) => {
    const all = { exchange, write: ".*", read: ".*" };
    return {
      command: exchange ? ctl("clear_topic_permissions", ...inVHost(vhost), name, exchange) : ctl("set_topic_permissions", ...inVHost(vhost), name, "", all.write, all.read),
      action: async () => (await (exchange ? del(path("topic-permissions", vhost, name, exchange)) : put(path("topic-permissions", vhost, name), all)), topics.reload()),
    };
  };
  const limit = () =>
    ask({
      title: `Limits for ${name}`,
      fields: [["max-connections", "Max connections"], ["max-channels", "Max channels"], ...quotas].map(([key, label]) => ({ name: key, label, type: "number", value: user.limits?.[key] ?? "", hint: "Leave empty for no limit" })),
      command: (v) => {
        const set = Object.entries(v).filter(([, n]) => n !== "").map(([key, n]) => [key, Number(n)]);
        const lifted = Object.keys(user.limits || {}).filter((key) => v[key] === "");
        return lines(set.length > 0 && ctl("set_user_limits", name, JSON.stringify(Object.fromEntries(set))), lifted.map((key) => ctl("clear_user_limits", name, key)));
      },
      action: limitSaver(path("user-limits", name), user.limits, () => (reload(), reloadLimits())),
    });
  const remove = () =>
    destroy({
      title: `Delete ${name}`, name, what: "This also closes all of the user's connections.", command: ctl("delete_user", name),
      action: async () => (await del(path("users", name)), go(["users"])),
    });
  return html`
    <h1>${name} ${tagsOf(user).map((t) => html`<${Badge}>${t}<//> `)} <${Place} /></h1>
    <${Trouble} error=${error || unknown} />
    <div class="tools">
      <button type="button" data-standby=${onStandby} onClick=${() => change(user, reload)}>Password and tags</button>
      <button type="button" data-standby=${onStandby} onClick=${limit}>Limits</button>
      <button type="button" data-standby=${onStandby} class="danger" onClick=${remove}>Delete</button>
    </div>
    ${limits?.[0]?.usage && html`<${Section} title="Quotas"><${Limits} of=${limits[0]} /><//>`}
    <${Section} title="Permissions" aside=${html`<button type="button" data-standby=${onStandby} disabled=${!vhosts.length} onClick=${() => allow()}>Set permissions</button>`}>
      <${Paged} list=${permissions} by="virtual host" caption="Permissions" empty="This user has no access to any virtual host." columns=${[
        { name: "Virtual host", show: (p) => p.vhost },
        ...["configure", "write", "read"].map((right) => ({ name: `${right[0].toUpperCase()}${right.slice(1)} regexp`, show: (p) => html`<code>${p[right] || "(no access)"}</code>` })),
        { name: "", show: (p) => html`<button type="button" data-standby=${onStandby} onClick=${() => allow(p)}>Edit</button> <button type="button" data-standby=${onStandby} class="danger" onClick=${() =>
          destroy({ title: `Clear permissions for ${name} in ${p.vhost}`, name: p.vhost, what: "The user loses access to this virtual host. This also applies to open connections.", button: "Clear", command: ctl("clear_permissions", ...inVHost(p.vhost), name), action: async () => (await del(path("permissions", p.vhost, name)), permissions.reload()) })}>Clear</button>` },
      ]} />
    <//>
    <${Section} title="Topic permissions" aside=${html`<button type="button" data-standby=${onStandby} disabled=${!vhosts.length} onClick=${() => restrict()}>Set topic permissions</button>`}>
      <${Paged} list=${topics} by="virtual host or exchange" at="topic-" caption="Topic permissions" empty="No topic permissions are set, so all routing keys are allowed." columns=${[
        { name: "Virtual host", show: (p) => p.vhost }, { name: "Exchange", show: (p) => p.exchange || "(default)" },
        { name: "Write regexp", show: (p) => html`<code>${p.write}</code>` }, { name: "Read regexp", show: (p) => html`<code>${p.read}</code>` },
        { name: "", show: (p) => html`<button type="button" data-standby=${onStandby} onClick=${() => restrict(p)}>Edit</button> <button type="button" data-standby=${onStandby} class="danger" onClick=${() =>
          destroy({ title: "Clear topic permissions", name: p.exchange || "(default)", what: "The user will be able to use any routing key on this exchange.", button: "Clear", ...lift(p) })}>Clear</button>` },
      ]} />
    <//>`;
}
