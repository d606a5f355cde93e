// Causes faults in every part. Each view must name the cause, and turn green when the advice has been followed.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { GREEN, advice, openSite, ownSite, timeUntil } from "./health-views.mjs";
import {
  Client,
  commitOffset,
  eventually,
  freePort,
  mainstem,
  outcome,
  scratch,
  start,
  startDev,
} from "./platform.mjs";
import { panels, startPrometheus } from "./prometheus.mjs";

const JSON_VALUES = {
  "value.converter": "org.apache.kafka.connect.json.JsonConverter",
  "value.converter.schemas.enable": "false",
};
let dev, site, prometheus, tlsBroker;
/** The alerts that have become active. The tests do not wait for the `for` of a rule. */
const raised = new Set();

before(async () => {
  dev = await startDev();
  const servers = [`http://${dev.admin}`, dev.console, dev.connect, dev.sql, dev.registry];
  await Promise.all([
    openSite(dev.kafka, dev.console).then((opened) => (site = opened)),
    startPrometheus(servers).then((started) => (prometheus = started)),
  ]);
});
after(() => Promise.all([prometheus?.stop(), site?.close(), dev?.stop(), tlsBroker?.stop()]));

function run(line) {
  return mainstem([
    ...line.split(" "),
    ...(/^connect (?!dlq)/.test(line) ? ["--url", dev.connect] : ["-b", dev.kafka]),
  ]);
}

/** Returns the report, also if something is broken. */
const doctor = async () => (await outcome(["doctor", "-b", dev.kafka])).said;

const follow = (finding) => run(advice(finding));
const sql = (statements) => mainstem(["sql", "--url", dev.sql, "-e", statements]);
const lines = (name) => readFileSync(join(scratch, name), "utf8");
const fault = (name, body) => test(name, (t) => body(t).then(() => site.turnsGreen()));

async function alerts(...names) {
  for (const name of names.map((name) => `Mainstem${name}`)) {
    await prometheus.has(`ALERTS{alertname="${name}"}`);
    raised.add(name);
  }
}

function sink(name, config = {}) {
  return new Client(dev.connect).send("PUT", `connectors/${name}/config`, {
    ...(config["connector.class"]
      ? {}
      : { "connector.class": "FileStreamSink", file: join(scratch, name) }),
    "value.converter": "org.apache.kafka.connect.storage.StringConverter",
    topics: name,
    ...config,
  });
}

function deleteRecords(topic, offset) {
  const file = join(scratch, "delete.json");
  writeFileSync(
    file,
    JSON.stringify({ version: 1, partitions: [{ topic, partition: 0, offset }] }),
  );
  return mainstem([
    "kafka-delete-records",
    "--bootstrap-server",
    dev.kafka,
    "--offset-json-file",
    file,
  ]);
}

fault("a new platform raises no alert", async () => {
  await prometheus.has('absent(ALERTS{alertname!="MainstemDiskIsFillingUp"})');
});

for (const [topic, setting, cause] of [
  ["careless", "unclean.leader.election.enable=true", "can lose acknowledged records"],
  ["demanding", "min.insync.replicas=2", "has min.insync.replicas=2"],
]) {
  fault(`a topic with ${setting}`, async () => {
    await run(`produce ${topic} a`);
    await run(`config set topic ${topic} ${setting}`);
    const finding = await site.shows(topic, cause);
    await alerts("PartNeedsAttention");
    await follow(finding);
    assert.equal(await run(`consume ${topic} -e`), "a\n");
  });
}

for (const [name, cause, prepare, rest] of [
  ["idle", "has no members", () => {}, "b\nc\n"],
  [
    "overtaken",
    "has missed records",
    () => run("produce overtaken d").then(() => deleteRecords("overtaken", 3)),
    "d\n",
  ],
  [
    "ahead",
    "beyond the end",
    () => commitOffset(dev.kafka, "ahead", "ahead", 500).then(() => alerts("OffsetIsBeyondTheEnd")),
    "a\nb\nc\n",
  ],
]) {
  fault(`a group that is ${name}`, async () => {
    await run(`produce ${name} a b c`);
    await run(`group reset ${name} --topic ${name} --to-offset 1 --execute`);
    await prepare();
    const finding = await site.shows(name, cause);
    if (name !== "idle") await follow(finding);
    assert.equal(await run(`consume ${name} -g ${name} -n ${rest.length / 2}`), rest);
  });
}

fault("committed offsets that are deleted by age", async () => {
  await run("config set topic __consumer_offsets cleanup.policy=delete");
  await follow(await site.shows("__consumer_offsets", "deleted by age"));
});

