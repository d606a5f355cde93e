/** The dialog that writes a record. */
/** @import { Input, KafkaRecord } from "../types.js" */
import { explain, send, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { fill, h } from "../ui/dom.js";
import { field, input } from "../ui/form.js";
import { button, callout, withCode } from "../ui/layout.js";
import { recordForm } from "./form.js";
import { placementOf } from "./placement.js";

/** The partition of a key is looked up after a pause in typing of this many milliseconds. */
const TYPING_PAUSE = 300;

/** @param {string} topic @param {KafkaRecord} [original] The record to copy. @param {KafkaRecord} [newest] An example. */
export async function produceRecord(topic, original, newest) {
  const [form, { warning }] = await Promise.all([
    recordForm(topic, original, newest),
    placementOf(topic, null),
  ]);
  // Clients hash keys differently, so only the original knows where its key belongs.
  const inherited = () => (original && form.keepsKey() ? original.partition : null);
  const partition = input({ type: "number", min: 0, max: 2 ** 31 - 1 });
  const advice = warning ? placementAdvice(topic, warning, partition) : null;
  const oninput = () => {
    partition.placeholder =
      inherited() === null ? "Chosen by the key" : `${inherited()}, as the original`;
    advice?.update(form.readKey(), inherited() === null);
  };
  oninput();
  const hint =
    "A new key is hashed as Java clients do it. To replace or delete a record, produce a copy of it.";
  ask({
    title: `Produce to ${topic}`,
    body: h(
      "div",
      { class: "stack", oninput },
      advice?.element,
      form.elements,
      field("Partition", partition, hint),
    ),
    confirm: "Produce",
    run: async () => {
      const written = await send("POST", url`api/topics/${topic}/records`, {
        ...form.read(),
        partition: partition.value ? partition.valueAsNumber : inherited(),
      });
      return `The record was written to partition ${written.partition} at offset ${written.offset}.`;
    },
  });
}

/**
 * Shows the warning about a topic's keys, and offers the partition of the key in the form.
 * @param {string} topic @param {string} warning @param {HTMLInputElement} partition
 */
function placementAdvice(topic, warning, partition) {
  const remedy = h("p", { "aria-live": "polite" });
  const element = callout("warning", h("p", {}, withCode(explain(warning))), remedy);
  /** The key that the remedy is for, as JSON. */
  let shownKey = "";
  /** @type {number | undefined} */
  let timer;
  /** The partition that the button has filled in. */
  let offered = "";

  /** @param {Input} key */
  const lookUp = async (key) => {
    const found = (await placementOf(topic, key)).partition;
    if (found === null || JSON.stringify(key) !== shownKey) return;
    const use = () => {
      partition.value = offered = String(found);
      partition.focus();
    };
    fill(remedy, `This key belongs in partition ${found}. `, button(`Use partition ${found}`, use));
  };
  return {
    element,
    /** @param {Input | null} key @param {boolean} isHashed False for a copy that keeps its partition. */
    update(key, isHashed) {
      element.hidden = !isHashed;
      if (JSON.stringify(key) === shownKey) return;

      shownKey = JSON.stringify(key);
      // The partition of the previous key would be wrong for this one.
      if (partition.value === offered) partition.value = "";
      fill(remedy, "Name the partition of the key, or produce a copy of one of its records.");
      clearTimeout(timer);
      if (key) timer = setTimeout(() => lookUp(key), TYPING_PAUSE);
    },
  };
}
