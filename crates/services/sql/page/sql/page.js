/** The page for SQL: the catalogue, the editor, and the answers. */
import { element } from "../elements.js";
import { presence, relationOfTopic } from "../server.js";
import { Watched } from "../watched.js";
import { answersView } from "./answers.js";
import { catalogueView } from "./catalogue-view.js";
import { Catalogue } from "./catalogue.js";
import { Completion } from "./completion.js";
import { Editor } from "./editor.js";
import { historyDialog } from "./history-dialog.js";
import * as history from "./history.js";
import { isWall, linked, removeLink, setLink, setWall } from "./link.js";
import { Runner } from "./runner.js";
import {
  DIALECT,
  RESET,
  chooseDialect,
  dialect,
  learnDefaults,
  offsetReset,
  remember,
  session,
} from "./session.js";

const EXAMPLES = [
  `CREATE TABLE purchases (item text, price numeric);`,
  `INSERT INTO purchases VALUES ('tea', 4.50), ('coffee', 6), ('tea', 3);`,
  `CREATE MATERIALIZED VIEW spending AS
  SELECT item, sum(price) AS total FROM purchases GROUP BY item;`,
  `CREATE SINK spending_copy FROM spending INTO JDBC (url = 'sqlite:spending.db');`,
  `SUBSCRIBE spending;`,
];

/** In milliseconds. */
const WALL_INTERVAL = 60_000;

export function sqlPage() {
  const runner = new Runner();
  const catalogue = new Catalogue();
  const draft = new Watched(history.draft());
  const editor = new Editor(draft.value, (text) => {
    history.keepDraft(text);
    draft.value = text;
  });
  const completion = new Completion(editor);

  const run = async () => {
    const { start, end } = editor.chosen;
    const statement = editor.text.slice(start, end);
    if (!statement.trim()) return editor.field.focus();
    history.note(statement.trim());
    if (statement.trim() !== linked()?.query) removeLink();
    const mistake = await runner.run(statement);
    if (mistake !== undefined) editor.mark(start + mistake);
    catalogue.renew();
  };
  const offer = (statement) => editor.append(statement);
  const queryTopic = async (topic) => {
    // The topic of a table also has its earlier rows, which a total must not count.
    const name = (await relationOfTopic(topic)) ?? `topics."${topic.replaceAll('"', '""')}"`;

    // A total that is typed next must count the rows that are shown now.
    const properties = { [RESET]: "earliest", [DIALECT]: "postgres" };
    goToQuery({ query: `SELECT * FROM ${name};`, properties, choices: [] });
  };
  const goToQuery = (link) => {
    // The console may show another view by now, whose address must stay.
    if (!main.isConnected) return;
    setLink(link);
    showQuery(link);
  };
  const showQuery = ({ query, properties = {}, choices }) => {
    remember({ properties });
    if (!editor.text.includes(query)) offer(query);
    runner.run(query, choices);
    catalogue.renew();
  };

  const showWall = (isShown) => {
    setWall(isShown);
    main.classList.toggle("wall", isShown);
  };
  // Nobody is there to press Run, for a SELECT or for a query that could not start.
  setInterval(() => {
    if (main.isConnected && isWall() && runner.hasOldAnswers) showQuery(linked());
  }, WALL_INTERVAL);

  const main = element(
    "main",
    { class: "sql" },
    element("h1", {}, "SQL"),
    element(
      "button",
      { type: "button", class: "leave-wall", onclick: () => showWall(false) },
      "Show the editor",
    ),
    element(
      "section",
      { class: "work", "aria-label": "Editor" },
      editor.main,
      toolbar(runner, run, offer, startChoice(catalogue, draft)),
    ),
    answersView(runner, welcome(offer)),
    catalogueView(catalogue, offer, queryTopic),
    completion.list,
    completion.count,
  );
  main.addEventListener("keydown", (event) => {
    if (isWall()) return;
    // There, Escape empties the field.
    if (
      event.target instanceof HTMLInputElement &&
      event.target.type === "search" &&
      event.target.value
    )
      return;
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) run();
    else if (event.key === "Escape" && runner.isRunning.value) runner.stop();
    else return;
    event.preventDefault();
  });
  presence.watch((state) => {
    if (state !== "there") return;
    catalogue.renew();
    learnDefaults();
  });
  catalogue.keepUp(() => main.isConnected && !isWall());
  // The console sends these when it shows the page, and when it shows another.
  main.addEventListener("enter", () => {
    main.classList.toggle("wall", isWall());
    queueMicrotask(() => (linked() ? showQuery(linked()) : catalogue.renew()));
  });
  main.addEventListener("show-wall", () => showWall(true));
  main.addEventListener(
    "show-query",
    (event) => event instanceof CustomEvent && goToQuery(event.detail),
  );
  main.addEventListener("leave", () => runner.stop());
  main.addEventListener(
    "query-topic",
    (event) => event instanceof CustomEvent && queryTopic(event.detail),
  );
  return main;
}

