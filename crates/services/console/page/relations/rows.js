/** Shows the rows of a relation, and those that it has left out. */
/** @import { Relation } from "../types.js" */
import { Failure, explain, postForText } from "../api.js";
import { address } from "../router.js";
import { fill, h } from "../ui/dom.js";
import { callout, card } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import { runStatement } from "./load.js";

/** A variable, because that module is checked with the settings in its own folder. */
const SQL_ROWS = "../../../sql/page/sql/rows.js";

/** @type {{ cells: (line: string) => string[], readable: (json: string, column: object) => { text: string } }} */
const { cells, readable } = await import(SQL_ROWS);

/** @typedef {{ names: string[], rows: string[][], warnings: string[], error?: string }} Result */

/** A subscription would first send all rows, so the page repeats a query with this limit. */
const MAX_ROWS = 50;
const STORED_INTERVAL = 2000;
const OMITTED_INTERVAL = 30_000;
/** Each query of a plain view computes it anew. */
const COMPUTED_INTERVAL = 300_000;

/** @param {Relation} relation @param {AbortSignal} signal */
export function firstRows({ name, kind }, signal) {
  const isStored = kind !== "view";
  const follow = h(
    "a",
    { href: address(["sql"], { query: `SUBSCRIBE ${name};` }) },
    "Follow all rows",
  );
  return card(
    "Rows",
    [h("span", { class: "quiet" }, `Up to ${MAX_ROWS}`), isStored && follow],
    resultView(
      signal,
      () => select(`SELECT * FROM ${name} LIMIT ${MAX_ROWS};`, signal),
      isStored ? STORED_INTERVAL : COMPUTED_INTERVAL,
    ),
  );
}

/** @param {"rejected" | "late"} which @param {Relation} relation @param {AbortSignal} signal */
export function omittedRows(which, { name }, signal) {
  const load = () => runStatement(`SHOW ${which.toUpperCase()} ROWS FROM ${name};`, signal);
  return h("div", { class: "card" }, resultView(signal, load, OMITTED_INTERVAL));
}

/** @param {AbortSignal} signal @param {() => Promise<Result>} load @param {number} interval */
function resultView(signal, load, interval) {
  const notices = h("div", { class: "notices" });
  const holder = h("div", { class: "relation-rows" });
  let shownNotices = "";
  let shownNames = "";
  let table = tableOf([]);

  const draw = (/** @type {Result} */ { names, rows, warnings, error }) => {
    // An open hint must stay open.
    if (JSON.stringify([error, warnings]) !== shownNotices) {
      shownNotices = JSON.stringify([error, warnings]);
      fill(
        notices,
        error && errorView(error),
        warnings.map((it) => callout("warning", explain(it))),
      );
    }
    if (JSON.stringify(names) !== shownNames) {
      shownNames = JSON.stringify(names);
      table = tableOf(names);
      holder.replaceChildren(table.element);
    }
    holder.hidden = error !== undefined;
    table.update(rows.map((values, place) => ({ values, place })));
  };
  return live(signal, load, draw, h("div", {}, notices, holder), interval);
}

/** The hint is written for the prompt, and the page has buttons for most remedies. @param {string} error */
function errorView(error) {
  const [message, ...hints] = error.split("\n");
  const hint = hints.length > 0 && h("details", {}, h("summary", {}, "Hint"), hints.join(" "));
  return callout("bad", h("p", {}, explain(message)), hint);
}

/** @param {string[]} names @returns {Table<{ values: string[], place: number }>} */
function tableOf(names) {
  const columns = names.map((title, index) => ({
    title,
    cell: (/** @type {{ values: string[], place: number }} */ { values }) => values[index],
  }));
  const table = new Table({ label: "Rows", columns, key: ({ place }) => place });
  // It has no link or button by which the keyboard could scroll it.
  table.element.querySelector(".scroller")?.setAttribute("tabindex", "0");
  return table;
}

/** An error of the query is a result too, because it says what is wrong with the relation. @param {string} sql @param {AbortSignal} signal */
export async function select(sql, signal) {
  /** @type {Result} */
  const result = { names: [], rows: [], warnings: [] };
  const request = { sql, properties: { "mainstem.sql.dialect": "postgres" } };
  let text;
  try {
    text = await postForText("sql/query-stream?adhoc=true&text=true", request, signal);
  } catch (error) {
    if (error instanceof Failure && error.status === 400)
      return { ...result, error: error.message };
    throw error;
  }

  for (const line of text.split("\n").filter(Boolean)) {
    if (line.startsWith("[")) {
      result.rows.push(cells(line).map((json) => readable(json, {}).text));
      continue;
    }
    const notice = JSON.parse(line);
    if (notice.columnNames) result.names = notice.columnNames;
    else if (notice["@type"] === "warning") result.warnings.push(notice.message);
    else result.error = notice.message;
  }
  return result;
}
