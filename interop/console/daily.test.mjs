// Daily work with records in a real Chromium, on a desktop and on a phone.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, scratch, startConsole, startDev } from "./platform.mjs";

const { LONG } = process.env;
const BIG = "9007199254740993";
/** The id `ORD-4711`, and a price of 150 cents. */
const ORDER = "0a084f52442d343731311203089601";
let dev, staging, ruled, api, ui, page, dialog, visit, seen, press, follow, confirm, look;

before(async () => {
  [dev, staging] = await Promise.all([startDev(), startDev()]);
  writeFileSync(
    join(scratch, "money.proto"),
    'syntax = "proto3"; message Money { int32 cents = 1; }',
  );
  const proto = join(scratch, "order.proto");
  writeFileSync(
    proto,
    'syntax = "proto3"; import "money.proto"; message Order { string id = 1; Money price = 2; }',
  );
  ruled = await startConsole([
    ...[
      "-b",
      dev.kafka,
      "--sql",
      dev.sql,
      "--connect",
      dev.connect,
      "--cluster",
      `staging=${staging.kafka}`,
    ],
    ...["--mask", "people*,staff=email,headers.token", "--proto", `binary*=${proto}`],
  ]);
  api = new Client(dev.console);
  ({ page, dialog, visit, seen, press, follow, confirm, look } = ui = await openBrowser(
    dev.console,
  ));
});
afterEach(() =>
  ui.assertQuiet(new RegExp(`^a request to (blob:)?${ruled.console}/`), /status of 40[49]/),
);
after(() => Promise.all([ui?.close(), ...[ruled, dev, staging].map((server) => server?.stop())]));

const run = (words, input) => mainstem([...words, "-b", dev.kafka], input);
const kcat = (words, input) =>
  execFileSync("kcat", ["-q", "-b", dev.kafka, ...words], { input, encoding: "latin1" });
const rows = () => page.locator("tr.record");
const open = (text) => rows().filter({ hasText: text }).getByRole("button").press("Enter");
const text = (text) => ({ format: "text", text });
const hex = (text) => ({ format: "hex", text });

async function create(name, records, partitions = 1) {
  await api.send("POST", "api/topics", { name, partitions });
  assert.deepEqual((await api.send("POST", `api/topics/${name}/import`, records)).failed, []);
}

/** A condition finds the same records in whichever form they are shown. */
async function assertFinds(topic, conditions, count) {
  for (const where of conditions) {
    for (const form of ["stored", "readable"])
      assert.equal((await api.records(topic, { where, form })).length, count, `${where}, ${form}`);
  }
}

async function exported() {
  await press("Export");
  const [download] = await Promise.all([page.waitForEvent("download"), confirm("Export")]);
  return download.path();
}

let count = 0;

/** The long suite works at both widths, and the short one at each in turn. The width makes names unique. */
function scenario(name, work) {
  for (const width of LONG ? [1360, 360] : [count++ % 2 ? 360 : 1360]) {
    test(`${name}, at ${width} pixels`, async () => {
      await page.setViewportSize({ width, height: 900 });
      await work(width);
    });
  }
}

scenario("fields are columns, and the link has them and the filter", async (width) => {
  const values = [`{"id":${BIG},"address":{"city":"Oslo"}}`, '{"id":1}'];
  await create(
    `wide${width}`,
    values.map((value) => ({ key: text("a key of some length"), value: text(value) })),
  );
  await visit(`topics/wide${width}`);
  await seen("Oslo");
  const [row, value] = await Promise.all(
    [rows(), page.locator("td.value")].map((it) => it.first().boundingBox()),
  );
  assert.ok(value.width > row.width / 2, `${value.width} of ${row.width}`);
  await press("Columns");
  await dialog.getByLabel("The whole value").uncheck();
  for (const name of ["id", "address.city"]) await dialog.getByLabel(name, { exact: true }).check();
  await confirm("Show columns");
  await page.getByLabel("Filter", { exact: true }).fill("oslo");
  await press("Search");
  await page.reload();
  await seen("1 record · 2 searched");
  assert.deepEqual(await page.locator("td.value").allTextContents(), [BIG, "Oslo"]);
  await look("columns");
});

