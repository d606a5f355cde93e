/** Users with SCRAM passwords. */
/** @import { User, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { send, setup, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { field, input } from "../ui/form.js";
import { action, badge, callout, emptyState, link } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";

const MECHANISMS = ["SCRAM-SHA-256", "SCRAM-SHA-512"];

/** @type {Column<User>[]} */
const COLUMNS = [
  {
    title: "User",
    value: ({ name }) => name,
    cell: ({ name }) => link(["security"], { tab: "acls", q: `User:${name}` }, name),
  },
  {
    title: "Mechanisms",
    cell: ({ mechanisms }) => mechanisms.map((name) => badge(name)),
    kind: "minor",
  },
  {
    title: "Actions",
    cell: (user) => [
      action("Password", () => changePassword(user), { "aria-label": `Password of ${user.name}` }),
      action("Delete", () => deleteUser(user), {
        class: "danger",
        "aria-label": `Delete ${user.name}`,
      }),
    ],
    kind: "buttons",
  },
];

/** @param {Visit} visit */
export function usersTab({ query, signal }) {
  const empty = emptyState(
    "group",
    "No users with passwords",
    "Users who log in with a certificate, a token or PLAIN are not listed here.",
  );
  const table = new Table({ label: "Users", columns: COLUMNS, key: ({ name }) => name, empty });
  /** @type {User[]} */
  let all = [];
  const list = h(
    "div",
    { class: "card" },
    h("div", { class: "bar" }, table.filterField("Filter users", query)),
    table.element,
  );
  return {
    actions: [action("Create user", () => createUser(all), { class: "main", icon: "plus" })],
    content: live(
      signal,
      "api/users",
      (/** @type {{ users: User[] }} */ { users }) => table.update((all = users)),
      list,
      10_000,
    ),
  };
}

const passwordInput = () =>
  input({ type: "password", required: true, autocomplete: "new-password" });

/** @param {User[]} users */
function createUser(users) {
  const [name, password] = [input({ required: true }), passwordInput()];
  ask({
    title: "Create a user",
    body: [
      field("Name", name),
      field(
        "Password",
        password,
        `It works with ${MECHANISMS.join(" and ")}. ACLs say what the user may do.`,
      ),
    ],
    confirm: "Create user",
    command: () => ["user", "create", name.value.trim() || "NAME"],
    run: async () => {
      const trimmed = name.value.trim();
      if (users.some((user) => user.name === trimmed))
        throw new Error(`user ${trimmed} exists already`);
      await send("POST", "api/users", {
        name: trimmed,
        password: password.value,
        mechanisms: MECHANISMS,
      });
      return `User ${trimmed} was created.`;
    },
  });
}

/** @param {User} user */
function changePassword({ name, mechanisms }) {
  const password = passwordInput();
  ask({
    title: `Change the password of ${name}`,
    body: field(
      "New password",
      password,
      "Clients with the old one fail when they connect the next time.",
    ),
    confirm: "Change password",
    command: () => ["user", "alter", name],
    run: async () => {
      await send("POST", "api/users", { name, password: password.value, mechanisms });
      return `The password of ${name} was changed.`;
    },
  });
}

/** @param {User} user */
function deleteUser({ name }) {
  ask({
    title: `Delete ${name}`,
    body: [
      h("p", {}, "The user can no longer log in. Their ACLs and quotas stay."),
      name === setup.user && callout("warning", "You are signed in as this user."),
    ],
    confirm: "Delete user",
    isDestructive: true,
    command: () => ["user", "delete", name],
    run: async () => {
      await send("DELETE", url`api/users?name=${name}`);
      return `User ${name} was deleted.`;
    },
  });
}
