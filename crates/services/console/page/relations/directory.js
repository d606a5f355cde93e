/** Knows SQL's sources, tables, views and sinks: how each is doing, what it reads, and which topics and groups are its own. */
/** @import { Finding, Relation, RelationEntry, RelationStatus, ViewStatus } from "../types.js" */

/** The health view warns of the same delay. */
const MAX_DELAY_MS = 30_000;
const GOOD_STATES = ["running", "following", "frozen"];
const BAD_STATES = ["failed", "degraded", "stopped", "missing"];

/** The part of an address for each kind, and its label. @type {Record<string, [folder: string, label: string]>} */
const KINDS = {
  source: ["sources", "Source"],
  table: ["tables", "Table"],
  view: ["views", "Plain view"],
  "materialized view": ["views", "Materialized view"],
  sink: ["sinks", "Sink"],
};

/** Whether a group runs a view. That of a dropped view stays for a day. @param {string} id */
export const isViewGroup = (id) => /^_confluent-ksql-.*query_view\./.test(id);

/** @param {Relation} relation */
export const hasTrouble = ({ status }) => ["warning", "bad"].includes(status.tone);

/** Whether only SQL should write its topic. @param {Relation} relation */
export const ownsTopic = ({ kind }) => kind === "table" || kind === "materialized view";

/** Returns the address of the relation that a finding names, if it does. @param {Finding} finding */
export function pathOfFinding({ subject }) {
  const [, kind, name] = /^(?:replacement of )?([a-z ]+) `([^]*)`$/.exec(subject) ?? [];
  return kind in KINDS ? ["relations", KINDS[kind][0], name] : null;
}

/** @param {Finding} finding @param {Relation} relation */
export function concerns(finding, { id, connector }) {
  if (connector && finding.subject === `connector \`${connector.name}\``) return true;
  const path = pathOfFinding(finding);
  return path !== null && idOf(path[1], path[2]) === id;
}

/** Only a sink can have the name of something else. @param {string} folder @param {string} name */
function idOf(folder, name) {
  return `${folder === "sinks" ? "sink" : "relation"} ${name}`;
}

export class Directory {
  /** @type {Relation[]} */
  all;
  #byId;
  #byTopic;
  #byInternalTopic;
  #byPrefix;
  #byConnectorGroup;
  /** @type {Map<Relation, number>} */
  #depths = new Map();

