/** Reads and writes JSON without turning its numbers into those of JavaScript, which would round them. */

/**
 * A scalar is its text. A container has its opening bracket, and its entries with their quoted names.
 * @typedef {string | { open: "[" | "{", entries: { name: string | null, value: Tree }[] }} Tree
 */

const MAX_DEPTH = 200;
const SPACE = /\s*/y;
const WORD = /[^\s"[\]{},:]+/y;

/** Returns `null` if the text is not JSON, or is nested too deeply. @param {string} text @returns {Tree | null} */
export function parse(text) {
  let at = 0;
  const peek = () => {
    SPACE.lastIndex = at;
    SPACE.test(text);
    return text[(at = SPACE.lastIndex)];
  };
  const scalar = () => {
    const isString = peek() === '"';
    const start = at;
    if (isString) {
      for (at++; text[at] !== '"'; at++) if (text[at] === "\\") at++;
      return text.slice(start, ++at);
    }
    WORD.lastIndex = at;
    WORD.test(text);
    return text.slice(start, (at = WORD.lastIndex));
  };
  /** @param {number} depth @returns {Tree} */
  const value = (depth) => {
    const open = peek();
    if (open !== "[" && open !== "{") return scalar();
    if (depth > MAX_DEPTH) throw new RangeError();
    const entries = [];
    for (at++; !"]}".includes(peek());) {
      if (peek() === ",") at++;
      const name = open === "{" ? scalar() : null;
      if (peek() === ":") at++;
      entries.push({ name, value: value(depth + 1) });
    }
    at++;
    return { open, entries };
  };
  try {
    // The loops above rely on valid text.
    JSON.parse(text);
    return value(0);
  } catch {
    return null;
  }
}

/** Writes a tree on one line, or with this indentation for each level. @param {Tree} tree @returns {string} */
export function print(tree, indent = "", margin = "\n") {
  if (typeof tree === "string") return tree;
  const [inner, outer] = indent && tree.entries.length > 0 ? [margin + indent, margin] : ["", ""];
  const colon = indent ? ": " : ":";
  const entries = tree.entries.map(
    ({ name, value }) => inner + (name ? name + colon : "") + print(value, indent, inner),
  );
  return tree.open + entries.join(",") + outer + (tree.open === "[" ? "]" : "}");
}

/** Returns `null` unless the tree is an object. @param {Tree | null | undefined} tree @returns {Map<string, Tree> | null} */
export function members(tree) {
  if (!tree || typeof tree === "string" || tree.open !== "{") return null;
  return new Map(tree.entries.map(({ name, value }) => [JSON.parse(name ?? ""), value]));
}

/** Indents JSON. Other text is returned as it is. @param {string} text */
export function pretty(text) {
  const tree = parse(text);
  return tree === null ? text : print(tree, "  ");
}
