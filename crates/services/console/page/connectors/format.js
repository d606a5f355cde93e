/** The choice of a new connector's record format, which stands for the settings of its value converter. */
import { field, select } from "../ui/form.js";

const JSON_CONVERTER = "org.apache.kafka.connect.json.JsonConverter";

/** @type {[label: string, converter: string, hasSchemas?: string][]} */
const FORMATS = [
  ["The worker's default", ""],
  ["JSON with the schema in each record", JSON_CONVERTER, "true"],
  ["Plain JSON", JSON_CONVERTER, "false"],
  ["Avro, with a schema registry", "io.confluent.connect.avro.AvroConverter"],
  ["Protobuf, with a schema registry", "io.confluent.connect.protobuf.ProtobufConverter"],
  ["JSON Schema, with a schema registry", "io.confluent.connect.json.JsonSchemaConverter"],
  ["Text", "org.apache.kafka.connect.storage.StringConverter"],
  ["Bytes", "org.apache.kafka.connect.converters.ByteArrayConverter"],
];

/** @param {(name: string, value: string) => void} set Writes a setting into the form. An empty value removes it. */
export function formatChoice(set) {
  const onchange = () => {
    const [, converter, hasSchemas = ""] = FORMATS[choice.selectedIndex];
    set("value.converter", converter);
    set("value.converter.schemas.enable", hasSchemas);
    // Without a schema, nobody could read a decimal in base64.
    set("value.converter.decimal.format", hasSchemas === "false" ? "NUMERIC" : "");
  };
  /** @type {HTMLSelectElement} */
  const choice = select(
    FORMATS.map(([label]) => [label, label]),
    null,
    { onchange },
  );
  return field(
    "Record format",
    choice,
    "The format of values in the topic. Sinks for databases need a schema.",
  );
}