scenario("a tombstone goes to the partition in which librdkafka has put its key", async (width) => {
  await create(`keys${width}`, [], 6);
  kcat(["-P", "-t", `keys${width}`, "-K:"], "k1:first\n");
  await visit(`topics/keys${width}`);
  await open("first");
  await press("Produce a copy");
  await dialog.getByLabel("Value format").selectOption("null");
  await look("copy");
  await confirm("Produce");
  assert.equal(kcat(["-C", "-t", `keys${width}`, "-c2", "-f", "%p %S,"]), "1 5,1 -1,");
});

scenario("binary records are searched, and a .proto file reads and writes them", async (width) => {
  const topic = `binary${width}`;
  await create(topic, [{ value: hex(ORDER) }, { value: hex("ada0") }]);
  await visit(`topics/${topic}?text=ord-4711`);
  await seen(ORDER);
  assert.deepEqual(await api.records(topic, { text: "Ada" }), []);
  await page.goto(`${ruled.console}/topics/${topic}?where=price.cents=150`);
  await seen("1 record could not be decoded");
  await open("ORD-4711");
  await press("Produce a copy");
  await dialog.getByLabel("Value", { exact: true }).fill('{"id":"A","price":{"cents":1}}');
  await look("protobuf");
  await confirm("Produce");
  assert.equal((await api.records(topic))[0].value.text, "0a014112020801");
});

scenario("an export is what consume prints, and is imported again", async (width) => {
  const [from, to, piped] = ["from", "to", "piped"].map((name) => name + width);
  const headers = ["1", hex("ff"), null].map((value) => ["a", value]);
  const records = [
    { key: hex("0000000000000007"), value: text(`\ufeff{ "id": ${BIG} }\r\n`), headers },
    { key: text(""), value: hex(ORDER) },
    { key: text("gone"), value: null },
  ];
  await Promise.all([create(from, records), create(to, []), create(piped, [])]);
  await visit(`topics/${from}`);
  await seen("3 records");
  const file = await exported();
  const objects = (lines) => lines.trim().split("\n").map(JSON.parse);
  assert.deepEqual(
    objects(readFileSync(file, "utf8")),
    objects(await run(["consume", from, "-n", "3", "-o", "json"])),
  );
  await run(["produce", piped, "--json", "--lines", file]);
  await visit(`topics/${to}`);
  await press("Import");
  await dialog.getByLabel("File").setInputFiles(file);
  await look("import");
  await confirm("Import");
  const content = (topic) => kcat(["-C", "-t", topic, "-c3", "-f", "%T %K %k %S %s %h\n"]);
  for (const copy of [to, piped]) assert.equal(content(copy), content(from));
});

scenario("masked fields are in no list, search or export", async (width) => {
  const topic = `people${width}`;
  const value = text('{"name":"Ada","contact":{"EMAIL":"private@example.com"}}');
  await create(topic, [
    { value, headers: [["token", "private"]] },
    { value: text("private, and no JSON") },
  ]);
  await page.goto(`${ruled.console}/topics/${topic}`);
  await open("Ada");
  await seen("Masked");
  await look("masks");
  assert.equal(await page.getByRole("button", { name: "Produce a copy" }).count(), 0);
  const file = await exported();
  const masked = new Client(ruled.console);
  assert.doesNotMatch(
    readFileSync(file, "utf8") + JSON.stringify(await masked.records(topic)),
    /private|base64/,
  );
  await assert.rejects(run(["produce", topic, "--json", "--lines", file]), /masked/);
  const conditions = [
    "contact.email LIKE 'p%'",
    "value LIKE '%private%'",
    "headers['token'] = 'private'",
  ];
  for (const search of [{ text: "private" }, ...conditions.map((where) => ({ where }))]) {
    assert.notDeepEqual(await api.records(topic, search), []);
    assert.deepEqual(await masked.records(topic, search), []);
  }
  assert.equal(await masked.status("GET", `api/topics/${topic}/records?valueFormat=hex`), 403);
  assert.equal(await masked.status("POST", "sql/query-stream", { sql: `PRINT ${topic};` }), 403);
});

