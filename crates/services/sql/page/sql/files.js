/** Files that the browser saves. */
import { element } from "../elements.js";

/** Lets the browser save a text as a file. @param {string} name @param {string[]} parts */
export function download(name, parts) {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  element("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** Returns a line of a CSV file. A spreadsheet reads each cell as a number or as text, never as a formula. @param {unknown[]} cells */
export function csvLine(cells) {
  const cell = (/** @type {unknown} */ value) => {
    if (value == null) return "";
    const text = String(value);
    if (/^-?\d+(\.\d+(E-?\d+)?|(\.\d+)?e[+-]\d+)?$/.test(text)) return text;
    return `"${/^([\t\r\n]|\s*[=+\-@＝＋－＠])/.test(text) ? "'" : ""}${text.replaceAll('"', '""')}"`;
  };
  return `${cells.map(cell).join(",")}\r\n`;
}
