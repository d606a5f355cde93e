/** The settings of a topic or a broker, with those that were changed first. */
/** @import { Config, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { send } from "../api.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { checkbox, field, input } from "../ui/form.js";
import { UNKNOWN, settingFromWords, settingInWords } from "../ui/format.js";
import { action, badge, callout, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";

const OF_TOPIC = "DYNAMIC_TOPIC_CONFIG";

/** What people look for most often comes right after what was changed. */
const COMMON = [
  "cleanup.policy",
  "max.message.bytes",
  "min.insync.replicas",
  "retention.bytes",
  "retention.ms",
];

/** @type {Record<string, string>} */
const SOURCES = {
  [OF_TOPIC]: "This topic",
  DYNAMIC_BROKER_CONFIG: "Broker",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "Cluster",
  STATIC_BROKER_CONFIG: "Broker's file",
};

/** @param {Visit} visit @param {string} path @param {string} [topic] Only the settings of a topic can be edited. */
export function configsView({ signal, query }, path, topic) {
  /** @type {Column<Config>[]} */
  const columns = [
    {
      title: "Setting",
      value: ({ name }) => name,
      cell: ({ name }) => h("span", { class: "name" }, name),
    },
    { title: "Value", value: ({ value }) => value, cell: valueView },
    {
      title: "Set by",
      value: ({ source }) => SOURCES[source] ?? "Default",
      cell: ({ source }) =>
        SOURCES[source]
          ? badge(SOURCES[source], source === OF_TOPIC ? "good" : "plain")
          : h("span", { class: "quiet" }, "Default"),
      kind: "minor",
    },
  ];
  if (topic !== undefined) {
    const cell = (/** @type {Config} */ config) =>
      !config.isReadOnly &&
      action("Edit", () => edit(topic, path, config), { "aria-label": `Edit ${config.name}` });
    columns.push({ title: "Actions", cell, kind: "buttons" });
  }
  const table = new Table({ label: "Settings", columns, key: ({ name }) => name });
  const rank = (/** @type {Config} */ { name, source }) =>
    source === OF_TOPIC
      ? 0
      : topic !== undefined && COMMON.includes(name)
        ? 1
        : SOURCES[source]
          ? 2
          : 3;
  const draw = (/** @type {{ configs: Config[] }} */ { configs }) =>
    table.update(configs.toSorted((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name)));
  const bar = h("div", { class: "bar" }, table.filterField("Filter settings", query));
  return live(signal, path, draw, h("div", { class: "card" }, bar, table.element), 15_000);
}

/** @param {Config} config */
function valueView({ name, value, isSensitive }) {
  if (isSensitive) return h("span", { class: "quiet" }, "Hidden");
  const inWords = settingInWords(name, value);
  return inWords
    ? [inWords, " ", h("small", { class: "minor" }, value)]
    : h("span", { class: "wraps" }, value || UNKNOWN);
}

/** @param {string} topic @param {string} path @param {Config} config */
function edit(topic, path, { name, value, source, inherited, documentation }) {
  const describe = (/** @type {string | null} */ text) =>
    settingInWords(name, text) || text || "empty";
  const change = h("span");
  const entered = () => settingFromWords(name, control.value);
  const example = {
    ms: " You can also write 12 h or 7 days.",
    bytes: " You can also write 10 MiB.",
  }[name.split(".").at(-1) ?? ""];
  const update = () => {
    control.disabled = useDefault.control.checked;
    fill(
      change,
      `From ${describe(value)} to ${useDefault.control.checked ? "the default" : describe(entered())}.`,
      example,
    );
  };
  const control = input({ value, oninput: update });
  const useDefault = checkbox(
    inherited === null ? "Use the default" : `Use the default: ${describe(inherited)}`,
    {
      oninput: update,
    },
  );
  update();
  ask({
    title: `Edit ${name}`,
    body: [
      documentation &&
        h(
          "p",
          { class: "quiet" },
          withCode(documentation.replace(/<\/?code>/g, "`").replace(/<\/?[a-z][^>]*>/g, " ")),
        ),
      field("Value", control, change),
      source === OF_TOPIC && useDefault.element,
      /^(retention\.|cleanup\.policy)/.test(name) &&
        callout("warning", "Records that the new value does not keep are deleted soon after."),
    ],
    confirm: "Save",
    command: () =>
      useDefault.control.checked
        ? ["config", "unset", "topic", topic, name]
        : ["config", "set", "topic", topic, `${name}=${entered()}`],
    run: async () => {
      await send("POST", path, { [name]: useDefault.control.checked ? null : entered() });
      return `${name} was changed.`;
    },
  });
}
