/** The row of controls above the records. Their state is in the address. */
import { remember } from "../router.js";
import { h } from "../ui/dom.js";
import { checkbox, field, input, select, showField } from "../ui/form.js";
import { time } from "../ui/format.js";

/** @type {[string, string][]} */
const FORMATS = [
  ["auto", "Recognise"],
  ["text", "Text"],
  ["hex", "Hexadecimal"],
  ["integer", "Integer"],
  ["float", "Floating point"],
];

/** @type {Record<string, string>} */
const EXAMPLES = {
  text: "Text in the key, the value or a header",
  key: "The whole key",
  where: "price > 10 AND address.city = 'Paris'",
};

/** @param {URLSearchParams} query @param {() => void} onsearch */
export function searchControls(query, onsearch) {
  const from = select(
    [
      ["newest", "Newest"],
      ["oldest", "Oldest"],
      ["offset", "Offset"],
      ["time", "Time"],
    ],
    query.get("from"),
  );
  const at = (/** @type {string} */ kind) => (from.value === kind && query.get("at")) || null;
  const offset = input({
    inputmode: "numeric",
    pattern: "\\d+",
    required: true,
    size: 10,
    value: at("offset") ?? "0",
  });
  const moment = at("time") ?? Math.floor(Date.now() / 60_000 - 60) * 60_000;
  const when = input({
    type: "datetime-local",
    step: "any",
    required: true,
    value: time(moment).replace(" ", "T"),
  });
  const chosen = query.get("partition");
  const partition = select([["", "All"]]);
  if (chosen) partition.append(h("option", { value: chosen, selected: true }, chosen));
  const mode = select(
    [
      ["text", "Text"],
      ["key", "Key"],
      ["where", "SQL"],
    ],
    Object.keys(EXAMPLES).find((name) => query.has(name)),
  );
  const filter = input({ type: "search", value: query.get(mode.value) });
  const keyFormat = select(FORMATS, query.get("keyFormat"));
  const valueFormat = select(FORMATS, query.get("valueFormat"));
  const uncommitted = checkbox("Include open and aborted transactions", {
    checked: query.has("uncommitted"),
  });
  const stored = checkbox("Show dates and envelopes as stored", {
    checked: query.get("form") === "stored",
  });

  /** Defaults are empty. */
  const state = () => ({
    from: from.value === "newest" ? "" : from.value,
    at: { offset: offset.value, time: String(new Date(when.value).getTime()) }[from.value] ?? "",
    partition: partition.value,
    ...{ text: "", key: "", where: "", [mode.value]: filter.value },
    keyFormat: keyFormat.value === "auto" ? "" : keyFormat.value,
    valueFormat: valueFormat.value === "auto" ? "" : valueFormat.value,
    form: stored.control.checked ? "stored" : "",
    uncommitted: uncommitted.control.checked ? "true" : "",
  });
  const adapt = () => {
    showField(offset, from.value === "offset");
    showField(when, from.value === "time");
    filter.placeholder = EXAMPLES[mode.value];
    filter.classList.toggle("mono", mode.value === "where");
  };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    remember(state());
    onsearch();
  };
  const onchange = (/** @type {Event} */ { target }) => {
    adapt();
    if (![filter, offset, when, mode].some((control) => control === target))
      element.requestSubmit();
  };
  // The cross in the field empties it.
  filter.addEventListener("input", () => filter.value === "" && element.requestSubmit());

  const hasOptions = ["keyFormat", "valueFormat", "form", "uncommitted"].some((name) =>
    query.has(name),
  );
  const options = h(
    "div",
    { class: "controls", id: "record-options", hidden: !hasOptions },
    field("Key format", keyFormat),
    field("Value format", valueFormat),
    stored.element,
    uncommitted.element,
  );
  const toggle = () => (toggler.ariaExpanded = String(!options.toggleAttribute("hidden")));
  const toggler = h(
    "button",
    {
      type: "button",
      "aria-expanded": String(hasOptions),
      "aria-controls": options.id,
      onclick: toggle,
    },
    "Options",
  );
  const wide = field("Filter", filter);
  wide.classList.add("wide");
  const element = h(
    "form",
    { role: "search", "aria-label": "Records", onsubmit, onchange },
    h(
      "div",
      { class: "controls" },
      [
        field("Start at", from),
        field("Offset", offset),
        field("Time", when),
        field("Partition", partition),
      ],
      [field("Filter by", mode), wide, h("button", {}, "Search"), toggler],
    ),
    options,
  );
  adapt();

  return {
    element,
    /** Returns the parameters of the route for records. @returns {Record<string, string>} */
    parameters: () => Object.fromEntries(Object.entries(state()).filter(([, value]) => value)),
    /** @param {number} count */
    setPartitions(count) {
      if (partition.length === count + 1) return;
      const selected = partition.value;
      const option = (/** @type {string} */ value) =>
        h("option", { value, selected: value === selected }, value || "All");
      const values = new Set([
        "",
        ...Array.from({ length: count }, (_, index) => String(index)),
        selected,
      ]);
      partition.replaceChildren(...Array.from(values, option));
    },
  };
}
