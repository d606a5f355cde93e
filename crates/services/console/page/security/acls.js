/** ACLs: the list, new ones for a role, and the question whether somebody may do something. */
/** @import { Acl, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { explain, get, send } from "../api.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, fieldRow, input, select, showField } from "../ui/form.js";
import { counted, visibleName, words } from "../ui/format.js";
import { action, badge, callout, card, emptyState, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { whileBusy } from "../ui/running.js";
import { Table } from "../ui/table.js";

/** @param {string[]} names @returns {[string, string][]} */
const choices = (names) => names.map((name) => [name, words(name)]);
const OPERATIONS = choices([
  "READ",
  "WRITE",
  "DESCRIBE",
  "CREATE",
  "DELETE",
  "ALTER",
  "DESCRIBE_CONFIGS",
  "ALTER_CONFIGS",
  "CLUSTER_ACTION",
  "IDEMPOTENT_WRITE",
  "ALL",
]);
const RESOURCES = choices(["TOPIC", "GROUP", "CLUSTER", "TRANSACTIONAL_ID"]);
const CLUSTER = "kafka-cluster";

/** @param {string} text */
const principalOf = (text) =>
  text.includes(":") ? text.trim().replace(/\s*:\s*/, ":") : `User:${text.trim()}`;

/** @param {Acl} acl */
function resourceOf({ resourceType, patternType, name }) {
  if (resourceType === "CLUSTER") return "Cluster";
  if (patternType === "PREFIXED")
    return `Each ${words(resourceType).toLowerCase()} that begins with ${visibleName(name)}`;
  return name === "*"
    ? `Each ${words(resourceType).toLowerCase()}`
    : `${words(resourceType)} ${visibleName(name)}`;
}

/** @param {Acl} acl */
function sentence(acl) {
  const host = acl.host === "*" ? "" : `, from ${visibleName(acl.host)}`;
  return `${words(acl.permission)} ${visibleName(acl.principal)} to ${words(acl.operation).toLowerCase().replace(/^all$/, "do anything")}: ${resourceOf(acl)}${host}`;
}

/** @type {Column<Acl>[]} */
const COLUMNS = [
  {
    title: "Principal",
    value: ({ principal }) => principal,
    cell: ({ principal }) => h("span", { class: "name" }, visibleName(principal)),
  },
  {
    title: "Permission",
    value: ({ permission }) => permission,
    cell: ({ permission }) => badge(words(permission), permission === "ALLOW" ? "good" : "bad"),
  },
  { title: "Operation", value: ({ operation }) => words(operation) },
  { title: "Resource", value: resourceOf },
  { title: "Host", value: ({ host }) => (host === "*" ? "Any" : visibleName(host)), kind: "minor" },
  {
    title: "Actions",
    cell: (acl) =>
      action("Delete", () => deleteAcl(acl), {
        class: "danger",
        "aria-label": `Delete: ${sentence(acl)}`,
      }),
    kind: "buttons",
  },
];

/** @param {Visit} visit */
export function aclsTab({ query, signal }) {
  const table = new Table({ label: "ACLs", columns: COLUMNS, key: (acl) => JSON.stringify(acl) });
  const bar = h(
    "div",
    { class: "bar" },
    table.filterField("Filter ACLs", query),
    table.exportButton("acls"),
  );
  const list = h(
    "div",
    { class: "stack" },
    h("div", { class: "card" }, bar, table.element),
    checkView(),
    readersView(),
  );
  const advice = withCode(
    "Everybody may do everything. Set `authorizer.class.name` on the brokers to use ACLs.",
  );
  const open = h(
    "div",
    { class: "card" },
    emptyState("security", "The cluster has no authorizer", advice),
  );
  const create = action("Create ACLs", createAcls, { class: "main", icon: "plus", hidden: true });
  const draw = (/** @type {{ hasAuthorizer: boolean, acls: Acl[] }} */ { hasAuthorizer, acls }) => {
    [list.hidden, open.hidden] = [!hasAuthorizer, hasAuthorizer];
    if (create) create.hidden = !hasAuthorizer;
    table.update(
      acls.toSorted(
        (a, b) => a.principal.localeCompare(b.principal) || sentence(a).localeCompare(sentence(b)),
      ),
    );
  };
  return { actions: [create], content: live(signal, "api/acls", draw, [open, list], 10_000) };
}

/** @type {Column<{ principal: string, way: string, object: string, reason: string }>[]} */
const READER_COLUMNS = [
  { title: "Principal", value: ({ principal }) => principal },
  { title: "Way", value: ({ way }) => way },
  { title: "Object", value: ({ object }) => object },
  {
    title: "Reason",
    value: ({ reason }) => reason,
    cell: ({ reason }) => h("span", {}, withCode(reason)),
  },
];

