/** Makes elements. A string is always text: nothing in the console is read as HTML. */
import { element, svg as svgElement } from "../../../sql/page/elements.js";

export { download } from "../../../sql/page/sql/files.js";
export { arrange } from "../../../sql/page/elements.js";

/** @typedef {Node | string | number | false | null | undefined} Piece */
/** @typedef {Piece | Piece[] | (Piece | Piece[])[]} Content What is `false`, `null` or `undefined` is left out. */
/** @typedef {Record<string, string | number | boolean | null | undefined | ((event: any) => unknown)>} Attributes */

/** @param {Content[]} content @returns {(Node | string)[]} */
function nodes(content) {
  const pieces = /** @type {Piece[]} */ (content.flat(3));
  return pieces.flatMap((piece) =>
    piece || piece === 0 ? [typeof piece === "number" ? String(piece) : piece] : [],
  );
}

/**
 * @template {keyof HTMLElementTagNameMap} Name
 * @param {Name} name @param {Attributes} [attributes] @param {...Content} content
 */
export function h(name, attributes = {}, ...content) {
  const given = Object.entries(attributes).filter(
    ([, value]) => value !== null && value !== undefined,
  );
  return element(name, Object.fromEntries(given), ...nodes(content));
}

/** @param {string} name @param {Record<string, string | number>} attributes @param {...Content} content */
export function svg(name, attributes, ...content) {
  return svgElement(name, attributes, ...nodes(content));
}

/**
 * Replaces the content of an element, unless it looks the same. So a refresh keeps the focus and a selection of text.
 * A link also keeps the focus when the text around it changes.
 * @template {Element} Parent
 * @param {Parent} parent @param {...Content} content
 */
export function fill(parent, ...content) {
  const next = nodes(content).map((node) => (typeof node === "string" ? new Text(node) : node));
  const old = parent.childNodes;
  if (next.length !== old.length || next.some((node, index) => !node.isEqualNode(old[index]))) {
    const links = () => [...parent.querySelectorAll("a")];
    const focused = links().find((link) => link === document.activeElement);
    parent.replaceChildren(...next);
    const successor = focused && links().find((link) => link.href === focused.href);
    successor?.focus({ preventScroll: true });
  }
  return parent;
}
