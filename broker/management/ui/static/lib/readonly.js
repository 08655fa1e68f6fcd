// A standby or fenced cluster refuses changes, so this module disables the buttons that would request one, on every page.
//
// A button counts as a change if it has the class "danger", or if its label begins with one of the verbs below. The attribute
// data-standby, with the value "allowed" or "refused", overrides that. A dialog's submit button is left to the button that opened it.
import { options } from "preact";
import { computed } from "./html.js";
import { cluster } from "./figures.js";

/** Why the cluster refuses changes, or undefined if it accepts them.
 * @type {{value: string | undefined}} */
export const closedReason = computed(() => cluster.value.overview?.closed_reason);

const verbs = /^(Add|Bind|Edit|Import|Limits|Move|Password|Pause|Publish|Release|Relocate|Rename|Replay|Requeue|Reschedule|Reset|Restart|Resume|Set|Stop moving)\b/;
const partOfTheView = / (the tail|columns)$/; // a change to one of these stays in the browser

/** @param {Record<string, any>} props */
function requestsChange({ type, class: classes = "", children, "data-standby": declared }) {
  if (declared) return declared === "refused";
  if (type !== "button" || /\bsort\b/.test(classes)) return false;
  const label = [children].flat().filter((part) => typeof part === "string").join("");
  return /\bdanger\b/.test(classes) || (verbs.test(label) && !partOfTheView.test(label));
}

const next = options.vnode;
options.vnode = (/** @type {{type: unknown, props: Record<string, any>}} */ element) => {
  const reason = element.type === "button" && requestsChange(element.props) && closedReason.value;
  if (reason) Object.assign(element.props, { disabled: true, title: `Read-only: ${reason}` });
  next?.(element);
};
