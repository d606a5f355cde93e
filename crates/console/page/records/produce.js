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

/** @param {"Key" | "Value"} name @param {boolean} hasSchema @param {Field | null | undefined} original */
function part(name, hasSchema, original) {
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
  return {
    element: [
      element,
      format.value !== wanted &&
        callout(
          "warning",
          `The ${name.toLowerCase()} of the original is ${original?.format}, which this form cannot write.`,
        ),
    ],
    /** Offers a text to begin with. @param {string} example */
    suggest(example) {
      if (text.value === "") text.value = example;
    },
    read() {
      if (format.value === "null" || (isOptional && !text.value)) return null;
      // A text area turns CRLF into LF.
      return { format: format.value, text: text.value === initial.replace(/\r\n?/g, "\n") ? initial : text.value };
    },
  };
}

/**
 * @param {string} topic
 * @param {KafkaRecord} [original] The record that fills the form.
 * @param {KafkaRecord} [newest] An example of the topic's records.
 */
export async function produceRecord(topic, original, newest) {
  /** @type {string[]} */
  const subjects = setup.hasRegistry ? await get(url`registry/subjects?subjectPrefix=${topic}-`).catch(() => []) : [];
  const key = part("Key", subjects.includes(`${topic}-key`), original?.key);
  const value = part("Value", subjects.includes(`${topic}-value`), original?.value);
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
  const lost = all.filter((header) => !copied.includes(header)).map(({ key }) => key);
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
      lost.length > 0 &&
        callout("warning", `These headers are not one line of text, and are not copied: ${lost.join(", ")}`),
    ],
    confirm: "Produce",
    run: async () => {
      const record = { key: key.read(), value: value.read(), headers: pairs(headers.value) };
      const written = await send("POST", url`api/topics/${topic}/records`, {
        ...record,
        partition: partition.value ? partition.valueAsNumber : null,
      });
      return `The record was written to partition ${written.partition} at offset ${written.offset}.`;
    },
  });
}
