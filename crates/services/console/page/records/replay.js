/** The dialogs that send dead letters back to their topics. */
/** @import { DeadLetter, KafkaRecord, ReplayReport } from "../types.js" */
import { changes, explain, send, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { checkbox, field, select, showField } from "../ui/form.js";
import { counted } from "../ui/format.js";
import { callout } from "../ui/layout.js";
import { isMasked } from "./bytes.js";
import { recordForm } from "./form.js";

/** @param {ReplayReport} report */
function inWords({ sent, skipped }) {
  const parts = Object.entries(sent).map(
    ([topic, count]) => `${counted(count, "record")} to ${topic}`,
  );
  return (parts.join(", ") || "no records") + (skipped > 0 ? `, and ${skipped} skipped` : "");
}

/** Retry topics have the headers of dead letters, so only the name tells them apart. @param {string} queue */
function retryWarning(queue) {
  return (
    /[-_.]retry[-_.\d]*$/i.test(queue) &&
    callout(
      "warning",
      "This looks like a retry topic. Its application tries these records again by itself, so a replay may repeat them.",
    )
  );
}

/**
 * Shows what a replay would do, and asks about an interrupted one.
 * @param {string} queue @param {HTMLElement} option @param {(isDryRun: boolean) => object} selection
 */
function rehearsal(queue, option, selection) {
  const doubt = select([
    ["", "Choose…"],
    ["true", "Count them as not sent"],
    ["false", "Count them as sent"],
  ]);
  const question = field("Records that an interrupted replay may have sent", doubt);
  const preview = h("div", { "aria-live": "polite" }, "Counting…");
  /** @param {boolean} isDryRun @returns {Promise<ReplayReport>} */
  const request = (isDryRun) =>
    send("POST", url`api/topics/${queue}/replay`, {
      ...selection(isDryRun),
      isDryRun,
      sendsInDoubt: doubt.value ? doubt.value === "true" : null,
    }).catch((error) => {
      if (error.kind === "replay_interrupted") showField(doubt, true);
      throw error;
    });
  const rehearse = async () => {
    try {
      const report = await request(true);
      const end = report.problem ? `. Then it stops: ${report.problem}.` : ".";
      const tone = report.problem ? "warning" : "plain";
      fill(preview, callout(tone, "This sends ", h("strong", {}, inWords(report)), end));
    } catch (error) {
      fill(preview, callout("bad", explain(error)));
    }
  };
  showField(doubt, false);
  rehearse();
  return {
    element: h(
      "div",
      { class: "stack", oninput: rehearse },
      retryWarning(queue),
      preview,
      option,
      question,
    ),
    async run() {
      const report = await request(false);
      changes.dispatchEvent(new Event("replay"));
      if (report.problem)
        throw new Error(`the replay sent ${inWords(report)}, and stopped: ${report.problem}`);
      return `Sent ${inWords(report)}.`;
    },
  };
}

/** @param {string} queue @param {string} [connector] Replays only its records. */
export function replayQueue(queue, connector) {
  const skip = checkbox("Skip records that cannot be replayed");
  const selection = () => ({ connector, skipsNotReplayable: skip.control.checked });
  const { element, run } = rehearsal(queue, skip.element, selection);
  const about = `Each record of ${connector ?? queue} that was not replayed before goes back to the topic that it came from. All readers of that topic get it.`;
  ask({ title: `Replay ${queue}`, body: [h("p", {}, about), element], confirm: "Replay", run });
}

/** @param {string} queue @param {KafkaRecord} record @param {DeadLetter} letter */
export async function replayRecord(queue, record, { topic: origin, context }) {
  const { partition, offset } = record;
  const headers = record.headers.filter(
    ({ key }) => !context.some((prefix) => key.startsWith(prefix)),
  );
  const content = { ...record, headers };
  const form = isMasked(content) ? null : await recordForm(origin, content);
  const again = checkbox("Send it even if it was replayed before");
  const { element, run } = rehearsal(queue, again.element, (isDryRun) => {
    const edit = !isDryRun && form?.isEdited() ? [origin, form.read()] : null;
    return { record: { partition, offset, sendsAgain: again.control.checked, edit } };
  });
  const editor =
    form?.elements ?? h("p", {}, "The record has masked fields, so it can only be sent as it is.");
  ask({ title: `Replay to ${origin}`, body: [element, editor], confirm: "Replay", run });
}
