// The console on three brokers, of which one goes down with the only copy of a partition.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, scratch, start, startConsole } from "./platform.mjs";

test("with one of three brokers down, each number is true or unknown", async (context) => {
  const words = ["cluster", "local", "--json", "--data-dir", join(scratch, "cluster")];
  let cluster = await start(words, /\n/);
  context.after(() => cluster.stop());
  const { nodes } = JSON.parse(cluster.said);
  const [{ kafka }] = nodes;
  const run = (line) => mainstem([...line.split(" "), "-b", kafka]);
  const kcat = (words, input) =>
    execFileSync("kcat", ["-q", "-b", kafka, ...words], { input, encoding: "utf8" });
  const count = (topic) => kcat(["-C", "-e", "-t", topic, "-f", "."]).length;

  for (const [topic, replicas] of Object.entries({ copied: 3, single: 1 })) {
    await run(`topic create ${topic} --partitions 3 -r ${replicas}`);
    for (const partition of ["0", "1", "2"]) kcat(["-P", "-t", topic, "-p", partition], "a\nb\n");
    await run(`group reset ${topic}-readers --topic ${topic} --to-earliest --execute`);
  }
  const [copied, single] = [count("copied"), count("single")];

  const server = await startConsole(["-b", kafka]);
  const ui = await openBrowser(server.console);
  context.after(() => Promise.all([ui.close(), server.stop()]));
  const api = new Client(server.console);
  await ui.visit("groups");
  await ui.figure("Total lag", copied + single);

  // With this throttle, the move lasts until it is cancelled.
  await run("topic create heavy --partitions 1 -r 1");
  kcat(["-P", "-t", "heavy"], `${"x".repeat(500_000)}\n`.repeat(12));
  const [{ leader }] = JSON.parse(kcat(["-L", "-J", "-t", "heavy"])).topics[0].partitions;
  const target = (leader % nodes.length) + 1;
  const plan = join(scratch, "move.json");
  const move = { topic: "heavy", partition: 0, replicas: [target] };
  writeFileSync(plan, JSON.stringify({ version: 1, partitions: [move] }));
  const reassign = (...options) =>
    mainstem([
      ...["kafka-reassign-partitions", "--bootstrap-server", kafka],
      ...["--reassignment-json-file", plan, ...options],
    ]);

  await reassign("--execute", "--throttle", "1000");
  await ui.visit("brokers");
  await ui.figure("Moving partitions", 1);
  await ui.page.getByRole("row", { name: `heavy 0 ${leader} ${target}` }).waitFor();
  await ui.look("move");
  await reassign("--cancel");
  await ui.figure("Moving partitions", 0);

  await ui.visit("groups");
  process.kill(nodes[2].pid, "SIGKILL");
  await eventually("a partition is offline", async () => {
    const { partitions } = await api.get("api/topics/single");
    return partitions.some(({ leader }) => leader === null);
  });
  await ui.figure("Total lag", `At least ${copied}`);
  await ui.visit("groups/single-readers");
  await ui.figure("Lag", "–");
  await ui.figure("Catches up", "–");
  await ui.visit("topics/copied");
  await ui.figure("Records", count("copied"));
  await ui.seen(`${copied} records`);

  await ui.visit("brokers");
  await ui.figure("Serving", "2 of 3");

  await ui.visit("topics/single");
  await ui.figure("Records", "–");
  await ui.seen("have no leader, and are left out");
  await ui.look("offline-partition");

  await cluster.stop("SIGTERM");
  cluster = await start(words, /\n/);
  await ui.figure("Records", single);
  await ui.seen(`${single} records`);
  assert.equal(await ui.page.getByText("are left out").count(), 0);
  ui.assertQuiet(/status of 503|ERR_INCOMPLETE_CHUNKED/);
});
