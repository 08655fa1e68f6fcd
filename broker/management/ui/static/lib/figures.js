// The cluster at a glance: what the head of the page and the overview show, and how it was.
import { signal, effect } from "./html.js";
import { refusalIn } from "./api.js";
import { connected, follow } from "./live.js";
import { may, session } from "./session.js";
import { Past } from "./past.js";

/** {overview, nodes, replication, at, errors: {overview, nodes, replication}}. Who may not know of nodes has alarms instead, or what they are in errors. */
export const cluster = signal({});

export const past = new Past("overview", {
  ready: "messages_backlog", unacked: "messages_unacknowledged",
  publish: "publish", confirm: "confirm", deliver: "deliver_get", ack: "ack", redeliver: "redeliver",
});

let reported; // when the node last sent the overview

function sample() {
  const { overview: o, errors } = cluster.value;
  if (!o || document.hidden) return; // who does not look is told nothing new
  const at = Date.now();
  past.add(at, connected.value && !errors.overview ? o : {}, reported);
  cluster.value = { ...cluster.value, at };
}

/** Keeps what an answer says, or why it says nothing: what was known before stays. */
const keep = (key) => (news) => {
  const { errors, ...was } = cluster.peek();
  const error = refusalIn(news);
  cluster.value = { ...was, ...(error ? {} : { [key]: news.body }), errors: { ...errors, [key]: error } };
};

effect(() => {
  if (!session.value) return;
  const ends = [past.keep(), follow("overview", (news) => ((reported = news.at), keep("overview")(news)))];
  ends.push(may.monitor.value ? follow("nodes", keep("nodes")) : follow("health/checks/alarms", keep("alarms")));
  if (may.monitor.value) ends.push(follow("warren/cluster", keep("replication")));
  const timer = setInterval(sample, 1000); // also when nothing changes: the past goes on
  return () => (clearInterval(timer), ends.forEach((end) => end()), (cluster.value = {}));
});
