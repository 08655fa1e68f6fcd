// A standby's switchover: its checks, the confirmation, the progress and the result.
import { html, signal, useEffect } from "../lib/html.js";
import { del, post } from "../lib/api.js";
import { when } from "../lib/format.js";
import { session } from "../lib/session.js";
import { ctl, option } from "../lib/shell.js";
import { ask } from "./dialog.js";
import { clusterName } from "./place.js";
import { Badge } from "./small.js";

/**
 * @typedef {{subject: string, result: string, text: string}} Check
 * @typedef {import("./standby.js").StandbyStatus} Status
 * @typedef {{force?: boolean}} Values
 * @typedef {{text?: string, busy?: boolean, failed?: boolean, at?: number}} Attempt
 */

const target = "standby/switchover";

/** What the latest attempt is doing, or how it has ended. It outlasts the dialog, as the switchover does.
 * @type {{value: Attempt}} */
const attempt = signal({});
session.subscribe(() => (attempt.value = {}));

/** Shows a step in progress, and returns a function that shows its result. That function returns false if the user has logged out since.
 * @param {string} text @returns {(result: Attempt) => boolean} */
function begin(text) {
  const step = (attempt.value = { busy: true, text });
  return (result) => {
    if (attempt.value !== step) return false;
    attempt.value = { ...result, at: Date.now() };
    return true;
  };
}

function dropResult() {
  if (!attempt.value.busy) attempt.value = {};
}

/** @type {Record<string, string>} */
const looks = { ok: "ok", warning: "warn", failed: "bad" };

/** @param {Status} s */
async function check(s) {
  const end = begin("Checking both clusters…");
  try {
    const { checks = [] } = await post(target, { dry_run: true });
    if (end({})) confirm(s, checks);
  } catch (error) {
    end({ failed: true, text: `A switchover is not possible: ${/** @type {Error} */ (error).message}` });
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
  const end = begin(`Switching over: waiting for ${s.peer_name} to close and send its last changes…`);
  try {
    await post(target, { force });
    end({ text: "The switchover is complete. This cluster is the primary, and accepts clients." });
  } catch (error) {
    const { status, message } = /** @type {Error & {status: number}} */ (error);
    const refused = status >= 400 && status < 500; // after any other failure, the clusters may continue
    end({ failed: true, text: refused ? `The switchover has failed: ${message}` : `The outcome is unknown, so check the role below: ${message}` });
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

/**
 * Shows the progress, and then the result until the user leaves the page or the cluster's role contradicts it.
 * @param {{role?: string}} props
 * @returns {unknown}
 */
export function SwitchoverProgress({ role }) {
  const { text, busy, failed, at } = attempt.value;
  useEffect(() => dropResult, []);
  useEffect(() => { // only when the role changes, because the status can lag behind the result
    if (role && role !== (attempt.value.failed ? "standby" : "primary")) dropResult();
  }, [role]);
  return text && html`<p class=${failed ? "trouble" : "switchover-progress"} role=${failed ? "alert" : "status"}>
    ${busy ? html`<progress aria-hidden="true" /> ` : `${when(at)}: `}${text}</p>`;
}
