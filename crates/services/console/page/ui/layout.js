/** The pieces that all views are built from. */
/** @import { Attributes, Content } from "./dom.js" */
import { setup } from "../api.js";
import { address } from "../router.js";
import { fill, h } from "./dom.js";
import { visibleName, words } from "./format.js";
import { icon } from "./icons.js";

/** @typedef {"good" | "warning" | "bad" | "plain"} Tone */

/**
 * @param {[title: string, parent?: [name: string, path: string]]} heading
 * @param {Content} actions @param {...Content} content
 */
export function page([title, parent], actions, ...content) {
  const up = parent && h("a", { class: "up", href: address([parent[1]]) }, parent[0]);
  const path = h("div", { class: "path" }, up, h("h1", {}, visibleName(title)));
  return h(
    "main",
    { class: "view" },
    h("div", { class: "head" }, path, h("div", { class: "actions" }, actions)),
    ...content,
  );
}

/** @param {string} label @param {(event: MouseEvent) => unknown} onclick @param {Attributes & { icon?: string }} [more] */
export function button(label, onclick, { icon: name, ...more } = {}) {
  return h("button", { type: "button", onclick, ...more }, name && icon(name), label);
}

/** A button that changes something. A read-only console has none. @param {Parameters<typeof button>} parts */
export function action(...parts) {
  return setup.isReadOnly ? null : button(...parts);
}

/** @param {string[]} parts @param {Record<string, string | number>} [parameters] */
export function link(parts, parameters, text = parts.at(-1)) {
  return h(
    "a",
    { class: "name", href: address(parts, parameters) },
    visibleName(text || "(empty)"),
  );
}

/** @param {string} text @param {Tone} [tone] */
export function badge(text, tone = "plain") {
  return h("span", { class: `badge ${tone}` }, text);
}

/** @type {Record<string, Tone>} */
const TONES = {
  stable: "good",
  running: "good",
  following: "good",
  empty: "plain",
  dead: "plain",
  paused: "plain",
  stopped: "plain",
  failed: "bad",
  unhealthy: "bad",
  error: "bad",
};

/** The state of a group, a connector or a query. One that is not listed is passing. @param {string} state */
export function stateTone(state) {
  return TONES[state.toLowerCase()] ?? "warning";
}

/** @param {string | null} state */
export function stateBadge(state) {
  return state && badge(words(state), stateTone(state));
}

/** @typedef {[label: string, value: Content, tone?: Tone | false]} Figure */

/** A strip of large numbers with small labels. */
export function figures() {
  const element = h("dl", { class: "figures" });
  const figure = (/** @type {Figure} */ [label, value, tone]) =>
    h("div", {}, h("dt", {}, label), h("dd", { class: tone || null }, value));
  return { element, update: (/** @type {Figure[]} */ all) => fill(element, all.map(figure)) };
}

/**
 * Links to the tabs of a view. The first is shown unless the address names another.
 * @param {string[]} parts @param {URLSearchParams} query @param {string[]} names
 */
export function tabs(parts, query, names) {
  const current =
    names.find((name) => name.toLowerCase() === query.get("tab")?.replace("-", " ")) ?? names[0];
  const tab = (/** @type {string} */ name) => {
    /** @type {Record<string, string>} */
    const own = name === names[0] ? {} : { tab: name.toLowerCase().replace(" ", "-") };
    // The state of a tab, such as the filter of its records, is still there when somebody returns.
    const onclick = (/** @type {{ currentTarget: HTMLAnchorElement }} */ { currentTarget }) => {
      const state = new URLSearchParams(location.search);
      // Each table has its own text in `q`.
      ["tab", "q", "open"].forEach((key) => state.delete(key));
      currentTarget.href = address(parts, { ...Object.fromEntries(state), ...own });
    };
    const href = address(parts, own);
    return h("a", { href, onclick, "aria-current": name === current ? "page" : null }, name);
  };
  return { current, element: h("nav", { class: "tabs", "aria-label": "Tabs" }, names.map(tab)) };
}

/** @param {string} title @param {Content} actions @param {...Content} content */
export function card(title, actions, ...content) {
  const head = h(
    "div",
    { class: "card-head" },
    h("h2", {}, title),
    h("div", { class: "actions" }, actions),
  );
  return h("section", { class: "card" }, head, ...content);
}

/** @param {Tone} tone @param {...Content} content */
export function callout(tone, ...content) {
  const name = { good: "check", plain: "info", warning: "warning", bad: "warning" }[tone];
  return h(
    "div",
    { class: `callout ${tone}`, role: tone === "bad" ? "alert" : null },
    icon(name),
    h("div", {}, ...content),
  );
}

/** @param {string} picture @param {string} title @param {Content} text @param {Content} [actions] */
export function emptyState(picture, title, text, actions) {
  return h(
    "div",
    { class: "empty" },
    icon(picture),
    h("p", { class: "title" }, title),
    h("p", {}, text),
    actions,
  );
}

/** The view of a section whose server the console does not know. @param {string} title @param {string} picture @param {string} server @param {string} option */
export function notConnected(title, picture, server, option) {
  const text = ["Start the console with ", h("code", {}, option), "."];
  return page(
    [title],
    [],
    h("div", { class: "card" }, emptyState(picture, `No ${server} is connected`, text)),
  );
}

/** Shows the parts of a message between backticks as code. @param {string} text */
export function withCode(text) {
  return text
    .split(/`([^`]*)`/)
    .map((part, index) => (index % 2 === 0 ? part : h("code", {}, part)));
}

/** A text that scrolls, also by keyboard. @param {string} label @param {...Content} content */
export function codeBlock(label, ...content) {
  return h("pre", { class: "code", tabindex: 0, role: "group", "aria-label": label }, ...content);
}
