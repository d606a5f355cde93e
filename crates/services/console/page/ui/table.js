/** A table that sorts, filters and exports. It updates rows by key, so a refresh keeps focus, selection and scroll position. */
/** @import { Content } from "./dom.js" */
import { remember } from "../router.js";
import { arrange, download, fill, h } from "./dom.js";
import { FORMULA_NOTICE, UNKNOWN, count, csvLine } from "./format.js";
import { icon } from "./icons.js";
import { button } from "./layout.js";

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => string | number | null} [value] What is sorted, filtered and exported. A column of buttons has none.
 * @property {(row: Row) => string} [aliases] Further text that the filter finds.
 * @property {(row: Row) => Content} [cell] Default: the value.
 * @property {string} [kind] `number`, `code` or `buttons`, and `minor` for a column that narrow screens leave out.
 */

/** Rows that are drawn at once. */
const STEP = 100;
const COLLATOR = new Intl.Collator("en", { numeric: true });

/** @template Row */
export class Table {
  #columns;
  #key;
  #empty;
  /** @type {Row[]} */
  #rows = [];
  /** @type {Map<string, { json: string, element: HTMLTableRowElement }>} */
  #drawn = new Map();
  #limit = STEP;
  #filter = "";
  #order = { index: -1, sign: 1 };
  #headings;
  #body = h("tbody");
  #scroller;
  #footer = h("div");

  /** @param {{ label: string, columns: Column<Row>[], key: (row: Row) => string | number, empty?: Content }} options */
  constructor({ label, columns, key, empty }) {
    this.#columns = columns;
    this.#key = key;
    this.#empty = empty ?? h("p", { class: "none" }, "There are none.");
    this.#headings = columns.map(({ title, value, kind }, index) => {
      const text = value
        ? button(title, () => this.#sort(index))
        : h("span", { class: kind === "buttons" ? "unseen" : null }, title);
      return h("th", { scope: "col", class: kind }, text);
    });
    const table = h(
      "table",
      { class: "table", "aria-label": label },
      h("thead", {}, h("tr", {}, this.#headings)),
      this.#body,
    );
    this.#scroller = h("div", { class: "scroller" }, table);
    this.element = h("div", {}, this.#scroller, this.#footer);
  }

  /** @param {Row[]} rows */
  update(rows) {
    this.#rows = rows;
    this.#draw();
  }

  /** Returns a field that filters the rows, and keeps its text in the address. @param {string} label @param {URLSearchParams} query */
  filterField(label, query) {
    const apply = () => {
      this.#filter = input.value.trim().toLowerCase();
      this.#limit = STEP;
      remember({ q: input.value });
      this.#draw();
    };
    const input = h("input", {
      type: "search",
      placeholder: label,
      "aria-label": label,
      value: query.get("q"),
      oninput: apply,
    });
    this.#filter = input.value.trim().toLowerCase();
    return h("div", { class: "filter" }, icon("search"), input);
  }

  /** Returns a button that saves all rows that pass the filter. @param {string} name */
  exportButton(name) {
    const save = () => {
      const columns = this.#columns.filter((column) => column.value);
      const lines = this.#matching().map((row) =>
        csvLine(columns.map((column) => column.value?.(row))),
      );
      download(`${name}.csv`, ["\ufeff", csvLine(columns.map((column) => column.title)), ...lines]);
    };
    return button("Export CSV", save, { icon: "download", title: FORMULA_NOTICE });
  }

  /** @param {number} index */
  #sort(index) {
    const first = this.#columns[index].kind?.includes("number") ? -1 : 1;
    this.#order = { index, sign: this.#order.index === index ? -this.#order.sign : first };
    this.#headings.forEach((heading) => heading.removeAttribute("aria-sort"));
    this.#headings[index].setAttribute(
      "aria-sort",
      this.#order.sign > 0 ? "ascending" : "descending",
    );
    this.#draw();
  }

  #matching() {
    const texts = this.#columns.filter((column) => !column.kind?.includes("number"));
    const matches = (/** @type {Row} */ row) =>
      texts.some((column) =>
        `${column.value?.(row) ?? ""} ${column.aliases?.(row) ?? ""}`
          .toLowerCase()
          .includes(this.#filter),
      );
    const rows = this.#filter ? this.#rows.filter(matches) : this.#rows;
    const value = this.#columns[this.#order.index]?.value;
    if (!value) return rows;
    return rows.toSorted((left, right) => {
      const [a, b] = [value(left), value(right)];
      if (a === null || b === null) return Number(a === null) - Number(b === null);
      return (
        this.#order.sign * (typeof a === "number" ? a - Number(b) : COLLATOR.compare(a, String(b)))
      );
    });
  }

  #draw() {
    const matching = this.#matching();
    const entries = matching.slice(0, this.#limit).map((row) => {
      const [key, json] = [String(this.#key(row)), JSON.stringify(row)];
      const old = this.#drawn.get(key);
      return /** @type {const} */ ([
        key,
        old?.json === json ? old : { json, element: this.#row(row, old?.element) },
      ]);
    });
    this.#drawn = new Map(entries);
    arrange(
      this.#body,
      Array.from(this.#drawn.values(), ({ element }) => element),
    );
    this.#scroller.hidden = matching.length === 0;
    const showMore = () => {
      this.#limit += 2 * STEP;
      this.#draw();
    };
    if (this.#rows.length === 0) fill(this.#footer, this.#empty);
    else if (matching.length === 0)
      fill(this.#footer, h("p", { class: "none" }, "Nothing matches the filter."));
    else if (matching.length === entries.length) fill(this.#footer);
    else {
      const shown = h("span", {}, `${count(entries.length)} of ${count(matching.length)}`);
      fill(this.#footer, h("div", { class: "more" }, shown, button("Show more", showMore)));
    }
  }

  /** @param {Row} row */
  #row(
    row,
    element = h(
      "tr",
      {},
      this.#columns.map(({ kind }) => h("td", { class: kind })),
    ),
  ) {
    this.#columns.forEach(({ cell, value, kind }, index) => {
      const target = element.cells[index];
      const focused = [...target.querySelectorAll("button")].findIndex(
        (it) => it === document.activeElement,
      );
      // Buttons that look the same must act on the new row.
      if (kind === "buttons") target.replaceChildren();
      fill(target, cell ? cell(row) : (value?.(row) ?? UNKNOWN));
      target.querySelectorAll("button")[focused]?.focus();
    });
    return element;
  }
}

/**
 * @template Row
 * @param {string} title @param {(row: Row) => number | null} value @param {(value: number | null) => string} [format]
 * @returns {Column<Row>}
 */
export function numberColumn(title, value, format = count, kind = "") {
  return { title, value, cell: (row) => format(value(row)), kind: `number ${kind}` };
}
