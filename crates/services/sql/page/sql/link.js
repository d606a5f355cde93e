/** A link that restores the queries of a page, with their settings and their charts. */
/** @import { Choice } from "./chart-data.js" */
import { DIALECT, RESET } from "./session.js";

/** Anybody can send a link, so it has only these settings. */
const SETTINGS = { dialect: DIALECT, from: RESET };

/** @param {{ statement: { text: string }, settings: Record<string, string>, choice: Choice }[]} results */
export function linkTo(results) {
  const parameters = new URLSearchParams({
    query: results.map(({ statement }) => statement.text).join("\n"),
  });
  for (const { choice } of results)
    parameters.append("chart", [choice.kind, choice.x, choice.y, choice.by].join("."));

  const { settings } = results[0];
  for (const [name, setting] of Object.entries(SETTINGS))
    if (settings[setting]) parameters.set(name, settings[setting]);
  return `${location.pathname}?${parameters}`;
}

/** Returns what the address of the page asks for, if it has a query. */
export function linked() {
  const parameters = new URLSearchParams(location.search);
  if (!parameters.get("query")) return undefined;

  const choices = parameters.getAll("chart").map((chart) => {
    const [kind, ...columns] = chart.split(".");
    const [x, y, by] = columns.map(Number);
    return { kind, x, y, by };
  });
  const properties = Object.fromEntries(
    Object.entries(SETTINGS).map(([name, setting]) => [setting, parameters.get(name)]),
  );
  return { query: parameters.get("query"), properties, choices };
}
