/** The dialog that chooses fields as the columns of the list. */
/** @import { KafkaRecord } from "../types.js" */
import { ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { checkbox, field, input } from "../ui/form.js";
import { pathsOf } from "./fields.js";

const MAX_OFFERED = 60;
/** The error of a connector's dead letter. */
export const ERROR_COLUMN = "headers.__connect.errors.exception.message";

/** Returns the path of a dead letter's error. @param {KafkaRecord} [record] */
export function errorColumnOf(record) {
  const header = record?.deadLetter?.messageHeader;
  return header ? `headers.${header}` : null;
}

/** Reads paths with commas between them. @param {string} text */
export function columnsOf(text) {
  const paths = text.split(",").map((path) => path.trim());
  return [...new Set(paths.filter(Boolean))];
}

/** @param {string} path @param {KafkaRecord} [record] One of the list. */
export function columnTitle(path, record) {
  if (path === ERROR_COLUMN || path === errorColumnOf(record)) return "Error";
  return path === "value" ? "Value" : path;
}

/** @param {KafkaRecord[]} records @param {string[]} chosen @param {(columns: string[]) => void} apply */
export function chooseColumns(records, chosen, apply) {
  const offered = new Set([...chosen, "value", ...pathsOf(records).slice(0, MAX_OFFERED)]);
  const boxes = Array.from(offered, (path) =>
    checkbox(path === "value" ? "The whole value" : path, {
      value: path,
      checked: chosen.includes(path),
    }),
  );
  const others = input({ placeholder: "items[1].price, headers.trace-id" });
  const choices = boxes.map(({ element }) => element);
  ask({
    title: "Choose columns",
    body: [h("div", { class: "choices" }, choices), field("Other fields", others)],
    confirm: "Show columns",
    run: async () => {
      const checked = boxes
        .filter(({ control }) => control.checked)
        .map(({ control }) => control.value);
      apply(columnsOf([...checked, others.value].join()));
      return "The columns are part of this page's link.";
    },
  });
}
