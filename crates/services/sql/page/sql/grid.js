/**
 * Shows the rows of a query while they come.
 *
 * Only the rows on the screen are in the document; an empty row above and one below take the room of the others. However
 * many rows come, they are drawn at most once for each picture that the browser paints.
 */
import { element } from "../elements.js";
import { Watched } from "../watched.js";
import { cells, isInstant, isNumber, readable } from "./rows.js";
import { showRow } from "./row.js";

/** Rows that are drawn above and below the visible ones. */
const MARGIN = 8;
/** Longer texts are cut; the row itself shows them whole. */
const LONGEST = 300;
/** Columns grow with what they have shown, up to this many letters. */
const WIDEST = 40;
const ONE_TEXT = [{ name: "RECORD", type: "", shownType: "" }];

export class Grid {
  #table;
  #columns;
  #widths;
  #cols;
  #body;
  #grid;
  /** Whether the view stays with the newest row. Scrolling up ends that, and the end begins it again. */
  follows = new Watched(false);
  /** Number of the row that the keys have chosen, counted from the first that came. */
  #chosen = -1;
  #forgotten = 0;
  #isDue = false;
  #above = element("tr", { class: "room", "aria-hidden": "true" });
  #below = element("tr", { class: "room", "aria-hidden": "true" });
  #drawn = [];

  constructor(table) {
    this.#table = table;
    this.follows.value = table.isEndless;
    this.#columns = table.columns.length > 0 ? table.columns : ONE_TEXT;
    this.#widths = this.#columns.map(({ name, shownType }) =>
      Math.max(name.length, shownType.length, 4),
    );
    const heading = (column) => {
      const { name, shownType } = column;
      const about = isInstant(column) ? `${shownType}, shown as a time in UTC` : shownType;
      const attributes = { scope: "col", title: about, class: isNumber(column) ? "number" : "" };
      return element("th", attributes, name, element("small", {}, shownType));
    };
    this.#cols = this.#columns.map(() => element("col"));
    this.#body = element("tbody", {}, this.#above, this.#below);
    this.#grid = element(
      "table",
      {
        role: "grid",
        tabindex: "0",
        "aria-label": "Rows. Arrow keys choose one, Enter shows it whole.",
        onkeydown: (event) => this.#key(event),
        onclick: (event) => this.#click(event),
      },
      element("colgroup", {}, ...this.#cols),
      element("thead", {}, element("tr", { "aria-rowindex": "1" }, ...this.#columns.map(heading))),
      this.#body,
    );
    this.main = element("div", { class: "grid", onscroll: () => this.#scrolled() }, this.#grid);
    new ResizeObserver(() => this.draw()).observe(this.main);
  }

  /** Shows the newest rows from now on. While many come, nobody can scroll fast enough. */
  follow() {
    this.follows.value = true;
    this.draw();
  }

  /** Draws before the next picture. */
  draw() {
    if (this.#isDue) return;
    this.#isDue = true;
    requestAnimationFrame(() => {
      this.#isDue = false;
      this.#draw();
    });
  }

  get #rowHeight() {
    return parseFloat(getComputedStyle(this.#grid).getPropertyValue("--row-height"));
  }

  #draw() {
    const { rows } = this.#table;
    const height = this.#rowHeight;
    const forgotten = rows.total - rows.length;
    // Rows that were forgotten have left the top. What is being read stays where it is.
    const moved = Math.max(0, forgotten - this.#forgotten) * height;
    this.#forgotten = forgotten;
    const visible = this.main.clientHeight - this.#body.offsetTop;
    const end = Math.max(0, rows.length * height - visible);
    const top = this.follows.value ? end : Math.min(end, Math.max(0, this.main.scrollTop - moved));
    const first = Math.max(0, Math.floor(top / height) - MARGIN);
    const last = Math.min(rows.length, Math.ceil((top + visible) / height) + MARGIN);

    while (this.#drawn.length < last - first) this.#drawn.push(this.#newRow());
    this.#drawn.splice(last - first).forEach((row) => row.remove());
    this.#drawn.forEach((row, place) => this.#fill(row, first + place));
    this.#above.style.height = `${first * height}px`;
    this.#below.style.height = `${(rows.length - last) * height}px`;
    this.#cols.forEach((col, place) => (col.style.width = `${this.#widths[place] + 3}ch`));
    this.#grid.setAttribute("aria-rowcount", rows.length + 1);
    if (this.follows.value || moved > 0) this.main.scrollTop = top;
  }

  #newRow() {
    const row = element("tr", {}, ...this.#columns.map(() => element("td")));
    this.#below.before(row);
    return row;
  }

  #fill(row, place) {
    const number = this.#forgotten + place;
    const isChosen = number === this.#chosen;
    row.setAttribute("aria-rowindex", place + 2);
    row.setAttribute("aria-selected", String(isChosen));
    row.id = isChosen ? "chosen-row" : "";
    row.number = number;
    const line = this.#table.rows.at(place);
    if (row.line === line) return;
    row.line = line;
    const found = cells(line);
    this.#columns.forEach((column, place) => {
      const { kind, text } = readable(found[place], column);
      const cell = row.children[place];
      cell.className = kind;
      cell.textContent = onOneLine(text);
      this.#widths[place] = Math.min(WIDEST, Math.max(this.#widths[place], text.length));
    });
  }

  #scrolled() {
    const { scrollTop, clientHeight, scrollHeight } = this.main;
    this.follows.value =
      this.#table.isEndless && scrollTop + clientHeight >= scrollHeight - this.#rowHeight;
    this.draw();
  }

  #click({ target }) {
    const row = target.closest("tbody tr");
    // Who selects text does not want more of it.
    if (row?.line && getSelection().isCollapsed) this.#open(row.number);
  }

  #open(number) {
    this.#chosen = number;
    this.draw();
    const line = this.#table.rows.at(number - this.#forgotten);
    if (line) showRow(this.#columns, line);
  }

  #key(event) {
    const page = Math.max(1, Math.floor(this.main.clientHeight / this.#rowHeight) - 2);
    const [first, last] = [this.#forgotten, this.#table.rows.total - 1];
    const from = Math.max(this.#chosen, first - 1);
    const steps = {
      ArrowDown: from + 1,
      ArrowUp: this.#chosen < first ? last : from - 1,
      PageDown: from + page,
      PageUp: from - page,
      Home: first,
      End: last,
    };
    if (event.key === "Enter" && this.#chosen >= first) this.#open(this.#chosen);
    else if (event.key in steps && last >= first)
      this.#choose(Math.min(last, Math.max(first, steps[event.key])));
    else return;
    event.preventDefault();
  }

  #choose(number) {
    this.#chosen = number;
    this.follows.value = this.#table.isEndless && number === this.#table.rows.total - 1;
    const height = this.#rowHeight;
    const top = (number - this.#forgotten) * height;
    const visible = this.main.clientHeight - this.#body.offsetTop;
    if (top < this.main.scrollTop) this.main.scrollTop = top;
    else if (top + height > this.main.scrollTop + visible)
      this.main.scrollTop = top + height - visible;
    this.#grid.setAttribute("aria-activedescendant", "chosen-row");
    this.draw();
  }
}

/** All rows have the same height, so a line break becomes a sign. */
function onOneLine(text) {
  const cut = text.length > LONGEST ? `${text.slice(0, LONGEST)}…` : text;
  return cut.replace(/\r?\n|\r/g, "↵");
}
