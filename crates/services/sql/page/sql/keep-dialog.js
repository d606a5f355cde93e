/** Turns a query into a materialized view, and then follows its result. A person sees the statement first. */
import { element } from "../elements.js";
import { RESET, askSql, remember } from "./session.js";

/** A table has no order and no end. The pattern passes over what may be in a string or a subquery. */
const LAST_CLAUSES = /(\s+ORDER\s+BY\s[^'()]*?)?(\s+EMIT\s+CHANGES)?(\s+LIMIT\s+\d+)?\s*;?\s*$/i;
/** Only ksqlDB's dialect has these, so such a query becomes a persistent query. */
const KSQL_CLAUSES =
  /\bEMIT\s+(CHANGES|FINAL)\b|\bWINDOW\s+(TUMBLING|HOPPING|SESSION)\b|\bWITHIN\s+[\d(]|->\s*[a-z_*]|`/i;
const VIEW_NAME = /\bMATERIALIZED\s+VIEW\s+(?:IF\s+NOT\s+EXISTS\s+)?((?:"[^"]*"|[^\s("])+)/i;
const EXPLANATION = "The server keeps this result up to date until you drop it. ";
const AS_VIEW = "It is a materialized view, in PostgreSQL's dialect.";
const AS_QUERY =
  "It uses ksqlDB's dialect, in which NULL is no group. A query without totals becomes a stream.";

/** @param {string} query @param {HTMLElement} page @param {string} kind The chart to show afterwards. */
export function keepDialog(query, page, kind) {
  const noun = /\bGROUP\s+BY\b|\b(COUNT|SUM|AVG|MIN|MAX)\s*\(/i.test(query) ? "TABLE" : "STREAM";
  const statement = element("textarea", { rows: 6, spellcheck: "false" });
  const isView = !KSQL_CLAUSES.test(query.replace(/'[^']*'/g, "''"));
  const emit = /\bEMIT\s+FINAL\b/i.test(query) ? "" : " EMIT CHANGES";
  statement.value = isView
    ? `CREATE MATERIALIZED VIEW kept_result AS\n${query}`
    : `CREATE ${noun} kept_result AS\n${query.replace(LAST_CLAUSES, "")}${emit};`;
  const problem = element("p", { class: "problem", role: "alert", hidden: true });

  const create = async () => {
    remember({ properties: { [RESET]: "earliest" } });
    try {
      const [{ commandId }] = await (await askSql("/ksql", statement.value)).json();
      const changes = commandId
        ? `SELECT * FROM ${commandId.split("/")[1]} EMIT CHANGES;`
        : `SUBSCRIBE ${VIEW_NAME.exec(statement.value)?.[1]};`;
      const detail = { query: changes, choices: [{ kind }] };
      dialog.close();
      page.dispatchEvent(new CustomEvent("show-query", { detail }));
    } catch (error) {
      problem.hidden = false;
      problem.textContent = error.message;
    }
  };
  const dialog = element(
    "dialog",
    { class: "keep", "aria-label": "Keep up to date", onclose: () => dialog.remove() },
    element("h2", {}, "Keep up to date"),
    element("p", {}, EXPLANATION + (isView ? AS_VIEW : AS_QUERY)),
    element("label", {}, "Statement", statement),
    problem,
    element("button", { type: "button", class: "main", onclick: create }, "Create"),
    " ",
    element("button", { type: "button", onclick: () => dialog.close() }, "Cancel"),
  );
  document.body.append(dialog);
  dialog.showModal();
}