  /** @param {RelationEntry[]} entries @param {ViewStatus[]} views */
  constructor(entries = [], views = []) {
    const queries = new Map(views.map((view) => [view.group, view]));
    const databases = entries.filter(({ kind, connector }) => kind === "source" && connector);
    this.all = entries.map((entry) => {
      const [folder, label] = KINDS[entry.kind];
      const query = queries.get(entry.group ?? "");
      return {
        ...entry,
        id: idOf(folder, entry.name),
        path: ["relations", folder, entry.name],
        title: entry.name.replace(/^public\./, ""),
        schema: /^((?:"[^"]*")+|[^."]+)\./.exec(entry.name)?.[1] ?? "",
        label,
        query,
        status: statusOf(entry, query, databases),
      };
    });
    this.#byId = new Map(this.all.map((relation) => [relation.id, relation]));
    this.#byTopic = indexOf(this.all, ({ topic }) => (topic ? [topic] : []));
    this.#byInternalTopic = indexOf(this.all, ({ internalTopics }) => internalTopics);
    this.#byPrefix = indexOf(this.all, ({ prefixes }) => prefixes);
    this.#byConnectorGroup = indexOf(this.all, ({ connector }) =>
      connector ? [connector.group] : [],
    );
  }

  /** @param {string} folder @param {string} name */
  find(folder, name) {
    return this.#byId.get(idOf(folder, name)) ?? this.#byId.get(idOf(folder, `public.${name}`));
  }

  /** @param {Relation} relation */
  inputsOf({ inputs }) {
    return inputs.flatMap((name) => this.find("tables", name) ?? []);
  }

  /** Returns its inputs, and those who write a topic that it reads. @param {Relation} relation */
  upstreamOf(relation) {
    const topics = relation.kind === "source" ? [relation.topic] : relation.inputTopics;
    const writers = topics
      .flatMap((topic) => this.#byTopic(topic ?? ""))
      .filter(({ kind }) => kind !== "source");
    return [...new Set([...this.inputsOf(relation), ...writers])];
  }

  /** @param {Relation} relation */
  readersOf(relation) {
    return this.all.filter((other) => this.upstreamOf(other).includes(relation));
  }

  /** Returns where the trouble before a relation begins, however many steps lie between. @param {Relation} relation */
  causesOf(relation) {
    const troubledBefore = (/** @type {Relation} */ last) => {
      const found = new Set(this.upstreamOf(last));
      for (const next of found) this.upstreamOf(next).forEach((input) => found.add(input));
      return [...found].filter(hasTrouble);
    };
    return troubledBefore(relation).filter(
      (it) => it.status.tone === "bad" || troubledBefore(it).length === 0,
    );
  }

  /** Returns a key that is equal for the relations that a large flow draws as one. @param {Relation} relation */
  bundleOf(relation) {
    return [relation.kind, relation.schema, this.#depthOf(relation), relation.status.state].join();
  }

  /** @param {Relation} relation @returns {number} */
  #depthOf(relation) {
    const depth =
      this.#depths.get(relation) ??
      1 + Math.max(0, ...this.inputsOf(relation).map((input) => this.#depthOf(input)));
    this.#depths.set(relation, depth);
    return depth;
  }

  /** Returns those that keep their rows or their state in a topic. @param {string} topic */
  ofTopic(topic) {
    return [
      ...new Set([
        ...this.#byTopic(topic),
        ...this.#byInternalTopic(topic),
        ...this.#withPrefixOf(topic),
      ]),
    ];
  }

  /** @param {string} topic */
  isInternalTopic(topic) {
    return this.#byInternalTopic(topic).length > 0 || this.#withPrefixOf(topic).length > 0;
  }

  /** @param {string} id */
  ofGroup(id) {
    return [...this.#byConnectorGroup(id), ...this.#withPrefixOf(id)];
  }

  /** Each prefix ends with a dot. @param {string} name */
  #withPrefixOf(name) {
    return [...name.matchAll(/\./g)].flatMap(({ index }) =>
      this.#byPrefix(name.slice(0, index + 1)),
    );
  }
}

/** Returns a function that finds the relations with a key. @param {Relation[]} relations @param {(relation: Relation) => string[]} keysOf */
function indexOf(relations, keysOf) {
  /** @type {Map<string, Relation[]>} */
  const index = new Map();
  for (const relation of relations) {
    for (const key of keysOf(relation)) {
      if (!index.has(key)) index.set(key, []);
      index.get(key)?.push(relation);
    }
  }
  return (/** @type {string} */ key) => index.get(key) ?? [];
}

/** @param {RelationEntry} entry @param {ViewStatus | undefined} query @param {RelationEntry[]} databases @returns {RelationStatus} */
function statusOf(entry, query, databases) {
  const connector = entry.connector?.status;
  if (connector) {
    const { tables, error, eventDelayMs } = connector;
    const has = (/** @type {string} */ phase) => tables.some((table) => table.phase === phase);
    let { state } = connector;
    if (state === "running" && has("stopped")) state = "degraded";
    if (state === "running" && has("copying")) state = "copying";

    const delays = tables.flatMap((table) => table.delay_ms ?? []);
    const delay = delays.length > 0 ? Math.max(...delays) : eventDelayMs;
    return judged(state, delay, error ?? tables.find((table) => table.error)?.error);
  }

  if (query) {
    let state = query.state === "ERROR" ? "failed" : query.state.toLowerCase();
    // A view skips rows only if somebody has asked for that, while a sink does so by default.
    const isSkipChosen = query.skipsErrors && entry.kind !== "sink";
    if (state === "running" && query.failingRows > 0 && !isSkipChosen) state = "failing rows";
    return judged(state, state === "unknown" ? null : query.delayMs, query.error);
  }

  // The source of a database reports on its tables.
  const source =
    entry.kind === "table" &&
    databases.find((it) => it.name === entry.inputs[0])?.connector?.status;
  if (source) {
    const table = source.tables.find(({ topic }) => topic === entry.topic);
    if (!table || source.state !== "running") return judged("waiting", null, null);
    return judged(table.phase, table.delay_ms ?? null, table.error);
  }
  return { state: entry.group ? "unknown" : null, tone: "plain", delay: null, error: null };
}

/** @param {string} state @param {number | null} delay @param {string | null} [error] @returns {RelationStatus} */
function judged(state, delay, error = null) {
  if (!GOOD_STATES.includes(state))
    return { state, tone: BAD_STATES.includes(state) ? "bad" : "warning", delay, error };
  if (delay !== null && delay >= MAX_DELAY_MS)
    return { state: "behind", tone: "warning", delay, error };
  return { state, tone: "good", delay, error };
}
