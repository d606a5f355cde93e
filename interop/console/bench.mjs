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
/** Returns the MiB that a process has written to, without the relocations of the program, which all its parts share. @param {number} pid */
function ownMemory(pid) {
  const mappings = readFileSync(`/proc/${pid}/smaps`, "utf8").matchAll(/^\S+ rw-p [^]*?^Anonymous: +(\d+)/gm);
  return [...mappings].reduce((sum, [, kib]) => sum + kib / 1024, 0);
}
/** Returns the milliseconds that a process has run. @param {number} pid */
function cpuTime(pid) {
  const [user, system] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ").slice(11, 13);
  return 10 * (Number(user) + Number(system));
}
/** @param {number[]} values */
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

console.log(
  `${topics} topics, ${groups} groups and ${records} records.\n\n| what | goal | measured |\n|---|---:|---:|`,
);
const started = performance.now();
const dev = await startDev();
row("`mainstem dev` is ready after, ms, rounded up to 50", "under 300", performance.now() - started);
await sleep(2000);
row("`mainstem dev`, idle, resident MiB", "under 57", memory(dev.pid, "VmRSS"));
// A process of its own, so that the broker's memory does not count.
const server = await startConsole(["-b", dev.kafka]);
row("a process with only an unused console, MiB beside the program", "under 3", ownMemory(server.pid));

const api = new Client(server.console);
await fillCluster(api, dev.kafka, { topics, groups, records });
await eventually("the cluster is sampled", async () =>
  (await api.get("api/groups")).groups.every(({ pace }) => pace.lag !== null),
);
const ui = await openBrowser(server.console);
const session = await ui.page.context().newCDPSession(ui.page);
await session.send("Performance.enable");
/** Returns the CPU milliseconds of the page's thread, the console and the broker. They mean something on a busy machine, too. */
async function work() {
  const { metrics } = await session.send("Performance.getMetrics");
  return 1000 * metrics.find(({ name }) => name === "ThreadTime").value + cpuTime(server.pid) + cpuTime(dev.pid);
}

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
  const [times, costs] = [[], []];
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
    const before = await work();
    times.push(await ui.page.evaluate(navigate, [path, selector]));
    costs.push((await work()) - before);
  }
  row(`from the click to the data: ${name}, median ms`, "under 200", median(times));
  row("meanwhile page, console and broker compute, median ms", "", median(costs));
}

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
