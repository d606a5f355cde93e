/** The dialog that saves records in a file. */
/** @import { KafkaRecord } from "../types.js" */
/** @import { Search } from "./search.js" */
import { explain } from "../api.js";
import { ask } from "../ui/dialog.js";
import { download, fill, h } from "../ui/dom.js";
import { field, fieldRow, select } from "../ui/form.js";
import { bytes, counted } from "../ui/format.js";
import { asCsv, asDecodedJson, asJson, csvHead } from "./lines.js";
import { HELD_BACK, events } from "./search.js";

/** The file is built in the browser's memory. */
export const MAX_LENGTH = 200 * 2 ** 20;

/** @param {Search} search @param {AbortSignal} signal @param {Set<string>} notes Gets the search's notes. @returns {AsyncGenerator<KafkaRecord>} */
async function* allMatches({ topic, parameters }, signal, notes) {
  /** @type {string | undefined} */
  let cursor;
  /** @type {string[]} */
  let latest = [];
  while (cursor !== "") {
    for await (const event of events(
      topic,
      { ...parameters, limit: "500", whole: "true", ...(cursor && { cursor }) },
      signal,
    )) {
      if (event.warning) throw new Error(`the file would not be complete: ${event.warning}`);
      if (event.start?.held) notes.add(HELD_BACK);
      if (event.progress) latest = event.progress.notes;
      if (event.end) latest.forEach((note) => notes.add(note));
      if (event.record) yield event.record;
      cursor = event.cursor ?? cursor;
    }
  }
}

/** @param {Search} search @param {string[]} columns */
export function exportRecords(search, columns) {
  const fields = columns.filter((path) => path !== "value");
  const shown = search.records;
  const scope = select([
    ["shown", `The ${counted(shown.length, "record")} in the list`],
    ["all", "All that this search finds"],
  ]);
  const format = select([
    ["ndjson", "JSON with the exact bytes"],
    ["decoded", "JSON as in the list"],
    ["csv", "CSV"],
  ]);
  const progress = h(
    "p",
    { class: "quiet" },
    "Exact bytes are saved oldest first, and can be imported again. ",
    "In CSV, a text that a spreadsheet would run as a formula gets an apostrophe before it.",
  );
  ask({
    title: "Export records",
    body: [fieldRow(field("Records", scope), field("File format", format)), progress],
    confirm: "Export",
    canCancel: true,
    run: async (signal) => {
      const [isExact, extension] = [
        format.value === "ndjson",
        format.value === "csv" ? "csv" : "ndjson",
      ];
      const write = (/** @type {KafkaRecord} */ record) =>
        isExact
          ? asJson(search.topic, record)
          : extension === "csv"
            ? asCsv(record, fields)
            : asDecodedJson(record);
      const [lines, notes] = [/** @type {string[]} */ ([]), new Set()];
      let length = 0;
      for await (const record of scope.value === "all"
        ? allMatches(search, signal, notes)
        : shown) {
        const line = write(await search.whole(record, signal));
        length += line.length;
        if (length > MAX_LENGTH)
          throw new Error(
            `the file would exceed ${bytes(MAX_LENGTH)}; narrow the search, or use \`mainstem consume\``,
          );
        if (lines.push(line) % 500 === 0)
          fill(progress, `${counted(lines.length, "record")} so far.`);
      }
      // A search without a start runs from the newest record backwards.
      if (isExact && !search.parameters.from) lines.reverse();
      download(
        `${search.topic}.${extension}`,
        extension === "csv" ? [csvHead(fields)].concat(lines) : lines,
      );
      return [`Exported ${counted(lines.length, "record")}`, ...[...notes].slice(0, 2)]
        .map(explain)
        .join(" ");
    },
  });
}
