/** The list of connectors, and the choice of a plugin for a new one. */
/** @import { Connector, Plugin, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { setup, url } from "../api.js";
import { address, go } from "../router.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, input, select, textArea } from "../ui/form.js";
import { count, words } from "../ui/format.js";
import {
  action,
  callout,
  card,
  emptyState,
  figures,
  link,
  notConnected,
  page,
  stateBadge,
} from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import { allConnectors, pluginName, stateOf } from "./connect.js";
import { connectorView } from "./connector.js";
import { connectorForm } from "./form.js";
import { followDatabase } from "./managed.js";
import { settingsOf } from "./pasted.js";
import { describePlugin, suggestedSettings } from "./plugins.js";

/** @type {Column<Connector>[]} */
const COLUMNS = [
  {
    title: "Connector",
    value: ({ name }) => name,
    cell: ({ cluster, name }) => link(["connectors", cluster, name]),
  },
  {
    title: "State",
    value: ({ status }) => stateOf(status),
    cell: ({ status }) => stateBadge(stateOf(status)),
  },
  { title: "Type", value: ({ status }) => words(status.type), kind: "minor" },
  { title: "Plugin", value: ({ config }) => pluginName(config["connector.class"]), kind: "minor" },
  {
    title: "Running tasks",
    cell: ({ status: { tasks } }) =>
      `${tasks.filter(({ state }) => state === "RUNNING").length} of ${tasks.length}`,
    kind: "number minor",
  },
];

/** @param {Visit} visit */
export function view(visit) {
  if (setup.connect.length === 0)
    return notConnected("Connectors", "connector", "Connect cluster", "--connect http://HOST:8083");
  if (visit.names.length === 2) return connectorView(visit);
  if (visit.names.length === 1) return newConnectorView(visit);
  /** @type {Column<Connector>[]} */
  const columns = [...COLUMNS];
  if (setup.user !== null)
    columns.push({ title: "Owner", value: ({ status }) => status.owner ?? null, kind: "minor" });
  if (setup.connect.length > 1) columns.push({ title: "Cluster", value: ({ cluster }) => cluster });
  const empty = emptyState(
    "connector",
    "No connectors yet",
    "A connector moves records between topics and a database, files or a service.",
  );
  const table = new Table({
    label: "Connectors",
    columns,
    key: ({ cluster, name }) => `${cluster} ${name}`,
    empty,
  });
  const [numbers, notices] = [figures(), h("div", { class: "findings" })];
  const draw = (
    /** @type {{ connectors: Connector[], problems: string[] }} */ { connectors, problems },
  ) => {
    const within = (/** @type {string[]} */ ...states) =>
      connectors.filter(({ status }) => states.includes(stateOf(status))).length;
    const stuck = connectors.length - within("RUNNING", "PAUSED", "STOPPED");
    numbers.update([
      ["Connectors", count(connectors.length)],
      ["Running", count(within("RUNNING"))],
      ["Paused or stopped", count(within("PAUSED", "STOPPED"))],
      ["Failed or stuck", count(stuck), stuck > 0 && "bad"],
    ]);
    fill(
      notices,
      problems.map((problem) => callout("bad", problem)),
    );
    table.update(connectors);
  };
  const list = h(
    "div",
    { class: "card" },
    h("div", { class: "bar" }, table.filterField("Filter connectors", visit.query)),
    table.element,
  );
  return page(
    ["Connectors"],
    [
      setup.hasSql && action("Follow a database", followDatabase),
      action("Create connector", () => go(address(["connectors", setup.connect[0]])), {
        class: "main",
        icon: "plus",
      }),
    ],
    live(visit.signal, () => allConnectors(visit.signal), draw, [notices, numbers.element, list]),
  );
}

/** Settings on their way to the form. They may have secrets, so they are not in the address. @type {Record<string, string> | undefined} */
let pasted;

/** @param {string} cluster */
function pasteSettings(cluster) {
  const text = textArea("", { rows: 14, required: true });
  ask({
    title: "Paste the settings of a connector",
    body: field("Settings", text, "JSON, as the REST API of Kafka Connect takes it."),
    confirm: "Fill the form",
    run: async () => {
      pasted = settingsOf(text.value);
      go(address(["connectors", cluster], { plugin: pasted["connector.class"] }));
      return "Check the settings, and then create the connector.";
    },
  });
}

/** @param {Visit} visit */
function newConnectorView({ names: [cluster], query, signal }) {
  const chosen = query.get("plugin");
  if (chosen) {
    const config = { ...(pasted ?? suggestedSettings(chosen)), "connector.class": chosen };
    pasted = undefined;
    const back = h(
      "a",
      { class: "button", href: address(["connectors", cluster]) },
      "Choose another plugin",
    );
    return page(
      [`New ${pluginName(chosen)} connector`, ["Connectors", "connectors"]],
      back,
      h("p", { class: "quiet" }, describePlugin(chosen)),
      connectorForm(cluster, config, true, signal),
    );
  }
  const [sources, sinks] = [0, 1].map(() => h("div", { class: "plugins" }));
  const tile = (/** @type {Plugin} */ plugin) =>
    h(
      "a",
      { class: "plugin", href: address(["connectors", cluster], { plugin: plugin.class }) },
      h("strong", {}, pluginName(plugin.class)),
      h("span", {}, describePlugin(plugin.class)),
      h("small", {}, plugin.class.replace(/\.?[^.]*$/, "")),
    );
  /** @type {Plugin[]} */
  let known = [];
  /** @type {HTMLInputElement} */
  const filter = input({
    type: "search",
    placeholder: "PostgreSQL, S3, CSV",
    oninput: () => draw(known),
  });
  const draw = (/** @type {Plugin[]} */ plugins) => {
    known = plugins;
    const sorted = plugins
      .filter((it) =>
        `${it.class} ${describePlugin(it.class)}`
          .toLowerCase()
          .includes(filter.value.toLowerCase()),
      )
      .sort((a, b) => pluginName(a.class).localeCompare(pluginName(b.class)));
    fill(sources, sorted.filter(({ type }) => type === "source").map(tile));
    fill(sinks, sorted.filter(({ type }) => type === "sink").map(tile));
  };
  const clusters = select(
    setup.connect.map((name) => [name, name]),
    cluster,
    { onchange: () => go(address(["connectors", clusters.value])) },
  );
  return page(
    ["New connector", ["Connectors", "connectors"]],
    [
      setup.connect.length > 1 && field("Connect cluster", clusters),
      action("Paste JSON", () => pasteSettings(cluster)),
    ],
    live(
      signal,
      url`connect/${cluster}/connector-plugins`,
      draw,
      [
        field("Find a plugin", filter),
        card("Sources write to topics", [], h("div", { class: "card-body" }, sources)),
        card("Sinks read from topics", [], h("div", { class: "card-body" }, sinks)),
      ],
      60_000,
    ),
  );
}
