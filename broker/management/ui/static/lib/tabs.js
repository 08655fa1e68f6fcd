// Passes the login between the open tabs of one UI, so that a new tab needs no password. Nothing is stored outside the tabs.
import { logout, resume, session } from "./session.js";

/** Asks the other tabs for their login if this tab has none, and responds to theirs. A logout applies to all of them. */
export function shareSession() {
  // Different clusters may be served under different paths of one origin.
  const channel = new BroadcastChannel("warren.session " + new URL(".", location.href).pathname);

  let current = session.peek();
  let asking = !current && !location.search; // a query is the response of an identity provider

  channel.onmessage = ({ data: { wanted, offered, ended } }) => {
    if (wanted && current) channel.postMessage({ offered: current });
    if (offered && asking) resume(offered);
    if (ended && ended === current?.authorization) logout();
  };

  session.subscribe((/** @type {{authorization: string} | null} */ now) => {
    if (current && !now) channel.postMessage({ ended: current.authorization }); // otherwise a reload would undo the logout
    if (now) asking = false;
    current = now;
  });

  if (asking) channel.postMessage({ wanted: true });
  setTimeout(() => (asking = false), 5000); // later offers are meant for other tabs
}
