/** Keeps a large flow readable: relations of one kind, schema, step and state become one vertex. */
/** @import { Edge, Graph, Vertex } from "./graph.js" */
import { groupBy, isNamed } from "./graph.js";

/** A flow with more relations gets bundles. */
const MAX_SINGLE_RELATIONS = 16;
const MIN_MEMBERS = 4;

/** @param {Graph} graph @param {string} followed The name of a vertex that stays single. @returns {Graph} */
export function bundled(graph, followed) {
  const candidates = graph.vertices.filter((it) => it.bundle && !isNamed(it, followed));
  if (candidates.length <= MAX_SINGLE_RELATIONS) return graph;

  /** By the ids of their members. @type {Map<string, Vertex>} */
  const bundles = new Map();
  for (const members of groupBy(candidates, ({ bundle }) => bundle).values()) {
    if (members.length < MIN_MEMBERS) continue;
    const bundle = bundleOf(members);
    for (const { id } of members) bundles.set(id, bundle);
  }

  /** @type {Map<string, Edge>} */
  const edges = new Map();
  for (const edge of graph.edges) {
    const from = bundles.get(edge.from)?.id ?? edge.from;
    const to = bundles.get(edge.to)?.id ?? edge.to;
    const key = JSON.stringify([from, to]);
    if (from !== to && !edges.get(key)?.isMoving) edges.set(key, { ...edge, from, to });
  }

  const vertices = new Set(graph.vertices.map((vertex) => bundles.get(vertex.id) ?? vertex));
  return { vertices: [...vertices], edges: [...edges.values()] };
}

/** @param {Vertex[]} members @returns {Vertex} */
function bundleOf(members) {
  const [{ kind, label, state, bundle = "" }] = members;
  const relations = members.flatMap((it) => it.relations ?? []);
  const delays = members.flatMap(({ delay }) => delay ?? []);
  return {
    id: `bundle ${bundle}`,
    kind,
    label: relations[0].schema || "Databases",
    name: `${members.length} ${label.toLowerCase()}s`,
    path: ["relations"],
    parameters: { bundle },
    state,
    delay: delays.length > 0 ? Math.max(...delays) : null,
    relations,
  };
}