test("masks hold in dead letters, errors and internal topics", async () => {
  const masked = new Client(ruled.console);
  const value = text('{"name":"Ada","email":"private"}');
  const from = (origin, prefix) => ({
    value,
    headers: [
      [`${prefix}.errors.topic`, origin],
      [`${prefix}.errors.message`, "private"],
    ],
  });
  await create("unlisted", [
    from("people", "__connect"),
    from("cars", "__connect"),
    from("people", "__streams"),
  ]);
  for (const valueFormat of ["auto", "text", "hex"]) {
    const shown = await masked.records("unlisted", { valueFormat });
    const open = shown.filter((record) => /private|70726976/.test(JSON.stringify(record)));
    for (const records of [
      open,
      await masked.records("unlisted", { valueFormat, text: "private" }),
    ])
      assert.equal(records.map(({ offset }) => offset).join(), "1");
  }
  await create("people-cast", [{ value }]);
  await api.send("PUT", "connect/default/connectors/cast/config", {
    "connector.class": "FileStreamSink",
    topics: "people-cast",
    file: join(scratch, "cast"),
    "value.converter": "org.apache.kafka.connect.json.JsonConverter",
    "value.converter.schemas.enable": "false",
    transforms: "a",
    "transforms.a.type": "org.apache.kafka.connect.transforms.Cast$Value",
    "transforms.a.spec": "email:int32",
  });
  await run(["produce", "_confluent-ksql-other-repartition", "private"]);
  for (const read of [
    (client) => client.get("connect/default/connectors?expand=status"),
    (client) => client.get("api/findings"),
    (client) => client.send("POST", "sql/ksql", { ksql: "DESCRIBE CONNECTOR `cast`;" }),
    (client) => client.records("_confluent-ksql-other-repartition"),
  ]) {
    await eventually(`${read} quotes the record`, async () =>
      /private/.test(JSON.stringify(await read(api))),
    );
    assert.doesNotMatch(JSON.stringify(await read(masked)), /private/);
  }
  await api.send("DELETE", "connect/default/connectors/cast");
});

test("a slash in a subject survives a proxy that decodes it", async () => {
  await api.send("POST", "registry/subjects/a%2Fb/versions", { schema: '"int"' });
  const status = async (meant) =>
    (
      await fetch(`${dev.console}/registry/subjects/a/b/versions`, {
        headers: { "Mainstem-Path": meant },
      })
    ).status;
  assert.equal(await status("/registry/subjects/a%2Fb/versions"), 200);
  assert.equal(await status("/registry/subjects"), 404);
});

