/**
 * Reads the rows of one SELECT, SUBSCRIBE or PRINT into a table. It draws nothing.
 *
 * A query whose server goes away continues when the server is back. A subscription also outlasts new columns, and a time in
 * which its view fails.
 */
import { Refusal, Unreachable, isThere, lose, whenBack } from "../server.js";
import { Watched } from "../watched.js";
import { CONTROL_COLUMNS, LiveRows } from "./live-rows.js";
import { Rows, lineOfTexts } from "./rows.js";
import { askSql, offsetReset, session } from "./session.js";
import { firstWord } from "./tokens.js";

const QUERY_PATH = "/query-stream?adhoc=true&text=true&markers=true";
/** The lines around a whole response. */
const BEGIN = '{"@type":"begin"}';
const END = '{"@type":"end"}';
/** Reading makes way for drawing after this many milliseconds. */
const TURN = 12;
/** A push query repeats its warnings with new counts. */
const MAX_WARNINGS = 20;
/** A subscription that has ended starts again after this many milliseconds. */
const RETRY_DELAY = 2000;
/** The SQLSTATEs for a relation that was dropped, and for one that has other columns or another query now. */
const DROPPED = "42P01";
const CHANGED = "40001";

/** The answer to a query. */
class Table {
  /** `{ name, type, shownType }` of each column. PRINT has lines of text and no columns. */
  columns = [];
  /** @type {Rows | LiveRows} */
  rows = new Rows();
  hasEnded = false;
  /** What the rows leave out. */
  remarks = new Watched({ warnings: [] });
  session = session.value;
  /** `state` is `running`, `waiting`, `done`, `cut` (it has only the first rows), `stopped` or `failed`; `note` says more. */
  status = new Watched({ state: "running", note: "" });

  constructor(statement, choice) {
    this.choice = choice;
    this.statement = statement;
  }

  /** Whether its rows change in place. */
  get isLive() {
    return this.rows instanceof LiveRows;
  }

  /** Whether it gets further rows until somebody stops it. */
  get isEndless() {
    return this.statement.isEndless && !this.isLive;
  }

  /** Whether it lacks rows that its statement should have returned by now. */
  get isIncomplete() {
    const { state } = this.status.value;
    return this.statement.isEndless ? ["failed", "waiting"].includes(state) : state !== "done";
  }

  /** Returns whether it takes more. An endless query keeps its latest rows, and any other its first. */
  add(line) {
    const isFull =
      !this.statement.isEndless && this.rows instanceof Rows && !this.rows.hasRoomFor(line);
    if (isFull) this.end("cut");
    else this.rows.add(line);
    return !isFull;
  }

  end(state, note = this.status.value.note) {
    this.hasEnded = true;
    this.status.value = { state, note };
  }

  warn(message) {
    const withoutCounts = (text) => text.replace(/\b\d+\b|s\b/g, "");
    const remarks = this.remarks.value;
    const others = remarks.warnings.filter(
      (old) => !this.isLive || withoutCounts(old) !== withoutCounts(message),
    );
    this.remarks.value = { ...remarks, warnings: [...others, message].slice(-MAX_WARNINGS) };
  }
}

export class Query {
  #table;
  #signal;
  #show;
  #session;
  /** The columns and the order of the table, once it is shown. @type {string | undefined} */
  #layout;

  /** `show` gets the table as soon as its columns are known, and a new one whenever they change. */
  constructor({ statement, choice = undefined, session = undefined }, signal, show) {
    this.#table = new Table(statement, choice);
    this.#session = session;
    this.#signal = signal;
    this.#show = show;
  }

