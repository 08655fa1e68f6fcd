// Numbers as people read them.
const whole = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const short = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

const known = (v) => typeof v === "number" && isFinite(v);

export const count = (v) => (known(v) ? whole.format(v) : "–");
export const compact = (v) => (known(v) ? (Math.abs(v) < 10000 ? whole.format(v) : short.format(v)) : "–");
export const rate = (v) => (known(v) ? (v >= 100 || v === 0 ? whole.format(v) : v.toFixed(1)) + "/s" : "–");
/** How a number of things changes. */
export const trend = (v) => (v > 0 ? "+" + rate(v) : v < 0 ? "−" + rate(-v) : known(v) ? "steady" : "–");
export const percent = (v) => (known(v) ? (100 * v).toFixed(v < 0.1 ? 1 : 0) + "%" : "–");

export function bytes(v) {
  if (!known(v)) return "–";
  const units = ["B", "kB", "MB", "GB", "TB"];
  let i = 0;
  while (v >= 1000 && i < units.length - 1) (v /= 1000), i++;
  return (i && v < 100 ? v.toFixed(1) : whole.format(v)) + " " + units[i];
}

/** A duration, given in milliseconds, by its two largest units. */
export function duration(ms) {
  if (!known(ms)) return "–";
  if (ms < 1000) return (ms > 0 && ms < 9.95 ? ms.toFixed(1) : Math.round(ms)) + " ms";
  const units = [["d", 864e5], ["h", 36e5], ["min", 6e4], ["s", 1e3]];
  const first = units.findIndex(([, size]) => ms >= size);
  return units
    .slice(first, first + 2)
    .map(([unit, size], i) => [Math.floor(i ? (ms % units[first][1]) / size : ms / size), unit])
    .filter(([n], i) => n || !i)
    .map((part) => part.join(" "))
    .join(" ");
}

export const when = (ms) => (ms ? new Date(ms).toLocaleString([], { hour12: false }) : "–");
export const yes = (v) => (v ? "yes" : "no");
