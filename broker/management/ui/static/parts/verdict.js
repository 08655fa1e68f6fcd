// The doctor's verdict in one line, for the overview.
import { html } from "../lib/html.js";
import { useDiagnosis } from "../lib/diagnosis.js";
import { VerdictBadge } from "./findings.js";
import { Badge } from "./small.js";

/** @returns {unknown} */
export function Verdict() {
  const report = useDiagnosis();
  const first = report?.findings?.[0]?.summary ?? report?.unknown?.[0] ?? (report?.unchecked_queues && "some queues were not checked");
  const summary = [report?.summary, first].filter(Boolean).join(": ");
  return html`<section class="verdict" aria-label="Doctor's verdict">
    <b>Doctor</b>
    ${report ? html`<${VerdictBadge} of=${report} />` : html`<${Badge}>checking<//>`}
    <span class="summary" title=${summary}>${summary}</span>
    <a href="#/stuck">Findings</a>
  </section>`;
}
