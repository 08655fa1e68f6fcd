// The way to the HTTP API: the public one, which any other tool may use as well.
import { signal } from "./html.js";
import { parseResponse } from "./response.js";
import { session, logout } from "./session.js";

/** The warnings that came with the latest successful change, such as a policy key that has no effect.
 * @type {{ value: string[] }} */
export const warnings = signal([]);

/** Returns the texts of a Warning header, which are quoted as Go strings.
 * @param {string | null} header */
const warningsIn = (header) =>
  [...(header ?? "").matchAll(/299 - "((?:[^"\\]|\\.)*)"/g)].map(([, text]) =>
    text.replace(/\\(?:u(\w{4})|U(\w{8})|(.))/g, (_, short, long, char) => char ?? String.fromCodePoint(parseInt(short ?? long, 16))));

/** A path under api/ of segments, each escaped: path("queues", "/", "a b"). */
export const path = (...segments) => segments.map(encodeURIComponent).join("/");

/** A query of those values that say something. */
export function query(values) {
  const q = new URLSearchParams();
  for (const [k, v] of Object.entries(values)) if (v !== undefined && v !== null && v !== "" && v !== false) q.set(k, v);
  const text = q.toString();
  return text && "?" + text;
}

/** A refusal of the broker: its status and the reason in its words. */
export class Refusal extends Error {
  constructor(status, reason) {
    super(reason);
    this.status = status;
  }
}

/** Why an answer that the stream of events tells is none; undefined when it is one. */
export const refusalIn = ({ status, body }) => (status < 300 ? undefined : new Refusal(status, body?.reason || `The request failed with HTTP status ${status}.`));

export async function request(method, target, body, { headers = {}, signal } = {}) {
  // Browsers resolve the segments . and .., escaped or not, so the request would reach another object.
  const dots = target.split("?")[0].split("/").find((segment) => segment === "." || segment === "..");
  if (dots) throw new Refusal(400, `Browsers cannot send the name "${dots}" in a URL. Use warrenctl for this action.`);
  const init = { method, signal, credentials: "omit", headers: { ...headers, authorization: session.value?.authorization || "" } };
  if (body !== undefined) {
    init.body = body instanceof Blob ? body : JSON.stringify(body);
    init.headers["content-type"] = "application/json";
  }
  let answer, value;
  try {
    answer = await fetch("api/" + target, init);
    const text = await answer.text();
    value = text && answer.headers.get("content-type")?.includes("json") ? parseResponse(text) : text;
  } catch (err) {
    const timedOut = signal?.reason?.name === "TimeoutError";
    if (err.name === "AbortError" && !timedOut) throw err;
    const problem = timedOut ? "The node did not respond in time." : answer ? "The node's response was incomplete."
      : "Cannot reach the node. Check that it is running and that your network connection works.";
    throw new Refusal(0, method === "GET" ? problem : `${problem} A requested change may still have been made.`);
  }
  if (answer.status === 401 && value?.error !== "not_authorised") logout(); // "not_authorised" is known, and may not
  if (!answer.ok) throw Object.assign(new Refusal(answer.status, value?.reason || value?.error || answer.statusText), { body: value });
  if (method !== "GET") warnings.value = warningsIn(answer.headers.get("warning"));
  return value;
}

/** Returns the options that make a request fail if its connection hangs. A node ends most requests within 55 s, including their wait for admission. */
export const timeLimit = () => ({ signal: AbortSignal.timeout(60_000) });

export const get = (target, options) => request("GET", target, undefined, options);
export const put = (target, body = {}) => request("PUT", target, body);
/** Like put, but the node refuses to replace an existing object.
 * @param {string} target @param {object} body */
export const create = (target, body) => request("PUT", target, body, { headers: { "if-none-match": "*" } });
export const post = (target, body = {}, options = {}) => request("POST", target, body, options);
export const del = (target, options) => request("DELETE", target, undefined, options);