function toolbar(runner, run, offer, startChooser) {
  const button = (name, onclick, more) =>
    element("button", { type: "button", onclick, ...more }, name);
  const title = "Run the selected text, or the statement at the cursor";
  const start = button("Run", run, { class: "main", title, "aria-keyshortcuts": "Control+Enter" });
  const stop = button("Stop", () => runner.stop(), { "aria-keyshortcuts": "Escape" });
  const past = button("History", () => historyDialog(offer));
  runner.isRunning.watch((isRunning) => (stop.disabled = !isRunning));
  const key = (name, what) => [element("kbd", {}, name), ` ${what} `];
  const keys = element(
    "p",
    { id: "editor-keys", class: "keys" },
    ...key("Ctrl+Enter", "run"),
    ...key("Esc", "stop"),
    ...key("Ctrl+Space", "complete"),
  );
  return element(
    "div",
    { class: "toolbar" },
    start,
    stop,
    startChooser,
    past,
    dialectChoice(),
    keys,
  );
}

/** Where queries begin to read, which is ksqlDB's setting `auto.offset.reset`. */
function startChoice(catalogue, draft) {
  const choose = () => remember({ properties: { "auto.offset.reset": select.value } });
  const select = element(
    "select",
    { onchange: choose },
    element("option", { value: "latest" }, "new rows"),
    element("option", { value: "earliest" }, "all rows"),
  );
  session.watch(() => (select.value = offsetReset()));
  const label = element(
    "label",
    { title: "The setting auto.offset.reset" },
    "ksqlDB's queries read ",
    select,
  );

  // PostgreSQL's dialect always reads all rows, so there the choice would mislead.
  const showForKsql = () => {
    const hasKsqlWords = /\b(EMIT|STREAM)\b|\bTABLE\b[^;]*\bAS\b/i.test(draft.value);
    label.hidden = !hasKsqlWords && catalogue.streams.value.items.length === 0;
  };
  draft.watch(showForKsql);
  catalogue.streams.watch(showForKsql);
  return label;
}

/** The dialect of the statements that both have. */
function dialectChoice() {
  const select = element(
    "select",
    { onchange: () => chooseDialect(select.value) },
    element("option", { value: "postgres" }, "PostgreSQL"),
    element("option", { value: "ksql" }, "ksqlDB"),
  );
  session.watch(() => (select.value = dialect()));
  return element("label", { title: `The setting ${DIALECT}` }, "Dialect ", select);
}

function welcome(offer) {
  const example = (statement) =>
    element(
      "li",
      {},
      element(
        "button",
        { class: "offer", type: "button", onclick: () => offer(statement) },
        statement,
      ),
    );
  return element(
    "div",
    { class: "welcome" },
    element("h2", {}, "Begin here"),
    element(
      "p",
      {},
      "Open a source, a table or a topic in the catalogue to select from it, or begin with these statements:",
    ),
    element("ol", {}, ...EXAMPLES.map(example)),
  );
}