scenario("the record format of a new connector is chosen in its form", async (width) => {
  const topic = `generated${width}`;
  await visit("connectors/default");
  await ui.enter(page.locator('a.plugin[href*="Datagen"]'));
  await page.getByLabel(/^name \(/).fill(topic);
  await page
    .getByLabel("Other settings")
    .fill(`kafka.topic=${topic}\nquickstart=users\niterations=1`);
  await page.getByLabel("Record format").selectOption("Avro, with a schema registry");
  await press("Create connector");
  await seen("was created");
  assert.equal(
    await eventually("a record arrives", async () => (await api.records(topic))[0]?.value.format),
    "avro",
  );
});

scenario("one console shows two clusters", async (width) => {
  await mainstem(["produce", `people-staged${width}`, '{"email":"private"}', "-b", staging.kafka]);
  await page.goto(`${ruled.console}/topics`);
  await page.getByRole("combobox", { name: "Cluster" }).selectOption("staging");
  await follow(`people-staged${width}`);
  await page.reload();
  await seen("****");
  assert.equal(page.url(), `${ruled.console}/clusters/staging/topics/people-staged${width}`);
  await look("clusters");
  await page.getByRole("combobox", { name: "Cluster" }).selectOption("default");
  await page.waitForURL(`${ruled.console}/topics`);
  assert.equal(
    await new Client(ruled.console).status("GET", `api/topics/people-staged${width}`),
    404,
  );
});

scenario("a dead letter is edited and replayed, and no later replay repeats it", async (width) => {
  const [mine, other, queue] = ["mine", "other", "queue"].map((name) => name + width);
  const start = async (name) => {
    await create(name, [{ value: text("first mistake") }, { value: text("second mistake") }]);
    await api.send("PUT", `connect/default/connectors/${name}/config`, {
      "connector.class": "FileStreamSink",
      topics: name,
      file: join(scratch, name),
      "value.converter": "org.apache.kafka.connect.json.JsonConverter",
      "errors.tolerance": "all",
      "errors.deadletterqueue.topic.name": queue,
      "errors.deadletterqueue.topic.replication.factor": "1",
      "errors.deadletterqueue.context.headers.enable": "true",
    });
    await eventually(
      "both fail",
      async () => (await api.records(queue, { connector: name })).length === 2,
    );
    await api.send("PUT", `connect/default/connectors/${name}/pause`);
    const state = async () =>
      (await api.get(`connect/default/connectors/${name}/status`)).tasks[0].state;
    await eventually("it pauses", async () => (await state()) === "PAUSED");
  };
  await Promise.all([other, mine].map(start));
  await visit(`connectors/default/${mine}?tab=dead-letters`);
  await open("second mistake");
  assert.equal(await rows().count(), 2);
  await seen("Error:");
  await press("Replay this record");
  await dialog.getByLabel("Value", { exact: true }).fill("corrected");
  await look("replay");
  await confirm("Replay");
  await open("Replayed");
  await look("dead-letters");
  await press("Replay this record");
  await seen("was replayed or skipped before", dialog);
  await press("Cancel", dialog);
  await press("Replay");
  await seen(`This sends 1 record to ${mine}.`, dialog);
  await confirm("Replay");
  assert.deepEqual((await api.send("POST", `api/topics/${queue}/replay`, {})).sent, { [other]: 2 });
  const values = (await api.records(mine, { from: "offset", at: 2 })).map(
    ({ value }) => value.text,
  );
  assert.deepEqual(values, ["corrected", "first mistake"]);
});

test("masks hold in the retry topics and dead letters of frameworks", async () => {
  const masked = new Client(ruled.console);
  const value = text('{"name":"Ada","email":"private"}');
  const letter = (name, origin, ...quoting) => ({
    value,
    headers: [[name, origin], ...quoting.map((header) => [header, "cannot send to private"])],
  });
  await create("parked", [
    letter(
      "kafka_original-topic",
      "staff",
      "kafka_exception-message",
      "kafka_exception-stacktrace",
    ),
    letter("kafka_dlt-original-topic", "staff", "springDeserializerExceptionValue"),
    letter("x-original-topic", "staff", "x-exception-message", "x-error-message"),
    letter("dead-letter-topic", "staff", "dead-letter-reason", "dead-letter-cause"),
    letter("delayed-retry-topic", "staff_retry_200", "delayed-retry-reason"),
    letter("deserialization-failure-topic", "staff", "deserialization-failure-data"),
    letter("topic_poisoned", "staff-retry", "reason_poisoned"),
    letter("source_topic", "staff", "error"),
  ]);
  await create("staff-dlq", [{ value, headers: [["error", "private"]] }]);

  for (const [topic, length] of [
    ["parked", 8],
    ["staff-dlq", 1],
  ]) {
    assert.equal((await api.records(topic, { text: "private" })).length, length);
    assert.equal((await masked.records(topic, { text: "Ada" })).length, length);
    // An export reads the records whole.
    for (const search of [{}, { whole: true }, { valueFormat: "text", headerFormat: "hex" }])
      assert.doesNotMatch(JSON.stringify(await masked.records(topic, search)), /private|70726976/);
    for (const search of [
      { text: "private" },
      { where: "email = 'private'" },
      { where: "headers['error'] LIKE '%private'" },
      { where: "headers['dead-letter-reason'] LIKE '%private'" },
    ])
      assert.deepEqual(await masked.records(topic, search), []);
  }
});

scenario("a dead letter of Spring shows its exception first, and is replayed", async (width) => {
  const [topic, queue] = [`bills${width}`, `bills${width}-dlt`];
  const exception =
    "com.example.billing.payments.providers.InsufficientFundsForThisInvoiceException";
  const letter = (value) => ({
    value: text(value),
    headers: [
      ["trace", "1"],
      ["kafka_original-topic", topic],
      ["kafka_original-partition", hex("00000002")],
      ["kafka_original-offset", hex("0000000000000107")],
      ["retry_topic-attempts", hex("00000003")],
      [
        "kafka_exception-fqcn",
        "org.springframework.kafka.listener.ListenerExecutionFailedException",
      ],
      ["kafka_exception-cause-fqcn", exception],
      ["kafka_exception-message", "<b>no money</b>"],
      ["kafka_exception-stacktrace", `${exception}\n\tat Billing.charge(Billing.java:7)`],
    ],
  });
  await create(topic, [], 3);
  await create(queue, [letter("first bill"), letter("second bill")]);

  await visit(`topics/${queue}`);
  await seen("<b>no money</b>", rows());
  await open("second bill");
  const first = page.locator(".record-details > :first-child");
  await seen(`Error: ${exception}: <b>no money</b>`, first);
  await seen(`From ${topic}, partition 2, offset 263.`, first);
  await first.getByText("Stack trace").press("Enter");
  await seen("Billing.java:7", first);
  await look("spring-dead-letter");

  await press("Replay this record");
  await dialog.getByLabel("Value", { exact: true }).fill("corrected");
  await confirm("Replay");
  await press("Replay");
  await seen(`This sends 1 record to ${topic}.`, dialog);
  await confirm("Replay");
  const replayed = (await api.records(topic, { from: "oldest" })).map(
    ({ partition, value, headers }) =>
      `${partition} ${value.text} ${headers.map(({ key }) => key)}`,
  );
  assert.deepEqual(replayed, ["2 corrected trace", "2 first bill trace"]);
});

test("the column of errors has each dead letter's own header", async () => {
  const letter = (header, message) => ({
    value: text("a bill"),
    headers: [
      ["kafka_dlt-original-topic", "bills"],
      [header, message],
    ],
  });
  await create("mixed-dlt", [
    letter("kafka_dlt-exception-message", "a bad value"),
    letter("kafka_dlt-key-exception-message", "a bad key"),
  ]);

  await visit("topics/mixed-dlt");
  await seen("a bad value", rows());
  await seen("a bad key", rows());
});

scenario("the form warns of keys that librdkafka has placed, and has the remedy", async (width) => {
  const topic = `members${width}`;
  await run(["topic", "create", topic, "-p", "4", "-c", "cleanup.policy=compact"]);
  const members = Array.from({ length: 20 }, (_, number) => `member-${number}:old\n`);
  kcat(["-P", "-t", topic, "-K", ":"], members.join(""));
  const partitions = async () =>
    (await api.records(topic, { key: "member-0" })).map(({ partition }) => partition);
  const [home] = await partitions();

  await visit(`topics/${topic}`);
  await press("Produce record");
  await seen("seem to be placed by librdkafka's CRC-32", dialog);
  await dialog.getByLabel("Key", { exact: true }).fill("member-0");
  await press(`Use partition ${home}`, dialog);
  await look("placement");
  await confirm("Produce");
  assert.deepEqual(await partitions(), [home, home]);
});

scenario("a table of a database becomes a running total, with defaults", async (width) => {
  const [database, table, topic] = [
    join(scratch, `shop${width}.db`),
    `sales${width}`,
    `db_sales${width}`,
  ];
  const program = "import sqlite3, sys; sqlite3.connect(sys.argv[1]).executescript(sys.argv[2])";
  const execute = (script) => execFileSync("python3", ["-c", program, database, script]);
  execute(`CREATE TABLE ${table} (id INTEGER PRIMARY KEY, name TEXT, amount INTEGER);
    INSERT INTO ${table} VALUES (1, 'Ada', 300), (2, 'Ada', 45), (3, 'Max', 1);`);
  await visit("connectors/default");
  await seen("Polls tables");
  assert.equal(
    await page.locator("a.plugin > span:empty").count(),
    0,
    "each plugin has a description",
  );
  await page.getByLabel("Find a plugin").fill("sqlite");
  await look("plugins");
  await ui.enter(page.locator('a.plugin[href*="confluent.connect.jdbc.JdbcSource"]'));
  await page.getByLabel("Record format").waitFor();
  await page.getByLabel(/^name \(/).fill(topic);
  await page.getByLabel(/^connection\.url/).fill(`jdbc:sqlite:${database}`);
  await press("Create connector");
  await seen("was created");
  await eventually("the rows arrive", async () => (await api.records(topic)).length === 3);
  await visit(`topics/${topic}?where=name='Ada'`);
  await seen("2 records · 3 searched");
  assert.match((await api.records(topic))[0].value.text, /^\{"schema"/);
  await assertFinds(
    topic,
    ["name = 'Ada'", "payload.name = 'Ada'", "payload.id IS NOT NULL AND amount > 1"],
    2,
  );
  await follow("Query");
  await seen("Max", page.getByRole("grid"));
  await look("query");
  const total = `SELECT name, SUM(amount) AS total FROM \`${topic}\` GROUP BY name EMIT CHANGES;`;
  await page.getByRole("textbox", { name: "SQL statements" }).fill(total);
  await page.keyboard.press("Control+Enter");
  await seen("345", page.getByRole("grid"));
  // The connector polls every five seconds.
  if (!LONG) return;
  execute(`INSERT INTO ${table} VALUES (4, 'Ada', 111);`);
  await seen("456", page.getByRole("grid"));
});

scenario("dates are readable, and a refused schema says only why", async (width) => {
  const topic = `dated${width}`;
  const schema = (...fields) => JSON.stringify({ type: "record", name: "Dated", fields });
  const due = { name: "due", type: { type: "int", logicalType: "date" } };
  await api.send("POST", `registry/subjects/${topic}-value/versions`, { schema: schema(due) });
  await create(
    topic,
    [19781, 19782].map((days) => ({ value: { format: "schema", text: `{"due":${days}}` } })),
  );
  await visit(`topics/${topic}?where=due>'2024-02-28'`);
  await seen("1 record · 2 searched");
  await seen("2024-02-29");
  assert.equal((await api.records(topic))[0].value.text, '{"due":19782}');
  await assertFinds(topic, ["due > 19781", "due = '2024-02-29'"], 1);
  await press("Options");
  await page.getByLabel("as stored").check();
  await seen("19782");
  await press("Produce record");
  await dialog.getByLabel("Value format").selectOption("json");
  await seen("values have a schema", dialog);
  await visit(`schemas/${topic}-value`);
  await press("New version");
  await dialog.getByLabel("Schema").fill(schema(due, { name: "added", type: "int" }));
  await press("Register", dialog);
  const refusal = await dialog.getByRole("alert").innerText();
  assert.match(refusal, /^The schema is not compatible\..*added/);
  assert.doesNotMatch(refusal, /logicalType|errorType/);
  await look("refused-schema");
});

scenario(
  "a group with a slash has none in its path, and its commits are readable",
  async (width) => {
    await create(`read${width}`, []);
    await api.send("POST", `api/group/offsets?id=team/${width}`, [
      { topic: `read${width}`, partition: 0, offset: "0" },
    ]);
    await visit("groups");
    await follow(`team/${width}`);
    await page.reload();
    await seen(`read${width}`);
    assert.equal(new URL(page.url()).pathname, "/groups/-");
    await visit(`topics/__consumer_offsets?where=key.topic='read${width}'`);
    await seen("commitTimestamp");
  },
);

test("a deleted topic and removed records come back, or are purged", async () => {
  await create("mistake", [{ value: text("still here") }]);
  const row = page.getByRole("row").filter({ hasText: "mistake" });
  const openList = async (verb) => {
    await run(["topic", verb, "mistake"]);
    await visit("topics");
    await press("Recently deleted");
  };

  for (const verb of ["delete", "empty"]) {
    await openList(verb);
    await look("recently-deleted");
    await press("Bring back", row);
    await confirm("Bring back");
    assert.equal(kcat(["-C", "-e", "-t", "mistake"]), "still here\n");
  }

  await openList("delete");
  await press("Purge", row);
  await ui.type("mistake");
  await confirm("Purge");
  await row.waitFor({ state: "detached" });
});
