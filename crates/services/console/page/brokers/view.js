/** Brokers with their disks, the quorum of controllers, and the partitions that are moving. */
/** @import { Broker, Brokers, LogDir, Move, Part, Visit, Voter } from "../types.js" */
/** @import { Tone } from "../ui/layout.js" */
/** @import { Column } from "../ui/table.js" */
import { explain, setup, url } from "../api.js";
import { configsView } from "../topics/configs.js";
import { fill, h } from "../ui/dom.js";
import { UNKNOWN, bytes, count, duration } from "../ui/format.js";
import { badge, card, figures, link, page, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { memoryView } from "./memory.js";

/** @param {Broker} broker */
const sizeOf = ({ dirs }) =>
  dirs && !dirs.problem ? dirs.items.reduce((sum, { size }) => sum + size, 0) : null;

/** @param {Broker | undefined} broker @returns {[text: string, tone: Tone]} */
function stateOf(broker) {
  if (!broker) return ["Not registered", "bad"];
  if (broker.isFenced) return ["Fenced", "bad"];
  if (!broker.mark) return ["Serving", "good"];
  return [broker.mark === "draining" ? "Draining" : "In maintenance", "warning"];
}

/** @param {LogDir} dir */
function diskView({ total, usable, problem }) {
  if (problem) return badge(problem, "bad");
  if (!total || usable === null) return UNKNOWN;
  const used = 1 - usable / total;
  const bar = h("progress", {
    class: used > 0.9 ? "bad" : null,
    value: used.toFixed(2),
    "aria-label": "Used share of the disk",
  });
  return h("div", { class: "disk" }, bar, `${bytes(usable)} free`);
}

/** @type {Column<Broker>[]} */
const BROKERS = [
  {
    title: "Broker",
    value: ({ id }) => id,
    cell: ({ id }) => link(["brokers", String(id)], {}, `Broker ${id}`),
  },
  { title: "State", cell: (broker) => badge(...stateOf(broker)) },
  { title: "Address", value: ({ address }) => address, kind: "minor" },
  { title: "Rack", value: ({ rack }) => rack, kind: "minor" },
  numberColumn("Leaders", ({ leaders }) => leaders),
  numberColumn("Replicas", ({ replicas }) => replicas, count, "minor"),
  numberColumn("Size", sizeOf, bytes, "minor"),
  {
    title: "Disks",
    cell: ({ dirs }) =>
      dirs?.items.length ? dirs.items.map(diskView) : h("span", { title: dirs?.problem }, UNKNOWN),
    kind: "minor",
  },
];

/** @type {Column<Voter>[]} */
const VOTERS = [
  { title: "Node", value: ({ id }) => id },
  {
    title: "Role",
    value: ({ role }) => role,
    cell: ({ role }) => badge(role, role === "Leader" ? "good" : "plain"),
  },
  { title: "Log end offset", value: ({ logEndOffset }) => logEndOffset, kind: "number minor" },
  numberColumn("Lag", ({ lag }) => lag),
  numberColumn(
    "Last fetch",
    ({ lastFetch }) => lastFetch,
    (ms) =>
      ms === null
        ? UNKNOWN
        : `${duration(Math.max(0, Math.round((Date.now() - ms) / 1000) * 1000))} ago`,
    "minor",
  ),
];

/** @type {Column<Move>[]} */
const MOVES = [
  {
    title: "Topic",
    value: ({ topic }) => topic,
    cell: ({ topic }) => link(["topics", topic], { tab: "partitions" }),
  },
  numberColumn("Partition", ({ partition }) => partition, String),
  {
    title: "From brokers",
    cell: ({ replicas, adding }) => replicas.filter((id) => !adding.includes(id)).join(", "),
  },
  {
    title: "To brokers",
    cell: ({ replicas, removing }) => replicas.filter((id) => !removing.includes(id)).join(", "),
  },
];

/** @type {Column<LogDir>[]} */
const DIRS = [
  { title: "Directory", value: ({ path }) => path, kind: "wraps" },
  numberColumn("Size", ({ size }) => size, bytes),
  { title: "Disk", cell: diskView },
];

/** @type {Column<[node: string, version: string | null]>[]} */
const VERSIONS = [
  { title: "Process", value: ([node]) => node, cell: ([node]) => withCode(node), kind: "wraps" },
  { title: "Version", value: ([, version]) => version ?? "not reported" },
];

/** It is loaded apart from the brokers, because it may wait for a server that is down. @param {AbortSignal} signal */
function versionsView(signal) {
  const table = new Table({ label: "Versions", columns: VERSIONS, key: ([node]) => node });
  const draw = (/** @type {{ versions: Record<string, string | null> }} */ { versions }) =>
    table.update(Object.entries(versions));
  return live(signal, "api/versions", draw, card("Versions", [], table.element), 15000);
}

/**
 * A card with a list that may have failed by itself.
 * @template Row
 * @param {string} label @param {Column<Row>[]} columns @param {(row: Row) => string | number} key @param {string} none
 */
function partCard(label, columns, key, none) {
  const empty = h("p", { class: "none" });
  const table = new Table({ label, columns, key, empty });
  const update = (/** @type {Part<Row> | null} */ part) => {
    fill(empty, part?.problem ? explain(part.problem) : none);
    table.update(part?.items ?? []);
  };
  return { element: card(label, [], table.element), update };
}

/** @param {Visit} visit */
export function view(visit) {
  if (visit.names.length > 0) return brokerView(visit);
  const numbers = figures();
  const table = new Table({ label: "Brokers", columns: BROKERS, key: ({ id }) => id });
  const voters = partCard(
    "Controller quorum",
    VOTERS,
    ({ id, role }) => `${id} ${role}`,
    "The cluster has no quorum.",
  );
  const moving = partCard(
    "Moves in progress",
    MOVES,
    ({ topic, partition }) => `${topic} ${partition}`,
    "No partition is moving.",
  );
  const memory = h("div", { hidden: true });
  const draw = (/** @type {Brokers} */ { brokers, quorum, moves }) => {
    // Metrics need the same right as the quorum, and opening this page must cause no denial.
    if (memory.hidden && setup.hasSql && !quorum.problem) {
      fill(memory, memoryView(visit.signal));
      memory.hidden = false;
    }
    const serving = brokers.filter(({ isFenced }) => !isFenced).length;
    const leader = quorum.items.find(({ role }) => role === "Leader");
    numbers.update([
      ["Serving", `${serving} of ${brokers.length}`, serving < brokers.length && "bad"],
      ["Active controller", leader ? `Node ${leader.id}` : UNKNOWN],
      ["Replicas", count(brokers.reduce((sum, { replicas }) => sum + replicas, 0))],
      ["Moving partitions", count(moves.problem ? null : moves.items.length)],
    ]);
    table.update(brokers);
    voters.update(quorum);
    moving.update(moves);
  };
  const content = [
    numbers.element,
    h("div", { class: "card" }, table.element),
    h("div", { class: "halves" }, voters.element, moving.element),
    versionsView(visit.signal),
    memory,
  ];
  return page(["Brokers"], [], live(visit.signal, "api/brokers", draw, content, 5000));
}

/** @param {Visit} visit */
function brokerView(visit) {
  const [id] = visit.names;
  const numbers = figures();
  const dirs = partCard("Log directories", DIRS, ({ path }) => path, "The broker does not answer.");
  const draw = (/** @type {Brokers} */ { brokers }) => {
    const broker = brokers.find((known) => String(known.id) === id);
    numbers.update([
      ["State", ...stateOf(broker)],
      ["Address", broker?.address ?? UNKNOWN],
      ["Leaders", count(broker?.leaders)],
      ["Replicas", count(broker?.replicas)],
    ]);
    dirs.update(broker?.dirs ?? null);
  };
  return page(
    [`Broker ${id}`, ["Brokers", "brokers"]],
    [],
    live(visit.signal, "api/brokers", draw, [numbers.element, dirs.element], 5000),
    configsView(visit, url`api/brokers/${id}/configs`),
  );
}
