/** How other views point to a relation. */
/** @import { Relation } from "../types.js" */
import { h } from "../ui/dom.js";
import { words } from "../ui/format.js";
import { badge, callout, link } from "../ui/layout.js";

/** @param {Relation} relation */
export function relationLink({ path, title }) {
  return link(path, {}, title);
}

/** @param {Relation} relation */
export function statusBadge({ status: { state, tone } }) {
  return state && badge(words(state), tone);
}

/** Names the first of the relations that share a topic or a group, as a part of a sentence. @param {Relation[]} owners */
export function ownersPhrase([first, ...others]) {
  return h(
    "span",
    {},
    `${first.kind} `,
    relationLink(first),
    others.length > 0 && ` and ${others.length} more`,
  );
}

/** @param {"group" | "connector"} noun @param {Relation[]} owners */
export function workerNotice(noun, owners) {
  if (owners.length === 0) return null;
  return callout("plain", h("p", {}, `This ${noun} works for the `, ownersPhrase(owners), "."));
}

/** Returns the names by which a list is filtered. @param {Relation[]} [owners] */
export function ownerNames(owners = []) {
  return owners.map(({ name }) => name).join(" ");
}
