/** One record: a line in the list, which opens in place. */
/** @import { DeadLetter, Field, KafkaRecord } from "../types.js" */
/** @import { Search } from "./search.js" */
import { explain } from "../api.js";
import { address } from "../router.js";
import { copy } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { bytes, time } from "../ui/format.js";
import { icon } from "../ui/icons.js";
import { parse } from "../ui/json.js";
import { action, badge, button, callout, codeBlock, link, withCode } from "../ui/layout.js";
import { colouredLine, treeView } from "../ui/tree.js";
import { isMasked } from "./bytes.js";
import { columnTitle } from "./columns.js";
import { fieldText, headerText } from "./fields.js";
import { produceRecord } from "./produce.js";
import { replayRecord } from "./replay.js";

const PREVIEW_LENGTH = 200;
/** A hexadecimal dump shows this many bytes. Copying gives all. */
const DUMP_BYTES = 4096;

/** @type {Record<string, string>} */
const FORMATS = {
  json: "JSON",
  avro: "Avro",
  protobuf: "Protobuf",
  "json-schema": "JSON Schema",
  "connect-json": "Connect JSON",
  coordinator: "Coordinator record",
  masked: "Hidden",
  text: "Text",
  binary: "Binary",
};

export class RecordRow {
  #row;
  #toggler;
  #load;
  /** @type {HTMLTableRowElement | null} */
  #details = null;

