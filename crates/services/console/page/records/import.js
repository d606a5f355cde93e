/** The dialog that writes the records of a file to a topic. It checks the whole file before it writes the first. */
/** @import { NewRecord, Topic } from "../types.js" */
import { explain, send, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { checkbox, field, input } from "../ui/form.js";
import { bytes, count, counted } from "../ui/format.js";
import { callout, withCode } from "../ui/layout.js";
import { MAX_LENGTH } from "./export.js";
import { fromJson } from "./lines.js";
import { formatsOf } from "./form.js";
import { placementOf } from "./placement.js";

/** A request has at most this many characters of the file, unless it has only one record. */
const BATCH_LENGTH = 2 ** 19;

/** @typedef {{ number: number, length: number, record: NewRecord }} Line */

/** Decodes UTF-8, or UTF-16 with a byte order mark. @param {Uint8Array} content */
function decode(content) {
  const mark = content[0] * 256 + content[1];
  const charset = mark === 0xfffe ? "UTF-16LE" : mark === 0xfeff ? "UTF-16BE" : "UTF-8";
  try {
    return new TextDecoder(charset, { fatal: true }).decode(content);
  } catch (cause) {
    const lines = new TextDecoder(charset).decode(content).split("\n");
    const number = lines.findIndex((line) => line.includes("\ufffd")) + 1;
    throw new Error(`line ${number} is not ${charset}; save the file as UTF-8`, { cause });
  }
}

/** @param {File | undefined} file @returns {Promise<Line[]>} */
async function readLines(file) {
  if (!file) throw new Error("choose a file");
  if (file.size > MAX_LENGTH)
    throw new Error(`the file exceeds ${bytes(MAX_LENGTH)}; use \`mainstem produce --json\``);
  const text = decode(new Uint8Array(await file.arrayBuffer()));
  return text.split("\n").flatMap((line, index) => {
    try {
      return line.trim()
        ? [{ number: index + 1, length: line.length, record: fromJson(line) }]
        : [];
    } catch (cause) {
      throw new Error(
        `nothing was written, because line ${index + 1} is no record. ${explain(cause)}`,
        { cause },
      );
    }
  });
}

/** @param {Line[]} lines */
function firstBatch(lines) {
  let length = 0;
  const end = lines.findIndex((line) => (length += line.length) > BATCH_LENGTH);
  return lines.slice(0, end < 0 ? lines.length : Math.max(1, end));
}

/** @param {Topic} topic */
export async function importRecords({ name, partitions }) {
  /** What is left of the file, so that a second attempt repeats nothing that was acknowledged. @type {Line[] | undefined} */
  let left;
  let written = 0;
  const file = input({
    type: "file",
    required: true,
    onchange: () => ([left, written] = [undefined, 0]),
  });
  const keepPartitions = checkbox("Keep the partitions", { checked: true });
  const keepTimestamps = checkbox("Keep the timestamps, by which retention deletes records", {
    checked: true,
  });
  const progress = h("p", { class: "quiet" });
  const { warning } = await placementOf(name, null);

  /** Removes what the brokers have acknowledged from the lines. @param {Line[]} lines */
  const writeBatch = async (lines) => {
    const batch = firstBatch(lines);
    const records = batch.map(({ record }) => ({
      ...record,
      partition: keepPartitions.control.checked ? record.partition : null,
      timestamp: keepTimestamps.control.checked ? record.timestamp : null,
    }));
    /** @type {{ failed: number[], problem: string | null }} */
    const { failed, problem } = await send("POST", url`api/topics/${name}/import`, records);
    lines.splice(0, batch.length, ...failed.map((index) => batch[index]));
    written += batch.length - failed.length;
    fill(progress, `${counted(written, "record")} so far.`);
    if (problem) throw new Error(problem);
  };
  ask({
    title: `Import into ${name}`,
    body: [
      field(
        "File",
        file,
        withCode(
          "JSON lines from Export, or from `mainstem consume -o json`. For other files, use “Load a file” in Topics.",
        ),
      ),
      (await formatsOf(name)).value.length > 0 &&
        callout(
          "warning",
          "This topic has a schema. The file's bytes are written as they are, and are not checked.",
        ),
      warning &&
        callout(
          "warning",
          withCode(explain(warning)),
          " Give each line its partition, and keep the partitions.",
        ),
      keepPartitions.element,
      keepTimestamps.element,
      progress,
    ],
    confirm: "Import",
    canCancel: true,
    run: async (signal) => {
      const lines = (left ??= await readLines(file.files?.[0]));
      const beyond = lines.find(({ record }) => (record.partition ?? 0) >= partitions.length);
      if (beyond && keepPartitions.control.checked)
        throw new Error(
          `the topic lacks partition ${beyond.record.partition}; add partitions, or do not keep them`,
        );
      try {
        while (lines.length > 0 && !signal.aborted) await writeBatch(lines);
        if (lines.length > 0) throw new Error("the import was cancelled");
      } catch (cause) {
        const rest = `${count(lines.length)} not acknowledged, the first on line ${lines[0].number}`;
        throw new Error(`${explain(cause)} ${counted(written, "record")} written, ${rest}`, {
          cause,
        });
      }
      return `Imported ${counted(written, "record")}.`;
    },
  });
}
