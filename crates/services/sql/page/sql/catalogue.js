/** What the server knows: sources, tables, views, topics, connectors, streams and queries. It draws nothing. */
import { materializedViews } from "../server.js";
import { Watched } from "../watched.js";
import { askSql } from "./session.js";

const OFTEN = 5_000;
/** A Connect worker that is away makes the server wait for it. */
const SELDOM = 30_000;
const PATIENCE = 15_000;

/** `items` have a `name` and what the server says of them. `problem` is why they may be old. */
const NONE = { items: [], problem: "" };

export class Catalogue {
  sources = new Watched(NONE);
  streams = new Watched(NONE);
  tables = new Watched(NONE);
  views = new Watched(NONE);
  queries = new Watched(NONE);
  topics = new Watched(NONE);
  connectors = new Watched(NONE);

  /** Asks again and again, as long as somebody looks at the page. */
  keepUp(isShown) {
    every(OFTEN, () => isShown() && this.#renewRelations());
    every(SELDOM, () => isShown() && this.#renewConnectors());
  }

  renew() {
    this.#renewRelations();
    this.#renewConnectors();
  }

  async #renewSources() {
    const answers = await list("SHOW SOURCES;", this.sources);
    if (!answers) return;
    const sources = answers[0].rows.map(([name, system, topic]) => ({
      name: name.replace(/^public\./, ""),
      system,
      topic,
    }));
    set(this.sources, sources);
  }

  async #renewRelations() {
    await this.#renewSources();

    const answers = await list(
      "LIST STREAMS; LIST TABLES; LIST QUERIES; LIST TOPICS;",
      this.tables,
    );
    if (!answers) return;
    const [{ streams }, { tables }, { queries }, { topics }] = answers;
    set(this.streams, streams);
    set(
      this.queries,
      queries.map((query) => ({ name: query.id, ...query })),
    );
    set(this.topics, topics);

    // To ksqlDB's dialect, a materialized view is a table.
    const views = tables.length > 0 ? await materializedViews(AbortSignal.timeout(PATIENCE)) : [];
    set(
      this.views,
      views.map(({ name, state, topic }) => ({
        name: name.replace(/^public\./, ""),
        state,
        topic,
      })),
    );
    const isView = (table) =>
      views.some(({ name, topic }) => topic === table.topic && isSameName(name, table.name));
    set(
      this.tables,
      tables.filter((table) => !isView(table)),
    );
  }

  async #renewConnectors() {
    const answers = await list("LIST CONNECTORS;", this.connectors);
    if (answers) set(this.connectors, answers[0].connectors);
  }

  /** The name, the type and the role of each column of a relation in PostgreSQL's dialect. */
  async columns(name) {
    const [{ rows }] = await (await askSql("/ksql?adhoc=true", `DESCRIBE ${name};`)).json();
    return rows;
  }

  /** Columns and uses of a stream or table. */
  async describe(name) {
    const [{ sourceDescription }] = await (await askSql("/ksql", `DESCRIBE ${name};`)).json();
    return sourceDescription;
  }
}

function isSameName(inPostgres, inKsql) {
  return inPostgres.replace(/^public\.|"/g, "").toUpperCase() === inKsql.toUpperCase();
}

/** Asks in intervals while the page is visible, and at once when it becomes visible. */
function every(interval, ask) {
  const askIfVisible = () => document.hidden || ask();
  setInterval(askIfVisible, interval);
  document.addEventListener("visibilitychange", askIfVisible);
}

/** Returns the answers. If there are none, what is known stays, and a part says why it is not renewed. */
async function list(statements, part) {
  try {
    const response = await askSql("/ksql?adhoc=true", statements, AbortSignal.timeout(PATIENCE));
    return await response.json();
  } catch (error) {
    part.value = { ...part.value, problem: error.message };
  }
}

/** Drawing costs more than comparing. */
function set(part, items) {
  items.sort((left, right) => left.name.localeCompare(right.name));
  const value = { items, problem: "" };
  if (JSON.stringify(value) !== JSON.stringify(part.value)) part.value = value;
}
