/** One subject: its versions, and what has changed between them. */
/** @import { SchemaVersion, Visit } from "../types.js" */
import { Failure, changes, get, send, url } from "../api.js";
import { address, go, remember } from "../router.js";
import { ask, copy } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, select } from "../ui/form.js";
import { counted, words } from "../ui/format.js";
import { pretty } from "../ui/json.js";
import { action, button, codeBlock, figures, link, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { colouredLine } from "../ui/tree.js";
import { diff } from "./diff.js";
import { formatName, registerSchema } from "./register.js";

/** @typedef {{ versions: number[], latest: SchemaVersion, shown: SchemaVersion, base: SchemaVersion | null, level: string }} Subject */

/** @type {[string, string][]} */
const LEVELS = [
  ["BACKWARD", "Backward: a new schema reads data of the last one"],
  ["BACKWARD_TRANSITIVE", "Backward transitive: it reads data of all earlier ones"],
  ["FORWARD", "Forward: the last schema reads data of a new one"],
  ["FORWARD_TRANSITIVE", "Forward transitive: all earlier ones read its data"],
  ["FULL", "Full: backward and forward"],
  ["FULL_TRANSITIVE", "Full transitive: both, with all earlier ones"],
  ["NONE", "None: any change is allowed"],
];
/** Longer schemas are shown without colours. */
const MAX_COLOURED = 100_000;

/** @param {Visit} visit */
export function subjectView({ names: [subject], query, signal }) {
  const path = url`registry/subjects/${subject}`;
  const chosen = { version: query.get("version") ?? "", compare: query.get("compare") ?? "" };
  const onchange = () => {
    remember(Object.assign(chosen, { version: version.value, compare: compare.value }));
    changes.dispatchEvent(new Event("change"));
  };
  const [version, compare] = [select([], null, { onchange }), select([], null, { onchange })];
  const [numbers, text] = [figures(), h("div", { class: "card-body" })];
  /** @type {Subject | undefined} */
  let current;

  const load = async () => {
    const one = (/** @type {string} */ number) =>
      get(`${path}/versions/${encodeURIComponent(number)}`, signal);
    const global = (/** @type {unknown} */ error) =>
      error instanceof Failure && error.status === 404
        ? get("registry/config", signal)
        : Promise.reject(error);
    const [versions, latest, shown, base, config] = await Promise.all([
      get(`${path}/versions`, signal),
      one("latest"),
      chosen.version ? one(chosen.version) : null,
      chosen.compare ? one(chosen.compare) : null,
      get(url`registry/config/${subject}?defaultToGlobal=true`, signal).catch(global),
    ]);
    return {
      versions,
      latest,
      shown: shown ?? latest,
      base,
      level: config.compatibilityLevel ?? "BACKWARD",
    };
  };
  const draw = (/** @type {Subject} */ loaded) => {
    const { versions, shown, base, level } = (current = loaded);
    numbers.update([
      ["Format", formatName(shown)],
      ["Version", `${shown.version} of ${loaded.latest.version}`],
      ["Schema id", String(shown.id)],
      ["Compatibility", words(level)],
    ]);
    const options = (/** @type {string} */ first, /** @type {string} */ value) => [
      h("option", { value: "" }, first),
      ...versions
        .toReversed()
        .map((number) =>
          h("option", { value: number, selected: String(number) === value }, `Version ${number}`),
        ),
    ];
    fill(version, options("Latest", chosen.version));
    fill(compare, options("Nothing", chosen.compare));
    const references = (shown.references ?? []).map((it) =>
      link(
        ["schemas", it.subject],
        { version: it.version },
        `${it.subject}, version ${it.version}`,
      ),
    );
    fill(
      text,
      references.length > 0 && h("div", { class: "chips" }, "References", references),
      base ? diffView(base, shown) : schemaView(shown),
    );
  };
  const topic = /^(.+)-(key|value)$/.exec(subject)?.[1];
  const actions = [
    topic && h("a", { class: "button", href: address(["topics", topic]) }, "Show topic"),
    action("Compatibility", () => current && changeLevel(subject, current.level)),
    action("Delete", () => current && deleteSubject(subject, current.versions), {
      class: "danger",
    }),
    action("New version", () => current && registerSchema(current.latest), {
      class: "main",
      icon: "plus",
    }),
  ];
  const controls = h(
    "div",
    { class: "controls" },
    field("Show", version),
    field("Compare with", compare),
    h("span", { class: "grow" }),
    button("Copy", () => current && copy(pretty(current.shown.schema))),
  );
  return page(
    [subject, ["Schemas", "schemas"]],
    actions,
    live(
      signal,
      load,
      draw,
      [numbers.element, h("div", { class: "card schema" }, controls, h("div", {}, text))],
      15_000,
    ),
  );
}

/** @param {SchemaVersion} version */
function schemaView({ schema, schemaType }) {
  const text = pretty(schema);
  return codeBlock(
    "Schema",
    schemaType === "PROTOBUF" || text.length > MAX_COLOURED ? text : colouredLine(text),
  );
}

/** @param {SchemaVersion} base @param {SchemaVersion} shown */
function diffView(base, shown) {
  const lines = diff(pretty(base.schema), pretty(shown.schema));
  const amount = (/** @type {string} */ wanted) =>
    counted(lines.filter(([sign]) => sign === wanted).length, "line");
  const block = codeBlock(
    "Differences",
    lines.map(([sign, line]) =>
      h(sign === "+" ? "ins" : sign === "-" ? "del" : "span", {}, `${sign} ${line}`),
    ),
  );
  block.classList.add("diff");
  return [
    h(
      "p",
      {},
      `From version ${base.version} to ${shown.version}: ${amount("+")} added, ${amount("-")} removed.`,
    ),
    block,
  ];
}

/** @param {string} subject @param {string} level */
function changeLevel(subject, level) {
  const choice = select(LEVELS, level);
  ask({
    title: `Compatibility of ${subject}`,
    body: field(
      "Level",
      choice,
      "The registry refuses a new version that does not meet it. Existing versions stay.",
    ),
    confirm: "Save",
    run: async () => {
      await send("PUT", url`registry/config/${subject}`, { compatibility: choice.value });
      return `The compatibility is ${words(choice.value).toLowerCase()} now.`;
    },
  });
}

/** @param {string} subject @param {number[]} versions */
function deleteSubject(subject, versions) {
  ask({
    title: `Delete ${subject}`,
    body: h(
      "p",
      {},
      `This deletes the subject with ${counted(versions.length, "version")}. Records stay readable, because the schemas keep their ids. The next schema is not checked against them.`,
    ),
    confirm: "Delete subject",
    isDestructive: true,
    run: async () => {
      await send("DELETE", url`registry/subjects/${subject}`);
      go(address(["schemas"]));
      return `Subject ${subject} was deleted.`;
    },
  });
}
