/** The dialog that resets offsets. It previews each new offset, lets people edit it, and commits exactly what it shows. */
/** @import { Group, NewOffset } from "../types.js" */
import { Failure, explain, send, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, fieldRow, input, select, showField } from "../ui/form.js";
import { UNKNOWN, counted, time } from "../ui/format.js";
import { callout, withCode } from "../ui/layout.js";

/** @type {[string, string][]} */
const TARGETS = [
  ["earliest", "The beginning"],
  ["latest", "The end"],
  ["time", "A time"],
  ["offset", "An offset"],
  ["shift", "Forward or back by"],
  ["current", "Offsets that I enter"],
];

/** @param {string | null} current @param {string} offset */
function effect(current, offset) {
  if (!/^\d+$/.test(offset)) return UNKNOWN;
  if (current === null) return "Starts here";
  const change = BigInt(offset) - BigInt(current);
  if (change === 0n) return "No change";
  return change > 0n
    ? `Skips ${change.toLocaleString("en")}`
    : `Reads ${(-change).toLocaleString("en")} again`;
}

/** @param {NewOffset[]} offsets @param {() => void} onedit */
function previewTable(offsets, onedit) {
  const row = (/** @type {NewOffset} */ planned) => {
    const { topic, partition, current, note } = planned;
    const outcome = h(
      "td",
      {},
      effect(current, planned.offset),
      note && h("small", { class: "below" }, explain(note)),
    );
    const oninput = () => {
      planned.offset = control.value;
      fill(outcome, effect(current, control.value));
      onedit();
    };
    const label = `New offset of ${topic}, partition ${partition}`;
    const control = input({
      value: planned.offset,
      required: true,
      pattern: "\\d+",
      inputmode: "numeric",
      size: 9,
      "aria-label": label,
      oninput,
    });
    const name = h("td", {}, h("span", { class: "name" }, topic), ` ${partition}`);
    return h(
      "tr",
      {},
      name,
      h("td", { class: "number" }, current ?? UNKNOWN),
      h("td", { class: "number" }, control),
      outcome,
    );
  };
  const headings = [["Partition"], ["Now", "number"], ["New offset", "number"], ["Effect"]];
  const head = h(
    "thead",
    {},
    h(
      "tr",
      {},
      headings.map(([title, kind]) => h("th", { scope: "col", class: kind }, title)),
    ),
  );
  return h(
    "div",
    { class: "card scroller" },
    h("table", { class: "table", "aria-label": "Preview" }, head, h("tbody", {}, offsets.map(row))),
  );
}

/** A time that is too late, such as 9 PM for 9 AM, skips the whole backlog. @param {NewOffset[]} offsets @param {string} ms */
function lateNotice(offsets, ms) {
  const late = offsets.filter(({ isTimeAfterLog }) => isTimeAfterLog);
  if (late.length === 0) return [];

  const scope = `${late.length} of ${counted(offsets.length, "partition")}`;
  const text = `No record is as late as ${time(ms).slice(0, 19)} in ${scope}. There, the group moves to the end.`;
  return [callout("warning", text)];
}

/** @param {Group} group */
export function resetOffsets({ id, partitions }) {
  const names = [...new Set(partitions.map(({ topic }) => topic))];
  const topic = select([
    ["", "All of the group"],
    ...names.map((name) => /** @type {[string, string]} */ ([name, name])),
  ]);
  const to = select(TARGETS);
  const when = input({
    type: "datetime-local",
    step: 1,
    required: true,
    value: time(Date.now() - 3_600_000)
      .slice(0, 19)
      .replace(" ", "T"),
  });
  const offset = input({ value: "0", pattern: "\\d+", required: true });
  const shift = input({ value: "-100", pattern: "-?\\d+", required: true });
  const preview = h("div", { class: "stack", "aria-live": "polite" });
  /** `null` while the preview does not belong to the fields. @type {NewOffset[] | null} */
  let planned = null;
  let [latest, isEdited] = [0, false];

  const value = () =>
    ({ time: String(new Date(when.value).getTime()), offset: offset.value, shift: shift.value })[
      to.value
    ] ?? "";
  const plan = async () => {
    Object.entries({ time: when, offset, shift }).forEach(([name, control]) =>
      showField(control, to.value === name),
    );
    const attempt = ++latest;
    [planned, isEdited] = [null, false];
    if (![when, offset, shift].every((control) => control.disabled || control.validity.valid))
      return preview.replaceChildren();
    try {
      const { offsets, warning } = await send("POST", url`api/group/plan?id=${id}`, {
        topics: topic.value ? [topic.value] : [],
        to: to.value,
        value: value(),
      });
      if (attempt === latest)
        preview.replaceChildren(
          ...lateNotice(offsets, value()),
          ...(warning ? [callout("warning", explain(warning))] : []),
          previewTable((planned = offsets), () => (isEdited = true)),
        );
    } catch (error) {
      const isInUse = error instanceof Failure && error.kind === "group_in_use";
      const advice =
        isInUse && " Stop its consumers first, or they would overwrite the new offsets.";
      if (attempt === latest) fill(preview, callout("bad", withCode(explain(error)), advice));
    }
  };
  const fields = fieldRow(
    field("Topics", topic),
    field("Move to", to),
    field("Time", when),
    field("Offset", offset),
    field("Records", shift),
  );
  fields.addEventListener("input", plan);
  plan();
  ask({
    title: `Reset the offsets of ${id}`,
    body: [fields, preview],
    confirm: "Reset offsets",
    isDestructive: true,
    command: () => {
      /** @type {Record<string, string[]>} */
      const options = {
        time: ["--to-datetime", new Date(when.value).toISOString()],
        offset: ["--to-offset", value()],
        shift: ["--shift-by", value()],
      };
      return isEdited
        ? null
        : [
            "group",
            "reset",
            id,
            ...(topic.value ? ["--topic", topic.value] : []),
            ...(options[to.value] ?? [`--to-${to.value}`]),
          ];
    },
    run: async () => {
      if (!planned) throw new Error("there is no preview yet, so nothing was changed");
      const offsets = planned.map(({ topic, partition, offset }) => ({ topic, partition, offset }));
      await send("POST", url`api/group/offsets?id=${id}`, offsets);
      return `The offsets of ${counted(offsets.length, "partition")} were reset.`;
    },
  });
}
