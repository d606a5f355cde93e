/**
 * Joins relations, topics, groups, connectors and queries to one graph. The group of a sink connector or a query becomes a
 * part of its vertex. A relation also takes in its topic and its connector.
 */
/** @import { GroupRow, Pace, Relation, TopicRow } from "../types.js" */
import { Directory, isViewGroup, ownsTopic } from "../relations/directory.js";

/**
 * @typedef {object} Vertex
 * @property {string} id
 * @property {"topic" | "group" | "connector" | "query" | "relation"} kind
 * @property {string} name
 * @property {string} label What it is, such as "Source" or "Table".
 * @property {string[]} path The parts of its address.
 * @property {Record<string, string>} [parameters] Those of its address.
 * @property {Relation[]} [relations] The one that it stands for, or those of a bundle.
 * @property {string} [bundle] The key of the bundle that it joins in a large flow.
 * @property {string | null} [state]
 * @property {TopicRow} [topic]
 * @property {Pace} [pace]
 * @property {number | null} [delay] That of its slowest table, in milliseconds.
 *
 * @typedef {{ from: string, to: string, isMoving: boolean }} Edge
 * @typedef {{ vertices: Vertex[], edges: Edge[] }} Graph
 * @typedef {{ cluster: string, name: string, isSink: boolean, isManaged?: boolean, state: string, delay?: number | null, topics: string[], group: string, queue: string | null }} FlowConnector
 * @typedef {{ id: string, state: string, sources: string[], sinks: string[] }} FlowQuery
 * Its sources and sinks are topics.
 */

/** @param {{ topics: TopicRow[], groups: GroupRow[], connectors: FlowConnector[], queries: FlowQuery[], directory?: Directory }} parts @returns {Graph} */
export function build({ topics, groups, connectors, queries, directory = new Directory() }) {
  const known = new Map(topics.map((topic) => [topic.name, topic]));
  const unclaimed = new Map(groups.map((group) => [group.id, group]));
  /** @type {Map<string, Vertex>} */
  const vertices = new Map();
  /** @type {Map<string, Edge>} */
  const edges = new Map();
  const standIns = standInsOf(directory);

  /** @param {Vertex} vertex @param {string[]} inputs @param {string[]} outputs @param {GroupRow | undefined} group */
  const add = (vertex, inputs, outputs, group) => {
    // A query reads each record again from its repartition topic, which is not drawn.
    const read = vertex.relations?.[0].query?.sources ?? inputs;
    const rates = group?.topics
      .filter(({ name }) => read.includes(name))
      .flatMap(({ pace }) => pace.rate ?? []);
    const pace =
      group && rates?.length
        ? { ...group.pace, rate: rates.reduce((sum, it) => sum + it) }
        : group?.pace;
    vertices.set(vertex.id, { ...vertex, pace });
    if (group) unclaimed.delete(group.id);
    const isRunning = vertex.kind === "group" || isWorking(vertex);
    const connect = (/** @type {string} */ name, /** @type {boolean} */ isInput) => {
      const topic = known.get(name);
      if (!topic) return;
      const id = standIns.get(name) ?? `topic ${name}`;
      if (id === vertex.id) return;
      if (!standIns.has(name))
        vertices.set(id, {
          id,
          kind: "topic",
          name,
          label: "Topic",
          path: ["topics", name],
          topic,
        });
      const rate =
        isInput && group ? group.topics.find((read) => read.name === name)?.pace.rate : topic.rate;
      const [from, to] = isInput ? [id, vertex.id] : [vertex.id, id];
      edges.set(JSON.stringify([from, to]), { from, to, isMoving: isRunning && Boolean(rate) });
    };
    inputs.forEach((name) => connect(name, true));
    outputs.forEach((name) => connect(name, false));
  };

  for (const relation of directory.all) {
    const vertex = relationVertex(relation, directory);
    const own = relation.topic ? [relation.topic] : [];
    const queue = relation.deadLetterTopic ? [relation.deadLetterTopic] : [];
    if (relation.kind === "source")
      add({ ...vertex, topic: known.get(own[0]) }, own, [], undefined);
    else add(vertex, relation.inputTopics, [...own, ...queue], groupOf(relation, groups));

    for (const input of directory.inputsOf(relation)) {
      const rate = known.get(input.topic ?? own[0])?.rate;
      const edge = { from: input.id, to: vertex.id, isMoving: isWorking(vertex) && Boolean(rate) };
      edges.set(JSON.stringify([edge.from, edge.to]), edge);
    }
  }
  for (const {
    cluster,
    name,
    isSink,
    state,
    delay,
    topics,
    group,
    queue,
    isManaged,
  } of connectors) {
    if (isManaged && directory.all.some(({ connector }) => connector?.name === name)) continue;
    const vertex = {
      id: `connector ${cluster} ${name}`,
      name,
      state,
      delay,
      path: ["connectors", cluster, name],
    };
    const outputs = [...(isSink ? [] : topics), ...(queue ? [queue] : [])];
    add(
      { ...vertex, kind: "connector", label: isSink ? "Sink connector" : "Source connector" },
      isSink ? topics : [],
      outputs,
      isSink ? unclaimed.get(group) : undefined,
    );
  }
  for (const { id, state, sources, sinks } of queries) {
    const group = groups.find(
      (group) => group.id.startsWith("_confluent-ksql-") && group.id.endsWith(`query_${id}`),
    );
    add(
      {
        id: `query ${id}`,
        kind: "query",
        name: id,
        label: "ksqlDB query",
        state,
        path: group ? ["groups", group.id] : ["sql"],
      },
      sources,
      sinks,
      group,
    );
  }
  for (const group of [...unclaimed.values()]) {
    if (isViewGroup(group.id) || directory.ofGroup(group.id).length > 0) continue;
    const inputs = group.topics
      .map(({ name }) => name)
      .filter((name) => known.get(name)?.isInternal === false);
    const vertex = {
      id: `group ${group.id}`,
      name: group.id,
      label: groupLabel(group),
      state: group.state,
      path: ["groups", group.id],
    };
    if (inputs.length > 0) add({ ...vertex, kind: "group" }, inputs, [], group);
  }
  return { vertices: [...vertices.values()], edges: [...edges.values()] };
}

