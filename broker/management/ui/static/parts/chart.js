// Lines over time. uPlot draws; colours are the page's own, in either theme.
import uPlot from "uplot";
import { html, useEffect, useRef } from "../lib/html.js";
import { cluster } from "../lib/figures.js";
import { compact } from "../lib/format.js";
import { range, ranges } from "../lib/range.js";
import { adjust } from "../lib/route.js";

/** A colour of the page as a canvas understands it, which knows no variables. */
function colour(name) {
  const probe = document.body.appendChild(document.createElement("i"));
  probe.style.color = `var(${name})`;
  const value = getComputedStyle(probe).color;
  probe.remove();
  return value;
}

const whole = Array.from({ length: 15 }, (_, i) => [1, 2, 5].map((n) => n * 10 ** i)).flat(); // steps of an axis whose numbers have no parts

/** Returns the indexes of the samples that no line reaches, because both neighbors are unknown. They are drawn as dots.
 * @param {{data: (number | null)[][]}} plot @param {number} series @returns {number[]} */
const isolated = ({ data }, series) => data[series].flatMap((v, i, all) => (v !== null && (all[i - 1] ?? all[i + 1] ?? null) === null ? [i] : []));

/** Selects the time range of a page's charts, among those that the node's sample retention policy ("global" or "basic") covers. */
export function TimeRange({ retention }) {
  const ages = cluster.value.overview?.sample_retention_policies?.[retention];
  const longest = ages ? Math.max(ranges[0].age, ...ages) : range.value.age;
  const tooLong = range.value.age > longest;
  useEffect(() => void (tooLong && adjust({ range: "" })), [tooLong]);
  return html`<div class="tools range"><label class="inline">Time range <select onChange=${(e) => adjust({ range: e.target.value })}>
    ${ranges.filter((r) => r.age <= longest).map((r) => html`<option value=${r.age} selected=${r === range.value}>${r.label}</option>`)}
  </select></label></div>`;
}

/** past: a Past; lines: [[key, label, colour variable]]; the legend shows the newest values as text. */
export function Chart({ title, past, lines, format = compact, now }) {
  const box = useRef();
  const plot = useRef();
  const table = () => [past.samples.map((s) => s.at / 1000), ...lines.map(([key]) => past.samples.map((s) => s[key] ?? null))];
  useEffect(() => {
    const themed = () => {
      plot.current?.destroy();
      const axis = { stroke: colour("--quiet"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false }, font: "11px system-ui" };
      plot.current = new uPlot(
        {
          width: box.current.clientWidth || 400,
          height: box.current.clientHeight || 150,
          legend: { show: false },
          cursor: { drag: { x: false, y: false }, y: false },
          scales: { x: { range: (_, __, to) => [to - past.range.age, to] }, y: { range: (_, __, most) => [0, Math.max(1, most * 1.1)] } },
          axes: [{ ...axis, space: 70, size: 26, values: (_, ticks) => ticks.map((t) => new Date(t * 1000).toTimeString().slice(0, past.range.age < 3600 ? 8 : 5)) }, { ...axis, size: 54, incrs: format(0.4) === format(0) ? whole : undefined, values: (_, ticks) => ticks.map((v) => format(v)) }],
          series: [{}, ...lines.map(([, label, c]) => ({ label, stroke: colour(c), width: 1.75, points: { show: false, filter: isolated, size: 4, fill: colour(c) } }))],
        },
        table(),
        box.current,
      );
    };
    themed();
    const resized = new ResizeObserver(([{ contentRect }]) => plot.current.setSize(contentRect));
    resized.observe(box.current);
    const theme = matchMedia("(prefers-color-scheme: dark)");
    theme.addEventListener("change", themed);
    addEventListener("theme", themed);
    return () => {
      resized.disconnect();
      theme.removeEventListener("change", themed);
      removeEventListener("theme", themed);
      plot.current.destroy();
    };
  }, []);
  useEffect(() => plot.current.setData(table()), [now, past.samples.length, past.samples.at(-2), past.range]);
  const newest = past.samples.at(-1) || {};
  return html`<figure class="chart">
    <figcaption><b>${title}</b>${lines.map(([key, label, c]) => html`<span><svg class="key" viewBox="0 0 10 10" aria-hidden="true"><rect width="10" height="10" rx="2" fill="var(${c})" /></svg>${label} <b>${Number.isFinite(newest[key]) ? format(newest[key]) : "–"}</b></span>`)}</figcaption>
    <div class="plot" ref=${box} aria-hidden="true" />
  </figure>`;
}
