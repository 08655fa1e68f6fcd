// A standby's switchover: its checks, the confirmation, the progress and the result.
import { html, signal } from "../lib/html.js";
import { del, post } from "../lib/api.js";
import { session } from "../lib/session.js";
import { ctl, option } from "../lib/shell.js";
import { ask } from "./dialog.js";
import { clusterName } from "./place.js";
import { Badge } from "./small.js";

/**
 * @typedef {{subject: string, result: string, text: string}} Check
 * @typedef {import("./standby.js").StandbyStatus} Status
 * @typedef {{force?: boolean}} Values
 */

const target = "standby/switchover";

/** What the latest attempt is doing, or how it has ended. It outlasts the dialog, as the switchover does.
 * @type {{value: {text?: string, busy?: boolean, failed?: boolean}}} */
const attempt = signal({});
session.subscribe(() => (attempt.value = {}));

/** @type {Record<string, string>} */
const looks = { ok: "ok", warning: "warn", failed: "bad" };

/** @param {Status} s */
async function check(s) {
  attempt.value = { busy: true, text: "Checking both clusters…" };
  try {
    const { checks = [] } = await post(target, { dry_run: true });
    attempt.value = {};
    confirm(s, checks);
  } catch (error) {
    attempt.value = { failed: true, text: `A switchover is not possible: ${/** @type {Error} */ (error).message}` };
  }
}

/** @param {Status} s @param {Check[]} checks */
function confirm(s, checks) {
  const name = clusterName.value ?? "switchover";
  const failed = checks.some((c) => c.result === "failed");
  ask({
    title: `Make ${name} the primary`, button: "Switch over", danger: true,
    text: `The primary, ${s.peer_name}, disconnects its clients and becomes the standby. This cluster accepts clients once it has all replicated messages.`,
    body: html`<ul class="switchover-checks">${checks.map((c) => html`<li><${Badge} is=${looks[c.result]}>${c.result}<//><span><b>${c.subject}</b>: ${c.text}</span></li>`)}</ul>`,
    fields: [
      ...(failed ? [{ name: "force", label: "Switch over although a check has failed", type: "checkbox", match: true }] : []),
      { name: "name", label: `Type ${name} to confirm`, required: true, match: name },
    ],
    command: (/** @type {Values} */ v) => ctl("switchover", ...(v.force ? option("--force") : [])),
    action: (/** @type {Values} */ v) => void run(s, v),
  });
}

/** @param {Status} s @param {Values} v */
async function run(s, { force }) {
  attempt.value = { busy: true, text: `Switching over: waiting for ${s.peer_name} to close and send its last changes…` };
  try {
    await post(target, { force });
    attempt.value = { text: "The switchover is complete. This cluster is the primary, and accepts clients." };
  } catch (error) {
    const { status, message } = /** @type {Error & {status: number}} */ (error);
    const refused = status >= 400 && status < 500; // after any other failure, the clusters may continue
    attempt.value = { failed: true, text: refused ? `The switchover has failed: ${message}` : `The outcome is unknown, so check the role below: ${message}` };
  }
}

const abort = () =>
  ask({
    title: "Abort the switchover", button: "Abort", text: "Both clusters keep their roles, and the primary accepts clients again.",
    command: ctl("switchover", ...option("--abort")), action: () => del(target),
  });

/**
 * @param {{status: Status}} props
 * @returns {unknown}
 */
export function SwitchoverButton({ status }) {
  if (status.role !== "standby") return null;
  return status.state === "switching"
    ? html`<button type="button" onClick=${abort}>Abort the switchover</button>`
    : html`<button type="button" disabled=${attempt.value.busy} onClick=${() => check(status)}>Switch over</button>`;
}

/** @returns {unknown} */
export function SwitchoverProgress() {
  const { text, busy, failed } = attempt.value;
  return text && html`<p class=${failed ? "trouble" : "switchover-progress"} role=${failed ? "alert" : "status"}>${busy && html`<progress aria-hidden="true" /> `}${text}</p>`;
}
