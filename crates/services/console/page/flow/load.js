/** Requests all that the flow shows. A server that fails leaves its part out, and says so. */
/** @import { FlowConnector, FlowQuery } from "./graph.js" */
/** @import { Groups, Topics } from "../types.js" */
import { Failure, explain, get, runSql, setup } from "../api.js";
import {
  allConnectors,
  deadLetterQueue,
  delayOf,
  stateOf,
  topicsOf,
  withTables,
} from "../connectors/connect.js";
import { build } from "./graph.js";

/** @param {AbortSignal} signal @param {string[]} problems @returns {Promise<FlowConnector[]>} */
async function connectors(signal, problems) {
  const found = await allConnectors(signal);
  problems.push(...found.problems);
  return Promise.all(
    found.connectors.map(async (listed) => {
      const connector = await withTables(listed, signal);
      const { cluster, name, status, config } = connector;
      const group = config["consumer.override.group.id"] ?? `connect-${name}`;
      const topics = await topicsOf(connector, signal);
      return {
        cluster,
        name,
        isSink: status.type === "sink",
        state: stateOf(status),
        delay: delayOf(status),
        topics,
        group,
        queue: deadLetterQueue(config),
      };
    }),
  );
}

/** @param {AbortSignal} signal @returns {Promise<FlowQuery[]>} */
async function queries(signal) {
  if (!setup.hasSql) return [];
  const [{ streams }, { tables }, { queryDescriptions }] = await runSql(
    "LIST STREAMS; LIST TABLES; LIST QUERIES EXTENDED;",
    signal,
  );
  const topics = new Map([...streams, ...tables].map(({ name, topic }) => [name, topic]));
  const topicOf = (/** @type {string} */ source) => topics.get(source) ?? source;
  const persistent = /** @type {FlowQuery[]} */ (queryDescriptions).filter(
    ({ sinks }) => sinks.length > 0,
  );
  const found = persistent
    .map(({ id, state, sources, sinks }) => ({
      id,
      state,
      sources: sources.map(topicOf),
      sinks: sinks.map(topicOf),
    }))
    .sort((a, b) => a.id.localeCompare(b.id));
  return [...found, ...(await materializedViews(signal))];
}

/** @param {AbortSignal} signal @returns {Promise<FlowQuery[]>} */
export async function materializedViews(signal) {
  if (!setup.hasSql) return [];
  /** @type {{ views: { name: string, state: string, sources: string[], topic: string, group: string, family?: { group: string }, isReplacement: boolean }[] }} */
  const { views } = await get("sql/views", signal).catch((/** @type {unknown} */ error) => {
    // ksqlDB and earlier releases lack this route.
    if (error instanceof Failure && error.status === 404) return { views: [] };
    throw error;
  });
  return views
    .filter(({ isReplacement }) => !isReplacement)
    .map(({ name, state, sources, topic, group, family }) => ({
      id: name,
      state,
      sources,
      sinks: [topic],
      viewGroup: group,
      trunkGroup: family?.group,
    }))
    .sort((a, b) => a.id.localeCompare(b.id));
}

/** @param {AbortSignal} signal */
export async function loadFlow(signal) {
  /** @type {string[]} */
  const problems = [];
  const missing = (/** @type {string} */ what) => (/** @type {unknown} */ error) => {
    if (!(error instanceof Failure)) throw error;
    problems.push(`${what} are missing. ${explain(error)}`);
    return [];
  };
  const [{ topics, sampling }, { groups, problem }, ...rest] = await Promise.all([
    /** @type {Promise<Topics>} */ (get("api/topics", signal)),
    /** @type {Promise<Groups>} */ (get("api/groups", signal)),
    connectors(signal, problems).catch(missing("Connectors")),
    queries(signal).catch(missing("Queries")),
  ]);
  if (problem) problems.push(explain(problem));
  return {
    graph: build({ topics, groups, connectors: rest[0], queries: rest[1] }),
    problems,
    sampling,
  };
}
