/**
 * Says what the entities of the server's answers mean, as data: `{ message, table, texts }`, each of which may be missing.
 *
 * Most of ksqlDB's 26 kinds are a list of objects or one object, and need no code of their own.
 */

/** Fields that repeat what the person has just typed, or are never filled. */
const UNTOLD = new Set(["@type", "statementText", "warnings", "type"]);

const SPECIAL = {
  currentStatus: ({ commandStatus }) => ({ message: commandStatus.message }),
  done: ({ message }) => ({ message }),
  rows: ({ columns, rows }) => ({ table: { heading: columns, rows } }),
  warning_entity: ({ message }) => ({ message }),
  drop_connector: ({ connectorName }) => ({ message: `Connector ${connectorName} dropped` }),
  assert_topic: ({ topicName, exists }) => ({
    message: `Topic ${topicName} ${exists ? "exists" : "does not exist"}`,
  }),
  kafka_topics: ({ topics }) => ({ table: listed(topics.map(topic)) }),
  kafka_topics_extended: ({ topics }) => ({ table: listed(topics.map(topic)) }),
  queries: ({ queries }) => ({
    table: listed(
      queries.map(({ id, state, sinks, queryString }) => ({
        id,
        state,
        sinks,
        query: queryString,
      })),
    ),
  }),
  sourceDescription: ({ sourceDescription }) => source(sourceDescription),
  source_descriptions: ({ sourceDescriptions }) => ({
    table: listed(
      sourceDescriptions.map(({ name, topic, statement }) => ({ name, topic, statement })),
    ),
  }),
  queryDescription: ({
    queryDescription: { id, state, sources, sinks, executionPlan, topology },
  }) => ({
    table: listed([{ id, state, sources, sinks }]),
    texts: [
      ["Execution plan", executionPlan],
      ["Topology", topology],
    ],
  }),
  describe_function: ({ name, description, functions }) => ({
    message: description,
    table: listed(
      functions.map((form) => ({ signature: signature(name, form), returns: form.returnType })),
    ),
  }),
};

export function described(entity) {
  const special = SPECIAL[entity["@type"]];
  if (special) return special(entity);
  const fields = Object.entries(entity).filter(([name]) => !UNTOLD.has(name));
  const list = fields.find(([, value]) => Array.isArray(value));
  return {
    table: list ? listed(list[1]) : listed(fields.map(([name, value]) => ({ name, value }))),
  };
}

/** Turns objects into a table with a column for each of their fields. */
function listed(objects) {
  const names = [...new Set(objects.flatMap((object) => Object.keys(Object(object))))];
  return {
    // `keyFormat` becomes `key format`.
    heading: names.map((name) => name.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`)),
    rows: objects.map((object) => names.map((name) => plain(object[name]))),
  };
}

function plain(value) {
  if (Array.isArray(value) && value.every((item) => typeof item !== "object"))
    return value.join(", ");
  if (typeof value === "boolean") return value ? "yes" : "no";
  return typeof value === "object" && value !== null ? JSON.stringify(value) : String(value ?? "");
}

function topic({ name, replicaInfo }) {
  return { name, partitions: replicaInfo.length, replicas: replicaInfo[0] ?? 0 };
}

function source({
  fields,
  type,
  topic,
  keyFormat,
  valueFormat,
  statement,
  statistics,
  errorStats,
  queryOffsetSummaries,
}) {
  const lag = ({ logStartOffset, logEndOffset, consumerOffset }) =>
    Math.max(0, logEndOffset - Math.max(logStartOffset, consumerOffset));
  const lags = (queryOffsetSummaries ?? [])
    .flatMap(({ topicSummaries }) => topicSummaries)
    .map(
      ({ kafkaTopic, offsets }) =>
        `${kafkaTopic}: ${offsets.reduce((sum, partition) => sum + lag(partition), 0)}`,
    );
  const progress = [
    ["Rows on this server", statistics],
    ["Errors on this server", errorStats],
    ["Lag", lags.join("\n")],
  ];
  const column = (field) => ({
    column: field.name,
    type: typeText(field.schema),
    role: role(field),
  });
  return {
    message: `${type === "TABLE" ? "Table" : "Stream"} on topic ${topic}, key ${keyFormat}, value ${valueFormat}`,
    table: listed(fields.map(column)),
    texts: [["Statement", statement], ...progress.filter(([, text]) => text)],
  };
}

/** What a column is besides a value. */
export function role({ type }) {
  return { KEY: "key", HEADER: "headers" }[type] ?? "";
}

/** A type as one writes it in SQL. */
export function typeText({ type, fields, memberSchema, parameters }) {
  if (type === "ARRAY") return `ARRAY<${typeText(memberSchema)}>`;
  if (type === "MAP") return `MAP<STRING, ${typeText(memberSchema)}>`;
  if (type === "STRUCT")
    return `STRUCT<${fields.map(({ name, schema }) => `${name} ${typeText(schema)}`).join(", ")}>`;
  if (type === "DECIMAL" && parameters)
    return `DECIMAL(${parameters.precision}, ${parameters.scale})`;
  return type;
}

function signature(name, { arguments: parameters }) {
  return `${name}(${parameters.map(({ name, type, isVariadic }) => `${type}${isVariadic ? "..." : ""} ${name}`).join(", ")})`;
}
