/** Draws the answers to the statements that ran. */
import { arrange, element } from "../elements.js";
import { described } from "./entities.js";
import { Grid } from "./grid.js";
import { linkTo } from "./link.js";
import { resultTools } from "./result-tools.js";

/** How often new rows are drawn, in milliseconds. */
const TICK = 100;
/** Ticks over which the speed is measured. */
const SAMPLES = 10;

/** Until the first answer comes, `welcome` is shown. */
export function answersView(runner, welcome) {
  const main = element("section", { class: "answers", "aria-label": "Answers" }, welcome);
  const link = () => linkTo(runner.answers.value.flatMap(({ table }) => table ?? []));
  let views = new Map();
  runner.answers.watch((answers) => {
    // Those of the last run stay until the first new one comes.
    if (answers.length === 0) return;
    views = new Map(answers.map((answer) => [answer, views.get(answer) ?? view(answer, link)]));
    arrange(main, [...views.values()]);
    main.classList.toggle("several", answers.filter(({ table }) => table).length > 1);
  });
  runner.isRunning.watch((isRunning) => main.setAttribute("aria-busy", String(isRunning)));
  return main;
}

function view({ statement, entities = [], table, problem, progress }, link) {
  /** @type {HTMLElement[]} */
  const parts = [element("h2", {}, element("code", {}, statement.text))];
  for (const entity of entities) {
    parts.push(...entityView(described(entity)));
    for (const { message } of entity.warnings ?? [])
      parts.push(element("p", {}, `Warning: ${message}`));
  }
  if (table) parts.push(...tableView(table, link));
  if (problem) parts.push(problemView(problem));
  if (progress) parts.push(element("p", { role: "status" }, progress));
  // Statements such as SET have no entity.
  if (parts.length === 1) parts.push(element("p", { role: "status" }, "Done"));
  return element("article", { class: table ? "growing" : "" }, ...parts);
}

function problemView({ message, advice }) {
  const parts = [element("p", {}, message)];
  if (advice) parts.push(element("p", { class: "advice" }, advice));
  return element("div", { class: "problem", role: "alert" }, ...parts);
}

function entityView({ message, table, texts = [] }) {
  const parts = [];
  if (message) parts.push(element("p", { role: "status" }, message));
  if (table?.rows.length === 0) parts.push(element("p", { role: "status" }, "There are none."));
  else if (table) parts.push(listView(table));
  for (const [title, text] of texts) {
    if (text)
      parts.push(element("details", {}, element("summary", {}, title), element("pre", {}, text)));
  }
  return parts;
}

function listView({ heading, rows }) {
  const head = heading.map((name) => element("th", { scope: "col" }, name));
  const line = (row) => element("tr", {}, ...row.map((cell) => element("td", {}, cell)));
  const table = element(
    "table",
    {},
    element("thead", {}, element("tr", {}, ...head)),
    element("tbody", {}, ...rows.map(line)),
  );
  return element(
    "div",
    { class: "list", tabindex: "0", role: "group", "aria-label": "List" },
    table,
  );
}

function tableView(table, link) {
  const grid = new Grid(table);
  const tools = resultTools(table, grid.main, link);
  const counts = element("p", { class: "counts" });
  const status = element("p", { class: "status", role: "status" });
  const newest = element(
    "button",
    { type: "button", onclick: () => grid.follow() },
    "Show the newest rows",
  );
  grid.follows.watch((follows) => (newest.hidden = follows || !table.isEndless));
  const samples = [];
  const tick = () => {
    samples.push({ total: table.rows.total, at: Date.now() });
    if (samples.length > SAMPLES) samples.shift();
    const [from, to] = [samples[0], samples.at(-1)];
    counts.textContent = countsText(
      table,
      (1000 * (to.total - from.total)) / Math.max(1, to.at - from.at),
    );
    if (!grid.main.hidden) grid.draw();
    tools.update();
  };
  let timer;
  table.status.watch(({ state, note }) => {
    clearInterval(timer);
    if (table.rows.total === 0) tools.restart();
    if (state === "running") timer = setInterval(tick, TICK);
    tick();
    status.dataset.state = state;
    const isPartial = state === "done" && table.remarks.value.warnings.length > 0;
    status.textContent = [isPartial ? "Ended with warnings." : STATES[state], note]
      .filter(Boolean)
      .join(" ");
  });
  return [
    tools.heading,
    element("div", { class: "state" }, status, newest, counts),
    remarksView(table),
    ...tools.parts,
    grid.main,
  ];
}

function remarksView(table) {
  const main = element("div", { class: "remarks", "aria-live": "polite" });
  table.remarks.watch(({ warnings }) => {
    const lines = warnings.map((message) =>
      element("p", { class: "omission" }, `Warning: ${message}`),
    );
    main.replaceChildren(...lines);
  });
  return main;
}

const STATES = {
  running: "Running.",
  waiting: "The server is away. The query continues when it returns.",
  done: "Complete.",
  cut: "These are only the first rows. A download, a view or a sink gets all.",
  stopped: "Stopped.",
  failed: "Failed.",
};

function countsText({ rows, hasEnded, isLive }, perSecond) {
  const count = (number, what) => `${Math.round(number).toLocaleString("en")} ${what}`;
  const parts = [count(rows.total, rows.total === 1 ? "row" : "rows")];
  if (!hasEnded) parts.push(isLive ? "live" : count(perSecond, "a second"));
  if (rows.length < rows.total) parts.push(`the latest ${count(rows.length, "are kept")}`);
  return parts.join(" · ");
}
