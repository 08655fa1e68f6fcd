// What a few letters may mean, asked of the broker.
import { get, query } from "./api.js";
import { link } from "./route.js";

const kinds = [
  ["queue", "queues", (q) => [q.vhost, q.name]],
  ["exchange", "exchanges", (x) => [x.vhost, x.name]],
  ["connection", "connections", (c) => [c.name]],
];

export async function find(text) {
  const lists = await Promise.all(
    kinds.map(([kind, where, segments]) =>
      get(where + query({ name: text, page: 1, page_size: 5, columns: "name,vhost,type" })).then(
        ({ items }) => items.map((v) => ({ kind: kind === "queue" && v.type === "stream" ? "stream" : kind, name: v.name || "(default)", href: link([where, ...segments(v)]) })),
        () => [], // a list that this user may not see has nothing to find
      ),
    ),
  );
  return lists.flat();
}
