/** Shows one row whole, in a dialog. */
import { element } from "../elements.js";
import { cells, readable } from "./rows.js";

export function showRow(columns, line) {
  const found = cells(line);
  const entries = columns.flatMap((column, place) => [
    element("dt", {}, column.name, element("small", {}, column.shownType)),
    element("dd", {}, whole(found[place], column)),
  ]);
  const dialog = element(
    "dialog",
    { class: "row", "aria-label": "Row", onclose: () => dialog.remove() },
    element("dl", {}, ...entries),
    element("form", { method: "dialog" }, element("button", {}, "Close")),
  );
  document.body.append(dialog);
  dialog.showModal();
}

/** Structures, and text that is JSON, get a line for each part. */
function whole(json, column) {
  const { text } = readable(json, column);
  return /^[[{]/.test(text) && isJson(text) ? indented(text) : text;
}

function isJson(text) {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Breaks JSON into lines. Its numbers are not read, as they would lose digits. */
export function indented(json) {
  let depth = 0;
  const parts = json.matchAll(/"(?:[^"\\]|\\.)*"|\[\s*\]|\{\s*\}|[[\]{},:]|[^\s"[\]{},:]+/g);
  const written = ([part]) => {
    if (part === "[" || part === "{") return part + newLine(++depth);
    if (part === "]" || part === "}") return newLine(--depth) + part;
    if (part === ",") return part + newLine(depth);
    return part === ":" ? ": " : part;
  };
  return Array.from(parts, written).join("");
}

function newLine(depth) {
  return `\n${"  ".repeat(depth)}`;
}
