/** The dialogs that create, enlarge, empty and delete a topic. */
/** @import { Topic } from "../types.js" */
import { explain, get, send, url } from "../api.js";
import { address, go } from "../router.js";
import { ask, toast } from "../ui/dialog.js";
import { h } from "../ui/dom.js";
import { field, fieldRow, input, select, textArea } from "../ui/form.js";
import { counted, pairs } from "../ui/format.js";
import { callout } from "../ui/layout.js";

/** What the protocol can express. A cluster has lower limits of its own. */
const MAX_PARTITIONS = 2 ** 31 - 1;
const MAX_REPLICAS = 2 ** 15 - 1;

/** @type {[string, string][]} */
const RETENTIONS = [
  ["", "As the cluster's default says"],
  ["retention.ms=3600000", "For 1 hour"],
  ["retention.ms=86400000", "For 1 day"],
  ["retention.ms=604800000", "For 7 days"],
  ["retention.ms=2592000000", "For 30 days"],
  ["retention.ms=-1", "Forever"],
  ["cleanup.policy=compact", "The latest of each key (compacted)"],
];

export function createTopic() {
  const name = input({ required: true, maxlength: 249 });
  const [partitions, replicas] = [MAX_PARTITIONS, MAX_REPLICAS].map((max) =>
    input({ type: "number", min: 1, max, placeholder: "Default" }),
  );
  const retention = select(RETENTIONS);
  const more = textArea("", { rows: 2, placeholder: "min.insync.replicas=2" });
  const configs = () => {
    const [chosen, typed] = [pairs(retention.value), pairs(more.value)];
    const twice = chosen.find(([key]) => typed.some(([other]) => other === key));
    if (twice)
      throw new Error(`“Keep records” and “More settings” both set \`${twice[0]}\`; remove one`);
    return [...chosen, ...typed];
  };
  const number = (/** @type {HTMLInputElement} */ control) =>
    control.value ? control.valueAsNumber : null;
  ask({
    title: "Create a topic",
    body: [
      field("Name", name, "Letters, digits, dots, hyphens and underscores."),
      fieldRow(field("Partitions", partitions), field("Replicas", replicas)),
      field("Keep records", retention),
      field("More settings", more, "One name=value on each line."),
    ],
    confirm: "Create topic",
    command: () => [
      ...["topic", "create", name.value || "NAME"],
      ...(partitions.value ? ["--partitions", partitions.value] : []),
      ...(replicas.value ? ["--replication-factor", replicas.value] : []),
      ...configs().flatMap((pair) => ["--config", pair.join("=")]),
    ],
    run: async () => {
      const topic = {
        name: name.value.trim(),
        partitions: number(partitions),
        replicas: number(replicas),
      };
      await send("POST", "api/topics", { ...topic, configs: Object.fromEntries(configs()) });
      go(address(["topics", topic.name]));
      return `Topic ${topic.name} was created.`;
    },
  });
}

/** @param {Topic} topic */
export function addPartitions({ name, partitions }) {
  const total = input({
    type: "number",
    required: true,
    min: partitions.length + 1,
    max: MAX_PARTITIONS,
    value: partitions.length + 1,
  });
  ask({
    title: "Add partitions",
    body: [
      field(
        "New number of partitions",
        total,
        `${name} has ${counted(partitions.length, "partition")}.`,
      ),
      callout(
        "warning",
        "Partitions cannot be removed again. New records of a key may go to another partition than its earlier ones.",
      ),
    ],
    confirm: "Add partitions",
    command: () => ["topic", "alter", name, "--partitions", total.value],
    run: async () => {
      await send("POST", url`api/topics/${name}/partitions`, total.valueAsNumber);
      return `${name} has ${counted(total.valueAsNumber, "partition")} now.`;
    },
  });
}

/** Says what is lost. @param {Topic} topic @param {string} what */
function losses({ partitions, groups, isInternal }, what) {
  const records = partitions.reduce((sum, partition) => sum + (partition.records ?? 0), 0);
  const about = partitions.some(({ isEstimate }) => isEstimate) ? "about " : "";
  const amount = `${partitions.some(({ records }) => records === null) ? "at least " : about}${counted(records, "record")}`;
  const names =
    groups
      .slice(0, 5)
      .map(({ id }) => id)
      .join(", ") + (groups.length > 5 ? ", …" : "");
  return [
    h(
      "p",
      {},
      `${what} `,
      h("strong", {}, amount),
      ` in ${counted(partitions.length, "partition")}. This cannot be undone, unless the brokers keep it.`,
    ),
    groups.length > 0 &&
      callout("warning", `It is read by ${counted(groups.length, "group")}: ${names}`),
    isInternal &&
      callout(
        "warning",
        "This topic is internal. The program that keeps its state here will lose it.",
      ),
  ];
}

/** Deletes exactly the records that the dialog has counted. @param {string} name */
export async function emptyTopic(name) {
  /** @type {Topic | undefined} */
  const topic = await get(url`api/topics/${name}`).catch((error) =>
    toast(explain(error), "warning"),
  );
  if (!topic) return;
  ask({
    title: `Empty ${name}`,
    body: losses(topic, "The topic and its settings stay. This deletes"),
    confirm: "Delete the records",
    isDestructive: true,
    typed: name,
    run: async () => {
      const offline = topic.partitions.find(({ end }) => end === null);
      if (offline)
        throw new Error(`partition ${offline.index} has no leader, so nothing was deleted`);
      await send(
        "POST",
        url`api/topics/${name}/empty`,
        Object.fromEntries(topic.partitions.map(({ index, end }) => [index, end])),
      );
      go(address(["topics", name]));
      return `${name} was emptied.`;
    },
  });
}

/** @param {Topic} topic */
export function deleteTopic(topic) {
  ask({
    title: `Delete ${topic.name}`,
    body: losses(topic, "This deletes the topic with"),
    confirm: "Delete topic",
    isDestructive: true,
    typed: topic.name,
    command: () => ["topic", "delete", topic.name],
    run: async () => {
      await send("DELETE", url`api/topics/${topic.name}`);
      go(address(["topics"]));
      return `Topic ${topic.name} was deleted.`;
    },
  });
}
