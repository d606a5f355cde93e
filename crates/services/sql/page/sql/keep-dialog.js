/** Keeps a query running, as a materialized view or as a sink into a topic. A person sees the statement first. */
/** @import { Choice } from "./chart-data.js" */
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

/** Creates a view, and then follows it. @param {string} query @param {HTMLElement} page @param {Choice} choice The chart to keep. */
export async function keepDialog(query, page, choice) {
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
  offer("Keep up to date", EXPLANATION + (isView ? AS_VIEW : AS_QUERY), proposal, follow);
}

/** In ksqlDB's dialect, a kept query has its topic already. @param {string} query */
export function canSend(query) {
  return !isKsql(query);
}

/** Creates a sink. @param {string} query @param {(outcome: string) => unknown} report */
export async function sendDialog(query, report) {
  const name = await freeName(query, "out");
  const input = SUBSCRIBED_NAME.exec(query)?.[1] ?? `(\n${query.replace(/\s*;\s*$/, "")}\n)`;
  const proposal = `CREATE SINK ${name} FROM ${input}\nINTO KAFKA (topic = '${name}');`;

  offer("Send to a topic", AS_SINK, proposal, ({ message, warnings = [] }) =>
    report([message, ...warnings.map((it) => `Warning: ${it.message}`)].join(" ")),
  );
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
 * Shows a statement, and runs it as the person has edited it.
 * @param {string} title @param {string} explanation @param {string} proposal
 * @param {(entity: any, statement: string) => unknown} oncreate
 */
function offer(title, explanation, proposal, oncreate) {
  // A double click asks twice.
  if (document.querySelector("dialog.keep")) return;

  const statement = element("textarea", { rows: 6, spellcheck: "false" });
  statement.value = proposal;
  const problem = element("p", { class: "problem", role: "alert", hidden: true });
  const cancel = element("button", { type: "button", onclick: () => dialog.close() }, "Cancel");

  const create = async () => {
    // The server does not take a definition back, so there is nothing to cancel from here on.
    if (cancel.disabled) return;
    cancel.disabled = true;
    problem.hidden = true;
    remember({ properties: { [RESET]: "earliest" } });

    try {
      const text = statement.value;
      const [entity] = await (await askSql("/ksql", text)).json();
      dialog.close();
      oncreate(entity, text);
    } catch (error) {
      problem.hidden = false;
      problem.textContent = error.message;
    }
    cancel.disabled = false;
  };
  const dialog = element(
    "dialog",
    {
      class: "keep",
      "aria-label": title,
      oncancel: (event) => cancel.disabled && event.preventDefault(),
      onclose: () => dialog.remove(),
    },
    element("h2", {}, title),
    element("p", {}, explanation),
    element("label", {}, "Statement", statement),
    problem,
    element("button", { type: "button", class: "main", onclick: create }, "Create"),
    " ",
    cancel,
  );
  document.body.append(dialog);
  dialog.showModal();
}
