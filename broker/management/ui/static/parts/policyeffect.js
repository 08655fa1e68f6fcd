// What a change of a policy would do, for the dialog that makes the change.
import { html } from "../lib/html.js";
import { post } from "../lib/api.js";
import { count } from "../lib/format.js";

/**
 * @typedef {{ count: number, names?: string[] }} Names
 * @typedef {{ detail: string, queues: Names, exchanges: Names }} Group
 * @typedef {object} Preview
 * @property {boolean} exists
 * @property {{ queues: Names, exchanges: Names }} applies
 * @property {Group[]} displaced
 * @property {Group[]} outranked
 * @property {Group[]} skipped
 * @property {Group[]} [merged]
 * @property {boolean} [offer_inherit]
 * @property {number} unlisted
 * @property {{ summary: string, unchecked?: string }} removal
 * @property {{ queue: string, exchange?: string, setting: string, detail: string }[]} removals
 * @property {number} removals_omitted
 * @property {string[]} warnings
 */

/** Previews a policy for a dialog's review, which asks for its name if messages would be removed, at once or later.
 * @param {string} target the policy's path @param {string} name @param {Blob} body @param {boolean} adding
 * @param {() => void} inherit adds the key inherit to the dialog's definition */
export async function reviewPolicy(target, name, body, adding, inherit) {
  /** @type {Preview} */
  const p = await post(target + "/preview", body);
  if (adding && p.exists) throw new Error(`The policy ${name} already exists. Choose another name, or edit that policy.`);
  const applies = { detail: p.applies.queues.count + p.applies.exchanges.count ? "Applies to" : "Applies to no existing queue or exchange", ...p.applies };
  const offer = p.offer_inherit && html`<p>With <code>inherit</code>, this policy adds its keys to those that it would displace. <button type="button" onClick=${inherit}>Keep the displaced keys</button></p>`;
  return { body: effect(p, [applies], offer), confirm: p.removals.length ? name : undefined };
}

/** Previews the deletion of a policy, which always needs its name.
 * @param {string} target @param {string} name */
export const reviewDeletion = async (target, name) => ({ body: effect(await post(target + "/delete-preview"), []), confirm: name });

/** @type {(p: Preview, first: Group[], offer?: unknown) => unknown} */
const effect = (p, first, offer) => html`
  <p class=${p.removals.length ? "trouble" : ""}><strong>${p.removal.summary}</strong></p>
  ${p.removals.length > 0 && html`<ul tabindex="0" aria-label="Removed messages">
    ${p.removals.map((r) => html`<li><code>${r.exchange ?? r.queue}</code> (${r.setting}): ${r.detail}.</li>`)}
    ${p.removals_omitted > 0 && html`<li>and ${count(p.removals_omitted)} more</li>`}
  </ul>`}
  ${offer}
  <p><small>${p.removal.unchecked ?? "Not checked: later removals, which this node's release does not predict."}</small></p>
  ${p.warnings.map((text) => html`<p class="trouble warn">${text}</p>`)}
  <dl>${[...first, ...(p.merged ?? []), ...p.displaced, ...p.outranked, ...p.skipped].map((g) => html`<dt>${g.detail}</dt>${names(g.queues, "queue")}${names(g.exchanges, "exchange")}`)}</dl>
  ${p.unlisted > 0 && html`<p>Other policies are displaced or win for ${count(p.unlisted)} more queues and exchanges.</p>`}`;

/** @type {(of: Names, noun: string) => unknown} */
const names = ({ count: n, names: list = [] }, noun) => n > 0 && html`<dd>
  ${`${count(n)} ${noun}${n > 1 ? "s" : ""}: `}${list.map((name, i) => html`${i > 0 && ", "}<code>${name || "(default)"}</code>`)}${n > list.length && ` and ${count(n - list.length)} more`}
</dd>`;