  /** @param {Search} search @param {KafkaRecord} record @param {AbortSignal} signal @param {string[]} columns */
  constructor(search, record, signal, columns) {
    this.#load = async () => detailsView(search, await search.whole(record, signal));
    const [day, clock] = time(record.timestamp).split(" ");
    const text = clock ? [h("span", { class: "minor quiet" }, day), clock] : day;
    const title = `Partition ${record.partition}, offset ${record.offset}`;
    this.#toggler = h(
      "button",
      { type: "button", "aria-expanded": "false", title },
      icon("chevron"),
      text,
    );
    // Who selects text does not want the row to open.
    const onclick = (/** @type {MouseEvent} */ event) =>
      (event.detail === 0 || getSelection()?.isCollapsed) && this.toggle();
    this.#row = h(
      "tr",
      { class: search.state === "live" ? "record new" : "record", onclick },
      h("td", { class: "when" }, this.#toggler),
      h("td", { class: "number minor" }, record.partition),
      h("td", { class: "number position" }, record.offset),
      h("td", { class: "key" }, preview(record.key)),
      columns.map((path, index) => cell(record, path, index === 0)),
    );
  }

  get elements() {
    return this.#details ? [this.#row, this.#details] : [this.#row];
  }

  async toggle() {
    this.#toggler.ariaExpanded = String(!this.#details);
    if (this.#details) {
      this.#details.remove();
      this.#details = null;
      return;
    }
    const content = h("td", { colspan: this.#row.cells.length });
    this.#row.after((this.#details = h("tr", { class: "opened" }, content)));
    fill(content, await this.#load().catch((error) => callout("bad", explain(error))));
  }
}

/** @param {KafkaRecord} record @param {string} path @param {boolean} isFirst */
function cell(record, path, isFirst) {
  const mark = isFirst && record.isReplayed && badge("Replayed", "good");
  if (path === "value") return h("td", { class: "value" }, mark, preview(record.value));
  const text = fieldText(record, path)?.slice(0, PREVIEW_LENGTH);
  const attributes = { class: "value", "data-column": columnTitle(path, record), title: text };
  return h("td", attributes, mark, text ?? h("span", { class: "null" }, "missing"));
}

/** @param {Field | null} field */
function preview(field) {
  if (!field?.text) return h("span", { class: "null" }, field ? "empty" : "null");
  const text = field.text.slice(0, PREVIEW_LENGTH).replace(/\r?\n\s*/g, field.isJson ? " " : "↵");
  if (field.format === "binary")
    return [badge("Binary", field.problem ? "warning" : "plain"), ` ${text}`];
  return field.isJson ? colouredLine(text) : text;
}

/** @param {Search} search @param {KafkaRecord} record */
function detailsView({ topic, parameters }, record) {
  const options = Object.fromEntries(
    Object.entries(parameters).filter(([name]) => /form|uncommitted/i.test(name)),
  );
  const { partition, offset, timestamp, compression, deadLetter } = record;
  // The stack trace is shown with the error.
  const trace = record.headers.findLast(({ key }) => key === deadLetter?.stackTraceHeader);
  const headers = record.headers.filter((it) => it !== trace);
  const own = address(["topics", topic], {
    from: "offset",
    at: offset,
    partition,
    open: "true",
    ...options,
  });
  const facts = [
    `Partition ${partition}`,
    `Offset ${offset}`,
    `Timestamp ${timestamp}`,
    `Compression ${compression}`,
  ];
  const header = (/** @type {KafkaRecord["headers"][0]} */ { key, value }) => [
    h("dt", {}, key),
    h(
      "dd",
      {},
      value?.format === "binary" && [badge("Binary"), " "],
      value ? value.text : h("span", { class: "null" }, "null"),
    ),
  ];
  return h(
    "div",
    { class: "record-details" },
    deadLetter && failureView(record, deadLetter),
    h(
      "div",
      { class: "part-head" },
      h("p", { class: "quiet grow" }, facts.join(" · ")),
      button("Copy link", () => copy(location.origin + own)),
      !isMasked(record) &&
        action("Produce a copy", () => produceRecord(topic, record), { class: "writes" }),
      deadLetter &&
        !deadLetter.obstacle &&
        action("Replay this record", () => replayRecord(topic, record, deadLetter), {
          class: "main",
        }),
    ),
    fieldView("Key", record.key),
    fieldView("Value", record.value),
    headers.length > 0 &&
      h(
        "div",
        {},
        h("div", { class: "part-head" }, h("strong", {}, "Headers")),
        h("dl", { class: "headers" }, headers.flatMap(header)),
      ),
  );
}

/** Says why a dead letter has failed, and where it came from. @param {KafkaRecord} record @param {DeadLetter} letter */
function failureView(record, letter) {
  const { topic, partition, offset, obstacle } = letter;
  const [exception, message, trace] = [
    letter.exceptionHeader,
    letter.messageHeader,
    letter.stackTraceHeader,
  ].map((name) => name && headerText(record, name));
  /** @type {Record<string, string | number>} */
  const position =
    partition !== null && offset !== null ? { from: "offset", at: offset, partition } : {};
  const origin = [
    "From ",
    link(["topics", topic], position),
    partition !== null && `, partition ${partition}`,
    offset !== null && `, offset ${offset}`,
    ".",
  ];
  return h(
    "div",
    { class: "record-part failure" },
    callout(
      "warning",
      (exception || message) &&
        h(
          "p",
          {},
          h("strong", {}, "Error: "),
          withCode([exception, message].filter(Boolean).join(": ")),
        ),
      h("p", {}, origin, obstacle && ` It cannot be replayed, because it ${obstacle}.`),
    ),
    trace && h("details", {}, h("summary", {}, "Stack trace"), codeBlock("Stack trace", trace)),
  );
}

/** @param {string} name @param {Field | null} field */
function fieldView(name, field) {
  if (!field)
    return h(
      "div",
      { class: "part-head" },
      h("strong", {}, name),
      h("span", { class: "null" }, name === "Value" ? "null (a tombstone)" : "null"),
    );
  const size = field.format !== "masked" && bytes(field.size);
  const tree = field.isJson ? parse(field.text) : null;
  const text = field.format === "binary" ? hexDump(field.text) : field.text;
  return h(
    "div",
    { class: "record-part" },
    h(
      "div",
      { class: "part-head" },
      h("strong", {}, name),
      badge(FORMATS[field.format] ?? field.format),
      field.isMasked && badge("Masked", "warning"),
      h(
        "span",
        { class: "quiet grow" },
        size,
        field.schemaId !== null && ` · schema ${field.schemaId}`,
      ),
      button("Copy", () => copy(field.text), { "aria-label": `Copy the ${name.toLowerCase()}` }),
    ),
    field.problem && callout("warning", withCode(explain(field.problem))),
    tree === null ? codeBlock(name, text) : treeView(tree),
  );
}

/** @param {string} digits */
function hexDump(digits) {
  const lines = (digits.slice(0, 2 * DUMP_BYTES).match(/.{1,32}/g) ?? []).map((line, index) => {
    const pairs = line.match(/../g) ?? [];
    const letters = String.fromCharCode(...pairs.map((pair) => parseInt(pair, 16))).replace(
      /[^ -~]/g,
      ".",
    );
    return `${(index * 16).toString(16).padStart(4, "0")}  ${pairs.join(" ").padEnd(47)}  ${letters}`;
  });
  return (
    lines.join("\n") +
    (digits.length > 2 * DUMP_BYTES ? `\n… and ${bytes(digits.length / 2 - DUMP_BYTES)} more` : "")
  );
}
