/** Reads connectors through Kafka Connect's REST API. */
/** @import { Connector, ConnectorStatus } from "../types.js" */
import { Failure, explain, get, setup, url } from "../api.js";

/** @param {string} cluster @param {string} name */
export function pathOf(cluster, name) {
  return url`connect/${cluster}/connectors/${name}`;
}

/** Returns the connectors of all Connect clusters, and why some are missing. Fails if no cluster answers. @param {AbortSignal} signal */
export async function allConnectors(signal) {
  /** @type {Connector[]} */
  const connectors = [];
  /** @type {Failure[]} */
  const outages = [];
  const load = async (/** @type {string} */ cluster) => {
    const path = url`connect/${cluster}/connectors?expand=status&expand=info`;
    const found = await get(path, signal).catch(async (error) => {
      if (!(error instanceof Failure && error.errorCode === 503)) throw error;
      // If only the Java worker is unavailable, the built-in connectors can still be listed.
      const builtIn = await get(`${path}&java=false`, signal);
      outages.push(error);
      return builtIn;
    });
    for (const [name, { status, info }] of Object.entries(found)) {
      if (status) connectors.push({ cluster, name, status, config: info?.config ?? {} });
    }
  };
  const results = await Promise.allSettled(setup.connect.map(load));
  const failures = results.flatMap((result) =>
    result.status === "rejected" ? [result.reason] : [],
  );
  if (failures.length > 0 && failures.length === results.length) throw failures[0];
  connectors.sort((a, b) => a.name.localeCompare(b.name));
  return { connectors, problems: [...failures, ...outages].map(explain) };
}

/** Adds the tables of a source or a sink of SQL, which only the worker with its task knows. @param {Connector} connector @param {AbortSignal} signal @returns {Promise<Connector>} */
export async function withTables(connector, signal) {
  if (!connector.status.sql_name || tablesOf(connector.status).length > 0) return connector;

  const status = await get(`${pathOf(connector.cluster, connector.name)}/tables`, signal).catch(
    (error) => {
      if (!(error instanceof Failure)) throw error;
      return connector.status;
    },
  );
  return { ...connector, status };
}

/** @param {ConnectorStatus} status */
export function tablesOf({ tasks }) {
  return tasks.flatMap(({ tables }) => tables ?? []);
}

/** Returns the delay of the slowest table in milliseconds. @param {ConnectorStatus} status */
export function delayOf(status) {
  const delays = tablesOf(status).flatMap((table) => table.delay_ms ?? []);
  return delays.length > 0 ? Math.max(...delays) : null;
}

/** Returns the topics that a connector has used, or else those that its settings name. @param {Connector} connector @param {AbortSignal} signal */
export async function topicsOf({ cluster, name, status, config }, signal) {
  const tables = tablesOf(status);
  if (tables.length > 0) return tables.map(({ topic }) => topic).sort();

  const tracked = await get(`${pathOf(cluster, name)}/topics`, signal).catch((error) => {
    // A worker can have topic tracking turned off.
    if (!(error instanceof Failure)) throw error;
  });
  /** @type {string[]} */
  const used = tracked?.[name]?.topics ?? [];
  const named = (config.topics ?? config["kafka.topic"] ?? config.topic ?? "")
    .split(",")
    .map((topic) => topic.trim());
  return used.length > 0 ? used.toSorted() : named.filter(Boolean);
}

/** A connector whose task has failed calls itself running. @param {Pick<ConnectorStatus, "connector" | "tasks">} status */
export function stateOf({ connector, tasks }) {
  if (tasks.some(({ state }) => state === "FAILED")) return "FAILED";
  if (connector.state !== "RUNNING") return connector.state;
  if (tasks.some(({ health }) => health === "unhealthy")) return "UNHEALTHY";
  if (tasks.some(({ waits_for }) => /^(another attempt|the database(:|$))/.test(waits_for ?? "")))
    return "RETRYING";
  if (tasks.some(({ state }) => state === "UNASSIGNED")) return "UNASSIGNED";
  return tasks.some(({ state }) => state === "RESTARTING") ? "RESTARTING" : "RUNNING";
}

/** Adds up a number of the tasks, if all know it. @param {ConnectorStatus} status @param {string} name */
export function progressOf({ tasks }, name) {
  const sum = tasks.reduce((sum, { progress }) => sum + (progress?.[name] ?? NaN), 0);
  return tasks.length === 0 || Number.isNaN(sum) ? null : sum;
}

/** @param {Record<string, string>} config */
export function deadLetterQueue(config) {
  return config["errors.deadletterqueue.topic.name"]?.trim() || null;
}

/** Returns `FileStreamSource` for `org.apache.kafka.connect.file.FileStreamSourceConnector`. @param {string} className */
export function pluginName(className = "") {
  return className.replace(/^.*\./, "").replace(/(.)Connector$/, "$1");
}
