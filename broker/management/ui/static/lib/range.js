// The time range of charts. It is part of the page's address: ?range=600.
import { computed } from "./html.js";
import { route } from "./route.js";

/** @typedef {{ age: number, step: number, label: string }} Range age and step are in seconds */

/** Each step is a multiple of the interval at which a node keeps samples of that age by default.
 * @type {Range[]} */
export const ranges = [
  { age: 60, step: 1, label: "Last minute" },
  { age: 600, step: 10, label: "Last 10 minutes" },
  { age: 3600, step: 60, label: "Last hour" },
  { age: 28800, step: 600, label: "Last 8 hours" },
  { age: 86400, step: 1800, label: "Last day" },
];

/** The selected range, as a signal. */
export const range = computed(() => ranges.find(({ age }) => age === Number(route.value.query.range)) ?? ranges[0]);
