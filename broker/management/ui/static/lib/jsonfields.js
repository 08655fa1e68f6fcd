// Finds the fields of a JSON text. Values are cut from the text, so large numbers keep their digits, and a truncated text has fields too.

const token = /("[^"\\]*(?:\\.[^"\\]*)*")|"[^]*|[{}[\],:]|[^\s"{}[\],:]+/gs;

/** A value that is nested deeper is only part of its parent's value. This bounds the length of the paths. */
const maxDepth = 12;

/** @param {string} quoted */
function unquote(quoted) {
  try {
    return JSON.parse(quoted);
  } catch {
    return quoted; // a truncated payload was not validated, and is shown as it is
  }
}

/** @param {string} parent @param {string | number} key */
function pathOf(parent, key) {
  if (typeof key === "string" && /^[\p{L}\p{N}_$@-]+$/u.test(key)) return parent ? `${parent}.${key}` : key;
  return `${parent}[${JSON.stringify(key)}]`;
}

/** Returns the values by their paths, such as customer.id, items[0] or ["a.b"]. A value that the end of the text cuts off ends with "…".
 * @param {string} text a JSON object or array, or the beginning of one @returns {Map<string, string>} */
export function jsonFields(text) {
  const fields = new Map();
  /** @type {{path: string, start: number, key?: string | number}[]} the enclosing values; an object has no key between its members */
  const open = [];
  /** @param {string} path @param {string} value */
  const add = (path, value) => path && fields.set(path, value);
  for (const { 0: t, 1: quoted, index = 0 } of text.matchAll(token)) {
    const parent = open.at(-1);
    const path = parent?.key === undefined || open.length > maxDepth ? "" : pathOf(parent.path, parent.key);
    if (t === "{" || t === "[") open.push({ path, start: index, key: t === "[" ? 0 : undefined });
    else if (!parent || t === ":") continue;
    else if (t === "}" || t === "]") open.pop(), add(parent.path, text.slice(parent.start, index + 1));
    else if (t === ",") parent.key = typeof parent.key === "number" ? parent.key + 1 : undefined;
    else if (parent.key === undefined) parent.key = quoted && unquote(quoted);
    else if (quoted) add(path, unquote(quoted));
    else add(path, index + t.length < text.length ? t : t.replace(/^"/, "") + "…");
  }
  for (const { path, start } of open) add(path, text.slice(start) + "…");
  return fields;
}
