/** The dialog that keeps a topic as an Iceberg table. It creates the same connector as `mainstem connect iceberg`. */
import { send, setup, url } from "../api.js";
import { address, go } from "../router.js";
import { ask } from "../ui/dialog.js";
import { checkbox, field, input, select, textArea } from "../ui/form.js";
import { pairs } from "../ui/format.js";

/** For each format its title and its converter. @type {Record<string, string[]>} */
const FORMATS = {
  json: ["Plain JSON", "JsonConverter"],
  "connect-json": ["JSON with schema and payload", "JsonConverter"],
  avro: ["Avro", "AvroConverter"],
  protobuf: ["Protobuf", "ProtobufConverter"],
  "json-schema": ["JSON Schema", "JsonSchemaConverter"],
};

/** @param {string} key @param {string} format */
function converter(key, format) {
  const [, name] = FORMATS[format];
  return format === "json" ? { [key]: name, [`${key}.schemas.enable`]: "false" } : { [key]: name };
}

/** @param {string} topic */
export function createIcebergTable(topic) {
  const cluster = select(setup.connect.map((name) => [name, name]));
  const table = input({ required: true, value: `kafka.${topic.replace(/[.-]/g, "_")}` });
  const target = input({ required: true, placeholder: "s3://lake/tables" });
  const format = select(Object.entries(FORMATS).map(([name, [title]]) => [name, title]));
  const upsert = checkbox("Keep one row for each key, and apply deletes");
  const more = textArea("", {
    rows: 2,
    placeholder: "iceberg.tables.default-partition-by=day(at)",
  });
  const isCatalog = () => /^\s*https?:/.test(target.value);
  const settings = () => ({
    name: `iceberg-${topic}`,
    "connector.class": "org.apache.iceberg.connect.IcebergSinkConnector",
    topics: topic,
    [isCatalog() ? "iceberg.catalog.uri" : "iceberg.catalog.warehouse"]: target.value.trim(),
    "iceberg.tables": table.value.trim(),
    "iceberg.tables.auto-create-enabled": "true",
    "iceberg.tables.evolve-schema-enabled": "true",
    "iceberg.tables.upsert-mode-enabled": String(upsert.control.checked),
    "iceberg.control.commit.interval-ms": "30000",
    ...(upsert.control.checked
      ? converter("key.converter", format.value)
      : { "key.converter": "StringConverter" }),
    ...converter("value.converter", format.value),
    ...Object.fromEntries(pairs(more.value)),
  });
  ask({
    title: `Keep ${topic} as an Iceberg table`,
    body: [
      setup.connect.length > 1 && field("Connect cluster", cluster),
      field("Table", table),
      field("Warehouse", target, "A folder on the worker, a bucket, or the URL of a REST catalog."),
      field("Format of the records", format),
      upsert.element,
      field("More settings", more, "One name=value on each line."),
    ],
    confirm: "Create table",
    run: async () => {
      const config = settings();
      await send("POST", url`connect/${cluster.value}/connectors`, { name: config.name, config });
      go(address(["connectors", cluster.value, config.name]));
      return `Connector ${config.name} writes the table ${table.value}.`;
    },
  });
}
