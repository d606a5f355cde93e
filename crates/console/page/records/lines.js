/** Writes records as lines of JSON or CSV. Numbers keep all their digits. */
/** @import { Field, KafkaRecord } from "../types.js" */
import { csvLine } from "../ui/format.js";
import { parse, print } from "../ui/json.js";

export const CSV_HEAD = `\ufeff${csvLine(["partition", "offset", "timestamp", "key", "value", "headers", "key format", "value format"])}`;

/** @param {Field | null} field */
function json(field) {
  const tree = field?.isJson ? parse(field.text) : null;
  return tree === null ? JSON.stringify(field?.text ?? null) : print(tree);
}

/** @param {KafkaRecord} record */
function headersOf({ headers }) {
  return JSON.stringify(
    headers.map(({ key, value }) => ({ key, value: value?.text ?? null, format: value?.format ?? null })),
  );
}

/** @param {KafkaRecord} record */
export function asJson(record) {
  const { partition, offset, timestamp, key, value } = record;
  const formats = `"key_format":${JSON.stringify(key?.format ?? null)},"value_format":${JSON.stringify(value?.format ?? null)}`;
  const position = `"partition":${partition},"offset":${offset},"timestamp":${timestamp}`;
  return `{${position},"key":${json(key)},"value":${json(value)},"headers":${headersOf(record)},${formats}}\n`;
}

/** @param {KafkaRecord} record */
export function asCsv(record) {
  const { partition, offset, timestamp, key, value } = record;
  return csvLine([partition, offset, timestamp, key?.text, value?.text, headersOf(record), key?.format, value?.format]);
}
