/** The form of a connector's settings. It is made from the definitions of the plugin, and the worker validates it. */
/** @import { Definition, Preview, Validation } from "../types.js" */
import { Failure, explain, send, setup, url } from "../api.js";
import { address, go } from "../router.js";
import { announce } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, input, select, textArea } from "../ui/form.js";
import { pairs } from "../ui/format.js";
import { action, callout, card, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { whileBusy } from "../ui/running.js";
import { Table } from "../ui/table.js";
import { colouredLine } from "../ui/tree.js";
import { pathOf } from "./connect.js";
import { databaseChoice } from "./database.js";
import { formatChoice } from "./format.js";

/** Kafka Connect leaves these out of a plugin's definitions. @type {Definition[]} */
const COMMON = [
  {
    name: "name",
    type: "STRING",
    required: true,
    default_value: null,
    importance: "HIGH",
    documentation: "Unique name of the connector.",
  },
  {
    name: "tasks.max",
    type: "INT",
    required: false,
    default_value: "1",
    importance: "HIGH",
    documentation: "Maximum number of tasks.",
  },
];

/** @param {Definition} definition @param {string | undefined} value */
function setting({ name, type, required, default_value, documentation }, value) {
  const isChoice = type === "BOOLEAN" && ["true", "false", undefined].includes(value);
  const control = isChoice
    ? select(
        [
          ["", default_value ? `Default: ${default_value}` : "Default"],
          ["true", "true"],
          ["false", "false"],
        ],
        value,
      )
    : value?.includes("\n")
      ? textArea(value)
      : input({
          value,
          placeholder: type === "PASSWORD" ? null : default_value,
          ...(type === "PASSWORD" &&
            !/^\$\{[^}]*\}$/.test(value ?? "") && {
              type: "password",
              autocomplete: "new-password",
            }),
        });
  const mistake = h("span", { class: "mistake below" });
  const element = field(required ? `${name} (required)` : name, control, [
    mistake,
    withCode(documentation ?? ""),
  ]);
  return { name, control, mistake, element };
}

/** @param {string} cluster @param {Record<string, string>} config @param {boolean} isNew @param {AbortSignal} signal */
export function connectorForm(cluster, config, isNew, signal) {
  const holder = h("div", { class: "stack" });
  const plugin = url`connect/${cluster}/connector-plugins/${config["connector.class"]}/config`;
  const draw = (/** @type {Definition[]} */ definitions) =>
    holder.hasChildNodes() || fill(holder, form(cluster, plugin, definitions, config, isNew));
  return live(signal, plugin, draw, holder, 3_600_000);
}

