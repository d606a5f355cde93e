/**
 * Runs statements, and keeps their answers. It draws nothing.
 *
 * A query whose server goes away continues when the server is back.
 */
import { Refusal, Unreachable, isThere, lose, whenBack } from "../server.js";
import { Watched } from "../watched.js";
import { Rows } from "./rows.js";
import { DIALECT, askSql, chooseDialect, offsetReset, remember, session } from "./session.js";
import { firstWord } from "./tokens.js";

/** Reading makes way for drawing after this many milliseconds. */
const TURN = 12;
/** A push query repeats its warnings with new counts. */
const MAX_WARNINGS = 20;

/** The answer to a SELECT or PRINT, which grows. */
class Table {
  /** `{ name, type }` of each column. PRINT has lines of text and no columns. */
  columns = [];
  rows = new Rows();
  hasEnded = false;
  /** Which dialect has answered, and what the rows leave out. */
  remarks = new Watched({ dialectNote: "", warnings: [] });
  settings = session.value.properties;
  /** `state` is `running`, `waiting`, `done`, `stopped` or `failed`; `note` says more. */
  status = new Watched({ state: "running", note: "" });

  constructor(statement, choice) {
    this.choice = choice;
    this.statement = statement;
    this.isEndless = statement.isEndless;
  }

  end(state, note = this.status.value.note) {
    this.hasEnded = true;
    this.status.value = { state, note };
  }
}

export class Runner {
  /**
   * One for each statement that has an answer: `{ statement }`, and besides `entities` from the server, a `table` of rows, or
   * the `problem` with `message` and perhaps `advice`.
   */
  answers = new Watched([]);
  isRunning = new Watched(false);
  #abort = new AbortController();

  stop() {
    this.#abort.abort();
  }

  /**
   * Runs statements one after the other, up to the first that fails. A mistake in any of them is found before the first is
   * carried out. Returns the place of the mistake.
   *
   * With a `choice` of chart, the text may come from a link, and so runs only if it changes nothing.
   */
  async run(sql, choice) {
    this.stop();
    this.#abort = new AbortController();
    const { signal } = this.#abort;
    this.answers.value = [];
    this.isRunning.value = true;
    let statement = { text: sql.trim() };
    try {
      const { statements } = await (await askSql("/console/check", sql, signal)).json();
      const mistaken = statements.find((statement) => statement.problem);
      if (mistaken) {
        this.#answer({ statement: mistaken, problem: mistaken.problem });
        return mistaken.problem.at;
      }
      if (choice && !statements.every(({ hasRows }) => hasRows)) return;
      for (statement of statements) await this.#runOne(statement, signal, choice);
    } catch (error) {
      if (!signal.aborted) this.#fail(statement, error);
    } finally {
      // Another run may have begun.
      if (this.#abort.signal === signal) this.isRunning.value = false;
    }
  }

  #answer(answer) {
    this.answers.value = [...this.answers.value, answer];
  }

  #fail(statement, error) {
    const isKnown = error instanceof Refusal || error instanceof Unreachable;
    if (!isKnown) console.error(error);
    const [message, ...advice] = error.message.split("\n");
    // The server may have gone away before the statement or after it.
    if (error instanceof Unreachable && statement.hasRows === false) {
      advice.push("Look at the catalogue before you run this again: it may have been carried out.");
    }
    this.#answer({ statement, entities: error.entities, problem: { message, advice: advice.join("\n") } });
  }

  async #runOne(statement, signal, choice) {
    if (statement.hasRows) return this.#select(statement, signal, choice);
    const response = await askSql("/ksql?adhoc=true", statement.text, signal);
    const entities = await response.json();
    if (statement.sets) remember(statement.sets);
    if (DIALECT in (statement.sets?.properties ?? {})) chooseDialect(statement.sets.properties[DIALECT]);
    this.#answer({ statement, entities });
  }

  async #select(statement, signal, choice) {
    const table = new Table(statement, choice);
    try {
      while (!(await this.#read(table, signal))) {
        table.status.value = { state: "waiting", note: "" };
        await whenBack(signal);
        const readsAgain = !table.isEndless || offsetReset() === "earliest";
        if (readsAgain) table.rows.clear();
        const note = readsAgain ? "" : "Rows from while the server was away are missing.";
        table.status.value = { state: "running", note };
      }
    } catch (error) {
      if (signal.aborted) table.end("stopped");
      else if (this.#shows(table)) table.end("failed", error.message);
      else throw error;
    }
  }

  /** Reads rows up to their end. Returns false if the server went away before. */
  async #read(table, signal) {
    try {
      await this.#take(await askSql("/query-stream?adhoc=true", table.statement.text, signal), table);
    } catch (error) {
      if (error instanceof Unreachable) return false;
      throw error;
    }
    if (table.hasEnded) return true;
    // A server that stops ends its queries in good order.
    if (table.isEndless && !(await isThere())) {
      lose();
      return false;
    }
    table.end("done");
    return true;
  }

  async #take(response, table) {
    const isText = firstWord(table.statement.text) === "PRINT";
    let isHeader = !isText;
    if (isText) this.#show(table);
    for await (const line of lines(response)) {
      if (isText) {
        table.rows.add(JSON.stringify([line]));
      } else if (isHeader) {
        const { columnNames, columnTypes, dialectNote = "" } = JSON.parse(line);
        table.remarks.value = { dialectNote, warnings: [] };
        table.columns = columnNames.map((name, place) => ({ name, type: columnTypes[place] }));
        this.#show(table);
        isHeader = false;
      } else if (line.startsWith("{")) {
        // An error or a warning comes in the place of a row.
        const { "@type": type, message } = JSON.parse(line);
        if (type !== "warning") return table.end("failed", message);
        const remarks = table.remarks.value;
        table.remarks.value = { ...remarks, warnings: [...remarks.warnings, message].slice(-MAX_WARNINGS) };
      } else {
        table.rows.add(line);
      }
    }
  }

  #shows(table) {
    return this.answers.value.some((answer) => answer.table === table);
  }

  /** Shows a table as soon as its columns are known. */
  #show(table) {
    if (!this.#shows(table)) this.#answer({ statement: table.statement, table });
  }
}

/** The lines of an answer as they come. */
async function* lines(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  let turn = performance.now();
  for (;;) {
    const { value, done } = await reader.read().catch(broken);
    if (done) break;
    const pieces = (rest + value).split("\n");
    rest = pieces.pop();
    yield* pieces;
    if (performance.now() - turn > TURN) {
      await new Promise((resolve) => setTimeout(resolve));
      turn = performance.now();
    }
  }
  if (rest) yield rest;
}

function broken(error) {
  if (error.name === "AbortError") throw error;
  lose();
  throw new Unreachable("The connection to the server broke.");
}
