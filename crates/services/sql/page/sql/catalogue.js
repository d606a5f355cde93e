/** What the server knows: sources, tables, views, sinks, topics, connectors, streams and queries. It draws nothing. */
import { relations, viewStatuses } from "../server.js";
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
  sinks = new Watched(NONE);
  queries = new Watched(NONE);
  topics = new Watched(NONE);
  connectors = new Watched(NONE);
  /** The sinks, each with the status of its query. */
  #sinkEntries = [];
  /** The status of their connectors, by name. It is renewed less often. */
  #sinkConnectors = new Map();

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
      name: shortName(name),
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

    const signal = AbortSignal.timeout(PATIENCE);
    const [statuses, all] = await Promise.all([viewStatuses(signal), relations({ signal })]);
    this.#setViewsAndTables(statuses, tables);

    this.#sinkEntries = all
      .filter(({ kind }) => kind === "sink")
      .map((sink) => ({ ...sink, query: statuses.find(({ group }) => group === sink.group) }));
    this.#setSinks();
  }

  /** The statuses also have sinks and frozen tables, and ksqlDB's tables also have materialized views. */
  #setViewsAndTables(statuses, tables) {
    const isView = ({ kind, state }) => kind !== "sink" && state !== "FROZEN";
    const views = statuses.filter(isView).map((view) => ({
      name: shortName(view.name),
      state: queryState(view),
      topic: view.topic,
    }));
    set(this.views, views);

    const trueTables = tables.flatMap((table) => {
      const status = statuses.find(
        ({ name, topic }) => topic === table.topic && isSameName(name, table.name),
      );
      if (!status) return table;
      return isView(status) ? [] : { ...table, name: shortName(status.name) };
    });
    set(this.tables, trueTables);
  }

  async #renewConnectors() {
    const [answers, all] = await Promise.all([
      list("LIST CONNECTORS;", this.connectors),
      relations({ asksConnect: true, signal: AbortSignal.timeout(PATIENCE) }),
    ]);
    const ofSinks = all.flatMap(({ kind, connector }) => (kind === "sink" && connector) || []);
    this.#sinkConnectors = new Map(ofSinks.map(({ name, status }) => [name, status]));
    this.#setSinks();

    // The connector of a sink is listed as that sink. It runs also while the sink delivers nothing.
    const isListed = ({ name }) => !this.#sinkConnectors.has(name);
    if (answers) set(this.connectors, answers[0].connectors.filter(isListed));
  }

  #setSinks() {
    const sinks = this.#sinkEntries.map(({ name, system, topic, connector, query }) => ({
      name: shortName(name),
      state: connector
        ? connectorState(this.#sinkConnectors.get(connector.name))
        : queryState(query),
      system,
      topic,
    }));
    set(this.sinks, sinks);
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

function shortName(name) {
  return name.replace(/^public\./, "");
}

/** A query goes on running while it fails for some rows, but nobody can read its result. */
function queryState({ state = "UNKNOWN", failingRows = 0, skipsErrors = false } = {}) {
  return state === "RUNNING" && failingRows > 0 && !skipsErrors ? "FAILING ROWS" : state;
}

function connectorState(status) {
  if (!status) return "UNKNOWN";
  const hasStoppedTable = status.tables.some(({ phase }) => phase === "stopped");
  return status.state === "running" && hasStoppedTable ? "DEGRADED" : status.state.toUpperCase();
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
