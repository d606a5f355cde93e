/** Files that the browser saves. */
import { element } from "../elements.js";

export const FORMULA_NOTICE =
  "In a CSV file, text that begins with =, +, - or @ gets an apostrophe before it, so that a spreadsheet does not run it as a formula.";

const NUMBER = /^-?\d+(\.\d+(E-?\d+)?|(\.\d+)?e[+-]\d+)?$/;

/** Lets the browser save a text as a file. @param {string} name @param {BlobPart[]} parts */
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
    if (NUMBER.test(text)) return text;
    return `"${resemblesFormula(text) ? "'" : ""}${text.replaceAll('"', '""')}"`;
  };
  return `${cells.map(cell).join(",")}\r\n`;
}

/** @param {string} text */
export function resemblesFormula(text) {
  return /^([\t\r\n]|\s*[=+\-@＝＋－＠])/.test(text) && !NUMBER.test(text);
}
