/** Turns the rows of a result into the points of a chart. It draws nothing. */
import { cells, isInstant, isNumber, readable } from "./rows.js";

/** @typedef {{ name: string, type: string }} Column */
/** @typedef {{ kind: string, x: number, y: number, by: number, title?: string }} Choice The numbers are columns, or -1 for none. */

const MAX_SERIES = 8;
const MAX_POINTS = { line: 20_000, bars: 60, figure: 12 };
/** Bars along a time need no label each. */
const MAX_TIMED_BARS = 1500;

/** @param {Column} column */
export const isTime = (column) => isInstant(column) || ["TIMESTAMP", "DATE"].includes(column.type);

/** Returns the columns that a person most likely wants to see. @param {Column[]} columns @returns {Choice} */
export function likelyChoice(columns) {
  const y = columns.findLastIndex(isNumber);
  const time = columns.findIndex(isTime);
  const text = columns.findIndex(({ type }) => type === "STRING");
  const x =
    [time, text, columns.findIndex((_, index) => index !== y)].find((index) => index >= 0) ?? -1;
  return { kind: "table", x, y, by: time >= 0 ? text : -1 };
}

/** Returns a title for a result that was given none. @param {Column[]} columns @param {Choice} choice */
export function likelyTitle(columns, { kind, x, y, by }) {
  if (kind === "table") return columns.map(({ name }) => name).join(", ");
  const groups = [x, by].flatMap((index) => columns[index]?.name ?? []).join(" and ");
  return groups ? `${columns[y].name} by ${groups}` : columns[y].name;
}

/** The points of a chart. A later row for the same point replaces the earlier one, as an update of a table does. */
export class Points {
  /** The JSON of each value, by the JSON of its x and the name of its series. @type {Map<string, Map<string, string>>} */
  #values = new Map();
  /** @type {Set<string>} */
  #series = new Set();
  #read = 0;
  #replaced = 0;
  #omitted = 0;

  /** @param {Column[]} columns @param {Choice} choice @param {boolean} isEndless */
  constructor(columns, choice, isEndless) {
    this.columns = columns;
    this.choice = choice;
    this.isEndless = isEndless;
    const x = columns[choice.x];
    this.hasTimes = choice.kind !== "figure" && x !== undefined && isTime(x);
    /** Whether points lie at their value, and not side by side. */
    this.isScaled = this.hasTimes || (choice.kind === "line" && (!x || isNumber(x)));
    this.maxPoints =
      this.hasTimes && choice.kind === "bars" ? MAX_TIMED_BARS : MAX_POINTS[choice.kind];
  }

  /** Takes the rows that are new, and returns whether there were any. @param {import("./rows.js").Rows} rows */
  take(rows) {
    const forgotten = rows.total - rows.length;
    const first = Math.max(this.#read, forgotten);
    this.#omitted += first - this.#read;
    for (let number = first; number < rows.total; number++)
      this.#add(cells(rows.at(number - forgotten)), number);
    this.#read = rows.total;
    return first < rows.total;
  }

  /** @param {string[]} row @param {number} number */
  #add(row, number) {
    const { kind, x, y, by } = this.choice;
    const key = row[x] ?? (kind === "figure" ? '""' : String(number + 1));
    const name = by < 0 ? this.columns[y].name : readable(row[by], this.columns[by]).text;
    const isFull = !this.#values.has(key) && this.#values.size >= this.maxPoints;
    const hasNoPlace = this.isScaled && !Number.isFinite(this.#position(key));
    if (
      hasNoPlace ||
      (isFull && !this.isEndless) ||
      (!this.#series.has(name) && this.#series.size >= MAX_SERIES)
    ) {
      this.#omitted++;
      return;
    }

    if (isFull) {
      const [oldest, values] = this.#values.entries().next().value;
      this.#omitted += values.size;
      this.#values.delete(oldest);
    }
    const point = this.#values.get(key) ?? new Map();
    if (point.has(name)) this.#replaced++;
    this.#values.set(key, point.set(name, row[y]));
    this.#series.add(name);
  }

  /** Times are in UTC. PostgreSQL's dialect has them as psql prints them. @param {string} key */
  #position(key) {
    if (!key.startsWith('"')) return Number(key);
    const text = JSON.parse(key).replace(" ", "T").replace(/\+00$/, "");
    return Date.parse(text.includes("T") ? `${text}Z` : text);
  }

  /** Returns the points in their order. Values stay JSON, so that a figure shows all their digits. */
  snapshot() {
    const points = [...this.#values].map(([key, values], index) => ({
      position: this.isScaled ? this.#position(key) : index,
      label: readable(key, this.columns[this.choice.x] ?? { name: "", type: "" }).text,
      values,
    }));
    return {
      points: points.sort((one, other) => one.position - other.position),
      names: [...this.#series],
    };
  }

  /** Says what the chart leaves out. */
  get caption() {
    const limits = `${this.maxPoints.toLocaleString("en")} points and ${MAX_SERIES} series`;
    const need = this.choice.kind === "bars" ? "a bar needs a time" : "a line needs an x";
    const omitted = `Rows left out: ${this.#omitted.toLocaleString("en")}. This chart has up to ${limits}${this.isScaled ? `, and ${need}` : ""}.`;
    const replaced = this.isEndless
      ? "Each point shows its latest row."
      : "Several rows have the same point, which shows only the last. Add them up with GROUP BY.";
    return [this.#omitted > 0 && omitted, this.#replaced > 0 && replaced].filter(Boolean).join(" ");
  }
}
