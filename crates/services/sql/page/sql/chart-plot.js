/** Draws the lines or bars of a chart as SVG, with their axes. */
/** @import { Axis } from "./chart-axes.js" */
/** @import { Points } from "./chart-data.js" */
import { svg } from "../elements.js";
import { LETTER_WIDTH, labelAxis, numberAxis, timeAxis } from "./chart-axes.js";

/** @typedef {ReturnType<Points["snapshot"]>} Snapshot */
/** @typedef {(value: number) => number} Scale Turns a value into pixels. */
/** @typedef {{ position: number, value: number }[]} Series A value is NaN where the row has no number. */

export const COLOURS = [
  "#1593a0",
  "#d9730d",
  "#8a63d2",
  "#3a9a4f",
  "#d6456f",
  "#4a7fe0",
  "#a08618",
  "#7d8d96",
];
/** In pixels, as are the next three. */
const MARGIN = { top: 12, side: 40, bottom: 40 };
const TICK_DISTANCE = { x: 90, y: 40 };
const LINE_HEIGHT = 16;
const LABEL_GAP = 8;
/** The part of its place that a group of bars fills. */
const BARS_WIDTH = 0.7;
const SINGLE_SLOT_MS = 60_000;
const MAX_DOTS = 100;

/** Returns the drawing, and where it puts a position. @param {Points} source @param {Snapshot} shown @param {number} width @param {number} height */
export function plot(source, { points, names }, width, height) {
  const hasBars = source.choice.kind === "bars";
  const allSeries = names.map((name) =>
    points
      .filter(({ values }) => values.has(name))
      .map(({ position, values }) => ({ position, value: Number(values.get(name)) })),
  );

  const yAxis = valueAxis(allSeries, hasBars, height - MARGIN.bottom - MARGIN.top);
  const left = Math.max(
    MARGIN.side,
    ...yAxis.ticks.map(({ lines }) => lines[0].length * LETTER_WIDTH + 2 * LABEL_GAP),
  );
  const right = Math.max(left + 1, width - (source.isScaled ? MARGIN.side : LABEL_GAP));
  const slot = hasBars ? slotOf(source, points) : 0;
  const xAxis = positionAxis(source, points, slot, right - left);
  const x = scale(xAxis, left, right);

  const longestLabel = Math.max(...xAxis.ticks.map(({ lines }) => lines[0].length));
  const bottom =
    height - (xAxis.angle ? longestLabel * LETTER_WIDTH + 2 * LABEL_GAP : MARGIN.bottom);
  const y = scale(yAxis, bottom, MARGIN.top);

  const drawing = svg("svg", { "aria-hidden": "true" });
  for (const { value, lines } of yAxis.ticks) {
    drawing.append(
      svg("path", { class: "rule", d: `M${left} ${y(value)}H${right}` }),
      svg(
        "text",
        { x: left - LABEL_GAP, y: y(value), dy: "0.35em", "text-anchor": "end" },
        lines[0],
      ),
    );
  }
  for (const { value, lines } of xAxis.ticks) {
    if (xAxis.angle) {
      const transform = `translate(${x(value)} ${bottom + LABEL_GAP}) rotate(-${xAxis.angle})`;
      drawing.append(svg("text", { transform, dy: "0.35em", "text-anchor": "end" }, lines[0]));
      continue;
    }
    const spans = lines.map((text) => svg("tspan", { x: x(value), dy: LINE_HEIGHT }, text));
    drawing.append(svg("text", { y: bottom, "text-anchor": "middle" }, ...spans));
  }
  allSeries.forEach((series, index) => {
    const shapes = hasBars
      ? bars(series, { slot, index, count: names.length }, x, y)
      : line(series, x, y);
    drawing.append(svg("g", { color: COLOURS[index], fill: "currentColor" }, ...shapes));
  });
  return { drawing, x };
}

/** @param {Series[]} allSeries @param {boolean} hasBars @param {number} height */
function valueAxis(allSeries, hasBars, height) {
  const values = allSeries
    .flatMap((series) => series.map(({ value }) => value))
    .filter(Number.isFinite);
  // Bars that do not begin at zero would exaggerate their differences.
  if (hasBars || values.length === 0) values.push(0);

  const min = values.reduce((one, other) => Math.min(one, other));
  const max = values.reduce((one, other) => Math.max(one, other));
  return numberAxis(min, max, Math.max(1, height / TICK_DISTANCE.y));
}

/** Returns how much of the axis the bars of one point may take. @param {Points} source @param {Snapshot["points"]} points */
function slotOf({ hasTimes }, points) {
  if (!hasTimes) return 1;
  const gaps = points
    .slice(1)
    .map(({ position }, index) => position - points[index].position)
    .filter((gap) => gap > 0);
  return gaps.length > 0 ? Math.min(...gaps) : SINGLE_SLOT_MS;
}

/** @param {Points} source @param {Snapshot["points"]} points @param {number} slot @param {number} width */
function positionAxis({ isScaled, hasTimes }, points, slot, width) {
  if (!isScaled)
    return labelAxis(
      points.map(({ label }) => label),
      width,
    );

  const min = points[0].position - slot / 2;
  const max = points.at(-1).position + slot / 2;
  // Labels between the bars of days would name hours that the data does not have.
  const steps = Math.max(
    1,
    Math.min(width / TICK_DISTANCE.x, slot ? (max - min) / slot : Infinity),
  );
  return (hasTimes ? timeAxis : numberAxis)(min, max, steps);
}

/** @param {Axis} axis @param {number} from @param {number} to @returns {Scale} */
function scale({ min, max }, from, to) {
  return (value) => from + ((value - min) / (max - min)) * (to - from);
}

/** The bars of several series stand side by side. @param {Series} series @param {{ slot: number, index: number, count: number }} place @param {Scale} x @param {Scale} y */
function bars(series, { slot, index, count }, x, y) {
  const width = (slot * BARS_WIDTH) / count;
  return series.filter(hasNumber).map(({ position, value }) =>
    svg("rect", {
      x: x(position - (slot * BARS_WIDTH) / 2 + index * width),
      y: y(Math.max(0, value)),
      width: Math.max(1, x(position + width) - x(position)),
      height: Math.abs(y(value) - y(0)),
    }),
  );
}

/** A NULL interrupts the line. @param {Series} series @param {Scale} x @param {Scale} y */
function line(series, x, y) {
  const steps = series.map((point, index) => {
    if (!hasNumber(point)) return "";
    const place = `${x(point.position).toFixed(1)} ${y(point.value).toFixed(1)}`;
    return hasNumber(series[index - 1]) ? `L${place}` : `M${place}h0`;
  });
  const pen = {
    fill: "none",
    stroke: "currentColor",
    "stroke-width": 2,
    "stroke-linecap": "round",
  };

  const dotted = series.length <= MAX_DOTS ? series.filter(hasNumber) : [];
  const dots = dotted.map(({ position, value }) =>
    svg("circle", { cx: x(position), cy: y(value), r: 3 }),
  );
  return [svg("path", { d: steps.join(""), ...pen }), ...dots];
}

/** @param {Series[number] | undefined} point */
function hasNumber(point) {
  return Number.isFinite(point?.value);
}
