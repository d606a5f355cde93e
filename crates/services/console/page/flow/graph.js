/** Joins topics, groups, connectors and queries to one graph. The group of a sink connector or a query becomes a part of its node. */
/** @import { GroupRow, Pace, TopicRow } from "../types.js" */

/**
 * @typedef {object} Vertex
 * @property {string} id
 * @property {"topic" | "group" | "connector" | "query"} kind
 * @property {string} name
 * @property {string} label What it is, such as "Source" or "Table".
 * @property {string[]} path The parts of its address.
 * @property {string | null} [state]
 * @property {TopicRow} [topic]
 * @property {Pace} [pace]
 * @property {number | null} [delay] That of its slowest table, in milliseconds.
 *
 * @typedef {{ from: string, to: string, isMoving: boolean }} Edge
 * @typedef {{ vertices: Vertex[], edges: Edge[] }} Graph
 * @typedef {{ cluster: string, name: string, isSink: boolean, state: string, delay?: number | null, topics: string[], group: string, queue: string | null }} FlowConnector
 * @typedef {{ id: string, state: string, sources: string[], sinks: string[], viewGroup?: string, trunkGroup?: string }} FlowQuery
 * Its sources and sinks are topics. A materialized view names its group, and that of its family.
 */

/** @param {{ topics: TopicRow[], groups: GroupRow[], connectors: FlowConnector[], queries: FlowQuery[] }} parts @returns {Graph} */
export function build({ topics, groups, connectors, queries }) {
  const known = new Map(topics.map((topic) => [topic.name, topic]));
  const unclaimed = new Map(groups.map((group) => [group.id, group]));
  /** @type {Map<string, Vertex>} */
  const vertices = new Map();
  /** @type {Map<string, Edge>} */
  const edges = new Map();

  /** @param {Vertex} vertex @param {string[]} inputs @param {string[]} outputs @param {GroupRow | undefined} group */
  const add = (vertex, inputs, outputs, group) => {
    // A query reads each record again from its repartition topic, which is not drawn.
    const rates = group?.topics
      .filter(({ name }) => inputs.includes(name))
      .flatMap(({ pace }) => pace.rate ?? []);
    const pace =
      group && rates?.length
        ? { ...group.pace, rate: rates.reduce((sum, it) => sum + it) }
        : group?.pace;
    vertices.set(vertex.id, { ...vertex, pace });
    if (group) unclaimed.delete(group.id);
    const isRunning = vertex.kind === "group" || vertex.state === "RUNNING";
    const connect = (/** @type {string} */ name, /** @type {boolean} */ isInput) => {
      const topic = known.get(name);
      if (!topic) return;
      const id = `topic ${name}`;
      vertices.set(id, { id, kind: "topic", name, label: "Topic", path: ["topics", name], topic });
      const rate =
        isInput && group ? group.topics.find((read) => read.name === name)?.pace.rate : topic.rate;
      const [from, to] = isInput ? [id, vertex.id] : [vertex.id, id];
      edges.set(JSON.stringify([from, to]), { from, to, isMoving: isRunning && Boolean(rate) });
    };
    inputs.forEach((name) => connect(name, true));
    outputs.forEach((name) => connect(name, false));
  };

  for (const { cluster, name, isSink, state, delay, topics, group, queue } of connectors) {
    const vertex = {
      id: `connector ${cluster} ${name}`,
      name,
      state,
      delay,
      path: ["connectors", cluster, name],
    };
    const outputs = [...(isSink ? [] : topics), ...(queue ? [queue] : [])];
    add(
      { ...vertex, kind: "connector", label: isSink ? "Sink" : "Source" },
      isSink ? topics : [],
      outputs,
      isSink ? unclaimed.get(group) : undefined,
    );
  }
  for (const { id, state, sources, sinks, viewGroup, trunkGroup } of queries) {
    const trunk = trunkGroup && unclaimed.get(trunkGroup);
    const group = viewGroup
      ? unclaimed.get(viewGroup)
      : groups.find(
          (group) => group.id.startsWith("_confluent-ksql-") && group.id.endsWith(`query_${id}`),
        );
    add(
      {
        id: `query ${id}`,
        kind: "query",
        name: id,
        label: viewGroup ? "View" : "Query",
        state,
        path: group ? ["groups", group.id] : ["sql"],
      },
      sources,
      sinks,
      group && trunk ? withTrunk(group, trunk) : group,
    );
  }
  for (const group of [...unclaimed.values()]) {
    // A dropped view keeps its group for a day.
    if (/^_confluent-ksql-.*query_view\./.test(group.id)) continue;
    const inputs = group.topics
      .map(({ name }) => name)
      .filter((name) => known.get(name)?.isInternal === false);
    const vertex = {
      id: `group ${group.id}`,
      name: group.id,
      label: "Group",
      state: group.state,
      path: ["groups", group.id],
    };
    if (inputs.length > 0) add({ ...vertex, kind: "group" }, inputs, [], group);
  }
  return { vertices: [...vertices.values()], edges: [...edges.values()] };
}

/** The trunk of a family reads the sources for its members. @param {GroupRow} member @param {GroupRow} trunk @returns {GroupRow} */
function withTrunk(member, trunk) {
  const lag = trunk.pace.lag == null ? null : trunk.pace.lag + (member.pace.lag ?? 0);
  return { ...trunk, id: member.id, pace: { ...trunk.pace, lag } };
}

/** @template Item, Key @param {Item[]} items @param {(item: Item) => Key} keyOf */
export function groupBy(items, keyOf) {
  /** @type {Map<Key, Item[]>} */
  const groups = new Map();
  for (const item of items) {
    if (!groups.has(keyOf(item))) groups.set(keyOf(item), []);
    groups.get(keyOf(item))?.push(item);
  }
  return groups;
}

/** Returns the neighbours of each vertex in one direction. @param {Edge[]} edges @param {"from" | "to"} own @param {"from" | "to"} other */
export function neighbours(edges, own, other) {
  const grouped = groupBy(edges, (edge) => edge[own]);
  return (/** @type {string} */ id) => (grouped.get(id) ?? []).map((edge) => edge[other]);
}

/** @param {Graph} graph @param {Set<string>} ids @returns {Graph} */
export function subgraph({ vertices, edges }, ids) {
  return {
    vertices: vertices.filter(({ id }) => ids.has(id)),
    edges: edges.filter(({ from, to }) => ids.has(from) && ids.has(to)),
  };
}

/** Returns the ids that can be reached from the first ones, the nearest first. @param {string[]} first @param {(id: string) => string[]} next */
export function reachable(first, next) {
  const found = new Set(first);
  for (const id of found) next(id).forEach((other) => found.add(other));
  return found;
}

/** Returns the vertices whose name has a text, with all that flows into them and out of them. @param {Graph} graph @param {string} text */
export function lineage(graph, text) {
  const wanted = text.trim().toLowerCase();
  const exact = graph.vertices.filter(({ name }) => name.toLowerCase() === wanted);
  const first = (
    exact.length > 0
      ? exact
      : graph.vertices.filter(({ name }) => name.toLowerCase().includes(wanted))
  ).map(({ id }) => id);
  const [downstream, upstream] = [
    neighbours(graph.edges, "from", "to"),
    neighbours(graph.edges, "to", "from"),
  ];
  return subgraph(graph, new Set([...reachable(first, downstream), ...reachable(first, upstream)]));
}
