// Fills a cluster with many topics, groups and records.
import { mainstem } from "./platform.mjs";

export const topicName = (/** @type {number} */ n) => `topic-${String(n).padStart(5, "0")}`;

/**
 * Creates topics of one partition, groups with an offset in the topic `events`, and records there.
 * @param {import("./platform.mjs").Client} api @param {string} kafka
 * @param {{ topics: number, groups: number, records: number }} size
 */
export async function fillCluster(api, kafka, { topics, groups, records }) {
  for (let first = 0; first < topics; first += 250) {
    const names = Array.from({ length: Math.min(250, topics - first) }, (_, n) =>
      topicName(first + n),
    );
    await mainstem(["topic", "create", ...names, "-b", kafka]);
  }
  await mainstem(["topic", "create", "events", "--partitions", "4", "-b", kafka]);
  function* chunks() {
    const line = (/** @type {number} */ n) =>
      `{"n":${n},"city":"city-${n % 97}","amount":${n % 1000}.5}\n`;
    for (let first = 0; first < records; first += 10_000) {
      yield Array.from({ length: Math.min(10_000, records - first) }, (_, n) =>
        line(first + n),
      ).join("");
    }
  }
  await mainstem(["produce", "events", "-b", kafka], chunks());
  const commit = (/** @type {number} */ n) =>
    api.send("POST", `api/group/offsets?id=group-${n}`, [
      { topic: "events", partition: n % 4, offset: "0" },
    ]);
  for (let first = 0; first < groups; first += 20) {
    await Promise.all(
      Array.from({ length: Math.min(20, groups - first) }, (_, n) => commit(first + n)),
    );
  }
}
