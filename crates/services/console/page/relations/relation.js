/** One source, table, view or sink: how it is doing, why, and what can be done with it. */
/** @import { Finding, Relation, TopicRow, Visit } from "../types.js" */
/** @import { Figure } from "../ui/layout.js" */
/** @import { Directory } from "./directory.js" */
/** @import { Result } from "./rows.js" */
import { Failure, explain, get, setup } from "../api.js";
import { findingView, lacksReason, watchFindings, withRelationAsSubject } from "../health.js";
import { fill, h } from "../ui/dom.js";
import { bytes, count, counted, duration, words } from "../ui/format.js";
import { callout, figures, page, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { actionsOf } from "./actions.js";
import { concerns } from "./directory.js";
import { relationLink, statusBadge } from "./links.js";
import { loadDirectory } from "./load.js";
import { select } from "./rows.js";
import { relationTabs } from "./tabs.js";

/** @typedef {{ relation: Relation, directory: Directory, topics: TopicRow[] }} Details The topics are those of the relation. */

const MAX_CAUSES = 3;
/** A finding has the beginning of an error, with at least this many letters. */
const QUOTED_LETTERS = 40;

/** @param {Visit} visit */
export function relationView(visit) {
  const [folder, name = ""] = visit.names;
  const numbers = figures();
  const actions = h("div", { class: "actions" });
  const problems = h("div", { class: "findings" });
  const warnings = h("div", { class: "findings" });
  const content = h("div", { class: "stack" });
  /** @type {Details | undefined} */
  let latest;
  /** @type {Finding[]} */
  let findings = [];
  /** @type {ReturnType<typeof relationTabs> | undefined} */
  let tabs;

  const warn = (/** @type {string[]} */ messages) =>
    fill(
      warnings,
      messages.map((message) => callout("warning", explain(message))),
    );
  const reasons = reasonsWatcher(visit.signal, () => drawProblems());
  const drawProblems = () => {
    if (!latest) return;
    const { relation } = latest;
    const own = findings.filter((finding) => concerns(finding, relation));
    reasons.ask(own.some(showsReason) ? relation : undefined);
    fill(problems, problemViews(latest, own, reasons.latest()));
  };
  const draw = (/** @type {Details} */ details) => {
    latest = details;
    numbers.update(figuresOf(details));
    fill(actions, actionsOf(details.relation, visit.signal, warn));
    drawProblems();

    if (!tabs) {
      tabs = relationTabs(details.relation, visit);
      fill(content, tabs.content);
    }
    tabs.update(details);
  };
  const receive = (/** @type {{ findings: Finding[] }} */ health) => {
    findings = health.findings;
    drawProblems();
  };

  // The status has the errors too, so the page does not wait for the slower checks.
  watchFindings(visit.signal, receive, []);
  return page(
    [name.replace(/^public\./, ""), ["Relations", "relations"]],
    actions,
    live(visit.signal, () => loadDetails(folder, name, visit.signal), draw, [
      numbers.element,
      problems,
      warnings,
      content,
    ]),
  );
}

/** A console with masks runs no query. @param {Finding} finding */
const showsReason = (finding) => lacksReason(finding) && !setup.refusesUnmasked;

/**
 * The status only counts failing rows and unreadable records. A query of the view says why, in its error and its warnings.
 * @param {AbortSignal} signal @param {() => void} onchange
 */
function reasonsWatcher(signal, onchange) {
  /** @type {Result | undefined} */
  let result;
  /** @type {AbortController | undefined} */
  let watching;

  const receive = (/** @type {Result} */ received) => {
    result = received;
    onchange();
  };
  /** Queries a view again and again, or without one ends that. @param {Relation | undefined} view */
  const ask = (view) => {
    if (!view) {
      watching?.abort();
      watching = undefined;
      result = undefined;
    } else if (!watching) {
      watching = new AbortController();
      const either = AbortSignal.any([signal, watching.signal]);
      live(either, () => select(`SELECT * FROM ${view.name} LIMIT 1;`, either), receive, []);
    }
  };
  return { ask, latest: () => result };
}

/** @param {string} folder @param {string} name @param {AbortSignal} signal @returns {Promise<Details>} */
async function loadDetails(folder, name, signal) {
  const [directory, { topics }] = await Promise.all([
    loadDirectory(signal),
    get("api/topics", signal),
  ]);
  const relation = directory.find(folder, name);
  if (!relation) throw new Failure(404, `\`${name}\` does not exist, or you may not see it`);

  // The source of a database stores its rows in its tables.
  const parts =
    relation.kind === "source" && relation.connector ? directory.readersOf(relation) : [relation];
  const isOwn = (/** @type {TopicRow} */ { name }) =>
    directory.ofTopic(name).some((it) => parts.includes(it));
  return { relation, directory, topics: topics.filter(isOwn) };
}

/** @param {Details} details */
function figuresOf({ relation: { kind, label, system, status, query, owner }, topics }) {
  /** @type {Figure[]} */
  const all = [["Kind", h("span", { class: "whole-words" }, label)]];
  if (system) all.push([kind === "sink" ? "Into" : "From", system.toUpperCase()]);
  if (status.state)
    all.push(["State", words(status.state), status.tone], ["Delay", duration(status.delay)]);
  if (query)
    all.push(["Rejected rows", count(query.rejectedRows)], ["State size", bytes(query.stateBytes)]);

  const sizes = topics.flatMap(({ size }) => size ?? []);
  if (sizes.length > 0)
    all.push(["Topics on disk", bytes(sizes.reduce((sum, size) => sum + size))]);
  if (owner) all.push(["Owner", owner]);
  return all;
}

/**
 * The cause comes first, because its remedy also mends what follows from it.
 * @param {Details} details @param {Finding[]} own The findings about the relation. @param {Result | undefined} reasons
 */
function problemViews({ relation, directory }, own, reasons) {
  const causes = directory.causesOf(relation).slice(0, MAX_CAUSES);
  const { error, tone } = relation.status;
  const isRepeated = error && own.some(({ what }) => what.includes(error.slice(0, QUOTED_LETTERS)));
  return [
    causes.map(causeView),
    error && !isRepeated && callout(tone === "bad" ? "bad" : "warning", withCode(explain(error))),
    own.map((finding) =>
      showsReason(finding)
        ? findingView(finding, reasonOf(finding, reasons))
        : findingView(withRelationAsSubject(finding)),
    ),
  ];
}

/** Failing rows fail a query, while unreadable records are only a note, and a warning of the query. @param {Finding} finding @param {Result | undefined} result */
function reasonOf({ severity }, result) {
  const texts = severity === "note" ? result?.warnings : result?.error?.split("\n", 1);
  return texts?.length ? texts.map((text) => explain(text)).join(" ") : null;
}

/** @param {Relation} cause */
function causeView(cause) {
  const failing = cause.query?.failingRows;
  const reason =
    cause.status.error ?? (failing ? `its query fails for ${counted(failing, "row")}` : null);
  return callout(
    cause.status.tone,
    h(
      "p",
      {},
      h("strong", {}, `It depends on the ${cause.kind} `, relationLink(cause)),
      " ",
      statusBadge(cause),
    ),
    reason && h("p", {}, withCode(explain(reason))),
  );
}
