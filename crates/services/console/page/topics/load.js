/** The dialog that turns a file into a table or a stream. The server reads the file, as `mainstem load` does. */
import { explain, get, send, sendBytes, setup, url } from "../api.js";
import { address, go, visit } from "../router.js";
import { ask, toast } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, fieldRow, input, select, textArea } from "../ui/form.js";
import { bytes, count, counted, pairs } from "../ui/format.js";
import { button, callout, codeBlock, withCode } from "../ui/layout.js";
import { Destination } from "./load-destination.js";

const PART_BYTES = 4 * 2 ** 20;
const PROGRESS_INTERVAL = 500;
/** @type {[string, string][]} */
const TARGETS = [
  ["table", "A table, which follows corrections"],
  ["stream", "A stream, which programs can add to"],
];
const TYPES = ["text", "number", "date", "timestamp", "boolean"];

/** @typedef {{ message: string, option: string, choices: { value: string, label: string }[] }} Question */
/** @typedef {{ field: string, name: string, type: string, notes: string[] }} Column */
/** @typedef {{ written: number, known: number, rejected: number }} Counts */
/** @typedef {{ name: string, file: string, columns: Column[], notes: string[], preview: string[], counts: Counts, rejections: string[], query: string | null, isTable: boolean, summary: string | null }} Plan */

export function chooseFile() {
  const chooser = input({ type: "file" });
  chooser.onchange = () => loadFiles([...(chooser.files ?? [])]);
  chooser.click();
}

/** @param {File[]} files */
export function loadFiles(files) {
  if (files.length === 1) new LoadDialog(files[0]).open();
  else toast("Drop one file at a time.", "warning");
}

/** @param {Plan} plan */
function summaryOf({ name, counts, summary }) {
  if (summary) return summary;

  const known = counts.known > 0 ? `, which had ${count(counts.known)} already` : "";
  return `Loaded ${counted(counts.written, "row")} into ${name}${known}. Rejected ${counted(counts.rejected, "row")}.`;
}

class LoadDialog {
  #status = h("p", { class: "quiet", role: "status" });
  #outcome = h("div", { class: "stack load-plan" });
  #more = textArea("", { placeholder: "separator=;", rows: 2, onchange: () => this.#review() });
  #target = select(TARGETS, "table", { onchange: () => this.#changeTarget() });
  #destination = new Destination(() => this.#review());
  /** The options by their names, and each type by its column. @type {Map<string, [string, string]>} */
  #chosen = new Map();
  /** The server takes one request for a file at a time. @type {Promise<unknown>} */
  #queue = Promise.resolve();
  /** @type {HTMLElement | undefined} */
  #failure;
  #isReviewed = false;
  #isClosed = false;
  /** Whether the server is reading the file. */
  #isReading = false;

  /** @param {File} file */
  constructor(file) {
    this.file = file;
    this.path = this.#upload();
  }

