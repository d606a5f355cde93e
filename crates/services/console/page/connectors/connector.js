/** One connector: its state and errors, its settings, and its dead letters. */
/** @import { Connector, Groups, Maybe, TaskStatus, Topics, Visit } from "../types.js" */
/** @import { Column } from "../ui/table.js" */
import { Failure, get, getText, send } from "../api.js";
import { connectorFindings } from "../health.js";
import { workerNotice } from "../relations/links.js";
import { watchNames } from "../relations/load.js";
import { address, go } from "../router.js";
import { ask, attempt } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, input } from "../ui/form.js";
import { UNKNOWN, count, duration, rate, words } from "../ui/format.js";
import { members, parse, print } from "../ui/json.js";
import {
  action,
  callout,
  card,
  codeBlock,
  emptyState,
  figures,
  link,
  page,
  stateBadge,
  stateTone,
  tabs,
} from "../ui/layout.js";
import { live } from "../ui/live.js";
import { Table } from "../ui/table.js";
import {
  deadLetterQueue,
  pathOf,
  pluginName,
  progressOf,
  stateOf,
  topicsOf,
  withTables,
} from "./connect.js";
import { deadLettersView } from "./dead-letters.js";
import { connectorForm } from "./form.js";
import { dropManaged, isManaged, tablesCard } from "./managed.js";

/** @typedef {Connector & { topics: string[] }} Details */

/** @param {Visit} visit */
export function connectorView(visit) {
  const {
    names: [cluster, name],
    query,
    signal,
  } = visit;
  const path = pathOf(cluster, name);
  const { current, element: tabBar } = tabs(["connectors", cluster, name], query, [
    "Status",
    "Settings",
    "Dead letters",
  ]);
  const [numbers, tab, status] = [figures(), h("div", { class: "stack" }), statusView(path)];
  const operate =
    (/** @type {string} */ method, /** @type {string} */ verb, /** @type {string} */ outcome) =>
    () =>
      attempt(() => send(method, `${path}/${verb}`).then(() => `${name} ${outcome}.`));
  const owner = h("span", { class: "quiet wraps" });
  const handOver = action("Hand over", () => changeOwner(path, name), { hidden: true });
  let isPaused = false;
  /** @type {Details} */
  let latest;
  const toggle = action("Pause", () =>
    (isPaused ? operate("PUT", "resume", "is resuming") : operate("PUT", "pause", "is pausing"))(),
  );

  const load = async () => {
    // The settings need a right of their own.
    const hidden = (/** @type {unknown} */ error) =>
      error instanceof Failure && error.status === 403 ? {} : Promise.reject(error);
    const [status, config] = await Promise.all([
      get(`${path}/status`, signal),
      get(`${path}/config`, signal).catch(hidden),
    ]);
    const connector = await withTables({ cluster, name, status, config }, signal);
    return { ...connector, topics: await topicsOf(connector, signal) };
  };
  const draw = (/** @type {Details} */ details) => {
    const {
      config,
      status: { connector, tasks, type },
    } = details;
    latest = details;
    const state = stateOf(details.status);
    numbers.update([
      ["State", words(state), stateTone(state)],
      ["Type", words(type)],
      ["Plugin", pluginName(config["connector.class"]) || UNKNOWN],
      [
        "Running tasks",
        `${tasks.filter((task) => task.state === "RUNNING").length} of ${tasks.length}`,
      ],
    ]);
    isPaused = ["PAUSED", "STOPPED"].includes(connector.state);
    if (toggle) fill(toggle, isPaused ? "Resume" : "Pause");
    for (const element of [owner, handOver]) if (element) element.hidden = !details.status.owner;
    fill(owner, details.status.owner && `Owned by ${details.status.owner}`);
    status.update(details);
    if (tab.hasChildNodes()) return;
    if (current === "Status")
      fill(
        tab,
        connectorFindings(signal, cluster, name),
        status.content,
        progressView(() => latest, signal),
      );
    else if (!config["connector.class"])
      fill(
        tab,
        emptyState(
          "security",
          "You may not see the settings",
          "They need the right DescribeConfigs.",
        ),
      );
    else
      fill(
        tab,
        current === "Settings"
          ? connectorForm(cluster, config, false, signal)
          : deadLettersView(config, visit),
      );
  };
  const remove = () =>
    latest && isManaged(latest.status) ? dropManaged(latest.status) : deleteConnector(path, name);
  const actions = [
    owner,
    handOver,
    toggle,
    action("Restart", operate("POST", "restart?includeTasks=true", "is restarting")),
    action("Delete", remove, { class: "danger" }),
  ];
  const ownership = h("div");
  watchNames(signal, ({ all }) => {
    const owners = all.filter(({ connector }) => connector?.name === name);
    fill(ownership, workerNotice("connector", owners));
  });
  return page(
    [name, ["Connectors", "connectors"]],
    actions,
    live(signal, load, draw, [ownership, numbers.element, tabBar, tab], 2000),
  );
}

/** @param {string} path @param {string} name */
function changeOwner(path, name) {
  const owner = input({ required: true, placeholder: "User:alice" });
  ask({
    title: `Hand over ${name}`,
    body: field("New owner", owner, "The connector then runs with the rights of this principal."),
    confirm: "Hand over",
    run: () =>
      send("PUT", `${path}/owner`, { owner: owner.value.trim() }).then(
        () => `${name} has a new owner.`,
      ),
  });
}

