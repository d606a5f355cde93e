/** A link that restores the queries of a page, with their settings and their charts. */
/** @import { Choice } from "./chart-data.js" */
import { DIALECT, RESET, knownDialect } from "./session.js";

/** Anybody can send a link, so it has only these settings. */
const SETTINGS = { dialect: DIALECT, from: RESET };

/** @param {{ statement: { text: string }, session: { properties: Record<string, string> }, choice: Choice }[]} results */
export function linkTo(results) {
  const parameters = new URLSearchParams({
    query: results.map(({ statement }) => statement.text).join("\n"),
  });
  for (const { choice } of results)
    parameters.append("chart", [choice.kind, choice.x, choice.y, choice.by].join("."));
  if (results.some(({ choice }) => choice.title))
    for (const { choice } of results) parameters.append("title", choice.title ?? "");

  const settings = results[0].session.properties;
  for (const [name, setting] of Object.entries(SETTINGS))
    if (settings[setting]) parameters.set(name, settings[setting]);
  return `${location.pathname}?${parameters}`;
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