for (const [what, name, config, repair] of [
  ["a record that it cannot read", "unreadable", JSON_VALUES, () => sink("unreadable")],
  [
    "no folder",
    "homeless",
    { file: join(scratch, "new/out") },
    () => mkdirSync(join(scratch, "new")),
  ],
]) {
  fault(`a sink with ${what}`, async () => {
    await run(`produce ${name} a b`);
    await sink(name, config);
    const finding = await site.shows(name, "has failed");
    // The worker restarts the task after a delay, and a single look can fall into that moment.
    await eventually("the list shows the failure", async () =>
      /FAILED/.test(await run("connect list")),
    );
    await site.flow.locator(".node.connector.bad").waitFor();
    await site.assertUsable();
    await alerts("PartIsBroken", "ConnectorIsUnhealthy");
    await repair();
    await follow(finding);
    await eventually(
      "each record is there once",
      () => lines(config.file ? "new/out" : name) === "a\nb\n",
    );
  });
}

fault("a source whose file is missing, beside one that only detects its format", async () => {
  const create = (name, config) =>
    new Client(dev.connect).send("PUT", `connectors/${name}/config`, { topic: name, ...config });
  mkdirSync(join(scratch, "tables"));
  writeFileSync(join(scratch, "tables/a.csv"), "id;name\n1;Ada\n2;Alan\n");
  utimesSync(join(scratch, "tables/a.csv"), 1e9, 1e9);
  await create("tables", {
    "connector.class": "FsSource",
    "fs.uris": `file://${scratch}/tables`,
    "file_reader.class": "CsvFileReader",
    "file_reader.delimited.settings.header": "true",
  });
  await create("early", { "connector.class": "FileStreamSource", file: join(scratch, "early") });
  await site.shows("early", "cannot read all of its input");
  await alerts("ConnectorIsBlocked");
  await eventually("the guess is a note", async () =>
    /note +connector `tables`/.test(await doctor()),
  );
  writeFileSync(join(scratch, "early"), "once\n");
  assert.equal(
    (await eventually("it is read", () => run("consume early -e"))).match(/once/g).length,
    1,
  );
});

fault("a sink whose service is down", async (t) => {
  const received = [];
  let isDown = true;
  const service = createServer(async (request, response) => {
    const body = await text(request);
    if (!isDown && body) received.push(body);
    response.writeHead(isDown ? 503 : 200, { Connection: "close" }).end();
  });
  await once(service.listen(0, "127.0.0.1"), "listening");
  t.after(() => service.close());
  await run("produce calls a b");
  const url = `http://127.0.0.1:${service.address().port}/`;
  await sink("calls", { "connector.class": "HttpSinkConnector", "http.api.url": url });
  await site.shows("calls", "gets no work done");
  await site.follow("calls", site.page.locator(".health"));
  for (const shown of ["Unhealthy", "503", "Lag", "Offsets"]) await site.seen(shown);
  await site.assertUsable();
  await site.visit("");
  isDown = false;
  await eventually("each record has arrived once", () => received.join() === "a,b");
});

fault("a sink whose records were deleted", async () => {
  await run("produce gap a");
  await sink("gap", {});
  await eventually("it has begun", () => lines("gap") === "a\n");
  await run("connect stop gap");
  await eventually("it has left", async () =>
    (await run("group describe connect-gap")).includes("Empty"),
  );
  await run("produce gap b c");
  assert.doesNotMatch(await doctor(), /group delete/);
  await deleteRecords("gap", 2);
  await run("connect resume gap");
  const finding = await site.shows("gap", "a loss of data");
  await alerts("ConnectorHasLostData");
  await follow(finding);
  await eventually("the rest is there once", () => lines("gap") === "a\nc\n");
});

fault("dead letters", async () => {
  await run("topic create letters");
  await sink("letters", {
    ...JSON_VALUES,
    "errors.tolerance": "all",
    "errors.deadletterqueue.topic.name": "dlq",
    "errors.deadletterqueue.topic.replication.factor": "1",
    "errors.deadletterqueue.context.headers.enable": "true",
  });
  await run("produce letters bad");
  await site.shows("letters", "has skipped records");
  await alerts("ConnectorSkipsRecords");
  await run("connect dlq replay dlq");
  await eventually(
    "it has failed again",
    async () => (await run("consume dlq -e")) === "bad\nbad\n",
  );
  assert.doesNotMatch(await doctor(), /mainstem-dlq-replay/);
  await run("connect delete letters");
});

