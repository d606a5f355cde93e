/** One group: its lag in each partition, and its members. */
/** @import { Group, Member, Position, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { send, url } from "../api.js";
import { isViewGroup } from "../relations/directory.js";
import { workerNotice } from "../relations/links.js";
import { watchNames } from "../relations/load.js";
import { address, go } from "../router.js";
import { activityCharts } from "../ui/chart.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { count, counted, duration, rate, words } from "../ui/format.js";
import { action, callout, emptyState, figures, link, page, stateTone, tabs } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { outlook } from "./columns.js";
import { resetOffsets } from "./reset.js";

/** @type {Column<Position>[]} */
const POSITIONS = [
  { title: "Topic", value: ({ topic }) => topic, cell: ({ topic }) => link(["topics", topic]) },
  numberColumn("Partition", ({ partition }) => partition, String),
  {
    title: "Committed",
    value: ({ offset }) => offset,
    cell: ({ topic, partition, offset }) =>
      offset === null
        ? "No commit"
        : link(["topics", topic], { from: "offset", at: offset, partition }, offset),
    kind: "number",
  },
  { title: "Log end offset", value: ({ end }) => end, kind: "number minor" },
  numberColumn("Lag", ({ lag }) => lag),
  numberColumn("Behind by", ({ lagMs }) => lagMs, duration, "minor"),
  { title: "Client", value: ({ owners }) => owners.join(", ") || null, kind: "minor wraps" },
];

/** @type {Column<Member>[]} */
const MEMBERS = [
  {
    title: "Client",
    value: ({ client }) => client,
    cell: ({ client, id, instance }) => [
      h("span", { class: "name" }, client),
      h("small", { class: "below" }, instance ?? id),
    ],
  },
  { title: "Host", value: ({ host }) => host, kind: "minor" },
  {
    title: "Partitions",
    cell: ({ assignment }) => {
      const topics = Object.entries(assignment);
      return topics.length === 0
        ? "None"
        : topics.map(([topic, indexes]) =>
            h("div", {}, link(["topics", topic]), ` ${indexes.join(", ")}`),
          );
    },
  },
];

/** @param {Visit} visit */
export function groupView({ names: [id], query, signal }) {
  const { current, element: tabBar } = tabs(["groups", id], query, ["Offsets", "Members"]);
  const [numbers, notice, charts] = [figures(), h("div"), activityCharts()];
  const positions = new Table({
    label: "Offsets",
    columns: POSITIONS,
    key: ({ topic, partition }) => `${topic} ${partition}`,
    empty: emptyState("group", "No offsets", "The group has not committed an offset yet."),
  });
  const empty = emptyState("group", "No members", "No consumer of this group is running.");
  const members = new Table({
    label: "Members",
    columns: MEMBERS,
    key: (member) => member.id,
    empty,
  });
  /** @type {Group | undefined} */
  let latest;
  const draw = (/** @type {Group} */ group) => {
    latest = group;
    // A partition that never had a record has no lag, whether or not the group has committed.
    const relevant = group.partitions.filter(({ lag, end }) => lag !== null || end !== "0");
    const total = (
      /** @type {"lag" | "lagMs"} */ key,
      /** @type {(a: number, b: number) => number} */ combine,
    ) =>
      relevant.length > 0 && relevant.every((it) => it[key] !== null)
        ? relevant.reduce((sum, it) => combine(sum, it[key] ?? 0), 0)
        : null;
    const [lag, lagMs] = [total("lag", (a, b) => a + b), total("lagMs", Math.max)];
    numbers.update([
      [`${group.type} group`, words(group.state), stateTone(group.state)],
      ["Members", count(group.members.length)],
      ["Read", rate(group.pace.rate)],
      ["Lag", count(lag)],
      ["Behind by", duration(lagMs)],
      ["Catches up", outlook({ ...group.pace, lag, lagMs })],
    ]);
    fill(notice, caveats(group.partitions));
    charts.update(group.chart);
    positions.update(group.partitions);
    members.update(group.members);
  };
  const bar = h(
    "div",
    { class: "bar" },
    positions.filterField("Filter by topic or client", query),
    positions.exportButton("lag"),
  );
  const tab = h(
    "div",
    { class: "card" },
    current === "Members" ? members.element : [bar, positions.element],
  );
  const actions = [
    action("Delete", () => latest && deleteGroup(latest), { class: "danger" }),
    action("Reset offsets", () => latest && resetOffsets(latest), { class: "main" }),
  ];
  const ownership = h("div");
  watchNames(signal, (directory) => {
    const owners = directory.ofGroup(id);
    fill(ownership, workerNotice("group", owners));

    // Other offsets would stop a view.
    for (const button of actions)
      button?.toggleAttribute("hidden", owners.length > 0 && isViewGroup(id));
  });
  return page(
    [id, ["Groups", "groups"]],
    actions,
    live(signal, url`api/group?id=${id}`, draw, [
      ownership,
      numbers.element,
      notice,
      charts.element,
      tabBar,
      tab,
    ]),
  );
}

/** Says which part of the lag the group may never read. @param {Position[]} partitions */
function caveats(partitions) {
  const deleted = partitions.reduce((sum, it) => sum + (it.deleted ?? 0), 0);
  const uncommitted = partitions.filter(({ offset, lag }) => offset === null && lag);
  const beyond = partitions.filter(({ lag }) => (lag ?? 0) < 0);
  const texts = [
    beyond.length > 0 &&
      `The committed offset is beyond the end of the log in ${counted(beyond.length, "partition")}, so the group will skip records or reset itself there.`,
    deleted > 0 &&
      `The lag includes ${counted(deleted, "record")} that the topic no longer has, so the group will never read them.`,
    uncommitted.length > 0 &&
      `The lag includes all records of ${counted(uncommitted.length, "partition")} without a commit. A consumer with auto.offset.reset=latest skips them.`,
  ].filter(Boolean);
  return texts.length > 0 && callout("warning", texts.join(" "));
}

/** @param {Group} group */
function deleteGroup({ id, partitions, members }) {
  const committed = partitions.filter(({ offset }) => offset !== null);
  ask({
    title: `Delete ${id}`,
    body: [
      h(
        "p",
        {},
        `This deletes the group and its offsets in ${counted(committed.length, "partition")}. Its consumers will start as those of a new group do.`,
      ),
      members.length > 0 &&
        callout(
          "warning",
          `The group has ${counted(members.length, "member")}. Stop its consumers first.`,
        ),
    ],
    confirm: "Delete group",
    isDestructive: true,
    command: () => ["group", "delete", id],
    run: async () => {
      await send("DELETE", url`api/group?id=${id}`);
      go(address(["groups"]));
      return `Group ${id} was deleted.`;
    },
  });
}
