/** The sources and sinks of SQL, whose connectors statements create and drop. */
/** @import { ConnectorStatus, TableStatus } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { runSql, setup } from "../api.js";
import { runDrop } from "../relations/load.js";
import { address, go } from "../router.js";
import { ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { field, input, select } from "../ui/form.js";
import { count, duration } from "../ui/format.js";
import { badge, card, stateBadge } from "../ui/layout.js";
import { Table } from "../ui/table.js";
import { tablesOf } from "./connect.js";

const SQL_NAME = /^([a-z\d_]+|(?:"[^"]*")+)(?:\.([a-z\d_]+|(?:"[^"]*")+))?$/;

/** @type {Column<TableStatus>[]} */
export const TABLE_COLUMNS = [
  { title: "Table", value: ({ name }) => name },
  {
    title: "State",
    value: ({ phase }) => phase,
    // A person stops a connector, but only an error stops a table.
    cell: ({ phase }) => (phase === "stopped" ? badge("Stopped", "bad") : stateBadge(phase)),
  },
  {
    title: "Rows",
    value: ({ rows }) => rows ?? null,
    cell: ({ rows }) => count(rows),
    kind: "number",
  },
  {
    title: "Delay",
    value: (it) => it.delay_ms ?? null,
    cell: (it) => duration(it.delay_ms),
    kind: "number",
  },
];

/** Any connector's settings can claim a name, so only its own goes into a statement. @param {ConnectorStatus} status */
export function isManaged({ name, type, sql_name: claimed = "" }) {
  const parts = SQL_NAME.exec(claimed)?.slice(1).filter(Boolean) ?? [];
  const words = parts.map((part) => part.replace(/^"|"$/g, "").replaceAll('""', '"'));
  return setup.hasSql && words.length > 0 && name === [...words, type].join("-");
}

export function tablesCard() {
  const table = new Table({ label: "Tables", columns: TABLE_COLUMNS, key: ({ name }) => name });
  const element = card("Tables", [], table.element);
  const update = (/** @type {ConnectorStatus} */ status) => {
    element.hidden = !status.sql_name;
    table.update(tablesOf(status));
  };
  return { element, update };
}

export function followDatabase() {
  const name = input({ required: true, placeholder: "shop" });
  const system = select(
    [
      ["POSTGRES", "PostgreSQL"],
      ["MYSQL", "MySQL or MariaDB"],
    ],
    "POSTGRES",
  );
  const location = input({
    required: true,
    placeholder: "postgresql://user:password@host/database",
  });
  const tables = input({ placeholder: "orders, sales.customers" });

  ask({
    title: "Follow a database",
    body: [
      field("Schema", name, "The database's tables appear in SQL under this name."),
      field("System", system),
      field(
        "URL",
        location,
        "To keep a password out of the catalog, name a secret, such as env:SHOP_URL.",
      ),
      field("Tables", tables, "Leave it empty for all tables, also later ones."),
    ],
    confirm: "Create source",
    run: async (signal) => {
      await runSql(
        createSource(name.value, system.value, location.value.trim(), tables.value),
        signal,
      );
      return `Source ${name.value} was created.`;
    },
  });
}

/** @param {string} name @param {string} system @param {string} location @param {string} tables */
function createSource(name, system, location, tables) {
  const quote = (/** @type {string} */ word) => `"${word.trim().replaceAll('"', '""')}"`;
  const text = `'${location.replaceAll("'", "''")}'`;
  const value = location.includes("://") ? text : `SECRET ${text}`;

  const names = tables.split(",").filter((table) => table.trim());
  const list = names.map((table) => table.split(".").map(quote).join(".")).join(", ");
  return `CREATE SOURCE ${quote(name)} FROM ${system} (url = ${value})${list && ` FOR TABLES (${list})`};`;
}

/** @param {ConnectorStatus} status */
export function dropManaged({ type, sql_name: name }) {
  const kind = type === "source" ? "source" : "sink";
  const effect =
    kind === "source"
      ? "This deletes the source with its tables and topics. The database keeps its rows."
      : "This ends the delivery. The target keeps its rows.";
  ask({
    title: `Drop the ${kind} ${name}`,
    body: h("p", {}, effect),
    confirm: `Drop ${kind}`,
    isDestructive: true,
    run: async (signal) => {
      await runDrop(`DROP ${kind} ${name};`, signal);
      go(address(["connectors"]));
      return `The ${kind} ${name} was dropped.`;
    },
  });
}
