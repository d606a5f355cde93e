/** Shows the points of a result as lines, bars or single figures, and the values under the pointer. */
/** @import { Points } from "./chart-data.js" */
/** @import { Snapshot } from "./chart-plot.js" */
import { element } from "../elements.js";
import { COLOURS, plot } from "./chart-plot.js";

/** A screen reader gets this many points. */
const MAX_SPOKEN_POINTS = 60;

export class Chart {
  #area = element("div", { class: "drawing" });
  #readout = element("div", { class: "readout" });
  #caption = element("figcaption");
  main = element("figure", { class: "result-chart" }, this.#area, this.#readout, this.#caption);
  /** @type {Points | undefined} */
  #source;
  /** @type {Snapshot} */
  #shown = { points: [], names: [] };
  /** The distance of each drawn point from the left edge. @type {number[]} */
  #places = [];
  /** The same for the pointer, while it is over the chart. @type {number | undefined} */
  #pointer;

  constructor() {
    new ResizeObserver(() => this.#plot()).observe(this.#area);
    this.#area.onpointermove = ({ clientX }) =>
      this.#point(clientX - this.#area.getBoundingClientRect().left);
    this.#area.onpointerleave = () => this.#point(undefined);
  }

  /** @param {Points} source */
  draw(source) {
    this.#source = source;
    this.#shown = source.snapshot();
    const { points } = this.#shown;
    this.#caption.textContent =
      points.length === 0 ? `No points yet. ${source.caption}` : source.caption;
    this.main.dataset.kind = source.choice.kind;

    const figures = points
      .slice(0, MAX_SPOKEN_POINTS)
      .flatMap(({ label, values }) =>
        Array.from(values, ([name, json]) => [[label, name].filter(Boolean).join(" · "), json]),
      );
    this.main.ariaLabel = figures.map((figure) => figure.join(": ")).join(", ");

    if (this.#hasPlot) {
      this.#plot();
      this.#point(this.#pointer);
    } else {
      this.#area.replaceChildren(...figures.map(figureView));
      this.#readout.replaceChildren();
    }
  }

  get #hasPlot() {
    return this.#shown.points.length > 0 && this.#source.choice.kind !== "figure";
  }

  #plot() {
    if (!this.#hasPlot) return;

    const { drawing, x } = plot(
      this.#source,
      this.#shown,
      this.#area.clientWidth,
      this.#area.clientHeight,
    );
    this.#area.replaceChildren(drawing);
    this.#places = this.#shown.points.map(({ position }) => x(position));
  }

  /** Shows the values of the point nearest to the pointer, or else of the last. @param {number | undefined} pointer */
  #point(pointer) {
    this.#pointer = pointer;
    if (!this.#hasPlot) return;

    const distances = this.#places.map((place) =>
      Math.abs(place - (pointer ?? this.#places.at(-1))),
    );
    const { label, values } = this.#shown.points.at(distances.indexOf(Math.min(...distances)));
    const entries = this.#shown.names.map((name, index) => {
      const swatch = element("span", { class: "swatch" });
      swatch.style.background = COLOURS[index];
      return element("span", {}, swatch, `${name}: ${values.get(name) ?? "–"}`);
    });
    this.#readout.replaceChildren(element("span", {}, label), ...entries);
  }
}

/** @param {string[]} figure */
function figureView([label, json]) {
  const grouped = json.replace(/^-?\d+/, (whole) => whole.replace(/\B(?=(\d{3})+$)/g, ","));
  return element("p", {}, element("strong", {}, grouped), element("span", {}, label));
}
