/** What the server knows: streams, tables, queries, topics and connectors. It draws nothing. */
import { Watched } from "../watched.js";
import { askSql } from "./session.js";

const OFTEN = 5_000;
/** A Connect worker that is away makes the server wait for it. */
const SELDOM = 30_000;
const PATIENCE = 15_000;

/** `items` have a `name` and what the server says of them. `problem` is why they may be old. */
const NONE = { items: [], problem: "" };

export class Catalogue {
  streams = new Watched(NONE);
  tables = new Watched(NONE);
  queries = new Watched(NONE);
  topics = new Watched(NONE);
  connectors = new Watched(NONE);

  /** Asks again and again, as long as somebody looks at the page. */
  keepUp(isShown) {
    every(OFTEN, () => isShown() && this.#renewSources());
    every(SELDOM, () => isShown() && this.#renewConnectors());
  }

  renew() {
    this.#renewSources();
    this.#renewConnectors();
  }

  async #renewSources() {
    const answers = await list("LIST STREAMS; LIST TABLES; LIST QUERIES; LIST TOPICS;", this.streams);
    if (!answers) return;
    const [{ streams }, { tables }, { queries }, { topics }] = answers;
    set(this.streams, streams);
    set(this.tables, tables);
    set(this.queries, queries.map((query) => ({ name: query.id, ...query })));
    set(this.topics, topics);
  }

  async #renewConnectors() {
    const answers = await list("LIST CONNECTORS;", this.connectors);
    if (answers) set(this.connectors, answers[0].connectors);
  }

  /** Columns and uses of a stream or table. */
  async describe(name) {
    const [{ sourceDescription }] = await (await askSql("/ksql", `DESCRIBE ${name};`)).json();
    return sourceDescription;
  }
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
    return await (await askSql("/ksql", statements, AbortSignal.timeout(PATIENCE))).json();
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
