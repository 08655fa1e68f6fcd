// The button that pauses and resumes a queue's deliveries.
import { html } from "../lib/html.js";
import { path, request } from "../lib/api.js";
import { ctl, inVHost } from "../lib/shell.js";
import { ask } from "./dialog.js";

/**
 * @param {{q: {vhost: string, name: string, state: string}, done: () => void}} props
 */
export function PauseButton({ q, done }) {
  /** @param {"pause" | "resume"} action */
  const send = (action) => request("PUT", path("queues", q.vhost, q.name, action)).then(done);
  const pause = () =>
    ask({
      title: `Pause ${q.name}`, button: "Pause", fields: [],
      text: "Consumers stay connected but receive no messages until the queue is resumed. Publishing, acknowledgements and message expiry continue.",
      command: () => ctl("pause_queue", ...inVHost(q.vhost), q.name), action: () => send("pause"),
    });
  const resume = () =>
    ask({
      title: `Resume ${q.name}`, button: "Resume", fields: [], text: "Consumers receive messages again.",
      command: () => ctl("resume_queue", ...inVHost(q.vhost), q.name), action: () => send("resume"),
    });
  return q.state === "paused" ? html`<button type="button" class="main" onClick=${resume}>Resume</button>` : html`<button type="button" onClick=${pause}>Pause</button>`;
}
