/** Reads the settings of a connector from the JSON that people have for the REST API. */
import { members, parse, print } from "../ui/json.js";

/** Takes `{"name": …, "config": {…}}` or the settings alone. Numbers keep all their digits. @param {string} text */
export function settingsOf(text) {
  const outer = members(parse(text.trim()));
  if (!outer) throw new Error("the text is not a JSON object");
  const inner = members(outer.get("config"));
  const unused = [...outer.keys()].find(
    (key) => inner && !["name", "config", "tasks", "type"].includes(key),
  );
  if (unused) throw new Error(`the form cannot take \`${unused}\`; remove it, or use the REST API`);
  const name = outer.get("name");
  const all = new Map([
    ...(inner ?? outer),
    ...(name ? [/** @type {const} */ (["name", name])] : []),
  ]);
  /** @type {Record<string, string>} */
  const settings = {};
  for (const [key, value] of all) {
    if (typeof value !== "string")
      throw new Error(`\`${key}\` must be a string, but is ${print(value).slice(0, 80)}`);
    if (value !== "null") settings[key] = value.startsWith('"') ? JSON.parse(value) : value;
  }
  if (!settings["connector.class"]) throw new Error("the settings have no `connector.class`");
  return settings;
}
