// Edits a JSON object as text, so that large numbers and unknown keys stay exactly as they are.

/** @typedef {[key: string, json: string]} Member */

const token = /"(?:[^"\\]|\\.)*"|[{}[\],:]|[^\s"{}[\],:]+/g;

/** Returns the members of a JSON object, or none for an empty text. It throws for any other text.
 * @param {string} text
 * @returns {Member[]} */
export function membersOf(text) {
  if (!text.trim()) return [];
  try {
    JSON.parse(text);
  } catch (error) {
    throw new Error(`The JSON is invalid: ${/** @type {Error} */ (error).message}`, { cause: error });
  }
  const [first, ...tokens] = text.match(token) ?? [];
  if (first !== "{") throw new Error('The JSON must be an object, such as {"key": 1}.');
  /** @type {string[][]} */
  const members = [[]];
  let depth = 0;
  for (const t of tokens.slice(0, -1)) {
    depth += Number(t === "{" || t === "[") - Number(t === "}" || t === "]");
    if (t === "," && !depth) members.push([]);
    else members[members.length - 1].push(t);
  }
  return members.filter((m) => m.length).map(([key, , ...value]) => [JSON.parse(key), value.join("")]);
}

/** @param {Member[]} members */
export const objectOf = (members) => `{${members.map(([key, json]) => `${JSON.stringify(key)}: ${json}`).join(", ")}}`;

/** Returns a request body with the given fields, and one more whose value is an object of members.
 * @param {object} fields @param {string} name @param {Member[]} members */
export const bodyWith = (fields, name, members) => new Blob([objectOf([...membersOf(JSON.stringify(fields)), [name, objectOf(members)]])]);
