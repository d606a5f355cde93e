/** Records as lines: JSON as `mainstem consume -o json` writes it, in both directions, decoded JSON, and CSV. No number is rounded. */
/** @import { Field, Input, KafkaRecord, NewRecord } from "../types.js" */
/** @import { Tree } from "../ui/json.js" */
import { csvLine } from "../ui/format.js";
import { members, parse, print } from "../ui/json.js";
import { isMasked, storedText } from "./bytes.js";
import { fieldText } from "./fields.js";

const KNOWN =
  /^((key|value)(_base64|_decoded|_schema_id)?|headers|topic|partition|offset|timestamp|time)$/;

/** @param {string} name @param {Field | null} field */
function stored(name, field) {
  const text = field && storedText(field);
  return field && text === null
    ? `"${name}_base64":"${field.base64}"`
    : `"${name}":${JSON.stringify(text)}`;
}

/** @param {string} name @param {Field | null} field */
function decoded(name, field) {
  const isDecoded =
    field?.isJson && field.base64 !== undefined && !/^(int|float)/.test(field.format);
  if (!field || !isDecoded) return "";
  const id =
    field.schemaId === null ? "" : `"${name}_schema_id":${JSON.stringify(field.schemaId)},`;
  return `${id}"${name}_decoded":${field.text.replace(/[\r\n]/g, "")}`;
}

/** A masked record says so, which makes each import refuse it. @param {string} topic @param {KafkaRecord} record */
export function asJson(topic, record) {
  const { partition, offset, timestamp, key, value } = record;
  const time = Number(timestamp) >= 0 && new Date(Number(timestamp)).toJSON();
  const headers = record.headers.map(
    (it) => `{"key":${JSON.stringify(it.key)},${stored("value", it.value)}}`,
  );
  const parts = [
    `"topic":${JSON.stringify(topic)},"partition":${partition},"offset":${offset},"timestamp":${timestamp}`,
    time && `"time":"${time}"`,
    ...[stored("key", key), stored("value", value), decoded("key", key), decoded("value", value)],
    `"headers":[${headers.join()}]`,
    isMasked(record) && `"masked":true`,
  ];
  return `{${parts.filter(Boolean).join()}}\n`;
}

/** @param {Map<string, Tree>} object @param {string} name @returns {Input | null} */
function inputOf(object, name) {
  const [base64, plain] = [`${name}_base64`, name].map((it) => print(object.get(it) ?? "null"));
  if (base64 !== "null") {
    const text = base64.startsWith('"') ? JSON.parse(base64) : "?";
    if (text.length % 4 !== 0 || !/^[A-Za-z0-9+/]*={0,2}$/.test(text))
      throw new Error(`\`${name}_base64\` is not valid base64`);
    return { format: "base64", text };
  }
  return plain === "null"
    ? null
    : { format: "text", text: plain.startsWith('"') ? JSON.parse(plain) : plain };
}

/** @param {{ name: string | null, value: Tree }} entry Of an object or an array. @returns {[string, Input | null]} */
function headerOf({ name, value }) {
  if (name !== null) return [JSON.parse(name), inputOf(new Map([["value", value]]), "value")];
  const header = members(value);
  const key = header && inputOf(header, "key");
  if (
    !header ||
    !key ||
    [...header.keys()].some((it) => !["key", "value", "value_base64"].includes(it))
  )
    throw new Error('a header is not `{"key": …, "value": …}`');
  return [key.text, inputOf(header, "value")];
}

/** @param {string} line @returns {NewRecord} */
export function fromJson(line) {
  const object = members(parse(line));
  if (!object) throw new Error("it is not a JSON object");
  if (object.has("masked"))
    throw new Error("it has masked fields, so it is not the original record");
  if (object.has("value_format"))
    throw new Error("it is decoded JSON; export the records with their exact bytes");
  const unknown = [...object.keys()].find((name) => !KNOWN.test(name));
  if (unknown !== undefined)
    throw new Error(`\`${unknown}\` is no part of a record; put the content into \`value\``);
  if (!object.has("value") && !object.has("value_base64"))
    throw new Error('it has no `value`; write `"value":null` for a tombstone');
  const [partition, timestamp] = ["partition", "timestamp"].map((name) => {
    const text = print(object.get(name) ?? "null");
    if (!/^(\d+|-1|null)$/.test(text)) throw new Error(`\`${name}\` must be a whole number`);
    return /^\d/.test(text) ? text : null;
  });
  const headers = object.get("headers") ?? "null";
  if (typeof headers === "string" && headers !== "null")
    throw new Error("`headers` must be an array or an object");
  return {
    partition: partition === null ? null : Number(partition),
    timestamp,
    key: inputOf(object, "key"),
    value: inputOf(object, "value"),
    headers: typeof headers === "string" ? [] : headers.entries.map(headerOf),
  };
}

/** @param {KafkaRecord} record */
function headersOf({ headers }) {
  return JSON.stringify(
    headers.map(({ key, value }) => ({
      key,
      value: value?.text ?? null,
      format: value?.format ?? null,
    })),
  );
}

/** Key and value as the list shows them, for tools such as jq. It cannot be imported. @param {KafkaRecord} record */
export function asDecodedJson(record) {
  const [key, value] = [record.key, record.value].map((field) => {
    const tree = field?.isJson ? parse(field.text) : null;
    return {
      json: print(tree ?? JSON.stringify(field?.text ?? null)),
      format: JSON.stringify(field?.format ?? null),
    };
  });
  const position = `"partition":${record.partition},"offset":${record.offset},"timestamp":${record.timestamp}`;
  const formats = `"key_format":${key.format},"value_format":${value.format}`;
  return `{${position},"key":${key.json},"value":${value.json},"headers":${headersOf(record)},${formats}}\n`;
}

/** @param {string[]} columns Paths of fields, which follow the parts of the record. */
export function csvHead(columns) {
  const parts = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "value",
    "headers",
    "key format",
    "value format",
  ];
  return `\ufeff${csvLine([...parts, ...columns])}`;
}

/** @param {KafkaRecord} record @param {string[]} columns */
export function asCsv(record, columns) {
  const { partition, offset, timestamp, key, value } = record;
  const parts = [
    partition,
    offset,
    timestamp,
    key?.text,
    value?.text,
    headersOf(record),
    key?.format,
    value?.format,
  ];
  return csvLine([...parts, ...columns.map((path) => fieldText(record, path))]);
}
