/** The flow of data as a picture: relations, connectors, topics, queries and groups, with their rates and lag. */
/** @import { Graph, Vertex } from "./graph.js" */
/** @import { Place } from "./layout.js" */
/** @import { Finding, Visit } from "../types.js" */
import { TONES, healthView, isProblem } from "../health.js";
import { concerns } from "../relations/directory.js";
import { address, remember } from "../router.js";
import { arrange, fill, h, svg } from "../ui/dom.js";
import { input } from "../ui/form.js";
import { count, counted, duration, rate, short, words } from "../ui/format.js";
import { icon } from "../ui/icons.js";
import { button, callout, emptyState, page, stateTone } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { bundled } from "./bundles.js";
import { lineage } from "./graph.js";
import { layOut } from "./layout.js";
import { loadFlow } from "./load.js";

const MAX_VERTICES = 120;
/** In pixels. Vertices are as wide as the room allows, and have room for "Materialized view". */
const [HEIGHT, ROW, GAP, MIN_WIDTH, MAX_WIDTH] = [92, 112, 24, 148, 200];
/** A graph that is too wide shrinks by up to this factor before it scrolls. */
const MIN_ZOOM = 0.75;

/** @param {Vertex} vertex */
function facts({ topic, pace, state, delay }) {
  if (topic) {
    const noun = topic.records === 1 ? "record" : "records";
    const records = `${topic.isEstimate ? "~" : ""}${short(topic.records)} ${noun}`;
    return topic.rate ? `${rate(topic.rate)} · ${records}` : records;
  }
  const isWell = !state || stateTone(state) === "good";
  const activity =
    isWell && pace?.rate ? rate(pace.rate) : state === "Empty" ? "No members" : words(state ?? "");
  const lag = pace?.lag != null && `lag ${short(pace.lag)}`;
  return [activity, delay == null ? lag : `delay ${duration(delay)}`].filter(Boolean).join(" · ");
}

/** @param {Finding} finding @param {Vertex} vertex */
function isAbout(finding, { kind, name, path, relations }) {
  const { subject, server } = finding;
  if (relations)
    return relations.some((it) => concerns(finding, it) || subject === `topic \`${it.topic}\``);
  return subject === `${kind} \`${name}\`` && (kind !== "connector" || server === path[1]);
}

