/**
 * The records of a topic: controls, the list, and what the search is doing.
 *
 * It has no timer. The `live` view around it reports each successful refresh, and a failed search then tries again.
 */
/** @import { KafkaRecord, Topic, Visit } from "../types.js" */
import { changes, explain } from "../api.js";
import { remember } from "../router.js";
import { copy } from "../ui/dialog.js";
import { arrange, fill, h } from "../ui/dom.js";
import { count, counted } from "../ui/format.js";
import { action, button, callout, emptyState, withCode } from "../ui/layout.js";
import { ERROR_COLUMN, chooseColumns, columnTitle, columnsOf, errorColumnOf } from "./columns.js";
import { searchControls } from "./controls.js";
import { exportRecords } from "./export.js";
import { replayQueue } from "./replay.js";
import { RecordRow } from "./row.js";
import { HELD_BACK, Search } from "./search.js";

/** @param {string} topic @param {Visit} visit @param {string} [connector] Shows only its dead letters. */
export function recordBrowser(topic, { query, signal }, connector) {
  const controls = searchControls(query, () => begin());
  /** @type {Map<KafkaRecord, RecordRow>} */
  let rows = new Map();
  let wantsLive = query.get("live") !== "off";
  /** The address of a record opens it once. */
  let wantsOpen = query.has("open");
  /** Says that the record of the address does not exist. */
  let missing = "";
  /** @type {number | undefined} */
  let partitions;
  /** Tells the topic from a later one with its name. @type {string | undefined} */
  let topicId;
  let search = new Search(topic, {}, () => {});

  const body = h("tbody");
  const headings = [
    ["Timestamp", "when"],
    ["Partition", "number minor"],
    ["Offset", "number position"],
    ["Key", "key"],
  ];
  const head = h("thead");
  /** Paths of the fields behind the key. @type {string[]} */
  let columns = [];
  /** The first dead letter that the list has shown. @type {KafkaRecord | undefined} */
  let letter;
  let chosenColumns = columnsOf(query.get("columns") ?? "");
  /** The dead letters of one queue can have their errors in different headers. */
  const columnsFor = (/** @type {KafkaRecord} */ record) =>
    columns.map((path) =>
      path === errorColumnOf(letter) ? (errorColumnOf(record) ?? path) : path,
    );
  const drawColumns = () => {
    const error = connector ? ERROR_COLUMN : errorColumnOf(letter);
    columns = chosenColumns.length > 0 ? chosenColumns : error ? ["value", error] : ["value"];
    const all = [
      ...headings,
      ...columns.map((path) => [columnTitle(path, letter), path === "value" ? "value" : "chosen"]),
    ];
    const cells = all.map(([title, kind]) => h("th", { scope: "col", class: kind, title }, title));
    fill(head, h("tr", {}, cells));
    table.style.setProperty("--columns", String(columns.length));
    rows = new Map();
  };
  const table = h(
    "table",
    {
      class: "table records",
      "aria-label": "Records",
      onpointerleave: () => draw(),
      onfocusout: () => setTimeout(() => draw()),
    },
    head,
    body,
  );
  const [status, notices, footer] = [
    h("p", { class: "quiet grow" }),
    h("div", { class: "notices" }),
    h("div"),
  ];
  const progress = h("progress", { "aria-label": "Search" });
  const stop = button("Stop", () => search.stop());
  const liveButton = button("Live", () => toggleLive(), { class: "live" });
  const exportButton = button("Export", () => exportRecords(search, columns), { icon: "download" });
  const linkButton = button("Share", () => copy(location.href), {
    title: "Copy a link with the filter and columns",
  });
  const columnsButton = button("Columns", () =>
    chooseColumns(search.records, columns, (chosen) => {
      remember({ columns: chosen.join() });
      chosenColumns = chosen;
      drawColumns();
      draw();
    }),
  );
  // The page of a connector has a button of its own.
  const replayButton = connector
    ? null
    : action("Replay", () => replayQueue(topic), { hidden: true });
  const more = button("Load more", () => load());

  const canFollow = () => !search.parameters.from;
  const follow = () =>
    wantsLive && canFollow() && !document.hidden && search.state === "idle" && search.follow();
  const load = async () => (await search.loadPage()) && follow();
  const begin = () => {
    search.stop();
    search = new Search(topic, { ...controls.parameters(), ...(connector && { connector }) }, draw);
    rows = new Map();
    missing = "";
    load();
  };
  const retry = () => {
    const { failure, state, wasLive } = search;
    if (state !== "idle" || !(failure?.isOutage || failure?.status === 404)) return;
    if (!wasLive) load();
    else if (wantsLive) follow();
    else begin();
  };
  /** @param {number} count */
  const setPartitions = (count) => {
    controls.setPartitions(count);
    // A live tail follows only the partitions that its search began with.
    if (count > (partitions ?? count) && search.wasLive) begin();
    else retry();
    partitions = count;
  };
  /** Keeps the list true to a topic that was emptied, was created again, or has its leaders back. @param {Topic} latest */
  const setTopic = (latest) => {
    const isAnother = latest.id !== (topicId ?? latest.id);
    const isWholeAgain = search.warning && latest.partitions.every(({ leader }) => leader !== null);
    const hasLost = search.dropDeleted(latest.partitions);
    topicId = latest.id;

    if (isAnother || isWholeAgain || (hasLost && search.records.length === 0)) begin();
    else if (hasLost) draw(true);
    setPartitions(latest.partitions.length);
  };
  const openLinked = () => {
    wantsOpen = false;
    remember({ open: "" });

    const { from, at } = search.parameters;
    const [first] = search.records;
    if (from === "offset" && first?.offset !== at)
      missing = `there is no record at offset ${at}; it may have been deleted or compacted`;
    else rows.get(first)?.toggle();
  };
  const toggleLive = () => {
    wantsLive = !wantsLive;
    remember({ live: wantsLive ? "" : "off" });
    if (search.state === "live") search.stop();
    follow();
    draw();
  };

  /** Rows do not move away from somebody who reads or points at them. */
  const isHeld = () =>
    search.state === "live" &&
    rows.size > 0 &&
    ((body.matches(":hover") && matchMedia("(hover)").matches) ||
      body.querySelector(':focus-visible, [aria-expanded="true"]') !== null);

  /** @param {boolean} [isForced] Changes the rows even while somebody reads them. */
  function draw(isForced = false) {
    const held = !isForced && isHeld();
    if (!held && !letter) {
      letter = search.records.find((record) => record.deadLetter);
      if (letter) drawColumns();
      if (replayButton) replayButton.hidden = !letter;
    }
    if (!held) {
      rows = new Map(
        search.records.map((record) => [
          record,
          rows.get(record) ?? new RecordRow(search, record, signal, columnsFor(record)),
        ]),
      );
      arrange(
        body,
        [...rows.values()].flatMap((row) => row.elements),
      );
    }
    if (wantsOpen && (rows.size > 0 || search.cursor === "")) openLinked();
    if (!held)
      table.classList.toggle(
        "short-keys",
        search.records.every(({ key }) => (key?.text.length ?? 0) <= 6),
      );
    const isSearching = search.state === "searching";
    table.hidden = exportButton.disabled = rows.size === 0;
    progress.hidden = stop.hidden = !isSearching;
    progress.value = search.done;
    liveButton.hidden = !canFollow();
    liveButton.ariaPressed = String(wantsLive);
    liveButton.classList.toggle("live", !search.failure);
    fill(status, summary(search, held));
    fill(notices, noticesOf(search, missing));
    if (rows.size === 0 && search.cursor === "") fill(footer, nothingFound(search));
    else if (search.hasDropped)
      fill(
        footer,
        h(
          "p",
          { class: "none" },
          "Older records have left the list. Turn Live off and search again to see them.",
        ),
      );
    else if (!isSearching && search.cursor !== "" && (!search.failure || search.failure.isOutage))
      fill(footer, moreRow);
    else if (!footer.contains(document.activeElement) || !isSearching) fill(footer);
  }
  const moreRow = h("div", { class: "more" }, more);

  // A browser has only six connections to a server, so a tab in the background gives its own back.
  document.addEventListener(
    "visibilitychange",
    () => (document.hidden ? search.state === "live" && search.stop() : follow()),
    { signal },
  );
  changes.addEventListener(
    "change",
    () => search.state === "idle" && canFollow() && !hasFilter(search) && begin(),
    {
      signal,
    },
  );
  if (connector) changes.addEventListener("replay", begin, { signal });
  signal.addEventListener("abort", () => search.stop());
  drawColumns();
  begin();
  const buttons = [stop, replayButton, liveButton, columnsButton, linkButton, exportButton];
  const scroller = h("div", { class: "scroller" }, table);
  const bar = h("div", { class: "bar state-bar" }, status, progress, buttons);
  return {
    element: h("div", { class: "card" }, controls.element, bar, notices, scroller, footer),
    setPartitions,
    setTopic,
    firstRecord: () => search.records.at(0),
  };
}

