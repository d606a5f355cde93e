/** What a person can do with a result: draw it, download it, link to it, and keep it running. */
/** @import { Choice, Column } from "./chart-data.js" */
/** @import { Linked } from "./link.js" */
/** @import { Rows } from "./rows.js" */
import { element } from "../elements.js";
import { Points, likelyChoice, likelyTitle } from "./chart-data.js";
import { Chart } from "./chart.js";
import { canSend, keepDialog, sendDialog } from "./keep-dialog.js";
import { linked, setLink } from "./link.js";
import { saveResult } from "./result-file.js";
import { isNumber } from "./rows.js";

/** @typedef {{ columns: Column[], rows: Rows & { revision?: number }, isLive: boolean, isEndless: boolean, isIncomplete: boolean, statement: { text: string }, session: { properties: Record<string, string>, variables: Record<string, string> }, status: { value: { state: string } }, choice?: Partial<Choice> }} Result */

const KINDS = { table: "Table", line: "Lines", bars: "Bars", figure: "Figures" };

/** @param {Result} result @param {HTMLElement} grid Is hidden while a chart is shown. @param {() => Linked} link That of the page. */
export function resultTools(result, grid, link) {
  const { columns, rows } = result;
  const chart = new Chart();
  const notice = element("p", { class: "tool-notice", "aria-live": "polite" });
  const selects = choiceSelects(columns, result.choice ?? {});
  const heading = element("h2", { class: "chart-title" });
  const title = element("input", {
    type: "text",
    name: "title",
    value: result.choice?.title ?? "",
  });
  const choice = () => ({
    kind: selects.kind.value,
    x: Number(selects.x.value),
    y: Number(selects.y.value),
    by: Number(selects.by.value),
    title: title.value.trim(),
  });
  const label = (/** @type {string} */ text, /** @type {HTMLElement} */ control) =>
    element("label", {}, `${text} `, control);
  const axes = [
    label("Value", selects.y),
    label("Along", selects.x),
    label("Series", selects.by),
    label("Title", title),
  ];
  /** @type {Points | undefined} */
  let points;
  let drawnRevision;

  const restart = () => {
    result.choice = choice();
    title.placeholder = likelyTitle(columns, choice());
    heading.textContent = choice().title || title.placeholder;
    heading.classList.toggle("chosen", choice().title !== "");
    drawnRevision = rows.revision;
    const hasChart = choice().kind !== "table";
    grid.hidden = hasChart;
    for (const part of [chart.main, ...axes]) part.hidden = !hasChart;
    points = hasChart ? new Points(columns, choice(), result.isEndless) : undefined;
    points?.take(rows);
    if (points) chart.draw(points);
  };
  const update = () => {
    // Any row of a live result may have changed or gone, so its points are made anew.
    if (rows.revision !== drawnRevision) restart();
    else if (points?.take(rows)) chart.draw(points);
  };
  /** @type {AbortController | undefined} */
  let saving;
  const save = async (/** @type {"csv" | "json"} */ format) => {
    if (saving) return;
    saving = new AbortController();
    const progress = new Text("Downloading. ");
    notice.replaceChildren(
      progress,
      button("Stop the download", () => saving?.abort()),
    );
    const showProgress = (/** @type {number} */ count) =>
      (progress.data = `Downloading: ${count.toLocaleString("en")} rows. `);

    notice.textContent = await saveResult(result, format, saving.signal, showProgress).catch(
      (error) => `Nothing was downloaded: ${error.message}`,
    );
    saving = undefined;
  };
  const share = async () => {
    setLink(link());
    const isCopied = await navigator.clipboard?.writeText(location.href).then(
      () => true,
      () => false,
    );
    notice.textContent = isCopied
      ? "The link is copied."
      : "The address of this page is now the link.";
  };
  const showWall = () => {
    setLink(link());
    grid.closest("main").dispatchEvent(new Event("show-wall"));
  };

  const button = (/** @type {string} */ name, /** @type {() => unknown} */ onclick) =>
    element("button", { type: "button", onclick }, name);
  const actions = [
    button("CSV", () => save("csv")),
    button("JSON", () => save("json")),
    button("Copy link", share),
    button("Wall", showWall),
  ];
  const report = (/** @type {string} */ outcome) => (notice.textContent = outcome);
  const keep = () => keepDialog(result.statement.text, grid.closest("main"), choice(), report);
  if (!result.isLive) actions.push(button("Keep up to date", keep));
  const send = () => sendDialog(result.statement.text, columns, report);
  if (canSend(result.statement.text)) actions.push(button("Send to a topic", send));

  const choose = () => {
    restart();
    // A reload must bring back the chart as it is now.
    if (linked()?.query === link().query) setLink(link());
  };

  const bar = element(
    "div",
    { class: "result-tools", oninput: choose, hidden: columns.length === 0 },
    label("Show", selects.kind),
    ...axes,
    element("span", {}, ...actions),
  );
  restart();
  return { heading, parts: [bar, notice, chart.main], restart, update };
}

/** A link can name columns that the result lacks. @param {Column[]} columns @param {Partial<Choice>} wanted */
function choiceSelects(columns, wanted) {
  const likely = likelyChoice(columns);
  const select = (/** @type {keyof Choice} */ key, /** @type {string[][]} */ options) => {
    const control = element(
      "select",
      { name: key },
      ...options.map(([value, text]) => element("option", { value }, text)),
    );
    control.value = String(
      options.some(([value]) => value === String(wanted[key])) ? wanted[key] : likely[key],
    );
    return control;
  };

  const all = columns.map(({ name }, index) => [String(index), name]);
  const numbers = all.filter((_, index) => isNumber(columns[index]));
  return {
    kind: select(
      "kind",
      Object.entries(KINDS).filter(([kind]) => kind === "table" || numbers.length > 0),
    ),
    x: select("x", [["-1", "Rows"], ...all]),
    y: select("y", numbers),
    by: select("by", [["-1", "None"], ...all]),
  };
}
