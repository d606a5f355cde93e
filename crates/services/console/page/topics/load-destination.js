/** Asks what a file does to earlier files: a correction replaces the rows of one, and the next month adds its own. */
/** @import { RelationEntry } from "../types.js" */
/** @import { Plan } from "./load.js" */
import { Failure, get } from "../api.js";
import { select as runQuery } from "../relations/rows.js";
import { fill, h } from "../ui/dom.js";
import { field, select } from "../ui/form.js";
import { counted } from "../ui/format.js";
import { callout } from "../ui/layout.js";

/** @typedef {{ name: string, files: { name: string, rows: number }[] | null }} Table `files` is null if they may not be read. */
/** @typedef {{ label: string, options: [string, string][] }} Choice The options are those of `mainstem load`. */

const MAX_SIMILAR_TABLES = 3;
const MAX_FILES = 30;
const QUERY_TIMEOUT = 60_000;

export class Destination {
  element = h("div", { class: "stack", hidden: true });
  /** Whether the rows go into a table that exists. */
  #hasTable = false;
  /** @type {Choice[]} */
  #choices = [];
  /** @type {Choice | undefined} */
  #chosen;
  #onchange;

  /** @param {() => void} onchange */
  constructor(onchange) {
    this.#onchange = onchange;
  }

  get options() {
    return this.#chosen?.options ?? [];
  }

  get awaitsChoice() {
    return this.#choices.length > 0 && !this.#chosen;
  }

  get isExistingTable() {
    return this.#hasTable || this.options.some(([option]) => option === "name");
  }

  reset() {
    this.#hasTable = false;
    this.#choices = [];
    this.#chosen = undefined;
    this.element.hidden = true;
    fill(this.element);
  }

  /** Looks for earlier files, unless the person has chosen already. @param {Plan} plan @param {Map<string, string>} options */
  async update(plan, options) {
    if (this.#chosen) return;
    if (!plan.isTable) return this.reset();

    const tables = await tablesOf(options.get("schema") ?? "public");
    const named = tables.find((table) => shortName(table) === plan.name);
    // Whoever has typed a new name wants a new table.
    const similar = options.has("name") ? [] : tables.filter((it) => hasSameColumns(it, plan));
    const candidates = named ? [named] : similar.slice(0, MAX_SIMILAR_TABLES);
    const found = await Promise.all(candidates.map(withFiles));
    if (this.#chosen) return;

    this.reset();
    this.#hasTable = named !== undefined;
    const loaded = found.filter(({ files }) => files?.length !== 0);
    if (loaded.length === 0) return;

    this.element.hidden = false;
    const own = named && loaded[0].files?.find(({ name }) => name === plan.file);
    if (own) {
      const rows = counted(own.rows, "row");
      const text = `This replaces the ${rows} that ${plan.name} has from ${own.name}.`;
      fill(this.element, callout("plain", text));
    } else if (named) {
      this.#ask(`The table ${plan.name} has rows from another file.`, choicesFor(loaded[0]));
    } else {
      const names = loaded.map(({ name }) => name).join(", ");
      const create = { label: `Create the table ${plan.name}`, options: [] };
      this.#ask(`This file has the same columns as ${names}.`, [
        ...loaded.flatMap(choicesFor),
        create,
      ]);
    }
  }

  /** @param {string} reason @param {Choice[]} choices */
  #ask(reason, choices) {
    this.#choices = choices;
    const onchange = () => {
      this.#chosen = choices[control.selectedIndex - 1];
      this.#onchange();
    };
    /** @type {[string, string][]} */
    const labels = choices.map(({ label }) => [label, label]);
    /** @type {HTMLSelectElement} */
    const control = select([["", "Choose"], ...labels], "", { required: true, onchange });
    fill(this.element, callout("warning", reason), field("Replace or add", control));
  }
}

/** @param {Table} table @returns {Choice[]} */
function choicesFor({ name, files }) {
  /** @type {Choice[]} */
  const replacements = (files ?? []).slice(0, MAX_FILES).map((file) => ({
    label: `Replace the ${counted(file.rows, "row")} of ${file.name} in ${name}`,
    options: [
      ["name", name],
      ["as", file.name],
      ["deletions", "allow"],
    ],
  }));
  return [...replacements, { label: `Add its rows to ${name}`, options: [["name", name]] }];
}

/** @param {string} schema */
async function tablesOf(schema) {
  /** @type {{ relations: RelationEntry[] }} */
  const { relations } = await get("sql/relations");
  return relations.filter((it) => it.isWritable && unquoted(it.name).startsWith(`${schema}.`));
}

/** @param {string} name */
function unquoted(name) {
  return name.replaceAll('"', "");
}

/** @param {RelationEntry} table */
function shortName({ name }) {
  return unquoted(name).replace(/^[^.]*\./, "");
}

/** @param {RelationEntry} table @param {Plan} plan */
function hasSameColumns(table, plan) {
  const namesOf = (/** @type {{ columns: { name: string }[] }} */ { columns }) =>
    JSON.stringify(columns.map(({ name }) => unquoted(name)).sort());
  return namesOf(table) === namesOf(plan);
}

/** @param {RelationEntry} table @returns {Promise<Table>} */
async function withFiles(table) {
  const name = shortName(table);
  const query = `SELECT _file, count(*) FROM ${table.name} WHERE _file IS NOT NULL GROUP BY 1 ORDER BY 1 DESC;`;
  try {
    const { rows, error } = await runQuery(query, AbortSignal.timeout(QUERY_TIMEOUT));
    // A table gets that column with its first file.
    if (error && !error.includes('"_file" does not exist')) return { name, files: null };
    return { name, files: rows.map(([file, count]) => ({ name: file, rows: Number(count) })) };
  } catch (error) {
    if (error instanceof Failure && error.status === 403) return { name, files: null };
    throw error;
  }
}
