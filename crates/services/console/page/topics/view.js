/** The list of topics. */
/** @import { Relation, TopicRow, Topics, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { Directory } from "../relations/directory.js";
import { ownerNames, ownersPhrase } from "../relations/links.js";
import { watchNames } from "../relations/load.js";
import { address, go, remember } from "../router.js";
import { h } from "../ui/dom.js";
import { checkbox } from "../ui/form.js";
import { bytes, count, rate, recordCount } from "../ui/format.js";
import { action, badge, button, emptyState, figures, link, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { createTopic } from "./actions.js";
import { deletedView } from "./deleted.js";
import { chooseFile } from "./load.js";
import { topicView } from "./topic.js";

/** @type {Column<TopicRow & { owners: Relation[] }>[]} */
const COLUMNS = [
  {
    title: "Topic",
    value: (topic) => topic.name,
    aliases: ({ owners }) => ownerNames(owners),
    cell: ({ name, owners, isInternal, offline, underReplicated }) => [
      link(["topics", name]),
      isInternal && badge("Internal"),
      offline > 0
        ? badge(`${offline} offline`, "bad")
        : underReplicated > 0 && badge("Under-replicated", "warning"),
      owners.length > 0 && h("small", { class: "below" }, "of the ", ownersPhrase(owners)),
    ],
  },
  numberColumn("Partitions", (topic) => topic.partitions, count, "minor"),
  numberColumn("Replicas", (topic) => topic.replicas, count, "minor"),
  {
    title: "Records",
    kind: "number",
    value: (row) => row.records,
    cell: (row) => recordCount(row.records, [row]),
  },
  numberColumn("Size", (topic) => topic.size, bytes, "minor"),
  numberColumn("Written", (topic) => topic.rate, rate),
  numberColumn("Groups", (topic) => topic.groups, count, "minor"),
  numberColumn("Highest lag", (topic) => topic.lag, count, "minor"),
];

/** @param {Visit} visit */
export function view(visit) {
  if (visit.names.length > 0) return topicView(visit);
  if (visit.query.has("deleted")) return deletedView(visit);
  const empty = emptyState(
    "topic",
    "No topics yet",
    "Create one, drop a file here, or let a producer or a connector do it.",
  );
  const table = new Table({ label: "Topics", columns: COLUMNS, key: (topic) => topic.name, empty });
  const numbers = figures();
  /** @type {TopicRow[]} */
  let all = [];
  let directory = new Directory();
  const draw = () => {
    const shown = all
      .map((topic) => ({
        ...topic,
        owners: directory.ofTopic(topic.name),
        isInternal: topic.isInternal || directory.isInternalTopic(topic.name),
      }))
      .filter((topic) => internal.control.checked || !topic.isInternal);
    const sum = (/** @type {"partitions" | "records" | "size" | "rate"} */ key) =>
      shown.length > 0 && shown.every((topic) => topic[key] === null)
        ? null
        : shown.reduce((total, topic) => total + (topic[key] ?? 0), 0);
    numbers.update([
      ["Topics", count(shown.length)],
      ["Partitions", count(sum("partitions"))],
      ["Records", recordCount(sum("records"), shown)],
      ["Size on disk", bytes(sum("size"))],
      ["Written", rate(sum("rate"))],
    ]);
    table.update(shown);
  };
  const onchange = () => {
    remember({ internal: internal.control.checked ? "true" : "" });
    draw();
  };
  const internal = checkbox("Show internal topics", {
    checked: visit.query.has("internal"),
    onchange,
  });
  const bar = h(
    "div",
    { class: "bar" },
    table.filterField("Filter topics", visit.query),
    internal.element,
    table.exportButton("topics"),
  );
  const receive = (/** @type {Topics} */ { topics }) => {
    all = topics;
    draw();
  };
  watchNames(visit.signal, (names) => {
    directory = names;
    draw();
  });
  return page(
    ["Topics"],
    [
      button("Recently deleted", () => go(address(["topics"], { deleted: "true" }))),
      action("Load a file", chooseFile),
      action("Create topic", createTopic, { class: "main", icon: "plus" }),
    ],
    live(visit.signal, "api/topics", receive, [
      numbers.element,
      h("div", { class: "card" }, bar, table.element),
    ]),
  );
}
