/** Requests the relations from the SQL server. */
/** @import { Relation, RelationEntry, ViewStatus } from "../types.js" */
import { Failure, get, send, setup } from "../api.js";
import { live } from "../ui/live.js";
import { Directory } from "./directory.js";

const NAMES_INTERVAL = 10_000;

/** A view begins with the last names, so that no id shows for a moment. */
let lastKnown = new Directory();

/** Returns the relations of the latest response, without a request. */
export const knownDirectory = () => lastKnown;

/** Returns the relations with their status. @param {AbortSignal} signal */
export async function loadDirectory(signal) {
  if (!setup.hasSql) return lastKnown;
  const [listing, statuses] = await Promise.all([
    getIfServed("sql/relations?status=true", signal),
    getIfServed("sql/views", signal),
  ]);
  const views = statuses?.views ?? [];
  lastKnown = new Directory(listing?.relations ?? entriesOf(views), views);
  return lastKnown;
}

/**
 * Calls `draw` now and whenever names arrive. Topics and groups never wait for them, and keep their ids while SQL is away.
 * @param {AbortSignal} signal @param {(directory: Directory) => void} draw
 */
export function watchNames(signal, draw) {
  draw(lastKnown);
  const load = async () => {
    const listing = await getIfServed("sql/relations", signal);
    lastKnown = listing ? new Directory(listing.relations) : await loadDirectory(signal);
    return lastKnown;
  };
  if (setup.hasSql) live(signal, load, draw, [], NAMES_INTERVAL);
}

/** Runs one statement of PostgreSQL's dialect. @param {string} ksql @param {AbortSignal} signal */
export async function runStatement(ksql, signal) {
  /** @type {{ columns?: string[], rows?: string[][], message?: string, warnings?: { message: string }[] }[]} */
  const entities = await send("POST", "sql/ksql?adhoc=true", { ksql }, signal);
  return {
    names: entities[0]?.columns ?? [],
    rows: entities[0]?.rows ?? [],
    message: entities[0]?.message ?? "Done.",
    warnings: entities.flatMap(({ warnings = [] }) => warnings.map(({ message }) => message)),
  };
}

/** Runs a DROP that the person cannot edit, so the server's hint to add CASCADE is of no use. @param {string} statement @param {AbortSignal} signal */
export function runDrop(statement, signal) {
  return runStatement(statement, signal).catch((/** @type {Error} */ error) => {
    if (error instanceof Failure)
      error.message = error.message.replace(/\nAdd CASCADE.*/, ". Drop that first.");
    throw error;
  });
}

/** Returns its CREATE, and the SET of its time zone unless that is UTC. @param {Relation} relation @param {AbortSignal} signal */
export async function loadDefinition({ name, kind }, signal) {
  const statements = (await runStatement(`SHOW CREATE ${name};`, signal)).rows.flat();

  // A sink and a source of one name come together.
  const start = new RegExp(`^(--.*\n)?CREATE (OR REPLACE )?${kind}`, "i");
  const place = statements.findIndex((statement) => start.test(statement));
  if (place < 0) throw new Failure(403, `only the owner of this ${kind} sees its statement`);

  const before = statements[place - 1] ?? "";
  return {
    create: statements[place].replace(/^--.*\n/, ""),
    setZone: /^SET TIME ZONE (?!'UTC')/.test(before) ? before : null,
  };
}

/** ksqlDB and earlier releases lack some routes. @param {string} path @param {AbortSignal} signal */
function getIfServed(path, signal) {
  return get(path, signal).catch((/** @type {unknown} */ error) => {
    if (error instanceof Failure && error.status === 404) return null;
    throw error;
  });
}

/** A server of 0.3.0 lists only its materialized views. @param {ViewStatus[]} views @returns {RelationEntry[]} */
function entriesOf(views) {
  return views
    .filter(({ isReplacement }) => !isReplacement)
    .map(({ name, topic, sources, group }) => ({
      kind: "materialized view",
      name,
      topic,
      group,
      columns: [],
      inputs: [],
      inputTopics: sources,
      internalTopics: [],
      prefixes: [group.replace(/\d+$/, "")],
    }));
}
