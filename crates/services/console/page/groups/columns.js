/** How groups are shown in lists. */
/** @import { GroupSummary, Pace, Relation } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { ownerNames } from "../relations/links.js";
import { UNKNOWN, count, duration, rate } from "../ui/format.js";
import { badge, link, stateBadge } from "../ui/layout.js";
import { numberColumn } from "../ui/table.js";

/** The group of a relation is shown by its name, and that of a query by its id. @param {string} id @param {Relation[]} [owners] */
export function groupLink(id, [owner, ...others] = []) {
  if (others.length > 0)
    return [link(["groups", id], {}, `${owner.name} and ${others.length} more`), badge("Family")];
  if (owner) return [link(owner.path), badge(owner.label)];
  const query = /^_confluent-ksql-.*?query_(.+)$/.exec(id)?.[1];
  return query ? [link(["groups", id], {}, query), badge("ksqlDB query")] : link(["groups", id]);
}

/** Says when a group will have caught up, or why it will not. @param {Pace} pace */
export function outlook({ lag, lagMs, rate, trend, catchUpMs }) {
  if (lag === null) return UNKNOWN;
  if (lag < 0) return "Beyond the end";
  if (lag === 0 || lagMs === 0) return "Caught up";
  // Consumers commit every few seconds, so even a fast one has some lag.
  if (lagMs !== null && lagMs < 10_000 && rate) return "Keeping up";
  if (trend === null) return UNKNOWN;
  if (catchUpMs !== null) return `In ${duration(catchUpMs)}`;
  return rate ? "Falling behind" : "Not reading";
}

/** @template {GroupSummary & { owners?: Relation[] }} Row @param {Column<Row>[]} [more] Columns after the state. @returns {Column<Row>[]} */
export function groupColumns(more = []) {
  return [
    {
      title: "Group",
      value: ({ id }) => id,
      aliases: ({ owners }) => ownerNames(owners),
      cell: ({ id, owners }) => groupLink(id, owners),
    },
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