/** The types `Classic` and `Consumer` are two protocols of consumer groups. @param {GroupRow} group */
function groupLabel({ type }) {
  return type === "Share" || type === "Streams" ? `${type} group` : "Consumer group";
}

/** The trunk of a family reads the sources for its members. @param {Relation} relation @param {GroupRow[]} groups */
function groupOf({ group, query, connector }, groups) {
  const member = groups.find(({ id }) => id === (group ?? connector?.group));
  const trunk = groups.find(({ id }) => id === query?.family?.group);
  if (!member || !trunk) return member;

  const lag = trunk.pace.lag == null ? null : trunk.pace.lag + (member.pace.lag ?? 0);
  return { ...trunk, id: member.id, pace: { ...trunk.pace, lag } };
}

/** @param {Vertex} vertex */
function isWorking({ state, relations }) {
  return relations
    ? !["failed", "waiting", "paused", "stopped"].includes(state ?? "")
    : state === "RUNNING";
}

/** Returns the id of the relation that is drawn for a topic: its table or view, or else its only source. @param {Directory} directory */
function standInsOf(directory) {
  /** @type {Map<string, string>} */
  const standIns = new Map();
  for (const [topic, relations] of groupBy(directory.all, (it) => it.topic)) {
    const sources = relations.filter(({ kind }) => kind === "source");
    const standIn = relations.find(ownsTopic) ?? (sources.length === 1 ? sources[0] : null);
    if (topic && standIn) standIns.set(topic, standIn.id);
  }
  return standIns;
}

/** @param {Relation} relation @param {Directory} directory @returns {Vertex} */
function relationVertex(relation, directory) {
  const { id, kind, title, label, path, status, connector } = relation;
  const innerKind = kind.endsWith("view") ? "query" : "relation";
  return {
    id,
    kind: connector || kind === "sink" ? "connector" : innerKind,
    name: title,
    label,
    path,
    state: status.state,
    delay: status.delay,
    relations: [relation],
    bundle: directory.bundleOf(relation),
  };
}

/** A relation is also found by its topic and its connector. @param {Vertex} vertex */
function namesOf({ name, relations = [] }) {
  const others = relations.flatMap((it) => [it.name, it.topic, it.connector?.name]);
  return [name, ...others].flatMap((it) => it?.toLowerCase() ?? []);
}

/** @param {Vertex} vertex @param {string} text */
export function isNamed(vertex, text) {
  return namesOf(vertex).includes(text.trim().toLowerCase());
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
  const exact = graph.vertices.filter((vertex) => isNamed(vertex, wanted));
  const first = (
    exact.length > 0
      ? exact
      : graph.vertices.filter((vertex) => namesOf(vertex).some((name) => name.includes(wanted)))
  ).map(({ id }) => id);
  const [downstream, upstream] = [
    neighbours(graph.edges, "from", "to"),
    neighbours(graph.edges, "to", "from"),
  ];
  return subgraph(graph, new Set([...reachable(first, downstream), ...reachable(first, upstream)]));
}
