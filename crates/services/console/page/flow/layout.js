/** Places a graph in columns from left to right. Parts that are not connected go below each other. */
/** @import { Edge, Graph } from "./graph.js" */
import { groupBy, neighbours, reachable, subgraph } from "./graph.js";

/** @typedef {{ column: number, row: number }} Place A row may be a fraction. */
/** @typedef {{ places: Map<string, Place>, routes: Map<Edge, Place[]>, columns: number, rows: number, omitted: number }} Layout */

/** Free rows between two parts. */
const PART_GAP = 0.25;

/** @param {Graph} graph @param {number} limit The maximum number of vertices. @returns {Layout} */
export function layOut(graph, limit) {
  const [after, before] = [
    neighbours(graph.edges, "from", "to"),
    neighbours(graph.edges, "to", "from"),
  ];
  /** @type {Layout} */
  const layout = { places: new Map(), routes: new Map(), columns: 0, rows: 0, omitted: 0 };
  for (const { id } of graph.vertices) {
    const room = limit - layout.places.size;
    if (room <= 0) break;
    if (layout.places.has(id)) continue;
    const ids = [...reachable([id], (other) => [...after(other), ...before(other)])];
    addPart(layout, subgraph(graph, new Set(ids.slice(0, room))));
  }
  layout.omitted = graph.vertices.length - layout.places.size;
  return layout;
}

/** Returns the length of the longest path to each vertex. An edge that closes a cycle does not count. @param {Graph} graph */
function columnsOf({ vertices, edges }) {
  const [after, before] = [neighbours(edges, "from", "to"), neighbours(edges, "to", "from")];
  /** @type {Map<string, number>} */
  const columns = new Map();
  /** @param {string} id @returns {number} */
  const column = (id) => {
    if (!columns.has(id)) columns.set(id, -1).set(id, Math.max(-1, ...before(id).map(column)) + 1);
    return columns.get(id) ?? 0;
  };
  vertices.forEach(({ id }) => column(id));
  // What only feeds others stands right before them.
  for (const { id } of vertices.toSorted((a, b) => column(b.id) - column(a.id))) {
    if (after(id).length > 0)
      columns.set(id, Math.max(column(id), Math.min(...after(id).map(column)) - 1));
  }
  return column;
}

/** @param {Layout} layout @param {Graph} part */
function addPart(layout, part) {
  const column = columnsOf(part);
  /** @type {Map<string, Place & { inputs: Place[] }>} */
  const own = new Map(
    part.vertices.map(({ id }) => [id, { column: column(id), row: 0, inputs: [] }]),
  );
  const slots = [...own.values()];
  for (const edge of part.edges) {
    const [from, to] = [own.get(edge.from), own.get(edge.to)];
    if (!from || !to) continue;
    // A long edge has a row of its own in each column that it passes, so it crosses no vertex.
    /** @type {Place[]} */
    const route = [from];
    for (let at = from.column + 1; at < to.column; at++) {
      const slot = { column: at, row: 0, inputs: route.slice(-1) };
      slots.push(slot);
      route.push(slot);
    }
    if (from.column < to.column) to.inputs.push(route[route.length - 1]);
    layout.routes.set(edge, [...route, to]);
  }
  const byColumn = [...groupBy(slots, (slot) => slot.column)].sort(([a], [b]) => a - b);
  const height = Math.max(...byColumn.map(([, members]) => members.length));
  const top = layout.rows + (layout.rows > 0 ? PART_GAP : 0);
  for (const [index, members] of byColumn) {
    const wanted = (/** @type {(typeof slots)[0]} */ { inputs }) =>
      inputs.length > 0
        ? inputs.reduce((sum, { row }) => sum + row, 0) / inputs.length
        : top + height;
    members.sort((a, b) => wanted(a) - wanted(b));
    members.forEach((slot, place) => (slot.row = top + (height - members.length) / 2 + place));
    layout.columns = Math.max(layout.columns, index + 1);
  }
  own.forEach((place, id) => layout.places.set(id, place));
  layout.rows = top + height;
}
