// The results of edits of dead letters. They outlast the form and the page, because a response can arrive after the user has left both.
import { html, signal } from "../lib/html.js";
import { session } from "../lib/session.js";

/** @typedef {{text: string, ok: boolean}} Result */

/** @type {{value: (Result & {source: string})[]}} */
const results = signal([]);
session.subscribe(() => (results.value = []));

/** Removes a queue's successes. A failure stays until the user dismisses it.
 * @param {string} source the API path of the queue's messages */
export function dropSuccesses(source) {
  results.value = results.value.filter((r) => r.source !== source || !r.ok);
}

/** Returns a function that shows a result, unless the current user has logged out by then.
 * @param {string} source @returns {(result: Result) => void} */
export function resultReporter(source) {
  const owner = session.value;
  return (result) => {
    if (session.value !== owner) return;
    dropSuccesses(source);
    results.value = [...results.value, { ...result, source }];
  };
}

/** @param {{source: string}} props */
export const EditResults = ({ source }) =>
  results.value.filter((r) => r.source === source).map((r) => r.ok
    ? html`<p class="outcome" role="status">${r.text}</p>`
    : html`<p class="trouble warn" role="alert">${r.text}${" "}
      <button type="button" onClick=${() => (results.value = results.value.filter((other) => other !== r))}>Dismiss</button></p>`);
