/** The list of groups. */
/** @import { GroupRow, Groups, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { explain } from "../api.js";
import { fill, h } from "../ui/dom.js";
import { count, duration } from "../ui/format.js";
import { callout, emptyState, figures, link, page } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import { groupColumns } from "./columns.js";
import { groupView } from "./group.js";

const SHOWN_TOPICS = 2;

/** @type {Column<GroupRow>} */
const TOPICS = {
  title: "Topics",
  value: ({ topics }) => topics.map(({ name }) => name).join(" "),
  cell: ({ id, topics }) => {
    // An application's own topics begin with its id, and say little.
    const shown = topics.filter(({ name }) => !name.startsWith(`${id}-`)).slice(0, SHOWN_TOPICS);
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
  const draw = (/** @type {Groups} */ { groups, problem, sampling }) => {
    const known = (/** @type {number} */ value) => (sampling.time === null ? null : value);
    numbers.update([
      ["Groups", count(groups.length)],
      [
        "With members",
        count(groups.filter(({ state }) => state !== "Empty" && state !== "Dead").length),
      ],
      ["Total lag", count(known(groups.reduce((sum, { pace }) => sum + (pace.lag ?? 0), 0)))],
      [
        "Furthest behind",
        duration(known(groups.reduce((most, { pace }) => Math.max(most, pace.lagMs ?? 0), 0))),
      ],
    ]);
    fill(notice, problem && callout("warning", explain(problem)));
    table.update(groups);
  };
  const bar = h(
    "div",
    { class: "bar" },
    table.filterField("Filter by group or topic", visit.query),
    table.exportButton("groups"),
  );
  return page(
    ["Groups"],
    [],
    live(visit.signal, "api/groups", draw, [
      notice,
      numbers.element,
      h("div", { class: "card" }, bar, table.element),
    ]),
  );
}