/** @param {string} cluster @param {string} plugin @param {Definition[]} own @param {Record<string, string>} config @param {boolean} isNew */
function form(cluster, plugin, own, config, isNew) {
  const fixed = ["connector.class", ...(isNew ? [] : ["name"])];
  const definitions = [COMMON[0], ...own, COMMON[1]].filter(
    ({ name }, index, all) =>
      !fixed.includes(name) && all.findIndex((it) => it.name === name) === index,
  );
  const isFirst = (/** @type {Definition} */ it) =>
    it.required || it.importance === "HIGH" || it.name in config;
  const [first, others] = [true, false].map((wanted) =>
    definitions.filter((it) => isFirst(it) === wanted).map((it) => setting(it, config[it.name])),
  );
  const settings = [...first, ...others];
  const undefinedSettings = Object.entries(config).filter(
    ([name]) => !fixed.includes(name) && !settings.some((it) => it.name === name),
  );
  // A value that is no plain line gets a field of its own.
  for (const [name, value] of undefinedSettings.filter(([, value]) => /\n|^\s|\s$/.test(value))) {
    const extra = setting({ ...COMMON[1], name, default_value: null, documentation: null }, value);
    [first, settings].forEach((list) => list.push(extra));
  }
  const lines = undefinedSettings.filter(([name]) => !settings.some((it) => it.name === name));
  const extra = textArea(lines.map((pair) => pair.join("=")).join("\n"), {
    placeholder: "transforms.route.type=org.apache.kafka.connect.transforms.RegexRouter",
  });
  const extraMistake = h("span", { class: "mistake below" });
  const more = h(
    "details",
    { class: "fold" },
    h("summary", {}, `${others.length} more settings`),
    h(
      "div",
      { class: "settings" },
      others.map((it) => it.element),
    ),
  );
  const [verdict, preview] = [h("div"), h("div", { class: "stack" })];

  /** @param {string} name @param {string} value */
  const set = (name, value) => {
    const own = settings.find((it) => it.name === name);
    if (own) own.control.value = value;
    const kept = extra.value.split("\n").filter((line) => line.split("=")[0].trim() !== name);
    extra.value = [...kept, !own && value && `${name}=${value}`].filter(Boolean).join("\n");
  };
  // Mirrors copy bytes.
  const asksForFormat =
    isNew && !config["value.converter"] && !config["connector.class"].includes("Mirror");
  const values = () => {
    // An empty value that the connector already has is not its default.
    const given = settings.filter(
      ({ name, control }) => control.value !== "" || config[name] === "",
    );
    return Object.fromEntries([
      ...fixed.map((name) => [name, config[name]]),
      ...given.map(({ name, control }) => [name, control.value]),
      ...pairs(extra.value),
    ]);
  };
  /** Marks each mistake at its field, and fails if there is one. */
  const validate = async () => {
    /** @type {Validation} */
    const { configs } = await send("PUT", `${plugin}/validate`, values());
    const mistakes = new Map(
      configs.flatMap(({ value }) =>
        value?.errors.length ? [[value.name, value.errors.map(explain).join(" ")]] : [],
      ),
    );
    for (const { name, control, mistake } of settings) {
      fill(mistake, withCode(mistakes.get(name) ?? ""));
      control.ariaInvalid = String(mistakes.has(name));
    }
    // Those of transformations and converters have no field of their own.
    const rest = [...mistakes].filter(([name]) => !settings.some((it) => it.name === name));
    fill(extraMistake, withCode(rest.map(([name, text]) => `\`${name}\`: ${text}`).join(" ")));
    extra.ariaInvalid = String(rest.length > 0);
    if (rest.length > 0) extra.focus();

    more.open ||= others.some(({ name }) => mistakes.has(name));
    settings.find(({ name }) => mistakes.has(name))?.control.focus();
    const listed = Array.from(mistakes, ([name, text]) =>
      settings.some((it) => it.name === name) ? `\`${name}\`` : `\`${name}\` (${text})`,
    );
    if (listed.length > 0) throw new Error(`correct these settings: ${listed.join(", ")}`);
  };
  const showPreview = async () => {
    await validate();
    const missing = (/** @type {unknown} */ error) =>
      Promise.reject(
        error instanceof Failure && error.status === 404
          ? new Error("only Mainstem's workers can preview records")
          : error,
      );
    fill(
      preview,
      previewView(await send("PUT", `${plugin}/preview`, values()).catch(missing)),
    ).scrollIntoView({
      block: "nearest",
    });
  };
  const save = async () => {
    await validate();
    const { name } = values();
    if (isNew) await send("POST", url`connect/${cluster}/connectors`, { name, config: values() });
    else await send("PUT", `${pathOf(cluster, config.name)}/config`, values());
    go(address(["connectors", cluster, name]));
    announce(`Connector ${name} was ${isNew ? "created" : "changed"}.`);
  };
  /** @param {string} label @param {() => Promise<unknown>} run */
  const step = (label, run, kind = "") => {
    const onclick = (/** @type {MouseEvent} */ { currentTarget }) => {
      fill(preview);
      whileBusy(/** @type {HTMLElement} */ (currentTarget), verdict, run);
    };
    return action(label, onclick, { class: kind });
  };
  if (setup.isReadOnly)
    [extra, ...settings.map(({ control }) => control)].forEach(
      (control) => (control.disabled = true),
    );
  const body = h(
    "div",
    { class: "card-body" },
    isNew && databaseChoice(cluster, config["connector.class"], set),
    h(
      "div",
      { class: "settings" },
      first.map((it) => it.element),
      asksForFormat && formatChoice(set),
    ),
    others.length > 0 && more,
    field("Other settings", extra, [
      extraMistake,
      "Those of converters and transformations, one name=value on each line.",
    ]),
    verdict,
    h(
      "div",
      { class: "actions" },
      step(isNew ? "Create connector" : "Save and restart", save, "main"),
      step("Validate", () =>
        validate().then(() => fill(verdict, callout("good", "The settings are valid."))),
      ),
      !setup.refusesUnmasked && step("Preview records", showPreview),
    ),
  );
  return [h("div", { class: "card" }, body), preview];
}

/** @param {Preview} preview */
function previewView({ records, warnings }) {
  const text = (/** @type {string | null} */ value) =>
    h(
      "span",
      { class: "mono wraps" },
      value === null
        ? "null"
        : /^[[{]/.test(value)
          ? colouredLine(value.slice(0, 1000))
          : value.slice(0, 1000),
    );
  /** @type {Table<Preview["records"][0] & { index: number }>} */
  const table = new Table({
    label: "Preview",
    columns: [
      { title: "Topic", cell: ({ topic }) => topic, kind: "minor" },
      { title: "Key", cell: ({ key }) => text(key) },
      { title: "Value", cell: ({ value }) => text(value) },
    ],
    key: ({ index }) => index,
    empty: h("p", { class: "none" }, "The connector has no records to move now."),
  });
  table.update(records.map((record, index) => ({ ...record, index })));
  return [
    ...warnings.map((warning) => callout("warning", withCode(explain(warning)))),
    card("Preview", h("span", { class: "quiet" }, "Nothing was written."), table.element),
  ];
}
