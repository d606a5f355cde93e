/** Fields of forms, each with its label. */
/** @import { Attributes, Content } from "./dom.js" */
import { h } from "./dom.js";

let lastId = 0;

/** @param {string} label @param {HTMLElement} control @param {Content} [hint] */
export function field(label, control, hint) {
  control.id ||= `field-${++lastId}`;
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  const help = hint && h("p", { class: "hint", id: `${control.id}-hint` }, hint);
  return h("div", { class: "field" }, h("label", { for: control.id }, label), control, help);
}

/** Fields side by side, as far as there is room. @param {...Content} fields */
export function fieldRow(...fields) {
  return h("div", { class: "field-row" }, ...fields);
}

/** @param {Attributes} [attributes] */
export function input(attributes = {}) {
  return h("input", {
    type: "text",
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: "false",
    ...attributes,
  });
}

/** @param {string} text @param {Attributes} [attributes] */
export function textArea(text, attributes = {}) {
  return h(
    "textarea",
    { rows: 3, autocapitalize: "off", spellcheck: "false", ...attributes },
    text,
  );
}

/** @param {[value: string, label: string][]} options @param {string | null} [chosen] @param {Attributes} [attributes] */
export function select(options, chosen, attributes = {}) {
  return h(
    "select",
    attributes,
    options.map(([value, label]) => h("option", { value, selected: value === chosen }, label)),
  );
}

/** @param {string} label @param {Attributes} [attributes] */
export function checkbox(label, attributes = {}) {
  const control = h("input", { type: "checkbox", ...attributes });
  return { control, element: h("label", { class: "check" }, control, label) };
}

/** Shows or hides a field. A hidden one is not validated. @param {HTMLInputElement | HTMLTextAreaElement | HTMLSelectElement} control @param {boolean} isShown */
export function showField(control, isShown) {
  control.disabled = !isShown;
  (control.closest(".field") ?? control).toggleAttribute("hidden", !isShown);
}
