/** Keeps the view and the address in step. Every view has an address, with its tab and its filters. */
/** @import { Visit } from "./types.js" */

/** @type {(section: string, visit: Visit) => void} */
let show = () => {};
let leaving = new AbortController();

const root = new URL(document.baseURI).pathname;

/**
 * Returns the address of a view.
 * @param {string[]} parts The section, and the names of what it shows.
 * @param {Record<string, string | number>} [parameters]
 */
export function address(parts, parameters = {}) {
  const query = new URLSearchParams(
    Object.entries(parameters).map(([name, value]) => [name, String(value)]),
  );
  const encoded = parts.map((part) => {
    if (!/^\.{0,2}$|\//.test(part)) return encodeURIComponent(part);
    // A browser would resolve dots, which are valid ids of groups, and a proxy may decode a slash.
    query.set("name", part);
    return "-";
  });
  return root + encoded.join("/") + (query.size > 0 ? `?${query}` : "");
}

/** Shows another view. @param {string} to */
export function go(to) {
  history.pushState(null, "", to);
  visit();
  scrollTo(0, 0);
}

/** Writes the state of the present view into its address. Empty values are removed. @param {Record<string, string>} changes */
export function remember(changes) {
  const next = new URL(location.href);
  for (const [name, value] of Object.entries(changes)) {
    if (value) next.searchParams.set(name, value);
    else next.searchParams.delete(name);
  }
  history.replaceState(null, "", next);
}

/** Draws the present view from the beginning. */
export function visit() {
  leaving.abort();
  leaving = new AbortController();
  const query = new URLSearchParams(location.search);
  const [section, ...names] = location.pathname
    .slice(root.length)
    .replace(/\/$/, "")
    .split("/")
    .map(decoded);
  if (names.at(-1) === "-") names[names.length - 1] = query.get("name") ?? "-";
  show(section, { names, query, signal: leaving.signal });
}

/** @param {string} part */
function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** @param {typeof show} draw */
export function startRouter(draw) {
  show = draw;
  // The base is relative to the first address, and must not follow later ones.
  document.querySelector("base")?.setAttribute("href", root);
  addEventListener("popstate", visit);
  addEventListener("click", (event) => {
    const link = event.target instanceof Element ? event.target.closest("a") : null;
    const hasModifier = event.ctrlKey || event.metaKey || event.shiftKey || event.altKey;
    if (!link || link.download || link.origin !== location.origin || hasModifier) return;
    event.preventDefault();
    go(link.href);
  });
  visit();
}
