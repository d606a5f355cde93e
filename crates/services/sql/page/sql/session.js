/** Settings and variables of this tab. The server forgets them after each request, so each request has them. */
import { ask } from "../server.js";
import { Watched } from "../watched.js";

export const RESET = "auto.offset.reset";
export const DIALECT = "mainstem.sql.dialect";

export const session = new Watched({ properties: storedDialect(), variables: {} });

let resetOfServer = "latest";

/** Where queries begin to read: `latest` or `earliest`. */
export function offsetReset() {
  return session.value.properties[RESET] ?? resetOfServer;
}

/** Asks the server where queries begin that say nothing about it. Without an answer, that is at new rows. */
export async function learnOffsetReset() {
  try {
    const [{ properties }] = await (await ask("/ksql", { ksql: "LIST PROPERTIES;" })).json();
    resetOfServer = properties.find(({ name }) => name === RESET)?.value ?? resetOfServer;
    session.value = { ...session.value };
  } catch {
    // The page says elsewhere why the server does not answer.
  }
}

/** Takes over what SET, UNSET, DEFINE and UNDEFINE say. A value of `null` removes the name. */
export function remember({ properties = {}, variables = {} }) {
  const changed = (old, changes) =>
    Object.fromEntries(
      Object.entries({ ...old, ...changes }).filter(([, value]) => value !== null),
    );
  session.value = {
    properties: changed(session.value.properties, properties),
    variables: changed(session.value.variables, variables),
  };
}

/** Sends statements with the settings of this tab. */
export function askSql(path, sql, signal) {
  const { properties, variables } = session.value;
  return ask(
    path,
    { ksql: sql, streamsProperties: properties, sessionVariables: variables },
    signal,
  );
}

/** Sets the dialect as a person's own choice, which later visits keep. @param {string | null} dialect */
export function chooseDialect(dialect) {
  remember({ properties: { [DIALECT]: dialect } });
  try {
    localStorage.setItem(DIALECT, dialect ?? "");
  } catch {
    // Without storage, the choice holds for this tab.
  }
}

/** @returns {Record<string, string>} */
function storedDialect() {
  try {
    const dialect = localStorage.getItem(DIALECT);
    return dialect ? { [DIALECT]: dialect } : {};
  } catch {
    return {};
  }
}
