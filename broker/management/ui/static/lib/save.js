// What is shown as files, for spreadsheets and scripts.
import { get, query } from "./api.js";

const mostAtOnce = 500; // rows of an answer

/** Has the browser save a text as a file. */
export function save(name, type, text) {
  const a = Object.assign(document.createElement("a"), { href: URL.createObjectURL(new Blob([text], { type })), download: name });
  a.click();
  URL.revokeObjectURL(a.href);
}

export const today = () => new Date().toISOString().slice(0, 10);

const memberOf = (row, key) => key.split(".").reduce((v, name) => v?.[name], row);

function cell(v) {
  let text = v && typeof v === "object" ? JSON.stringify(v) : String(v ?? "");
  if (typeof v === "string" && /^([\t\r\n]|\s*[=+@-])/.test(text)) text = "'" + text; // a spreadsheet would reckon with it
  return /[",;\t\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

const csv = (rows, keys) => [keys, ...rows.map((row) => keys.map((key) => memberOf(row, key)))].map((line) => line.map(cell).join(",") + "\r\n").join("");

/** Saves all pages of a list: as "csv" the members that keys name, as "json" all there is. */
export async function saveList(source, asked, keys, as) {
  const rows = [];
  for (let page = 1, pages = 1; page <= pages; page++) {
    const answer = await get(source + query({ ...asked, page, page_size: mostAtOnce }));
    rows.push(...answer.items);
    pages = answer.page_count;
  }
  const name = `${source.replace("warren/mqtt/", "mqtt-").replace("warren/streams", "streams").split("/")[0]}-${today()}.${as}`;
  as === "csv" ? save(name, "text/csv", csv(rows, keys)) : save(name, "application/json", JSON.stringify(rows, null, 1));
}
