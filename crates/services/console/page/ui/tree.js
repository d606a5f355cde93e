/** Shows JSON in colours: as a tree that folds, or on one line. */
/** @import { Tree } from "./json.js" */
import { h } from "./dom.js";
import { count } from "./format.js";

/** Entries that are drawn at once. A button draws more. */
const STEP = 200;
/** Containers are open at first until this many entries are drawn. */
const OPEN_ENTRIES = 300;

/** @param {string} token */
function coloured(token, isName = false) {
  const kind = isName
    ? "name"
    : token.startsWith('"')
      ? "string"
      : /^[-\d]/.test(token)
        ? "number"
        : "word";
  return h("span", { class: `json-${kind}` }, token);
}

/** Colours a line of JSON, which may be cut anywhere. @param {string} text */
export function colouredLine(text) {
  const parts = text.split(/("(?:[^"\\]|\\.)*"?|[^\s"[\]{},:]+)/);
  return parts.map((part, index) =>
    index % 2 === 0 ? part : coloured(part, /^\s*:/.test(parts[index + 1])),
  );
}

/** @param {Tree} tree */
export function treeView(tree) {
  return h("div", { class: "tree" }, branch(null, tree, { left: OPEN_ENTRIES }));
}

/** @param {string | null} name @param {Tree} tree @param {{ left: number }} budget @returns {HTMLElement} */
function branch(name, tree, budget) {
  const label = name !== null && [coloured(name, true), ": "];
  if (typeof tree === "string") return h("div", {}, label, coloured(tree));
  const close = tree.open === "[" ? "]" : "}";
  if (tree.entries.length === 0) return h("div", {}, label, tree.open + close);
  const children = h("div", { class: "children" });
  let drawn = 0;
  const more = h("button", { type: "button", class: "link", onclick: () => draw() });
  const draw = () => {
    const next = tree.entries.slice(drawn, (drawn += STEP));
    budget.left -= next.length;
    more.before(...next.map((entry) => branch(entry.name, entry.value, budget)));
    more.hidden = drawn >= tree.entries.length;
    if (!more.hidden) more.textContent = `${count(tree.entries.length - drawn)} more`;
  };
  children.append(more);
  const open = budget.left > 0;
  if (open) draw();
  const folded = h("span", { class: "folded" }, ` ${count(tree.entries.length)} ${close}`);
  const summary = h("summary", {}, label, tree.open, folded);
  return h("details", { open, ontoggle: () => drawn === 0 && draw() }, summary, children, close);
}