/** @param {Visit} visit */
export function view({ query, signal }) {
  /** @type {Graph} */
  let graph = { vertices: [], edges: [] };
  /** @type {Map<string, HTMLAnchorElement>} */
  let links = new Map();
  /** @type {Finding[]} */
  let findings = [];
  const wires = svg("svg", { "aria-hidden": "true" });
  const canvas = h("div");
  const board = h("div", { class: "flow scroller" }, canvas);
  const [notices, footer] = [h("div", { class: "findings" }), h("div")];
  const oninput = () => {
    remember({ q: filter.value });
    draw();
  };
  const label = "Follow a view, topic or other name";
  const filter = input({
    type: "search",
    placeholder: label,
    "aria-label": label,
    value: query.get("q"),
    oninput,
  });

  function draw() {
    const shown = bundled(filter.value.trim() ? lineage(graph, filter.value) : graph, filter.value);
    const { places, routes, columns, rows, omitted } = layOut(shown, MAX_VERTICES);
    const room = (board.clientWidth - 32 + GAP) / columns - GAP;
    // A graph that scrolls anyway need not cut its names.
    const scrolls = room + GAP < (MIN_WIDTH + GAP) * MIN_ZOOM;
    const width = scrolls
      ? (MIN_WIDTH + MAX_WIDTH) / 2
      : Math.floor(Math.min(MAX_WIDTH, Math.max(MIN_WIDTH, room)));
    const point = (/** @type {Place} */ { column, row }) => ({
      x: column * (width + GAP),
      y: row * ROW,
    });
    const fit = (board.clientWidth - 32) / (columns * (width + GAP) - GAP);
    Object.assign(canvas.style, {
      width: `${columns * (width + GAP) - GAP}px`,
      zoom: fit < 1 && fit >= MIN_ZOOM ? fit : 1,
      height: `${(rows - 1) * ROW + HEIGHT}px`,
    });
    fill(
      wires,
      Array.from(routes, ([edge, route]) => wire(route.map(point), width, edge.isMoving)),
    );

    const names = new Map(shown.vertices.map(({ id, name }) => [id, name]));
    const placed = shown.vertices.flatMap((vertex) =>
      Array.of(places.get(vertex.id)).flatMap((place) => (place ? [{ vertex, place }] : [])),
    );
    // The keyboard follows the data.
    placed.sort((a, b) => a.place.column - b.place.column || a.place.row - b.place.row);
    links = new Map(
      placed.map(({ vertex, place }) => {
        const link = links.get(vertex.id) ?? h("a");
        const targets = [...routes.keys()]
          .filter(({ from }) => from === vertex.id)
          .map(({ to }) => names.get(to));
        const finding = findings.find((finding) => isAbout(finding, vertex));
        const own = vertex.topic?.offline
          ? "bad"
          : (vertex.relations?.[0].status.tone ?? stateTone(vertex.state ?? "running"));
        const tone = finding && own !== "bad" ? TONES[finding.status] : own;
        Object.assign(link, {
          href: address(vertex.path, vertex.parameters),
          title: finding ? `${vertex.name} ${finding.what}` : vertex.name,
          className: `node ${vertex.kind} ${tone}`,
        });
        link.classList.toggle("bundle", vertex.parameters !== undefined);
        const { x, y } = point(place);
        Object.assign(link.style, {
          left: `${x}px`,
          top: `${y}px`,
          width: `${width}px`,
          height: `${HEIGHT}px`,
        });
        fill(
          link,
          h("span", { class: "kind" }, icon(vertex.kind), vertex.label),
          h(
            "strong",
            {},
            vertex.kind === "query" ? vertex.name.replace(/^C[ST]AS_(.*)_\d+$/, "$1") : vertex.name,
          ),
          h("span", { class: "quiet" }, facts(vertex)),
          targets.length > 0 && h("span", { class: "unseen" }, `flows to ${targets.join(", ")}`),
        );
        return [vertex.id, link];
      }),
    );
    arrange(canvas, [wires, ...links.values()]);
    board.hidden = places.size === 0;
    const title = filter.value.trim() ? "Nothing with this name is in a flow" : "Nothing flows yet";
    if (board.hidden)
      fill(
        footer,
        emptyState(
          "flow",
          title,
          "A topic appears here when a connector, a query or a group uses it.",
        ),
      );
    else
      fill(
        footer,
        omitted > 0 &&
          h(
            "p",
            { class: "none" },
            `${count(omitted)} more are not shown. Enter a name to follow its data.`,
          ),
      );
  }

  const observer = new ResizeObserver(() => requestAnimationFrame(draw));
  observer.observe(board);
  signal.addEventListener("abort", () => observer.disconnect());
  const receive = (/** @type {Awaited<ReturnType<typeof loadFlow>>} */ flow) => {
    graph = flow.graph;
    fill(
      notices,
      flow.problems.map((problem) => callout("warning", problem)),
    );
    draw();
  };
  const bar = h(
    "div",
    { class: "bar" },
    h("div", { class: "filter" }, icon("search"), filter),
    h("span", { class: "quiet" }, "Dashed lines carry records now."),
  );

  // The findings are below the flow, which may fill several screens. So the head counts them.
  const showFindings = () => {
    health.fold.open = true;
    health.fold.querySelector("summary")?.focus({ preventScroll: true });
    health.element.scrollIntoView();
  };
  const alarm = button("", showFindings, { hidden: true });
  const health = healthView(signal, 0, (found) => {
    findings = found.findings.filter(isProblem);
    const isBroken = findings.some(({ status }) => status === "broken");
    alarm.hidden = findings.length === 0;
    alarm.className = `alarm ${isBroken ? "bad" : "warning"}`;
    fill(alarm, icon("warning"), counted(findings.length, "problem"));
    draw();
  });

  return page(
    ["Flow"],
    alarm,
    live(signal, () => loadFlow(signal), receive, [
      notices,
      h("div", { class: "card" }, bar, board, footer),
    ]),
    health.element,
  );
}

/** An arrow through the places of a route. @param {{ x: number, y: number }[]} points @param {number} width @param {boolean} isMoving */
function wire([first, ...rest], width, isMoving) {
  let [x, y] = [first.x + width, first.y + HEIGHT / 2];
  let path = `M${x} ${y}`;
  rest.forEach((next, index) => {
    const isLast = index === rest.length - 1;
    const [toX, toY] = [next.x - (isLast ? 2 : 0), next.y + HEIGHT / 2];
    path += `C${x + GAP * 0.6} ${y} ${toX - GAP * 0.8} ${toY} ${toX} ${toY}${isLast ? "" : `h${width}`}`;
    [x, y] = [isLast ? toX : toX + width, toY];
  });
  const head = svg("path", { d: `M${x - 5} ${y - 4}l5 4l-5 4` });
  return svg(
    "g",
    { class: isMoving ? "edge moving" : "edge" },
    svg("path", { class: "wire", d: path }),
    head,
  );
}
