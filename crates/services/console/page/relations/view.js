/** The list of sources, tables, views and sinks. */
/** @import { Relation, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
/** @import { Directory } from "./directory.js" */
import { setup } from "../api.js";
import { h } from "../ui/dom.js";
import { bytes, count, duration, words } from "../ui/format.js";
import { callout, emptyState, figures, link, notConnected, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { hasTrouble } from "./directory.js";
import { relationLink, statusBadge } from "./links.js";
import { loadDirectory } from "./load.js";
import { relationView } from "./relation.js";

/** @type {Column<Relation>[]} */
const COLUMNS = [
  { title: "Name", value: ({ name }) => name, cell: relationLink },
  { title: "Kind", value: ({ label }) => label },
  { title: "State", value: ({ status }) => status.state, cell: statusBadge },
  numberColumn("Delay", ({ status }) => status.delay, duration, "minor"),
  numberColumn("State size", ({ query }) => query?.stateBytes ?? null, bytes, "minor"),
  { title: "Owner", value: ({ owner }) => owner || null, kind: "minor" },
];

/** @param {Visit} visit */
export function view(visit) {
  if (!setup.hasSql)
    return notConnected("Relations", "relation", "SQL server", "--sql http://HOST:8088");
  if (visit.names.length > 0) return relationView(visit);

  const empty = emptyState(
    "relation",
    "No sources, tables, views or sinks",
    "Create one under SQL, drop a file here, or open a topic and press Create source.",
  );
  const table = new Table({ label: "Relations", columns: COLUMNS, key: ({ id }) => id, empty });
  const numbers = figures();
  const bundle = visit.query.get("bundle");

  const draw = (/** @type {Directory} */ directory) => {
    const shown = directory.all.filter((it) => !bundle || directory.bundleOf(it) === bundle);
    numbers.update(
      ["sources", "tables", "views", "sinks"].map((folder) => [
        words(folder),
        count(shown.filter(({ path }) => path[1] === folder).length),
      ]),
    );
    table.update([...shown.filter(hasTrouble), ...shown.filter((it) => !hasTrouble(it))]);
  };
  const bar = h(
    "div",
    { class: "bar" },
    table.filterField("Filter relations", visit.query),
    table.exportButton("relations"),
  );
  return page(
    ["Relations"],
    [],
    live(visit.signal, () => loadDirectory(visit.signal), draw, [
      bundle &&
        callout(
          "plain",
          h("p", {}, "These are one box of the flow. ", link(["relations"], {}, "Show all")),
        ),
      numbers.element,
      h("div", { class: "card" }, bar, table.element),
    ]),
  );
}
