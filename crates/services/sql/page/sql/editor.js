/**
 * The field for statements: a plain text field, with the same text in colours behind it.
 *
 * The browser's own field has undo, spelling of other scripts, and screen readers right. Its text is transparent. What one
 * sees is one text node behind it, which the Highlight API colours without changing the document.
 */
import { element } from "../elements.js";
import { statementAt, tokens } from "./tokens.js";

const COLOURS = ["keyword", "function", "string", "number", "comment"];
/** Longer texts are shown without colours, so that typing stays quick. */
const LONGEST = 20_000;

export class Editor {
  #shown = new Text();
  #mistake;
  #isDue = false;

  constructor(text, onchange) {
    this.field = element("textarea", {
      "aria-label": "SQL statements",
      "aria-describedby": "editor-keys",
      placeholder: "SELECT * FROM topics.orders LIMIT 10;",
      spellcheck: "false",
      autocapitalize: "off",
      autocomplete: "off",
      rows: "1",
      autofocus: true,
      oninput: () => {
        this.#mistake = undefined;
        this.#drawSoon();
        onchange(this.text);
      },
    });
    const behind = element("pre", { "aria-hidden": "true" }, this.#shown, "\n");
    this.main = element(
      "div",
      { class: "editor" },
      element("div", { class: "sheet" }, behind, this.field),
    );
    this.field.value = text;
    this.#draw();
    document.addEventListener("selectionchange", () => this.#drawSoon());
  }

  get text() {
    return this.field.value;
  }

  /** What would run now: the selected text, or the statement at the cursor. */
  get chosen() {
    const { selectionStart: start, selectionEnd: end } = this.field;
    return start === end ? statementAt(this.text, start) : { start, end };
  }

  /** Puts text in the place of a part. This can be undone like typing. */
  replace(start, end, text) {
    this.field.focus();
    this.field.setSelectionRange(start, end);
    // Old, but the only way to write into a field that its undo knows.
    document.execCommand("insertText", false, text);
  }

  /** Adds a statement on lines of its own, with the cursor behind it. */
  append(statement) {
    const end = this.text.trimEnd().length;
    this.replace(end, this.text.length, (end > 0 ? "\n\n" : "") + statement);
  }

  /** Marks the word at a place, and puts the cursor there. */
  mark(place) {
    const word = tokens(this.text).find((token) => token.end > place);
    const { start, end } = word ?? tokens(this.text).at(-1) ?? { start: 0, end: 0 };
    this.#mistake = { start, end };
    this.field.focus();
    this.field.setSelectionRange(start, start);
    this.#drawSoon();
  }

  /** Where a place of the text is on the screen. */
  placeOf(start) {
    const range = new Range();
    // The newest letters may not be drawn yet.
    range.setStart(this.#shown, Math.min(start, this.#shown.length));
    return range.getBoundingClientRect();
  }

  /** Draws before the next picture, once for all that has changed. */
  #drawSoon() {
    if (this.#isDue) return;
    this.#isDue = true;
    requestAnimationFrame(() => {
      this.#isDue = false;
      this.#draw();
    });
  }

  #draw() {
    const text = this.text;
    if (this.#shown.data !== text) this.#shown.data = text;
    if (!CSS.highlights) return;
    const found = text.length > LONGEST ? [] : tokens(text);
    for (const colour of COLOURS)
      this.#paint(
        colour,
        found.filter((token) => token.kind === colour),
      );
    this.#paint("chosen", this.#hasChoice(found) ? [this.chosen] : []);
    this.#paint("mistake", this.#mistake ? [this.#mistake] : []);
  }

  /** Whether somebody could wonder which statement would run. */
  #hasChoice(found) {
    const { selectionStart, selectionEnd, value } = this.field;
    const ends = found.filter(({ kind, start }) => kind === "symbol" && value[start] === ";");
    return (
      ends.length > 1 && selectionStart === selectionEnd && document.activeElement === this.field
    );
  }

  #paint(name, places) {
    const range = ({ start, end }) =>
      new StaticRange({
        startContainer: this.#shown,
        startOffset: start,
        endContainer: this.#shown,
        endOffset: end,
      });
    CSS.highlights.set(name, new Highlight(...places.map(range)));
  }
}