/** @param {Search} search */
function hasFilter({ parameters }) {
  return Boolean(parameters.text || parameters.key || parameters.where);
}

/** @param {Search} search @param {boolean} isHeld */
function summary(search, isHeld) {
  return [
    search.state === "searching" && "Searching",
    counted(search.records.length, "record"),
    hasFilter(search) && `${count(search.scanned)} searched`,
    search.omitted > 0 && `${count(search.omitted)} more came too fast to show`,
    search.isHeldBack && "an open transaction holds back newer ones",
    isHeld && "new records wait while you read",
  ]
    .filter(Boolean)
    .join(" · ");
}

/** @param {Search} search @param {string} missing */
function noticesOf({ failure, warning, notes }, missing) {
  return [
    failure &&
      callout(
        "bad",
        withCode(explain(failure)),
        failure.isOutage && " The list continues when the cluster is back.",
      ),
    [missing, warning, ...notes]
      .filter(Boolean)
      .map((note) => callout("warning", withCode(explain(note)))),
  ];
}

/** @param {Search} search */
function nothingFound(search) {
  const next = search.state === "live" ? " New records appear here as they arrive." : "";
  if (search.isHeldBack) return emptyState("search", "No committed record was found", HELD_BACK);
  if (hasFilter(search))
    return emptyState(
      "search",
      "No record matches",
      `The search has reached the end of the topic.${next}`,
    );
  return emptyState("topic", "No records", `There is nothing to read from this position.${next}`);
}
