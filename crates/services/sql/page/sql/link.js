/** A link that restores the queries of a page, with their settings and their charts. */
/** @import { Choice } from "./chart-data.js" */
import { DIALECT, RESET, knownDialect } from "./session.js";

/** Anybody can send a link, so it has only these settings. */
const SETTINGS = { dialect: DIALECT, from: RESET };

/** @typedef {{ query: string, properties: Record<string, string>, choices: Partial<Choice>[] }} Linked */

/** @param {{ statement: { text: string }, session: { properties: Record<string, string> }, choice: Choice }[]} results @returns {Linked} */
export function linkTo(results) {
  return {
    query: results.map(({ statement }) => statement.text).join("\n"),
    properties: results[0]?.session.properties ?? {},
    choices: results.map(({ choice }) => choice),
  };
}

/** Makes the address of the page restore these queries. @param {Linked} link */
export function setLink({ query, properties, choices }) {
  const parameters = new URLSearchParams({ query });
  for (const { kind, x, y, by } of choices)
    parameters.append("chart", (x === undefined ? [kind] : [kind, x, y, by]).join("."));
  if (choices.some(({ title }) => title))
    for (const { title } of choices) parameters.append("title", title ?? "");

  for (const [name, setting] of Object.entries(SETTINGS))
    if (properties[setting]) parameters.set(name, properties[setting]);
  history.replaceState(null, "", `${location.pathname}?${parameters}`);
}

/** Takes the queries out of the address, so that a reload does not bring them back. */
export function removeLink() {
  if (linked()) history.replaceState(null, "", location.pathname);
}

/** Whether the address asks for the results alone, without the editor and the controls. */
export function isWall() {
  return linked() !== undefined && new URLSearchParams(location.search).get("wall") === "true";
}

/** @param {boolean} isShown */
export function setWall(isShown) {
  const next = new URL(location.href);
  if (isShown) next.searchParams.set("wall", "true");
  else next.searchParams.delete("wall");
  history.replaceState(null, "", next);
}

/** Returns what the address of the page asks for, if it has a query. */
export function linked() {
  const parameters = new URLSearchParams(location.search);
  if (!parameters.get("query")) return undefined;

  const choices = parameters.getAll("chart").map((chart, index) => {
    const [kind, ...columns] = chart.split(".");
    const [x, y, by] = columns.map(Number);
    return { kind, x, y, by, title: parameters.getAll("title")[index] };
  });
  const properties = Object.fromEntries(
    Object.entries(SETTINGS).map(([name, setting]) => [setting, parameters.get(name)]),
  );
  properties[DIALECT] = knownDialect(properties[DIALECT]);
  return { query: parameters.get("query"), properties, choices };
}
