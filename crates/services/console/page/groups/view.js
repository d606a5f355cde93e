/** The list of groups. */
/** @import { GroupRow, Groups, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { explain } from "../api.js";
import { Directory } from "../relations/directory.js";
import { watchNames } from "../relations/load.js";
import { remember } from "../router.js";
import { fill, h } from "../ui/dom.js";
import { checkbox } from "../ui/form.js";
import { count, duration } from "../ui/format.js";
import { callout, emptyState, figures, link, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import { groupColumns } from "./columns.js";
import { groupView } from "./group.js";

const SHOWN_TOPICS = 2;

/** @type {Column<GroupRow & { internalTopics: string[] }>} */
const TOPICS = {
  title: "Topics",
  value: ({ topics }) => topics.map(({ name }) => name).join(" "),
  cell: ({ id, topics, internalTopics }) => {
    // An application's own topics begin with its id, and say little.
    const shown = topics
      .filter(({ name }) => !name.startsWith(`${id}-`) && !internalTopics.includes(name))
      .slice(0, SHOWN_TOPICS);
    const more = topics.length > shown.length && h("small", {}, `+${topics.length - shown.length}`);
    return h(
      "div",
      { class: "chips" },
      shown.map(({ name }) => link(["topics", name])),
      more,
    );
  },
  kind: "minor",
};

/** @param {GroupRow} group @param {Directory} directory */
function named(group, directory) {
  return {
    ...group,
    owners: directory.ofGroup(group.id),
    internalTopics: group.topics
      .map(({ name }) => name)
      .filter((name) => directory.isInternalTopic(name)),
  };
}

/** @param {Visit} visit */
export function view(visit) {
  if (visit.names.length > 0) return groupView(visit);
  const empty = emptyState(
    "group",
    "No groups yet",
    "A group appears when a consumer, a sink connector or a query starts reading.",
  );
  const table = new Table({
    label: "Groups",
    columns: groupColumns([TOPICS]),
    key: ({ id }) => id,
    empty,
  });
  const [numbers, notice] = [figures(), h("div")];
  let directory = new Directory();
  /** @type {Groups | undefined} */
  let latest;

  const draw = () => {
    if (!latest) return;
    const { problem, sampling } = latest;
    const groups = latest.groups
      .map((group) => named(group, directory))
      .filter((group) => internal.control.checked || !group.isInternal);
    const known = (/** @type {number} */ value) => (sampling.time === null ? null : value);
    // The lag of a group is unknown while one of its partitions has no leader.
    const isPartial = groups.some(({ topics, pace }) => topics.length > 0 && pace.lag === null);
    const total = known(groups.reduce((sum, { pace }) => sum + Math.max(0, pace.lag ?? 0), 0));
    numbers.update([
      ["Groups", count(groups.length)],
      [
        "With members",
        count(groups.filter(({ state }) => state !== "Empty" && state !== "Dead").length),
      ],
      ["Total lag", isPartial && total !== null ? `At least ${count(total)}` : count(total)],
      [
        "Furthest behind",
        duration(known(groups.reduce((most, { pace }) => Math.max(most, pace.lagMs ?? 0), 0))),
      ],
    ]);
    fill(notice, problem && callout("warning", explain(problem)));
    table.update(groups);
  };
  const onchange = () => {
    remember({ internal: internal.control.checked ? "true" : "" });
    draw();
  };
  const internal = checkbox("Show internal groups", {
    checked: visit.query.has("internal"),
    onchange,
  });
  const receive = (/** @type {Groups} */ groups) => {
    latest = groups;
    internal.element.hidden = !groups.groups.some(({ isInternal }) => isInternal);
    draw();
  };
  watchNames(visit.signal, (names) => {
    directory = names;
    draw();
  });

  const bar = h(
    "div",
    { class: "bar" },
    table.filterField("Filter by group or topic", visit.query),
    internal.element,
    table.exportButton("groups"),
  );
  return page(
    ["Groups"],
    [],
    live(visit.signal, "api/groups", receive, [
      notice,
      numbers.element,
      h("div", { class: "card" }, bar, table.element),
    ]),
  );
}
