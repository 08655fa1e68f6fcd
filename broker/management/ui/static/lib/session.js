// Who is logged in. The credentials live as long as the browser's tab, and are
// sent with each request by this page alone: the browser is told to add none.
import { signal, computed } from "./html.js";

const key = "warren.session";
const stored = JSON.parse(sessionStorage.getItem(key) || "null");

/** {authorization, name, tags, began, until} or null; until is when it ends, in ms since 1970, null: with the tab. */
export const session = signal(stored);
end(stored?.until);

export const may = {
  monitor: computed(() => has("monitoring", "administrator")),
  policies: computed(() => has("policymaker", "administrator")),
  administer: computed(() => has("administrator")),
};

function has(...tags) {
  return !!session.value && session.value.tags.some((t) => tags.includes(t));
}

const basic = (user, password) =>
  "Basic " + btoa(String.fromCharCode(...new TextEncoder().encode(`${user}:${password}`)));

/** Resolves when the broker knows the user; rejects with what it said. */
export const login = (user, password) => enter(basic(user, password));

async function enter(authorization, seconds) {
  const answer = await fetch("api/whoami", { credentials: "omit", headers: { authorization } });
  const body = await answer.json().catch(() => ({}));
  if (!answer.ok) throw new Error(body.reason || "Login failed");
  const tags = Array.isArray(body.tags) ? body.tags : String(body.tags || "").split(",");
  const ends = [seconds, body.login_session_timeout * 60].filter((s) => s > 0);
  const until = ends.length ? Date.now() + Math.min(...ends) * 1000 : null;
  resume({ authorization, name: body.name, tags, began: Date.now(), until });
}

/** Makes a session this tab's own, with the end that it already has. */
export function resume(given) {
  session.value = given;
  sessionStorage.setItem(key, JSON.stringify(given));
  end(given.until);
}

// A login at the identity provider: its code is of use to nobody who does not know the secret that it was asked for with.
const begun = "warren.login";
const here = () => new URL(".", location.href).href;
const url64 = (bytes) => btoa(String.fromCharCode(...new Uint8Array(bytes))).replace(/\+/g, "-").replace(/\//g, "_").replace(/=/g, "");
const random = () => url64(crypto.getRandomValues(new Uint8Array(32)));

/** Leaves for the identity provider of a resource server, which sends people back to this page. */
export async function signIn(resource) {
  if (!crypto.subtle) throw new Error("Single sign-on requires HTTPS. Open the management UI over HTTPS or on localhost.");
  const secret = random(), state = random();
  const challenge = url64(await crypto.subtle.digest("SHA-256", new TextEncoder().encode(secret)));
  sessionStorage.setItem(begun, JSON.stringify({ secret, state, resource, at: location.hash }));
  const way = "login?" + new URLSearchParams({ resource, page_url: here(), state, code_challenge: challenge });
  const answer = await fetch(way, { credentials: "omit", redirect: "manual" }); // who is not led on hears why on this page
  if (answer.type !== "opaqueredirect") throw new Error((await answer.json().catch(() => ({}))).reason || "Login failed");
  location.assign(way);
}

/** Ends the login of who comes back from there; of others it does nothing. */
export async function signedIn() {
  const told = new URLSearchParams(location.search);
  if (!told.has("state")) return;
  const { secret, state, resource, at } = JSON.parse(sessionStorage.getItem(begun) || "{}");
  sessionStorage.removeItem(begun);
  history.replaceState(null, "", location.pathname);
  location.replace(at || "#/"); // what was asked for before the login
  if (told.get("state") !== state) throw new Error("This login was not started from this browser tab. Log in again.");
  if (!told.has("code")) throw new Error(told.get("error_description") || told.get("error") || "Login failed");
  const answer = await fetch("api/login", {
    method: "POST", credentials: "omit",
    body: new URLSearchParams({ resource, page_url: here(), code: told.get("code"), code_verifier: secret }),
  });
  const body = await answer.json().catch(() => ({}));
  if (!answer.ok) throw new Error(body.reason || "Login failed");
  await enter("Bearer " + body.token.value, body.token.expires_in);
}

/** Logs out at a time, unless somebody has logged in anew by then. */
function end(until) {
  if (!until) return;
  const left = until - Date.now();
  if (left <= 0) return logout();
  setTimeout(() => session.value?.until === until && end(until), Math.min(left, 2 ** 31 - 1));
}

export function logout() {
  sessionStorage.removeItem(key);
  session.value = null;
}
