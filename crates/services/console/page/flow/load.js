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
import { Directory } from "../relations/directory.js";
import { loadDirectory } from "../relations/load.js";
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
        isManaged: Boolean(status.sql_name),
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
  return persistent
    .map(({ id, state, sources, sinks }) => ({
      id,
      state,
      sources: sources.map(topicOf),
      sinks: sinks.map(topicOf),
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
  const [{ topics, sampling }, { groups, problem }, allFlowConnectors, allQueries, directory] =
    await Promise.all([
      /** @type {Promise<Topics>} */ (get("api/topics", signal)),
      /** @type {Promise<Groups>} */ (get("api/groups", signal)),
      connectors(signal, problems).catch(missing("Connectors")),
      queries(signal).catch(missing("Queries")),
      loadDirectory(signal).catch((error) => new Directory(missing("Relations")(error))),
    ]);
  if (problem) problems.push(explain(problem));
  return {
    graph: build({ topics, groups, connectors: allFlowConnectors, queries: allQueries, directory }),
    problems,
    sampling,
  };
}