  open() {
    const name = input({ placeholder: "After the file" });
    name.oninput = () => this.#chosen.set("name", ["name", name.value.trim()]);
    // The columns depend on the table of that name.
    name.onchange = () => {
      this.#chosen.delete("deletions");
      this.#destination.reset();
      this.#review();
    };
    const target = setup.hasSql ? [field("Load into", this.#target)] : [];
    const hint = withCode("Those of `mainstem load`, one name=value on each line.");
    const more = h(
      "details",
      { class: "fold" },
      h("summary", {}, "More options"),
      field("Options", this.#more, hint),
    );
    ask({
      title: `Load ${this.file.name}`,
      body: [
        field("Name", name),
        ...target,
        this.#destination.element,
        this.#status,
        this.#outcome,
        more,
      ],
      confirm: "Load",
      command: () => [
        "load",
        this.file.name,
        ...(this.#prefersTable ? [] : ["--stream"]),
        ...this.#options.flatMap(([option, value]) => [`--${option}`, value]),
      ],
      canCancel: true,
      run: (signal, commit) => this.#load(signal, commit),
    });
    this.#status.closest("dialog")?.addEventListener("close", () => {
      this.#isClosed = true;
      // An upload that cannot be discarded expires.
      const discard = () => this.path.then((path) => send("DELETE", path)).catch(() => {});
      // The first request cancels the work, and the server frees the file only when that has ended.
      if (this.#isReading) discard();
      this.#queue.then(discard);
    });
    this.#review();
  }

  get #prefersTable() {
    return setup.hasSql && this.#target.value === "table";
  }

  #changeTarget() {
    for (const option of ["time", "existing", "deletions", "rejections"])
      this.#chosen.delete(option);
    this.#destination.reset();
    this.#review();
  }

  get #options() {
    const chosen = [...this.#chosen.values()].filter(([, value]) => value);
    const decided = new Map(this.#destination.options);
    const others = [...chosen, ...pairs(this.#more.value)];
    return [...others.filter(([option]) => !decided.has(option)), ...decided];
  }

  async #upload() {
    const { name, size } = this.file;
    const path = url`api/uploads/${(await send("POST", "api/uploads", { name, size })).id}`;
    for (let offset = 0; offset < size && !this.#isClosed; offset += PART_BYTES) {
      fill(this.#status, `Uploaded ${bytes(offset)} of ${bytes(size)}.`);
      await sendBytes(`${path}?offset=${offset}`, this.file.slice(offset, offset + PART_BYTES));
    }
    return path;
  }

  /**
   * Shows the plan or the question, and returns the plan.
   * @param {boolean} isDryRun @param {() => void} [oncommit] Is called when it is too late to cancel.
   * @returns {Promise<Plan | undefined>}
   */
  #request(isDryRun, oncommit) {
    const done = this.#queue.then(async () => {
      const path = await this.path;
      if (this.#isClosed) return undefined;
      const line = h("span", {}, "Reading the file.");
      const showProgress = () =>
        get(path).then(
          ({ rows, isCommitting }) => {
            fill(line, isCommitting ? "Writing the rows." : `Reading row ${count(rows)}.`);
            if (isCommitting && line.isConnected && !this.#isClosed) oncommit?.();
          },
          () => {},
        );
      const timer = setInterval(showProgress, PROGRESS_INTERVAL);
      this.#status.replaceChildren(line);
      this.#isReading = true;
      try {
        const reply = await send("POST", `${path}/load`, {
          options: this.#options,
          isDryRun,
          prefersTable: this.#prefersTable,
        });
        this.#isReading = false;
        if (isDryRun && !reply.question)
          await this.#destination.update(reply, new Map(this.#options));

        this.#outcome.replaceChildren();
        fill(
          this.#outcome,
          reply.question ? this.#questionView(reply.question) : this.#planView(reply),
        );
        this.#isReviewed = !reply.question;
        return reply.question ? undefined : reply;
      } finally {
        this.#isReading = false;
        clearInterval(timer);
        fill(this.#status);
      }
    });
    this.#queue = done.catch(() => {});
    return done;
  }

  #review() {
    this.#isReviewed = false;
    this.#more.dispatchEvent(new Event("input", { bubbles: true }));
    this.#request(true).catch((error) => this.#showFailure(error));
  }

  /** The name may be that of a stream, or the server may have no tables. @param {unknown} error */
  #showFailure(error) {
    const chooseStream = () => {
      this.#target.value = "stream";
      this.#changeTarget();
    };
    const offer =
      this.#prefersTable && h("div", { class: "actions" }, button("Use a stream", chooseStream));

    this.#failure?.remove();
    this.#failure = h("div", { class: "stack" }, callout("bad", withCode(explain(error))), offer);
    this.#outcome.prepend(this.#failure);
  }

  /** @param {AbortSignal} signal @param {() => void} commit */
  async #load(signal, commit) {
    await this.#queue;
    signal.throwIfAborted();
    if (this.#destination.awaitsChoice)
      throw new Error("nothing is loaded yet; choose above whether to replace rows or to add them");

    // The request is not aborted, because its response tells whether the rows were written.
    const plan = this.#isReviewed ? await this.#request(false, commit) : undefined;
    if (!plan)
      throw new Error("nothing is loaded yet; look at the question or the columns above first");

    if (!this.#isClosed) this.#showResult(plan);
    return (signal.aborted ? "It was too late to cancel. " : "") + summaryOf(plan);
  }

  /** @param {Plan} plan */
  #showResult({ name, query }) {
    if (!query) return go(address(["topics", name]));

    // A live result on the screen follows the table by itself.
    const isLive = document.querySelector('main.sql .status[data-state="running"]') !== null;
    if (isLive && this.#destination.isExistingTable) return;
    // The address has the value and the title that were chosen for this query.
    if (new URLSearchParams(location.search).get("query") === query) return visit();

    const chart = query.includes(" GROUP BY ") ? "bars" : "figure.-1";
    go(address(["sql"], { query, dialect: "postgres", from: "earliest", chart }));
  }

  /** @param {string} option @param {string} value */
  #choose(option, value) {
    this.#chosen.set(option === "type" ? value.replace(/[^=]*$/, "") : option, [option, value]);
    this.#review();
  }

  /** @param {Question} question */
  #questionView({ message, option, choices }) {
    const answers = choices.map(({ value, label }) =>
      button(label, () => this.#choose(option, value)),
    );
    return [
      callout("warning", withCode(explain(message))),
      h("div", { class: "actions" }, answers),
    ];
  }

  /** @param {Plan} plan */
  #planView({ name, columns, notes, preview, counts, rejections, isTable }) {
    /** @param {string} option @param {string} first @param {[string, string][]} others */
    const choice = (option, first, others) =>
      select([["", first], ...others], this.#chosen.get(option)?.[1], {
        onchange: ({ target }) => this.#choose(option, target.value),
      });
    const columnField = (/** @type {Column} */ column) => {
      const types = choice(
        "type",
        column.type,
        TYPES.map((type) => [`${column.field}=${type}`, type]),
      );
      return field(column.field, types, column.notes.join("; "));
    };
    /** @type {[string, string][]} */
    const names = columns.map((column) => [column.field, column.field]);
    const key = field("Key", choice("key", "None", names));

    return [
      h(
        "p",
        {},
        `${name} gets ${counted(columns.length, "column")}. `,
        notes.map(explain).join(" "),
      ),
      counts.rejected > 0 &&
        callout("warning", `${counted(counts.rejected, "row")} cannot be loaded.`),
      rejections.length > 0 && codeBlock("Rows and cells that do not fit", rejections.join("\n")),
      h("div", { class: "load-columns" }, columns.map(columnField)),
      codeBlock("First rows", preview.join("\n")),
      isTable
        ? key
        : fieldRow(key, field("Time of a row", choice("time", "When it is loaded", names))),
    ];
  }
}