async function copyingQuery(name) {
  await run(`topic create ${name} ${name}_copy`);
  await sql(`CREATE STREAM ${name} (a STRING) WITH (KAFKA_TOPIC='${name}', VALUE_FORMAT='JSON');
    CREATE STREAM ${name}_copy WITH (KAFKA_TOPIC='${name}_copy') AS SELECT * FROM ${name};`);
  await prometheus.has(
    `mainstem_streams_health{application_id=~"(?i).*${name}.*", health="RUNNING"} == 1`,
  );
}

fault("a query whose result is refused", async () => {
  await copyingQuery("bulky");
  await run("config set topic bulky_copy max.message.bytes=100");
  const value = crypto.randomUUID() + crypto.randomUUID();
  await run(`produce bulky {"a":"${value}"}`);
  await site.shows("BULKY", "has failed");
  await alerts("QueryHasFailed");
  await run("config unset topic bulky_copy max.message.bytes");
  const results = () => run("consume bulky_copy -e -X isolation.level=read_committed");
  assert.equal(await eventually("it goes on", results), `{"A":"${value}"}\n`);
  await sql("TERMINATE ALL;");
});

fault("a query that skips records", async () => {
  await copyingQuery("noisy");
  await run("produce noisy bad");
  await site.shows("NOISY", "could not process");
  await alerts("QuerySkipsRecords");
  await sql("TERMINATE ALL;");
});

test("a certificate is near its end", async () => {
  const request =
    "req -x509 -newkey rsa:2048 -nodes -days 2 -subj /CN=localhost -keyout tls.key -out tls.crt";
  execFileSync("openssl", request.split(" "), { cwd: scratch, stdio: "pipe" });
  writeFileSync(join(scratch, "tls.pem"), lines("tls.key") + lines("tls.crt"));

  const admin = `127.0.0.1:${await freePort()}`;
  const settings = [
    `listeners=PLAINTEXT://127.0.0.1:${await freePort()},SSL://127.0.0.1:${await freePort()}`,
    `log.dirs=${scratch}/tls-data`,
    `mainstem.admin.listener=${admin}`,
    `ssl.keystore.location=${scratch}/tls.pem`,
    "ssl.keystore.type=PEM",
  ];
  // It outlives this test, because a later one waits until all targets of Prometheus are up.
  tlsBroker = await start(
    ["server", ...settings.flatMap((it) => ["--override", it])],
    /Kafka Server started/,
  );
  await prometheus.add(`http://${admin}`);
  await alerts("CertificateExpires");
});

test("a platform that is frozen is not called healthy", async (t) => {
  const own = await ownSite(t, dev.kafka, [
    "--connect",
    dev.connect,
    "--sql",
    dev.sql,
    "--registry",
    dev.registry,
  ]);
  await prometheus.add(own.api.address);
  process.kill(dev.pid, "SIGSTOP");
  try {
    const frozen = Date.now();
    const doubts = ({ page }) =>
      timeUntil("the overview is not green", frozen, () => page.getByText(GREEN).isHidden());
    t.diagnostic(`the overviews stayed green for ${await Promise.all([own, site].map(doubts))} ms`);
    await alerts("HealthIsUnknown", "Down");
  } finally {
    process.kill(dev.pid, "SIGCONT");
  }
  await own.turnsGreen();
});

test("the topic of the registry is deleted", async () => {
  await new Client(dev.registry).send("POST", "subjects/a/versions", { schema: '"int"' });
  await run("topic delete _schemas --yes");
  await site.shows("registry", "deleted or truncated");
  await alerts("RegistryTopicIsLost");
});

test("each rule was raised, and each panel has had data", async () => {
  for (const group of await prometheus.groups()) {
    for (const { name, health } of group.rules) {
      assert.equal(health, "ok", name);
      // The end-to-end tests of the broker raise the others.
      assert.ok(group.name === "mainstem" || raised.has(name), name);
    }
  }
  // The earlier queries may have ended between two scrapes.
  await copyingQuery("steady");
  await run('produce steady {"a":"x"} bad');
  for (const { expr } of panels.flatMap(({ targets }) => targets ?? [])) {
    const filled = expr.replaceAll("$instance", ".*").replaceAll("$__rate_interval", "1m");
    await prometheus.has(`count_over_time((${filled})[30m:1s])`);
  }
  await prometheus.has(
    "ksql_ksql_engine_query_stats_liveness_indicator and on () kafka_schema_registry_schemas",
  );
  await prometheus.has("kafka_schema_registry_jersey_metrics_request_latency_99 > 0");
  await prometheus.has(
    "kafka_connect_connector_status * on (connector) kafka_connect_connector_connector_class",
  );
});
