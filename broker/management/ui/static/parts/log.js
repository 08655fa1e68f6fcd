// What a node logs, as it comes.
import { html, useEffect, useLayoutEffect, useRef, useState } from "../lib/html.js";
import { path, query, refusalIn } from "../lib/api.js";
import { follow } from "../lib/live.js";
import { adjust, route } from "../lib/route.js";
import { ctl, option } from "../lib/shell.js";
import { Command, Section, Trouble } from "./small.js";

const kept = 2000; // lines, as many as are asked for at once
const grave = /\blevel"?[=:]"?(WARN|ERROR)/;

/** What was seen with the lines that were told, of which some may be known: next counts all that there ever were. A node that has restarted counts anew. */
function grown(seen, { lines, next }) {
  const news = next < seen.next ? next : next - seen.next;
  return { lines: [...(next < seen.next ? [] : seen.lines), ...(news ? lines.slice(-news) : [])].slice(-kept), next };
}

export function Log({ node }) {
  const [{ lines: all, error }, see] = useState({ lines: [], next: 0 });
  useEffect(() => follow(path("warren", "nodes", node, "log") + query({ lines: kept }), (news) => {
    const error = refusalIn(news);
    see((seen) => (error ? { ...seen, error } : grown(seen, news.body)));
  }), [node]);
  const { text = "" } = route.value.query;
  const box = useRef();
  const atEnd = useRef(true); // who has scrolled up is left where he reads
  useLayoutEffect(() => void (atEnd.current && (box.current.scrollTop = box.current.scrollHeight)), [all, text]);
  const lines = all.filter((line) => line.includes(text));
  return html`<${Section} title="Log">
    <div class="tools"><input type="search" class="search" aria-label="Filter by text" placeholder="Filter by text" value=${text} onInput=${(e) => adjust({ text: e.target.value })} /></div>
    <${Trouble} error=${error} />
    <pre class="log" ref=${box} tabindex="0" role="log" aria-label="Log of ${node}" onScroll=${({ target: b }) => (atEnd.current = b.scrollHeight - b.scrollTop - b.clientHeight < 30)}>
      ${lines.map((line) => html`<div class=${grave.exec(line)?.[1]}>${line}</div>`)}
    </pre>
    <${Command}>${ctl("log_tail_stream", ...option("--node", node))}<//>
  <//>`;
}
