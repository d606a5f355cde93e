/**
 * Finds and removes what the demo has created.
 *
 * A name proves nothing, because anybody can call a topic `demo_orders`. The demo takes no topic that exists, so its
 * connectors mark their topics as its own. They are removed last, so that a removal that has failed can be repeated.
 */
/** @import { RelationEntry } from "../types.js" */
import { Failure, get, runSql, send, setup, url } from "../api.js";
import { DROP_PIPELINE, KSQL_OBJECTS, RELATIONS } from "./demo-statements.js";

/** @typedef {{ name: string, config: Record<string, string> }} Connector */
/** @typedef {{ name: string, topic: string }} KsqlObject */

/** Each has a topic of its own name. @type {Record<string, Record<string, string>>} */
export const CONNECTORS = {
  demo_customers: { quickstart: "shop_customers", "max.interval": "0", iterations: "40" },
  demo_orders: { quickstart: "shop_orders", "max.interval": "200" },
};

/** Returns the names of the demo's connectors that exist. */
export async function demoConnectors() {
  return (await allConnectors()).filter(isOfDemo).map(({ name }) => name);
}

/** Changes nothing if something of the user's reads the demo. */
export async function removeDemo() {
  const parts = await findParts();
  const dependents = await dependentsOf(parts);
  if (dependents.length > 0) {
    const names = dependents.join(", ");
    throw new Error(`nothing was removed; first drop what reads the demo: ${names}`);
  }

  if (parts.relations.length > 0) {
    await runSql(DROP_PIPELINE);
    // The schema stays if somebody has put other objects into it.
    await unless(400, runSql("DROP SCHEMA IF EXISTS demo;"));
  }
  for (const [kind, name] of parts.ksqlObjects.toReversed())
    await runSql(`DROP ${kind} ${name}${name in CONNECTORS ? "" : " DELETE TOPIC"};`);

  await send("DELETE", "api/demo/database");
  for (const name of parts.connectors) {
    // Without its offsets, a connector of the same name begins again.
    const path = url`connect/${setup.connect[0]}/connectors/${name}`;
    await send("PUT", `${path}/stop`);
    await send("DELETE", `${path}/offsets`);
    await unless(404, send("DELETE", url`registry/subjects/${name}-value`));
    await unless(404, send("DELETE", url`api/topics/${name}`));
    await send("DELETE", path);
  }
  return "The demo was removed.";
}

async function findParts() {
  const [connectors, listing, [{ streams }, { tables }]] = await Promise.all([
    allConnectors(),
    get("sql/relations"),
    runSql("LIST STREAMS; LIST TABLES;"),
  ]);
  /** @type {{ connectors: Connector[], relations: RelationEntry[], ksqlObjects: KsqlObject[] }} */
  const all = { connectors, relations: listing.relations, ksqlObjects: [...streams, ...tables] };

  // The demo is in one dialect, so the names of the other one would be somebody's own.
  const hasPipeline = all.relations.some(
    ({ name, topic }) => name === "demo.customers" && topic === "demo_customers",
  );
  const exists = (/** @type {string} */ name) =>
    all.ksqlObjects.some((it) => it.name === name.toUpperCase() && it.topic === name);
  const hasKsqlPipeline = !hasPipeline && exists("demo_customers");
  return {
    all,
    connectors: connectors.filter(isOfDemo).map(({ name }) => name),
    relations: all.relations.filter(({ name }) => hasPipeline && RELATIONS.includes(name)),
    ksqlObjects: KSQL_OBJECTS.filter(([, name]) => hasKsqlPipeline && exists(name)),
  };
}

/** Returns the names of all that would lose its input. @param {Awaited<ReturnType<typeof findParts>>} parts */
async function dependentsOf({ all, connectors, relations, ksqlObjects }) {
  const ksqlNames = ksqlObjects.map(([, name]) => name);
  const ownNames = new Set([
    ...relations.map(({ name }) => name),
    ...ksqlNames.map((name) => name.toUpperCase()),
  ]);
  const ownTopics = new Set([
    ...connectors,
    ...ksqlNames,
    ...relations.flatMap(({ topic }) => topic ?? []),
  ]);
  const hasOwnTopic = (/** @type {(string | null)[]} */ topics) =>
    topics.some((topic) => ownTopics.has(topic?.trim() ?? ""));

  const readers = all.relations.filter(
    ({ inputs, inputTopics, topic }) =>
      inputs.some((name) => ownNames.has(name)) || hasOwnTopic([topic, ...inputTopics]),
  );
  // ksqlDB's lists also have the tables and views of PostgreSQL's dialect, which are judged above.
  const declared = all.ksqlObjects.filter(
    ({ topic }) => connectors.includes(topic) || ksqlNames.includes(topic),
  );
  const names = [...readers, ...declared].map(({ name }) => name);

  for (const name of ksqlNames) {
    const [{ sourceDescription }] = await runSql(`DESCRIBE ${name};`);
    for (const { sinks } of sourceDescription.readQueries) names.push(...sinks);
  }

  // The connector of a sink is judged as that sink.
  const managed = new Set(all.relations.map(({ connector }) => connector?.name));
  const sinkConnectors = all.connectors.filter(
    ({ name, config }) => !managed.has(name) && hasOwnTopic(config.topics?.split(",") ?? []),
  );
  const others = names.filter((name) => !ownNames.has(name));
  return [
    ...new Set(others.map((name) => name.replace(/^public\./, ""))),
    ...sinkConnectors.map(({ name }) => `the connector ${name}`),
  ];
}

/** @returns {Promise<Connector[]>} */
async function allConnectors() {
  const listing = await get(url`connect/${setup.connect[0]}/connectors?expand=info`);
  return Object.entries(listing).map(([name, { info }]) => ({ name, config: info.config }));
}

/** @param {Connector} connector */
function isOfDemo({ name, config }) {
  return (
    Object.hasOwn(CONNECTORS, name) &&
    config["kafka.topic"] === name &&
    config.quickstart === CONNECTORS[name].quickstart
  );
}

/** Ignores a failure with this status. @param {number} status @param {Promise<unknown>} request */
function unless(status, request) {
  return request.catch((error) => {
    if (!(error instanceof Failure && error.status === status)) throw error;
  });
}
