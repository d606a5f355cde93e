// Kills the servers around a cluster. Each view of health must name the cause, and turn green when they are back.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ownSite } from "./health-views.mjs";
import {
  Client,
  eventually,
  freePort,
  mainstem,
  outcome,
  scratch,
  start,
  startDev,
} from "./platform.mjs";

const run = (line, kafka) => mainstem([...line.split(" "), "-b", kafka]);

/** Starts a server on a free port, until the test ends. */
async function startServer(t, command, settings) {
  const url = `http://127.0.0.1:${await freePort()}`;
  const words = [
    ...command.split(" "),
    ...[...settings, `listeners=${url}`].flatMap((it) => ["--override", it]),
  ];
  let server = await start(words);
  t.after(() => server.stop());
  return {
    url,
    api: new Client(url),
    stop: (signal) => server.stop(signal),
    start: async () => (server = await start(words)),
  };
}

async function startBroker(t) {
  const dev = await startDev();
  t.after(() => dev.stop());
  return dev.kafka;
}

test("Connect, SQL and the registry are killed, and the registry loses its topic", async (t) => {
  const kafka = await startBroker(t);
  const bootstrap = `bootstrap.servers=${kafka}`;
  const connect = await startServer(t, "connect run", [bootstrap]);
  const sql = await startServer(t, "sql server", [
    bootstrap,
    "ksql.service.id=second_",
    `ksql.streams.state.dir=${scratch}/sql`,
  ]);
  const registry = await startServer(t, "registry server", [`kafkastore.${bootstrap}`]);
  const own = await ownSite(t, kafka, [
    "--connect",
    connect.url,
    "--sql",
    sql.url,
    "--registry",
    registry.url,
  ]);
  const { id } = await registry.api.send("POST", "subjects/a/versions", { schema: '"int"' });
  await run("topic delete _schemas --yes", kafka);
  await own.shows("registry", "is not ready");
  for (const [name, server] of Object.entries({ registry, Connect: connect, "SQL server": sql })) {
    await server.stop();
    await own.shows(name, "does not respond");
    await server.start();
  }
  await eventually("it imports", () => registry.api.send("PUT", "mode/a", { mode: "IMPORT" }));
  await registry.api.send("POST", "subjects/a/versions", { schema: '"int"', id, version: 1 });
  await own.turnsGreen();
  assert.equal((await registry.api.get(`schemas/ids/${id}`)).schema, '"int"');
});

test("one worker of two is killed", async (t) => {
  const kafka = await startBroker(t);
  const topics = ["config", "offset", "status"].flatMap((it) => [
    `${it}.storage.topic=${it}`,
    `${it}.storage.replication.factor=1`,
  ]);
  const settings = [
    `bootstrap.servers=${kafka}`,
    "group.id=workers",
    "scheduled.rebalance.max.delay.ms=600000",
    ...topics,
  ];
  settings.push("consumer.session.timeout.ms=10000");
  // The first one leads. A new leader would hand out the lost tasks at once.
  const workers = [];
  while (workers.length < 2) {
    workers.push(await startServer(t, "connect run", settings));
    await eventually("it has joined", () => workers.at(-1).api.get("health"));
  }
  const names = ["left", "right"];
  await run("produce events 1", kafka);
  for (const name of names) {
    const config = {
      "connector.class": "FileStreamSink",
      file: join(scratch, name),
      topics: "events",
      "errors.tolerance": "all",
    };
    const json = {
      "value.converter": "org.apache.kafka.connect.json.JsonConverter",
      "value.converter.schemas.enable": "false",
    };
    await eventually("it is created", () =>
      workers[0].api.send("PUT", `connectors/${name}/config`, { ...config, ...json }),
    );
  }
  // Dashboards add up the workers.
  const areBalanced = async () => {
    for (const { api } of workers) {
      const page = async () => (await api.fetch("GET", "metrics")).text();
      await eventually("each counts its own task", async () =>
        /^kafka_connect_worker_task_count 1$/m.test(await page()),
      );
      assert.match(await page(), /^kafka_connect_worker_rebalance_completed_rebalances [1-9]/m);
    }
  };
  await areBalanced();
  const own = await ownSite(t, kafka, ["--connect", workers[0].url]);
  await workers[1].stop();
  await own.shows("", "has lost its worker");
  await workers[1].start();
  await own.turnsGreen();
  await run("produce events 2", kafka);
  for (const name of names)
    await eventually("nothing is lost", () =>
      readFileSync(join(scratch, name), "utf8").endsWith("1\n2\n"),
    );
  await areBalanced();
  await run("produce events bad", kafka);
  const skips = async () =>
    (await outcome(["doctor", "-b", kafka])).said.match(/has skipped records/g).length;
  await eventually("doctor asks both workers", async () => (await skips()) === 2);
});

test("a list of topics has no pause of its own", async (t) => {
  const dev = await startDev();
  t.after(() => dev.stop());
  await run("topic create a b c --partitions 3", dev.kafka);
  const duration = async (line) => {
    const begun = Date.now();
    await run(line, dev.kafka);
    return Date.now() - begun;
  };

  // Printing the help shows how fast this build is on this machine. One good run is enough, since a pause would be in each.
  for (const line of ["topic list", "topic list --wide"])
    await eventually(`\`${line}\` takes little longer than its help`, async () => {
      const start = await duration(`${line} --help`);
      return (await duration(line)) < 2 * start + 50;
    });
});