  /** Returns at the end of the rows. It throws only while no table is shown, which takes later errors. */
  async run() {
    try {
      while (!this.#table.hasEnded) {
        const ending = await this.#read();
        if (this.#table.hasEnded) return;
        if (ending instanceof Unreachable) await this.#awaitServer();
        else if (this.#table.isLive) await this.#awaitRelation(ending);
        else this.#table.end(ending ? "failed" : "done", ending?.message);
      }
    } catch (error) {
      if (this.#signal.aborted) this.#table.end("stopped");
      else if (this.#layout !== undefined) this.#table.end("failed", error.message);
      else throw error;
    }
  }

  /** Returns the error that has ended the rows, if there is one. */
  async #read() {
    const { statement } = this.#table;
    try {
      const response = await askSql(QUERY_PATH, statement.text, this.#signal, this.#session);
      const error = await this.#take(response);
      // A server that stops fails its queries. The endless ones go on when it is back.
      if (!statement.isEndless || (await isThere())) return error;
      lose();
      return new Unreachable();
    } catch (error) {
      if (error instanceof Unreachable || (error instanceof Refusal && this.#table.isLive))
        return error;
      throw error;
    }
  }

  async #awaitServer() {
    const table = this.#table;
    table.status.value = { state: "waiting", note: "" };
    await whenBack(this.#signal);
    if (table.isLive) return;

    const readsAgain = !table.isEndless || offsetReset() === "earliest";
    if (readsAgain) table.rows.clear();
    table.status.value = {
      state: "running",
      note: readsAgain ? "" : "Rows from while the server was away are missing.",
    };
  }

  async #awaitRelation(error) {
    const table = this.#table;
    if (!error) return table.end("stopped");

    if (error.sqlState !== CHANGED) {
      // A SELECT fails now, so the old rows must not pass for its result.
      table.rows.clear();
      if (error.sqlState === DROPPED) return table.end("failed", error.message);
      table.status.value = { state: "failed", note: `${error.message}\nThe page keeps trying.` };
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_DELAY));
  }

  async #take(response) {
    const isText = firstWord(this.#table.statement.text) === "PRINT";
    let isHeader = !isText;
    let hasTexts = false;
    if (isText) this.#takeHeader({ columnNames: [] });

    for await (const line of lines(response)) {
      const table = this.#table;
      if (line.startsWith(isText || isHeader ? '{"@type":' : "{")) {
        // An error or a warning comes in the place of a row.
        const notice = JSON.parse(line);
        if (isHeader) throw new Refusal(500, notice);
        if (notice["@type"] !== "warning") return notice;
        table.warn(notice.message);
      } else if (isText) {
        if (!table.add(JSON.stringify([line]))) return;
      } else if (isHeader) {
        const header = JSON.parse(line);
        this.#takeHeader(header);
        // PostgreSQL's dialect sends each value as text. Live rows convert theirs by themselves.
        hasTexts = Boolean(header.postgresTypes) && !header.orderBy;
        isHeader = false;
      } else {
        if (!table.add(hasTexts ? lineOfTexts(JSON.parse(line), table.columns) : line)) return;
        if (table.status.value.state !== "running")
          table.status.value = { state: "running", note: "" };
      }
    }
  }

  #takeHeader(header) {
    const { columnNames, columnTypes = [], postgresTypes, orderBy } = header;
    const all = columnNames.map((name, place) => ({
      name,
      type: columnTypes[place],
      shownType: (postgresTypes ?? columnTypes)[place],
    }));
    const columns = orderBy ? all.slice(CONTROL_COLUMNS) : all;
    const layout = JSON.stringify([columns, orderBy]);

    if (layout !== this.#layout) {
      this.#table.end("stopped");
      this.#table = new Table(this.#table.statement, this.#table.choice);
      this.#table.columns = columns;
      if (orderBy) this.#table.rows = new LiveRows(columns, orderBy);
      this.#layout = layout;
      this.#show(this.#table);
    }

    const { rows, remarks } = this.#table;
    if (rows instanceof LiveRows) rows.expectSnapshot();
    remarks.value = { warnings: [] };
  }
}

/** The lines of an answer as they come. It throws if the answer is cut short. */
async function* lines(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  let awaitsEnd = false;
  let turn = performance.now();
  try {
    for (;;) {
      const { value, done } = await reader.read().catch(broken);
      if (done) break;
      const pieces = (rest + value).split("\n");
      rest = pieces.pop();
      for (const line of pieces) {
        if (line === BEGIN || line === END) awaitsEnd = line === BEGIN;
        else yield line;
      }
      if (performance.now() - turn > TURN) {
        await new Promise((resolve) => setTimeout(resolve));
        turn = performance.now();
      }
    }
  } finally {
    // Whoever stops reading early must free the connection. That fails only if it is closed already.
    reader.cancel().catch(() => {});
  }
  if (awaitsEnd) broken(new Error("The end of the answer is missing."));
  if (rest) yield rest;
}

function broken(error) {
  if (error.name === "AbortError") throw error;
  lose();
  throw new Unreachable("The connection to the server broke.");
}
