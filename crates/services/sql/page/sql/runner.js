/** Runs statements, and keeps their answers. It draws nothing. */
import { Refusal, Unreachable } from "../server.js";
import { Watched } from "../watched.js";
import { Query } from "./query.js";
import { DIALECT, askSql, chooseDialect, remember } from "./session.js";

/** Each takes one of the six connections that a browser opens to a server, and the rest of the page needs some too. */
const MAX_ENDLESS = 4;
const TOO_MANY_ENDLESS = {
  message: `A page can follow ${MAX_ENDLESS} results at a time.`,
  advice: "Show the others with SELECT, or combine them in one view.",
};

const NOT_A_QUERY = {
  message: "A link runs only queries.",
  advice: "Read the statements in the editor, and press Run if you want them.",
};

export class Runner {
  /**
   * One for each statement that has an answer: `{ statement }`, and besides `entities` from the server, a `table` of rows,
   * the `problem` with `message` and perhaps `advice`, or the `progress` of a statement that has none of these.
   */
  answers = new Watched([]);
  isRunning = new Watched(false);
  #abort = new AbortController();
  #hasStartedAll = false;

  /** Whether all statements have had their turn, and some answer no longer follows its data. */
  get hasOldAnswers() {
    return this.#hasStartedAll && this.answers.value.some(({ table }) => !table || table.hasEnded);
  }

  stop() {
    this.#abort.abort();
  }

  /**
   * Runs statements one after the other, up to the first that fails. A mistake in any of them is found before the first is
   * carried out. Returns the place of the mistake.
   *
   * The queries at the end run side by side, as a page of charts. `choices` has a chart for each. With it, the text may come
   * from a link, and so runs only if it changes nothing.
   */
  async run(sql, choices) {
    this.stop();
    this.#abort = new AbortController();
    const { signal } = this.#abort;
    this.#hasStartedAll = false;
    this.answers.value = [];
    this.isRunning.value = true;
    let statement = { text: sql.trim() };
    const endless = [];
    try {
      const { statements } = await (await askSql("/console/check", sql, signal)).json();
      const mistaken = statements.find((statement) => statement.problem);
      if (mistaken) {
        this.#answer({ statement: mistaken, problem: mistaken.problem });
        return mistaken.problem.at;
      }
      if (choices && !statements.every(({ hasRows }) => hasRows)) {
        this.#answer({ statement, problem: NOT_A_QUERY });
        return;
      }

      const lastCommand = statements.findLastIndex(({ hasRows }) => !hasRows);
      for (const index of statements.keys()) {
        statement = statements[index];
        this.#answer({ statement, progress: statement.hasRows ? "Starting." : "Running." });
        if (!statement.hasRows) {
          await this.#execute(statement, signal);
        } else if (statement.isEndless && endless.length === MAX_ENDLESS) {
          this.#answer({ statement, problem: TOO_MANY_ENDLESS });
        } else {
          const { ended } = await this.#start(statement, signal, choices?.[index]);
          if (statement.isEndless && index > lastCommand) endless.push(ended);
          else await ended;
        }
        signal.throwIfAborted();
      }
    } catch (error) {
      if (!signal.aborted) this.#fail(statement, error);
      else if (this.#abort.signal === signal) this.#noteStop(statement);
    } finally {
      if (this.#abort.signal === signal) this.#hasStartedAll = true;
      await Promise.all(endless);
      // Another run may have begun.
      if (this.#abort.signal === signal) this.isRunning.value = false;
    }
  }

  /** It takes the place of an earlier answer to its statement. */
  #answer(answer) {
    const answers = this.answers.value;
    const place = answers.findIndex(({ statement }) => statement === answer.statement);
    this.answers.value = place < 0 ? [...answers, answer] : answers.with(place, answer);
  }

  /** The server cancels a statement whose request is closed, and commits it whole or not at all. */
  #noteStop(statement) {
    const answer = this.answers.value.find((it) => it.statement === statement);
    if (answer && !answer.progress) return;

    const progress =
      statement.hasRows === false
        ? "Stopped. Nothing was written, unless the statement was already committing."
        : "Stopped.";
    this.#answer({ statement, progress });
  }

  #fail(statement, error) {
    const isKnown = error instanceof Refusal || error instanceof Unreachable;
    if (!isKnown) console.error(error);
    const [message, ...advice] = error.message.split("\n");
    // The server may have gone away before the statement or after it.
    if (error instanceof Unreachable && statement.hasRows === false) {
      advice.push("Look at the catalogue before you run this again: it may have been carried out.");
    }
    this.#answer({
      statement,
      entities: error.entities,
      problem: { message, advice: advice.join("\n") },
    });
  }

  async #execute(statement, signal) {
    const response = await askSql("/ksql?adhoc=true", statement.text, signal);
    const entities = await response.json();
    if (statement.sets) remember(statement.sets);
    if (DIALECT in (statement.sets?.properties ?? {}))
      chooseDialect(statement.sets.properties[DIALECT]);
    this.#answer({ statement, entities });
  }

  /** Starts a query, and returns when its table is shown. `ended` waits for its last row. */
  async #start(statement, signal, choice) {
    let ended;
    await new Promise((resolve, reject) => {
      const show = (table) => {
        if (!signal.aborted) this.#answer({ statement, table });
        resolve(table);
      };
      ended = new Query({ statement, choice }, signal, show).run().then(resolve, reject);
    });
    return { ended };
  }
}
