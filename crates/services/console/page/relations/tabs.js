/** The tabs of a relation's page. Only the last one has the ids of topics and groups. */
/** @import { Relation, RelationColumn, TopicRow, Visit } from "../types.js" */
/** @import { Content } from "../ui/dom.js" */
/** @import { Column } from "../ui/table.js" */
/** @import { Details } from "./relation.js" */
import { setup } from "../api.js";
import { TABLE_COLUMNS } from "../connectors/managed.js";
import { recordBrowser } from "../records/browser.js";
import { fill, h } from "../ui/dom.js";
import { bytes, counted, rate } from "../ui/format.js";
import { badge, card, codeBlock, link, tabs } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { ownsTopic } from "./directory.js";
import { relationLink, statusBadge } from "./links.js";
import { loadDefinition } from "./load.js";
import { firstRows, omittedRows } from "./rows.js";

/** @typedef {{ content: Content, update?: (details: Details) => void }} Part */

const DEFINITION_INTERVAL = 30_000;

/** @param {Relation} relation @param {Visit} visit */
export function relationTabs(relation, visit) {
  /** @type {Record<string, () => Part[]>} */
  const makers = { Overview: () => [summary(relation, visit), rows(relation, visit)] };
  if (relation.columns.length > 0) makers.Columns = () => [columns()];
  if (relation.group && !setup.refusesUnmasked) {
    makers["Rejected rows"] = () => [{ content: omittedRows("rejected", relation, visit.signal) }];
    if (relation.query?.lateRows)
      makers["Late rows"] = () => [{ content: omittedRows("late", relation, visit.signal) }];
  }
  if (relation.kind !== "view") makers.Internals = () => [internals()];

  const { current, element } = tabs(relation.path, visit.query, Object.keys(makers));
  const parts = makers[current]();
  return {
    content: h("div", { class: "stack" }, element, ...parts.map(({ content }) => content)),
    update: (/** @type {Details} */ details) => parts.forEach((part) => part.update?.(details)),
  };
}

/** The definition beside the neighbours. @param {Relation} relation @param {Visit} visit @returns {Part} */
function summary(relation, { signal }) {
  const code = codeBlock("Definition");
  const definition = live(
    signal,
    () => loadDefinition(relation, signal),
    ({ create, setZone }) => fill(code, setZone && `${setZone}\n`, create),
    code,
    DEFINITION_INTERVAL,
  );

  const neighbours = h("dl", { class: "neighbours" });
  const update = (/** @type {Details} */ { relation, directory }) => {
    const { kind, topic, inputTopics, deadLetterTopic } = relation;
    fill(
      neighbours,
      neighbourList(
        "Reads",
        directory.upstreamOf(relation),
        kind === "source" ? [topic] : inputTopics,
      ),
      neighbourList("Feeds", directory.readersOf(relation), [
        kind === "sink" ? topic : null,
        deadLetterTopic,
      ]),
    );
  };
  const padded = (/** @type {Content} */ body) => h("div", { class: "card-body" }, body);
  return {
    content: h(
      "div",
      { class: "halves" },
      card("Definition", [], padded(definition)),
      card("Neighbours", [], padded(neighbours)),
    ),
    update,
  };
}

/** @param {string} title @param {Relation[]} relations @param {(string | null | undefined)[]} topics */
function neighbourList(title, relations, topics) {
  const items = [
    ...relations.map((it) => h("p", {}, relationLink(it), badge(it.label), statusBadge(it))),
    ...topics.flatMap((name) => (name ? h("p", {}, link(["topics", name]), badge("Topic")) : [])),
  ];
  return [h("dt", {}, title), h("dd", {}, items.length > 0 ? items : "No other relation")];
}

/** @param {Relation} relation @param {Visit} visit @returns {Part} */
function rows(relation, visit) {
  if (relation.connector) return connectorTables();

  // A query would begin with the oldest events, and people look for the newest.
  if (relation.topic && !ownsTopic(relation)) {
    const browser = recordBrowser(relation.topic, visit);
    const update = (/** @type {Details} */ { topics }) =>
      browser.setPartitions(topics.find(({ name }) => name === relation.topic)?.partitions ?? 0);
    return { content: browser.element, update };
  }
  return { content: !setup.refusesUnmasked && firstRows(relation, visit.signal) };
}

/** @returns {Part} */
function connectorTables() {
  const table = new Table({ label: "Tables", columns: TABLE_COLUMNS, key: ({ name }) => name });
  const content = card("Tables", [], table.element);
  const update = (/** @type {Details} */ { relation }) => {
    const tables = relation.connector?.status?.tables ?? [];
    content.hidden = tables.length === 0;
    table.update(tables);
  };
  return { content, update };
}

/** @type {Column<RelationColumn>[]} */
const COLUMN_COLUMNS = [
  {
    title: "Column",
    value: ({ name }) => name,
    cell: ({ name, isKey }) => [h("span", { class: "name" }, name), isKey && badge("Key")],
  },
  { title: "Type", value: ({ type }) => type },
];

/** @returns {Part} */
function columns() {
  const table = new Table({ label: "Columns", columns: COLUMN_COLUMNS, key: ({ name }) => name });
  return {
    content: h("div", { class: "card" }, table.element),
    update: ({ relation }) => table.update(relation.columns),
  };
}

/** @type {Column<TopicRow & { others: number }>[]} */
const TOPIC_COLUMNS = [
  {
    title: "Topic",
    value: ({ name }) => name,
    cell: ({ name, others }) => [
      link(["topics", name]),
      others > 0 && badge(`Shared with ${counted(others, "other")}`),
    ],
  },
  numberColumn("Size", ({ size }) => size, bytes),
  numberColumn("Written", (topic) => topic.rate, rate, "minor"),
];

/** @returns {Part} */
function internals() {
  const table = new Table({ label: "Topics", columns: TOPIC_COLUMNS, key: ({ name }) => name });
  const facts = h("dl", { class: "neighbours" });
  const work = card("Work", [], h("div", { class: "card-body" }, facts));
  const fact = (/** @type {string} */ title, /** @type {Content} */ value) => [
    h("dt", {}, title),
    h("dd", {}, value),
  ];

  const update = (/** @type {Details} */ { relation, directory, topics }) => {
    table.update(topics.map((it) => ({ ...it, others: directory.ofTopic(it.name).length - 1 })));

    const { group, query, connector } = relation;
    work.hidden = !group && !connector;
    fill(
      facts,
      group && fact("Group", link(["groups", group])),
      query?.family && fact("Family", link(["groups", query.family.group])),
      query &&
        query.growthBytesPerDay > 0 &&
        fact("Growth", `${bytes(query.growthBytesPerDay)} a day`),
      connector && fact("Connector", link(["connectors"], { q: connector.name }, connector.name)),
    );
  };
  return { content: [card("Topics", [], table.element), work], update };
}
