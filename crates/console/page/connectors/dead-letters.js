/** The dead letter queue of a connector, and its replay. */
/** @import { ReplayReport, Topic, Visit } from "../types.js" */
import { explain, send, url } from "../api.js";
import { recordBrowser } from "../records/browser.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { checkbox, field, select, showField } from "../ui/form.js";
import { counted } from "../ui/format.js";
import { action, callout, emptyState, link, withCode } from "../ui/layout.js";
import { live } from "../ui/live.js";
import { deadLetterQueue } from "./connect.js";

/** @param {Record<string, string>} config @param {Visit} visit */
export function deadLettersView(config, visit) {
  const queue = deadLetterQueue(config);
  if (!queue) {
    const advice = "Set `errors.tolerance=all` and `errors.deadletterqueue.topic.name` to keep the records that fail.";
    return h(
      "div",
      { class: "card" },
      emptyState("topic", "This connector has no dead letter queue", withCode(advice)),
    );
  }
  const browser = recordBrowser(queue, visit);
  const about = h(
    "p",
    {},
    "Records that failed are in ",
    link(["topics", queue]),
    ". Open one to see its error among its headers.",
  );
  const head = h(
    "div",
    { class: "head" },
    about,
    action("Replay", () => replay(queue), { class: "main" }),
  );
  const draw = (/** @type {Topic} */ topic) => browser.setPartitions(topic.partitions.length);
  return live(visit.signal, url`api/topics/${queue}`, draw, [head, browser.element], 15_000);
}

/** @param {ReplayReport} report */
function inWords({ sent, skipped }) {
  const parts = Object.entries(sent).map(([topic, count]) => `${counted(count, "record")} to ${topic}`);
  return (parts.join(", ") || "no records") + (skipped > 0 ? `, and ${skipped} skipped` : "");
}

/** @param {string} queue */
function replay(queue) {
  const skip = checkbox("Skip records that cannot be replayed");
  const doubt = select([
    ["", "Choose…"],
    ["true", "Send them, perhaps twice"],
    ["false", "Skip them"],
  ]);
  const options = h(
    "div",
    { class: "stack", oninput: () => rehearse() },
    skip.element,
    field("Records that an interrupted replay may have sent", doubt),
  );
  const preview = h("div", { "aria-live": "polite" }, "Counting…");
  /** @param {boolean} isDryRun @returns {Promise<ReplayReport>} */
  const request = (isDryRun) =>
    send("POST", url`api/topics/${queue}/replay`, {
      isDryRun,
      skipsNotReplayable: skip.control.checked,
      sendsInDoubt: doubt.value ? doubt.value === "true" : null,
    });
  const rehearse = async () => {
    try {
      const report = await request(true);
      fill(
        preview,
        callout(
          report.problem ? "warning" : "plain",
          "This sends ",
          h("strong", {}, inWords(report)),
          ".",
          report.problem && ` Then it stops: ${report.problem}.`,
        ),
      );
    } catch (error) {
      if (/interrupted/.test(explain(error))) showField(doubt, true);
      fill(preview, callout("bad", explain(error)));
    }
  };
  showField(doubt, false);
  rehearse();
  ask({
    title: `Replay ${queue}`,
    body: [
      h(
        "p",
        {},
        "Each record that was not replayed before goes back to the topic that it came from. All readers of that topic get it.",
      ),
      preview,
      options,
    ],
    confirm: "Replay",
    run: async () => {
      const report = await request(false);
      if (report.problem) throw new Error(`the replay sent ${inWords(report)}, and stopped: ${report.problem}`);
      return `Sent ${inWords(report)}.`;
    },
  });
}
