// Indents JSON without parsing its values, so that large numbers, repeated keys and escapes stay as they are.

const token = /"[^"\\]*(?:\\.[^"\\]*)*(?:"|\\?$)|\{\s*\}|\[\s*\]|[{}[\],:]|[^\s"{}[\],:]+/gs;

/** Deeper levels are not indented further, which bounds the size of the result. */
const maxIndent = 16;

/** Whether a text is a JSON object or array.
 * @param {string} text */
export function isJSON(text) {
  if (!/^\s*[{[]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** @param {string} text JSON, or the beginning of it */
export function indentJSON(text) {
  let depth = 0;
  const newLine = () => "\n" + "  ".repeat(Math.min(Math.max(depth, 0), maxIndent));
  return (text.match(token) ?? []).map((t) => {
    if (t === "{" || t === "[") return depth++, t + newLine();
    if (t === "}" || t === "]") return depth--, newLine() + t;
    if (t === ",") return t + newLine();
    return t === ":" ? ": " : t;
  }).join("");
}
