/** Keeps a query running, as a materialized view or as a sink into a topic. A person sees the statement first. */
/** @import { Choice, Column } from "./chart-data.js" */
import { TOO_LATE, runAction } from "../busy.js";
import { element } from "../elements.js";
import { relations } from "../server.js";
import { RESET, askSql, remember, session } from "./session.js";

/** A table has no order and no end. The pattern passes over what may be in a string or a subquery. */
const LAST_CLAUSES = /(\s+ORDER\s+BY\s[^'()]*?)?(\s+EMIT\s+CHANGES)?(\s+LIMIT\s+\d+)?\s*;?\s*$/i;
/** Only ksqlDB's dialect has these, so such a query becomes a persistent query. */
const KSQL_CLAUSES =
  /\bEMIT\s+(CHANGES|FINAL)\b|\bWINDOW\s+(TUMBLING|HOPPING|SESSION)\b|\bWITHIN\s+[\d(]|->\s*[a-z_*]|`/i;
const VIEW_NAME = /\bMATERIALIZED\s+VIEW\s+(?:IF\s+NOT\s+EXISTS\s+)?((?:"[^"]*"|[^\s("])+)/i;
const SUBSCRIBED_NAME = /^\s*SUBSCRIBE\s+(?:TO\s+)?((?:"[^"]*"|[^\s;("])+)/im;
/** The first relation that a query reads, without its schema. */
const INPUT_NAME = /\b(?:FROM|SUBSCRIBE)\s+(?:[\w"]+\.)?["`]?([a-z][\w-]{0,40})/i;
const EXPLANATION = "The server keeps this result up to date until you drop it. ";
const AS_VIEW = "It is a materialized view, in PostgreSQL's dialect.";
const AS_QUERY =
  "It uses ksqlDB's dialect, in which NULL is no group. A query without totals becomes a stream.";
const AS_SINK =
  "This sink writes all rows of the query to the topic, and then each new or changed one, until you drop it.";
/** The server refuses a sink in these words, for example one of a file's rows. */
const NO_KEY = "no columns are known to identify a row";
const AS_NUMBERED =
  "Nothing was created, because these rows can change and have no key. The statement now makes the whole row the key, and numbers equal rows. Press Create if that suits you.";

/** @typedef {(outcome: string) => unknown} Report Shows what has happened, after the dialog has closed. */

/**
 * Creates a view, and then follows it.
 * @param {string} query @param {HTMLElement} page @param {Choice} choice The chart to keep. @param {Report} report
 */
export async function keepDialog(query, page, choice, report) {
  const name = await freeName(query, "result");
  const isView = !isKsql(query);
  const noun = /\bGROUP\s+BY\b|\b(COUNT|SUM|AVG|MIN|MAX)\s*\(/i.test(query) ? "TABLE" : "STREAM";
  const emit = /\bEMIT\s+FINAL\b/i.test(query) ? "" : " EMIT CHANGES";
  const proposal = isView
    ? `CREATE MATERIALIZED VIEW ${name} AS\n${query}`
    : `CREATE ${noun} ${name} AS\n${query.replace(LAST_CLAUSES, "")}${emit};`;

  const follow = (/** @type {{ commandId?: string }} */ { commandId }, statement) => {
    const changes = commandId
      ? `SELECT * FROM ${commandId.split("/")[1]} EMIT CHANGES;`
      : `SUBSCRIBE ${VIEW_NAME.exec(statement)?.[1]};`;
    // A persistent query moves its key columns to the front, so the chosen numbers would be wrong.
    const kept = commandId ? { kind: choice.kind, title: choice.title } : choice;
    const detail = { query: changes, properties: session.value.properties, choices: [kept] };
    page.dispatchEvent(new CustomEvent("show-query", { detail }));
  };
  const explanation = EXPLANATION + (isView ? AS_VIEW : AS_QUERY);
  offer({ title: "Keep up to date", explanation, proposal, oncreate: follow, report });
}

/** In ksqlDB's dialect, a kept query has its topic already. @param {string} query */
export function canSend(query) {
  return !isKsql(query);
}

/** Creates a sink. @param {string} query @param {Column[]} columns Those of its result. @param {Report} report */
export async function sendDialog(query, columns, report) {
  const name = await freeName(query, "out");
  const input = SUBSCRIBED_NAME.exec(query)?.[1] ?? `(\n${query.replace(/\s*;\s*$/, "")}\n)`;
  const sinkOf = (/** @type {string} */ from) =>
    `CREATE SINK ${name} FROM ${from}\nINTO KAFKA (topic = '${name}');`;

  const names = columns.map((column) => `"${column.name.replaceAll('"', '""')}"`).join(", ");
  const numbered = `(SELECT *, row_number() OVER (PARTITION BY ${names}) AS copy_number FROM ${input} AS result)`;
  offer({
    title: "Send to a topic",
    explanation: AS_SINK,
    proposal: sinkOf(input),
    fallback: { refusal: NO_KEY, proposal: sinkOf(numbered), explanation: AS_NUMBERED },
    oncreate: ({ message, warnings = [] }) =>
      report([message, ...warnings.map((it) => `Warning: ${it.message}`)].join(" ")),
    report,
  });
}

/** @param {string} query */
function isKsql(query) {
  return KSQL_CLAUSES.test(query.replace(/'[^']*'/g, "''"));
}

/** Returns a name after the query's input that no relation has. @param {string} query @param {string} suffix */
async function freeName(query, suffix) {
  const input = INPUT_NAME.exec(query)?.[1].toLowerCase().replaceAll("-", "_") ?? "query";
  const all = await relations();
  const taken = new Set(all.flatMap(({ name, topic }) => [name.replace(/^public\./, ""), topic]));

  let name = `${input}_${suffix}`;
  for (let number = 2; taken.has(name); number++) name = `${input}_${suffix}_${number}`;
  return name;
}

/**
 * @typedef {object} Offer
 * @property {string} title
 * @property {string} explanation
 * @property {string} proposal
 * @property {{ refusal: string, proposal: string, explanation: string }} [fallback] Is proposed after this refusal.
 * @property {(entity: any, statement: string) => unknown} oncreate
 * @property {Report} report
 */

/** Shows a statement, and runs it as the person has edited it. @param {Offer} offer */
function offer({ title, explanation, proposal, fallback, oncreate, report }) {
  // A double click asks twice.
  if (document.querySelector("dialog.keep")) return;

  const statement = element("textarea", { rows: 6, spellcheck: "false" });
  statement.value = proposal;
  const problem = element("p", { class: "problem", role: "alert", hidden: true });
  const cancel = element("button", { type: "button", onclick: () => dialog.close() }, "Cancel");

  const create = async () => {
    // The server does not take a definition back.
    cancel.textContent = TOO_LATE;
    problem.hidden = true;
    remember({ properties: { [RESET]: "earliest" } });

    const text = statement.value;
    const [entity] = await (await askSql("/ksql", text)).json();
    dialog.close();
    oncreate(entity, text);
  };
  const showError = (/** @type {Error} */ { message }) => {
    if (!dialog.open) return report(message);
    cancel.textContent = "Cancel";

    // What the person has typed stays.
    const fallsBack =
      fallback && statement.value === proposal && message.includes(fallback.refusal);
    if (fallsBack) statement.value = fallback.proposal;
    problem.textContent = fallsBack ? fallback.explanation : message;
    problem.hidden = false;
  };
  const submit = element(
    "button",
    { type: "button", class: "main", onclick: () => runAction(submit, create, showError) },
    "Create",
  );
  const dialog = element(
    "dialog",
    { class: "keep", "aria-label": title, onclose: () => dialog.remove() },
    element("h2", {}, title),
    element("p", {}, explanation),
    element("label", {}, "Statement", statement),
    problem,
    submit,
    " ",
    cancel,
  );
  document.body.append(dialog);
  dialog.showModal();
}
