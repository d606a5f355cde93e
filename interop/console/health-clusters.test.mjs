// Kills nodes and mirrors. Each view of health must name the cause, and turn green when they are back.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { advice, ownSite, timeUntil } from "./health-views.mjs";
import { eventually, mainstem, scratch, start, startDev } from "./platform.mjs";

const run = (line, kafka) => mainstem([...line.split(" "), "-b", kafka]);

test("of three nodes, one is in maintenance, one is killed, and then two", async (t) => {
  const words = ["cluster", "local", "--json", "--data-dir", join(scratch, "cluster")];
  let cluster = await start(words, /\n/);
  t.after(() => cluster.stop());
  const { nodes } = JSON.parse(cluster.said);
  const [{ kafka }] = nodes;
  await run("topic create kept -r 3", kafka);
  await run("produce kept a", kafka);
  const own = await ownSite(t, kafka);
  await run("cluster maintenance 3", kafka);
  await run(advice(await own.shows("broker 3", "is in maintenance")), kafka);
  await own.turnsGreen();
  for (const [left, name, cause] of [
    [2, "broker 3", "does not serve clients"],
    [1, "metadata quorum", "has no leader"],
  ]) {
    const killed = Date.now();
    process.kill(nodes[left].pid, "SIGKILL");
    for (const shown of [
      own.page.locator(".figures").getByText(`${left} of 3`),
      own.page.getByText("Brokers: broken"),
    ])
      await timeUntil(`the overview shows ${shown}`, killed, () => shown.first().isVisible());
    t.diagnostic(`the overview has shown ${left} of 3 brokers after ${Date.now() - killed} ms`);
    await own.shows(name, cause);
    t.diagnostic(`all views have named the cause after ${Date.now() - killed} ms`);
  }
  await cluster.stop("SIGTERM");
  cluster = await start(words, /\n/);
  await own.turnsGreen();
  assert.equal(await run("consume kept -e", kafka), "a\n");
});

test("a mirror is killed, and then stopped for good", async (t) => {
  const [source, target] = [await startDev(), await startDev()];
  t.after(() => Promise.all([source.stop(), target.stop()]));
  const site = await ownSite(t, target.kafka);
  const words = ["mirror", "--from", source.kafka, "--to", target.kafka, "--topics", "moved"];
  const has = (all) => async () =>
    (await run("consume moved -e -X isolation.level=read_committed", target.kafka)) === all;
  await run("produce moved a", source.kafka);
  let mirror = await start(words);
  t.after(() => mirror.stop());
  await eventually("it has begun", has("a\n"));
  await mirror.stop();
  await site.shows("mirror", "does not run");
  await run("produce moved b", source.kafka);
  mirror = await start(words);
  await eventually("each record is there once", has("a\nb\n"));
  await site.turnsGreen();
  await mirror.stop("SIGTERM");
  await run(advice(await site.shows("mirror", "does not run")), target.kafka);
  await site.turnsGreen();
});
