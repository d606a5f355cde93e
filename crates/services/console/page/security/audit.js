/** Searches the audit log. The search is in the address, so it can be shared. */
/** @import { Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { get } from "../api.js";
import { address, go } from "../router.js";
import { fill, h } from "../ui/dom.js";
import { field, fieldRow, input, select } from "../ui/form.js";
import { count, time } from "../ui/format.js";
import { badge, callout, emptyState } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";

/** @typedef {{ time: number, sequence: number } & Record<string, string>} Entry */
/** @typedef {{ entries: Entry[], matches: number, gaps: { message: string }[] }} Report */

const HOUR = 3_600_000;
/** Each search reads the whole period. */
const REFRESH_INTERVAL = 300_000;
const MAX_SHOWN_GAPS = 10;

/** @type {[string, string][]} */
const PERIODS = [
  ["1", "Last hour"],
  ["24", "Last day"],
  ["168", "Last week"],
  ["720", "Last 30 days"],
  ["8760", "Last year"],
];

/** @type {Record<string, string>} */
const EVENTS = {
  change: "Change",
  denial: "Denial",
  read: "Read",
  login: "Login",
  failed_login: "Failed login",
  logout: "Logout",
};

/** @param {Entry} entry */
function details({ resource, operation, detail, reason, outcome }) {
  return [resource, operation, detail, reason, outcome === "unknown" && "outcome unknown"]
    .filter(Boolean)
    .join("; ");
}

/** @type {Column<Entry>[]} */
const COLUMNS = [
  { title: "Time", value: (entry) => entry.time, cell: (entry) => time(entry.time) },
  {
    title: "Event",
    value: ({ event }) => event,
    cell: (entry) => [
      badge(
        EVENTS[entry.event] ?? entry.event,
        ["denial", "failed_login"].includes(entry.event) ? "bad" : "plain",
      ),
      h("strong", { class: "wraps" }, " ", entry.action ?? entry.mechanism),
      entry.principal && h("span", { class: "wraps" }, ` by ${entry.principal}`),
      h("span", { class: "quiet below" }, details(entry)),
    ],
  },
  { title: "Address", value: (entry) => entry.address ?? null, kind: "minor" },
  { title: "Server", value: ({ server }) => server, kind: "minor" },
];

/** @param {Visit} visit */
export function auditTab({ query, signal }) {
  const controls = {
    hours: select(PERIODS, query.get("hours") ?? "24"),
    event: select([["", "All"], ...Object.entries(EVENTS)], query.get("event")),
    user: input({ value: query.get("user") ?? "" }),
    text: input({ value: query.get("text") ?? "", placeholder: "Topic, action or address" }),
  };
  const values = () =>
    Object.fromEntries(Object.entries(controls).map(([name, { value }]) => [name, value.trim()]));
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    go(address(["security"], { ...Object.fromEntries(query), ...values() }));
  };
  const form = h(
    "form",
    { class: "stack", role: "search", onsubmit },
    fieldRow(
      field("Period", controls.hours),
      field("Event", controls.event),
      field("User", controls.user),
      field("Contains", controls.text),
    ),
    h("div", {}, h("button", { type: "submit", class: "main" }, "Search")),
  );

  const empty = emptyState("search", "No entries", "Nothing in this period matches.");
  const key = (/** @type {Entry} */ { run, sequence }) => `${run} ${sequence}`;
  const table = new Table({ label: "Audit log", columns: COLUMNS, key, empty });
  const notes = h("div", { class: "stack" });
  const { hours, ...filters } = values();
  const load = () => {
    const since = String(Date.now() - Number(hours) * HOUR);
    return get(`api/audit?${new URLSearchParams({ ...filters, since })}`, signal);
  };
  const draw = (/** @type {Report} */ { entries, matches, gaps }) => {
    table.update([...entries].reverse());
    fill(notes, [
      ...gaps
        .slice(-MAX_SHOWN_GAPS)
        .map(({ message }) => callout("warning", h("strong", {}, "Gap: "), message)),
      gaps.length > MAX_SHOWN_GAPS &&
        callout("warning", `These are the latest of ${count(gaps.length)} gaps.`),
      matches > entries.length &&
        h("p", {}, `The latest ${count(entries.length)} of ${count(matches)} entries.`),
    ]);
  };
  const results = live(
    signal,
    load,
    draw,
    [notes, h("div", { class: "card" }, table.element)],
    REFRESH_INTERVAL,
  );
  return { actions: [], content: h("div", { class: "stack" }, form, results) };
}
