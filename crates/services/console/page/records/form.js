/** The fields for the key, the value and the headers of a record. What is not edited keeps its bytes. */
/** @import { Field, KafkaRecord } from "../types.js" */
import { get, setup, url } from "../api.js";
import { h } from "../ui/dom.js";
import { field, select, showField, textArea } from "../ui/form.js";
import { pairs } from "../ui/format.js";
import { pretty } from "../ui/json.js";
import { callout } from "../ui/layout.js";
import { exactCopy, storedText } from "./bytes.js";
import { templateOf } from "./template.js";

/** @typedef {[name: string, label: string]} Encoding */

/** @type {Encoding[]} */
const ENCODINGS = [
  ["text", "Text"],
  ["json", "JSON"],
  ["hex", "Hexadecimal"],
  ["int32", "32-bit integer"],
  ["int64", "64-bit integer"],
  ["null", "Null"],
];

/** Returns the encodings that the schemas of a topic offer. @param {string} topic */
export async function formatsOf(topic) {
  const [subjects, messages] = await Promise.all([
    setup.hasRegistry ? get(url`registry/subjects?subjectPrefix=${topic}-`).catch(() => []) : [],
    get(url`api/topics/${topic}/formats`).catch(() => ({})),
  ]);
  const [key, value] = ["key", "value"].map((side) => {
    /** @type {Encoding[]} */
    const encodings = [];
    if (subjects.includes(`${topic}-${side}`)) encodings.push(["schema", "JSON with schema"]);
    if (messages[side]) encodings.push(["protobuf", `JSON as ${messages[side]}`]);
    return encodings;
  });
  return { key, value };
}

/** Returns an example of the values of a topic with an Avro schema, or else "". @param {string} topic */
async function valueTemplate(topic) {
  const latest = await get(url`registry/subjects/${topic}-value/versions/latest`).catch(() => null);
  if (!latest || (latest.schemaType ?? "AVRO") !== "AVRO") return "";
  return JSON.stringify(templateOf(JSON.parse(latest.schema)), null, 2);
}

/** Returns the encoding and the text from which a field is written again. @param {Field | null} field */
function editable(field) {
  if (!field) return ["null", ""];
  if (field.schemaId !== null) return ["schema", pretty(field.text)];
  if (field.format === "protobuf") return ["protobuf", pretty(field.text)];
  // Sinks need the schema around the payload.
  if (field.format === "connect-json") return ["json", pretty(storedText(field) ?? "")];
  return [field.format === "binary" ? "hex" : field.format, field.text];
}

/** @param {"Key" | "Value"} name @param {Encoding[]} ofSchemas @param {Field | null | undefined} original */
function part(name, ofSchemas, original) {
  const encodings = [...ofSchemas, ...ENCODINGS];
  const [wanted, initial] = original === undefined ? [encodings[0][0], ""] : editable(original);
  const noun = name.toLowerCase();
  const misfit = callout(
    "warning",
    `The topic's ${noun}s have a schema. Its readers may fail on this format.`,
  );
  const adapt = () => {
    showField(text, format.value !== "null");
    misfit.hidden = ofSchemas.length === 0 || ["schema", "protobuf", "null"].includes(format.value);
  };
  const format = select(encodings, wanted, { onchange: adapt });
  const text = textArea("", { rows: name === "Key" ? 1 : 8, autofocus: name === "Value" });
  text.value = initial;
  const isOptional = name === "Key" && original === undefined;
  const element = h(
    "div",
    { class: "payload" },
    field(`${name} format`, format),
    field(name, text, isOptional && "Leave it empty for a record without a key."),
  );
  adapt();
  // Text and JSON give the same bytes.
  const state = () => `${format.value.replace("json", "text")} ${text.value}`;
  const untouched = state();
  const isCopy = () => original !== undefined && state() === untouched;
  return {
    isCopy,
    elements: [
      element,
      misfit,
      format.value !== wanted &&
        callout(
          "warning",
          `The original ${noun} is ${original?.format}, which this form can copy but not write.`,
        ),
    ],
    /** Begins with an example that has a schema, because people rarely know one by heart. @param {Field} example */
    suggest(example) {
      const hasSchema =
        example.schemaId !== null || ["protobuf", "connect-json"].includes(example.format);
      if (hasSchema && !example.isCut && !example.isMasked) text.value = editable(example)[1];
    },
    /** @param {string} template */
    begin: (template) => (text.value = template),
    read() {
      if (isCopy()) return exactCopy(original ?? null);
      if (format.value === "null" || (isOptional && !text.value)) return null;
      return { format: format.value, text: text.value };
    },
  };
}

/**
 * @param {string} topic @param {KafkaRecord} [original] The whole record that fills the form.
 * @param {KafkaRecord} [newest] An example of the topic's records.
 */
export async function recordForm(topic, original, newest) {
  const formats = await formatsOf(topic);
  const [key, value] = [
    part("Key", formats.key, original?.key),
    part("Value", formats.value, original?.value),
  ];
  if (!original && formats.value[0]?.[0] === "schema") value.begin(await valueTemplate(topic));
  if (!original && newest?.value) value.suggest(newest.value);
  const all = original?.headers ?? [];
  const lines = all.filter(
    ({ key, value }) =>
      /^[^=\s]+$/.test(key) &&
      ["text", "json"].includes(value?.format ?? "") &&
      !/[\r\n]|^\s|\s$/.test(value?.text ?? ""),
  );
  const headers = textArea(lines.map(({ key, value }) => `${key}=${value?.text}`).join("\n"), {
    rows: 2,
  });
  const others = all.filter((header) => !lines.includes(header));
  const hasEditedHeaders = () => headers.value !== headers.defaultValue;
  const readHeaders = () => {
    // An edited key or value begins with the id of its schema, and the old id would contradict it.
    const stale = [!key.isCopy() && "__key_schema_id", !value.isCopy() && "__value_schema_id"];
    const kept = (hasEditedHeaders() ? others : all).filter(
      (header) => !stale.includes(header.key),
    );
    return [
      ...(hasEditedHeaders() ? pairs(headers.value) : []),
      ...kept.map((it) => [it.key, exactCopy(it.value)]),
    ];
  };
  const names = others.map(({ key }) => key).join(", ");
  return {
    elements: [
      ...key.elements,
      ...value.elements,
      field("Headers", headers, "One name=value on each line."),
      others.length > 0 &&
        callout(
          "plain",
          `These headers are not one line of text, and are copied as they are: ${names}`,
        ),
    ],
    keepsKey: key.isCopy,
    readKey: key.read,
    isEdited: () => !key.isCopy() || !value.isCopy() || hasEditedHeaders(),
    read: () => ({ key: key.read(), value: value.read(), headers: readHeaders() }),
  };
}
