// Requests that do not use the event stream: those that are made once, and those for which every response counts.
import { useEffect, useState } from "./html.js";
import { get } from "./api.js";

export const interval = 1000; // ms between a response and the next request
const timeout = 10_000; // ms

/** Runs step once per second while the page is visible. It returns a function that stops this, and cancels the current request.
 * @param {(signal: AbortSignal) => Promise<void>} step @param {(error: Error) => void} failed
 * @param {() => number} pause returns a different interval */
export function poll(step, failed, pause = () => interval) {
  const stop = new AbortController();
  (async () => {
    while (!stop.signal.aborted) {
      try {
        if (!document.hidden) await step(AbortSignal.any([stop.signal, AbortSignal.timeout(timeout)]));
      } catch (error) {
        if (!stop.signal.aborted) failed(/** @type {Error} */ (error));
      }
      await new Promise((resume) => setTimeout(resume, pause()));
    }
  })();
  return () => stop.abort();
}

/** Gets a path under api/ until a request succeeds.
 * @param {string} path @returns {{data?: any, error?: Error}} */
export function useFetched(path) {
  const [state, set] = useState({});
  useEffect(() => {
    const stop = poll(async (signal) => (set({ data: await get(path, { signal }) }), stop()), (error) => set({ error }));
    return stop;
  }, [path]);
  return state;
}
