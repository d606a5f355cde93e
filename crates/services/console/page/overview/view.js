/** The cluster at a glance: what is wrong, what flows, and who is behind. */
/** @import { Health, Overview, Relation, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { setup } from "../api.js";
import { groupLink } from "../groups/columns.js";
import { healthView } from "../health.js";
import { Directory, isViewGroup } from "../relations/directory.js";
import { watchNames } from "../relations/load.js";
import { address } from "../router.js";
import { activityCharts } from "../ui/chart.js";
import { fill, h } from "../ui/dom.js";
import { UNKNOWN, count, duration, rate, recordCount } from "../ui/format.js";
import { card, figures, link, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { demoOffer } from "./demo.js";

const UNFOLDED_PROBLEMS = 4;

/** @param {Visit} visit */
export function view({ signal }) {
  const [numbers, charts, demo] = [figures(), activityCharts(), demoOffer()];
  /** @type {Column<Overview["busiest"][0]>[]} */
  const topicColumns = [
    { title: "Topic", cell: ({ name }) => link(["topics", name]) },
    numberColumn("Written", (topic) => topic.rate, rate),
    {
      ...numberColumn("Records", (topic) => topic.records),
      cell: (topic) => recordCount(topic.records, [topic]),
    },
  ];
  /** @type {Column<Overview["slowest"][0] & { owners: Relation[] }>[]} */
  const groupColumns = [
    { title: "Group", cell: ({ id, owners }) => groupLink(id, owners) },
    numberColumn("Lag", (group) => group.pace.lag),
    numberColumn("Behind by", (group) => group.pace.lagMs, duration),
  ];
  const busiest = new Table({
    label: "Busiest topics",
    columns: topicColumns,
    key: (topic) => topic.name,
  });
  const slowest = new Table({
    label: "Groups with the most lag",
    columns: groupColumns,
    key: (group) => group.id,
  });
  const cluster = h("span", { class: "quiet" });

  /** @type {Overview | undefined} */
  let latest;
  /** The metadata is out of date without a controller, so brokers and partitions come from the checks. @type {Health["counts"]} */
  let counts = {};
  const drawNumbers = () => {
    const { brokers, running_brokers: running, under_replicated: behind, offline } = counts;
    const known = (/** @type {number | undefined} */ number) =>
      number === undefined ? UNKNOWN : count(number);
    numbers.update([
      [
        "Brokers",
        running === brokers ? known(brokers) : `${running} of ${brokers}`,
        running !== brokers && "bad",
      ],
      ["Topics", known(latest?.topics)],
      ["Groups", known(latest ? latest.groups - latest.internalGroups : undefined)],
      ["Written", rate(latest?.chart.written.at(-1))],
      ["Under-replicated", known(behind), Boolean(behind) && "warning"],
      ["Offline partitions", known(offline), Boolean(offline) && "bad"],
    ]);
  };
  drawNumbers();
  const health = healthView(signal, UNFOLDED_PROBLEMS, (found) => {
    counts = found.counts;
    drawNumbers();
  });

  let directory = new Directory();
  const drawLists = () => {
    if (!latest) return;
    busiest.update(latest.busiest.filter(({ name }) => !directory.isInternalTopic(name)));

    // The lag of a dropped view grows until its group expires.
    const groups = latest.slowest.map((it) => ({ ...it, owners: directory.ofGroup(it.id) }));
    slowest.update(
      groups.filter(({ id, owners }) => owners.length > 0 || !isViewGroup(id) || !setup.hasSql),
    );
  };
  watchNames(signal, (names) => {
    directory = names;
    drawLists();
  });
  const draw = (/** @type {Overview} */ overview) => {
    fill(cluster, overview.clusterId && `Cluster ${overview.clusterId}`);
    latest = overview;
    drawNumbers();
    charts.update(overview.chart);
    drawLists();
    demo.update(overview);
  };
  const all = (/** @type {string} */ section) =>
    h("a", { href: address([section]) }, `All ${section}`);
  const lists = h(
    "div",
    { class: "halves" },
    card("Busiest topics", all("topics"), busiest.element),
    card("Groups with the most lag", all("groups"), slowest.element),
  );
  const activity = live(signal, "api/overview", draw, [demo.element, charts.element, lists]);
  return page(
    ["Overview"],
    [cluster, demo.removal],
    h("div", { class: "stack" }, numbers.element, health.element, activity),
  );
}
