/** One topic: its records, partitions, groups and settings. */
/** @import { KafkaRecord, Partition, Topic, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { setup, url } from "../api.js";
import { groupColumns } from "../groups/columns.js";
import { recordBrowser } from "../records/browser.js";
import { importRecords } from "../records/import.js";
import { produceRecord } from "../records/produce.js";
import { createSource } from "../relations/actions.js";
import { Directory, ownsTopic } from "../relations/directory.js";
import { ownersPhrase } from "../relations/links.js";
import { watchNames } from "../relations/load.js";
import { address } from "../router.js";
import { activityCharts } from "../ui/chart.js";
import { fill, h } from "../ui/dom.js";
import { bytes, count, rate, recordCount } from "../ui/format.js";
import {
  action,
  badge,
  callout,
  card,
  emptyState,
  figures,
  link,
  page,
  tabs,
} from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import { addPartitions, deleteTopic, emptyTopic } from "./actions.js";
import { configsView } from "./configs.js";
import { createIcebergTable } from "./iceberg.js";

/** @param {string} topic @returns {Column<Partition>[]} */
const partitionColumns = (topic) => [
  {
    title: "Partition",
    value: ({ index }) => index,
    cell: ({ index }) => link(["topics", topic], { partition: index }, `Partition ${index}`),
  },
  {
    title: "Leader",
    value: ({ leader }) => leader,
    cell: ({ leader }) =>
      leader === null
        ? badge("Offline", "bad")
        : link(["brokers", String(leader)], {}, `Broker ${leader}`),
    kind: "minor",
  },
  {
    title: "Replicas",
    cell: ({ replicas, isr }) =>
      replicas.map((id) =>
        isr.includes(id) ? badge(String(id), "good") : badge(`${id} not in sync`, "warning"),
      ),
  },
  { title: "Log start offset", value: ({ start }) => start, kind: "number minor" },
  { title: "Log end offset", value: ({ end }) => end, kind: "number minor" },
  {
    title: "Records",
    kind: "number",
    value: (row) => row.records,
    cell: (row) => recordCount(row.records, [row]),
  },
];

/** @param {Visit} visit */
export function topicView(visit) {
  const [name] = visit.names;
  const { current, element: tabBar } = tabs(["topics", name], visit.query, [
    "Records",
    "Partitions",
    "Groups",
    "Charts",
    "Settings",
  ]);
  const numbers = figures();
  /** @type {Topic | undefined} */
  let latest;
  let directory = new Directory();
  const tab = tabView(current, name, visit, () => latest && addPartitions(latest));
  const draw = (/** @type {Topic} */ topic) => {
    latest = topic;
    const { partitions, groups } = topic;
    const total = partitions.reduce((sum, { records }) => sum + (records ?? 0), 0);
    const isKnown = partitions.every(({ records }) => records !== null);
    numbers.update([
      ["Records", recordCount(isKnown ? total : null, partitions)],
      ["Written", rate(topic.rate)],
      ["Size on disk", bytes(topic.size)],
      ["Partitions", count(partitions.length)],
      ["Replicas", count(partitions[0]?.replicas.length)],
      ["Groups", count(groups.length)],
    ]);
    tab.update?.({
      ...topic,
      groups: groups.map((it) => ({ ...it, owners: directory.ofGroup(it.id) })),
    });
  };
  const sourceButton =
    setup.hasSql && !setup.refusesUnmasked
      ? action("Create source", () => createSource(name))
      : null;
  const produceButton = action(
    "Produce record",
    () => produceRecord(name, undefined, tab.firstRecord?.()),
    { class: "main writes", icon: "plus" },
  );
  const actions = [
    h("a", { class: "button", href: address(["flow"], { q: name }) }, "Show in flow"),
    setup.hasSql &&
      !setup.refusesUnmasked &&
      h("a", { class: "button", href: address(["sql"], { topic: name }) }, "Query"),
    sourceButton,
    setup.connect.length > 0 && action("Iceberg table", () => createIcebergTable(name)),
    action("Import", () => latest && importRecords(latest), { class: "writes" }),
    action("Empty", () => emptyTopic(name), { class: "danger writes" }),
    action("Delete", () => latest && deleteTopic(latest), { class: "danger writes" }),
    produceButton,
  ];
  const ownership = h("div");
  const main = page(
    [name, ["Topics", "topics"]],
    actions,
    live(visit.signal, url`api/topics/${name}`, draw, [
      ownership,
      numbers.element,
      tabBar,
      tab.element,
    ]),
  );

  watchNames(visit.signal, (names) => {
    directory = names;
    const owners = names.ofTopic(name);
    const isInternal = names.isInternalTopic(name);
    fill(ownership, ownershipNotice(name, names));
    main.classList.toggle("written-by-sql", isInternal || owners.some(ownsTopic));
    sourceButton?.toggleAttribute(
      "hidden",
      isInternal || owners.some(({ kind }) => kind !== "sink"),
    );
    if (latest) draw(latest);
  });
  return main;
}

/** @param {string} topic @param {Directory} directory */
function ownershipNotice(topic, directory) {
  const owners = directory.ofTopic(topic);
  if (owners.length === 0) return null;
  if (directory.isInternalTopic(topic))
    return callout(
      "plain",
      h("p", {}, "This is an internal topic of the ", ownersPhrase(owners), "."),
    );

  const writers = owners.filter(ownsTopic);
  if (writers.length === 0)
    return callout("plain", h("p", {}, "This is the topic of the ", ownersPhrase(owners), "."));
  return callout(
    "warning",
    h(
      "p",
      {},
      "These records are the history of the ",
      ownersPhrase(writers),
      ", whose page has the present rows. Only SQL should write here.",
    ),
  );
}

/**
 * @param {string} tab @param {string} name @param {Visit} visit @param {() => unknown} grow
 * @returns {{ element: HTMLElement, update?: (topic: Topic) => void, firstRecord?: () => KafkaRecord | undefined }}
 */
function tabView(tab, name, visit, grow) {
  if (tab === "Partitions") {
    const table = new Table({
      label: "Partitions",
      columns: partitionColumns(name),
      key: ({ index }) => index,
    });
    return {
      element: card(
        "Partitions",
        action("Add partitions", grow, { class: "writes" }),
        table.element,
      ),
      update: (topic) => table.update(topic.partitions),
    };
  }
  if (tab === "Groups") {
    const empty = emptyState(
      "group",
      "No group reads this topic",
      "A group appears when it has committed an offset.",
    );
    const table = new Table({
      label: "Groups",
      columns: groupColumns(),
      key: ({ id }) => id,
      empty,
    });
    return {
      element: h("div", { class: "card" }, table.element),
      update: (topic) => table.update(topic.groups),
    };
  }
  if (tab === "Charts") {
    const charts = activityCharts();
    return { element: charts.element, update: (topic) => charts.update(topic.chart) };
  }
  if (tab === "Settings")
    return { element: configsView(visit, url`api/topics/${name}/configs`, name) };
  const browser = recordBrowser(name, visit);
  return { ...browser, update: browser.setTopic };
}
