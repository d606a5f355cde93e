/** The cluster at a glance: what is wrong, what flows, and who is behind. */
/** @import { Finding, Overview, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { groupLink } from "../groups/columns.js";
import { address } from "../router.js";
import { activityCharts } from "../ui/chart.js";
import { fill, h } from "../ui/dom.js";
import { count, counted, duration, rate } from "../ui/format.js";
import { callout, card, figures, link, page, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table, numberColumn } from "../ui/table.js";
import { demoOffer } from "./demo.js";

/** The checks send many requests. */
const FINDINGS_INTERVAL = 15_000;
const FIRST_FINDINGS = 4;

/** @param {Visit} visit */
export function view({ signal }) {
  const [numbers, charts, demo] = [figures(), activityCharts(), demoOffer()];
  /** @type {Column<Overview["busiest"][0]>[]} */
  const topicColumns = [
    { title: "Topic", cell: ({ name }) => link(["topics", name]) },
    numberColumn("Written", (topic) => topic.rate, rate),
    numberColumn("Records", (topic) => topic.records),
  ];
  /** @type {Column<Overview["slowest"][0]>[]} */
  const groupColumns = [
    { title: "Group", cell: ({ id }) => groupLink(id) },
    numberColumn("Lag", (group) => group.pace.lag),
    numberColumn("Behind by", (group) => group.pace.lagMs, duration),
  ];
  const busiest = new Table({ label: "Busiest topics", columns: topicColumns, key: (topic) => topic.name });
  const slowest = new Table({ label: "Groups with the most lag", columns: groupColumns, key: (group) => group.id });
  const cluster = h("span", { class: "quiet" });

  const draw = (/** @type {Overview} */ overview) => {
    fill(cluster, overview.clusterId && `Cluster ${overview.clusterId}`);
    numbers.update([
      ["Brokers", count(overview.brokers)],
      ["Topics", count(overview.topics)],
      ["Groups", count(overview.groups)],
      ["Written", rate(overview.chart.written.at(-1))],
      ["Under-replicated", count(overview.underReplicated), overview.underReplicated > 0 && "warning"],
      ["Offline partitions", count(overview.offline), overview.offline > 0 && "bad"],
    ]);
    charts.update(overview.chart);
    busiest.update(overview.busiest);
    slowest.update(overview.slowest);
    demo.update(overview);
  };
  const all = (/** @type {string} */ section) => h("a", { href: address([section]) }, `All ${section}`);
  const lists = h(
    "div",
    { class: "halves" },
    card("Busiest topics", all("topics"), busiest.element),
    card("Groups with the most lag", all("groups"), slowest.element),
  );
  const content = [demo.element, numbers.element, findingsView(signal), charts.element, lists];
  return page(["Overview"], [cluster, demo.removal], live(signal, "api/overview", draw, content));
}

/** @param {AbortSignal} signal */
function findingsView(signal) {
  const [urgent, rest, summary] = [h("div", { class: "findings" }), h("div", { class: "findings" }), h("summary")];
  const more = h("details", { class: "fold" }, summary, rest);
  const draw = (/** @type {{ findings: Finding[] }} */ { findings }) => {
    const first = findings.filter(({ severity }) => severity !== "note").slice(0, FIRST_FINDINGS);
    const healthy = callout(
      "good",
      h("strong", {}, "The cluster is healthy. "),
      "Brokers, replicas, disks and groups were checked.",
    );
    fill(urgent, first.length > 0 ? first.map(findingView) : healthy);
    const others = findings.slice(first.length);
    more.hidden = others.length === 0;
    fill(summary, counted(others.length, first.length > 0 ? "more finding" : "note"));
    fill(
      rest,
      others.slice(0, 200).map(findingView),
      others.length > 200 && h("p", {}, withCode("`mainstem doctor` lists all.")),
    );
  };
  return live(signal, "api/findings", draw, [urgent, more], FINDINGS_INTERVAL);
}

/** @param {Finding} finding */
function findingView({ severity, subject, what, next_step }) {
  const [, kind, name] = /^(topic|group) `([^]*)`$/.exec(subject) ?? [];
  const about = kind ? [`${kind} `, link([`${kind}s`, name])] : withCode(subject);
  return callout(
    /** @type {const} */ ({ broken: "bad", warning: "warning", note: "plain" })[severity],
    h("p", { class: "sentence" }, h("strong", {}, about), " ", withCode(what), "."),
    h("p", { class: "sentence quiet" }, withCode(next_step), !next_step.endsWith("`") && "."),
  );
}
