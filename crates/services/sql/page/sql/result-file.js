/** Saves a result as a file. If the page has only its first rows, the query runs again for the file. */
/** @import { Column } from "./chart-data.js" */
/** @import { Result } from "./result-tools.js" */
import { FORMULA_NOTICE, csvLine, download, resemblesFormula } from "./files.js";
import { Query } from "./query.js";
import { cells } from "./rows.js";

/** @typedef {"csv" | "json"} Format */

/** So much text is handed to the browser at a time. It moves blobs to its disk when they grow. */
const BLOB_LETTERS = 1_000_000;

/**
 * Returns what a person should know about the file.
 * @param {Result} result @param {Format} format @param {AbortSignal} signal @param {(rows: number) => void} onprogress
 */
export async function saveResult(result, format, signal, onprogress) {
  const isCut = result.status.value.state === "cut";
  const { file, omission, warnings } = isCut
    ? await readAgain(result, format, signal, onprogress)
    : copyRows(result, format);
  if (signal.aborted) return "The download was stopped.";

  download(`${omission ? "result-incomplete" : "result"}.${format}`, file.finish());
  const notices = [omission, ...warnings.map((message) => `Warning: ${message}`)];
  return [...notices, file.hasApostrophes && FORMULA_NOTICE].filter(Boolean).join(" ");
}

/** @param {Result} result @param {Format} format */
function copyRows({ columns, rows, isIncomplete }, format) {
  const file = new ResultFile(columns, format, () => {});
  for (let place = 0; place < rows.length; place++) file.add(rows.at(place));

  let omission = "";
  if (isIncomplete) omission = "The query has not finished, so the file may lack rows.";
  else if (rows.length < rows.total)
    omission = `This query has no end, so the file has its latest ${rows.length} of ${rows.total} rows.`;
  return { file, omission, warnings: [] };
}

/** @param {Result} result @param {Format} format @param {AbortSignal} signal @param {(rows: number) => void} onprogress */
async function readAgain({ statement, session }, format, signal, onprogress) {
  let table;
  const collect = (begun) => {
    table = begun;
    table.rows = new ResultFile(table.columns, format, onprogress);
  };
  await new Query({ statement, session }, signal, collect).run();

  const failure = table?.status.value.note;
  return {
    file: table?.rows,
    omission: table?.isIncomplete ? `The query has failed, so the file lacks rows: ${failure}` : "",
    warnings: table?.remarks.value.warnings ?? [],
  };
}

/** Takes rows as `Rows` does, and keeps only the text of the latest ones in the page's memory. */
class ResultFile {
  hasApostrophes = false;
  /** @type {Blob[]} */
  #blobs = [];
  #text = "";
  #count = 0;
  #names;
  #format;
  #onprogress;

  /** @param {Column[]} columns @param {Format} format @param {(rows: number) => void} onprogress */
  constructor(columns, format, onprogress) {
    const names = columns.map(({ name }) => name);
    this.#names = format === "csv" ? names : memberNames(names);
    this.#format = format;
    this.#onprogress = onprogress;
  }

  /** @param {string} line */
  add(line) {
    const row = cells(line);
    this.#text += this.#format === "csv" ? this.#asCsv(row) : this.#asJson(row);
    this.#count++;
    if (this.#text.length < BLOB_LETTERS) return;

    this.#blobs.push(new Blob([this.#text]));
    this.#text = "";
    this.#onprogress(this.#count);
  }

  /** A query begins again when its connection has broken. */
  clear() {
    this.#blobs = [];
    this.#text = "";
    this.#count = 0;
  }

  /** Returns the parts of the whole file. */
  finish() {
    const rows = [...this.#blobs, this.#text];
    return this.#format === "csv" ? [csvLine(this.#names), ...rows] : ["[\n", ...rows, "\n]\n"];
  }

  /** @param {string[]} row The JSON of each cell. */
  #asCsv(row) {
    const values = row.map((json) =>
      json === "null" || json.startsWith('"') ? JSON.parse(json) : json,
    );
    this.hasApostrophes ||= values.some((value) => resemblesFormula(value ?? ""));
    return csvLine(values);
  }

  /** @param {string[]} row */
  #asJson(row) {
    const members = row.map((json, index) => `${this.#names[index]}:${json}`);
    return `${this.#count > 0 ? ",\n" : ""}{${members.join(",")}}`;
  }
}

/** Two columns can have one name, and two members must not. @param {string[]} names */
function memberNames(names) {
  return names.map((name, index) =>
    JSON.stringify(names.indexOf(name) < index ? `${name}_${index + 1}` : name),
  );
}
