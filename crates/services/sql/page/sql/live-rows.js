/**
 * The present rows of a subscription, in the order of its query.
 *
 * Changes wait for the end of their moment, so nobody sees half a transaction. It is read like `Rows`.
 */
/** @import { Column } from "./chart-data.js" */
import { isNumber, lineOfTexts } from "./rows.js";

/** @typedef {{ column: number, descending: boolean, nullsFirst: boolean, isInterval?: boolean }} Order */
/** @typedef {(string | null)[]} Cells Each is the text that psql prints. */

/** Before its cells, a line has the moment, the operation and the key. */
export const CONTROL_COLUMNS = 3;
const MAX_ROWS = 100_000;
const TOO_MANY_ROWS =
  "A live result can have 100,000 rows here. Subscribe to a view with GROUP BY or LIMIT.";
/** As PostgreSQL compares intervals. */
const DAYS = { year: 360, mon: 30, day: 1 };

export class LiveRows {
  /** Grows whenever the rows change. */
  revision = 0;
  #columns;
  #order;
  /** @type {Map<string, Cells>} */
  #rows = new Map();
  /** A deletion has no cells. @type {Map<string, Cells | undefined>} */
  #pending = new Map();
  #isSnapshot = true;
  /** Is made when it is read, because moments can come faster than pictures. @type {Cells[] | undefined} */
  #sorted;

  /** @param {Column[]} columns @param {Order[]} order */
  constructor(columns, order) {
    this.#columns = columns;
    this.#order = order.map((term) => ({ ...term, column: term.column - CONTROL_COLUMNS }));
  }

  get length() {
    return this.#rows.size;
  }

  get total() {
    return this.#rows.size;
  }

  /** Returns a row as JSON. @param {number} place */
  at(place) {
    this.#sorted ??= [...this.#rows.values()].sort((one, other) => this.#compare(one, other));
    const texts = this.#sorted[place];
    return texts && lineOfTexts(texts, this.#columns);
  }

  /** Takes a line of the server. @param {string} line */
  add(line) {
    const [, operation, key, ...cells] = JSON.parse(line);
    if (operation === "commit") this.#commit();
    else this.#pending.set(key, operation === "delete" ? undefined : cells);

    // One moment may delete every row, and add as many.
    if (this.#rows.size > MAX_ROWS || this.#pending.size > 2 * MAX_ROWS)
      throw new RangeError(TOO_MANY_ROWS);
  }

  /** Keeps the rows until the snapshot of a new subscription is complete. */
  expectSnapshot() {
    this.#pending.clear();
    this.#isSnapshot = true;
  }

  clear() {
    this.expectSnapshot();
    this.#commit();
  }

  #commit() {
    if (this.#isSnapshot) this.#rows.clear();
    else if (this.#pending.size === 0) return;

    for (const [key, cells] of this.#pending) {
      if (cells) this.#rows.set(key, cells);
      else this.#rows.delete(key);
    }
    this.#pending.clear();
    this.#isSnapshot = false;
    this.#sorted = undefined;
    this.revision++;
  }

  /** @param {Cells} one @param {Cells} other */
  #compare(one, other) {
    for (const { column, descending, nullsFirst, isInterval } of this.#order) {
      const left = one[column];
      const right = other[column];
      if (left === right) continue;
      if (left === null || right === null) return (left === null) === nullsFirst ? -1 : 1;

      const compare = isNumber(this.#columns[column]) ? compareNumbers : compareTexts;
      const order = isInterval ? secondsOf(left) - secondsOf(right) : compare(left, right);
      if (order !== 0) return descending ? -order : order;
    }
    return 0;
  }
}

/** As in PostgreSQL, NaN is the largest. @param {string} left @param {string} right */
function compareNumbers(left, right) {
  if (left === "NaN" || right === "NaN") return left === "NaN" ? 1 : -1;
  const difference = Number(left) - Number(right);
  if (difference || /[a-z]/i.test(left + right)) return difference || 0;

  // They can differ in digits that a double lacks.
  const scaled = (/** @type {string} */ text) => {
    const [whole, fraction = ""] = text.split(".");
    return BigInt(whole + fraction.padEnd(left.length + right.length, "0"));
  };
  return Number(scaled(left) - scaled(right));
}

/** @param {string} interval Such as `1 mon 2 days -03:00:00.5`. */
function secondsOf(interval) {
  let days = 0;
  for (const [, count, unit] of interval.matchAll(/(-?\d+) (year|mon|day)/g))
    days += Number(count) * DAYS[unit];

  const [, sign, ...clock] = /(-?)(\d+):(\d+):([\d.]+)/.exec(interval) ?? [];
  const seconds = clock.reduce((sum, part) => 60 * sum + Number(part), 0);
  return 86_400 * days + (sign ? -seconds : seconds);
}

/** The server sorts by code points, and `<` by the units of UTF-16. @param {string} left @param {string} right */
function compareTexts(left, right) {
  let at = 0;
  while (at < left.length && left[at] === right[at]) at++;
  return (left.codePointAt(at) ?? -1) - (right.codePointAt(at) ?? -1);
}
