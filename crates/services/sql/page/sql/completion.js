/** Offers words for what is being typed, in a list below it. */
import { element } from "../elements.js";
import { askSql } from "./session.js";

const MOST = 50;

export class Completion {
  #editor;
  #words = [];
  #length = 0;
  #chosen = 0;
  /** Whether somebody asked for the list, or has moved in it. Only then Enter takes a word and not a new line. */
  #isWanted = false;
  /** Only the answer to the latest question counts. */
  #question = 0;

  constructor(editor) {
    this.#editor = editor;
    this.list = element("ul", {
      id: "completion",
      role: "listbox",
      "aria-label": "Completions",
      hidden: true,
    });
    this.count = element("p", { class: "unseen", role: "status" });
    const { field } = editor;
    field.setAttribute("aria-autocomplete", "list");
    field.setAttribute("aria-controls", this.list.id);
    field.addEventListener("input", (event) => this.#typed(event));
    field.addEventListener("keydown", (event) => this.#key(event));
    field.addEventListener("blur", () => this.close());
    field.addEventListener("click", () => this.close());
  }

  close() {
    this.#question++;
    this.#words = [];
    this.#draw();
  }

  #typed({ inputType, data }) {
    if (inputType === "insertText" && /^[\w`]$/.test(data)) this.#ask(false);
    else if (inputType === "deleteContentBackward" && this.#words.length > 0)
      this.#ask(this.#isWanted);
    else this.close();
  }

  async #ask(isWanted) {
    const question = ++this.#question;
    const { field, text } = this.#editor;
    const before = text.slice(0, field.selectionStart);
    let found;
    try {
      found = await (await askSql("/console/complete", before)).json();
    } catch {
      // The page says elsewhere that the server is away.
      return;
    }
    if (question !== this.#question) return;
    const typed = before.slice(before.length - found.length).toUpperCase();
    this.#words = found.words.filter((word) => word.toUpperCase() !== typed).slice(0, MOST);
    this.#length = found.length;
    this.#chosen = 0;
    this.#isWanted = isWanted;
    this.#draw();
  }

  #key(event) {
    const isOpen = this.#words.length > 0;
    const keys = {
      ArrowDown: () => this.#move(1),
      ArrowUp: () => this.#move(-1),
      Tab: () => this.#take(this.#chosen),
      Escape: () => this.close(),
      ...(this.#isWanted && { Enter: () => this.#take(this.#chosen) }),
    };
    const hasModifier = event.ctrlKey || event.metaKey || event.altKey || event.shiftKey;
    if (event.ctrlKey && event.code === "Space") this.#ask(true);
    else if (isOpen && !hasModifier && keys[event.key]) keys[event.key]();
    else return;
    event.preventDefault();
    event.stopPropagation();
  }

  #move(by) {
    this.#isWanted = true;
    this.#chosen = (this.#chosen + by + this.#words.length) % this.#words.length;
    this.#draw();
  }

  #take(place) {
    const end = this.#editor.field.selectionStart;
    this.#editor.replace(end - this.#length, end, this.#words[place]);
    this.close();
  }

  #draw() {
    const { field } = this.#editor;
    const isOpen = this.#words.length > 0;
    this.list.hidden = !isOpen;
    this.count.textContent = isOpen ? `${this.#words.length} completions` : "";
    field.removeAttribute("aria-activedescendant");
    if (!isOpen) return;
    const option = (word, place) =>
      element(
        "li",
        {
          id: `completion-${place}`,
          role: "option",
          "aria-selected": String(place === this.#chosen),
          // A press would take the focus from the field before the click comes.
          onmousedown: (event) => event.preventDefault(),
          onclick: () => this.#take(place),
        },
        word,
      );
    this.list.replaceChildren(...this.#words.map(option));
    this.list.children[this.#chosen].scrollIntoView({ block: "nearest" });
    field.setAttribute("aria-activedescendant", `completion-${this.#chosen}`);
    const { left, bottom } = this.#editor.placeOf(field.selectionStart - this.#length);
    const most = document.documentElement.clientWidth - this.list.offsetWidth - 8;
    this.list.style.left = `${Math.max(8, Math.min(left, most))}px`;
    this.list.style.top = `${bottom + 4}px`;
  }
}
