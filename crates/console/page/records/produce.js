/** The dialog that writes a record. */
/** @import { Field, KafkaRecord } from "../types.js" */
import { get, send, setup, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { field, input, select, showField, textArea } from "../ui/form.js";
import { pairs } from "../ui/format.js";
import { pretty } from "../ui/json.js";
import { callout } from "../ui/layout.js";

/** @type {[string, string][]} */
const ENCODINGS = [
  ["text", "Text"],
  ["json", "JSON"],
  ["hex", "Hexadecimal"],
  ["int32", "32-bit integer"],
  ["int64", "64-bit integer"],
  ["null", "Null"],
];

/** @param {Field | null} field */
function encodingOf(field) {
  if (!field) return "null";
  if (field.schemaId !== null) return "schema";
  return field.format === "binary" ? "hex" : field.format;
}

/** @param {Field | null | undefined} raw */
function asHex(raw) {
  return raw ? { format: "hex", text: raw.text } : null;
}

/**
 * @param {"Key" | "Value"} name @param {boolean} hasSchema
 * @param {Field | null | undefined} original @param {Field | null | undefined} raw Its bytes.
 */
function part(name, hasSchema, original, raw) {
  const encodings = [...ENCODINGS];
  if (hasSchema) encodings.unshift(["schema", "JSON with schema"]);
  const wanted = original === undefined ? encodings[0][0] : encodingOf(original);
  const format = select(encodings, wanted, { onchange: () => showField(text, format.value !== "null") });
  const initial = wanted === "schema" ? pretty(original?.text ?? "") : (original?.text ?? "");
  const text = textArea("", { rows: name === "Key" ? 1 : 8, autofocus: name === "Value" });
  text.value = initial;
  const isOptional = name === "Key" && original === undefined;
  const element = h(
    "div",
    { class: "payload" },
    field(`${name} format`, format),
    field(name, text, isOptional && "Leave it empty for a record without a key."),
  );
  showField(text, format.value !== "null");
  const untouched = { format: format.value, text: text.value };
  const isCopy = () => original !== undefined && format.value === untouched.format && text.value === untouched.text;
  return {
    isCopy,
    element: [
      element,
      format.value !== wanted &&
        callout(
          "warning",
          `The ${name.toLowerCase()} of the original is ${original?.format}, which this form can copy but not write.`,
        ),
    ],
    /** Offers a text to begin with. @param {string} example */
    suggest(example) {
      if (text.value === "") text.value = example;
    },
    read() {
      if (isCopy()) return asHex(raw);
      if (format.value === "null" || (isOptional && !text.value)) return null;
      return { format: format.value, text: text.value };
    },
  };
}

/**
 * @param {string} topic
 * @param {{ shown: KafkaRecord, raw: KafkaRecord }} [source] The record that fills the form. What is not edited keeps its bytes.
 * @param {KafkaRecord} [newest] An example of the topic's records.
 */
export async function produceRecord(topic, source, newest) {
  const { shown: original, raw } = source ?? {};
  /** @type {string[]} */
  const subjects = setup.hasRegistry ? await get(url`registry/subjects?subjectPrefix=${topic}-`).catch(() => []) : [];
  const key = part("Key", subjects.includes(`${topic}-key`), original?.key, raw?.key);
  const value = part("Value", subjects.includes(`${topic}-value`), original?.value, raw?.value);
  // People rarely know a schema by heart.
  if (!original && newest?.value?.schemaId && !newest.value.isCut) value.suggest(pretty(newest.value.text));
  const all = original?.headers ?? [];
  const copied = all.filter(
    ({ key, value }) =>
      /^[^=\s]+$/.test(key) &&
      ["text", "json"].includes(value?.format ?? "") &&
      !/[\r\n]|^\s|\s$/.test(value?.text ?? ""),
  );
  const headers = textArea(copied.map(({ key, value }) => `${key}=${value?.text}`).join("\n"), { rows: 2 });
  const partition = input({ type: "number", min: 0, placeholder: "Chosen by the key" });
  const others = (raw?.headers ?? []).filter((_, index) => !copied.includes(all[index]));
  const readHeaders = () => {
    const isEdited = headers.value !== headers.defaultValue;
    // An edited key or value begins with the id of its schema, and the old id would contradict it.
    const stale = [!key.isCopy() && "__key_schema_id", !value.isCopy() && "__value_schema_id"];
    const kept = (isEdited ? others : (raw?.headers ?? [])).filter((header) => !stale.includes(header.key));
    return [...(isEdited ? pairs(headers.value) : []), ...kept.map((header) => [header.key, asHex(header.value)])];
  };
  ask({
    title: `Produce to ${topic}`,
    body: [
      key.element,
      value.element,
      h(
        "div",
        { class: "payload" },
        field("Partition", partition),
        field("Headers", headers, "One name=value on each line."),
      ),
      others.length > 0 &&
        callout(
          "plain",
          `These headers are not one line of text, and are copied as they are: ${others.map(({ key }) => key).join(", ")}`,
        ),
    ],
    confirm: "Produce",
    run: async () => {
      const record = { key: key.read(), value: value.read(), headers: readHeaders() };
      const written = await send("POST", url`api/topics/${topic}/records`, {
        ...record,
        partition: partition.value ? partition.valueAsNumber : null,
      });
      return `The record was written to partition ${written.partition} at offset ${written.offset}.`;
    },
  });
}
