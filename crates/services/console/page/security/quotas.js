/** Quotas of users, client ids and addresses. */
/** @import { Quota, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { send } from "../api.js";
import { ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { field, fieldRow, input, select, showField } from "../ui/form.js";
import { bytes, rate, visibleName } from "../ui/format.js";
import { action, badge, emptyState } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";

/** @type {Record<string, string>} */
const ENTITIES = { user: "User", "client-id": "Client id", ip: "IP address" };

/** @type {Record<string, { name: string, unit: string, format: (value: number) => string }>} */
const LIMITS = {
  producer_byte_rate: {
    name: "Produce",
    unit: "bytes a second",
    format: (value) => `${bytes(value)}/s`,
  },
  consumer_byte_rate: {
    name: "Consume",
    unit: "bytes a second",
    format: (value) => `${bytes(value)}/s`,
  },
  request_percentage: {
    name: "Request time",
    unit: "percent of a thread",
    format: (value) => `${value}%`,
  },
  controller_mutation_rate: { name: "Partition changes", unit: "a second", format: rate },
  connection_creation_rate: { name: "New connections", unit: "a second", format: rate },
};

/** @param {Quota} quota */
function nameOf({ entity }) {
  return Object.entries(entity)
    .map(([kind, name]) => `${ENTITIES[kind] ?? kind} ${visibleName(name ?? "(default)")}`)
    .join(", ");
}

/** @type {Column<Quota>[]} */
const COLUMNS = [
  {
    title: "Applies to",
    value: nameOf,
    cell: (quota) => h("span", { class: "name" }, nameOf(quota)),
  },
  {
    title: "Limits on each broker",
    cell: ({ values }) =>
      Object.entries(values).map(([key, value]) =>
        badge(`${LIMITS[key]?.name ?? key} ${LIMITS[key]?.format(value) ?? value}`),
      ),
  },
  {
    title: "Actions",
    cell: (quota) =>
      action("Edit", () => setQuota(quota), { "aria-label": `Edit ${nameOf(quota)}` }),
    kind: "buttons",
  },
];

/** @param {Visit} visit */
export function quotasTab({ query, signal }) {
  const empty = emptyState(
    "security",
    "No quotas",
    "A quota slows down clients that send or fetch more than their share.",
  );
  const table = new Table({
    label: "Quotas",
    columns: COLUMNS,
    key: ({ entity }) => JSON.stringify(entity),
    empty,
  });
  const list = h(
    "div",
    { class: "card" },
    h("div", { class: "bar" }, table.filterField("Filter quotas", query)),
    table.element,
  );
  return {
    actions: [action("Set quota", () => setQuota(), { class: "main", icon: "plus" })],
    content: live(
      signal,
      "api/quotas",
      (/** @type {{ quotas: Quota[] }} */ { quotas }) => table.update(quotas),
      list,
      10_000,
    ),
  };
}

/** @param {Quota} [quota] */
function setQuota(quota) {
  const kind = select(Object.entries(ENTITIES), null, { onchange: () => adapt() });
  const name = input({ placeholder: "Empty for the default" });
  const entity = () => quota?.entity ?? { [kind.value]: name.value.trim() || null };
  const limits = Object.entries(LIMITS).map(([key, { name, unit }]) => {
    const control = input({
      type: "number",
      min: 0,
      step: "any",
      value: quota?.values[key],
      placeholder: "No limit",
    });
    return { key, control, element: field(`${name}, ${unit}`, control) };
  });
  const adapt = () =>
    limits.forEach(({ key, control }) =>
      showField(control, "ip" in entity() === (key === "connection_creation_rate")),
    );
  adapt();
  ask({
    title: quota ? `Quota of ${nameOf(quota)}` : "Set a quota",
    body: [
      !quota && fieldRow(field("Applies to", kind), field("Name", name)),
      limits.map(({ element }) => element),
    ].flat(),
    confirm: "Save",
    run: async () => {
      const changed = limits.filter(
        ({ key, control }) =>
          !control.disabled && (control.value || quota?.values[key] !== undefined),
      );
      if (changed.length === 0) throw new Error("enter at least one limit");
      const values = Object.fromEntries(
        changed.map(({ key, control }) => [key, control.value ? control.valueAsNumber : null]),
      );
      await send("POST", "api/quotas", { entity: entity(), values });
      return "The quota was saved.";
    },
  });
}
