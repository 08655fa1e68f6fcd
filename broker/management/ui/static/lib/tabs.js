// Passes the login between the open tabs of one UI, so that a new tab needs no password. No credentials are stored outside the tabs.
//
// Browsers isolate origins, not paths, so any page of the same origin can ask for the login. Such a page could also read the
// sessionStorage of a UI tab that it opens, or that navigates to it. Only an origin of its own protects the UI from other applications.
import { logout, resume, session } from "./session.js";

/** Asks the other tabs for their login if this tab has none, and responds to theirs. A logout applies to all of them. */
export function shareSession() {
  // Different clusters may be served under different paths of one origin. The name keeps their logins from being mixed up.
  const name = "warren.session " + new URL(".", location.href).pathname;
  const channel = new BroadcastChannel(name);

  // A tab that was closed or frozen during a logout has missed it, and must not bring the login back.
  const loggedOut = (/** @type {{began?: number} | null} */ login) => login && (login.began ?? 0) < Number(localStorage.getItem(name));
  if (loggedOut(session.peek())) logout();

  let current = session.peek();
  let asking = !current && !location.search; // a query is the response of an identity provider

  channel.onmessage = ({ data: { wanted, offered, ended } }) => {
    if (loggedOut(current)) logout();
    if (wanted && current) channel.postMessage({ offered: current });
    if (offered && asking) resume(offered);
    if (ended && ended === current?.authorization) logout();
  };

  session.subscribe((/** @type {{authorization: string} | null} */ now) => {
    if (current && !now) {
      if (!loggedOut(current)) localStorage.setItem(name, String((current.began ?? 0) + 1));
      channel.postMessage({ ended: current.authorization }); // otherwise a reload would undo the logout
    }
    if (now) asking = false;
    current = now;
  });

  if (asking) channel.postMessage({ wanted: true });
  setTimeout(() => (asking = false), 5000); // later offers are meant for other tabs
}
