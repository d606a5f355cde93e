/** Shows the SQL server's own page as a section. It is made once, so the editor and its answers stay while others are shown. */
/** @import { Visit } from "./types.js" */
import { setup } from "./api.js";
import { notConnected } from "./ui/layout.js";

/** A variable, because these modules are checked with the settings in their own folder. */
const SQL_PAGE = "../../sql/page/sql/page.js";

/** @type {{ sqlPage: () => HTMLElement }} */
const { sqlPage } = await import(SQL_PAGE);

/** @type {HTMLElement | undefined} */
let main;

/** @param {Visit} visit */
export function view({ query, signal }) {
  if (!setup.hasSql) return notConnected("SQL", "query", "SQL server", "--sql http://HOST:8088");
  const shown = (main ??= sqlPage());
  shown.dispatchEvent(new Event("enter"));
  const topic = query.get("topic");
  // The frame adds the page to the document when this function returns.
  if (topic)
    queueMicrotask(() => shown.dispatchEvent(new CustomEvent("query-topic", { detail: topic })));
  signal.addEventListener("abort", () => shown.dispatchEvent(new Event("leave")));
  return shown;
}
