/** Draws the catalogue: a list of each kind, whose entries open and offer statements. */
import { arrange, element } from "../elements.js";
import { role, typeText } from "./entities.js";
import { literal, quoted } from "./tokens.js";

/** Entries of a kind that are drawn. The filter finds the others. */
const MOST = 200;
/** It has capitals only in double quotes. One of ksqlDB's in backticks can look the same. */
const POSTGRES_NAME = /^([a-z0-9_$.]|"[^"]*")+$/;

/** A source, a stored table or a materialized view. */
async function relation(catalogue, name, topic) {
  const statements = [`SELECT * FROM ${name};`, `SUBSCRIBE ${name};`];
  return { columns: await catalogue.columns(name), facts: [["Topic", topic]], statements };
}

const source = (catalogue, isTable) => ({
  about: ({ isWindowed, valueFormat }) => (isWindowed ? `${valueFormat}, windowed` : valueFormat),
  describe: async ({ name, topic }) => {
    // The list has the stored tables too, which only PostgreSQL's dialect describes.
    if (isTable && POSTGRES_NAME.test(name)) {
      const stored = await relation(catalogue, name, topic).catch(() => undefined);
      if (stored?.columns) return stored;
    }

    const { fields, readQueries, writeQueries } = await catalogue.describe(quoted(name));
    const isQueried = isTable && writeQueries.length > 0;
    return {
      columns: fields.map((field) => [field.name, typeText(field.schema), role(field)]),
      facts: [
        ["Topic", topic],
        ["Written by", writeQueries.map(({ id }) => id).join(", ")],
        ["Read by", readQueries.map(({ id }) => id).join(", ")],
      ],
      statements: [
        `SELECT * FROM ${quoted(name)} EMIT CHANGES;`,
        // Both dialects read a name in double quotes.
        ...(isQueried ? [`SELECT * FROM ${quoted(name).replaceAll("`", '"')};`] : []),
      ],
    };
  },
});

const kinds = (catalogue, queryTopic) => [
  {
    title: "Sources",
    part: catalogue.sources,
    about: ({ system }) => system,
    // A database has a topic for each of its tables, and no columns of its own.
    describe: ({ name, topic }) =>
      topic.endsWith("*")
        ? { statements: [`SHOW SOURCE ${name};`] }
        : relation(catalogue, name, topic),
  },
  { title: "Tables", part: catalogue.tables, ...source(catalogue, true) },
  {
    title: "Materialized views",
    part: catalogue.views,
    about: ({ state }) => state,
    describe: ({ name, topic }) => relation(catalogue, name, topic),
  },
  {
    title: "Sinks",
    part: catalogue.sinks,
    about: ({ state }) => state,
    describe: ({ name, system, topic }) => ({
      facts: [
        ["Into", system?.toUpperCase()],
        ["Topic", topic],
      ],
      query: topic && (() => queryTopic(topic)),
      statements: [`SHOW SINK ${name};`],
    }),
  },
  {
    title: "Topics",
    part: catalogue.topics,
    about: ({ replicaInfo }) =>
      replicaInfo.length === 1 ? "1 partition" : `${replicaInfo.length} partitions`,
    describe: ({ name }) => ({
      query: () => queryTopic(name),
      statements: [`PRINT ${literal(name)} FROM BEGINNING;`],
    }),
  },
  {
    title: "Connectors",
    part: catalogue.connectors,
    // A state such as `RUNNING (1/1 tasks RUNNING)` would leave no room for the name.
    about: ({ state, type }) =>
      state?.replace(/^RUNNING \((\d+)\/\1 .*/, "RUNNING").replace(/ tasks RUNNING/, "") ?? type,
    describe: ({ name, className }) => ({
      facts: [["Class", className]],
      statements: [`DESCRIBE CONNECTOR ${quoted(name)};`],
    }),
  },
  {
    title: "Streams of ksqlDB",
    hidesIfEmpty: true,
    part: catalogue.streams,
    ...source(catalogue, false),
  },
  {
    title: "Queries of ksqlDB",
    hidesIfEmpty: true,
    part: catalogue.queries,
    about: ({ state }) => state,
    describe: ({ id, state, owner, sinks, queryString, reason }) => ({
      facts: [
        ["Writes to", sinks.join(", ")],
        ["Owner", owner],
        ["Error", reason],
        ["Statement", queryString],
      ],
      statements: [
        `EXPLAIN ${id};`,
        state === "PAUSED" ? `RESUME ${id};` : `PAUSE ${id};`,
        `TERMINATE ${id};`,
      ],
    }),
  },
];

/** `offer` is called with a statement that somebody has chosen, and `queryTopic` with a topic. */
export function catalogueView(catalogue, offer, queryTopic) {
  const filter = element("input", {
    type: "search",
    placeholder: "Filter",
    "aria-label": "Filter the catalogue",
  });
  const sections = kinds(catalogue, queryTopic).map((kind) => section(kind, filter, offer));
  // On a narrow screen it would make the page long.
  const open = matchMedia("(width >= 48rem)").matches;
  const details = element(
    "details",
    { open },
    element("summary", {}, "Catalogue"),
    filter,
    ...sections,
  );
  return element("section", { id: "catalogue", "aria-label": "Catalogue" }, details);
}

function section({ title, part, about, describe, hidesIfEmpty = false }, filter, offer) {
  const count = element("small");
  const list = element("ul");
  const note = element("p", { class: "note" });
  const main = element("section", {}, element("h2", {}, title, " ", count), list, note);
  let entries = new Map();

  /** An entry that has not changed stays as it is, and one that has stays open. */
  const renewed = (old, item) => {
    const json = JSON.stringify(item);
    if (old?.json === json) return old;
    const isOpen = old?.node.firstChild.open ?? false;
    return { json, node: entry(item, about(item), describe, offer, isOpen) };
  };
  const draw = () => {
    const { items, problem } = part.value;
    const wanted = filter.value.trim().toLowerCase();
    const found = items.filter(({ name }) => name.toLowerCase().includes(wanted));
    const shown = found.slice(0, MOST);
    const old = entries;
    entries = new Map(shown.map((item) => [item.name, renewed(old.get(item.name), item)]));
    const nodes = Array.from(entries.values(), ({ node }) => node);
    arrange(list, nodes);
    main.hidden = hidesIfEmpty && items.length === 0;
    count.textContent = items.length;
    const more = found.length - shown.length;
    note.textContent = problem || (more > 0 ? `${more} more. Filter to find them.` : "");
  };
  part.watch(draw);
  filter.addEventListener("input", draw);
  return main;
}

function entry(item, about, describe, offer, isOpen) {
  const body = element("div", { class: "described" });
  const open = async () => {
    if (!details.open) return;
    try {
      body.replaceChildren(...descriptionView(await describe(item), offer));
    } catch (error) {
      body.replaceChildren(element("p", { class: "note", role: "alert" }, error.message));
    }
  };
  const details = element(
    "details",
    { open: isOpen, ontoggle: open },
    element(
      "summary",
      {},
      element("span", {}, item.name),
      element("small", { "data-about": about }, about),
    ),
    body,
  );
  return element("li", {}, details);
}

function descriptionView({ columns = [], facts = [], query, statements }, offer) {
  const parts = [];
  if (columns.length > 0) {
    const row = ([name, type, role]) =>
      element(
        "tr",
        {},
        element("th", { scope: "row" }, name),
        element("td", {}, role ? `${type} ${role}` : type),
      );
    parts.push(element("table", { "aria-label": "Columns" }, ...columns.map(row)));
  }
  const told = facts.filter(([, value]) => value);
  parts.push(
    element(
      "dl",
      {},
      ...told.flatMap(([name, value]) => [element("dt", {}, name), element("dd", {}, value)]),
    ),
  );
  if (query) parts.push(element("button", { type: "button", onclick: query }, "Query this topic"));
  for (const statement of statements) {
    const label = { title: "Write this into the editor", onclick: () => offer(statement) };
    parts.push(element("button", { class: "offer", type: "button", ...label }, statement));
  }
  return parts;
}
