/** Makes a value that fits an Avro schema, for somebody who writes a topic's first record. */

/** @type {Record<string, unknown>} */
const PRIMITIVES = { boolean: false, int: 0, long: 0, float: 0, double: 0, string: "", bytes: "" };
const NIL_UUID = "00000000-0000-0000-0000-000000000000";

/** @param {any} schema Parsed JSON. @param {Map<string, unknown>} [named] The values of the types so far. @returns {unknown} */
export function templateOf(schema, named = new Map()) {
  // Null is the same in every JSON form of a union, and ends a type that contains itself.
  if (Array.isArray(schema)) return schema.includes("null") ? null : templateOf(schema[0], named);
  if (typeof schema === "string") return PRIMITIVES[schema] ?? named.get(shortName(schema)) ?? null;

  const value = complexTemplate(schema, named);
  if (schema.name) named.set(shortName(schema.name), value);
  return value;
}

/** @param {string} name */
const shortName = (name) => name.slice(name.lastIndexOf(".") + 1);

/** @param {any} schema @param {Map<string, unknown>} named */
function complexTemplate(schema, named) {
  const member = (/** @type {any} */ field) => [field.name, templateOf(field.type, named)];
  if (schema.logicalType === "decimal") return 0;
  if (schema.logicalType === "uuid") return NIL_UUID;

  switch (schema.type) {
    case "record":
      return Object.fromEntries(schema.fields.map(member));
    case "enum":
      return schema.symbols[0];
    case "array":
      return [];
    case "map":
      return {};
    case "fixed":
      return "0".repeat(schema.size);
    default:
      return templateOf(schema.type, named);
  }
}