/** Lag, rate, dead letters and offsets. They need the brokers, so the status does not wait for them. @param {() => Details} details @param {AbortSignal} signal */
function progressView(details, signal) {
  const [numbers, positions] = [figures(), codeBlock("Offsets")];
  const missing = (/** @type {unknown} */ error) =>
    error instanceof Failure ? null : Promise.reject(error);
  const load = async () => {
    const [topics, groups, offsets] = await Promise.all([
      /** @type {Promise<Topics>} */ (get("api/topics", signal)).catch(missing),
      /** @type {Promise<Groups>} */ (get("api/groups", signal)).catch(missing),
      getText(`${pathOf(details().cluster, details().name)}/offsets`, signal).catch(missing),
    ]);
    return { topics: topics?.topics ?? [], groups: groups?.groups ?? [], offsets: offsets ?? "{}" };
  };
  const draw = (/** @type {Awaited<ReturnType<typeof load>>} */ { topics, groups, offsets }) => {
    const { name, config, status, topics: used } = details();
    const pace = groups.find(
      ({ id }) => id === (config["consumer.override.group.id"] ?? `connect-${name}`),
    )?.pace;
    const written = topics
      .filter((topic) => used.includes(topic.name))
      .flatMap((topic) => topic.rate ?? []);
    /** @type {Maybe} */
    const total = written.length > 0 ? written.reduce((sum, each) => sum + each) : null;
    const letters = topics.find((topic) => topic.name === deadLetterQueue(config))?.records;
    const skipped = progressOf(status, "dropped_records");
    numbers.update([
      ["Lag", count(progressOf(status, "lag_records") ?? pace?.lag)],
      status.type === "sink"
        ? ["Committed", rate(pace?.rate)]
        : ["Written to its topics", rate(total)],
      ["Skipped", count(skipped), Boolean(skipped) && "warning"],
      ["Dead letters in queue", count(letters), Boolean(letters) && "warning"],
    ]);
    const list = members(parse(offsets))?.get("offsets");
    const lines = typeof list === "object" && list.entries.map(({ value }) => print(value));
    fill(positions, lines ? lines.join("\n") || "None so far." : "They cannot be read now.");
  };
  return live(signal, load, draw, [
    numbers.element,
    card("Offsets", [], h("div", { class: "card-body" }, positions)),
  ]);
}

/** @param {string} path */
function statusView(path) {
  const restart = (/** @type {number} */ id) =>
    attempt(() =>
      send("POST", `${path}/tasks/${id}/restart`).then(() => `Task ${id} is restarting.`),
    );
  /** @type {Column<TaskStatus>[]} */
  const columns = [
    { title: "Task", value: ({ id }) => id },
    {
      title: "State",
      value: ({ state }) => state,
      cell: (task) => stateBadge(stateOf({ connector: task, tasks: [task] })),
    },
    {
      title: "Last contact",
      cell: ({ progress }) => duration(progress?.last_contact_age_ms),
      kind: "minor",
    },
    { title: "Waits for", value: (task) => task.waits_for ?? "", kind: "minor" },
    { title: "Worker", value: (task) => task.worker_id, kind: "minor" },
    {
      title: "Actions",
      cell: ({ id }) =>
        action("Restart", () => restart(id), { "aria-label": `Restart task ${id}` }),
      kind: "buttons",
    },
  ];
  const tasks = new Table({ label: "Tasks", columns, key: ({ id }) => id });
  const [errors, topics] = [h("div", { class: "findings" }), h("div", { class: "chips" })];
  const tables = tablesCard();
  let shownErrors = "";
  return {
    content: [
      errors,
      tables.element,
      card("Tasks", [], tasks.element),
      card("Topics", [], h("div", { class: "card-body" }, topics)),
    ],
    /** @param {Details} details */
    update({ status, topics: names }) {
      tables.update(status);
      tasks.update(status.tasks);
      fill(
        topics,
        names.length > 0
          ? names.map((name) => link(["topics", name]))
          : h("span", { class: "quiet" }, "None so far."),
      );
      const traces = [
        ["The connector has failed. ", status.connector.trace],
        ...status.tasks.map(({ id, state, trace }) => [
          `Task ${id} has failed. `,
          state === "FAILED" ? trace : "",
        ]),
      ];
      // An open trace differs from a new one, and would be closed.
      if (shownErrors === (shownErrors = JSON.stringify(traces))) return;
      fill(
        errors,
        traces.map(([title = "", trace]) => trace && errorView(title, trace)),
      );
    },
  };
}

/** @param {string} title @param {string} trace */
function errorView(title, trace) {
  const [first, ...rest] = trace.trim().split("\n");
  const cause = rest.findLast((line) => line.startsWith("Caused by"));
  const whole =
    rest.length > 0 &&
    h(
      "details",
      { class: "fold" },
      h("summary", {}, "Whole error"),
      codeBlock("Whole error", trace),
    );
  return callout(
    "bad",
    h("p", {}, h("strong", {}, title), first),
    cause && h("p", {}, cause),
    whole,
  );
}

/** @param {string} path @param {string} name */
function deleteConnector(path, name) {
  ask({
    title: `Delete ${name}`,
    body: h(
      "p",
      {},
      "This stops the connector and deletes its settings. Its topics and offsets stay, so a new connector with this name continues where it was.",
    ),
    confirm: "Delete connector",
    isDestructive: true,
    run: async () => {
      await send("DELETE", path);
      go(address(["connectors"]));
      return `Connector ${name} was deleted.`;
    },
  });
}
