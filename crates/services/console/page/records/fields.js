/** Finds the fields of a record by their paths: `address.city`, `items[1].price`, `key.id` or `headers.trace-id`. */
/** @import { Field, KafkaRecord } from "../types.js" */
/** @import { Tree } from "../ui/json.js" */
import { parse, print } from "../ui/json.js";

/** @type {WeakMap<Field, Tree | null>} */
const trees = new WeakMap();

/** @param {Field | null} field */
function treeOf(field) {
  if (!field?.isJson) return null;
  if (!trees.has(field)) trees.set(field, parse(field.text));
  return trees.get(field) ?? null;
}

/** Of several headers with a name, the last one counts. @param {KafkaRecord} record @param {string} name */
export function headerText({ headers }, name) {
  return headers.findLast(({ key }) => key === name)?.value?.text;
}

/** Returns `undefined` if the record has no such field. @param {KafkaRecord} record @param {string} path */
export function fieldText(record, path) {
  if (path.startsWith("headers.")) return headerText(record, path.slice("headers.".length));
  const [, side = "value", rest = `.${path}`] = /^(key|value)($|[.[].*)/s.exec(path) ?? [];
  const field = side === "key" ? record.key : record.value;
  if (rest === "" || field?.format === "masked") return field?.text;
  if (field?.isCut && field.isJson && treeOf(field) === null) return "(open the record)";
  const found =
    descend(treeOf(field), rest, (name) => name) ??
    descend(treeOf(field), rest, (it) => it.toLowerCase());
  if (found === null) return undefined;
  return typeof found === "string" && found.startsWith('"')
    ? String(JSON.parse(found))
    : print(found);
}

/** Names may have dots. @param {Tree | null} tree @param {string} path @param {(name: string) => string} fold @returns {Tree | null} */
function descend(tree, path, fold) {
  if (path === "") return tree;
  if (tree === null || typeof tree === "string") return null;
  for (const [index, { name, value }] of [...tree.entries.entries()].reverse()) {
    const step = name === null ? `[${index + 1}]` : `.${JSON.parse(name)}`;
    const found = fold(path).startsWith(fold(step))
      ? descend(value, path.slice(step.length), fold)
      : null;
    if (found !== null) return found;
  }
  return null;
}

/** Returns the paths that the records have, without looking into arrays. @param {KafkaRecord[]} records */
export function pathsOf(records) {
  /** @param {Tree | null} tree @param {string} path @returns {string[]} */
  const leaves = (tree, path) =>
    tree === null || typeof tree === "string" || tree.open === "["
      ? [path]
      : tree.entries.flatMap(({ name, value }) =>
          leaves(value, `${path}.${JSON.parse(name ?? "")}`),
        );
  const paths = records.flatMap(({ key, value, headers }) => [
    ...leaves(treeOf(value), "value").map((path) =>
      path.replace(/^value\.(?!(key|value|headers)($|\.))/, ""),
    ),
    ...leaves(treeOf(key), "key"),
    ...headers.map((header) => `headers.${header.key}`),
  ]);
  return [...new Set(paths)].filter((path) => path !== "key" && !path.includes(","));
}
