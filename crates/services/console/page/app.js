/** The frame of the console: its sections, and which view an address shows. A section's code is loaded when it is first shown. */
/** @import { Visit } from "./types.js" */
import { Failure, explain, get, setup } from "./api.js";
import { clusterChoice } from "./clusters.js";
import { loginPage, signOut } from "./login.js";
import { address, startRouter } from "./router.js";
import { toast } from "./ui/dialog.js";
import { fill, h } from "./ui/dom.js";
import { icon } from "./ui/icons.js";
import { emptyState, page } from "./ui/layout.js";

/** @typedef {{ path: string, name: string, icon: string, load: () => Promise<{ view: (visit: Visit) => HTMLElement }> }} Section */

/** @type {Section[]} */
const SECTIONS = [
  { path: "", name: "Overview", icon: "overview", load: () => import("./overview/view.js") },
  { path: "flow", name: "Flow", icon: "flow", load: () => import("./flow/view.js") },
  {
    path: "relations",
    name: "Relations",
    icon: "relation",
    load: () => import("./relations/view.js"),
  },
  { path: "topics", name: "Topics", icon: "topic", load: () => import("./topics/view.js") },
  { path: "groups", name: "Groups", icon: "group", load: () => import("./groups/view.js") },
  { path: "sql", name: "SQL", icon: "query", load: () => import("./sql.js") },
  {
    path: "connectors",
    name: "Connectors",
    icon: "connector",
    load: () => import("./connectors/view.js"),
  },
  { path: "schemas", name: "Schemas", icon: "schema", load: () => import("./schemas/view.js") },
  { path: "brokers", name: "Brokers", icon: "broker", load: () => import("./brokers/view.js") },
  {
    path: "security",
    name: "Security",
    icon: "security",
    load: () => import("./security/view.js"),
  },
];

/** @type {Section} */
const NOT_FOUND = {
  path: "",
  name: "Not found",
  icon: "search",
  load: async () => ({
    view: () =>
      page(
        ["Not found"],
        [],
        emptyState("search", "The console has no such page", location.pathname),
      ),
  }),
};

/** @type {HTMLElement} */
let main = h("main");
const nav = h("nav", { id: "sections", "aria-label": "Sections" });
/** @type {HTMLButtonElement} */
const menu = h(
  "button",
  {
    type: "button",
    class: "menu",
    "aria-controls": nav.id,
    onclick: () => openMenu(menu.ariaExpanded !== "true"),
  },
  icon("menu"),
  "Menu",
);

/** @param {boolean} isOpen */
function openMenu(isOpen) {
  menu.setAttribute("aria-expanded", String(isOpen));
}

function sideBar() {
  const logo = h("img", { src: "files/sql/page/icon.svg", alt: "", width: 26, height: 26 });
  return h(
    "header",
    { class: "side" },
    h(
      "button",
      { type: "button", class: "skip", onclick: () => focusTitle() },
      "Skip to the content",
    ),
    h("a", { class: "logo", href: address([]) }, logo, "Mainstem"),
    clusterChoice(setup),
    menu,
    nav,
    h(
      "div",
      { class: "about" },
      setup.isReadOnly && h("p", { class: "mode" }, "Read-only"),
      setup.user !== null && h("p", {}, "Signed in as ", h("strong", {}, setup.user)),
      setup.hasSession &&
        h("button", { type: "button", onclick: () => signOut(endSession) }, "Sign out"),
      h("p", { title: "Bootstrap servers" }, setup.bootstrap),
      h("p", {}, `Version ${setup.version}`),
    ),
  );
}

function focusTitle() {
  const title = main.querySelector("h1");
  title?.setAttribute("tabindex", "-1");
  title?.focus({ preventScroll: true });
}

/** @param {string} path @param {Visit} visit */
async function show(path, visit) {
  const section = SECTIONS.find((known) => known.path === path) ?? NOT_FOUND;
  const [isFirst, wasOnTab] = [
    nav.childElementCount === 0,
    document.activeElement?.closest(".tabs"),
  ];
  const link = (/** @type {Section} */ other) =>
    h(
      "a",
      {
        href: address(other.path ? [other.path] : []),
        "aria-current": other === section ? "page" : null,
      },
      icon(other.icon),
      other.name,
    );
  fill(nav, SECTIONS.map(link));
  openMenu(false);
  document.querySelectorAll("dialog").forEach((dialog) => dialog.close());
  const focused = document.activeElement;
  main.ariaBusy = "true";
  const loaded = await section.load().catch(() => null);
  if (visit.signal.aborted) return;
  main.ariaBusy = null;
  const reload = h("button", { type: "button", onclick: () => location.reload() }, "Reload");
  const next = loaded
    ? loaded.view(visit)
    : page(
        [section.name],
        [],
        emptyState(
          "warning",
          "This page could not be loaded",
          "The console's server does not answer.",
          reload,
        ),
      );
  main.replaceWith(next);
  main = next;
  const site = setup.clusters.length > 1 ? setup.cluster : "Mainstem";
  document.title = [...visit.names.slice(-1), section.name, site].join(" · ");
  // Somebody who has moved on while the section was loading keeps the focus.
  if (document.activeElement !== focused && document.activeElement?.closest(".side")) return;
  const tab = main.querySelector(".tabs [aria-current]");
  if (wasOnTab && tab instanceof HTMLElement) tab.focus({ preventScroll: true });
  else if (!isFirst) focusTitle();
}

/** A reload leads to the login page, and leaves no data on the screen. The address stays, so the view comes back. */
function endSession() {
  history.replaceState({ hasEnded: true }, "");
  location.reload();
}

/** A file that is dropped on any view is loaded. An open dialog may have its own use for one. */
function acceptDroppedFiles() {
  const takes = (/** @type {DragEvent} */ event) =>
    event.dataTransfer?.types.includes("Files") && !document.querySelector("dialog[open]");
  addEventListener("dragover", (event) => takes(event) && event.preventDefault());
  addEventListener("drop", async (event) => {
    if (!takes(event)) return;
    event.preventDefault();
    const files = [...(event.dataTransfer?.files ?? [])];
    const loader = await import("./topics/load.js").catch(() => null);
    if (loader) loader.loadFiles(files);
    else toast("The console's server does not answer. Reload, and drop the file again.", "warning");
  });
}

async function start() {
  const hasEnded = history.state?.hasEnded === true;
  history.replaceState(null, "");
  const problem = document.body.dataset.loginProblem;
  if (problem) return document.body.append(await loginPage(decodeURIComponent(problem), false));
  try {
    Object.assign(setup, await get("api/console"));
  } catch (error) {
    if (!(error instanceof Failure) || error.status !== 401) throw error;
    return document.body.append(await loginPage(undefined, hasEnded));
  }
  // If the reload has shown that the login is good, one broker refuses it, and more reloads would not end.
  if (!hasEnded) addEventListener("unauthorized", endSession, { once: true });
  // The back button can show a page as it was before somebody signed out.
  addEventListener(
    "pageshow",
    ({ persisted }) => persisted && setup.hasSession && location.reload(),
  );
  document.body.append(sideBar(), main, h("div", { id: "toasts", role: "status" }));
  startRouter(show);
  if (!setup.isReadOnly) acceptDroppedFiles();
}

await start().catch((error) =>
  document.body.append(
    page(["Mainstem"], [], emptyState("warning", "The console cannot start", explain(error))),
  ),
);
