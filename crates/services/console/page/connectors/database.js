/** The top of the form for a database: it takes a URL as hosts give it out, and lists the tables. */
/** @import { Preview } from "../types.js" */
import { explain, send, setup, url } from "../api.js";
import { fill, h } from "../ui/dom.js";
import { checkbox, field, input } from "../ui/form.js";
import { button, callout, withCode } from "../ui/layout.js";

const JDBC_SOURCE = "io.confluent.connect.jdbc.JdbcSourceConnector";
const TABLES = `SELECT coalesce(json_agg(json_build_array(table_schema || '.' || table_name, EXISTS (
    SELECT FROM information_schema.columns c WHERE (c.table_schema, c.table_name) = (t.table_schema, t.table_name)
      AND (is_identity = 'YES' OR column_default LIKE 'nextval%'))) ORDER BY table_schema, table_name), '[]')::text AS list
  FROM information_schema.tables t
  WHERE table_type = 'BASE TABLE' AND table_schema NOT IN ('pg_catalog', 'information_schema')`;

/** Returns the settings of the JDBC connectors and of Debezium's for a URL. @param {string} text */
function settingsOf(text) {
  const address = /^postgres(ql)?:\/\//.test(text.trim()) && URL.parse(text.trim());
  if (!address) throw new Error("write the URL as `postgresql://USER:PASSWORD@HOST:PORT/DATABASE`");

  const parameters = address.searchParams;
  const user = parameters.get("user") ?? decodeURIComponent(address.username);
  const password = parameters.get("password") ?? decodeURIComponent(address.password);
  ["user", "password"].forEach((name) => parameters.delete(name));
  const database = address.pathname.slice(1) || encodeURIComponent(user);
  return {
    jdbc: {
      "connection.url": `jdbc:postgresql://${address.host}/${database}${address.search}`,
      "connection.user": user,
      "connection.password": password,
    },
    debezium: {
      ...Object.fromEntries(Array.from(parameters, ([name, value]) => [`database.${name}`, value])),
      "database.hostname": address.hostname,
      "database.port": address.port,
      "database.dbname": decodeURIComponent(database),
      "database.user": user,
      "database.password": password,
    },
  };
}

/**
 * The worker previews a query, so it is the worker that connects, as it will for the connector.
 * @param {string} cluster @param {Record<string, string>} connection @returns {Promise<[name: string, isNumbered: boolean][]>}
 */
async function tablesOf(cluster, connection) {
  /** @type {Preview} */
  const { records, warnings } = await send(
    "PUT",
    url`connect/${cluster}/connector-plugins/${JDBC_SOURCE}/config/preview`,
    {
      ...connection,
      name: "table-list",
      "connector.class": JDBC_SOURCE,
      mode: "bulk",
      query: TABLES,
      "topic.prefix": "table-list",
      "value.converter": "org.apache.kafka.connect.json.JsonConverter",
      "value.converter.schemas.enable": "false",
    },
  );
  if (!records[0]?.value) throw new Error(warnings[0] ?? "the database has not answered");
  return JSON.parse(JSON.parse(records[0].value).list);
}

/** Returns nothing for other connectors. @param {string} cluster @param {string} plugin @param {(name: string, value: string) => void} set */
export function databaseChoice(cluster, plugin, set) {
  const isDebezium = plugin.endsWith("PostgresConnector");
  if (setup.isReadOnly || !(isDebezium || plugin.includes("Jdbc"))) return undefined;

  const address = input({ placeholder: "postgresql://user:password@host/database" });
  const outcome = h("div", { class: "table-choices" });
  const apply = () => {
    const settings = settingsOf(address.value);
    for (const [name, value] of Object.entries(isDebezium ? settings.debezium : settings.jdbc))
      set(name, value);
    return settings.jdbc;
  };
  const choose = () => {
    const names = [...outcome.querySelectorAll("input")]
      .filter((box) => box.checked)
      .map((box) => box.value);
    const patterns = names.map((name) => name.replace(/[$()*+.?[\\\]^{|}]/g, "\\$&"));
    set(
      isDebezium ? "table.include.list" : "table.whitelist",
      (isDebezium ? patterns : names).join(","),
    );
  };
  const list = async () => {
    const boxes = (await tablesOf(cluster, apply())).map(([name, isNumbered]) => {
      const checked = isNumbered || isDebezium;
      return checkbox(checked ? name : `${name} (needs a mode)`, {
        value: name,
        checked,
        onchange: choose,
      }).element;
    });
    fill(outcome, boxes.length > 0 ? boxes : "This user sees no tables.");
    choose();
  };
  const reporting = (/** @type {() => unknown} */ run) => async () => {
    try {
      fill(outcome);
      await run();
    } catch (error) {
      fill(outcome, callout("bad", withCode(explain(error))));
    }
  };

  address.onchange = reporting(apply);
  const lists = !plugin.includes("Sink") && !setup.refusesUnmasked;
  return [
    field("PostgreSQL URL", address, "It fills in the settings below."),
    lists && h("div", {}, button("List the tables", reporting(list))),
    outcome,
  ];
}
