/** The dialog that writes a record. */
/** @import { KafkaRecord } from "../types.js" */
import { send, url } from "../api.js";
import { ask } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { field, input } from "../ui/form.js";
import { recordForm } from "./form.js";

/** @param {string} topic @param {KafkaRecord} [original] The record to copy. @param {KafkaRecord} [newest] An example. */
export async function produceRecord(topic, original, newest) {
  const form = await recordForm(topic, original, newest);
  // Clients hash keys differently, so only the original knows where its key belongs.
  const inherited = () => (original && form.keepsKey() ? original.partition : null);
  const partition = input({ type: "number", min: 0 });
  const oninput = () =>
    (partition.placeholder =
      inherited() === null ? "Chosen by the key" : `${inherited()}, as the original`);
  oninput();
  const hint =
    "A new key is hashed as Java clients do it. To replace or delete a record, produce a copy of it.";
  ask({
    title: `Produce to ${topic}`,
    body: h("div", { class: "stack", oninput }, form.elements, field("Partition", partition, hint)),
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
