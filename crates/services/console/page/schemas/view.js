/** The list of subjects in the schema registry. */
/** @import { SchemaVersion, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { Failure, get, setup } from "../api.js";
import { remember } from "../router.js";
import { h } from "../ui/dom.js";
import { checkbox } from "../ui/form.js";
import { action, emptyState, link, notConnected, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import { formatName, registerSchema } from "./register.js";
import { subjectView } from "./subject.js";

/** @typedef {{ subject: string, format: string | null, version: number | null, id: number | null }} Row */

/** @type {Column<Row>[]} */
const COLUMNS = [
  {
    title: "Subject",
    value: ({ subject }) => subject,
    cell: ({ subject }) => link(["schemas", subject]),
  },
  { title: "Format", value: ({ format }) => format },
  { title: "Latest version", value: ({ version }) => version, kind: "number" },
  { title: "Schema id", value: ({ id }) => id, kind: "number minor" },
];

/** @param {AbortSignal} signal @returns {Promise<Row[]>} */
async function load(signal) {
  // Some registries do not list their schemas, and others list only the first.
  const none = (/** @type {unknown} */ error) =>
    error instanceof Failure && !error.isOutage ? [] : Promise.reject(error);
  /** @type {[string[], SchemaVersion[]]} */
  const [subjects, versions] = await Promise.all([
    get("registry/subjects", signal),
    get("registry/schemas?latestOnly=true", signal).catch(none),
  ]);
  const latest = new Map(versions.map((version) => [version.subject, version]));
  return subjects.toSorted().map((subject) => {
    const found = latest.get(subject);
    return {
      subject,
      format: found ? formatName(found) : null,
      version: found?.version ?? null,
      id: found?.id ?? null,
    };
  });
}

/** @param {Visit} visit */
export function view(visit) {
  if (!setup.hasRegistry)
    return notConnected("Schemas", "schema", "schema registry", "--registry http://HOST:8081");
  if (visit.names.length > 0) return subjectView(visit);
  const empty = emptyState(
    "schema",
    "No schemas yet",
    "Producers and connectors register theirs when they first write.",
  );
  const table = new Table({
    label: "Subjects",
    columns: COLUMNS,
    key: ({ subject }) => subject,
    empty,
  });
  /** @type {Row[]} */
  let all = [];
  const draw = (rows = all) => {
    all = rows;
    table.update(
      rows.filter(({ subject }) => internal.control.checked || !subject.startsWith("_confluent-")),
    );
  };
  const onchange = () => {
    remember({ internal: internal.control.checked ? "true" : "" });
    draw();
  };
  const internal = checkbox("Show the subjects of queries", {
    checked: visit.query.has("internal"),
    onchange,
  });
  const list = h(
    "div",
    { class: "card" },
    h("div", { class: "bar" }, table.filterField("Filter subjects", visit.query), internal.element),
    table.element,
  );
  return page(
    ["Schemas"],
    action("Register schema", () => registerSchema(), { class: "main", icon: "plus" }),
    live(visit.signal, () => load(visit.signal), draw, list, 15_000),
  );
}
