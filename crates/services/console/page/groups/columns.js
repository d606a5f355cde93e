/** How groups are shown in lists. */
/** @import { GroupSummary, Pace } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { UNKNOWN, count, duration, rate } from "../ui/format.js";
import { badge, link, stateBadge } from "../ui/layout.js";
import { numberColumn } from "../ui/table.js";

/** The group of a SQL query is shown by the id of the query. @param {string} id @param {string} [view] Its materialized view. */
export function groupLink(id, view) {
  if (view) return [link(["groups", id], {}, view), badge("View")];
  const query = /^_confluent-ksql-.*?query_(.+)$/.exec(id)?.[1];
  return query ? [link(["groups", id], {}, query), badge("Query")] : link(["groups", id]);
}

/** Says when a group will have caught up, or why it will not. @param {Pace} pace */
export function outlook({ lag, lagMs, rate, trend, catchUpMs }) {
  if (lag === null) return UNKNOWN;
  if (lag === 0 || lagMs === 0) return "Caught up";
  // Consumers commit every few seconds, so even a fast one has some lag.
  if (lagMs !== null && lagMs < 10_000 && rate) return "Keeping up";
  if (trend === null) return UNKNOWN;
  if (catchUpMs !== null) return `In ${duration(catchUpMs)}`;
  return rate ? "Falling behind" : "Not reading";
}

/** @template {GroupSummary} Row @param {Column<Row>[]} [more] Columns after the state. @returns {Column<Row>[]} */
export function groupColumns(more = []) {
  return [
    { title: "Group", value: ({ id }) => id, cell: ({ id }) => groupLink(id) },
    { title: "State", value: ({ state }) => state, cell: ({ state }) => stateBadge(state) },
    ...more,
    numberColumn("Members", ({ members }) => members, count, "minor"),
    numberColumn("Read", ({ pace }) => pace.rate, rate, "minor"),
    numberColumn("Lag", ({ pace }) => pace.lag),
    numberColumn("Behind by", ({ pace }) => pace.lagMs, duration, "minor"),
    {
      title: "Catches up",
      value: ({ pace }) => pace.catchUpMs,
      cell: ({ pace }) => outlook(pace),
      kind: "number minor",
    },
  ];
}
