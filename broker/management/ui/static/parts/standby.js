// The cluster's role in a pair of a primary and a standby.
import { html } from "../lib/html.js";
import { bytes, duration, when } from "../lib/format.js";
import { useWatched } from "../lib/watch.js";
import { connected } from "../lib/live.js";
import { may } from "../lib/session.js";
import { Badge, Facts, Section, Trouble } from "./small.js";
import { SwitchoverButton, SwitchoverProgress } from "./switchover.js";

/**
 * The response of GET /api/standby. Unknown values are null.
 * @typedef {object} StandbyStatus
 * @property {string} role
 * @property {string} state
 * @property {string} peer_name
 * @property {string[]} peer_urls
 * @property {number | null} lag_seconds
 * @property {string | null} recovery_point
 * @property {boolean} [recovery_point_given_up]
 * @property {number | null} bytes_left
 * @property {string} last_error
 * @property {number} max_lag_seconds
 * @property {boolean} [max_lag_suspended]
 */

/**
 * Tells every user, on every page, why the cluster refuses clients and changes.
 * @param {{reason?: string}} props
 * @returns {unknown}
 */
export const StandbyBanner = ({ reason }) => reason && html`<p class="trouble warn" role="status">Read-only: ${reason}</p>`;

/**
 * Shows the state of the pair. It shows no old values while the status cannot be read, because the lag would look too small.
 * @returns {unknown}
 */
export function StandbyPanel() {
  const { data, error } = /** @type {{data?: StandbyStatus, error?: Error}} */ (useWatched("standby"));
  const trouble = error ?? (connected.value ? undefined : new Error("The state is unknown while the page reconnects."));
  const status = !trouble && data;
  return html`<${Section} title="Warm standby" aside=${status && may.administer.value && html`<${SwitchoverButton} status=${status} />`}>
    <${SwitchoverProgress} role=${data?.role} /><${Trouble} error=${trouble} />${status && html`<${Facts} of=${facts(status)} />`}
  <//>`;
}

/** @type {Record<string, string>} */
const looks = { following: "ok", copying: "warn", switching: "warn" };

/**
 * @param {StandbyStatus} s
 * @returns {unknown[]}
 */
const facts = (s) => [
  ["Role", s.role],
  [s.role === "primary" ? "State of the standby" : "State", html`<${Badge} is=${looks[s.state] ?? "bad"}>${s.state}<//>`],
  ["Other cluster", `${s.peer_name} (${s.peer_urls.join(", ")})`],
  ["Lag", s.state === "diverged" ? "nothing is copied" : s.lag_seconds === null ? "unknown" : duration(1000 * s.lag_seconds)],
  s.max_lag_seconds > 0 && ["Publishers are blocked above", duration(1000 * s.max_lag_seconds) + (s.max_lag_suspended ? " (suspended)" : "")],
  ["Recovery point", s.recovery_point ? when(Date.parse(s.recovery_point)) : s.recovery_point_given_up ? "given up until the standby has caught up" : "none"],
  ["Left to copy", s.bytes_left === null ? "unknown" : bytes(s.bytes_left)],
  ["Last error", s.last_error],
];
