// `mainstem console` on the cluster at BOOTSTRAP, without a browser. The command line is the judge.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Client, eventually, mainstem, startConsole } from "./platform.mjs";

const cluster = ["-b", process.env.BOOTSTRAP];
const COUNT = 700;
let server, api;

before(async () => {
  server = await startConsole(cluster);
  api = new Client(server.console);
  await api.send("POST", "api/topics", {
    name: "numbers",
    partitions: 3,
    configs: { "retention.ms": "86400000" },
  });
  const lines = Array.from(
    { length: COUNT },
    (_, n) => `k${n} {"n":${n},"city":"${n % 100 ? "Oslo" : "M\\u00fcnchen"}"}\n`,
  );
  await mainstem(
    [
      "produce",
      "numbers",
      "-f",
      "%k %v\\n",
      "-X",
      "compression.type=lz4",
      "-X",
      "batch.size=500",
      ...cluster,
    ],
    lines,
  );
});
after(() => server.stop());

const place = ({ partition, offset }) => `${partition} ${offset}`;
const numbers = (records) =>
  records.map(({ value }) => JSON.parse(value.text).n).sort((a, b) => a - b);

test("pages have each record once, from either end", async () => {
  const expected = (
    await mainstem(["consume", "numbers", "-n", `${COUNT}`, "-f", "%p %o\\n", ...cluster])
  )
    .trim()
    .split("\n")
    .sort();
  for (const from of ["newest", "oldest"]) {
    assert.deepEqual(
      (await api.records("numbers", { from, limit: 97 })).map(place).sort(),
      expected,
    );
  }
});

test("records are found by offset, time, key, text and condition", async () => {
  const all = await api.records("numbers", { limit: 500 });
  const { partition, offset, timestamp } = all[COUNT / 2];
  const found = async (search) => numbers(await api.records("numbers", { limit: 500, ...search }));
  const those = (wanted) => numbers(all.filter(wanted));
  assert.deepEqual(
    await found({ from: "offset", at: offset, partition }),
    those((it) => it.partition === partition && +it.offset >= +offset),
  );
  assert.deepEqual(
    await found({ from: "time", at: timestamp }),
    those((it) => +it.timestamp >= +timestamp),
  );
  assert.deepEqual(await found({ key: "k7" }), [7]);
  assert.deepEqual(await found({ text: "MÜNCHEN", limit: 2 }), [0, 100, 200, 300, 400, 500, 600]);
  assert.deepEqual(await found({ where: "n % 300 = 1 AND city = 'Oslo'" }), [1, 301, 601]);
  for (const bad of [
    "where=n+>",
    "partition=3",
    "limit=0",
    "cursor=x",
    "from=offset&at=x",
    "form=oldest",
  ]) {
    assert.equal(await api.status("GET", `api/topics/numbers/records?${bad}`), 400, bad);
  }
});

test("a reset commits what its preview showed, and the lag follows", async () => {
  const group = `id=${encodeURIComponent("..")}`;
  const { offsets } = await api.send("POST", `api/group/plan?${group}`, {
    topics: ["numbers"],
    to: "offset",
    value: "10",
  });
  const planned = offsets.map(({ topic, partition, offset }) => ({ topic, partition, offset }));
  assert.equal(
    await api.status("POST", `api/group/offsets?${group}`, [{ ...planned[0], offset: "99999" }]),
    409,
  );
  await api.send("POST", `api/group/offsets?${group}`, planned);
  const described = JSON.parse(
    await mainstem(["group", "describe", "..", "-o", "json", ...cluster]),
  );
  assert.deepEqual(
    described.partitions.map((it) => it.current_offset),
    [10, 10, 10],
  );

  const [oldest] = await api.records("numbers", {
    from: "offset",
    at: 10,
    partition: 0,
    limit: 500,
  });
  const earliest = Date.now();
  const { lagMs } = (await api.get(`api/group?${group}`)).partitions[0];
  assert.ok(
    earliest <= +oldest.timestamp + lagMs && +oldest.timestamp + lagMs <= Date.now(),
    `${lagMs}`,
  );
  assert.ok(described.partitions[0].lag_ms > 0 && described.partitions[0].lag_ms <= lagMs);
  await eventually(
    "the list has the lag",
    async () => (await api.get("api/groups")).groups[0].pace.lag === COUNT - 30,
  );
  const metric =
    /^mainstem_consumergroup_lag_seconds\{consumergroup="\.\.",topic="numbers"\} [\d.]+$/m;
  await eventually("the metric has it", async () =>
    metric.test(await (await api.fetch("GET", "metrics")).text()),
  );
});

test("the cluster is described", async () => {
  const [{ brokers, quorum }, overview, { findings }] = await Promise.all(
    ["brokers", "overview", "findings"].map((it) => api.get(`api/${it}`)),
  );
  assert.deepEqual(
    [brokers.length, brokers[0].dirs.items[0].size > 0, quorum.items[0].role],
    [1, true, "Leader"],
  );
  assert.deepEqual([overview.topics, overview.offline, overview.busiest[0].records], [1, 0, COUNT]);
  assert.deepEqual(
    findings.filter(({ severity }) => severity === "broken"),
    [],
  );
  const { configs } = await api.get("api/topics/numbers/configs");
  assert.equal(configs.find(({ name }) => name === "retention.ms").value, "86400000");
});

test("the console and the broker name their version", async () => {
  const { versions } = await api.get("api/versions");
  assert.match(versions.console, /^\d+\.\d+\.\d+/);
  // Apache Kafka does not tell its version.
  assert.equal(versions["broker 1"], process.env.IS_APACHE_KAFKA ? null : versions.console);
});

test("a live tail sends new records, and ends when the console stops", async () => {
  const response = await api.fetch("GET", "api/topics/numbers/records?from=live&key=late");
  await mainstem(["produce", "numbers", "-k", "late", "arrived", ...cluster]);
  let [said, stopped] = [""];
  for await (const piece of response.body.pipeThrough(new TextDecoderStream())) {
    said += piece;
    if (said.includes('"arrived"')) stopped ??= server.stop("SIGTERM");
  }
  assert.equal(said.match(/"record"/g).length, 1);
  assert.deepEqual(await stopped, [0, null]);
});
