/** The dead letter queue of a connector, and its replay. */
/** @import { Topic, Visit } from "../types.js" */
import { url } from "../api.js";
import { recordBrowser } from "../records/browser.js";
import { replayQueue } from "../records/replay.js";
import { h } from "../ui/dom.js";
import { action, callout, emptyState, link, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { deadLetterQueue } from "./connect.js";

/** @param {Record<string, string>} config @param {Visit} visit */
export function deadLettersView(config, visit) {
  const queue = deadLetterQueue(config);
  if (!queue) {
    const advice =
      "Set `errors.tolerance=all` and `errors.deadletterqueue.topic.name` to keep the records that fail.";
    return h(
      "div",
      { class: "card" },
      emptyState("topic", "This connector has no dead letter queue", withCode(advice)),
    );
  }
  const [, connector] = visit.names;
  const browser = recordBrowser(queue, visit, connector);
  const setting = "errors.deadletterqueue.context.headers.enable";
  const advice =
    config[setting]?.trim().toLowerCase() !== "true" &&
    callout(
      "warning",
      withCode(`Set \`${setting}=true\`, so that records have their error and can be replayed.`),
    );
  const about = h(
    "p",
    {},
    "Records that failed are in ",
    link(["topics", queue]),
    ". Open one to edit and replay it.",
  );
  const head = h(
    "div",
    { class: "head" },
    about,
    action("Replay", () => replayQueue(queue, connector), { class: "main" }),
  );
  const draw = (/** @type {Topic} */ topic) => browser.setTopic(topic);
  return live(
    visit.signal,
    url`api/topics/${queue}`,
    draw,
    [head, advice, browser.element],
    15_000,
  );
}
