/**
 * The latest rows of a query.
 *
 * They stay the lines of JSON that the server sent. Only those that are drawn are read, so thousands a second cost little.
 */
const MOST_ROWS = 100_000;
const MOST_LETTERS = 50_000_000;

export class Rows {
  /** How many rows have come, with those that are forgotten. */
  total = 0;
  #lines = [];
  /** Place of the first line that is kept. Those before it are cut off now and then, all at once. */
  #first = 0;
  #letters = 0;

  get length() {
    return this.#lines.length - this.#first;
  }

  at(place) {
    return this.#lines[this.#first + place];
  }

  /** Whether it can take the line without forgetting another. @param {string} line */
  hasRoomFor(line) {
    const fits = this.length < MOST_ROWS && this.#letters + line.length <= MOST_LETTERS;
    return fits || this.length === 0;
  }

  add(line) {
    this.total++;
    this.#lines.push(line);
    this.#letters += line.length;
    while (this.length > MOST_ROWS || (this.#letters > MOST_LETTERS && this.length > 1))
      this.#forget();
  }

  clear() {
    this.#lines = [];
    this.total = this.#first = this.#letters = 0;
  }

  #forget() {
    this.#letters -= this.#lines[this.#first].length;
    this.#lines[this.#first++] = undefined;
    if (this.#first > MOST_ROWS / 4) {
      this.#lines.splice(0, this.#first);
      this.#first = 0;
    }
  }
}

/**
 * Cuts a row such as `[1,"a",{"b":[2]}]` into the JSON of its cells.
 *
 * JavaScript's own numbers would lose digits of a BIGINT or DECIMAL, so nobody makes numbers of them.
 */
export function cells(line) {
  const found = [];
  let [depth, start, isText] = [0, 1, false];
  for (let at = 1; at < line.length; at++) {
    const letter = line[at];
    if (isText) {
      if (letter === "\\") at++;
      else if (letter === '"') isText = false;
    } else if (letter === '"') {
      isText = true;
    } else if (letter === "[" || letter === "{") {
      depth++;
    } else if (depth > 0) {
      if (letter === "]" || letter === "}") depth--;
    } else if (letter === "," || letter === "]") {
      found.push(line.slice(start, at).trim());
      start = at + 1;
    }
  }
  return found;
}

/** Columns that ksqlDB adds: milliseconds since 1970. */
const INSTANTS = new Set(["ROWTIME", "WINDOWSTART", "WINDOWEND"]);
const NUMBERS = /^(INTEGER|BIGINT|DOUBLE|DECIMAL)/;

export function isInstant({ name, type }) {
  return type === "BIGINT" && INSTANTS.has(name);
}

export function isNumber(column) {
  return NUMBERS.test(column.type) && !isInstant(column);
}

const JSON_NUMBER = /^-?\d+(\.\d+)?(e[+-]?\d+)?$/i;

/**
 * Returns the line for values as psql prints them. Its numbers have exactly the digits that came.
 * @param {(string | null)[]} texts @param {{ name: string, type: string }[]} columns
 */
export function lineOfTexts(texts, columns) {
  const json = texts.map((text, index) =>
    isNumber(columns[index]) && JSON_NUMBER.test(text ?? "") ? text : JSON.stringify(text),
  );
  return `[${json.join(",")}]`;
}

/** Returns the kind of a cell and the text that a person reads there. */
export function readable(json, column) {
  if (json === undefined || json === "null") return { kind: "null", text: "null" };
  if (isInstant(column)) return { kind: "time", text: instant(json) };
  if (json.startsWith('"')) {
    const text = JSON.parse(json);
    return column.type === "TIMESTAMP"
      ? { kind: "time", text: text.replace("T", " ") }
      : { kind: "text", text };
  }
  // JDBC sources pad a `numeric` that declares no scale to 127 places.
  if (/\.\d{127}$/.test(json)) return { kind: "number", text: json.replace(/\.?0+$/, "") };
  return { kind: isNumber(column) ? "number" : "json", text: json };
}

function instant(json) {
  const date = new Date(Number(json));
  return Number.isNaN(date.getTime()) ? json : date.toISOString().slice(0, -1).replace("T", " ");
}
