// What the page looks at, as it changes: one stream of server-sent events for all of
// it, opened again when something else is looked at or when it breaks. It is read with
// fetch, since an EventSource sends no credentials.
import { signal, effect } from "./html.js";
import { parseResponse } from "./response.js";
import { session, logout } from "./session.js";

/** Whether the node still tells what happens. */
export const connected = signal(true);

const hearers = new Map(); // of each path under api/
const newest = new Map(); // what was said last of each
let stream = new AbortController();
let opening = 0;

/** Calls hear with {status, body, at} now, if it is known, and whenever the answer of the path changes. */
export function follow(path, hear) {
  const all = hearers.get(path) || new Set();
  hearers.set(path, all.add(hear));
  if (newest.has(path)) hear(newest.get(path));
  if (all.size === 1) reopen();
  return () => {
    all.delete(hear);
    if (all.size) return;
    hearers.delete(path);
    newest.delete(path);
    reopen();
  };
}

/** A page that changes lets go of some paths and takes up others: one new stream is enough for that.
 *  A page that nobody sees has none: of six connections to a node all tabs of a browser live. */
function reopen() {
  clearTimeout(opening);
  opening = setTimeout(() => {
    stream.abort();
    stream = new AbortController();
    if (session.value && hearers.size && !document.hidden) listen(session.value.authorization, stream.signal);
  }, 20);
}

effect(() => {
  session.value;
  newest.clear();
  reopen();
});
document.addEventListener("visibilitychange", reopen);

async function listen(authorization, ended) {
  const watched = [...hearers.keys()].map((path) => "watch=" + encodeURIComponent("/api/" + path)).join("&");
  for (let wait = 200; !ended.aborted; wait = Math.min(2 * wait, 2000)) {
    try {
      const answer = await fetch("api/warren/events?" + watched, { credentials: "omit", headers: { authorization }, signal: ended });
      if (answer.status === 401) return logout(); // it was let in before
      if (answer.ok) {
        connected.value = true;
        wait = 200;
        await read(answer.body, ended);
      }
    } catch {
      // it is tried again; "connected" says so
    }
    if (ended.aborted) return;
    connected.value = false;
    await new Promise((resume) => setTimeout(resume, wait));
  }
}

async function read(body, ended) {
  const reader = body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    const silence = setTimeout(() => reader.cancel(), 40_000); // the node says something every 15 s
    const { value, done } = await reader.read().finally(() => clearTimeout(silence));
    if (done || ended.aborted) return;
    const events = (rest + value).split("\n\n");
    rest = events.pop();
    for (const event of events) {
      const data = event.split("\n").find((line) => line.startsWith("data: "));
      if (data) heard(parseResponse(data.slice(6)));
    }
  }
}

function heard({ watch, status, body }) {
  const path = watch.replace(/^\/api\//, "");
  const news = { status, body, at: Date.now() };
  newest.set(path, news);
  hearers.get(path)?.forEach((hear) => hear(news));
}