function readersView() {
  const topic = input({ required: true });
  const table = new Table({
    label: "Readers",
    columns: READER_COLUMNS,
    key: (reader) => JSON.stringify(reader),
  });
  const result = h("div", { class: "stack", "aria-live": "polite" });

  const list = async () => {
    const { readers, notes } = await get(
      `api/acls/readers?${new URLSearchParams({ topic: topic.value.trim() })}`,
    );
    const remarks = notes.map((/** @type {string} */ note) =>
      callout("plain", withCode(explain(note))),
    );
    fill(result, table.element, ...remarks);
    table.update(readers);
  };
  const submit = h("button", {}, "List readers");
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    whileBusy(submit, result, list);
  };

  const actions = h("div", { class: "actions" }, submit);
  const form = h(
    "form",
    { class: "card-body", onsubmit },
    fieldRow(field("Readers of", topic)),
    actions,
    result,
  );
  return card("Who can read a topic", [], form);
}

function checkView() {
  const [user, name] = [input({ required: true }), input({ required: true })];
  const operation = select(OPERATIONS.slice(0, -1));
  const resource = select(RESOURCES, null, {
    onchange: () => showField(name, resource.value !== "CLUSTER"),
  });
  const verdict = h("div", { "aria-live": "polite" });
  const check = async () => {
    const question = {
      principal: principalOf(user.value),
      operation: operation.value,
      resourceType: resource.value,
      name: name.disabled ? CLUSTER : name.value.trim(),
    };
    const { isAllowed, reason, caveats } = await get(
      `api/acls/check?${new URLSearchParams(question)}`,
    );
    fill(
      verdict,
      callout(
        isAllowed ? "good" : "warning",
        h("strong", {}, isAllowed ? "Allowed. " : "Denied. "),
        withCode([reason, ...caveats].map(explain).join(" ")),
      ),
    );
  };
  const submit = h("button", {}, "Check");
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    whileBusy(submit, verdict, check);
  };
  const fields = fieldRow(
    field("User", user),
    field("Operation", operation),
    field("Resource type", resource),
    field("Resource name", name),
  );
  return card(
    "Check access",
    [],
    h(
      "form",
      { class: "card-body", onsubmit },
      fields,
      h("div", { class: "actions" }, submit),
      verdict,
    ),
  );
}

function createAcls() {
  const [user, topic, group, name] = [0, 1, 2, 3].map(() => input({ required: true }));
  const role = select([
    ["consume", "Consume from topics"],
    ["produce", "Produce to topics"],
    ["other", "Something else"],
  ]);
  const [permission, operation, resource] = [choices(["ALLOW", "DENY"]), OPERATIONS, RESOURCES].map(
    (options) => select(options),
  );
  const host = input({ value: "*", required: true });
  const preview = h("div");

  /** @param {string} operation @param {string} resourceType @param {string} typed @returns {Acl} */
  const acl = (operation, resourceType, typed) => {
    const pattern = typed.trim();
    const isPrefix = pattern.length > 1 && pattern.endsWith("*");
    return {
      permission: permission.disabled ? "ALLOW" : permission.value,
      principal: principalOf(user.value),
      host: host.disabled ? "*" : host.value.trim(),
      operation,
      resourceType,
      patternType: isPrefix ? "PREFIXED" : "LITERAL",
      name: isPrefix ? pattern.slice(0, -1) : pattern,
    };
  };
  const acls = () => {
    if (role.value === "produce") return [acl("WRITE", "TOPIC", topic.value)];
    if (role.value === "consume")
      return [acl("READ", "TOPIC", topic.value), acl("READ", "GROUP", group.value)];
    return [acl(operation.value, resource.value, name.disabled ? CLUSTER : name.value)];
  };
  const update = () => {
    const isOther = role.value === "other";
    [permission, operation, resource, host].forEach((control) => showField(control, isOther));
    showField(name, isOther && resource.value !== "CLUSTER");
    showField(topic, !isOther);
    showField(group, role.value === "consume");
    const isComplete = user.value && acls().every((it) => it.name);
    fill(
      preview,
      isComplete &&
        callout(
          "plain",
          acls().map((it) => h("p", {}, sentence(it))),
        ),
    );
  };
  const fields = h(
    "div",
    { class: "stack", oninput: update },
    fieldRow(field("User", user), field("Purpose", role)),
    fieldRow(
      field("Topic", topic),
      field("Group", group),
      field("Permission", permission),
      field("Operation", operation),
      field("Resource type", resource),
      field("Resource name", name),
      field("Host", host),
    ),
    h("p", { class: "hint" }, "A name that ends with * is a prefix."),
  );
  update();
  ask({
    title: "Create ACLs",
    body: [fields, preview],
    confirm: "Create ACLs",
    run: async () => {
      await send("POST", "api/acls", acls());
      return `Created ${counted(acls().length, "ACL")}.`;
    },
  });
}

/** @param {Acl} acl */
function deleteAcl(acl) {
  const effect =
    acl.permission === "ALLOW"
      ? "Clients that rely on it are refused at once."
      : "What it denies may be allowed at once.";
  ask({
    title: "Delete this ACL",
    body: [callout("plain", sentence(acl)), h("p", {}, effect)],
    confirm: "Delete ACL",
    isDestructive: true,
    run: async () => {
      await send("DELETE", "api/acls", acl);
      return "The ACL was deleted.";
    },
  });
}
