/** Draws numbers over time as lines. The drawing stretches with its box; the labels are HTML and keep their size. */
/** @import { Chart, Maybe } from "../types.js" */
import { fill, h, svg } from "./dom.js";
import { bytes, count, rate, short, time } from "./format.js";

/** A line is not drawn across a pause in the samples that is longer than this, in milliseconds. */
const MAX_GAP = 150_000;

/** Returns a round number that is not below the value. @param {number} value @param {number} base 1000 or 1024. */
function ceiling(value, base) {
  const unit = base ** Math.floor(Math.log(Math.max(1, value)) / Math.log(base));
  return (
    unit *
    ([2, 4, 6, 10, 20, 40, 60, 100, 200, 400, 600].find((step) => step * unit >= value) ?? base)
  );
}

/** @param {string} title @param {string[]} names One for each line. @param {(value: Maybe) => string} format @param {(value: Maybe) => string} tick */
function lineChart(title, names, format, tick) {
  const legend = h("div", { class: "legend" });
  const drawing = svg("svg", {
    viewBox: "0 0 100 100",
    preserveAspectRatio: "none",
    "aria-hidden": "true",
  });
  const [scale, span, cursor] = ["scale", "span", "cursor"].map((name) =>
    h("div", { class: name }),
  );
  const waiting = h("p", { class: "waiting" }, "Collecting the first samples…");
  /** @type {number[]} */
  let times = [];
  /** @type {Maybe[][]} */
  let lines = [];
  /** The index of the point that the legend shows. -1 is the latest. */
  let chosen = -1;

  const x = (/** @type {number} */ index) =>
    (100 * (times[index] - times[0])) / Math.max(1, times[times.length - 1] - times[0]);
  const choose = (/** @type {number} */ index) => {
    chosen = Math.min(index, times.length - 1);
    cursor.hidden = chosen < 0;
    if (chosen >= 0) cursor.style.left = `${x(chosen)}%`;
    const entry = (/** @type {string} */ name, /** @type {number} */ line) =>
      h(
        "span",
        { class: `line-${line}` },
        name && `${name} `,
        h("strong", {}, format(lines[line]?.at(chosen) ?? null)),
      );
    fill(legend, chosen >= 0 && h("time", {}, time(times[chosen]).slice(11, 19)), names.map(entry));
  };
  const onpointermove = (/** @type {PointerEvent} */ event) => {
    const box = plot.getBoundingClientRect();
    const wanted = (100 * (event.clientX - box.left)) / box.width;
    const distances = times.map((_, index) => Math.abs(x(index) - wanted));
    choose(distances.indexOf(Math.min(...distances)));
  };
  const onkeydown = (/** @type {KeyboardEvent} */ event) => {
    const step = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (step) choose(Math.max(0, (chosen < 0 ? times.length - 1 : chosen) + step));
  };
  const leave = () => choose(-1);
  const label = `${title} over time. The arrow keys show earlier values.`;
  const plot = h(
    "div",
    {
      class: "plot",
      tabindex: 0,
      role: "img",
      "aria-label": label,
      onpointermove,
      onkeydown,
      onpointerleave: leave,
      onblur: leave,
    },
    drawing,
    cursor,
    waiting,
  );

  /** @param {Maybe[]} values @param {number} top */
  const paths = (values, top) => {
    /** @type {string[][]} */
    const runs = [];
    values.forEach((value, index) => {
      if (value === null) return;
      if (index === 0 || values[index - 1] === null || times[index] - times[index - 1] > MAX_GAP)
        runs.push([]);
      runs[runs.length - 1].push(
        `${x(index).toFixed(2)} ${(100 - (100 * value) / top).toFixed(2)}`,
      );
    });
    const area = (/** @type {string[]} */ run) => `M${run.join("L")}V100H${run[0].split(" ")[0]}z`;
    const stroke = runs.map((run) => `M${run.join("L")}h0`).join("");
    return [
      svg("path", { class: "area", d: runs.map(area).join("") }),
      svg("path", { class: "stroke", d: stroke }),
    ];
  };

  return {
    element: h(
      "section",
      { class: "card chart" },
      h("div", { class: "card-head" }, h("h2", {}, title), legend),
      h("div", { class: "axes" }, scale, plot, span),
    ),
    /** @param {number[]} allTimes @param {Maybe[][]} allLines */
    update(allTimes, allLines) {
      // A rate begins with the second sample.
      const first = Math.max(
        0,
        allTimes.findIndex((_, index) => allLines.some((line) => line[index] !== null)),
      );
      [times, lines] = [allTimes.slice(first), allLines.map((line) => line.slice(first))];
      const top = ceiling(
        Math.max(...lines.flat().map((value) => value ?? 0)) * 1.05,
        format === bytes ? 1024 : 1000,
      );
      waiting.hidden = times.length > 1;
      fill(
        drawing,
        waiting.hidden &&
          lines
            .map((values, line) => svg("g", { class: `line-${line}` }, paths(values, top)))
            .reverse(),
      );
      fill(
        scale,
        [top, top / 2, 0].map((value) => h("span", {}, tick(value))),
      );
      fill(
        span,
        waiting.hidden &&
          [times[0], times[times.length - 1]].map((ms) => h("span", {}, time(ms).slice(11, 19))),
      );
      choose(chosen);
    },
  };
}

/** The charts of a cluster, a topic or a group. */
export function activityCharts() {
  const records = lineChart("Records", ["Written", "Read"], rate, short);
  const lag = lineChart("Lag", [""], count, short);
  const size = lineChart("Size on disk", [""], bytes, bytes);
  return {
    element: h("div", { class: "charts" }, records.element, lag.element, size.element),
    /** @param {Chart} chart */
    update(chart) {
      records.update(chart.times, [chart.written, chart.read]);
      lag.update(chart.times, [chart.lag]);
      size.element.hidden = chart.size === null;
      if (chart.size) size.update(chart.times, [chart.size]);
    },
  };
}
