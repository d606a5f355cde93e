/** Keeps a part of a view current, and shows when it is loading, refused, or cut off from the cluster. */
/** @import { Content } from "./dom.js" */
/** @import { Sampling } from "../types.js" */
import { Failure, changes, explain, get } from "../api.js";
import { fill, h } from "./dom.js";
import { callout, emptyState, withCode } from "./layout.js";

const INTERVAL = 3000;
/** A view says so when a response takes longer. */
const OVERDUE = 3000;
const MAX_REMEMBERED = 12;

/** The latest responses. A view that is shown again begins with them, so changing tabs does not flicker. */
const remembered = new Map();
changes.addEventListener("change", () => remembered.clear());

/**
 * Loads data again and again while the view is shown and the browser's tab is visible.
 * @template Data
 * @param {AbortSignal} signal
 * @param {string | (() => Promise<Data>)} source A path, or a function that loads.
 * @param {(data: Data) => void} draw
 * @param {Content} content It is shown when the first data has been drawn.
 * @param {number} interval The pause after a response.
 * @param {{ isLongPoll?: boolean }} options In a long poll, the server waits up to `interval`, which shortens the pause.
 *   A response is overdue after twice that time.
 */
export function live(
  signal,
  source,
  draw,
  content,
  interval = INTERVAL,
  { isLongPoll = false } = {},
) {
  const overdueAfter = isLongPoll ? 2 * interval : OVERDUE;
  const state = h(
    "div",
    { class: "live-state" },
    h("div", { class: "loading", role: "progressbar", "aria-label": "Loading" }),
  );
  const body = h("div", { class: "stack", hidden: true }, content);
  let [timer, latest] = [0, 0];

  /** @param {any} data */
  const show = (data) => {
    draw(data);
    body.hidden = false;
    body.classList.remove("stale");
    const sampling = /** @type {Sampling | undefined} */ (data?.sampling);
    fill(
      state,
      sampling?.problem &&
        callout("warning", "Rates and lags are not current. ", explain(sampling.problem)),
    );
  };
  const load = async () => {
    clearTimeout(timer);
    const attempt = ++latest;
    const started = performance.now();
    let pause = interval;
    const overdue = setTimeout(() => {
      if (attempt !== latest || body.classList.contains("stale")) return;
      body.classList.add("stale");
      fill(
        state,
        callout(
          "warning",
          "Waiting for a response. ",
          !body.hidden && "This is the last known state.",
        ),
      );
    }, overdueAfter);
    try {
      const data = await (typeof source === "string" ? get(source, signal) : source());
      if (attempt !== latest || signal.aborted) return;
      if (typeof source === "string") remember(source, data);
      if (isLongPoll) pause -= performance.now() - started;
      show(data);
      if (data?.sampling?.time === null) pause = 500;
    } catch (error) {
      if (attempt !== latest || signal.aborted) return;
      if (!(error instanceof Failure)) throw error;
      if (!error.isOutage) body.hidden = true;
      body.classList.add("stale");
      fill(state, failureView(error, !body.hidden));
      pause = error.isOutage ? INTERVAL : 5 * INTERVAL;
    } finally {
      clearTimeout(overdue);
    }
    timer = setTimeout(() => document.hidden || load(), pause);
  };

  if (remembered.has(source)) show(remembered.get(source));
  load();
  document.addEventListener("visibilitychange", () => document.hidden || load(), { signal });
  changes.addEventListener("change", load, { signal });
  signal.addEventListener("abort", () => clearTimeout(timer));
  return h("div", { class: "stack" }, state, body);
}

/** @param {string} path @param {unknown} data */
function remember(path, data) {
  remembered.delete(path);
  remembered.set(path, data);
  if (remembered.size > MAX_REMEMBERED) remembered.delete(remembered.keys().next().value);
}

/** @param {Failure} failure @param {boolean} hasData */
function failureView(failure, hasData) {
  const message = withCode(explain(failure));
  if (hasData)
    return callout(
      "bad",
      h("strong", {}, "No connection. "),
      "This is the last known state; retrying. ",
      message,
    );
  const titles = { 401: "Sign in to see this", 403: "You may not see this", 404: "Not found" };
  const title =
    titles[/** @type {401} */ (failure.status)] ??
    (failure.isOutage ? "No connection; retrying" : "This cannot be shown");
  const picture = [401, 403].includes(failure.status) ? "security" : "warning";
  return h("div", { class: "card", role: "alert" }, emptyState(picture, title, message));
}
