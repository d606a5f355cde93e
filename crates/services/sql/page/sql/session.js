/** Settings and variables of this tab. The server forgets them after each request, so each request has them. */
import { ask } from "../server.js";
import { Watched } from "../watched.js";

export const RESET = "auto.offset.reset";
export const DIALECT = "mainstem.sql.dialect";
const DIALECTS = ["postgres", "ksql"];

export const session = new Watched({ properties: storedDialect(), variables: {} });

let resetOfServer = "latest";
let dialectOfServer = "postgres";

/** The dialect of the statements that both have: `postgres` or `ksql`. */
export function dialect() {
  return (session.value.properties[DIALECT] || dialectOfServer).toLowerCase();
}

/** @param {string | null} name @returns {string | null} The name, if a dialect has it. */
export function knownDialect(name) {
  return DIALECTS.includes(name?.toLowerCase() ?? "") ? name : null;
}

/** Where queries begin to read: `latest` or `earliest`. */
export function offsetReset() {
  return session.value.properties[RESET] ?? resetOfServer;
}

/** Asks the server for its dialect, and where its queries begin. Without an answer, the usual defaults hold. */
export async function learnDefaults() {
  try {
    const [{ properties }] = await (await ask("/ksql", { ksql: "LIST PROPERTIES;" })).json();
    const valueOf = (setting) => properties.find(({ name }) => name === setting)?.value;
    resetOfServer = valueOf(RESET) ?? resetOfServer;
    dialectOfServer = knownDialect(valueOf(DIALECT)) ?? dialectOfServer;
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

/** Sends statements with the settings of this tab, or with those that it had earlier. */
export function askSql(path, sql, signal, { properties, variables } = session.value) {
  return ask(
    path,
    { ksql: sql, streamsProperties: properties, sessionVariables: variables },
    signal,
  );
}

/** Sets the dialect as a person's own choice, which later visits keep. @param {string | null} name */
export function chooseDialect(name) {
  remember({ properties: { [DIALECT]: name } });
  try {
    localStorage.setItem(DIALECT, name ?? "");
  } catch {
    // Without storage, the choice holds for this tab.
  }
}

/** @returns {Record<string, string>} */
function storedDialect() {
  try {
    const name = knownDialect(localStorage.getItem(DIALECT));
    return name ? { [DIALECT]: name } : {};
  } catch {
    return {};
  }
}
