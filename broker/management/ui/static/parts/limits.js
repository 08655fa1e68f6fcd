// The limits and quotas of a virtual host or a user.
import { html } from "../lib/html.js";
import { create, del, put } from "../lib/api.js";
import { bytes, count } from "../lib/format.js";
import { Arguments, Meter } from "./small.js";

/** The names and form labels of the quotas. @type {[string, string][]} */
export const quotas = [
  ["max-publish-rate", "Max messages published per second"],
  ["max-publish-byte-rate", "Max bytes published per second"],
  ["max-stored-bytes", "Max stored bytes"],
];

/**
 * Returns a function that saves a form of limits. It sends only the edited fields, and never replaces a limit that the form did not show.
 * @param {string} target the API path of the limits
 * @param {Record<string, number> | undefined} shown the limits when the form was opened
 * @param {() => void} done also called after a failure, because some limits may have changed
 * @returns {(values: Record<string, string | number>) => Promise<void>}
 */
export function limitSaver(target, shown, done) {
  /** @type {Record<string, number | undefined>} */
  const saved = { ...shown };
  return async (values) => {
    try {
      for (const [key, text] of Object.entries(values)) {
        const value = text === "" ? undefined : Number(text);
        if (value === saved[key]) continue;
        if (value === undefined) await del(`${target}/${key}`);
        else await (saved[key] === undefined ? create : put)(`${target}/${key}`, { value });
        saved[key] = value;
      }
    } finally {
      done();
    }
  };
}

/**
 * Shows plain limits as values, and quotas as meters.
 * @param {{of?: {value: Record<string, number>, usage?: Record<string, number>}}} props an entry of /api/vhost-limits or /api/user-limits
 */
export function Limits({ of }) {
  const limits = of?.value || {}, usage = of?.usage || {};
  const plain = Object.entries(limits).filter(([key]) => !(key in usage));
  const meters = Object.entries(usage).map(([key, used]) => {
    const show = key === "max-publish-rate" ? count : bytes, stored = key === "max-stored-bytes";
    const text = `${key}: ${show(used)} of ${show(limits[key])}${stored ? "" : " per second"}`;
    return html`<div class="quota"><${Meter} value=${used} most=${limits[key]} text=${text} bad=${stored && used >= limits[key]} /></div>`;
  });
  return html`${(plain.length > 0 || !meters.length) && html`<${Arguments} of=${Object.fromEntries(plain)} />`}${meters}`;
}
