// Measures the console of `mainstem dev`, and prints a table. Arguments: the numbers of topics, groups and records.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { openBrowser } from "./browser.mjs";
import { fillCluster, topicName } from "./large.mjs";
import { Client, eventually, startConsole, startDev } from "./platform.mjs";

const [topics = 5000, groups = 1000, records = 10_000_000] = process.argv.slice(2).map(Number);
const RUNS = 5;

/** @param {string} what @param {string} goal @param {number} measured */
const row = (what, goal, measured) =>
  console.log(`| ${what} | ${goal} | ${measured.toFixed(measured < 100 ? 1 : 0)} |`);
/** Returns a line of the process's status, in MiB. @param {number} pid @param {string} name */
const memory = (pid, name) =>
  Number(new RegExp(`${name}:\\s*(\\d+)`).exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]) / 1024;

console.log(
  `${topics} topics, ${groups} groups and ${records} records.\n\n| what | goal | measured |\n|---|---:|---:|`,
);
const dev = await startDev();
await sleep(2000);
row("`mainstem dev`, idle, resident MiB", "under 57", memory(dev.pid, "VmRSS"));
// A process of its own, so that the broker's memory does not count.
const server = await startConsole(["-b", dev.kafka]);
row(
  "a process with only an unused console, MiB that are not the program's file",
  "under 3",
  memory(server.pid, "RssAnon"),
);

const api = new Client(server.console);
await fillCluster(api, dev.kafka, { topics, groups, records });
await eventually("the cluster is sampled", async () =>
  (await api.get("api/groups")).groups.every(({ pace }) => pace.lag !== null),
);
const ui = await openBrowser(server.console);

for (const [name, path, selector] of [
  ["overview", "", ".figures dd"],
  ["topics", "topics", "tbody tr"],
  ["a topic", `topics/${topicName(0)}`, ".figures dd"],
  ["the records of a topic", "topics/events", "tr.record"],
  ["groups", "groups", "tbody tr"],
  ["a group", "groups/group-0", "tbody tr"],
  ["flow", "flow", "a.node"],
  ["brokers", "brokers", "tbody tr"],
]) {
  const times = [];
  for (let run = 0; run < RUNS; run++) {
    // After a reload, the page remembers no response.
    await ui.visit("schemas");
    await ui.seen("No schema registry");
    const navigate = async ([path, selector]) => {
      const start = performance.now();
      history.pushState(null, "", `/${path}`);
      dispatchEvent(new PopStateEvent("popstate"));
      while (!document.querySelector(selector)?.checkVisibility()) await new Promise(requestAnimationFrame);
      return performance.now() - start;
    };
    times.push(await ui.page.evaluate(navigate, [path, selector]));
  }
  row(`from the click to the data: ${name}, median ms`, "under 200", times.sort((a, b) => a - b)[RUNS >> 1]);
}

const session = await ui.page.context().newCDPSession(ui.page);
const heap = async () => (
  await session.send("HeapProfiler.collectGarbage"),
  (await session.send("Runtime.getHeapUsage")).usedSize / 2 ** 20
);
for (const [name, filter] of [
  ["text", "text=%22n%22%3A0%2C"],
  ["a SQL condition", "where=n+%3D+0"],
]) {
  const [before, start] = [memory(server.pid, "RssAnon"), performance.now()];
  await ui.visit(`topics/events?live=off&${filter}`);
  let peak = before;
  const timer = setInterval(() => (peak = Math.max(peak, memory(server.pid, "RssAnon"))), 50);
  await ui.page.getByText(`1 record · ${records.toLocaleString("en")} searched`).waitFor({ timeout: 0 });
  clearInterval(timer);
  row(`search of all records by ${name}, thousand records a second`, "", records / (performance.now() - start));
  row("meanwhile the server grows by, MiB", "flat", peak - before);
  row("afterwards the page's heap is, MiB", "flat", await heap());
}
await Promise.all([ui.close(), server.stop(), dev.stop()]);
