// Each kind of schema and of group, compared with the bytes and the offsets that other clients see.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, commitOffset, eventually, mainstem, start, startDev } from "./platform.mjs";

let dev, api, ui, page, dialog, visit, seen, press, confirm, figure;

before(async () => {
  dev = await startDev();
  api = new Client(dev.console);
  ui = await openBrowser(dev.console);
  ({ page, dialog, visit, seen, press, confirm, figure } = ui);
});
afterEach(() => ui.assertQuiet(/status of 40[04]/));
after(() => Promise.all([ui?.close(), dev?.stop()]));

const run = (line) => mainstem([...line.split(" "), "-b", dev.kafka]);
const kcat = (words, input) => execFileSync("kcat", ["-q", "-b", dev.kafka, ...words], { input });
const write = (topic, lines) => kcat(["-P", "-t", topic], `${lines.join("\n")}\n`);

/** Registers a schema in the dialog, and returns the five bytes with which its records begin. */
async function register(topic, format, schema) {
  await run(`topic create ${topic}`);
  await visit("schemas");
  await press("Register schema");
  await dialog.getByLabel("Subject").fill(`${topic}-value`);
  await dialog.getByLabel("Format").selectOption(format);
  await dialog.getByLabel("Schema", { exact: true }).fill(schema);
  await confirm("Register");
  await seen("1 of 1");

  const latest = await fetch(`${dev.registry}/subjects/${topic}-value/versions/latest`);
  const prefix = Buffer.alloc(5);
  prefix.writeUInt32BE((await latest.json()).id, 1);
  return prefix;
}

/** Tries a value that the schema refuses, and then writes one that fits. Returns its bytes. */
async function produce(topic, { wrong, reason, right }) {
  await visit(`topics/${topic}`);
  await seen("No records");
  await press("Produce record");
  await dialog.getByLabel("Value", { exact: true }).fill(wrong);
  await press("Produce", dialog);
  assert.match(await dialog.getByRole("alert").innerText(), reason);

  await dialog.getByLabel("Value", { exact: true }).fill(right);
  await confirm("Produce");
  return kcat(["-C", "-e", "-t", topic, "-f", "%s"]);
}

test("a Protobuf schema is registered, and writes and finds records", async () => {
  const schema = 'syntax = "proto3"; message Parcel { string to = 1; int32 grams = 2; }';
  const prefix = await register("parcels", "PROTOBUF", schema);
  const written = await produce("parcels", {
    wrong: '{"to":"Ulm","kilos":1}',
    reason: /kilos/,
    right: '{"to":"Ulm","grams":150}',
  });
  // The index of the message, and each field with its tag.
  const bytes = (grams) => Buffer.concat([prefix, Buffer.from(`000a03556c6d10${grams}`, "hex")]);
  assert.deepEqual(written, bytes("9601"));

  kcat(["-P", "-t", "parcels", "-D", "|"], bytes("07"));
  await visit("topics/parcels?where=grams<100&live=off");
  await seen("1 record · 2 searched");
  assert.match(await page.locator("td.value").innerText(), /"to": ?"Ulm", ?"grams": ?7/);
});

test("a JSON Schema is registered, and checks what is written", async () => {
  const schema = { type: "object", properties: { age: { type: "integer", minimum: 0 } } };
  const prefix = await register("ages", "JSON", JSON.stringify(schema));
  const written = await produce("ages", {
    wrong: '{"age":-1}',
    reason: /age/,
    right: '{"age":9007199254740993}',
  });
  assert.deepEqual(written, Buffer.concat([prefix, Buffer.from('{"age":9007199254740993}')]));
  await seen("9007199254740993");
});

test("the template of an Avro schema with logical types can be written", async () => {
  const types = [
    { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 },
    { type: "string", logicalType: "uuid" },
    { type: "int", logicalType: "date" },
    { type: "fixed", name: "Pair", size: 2 },
    ["null", "Payment"],
  ];
  const fields = types.map((type, index) => ({ name: `field${index}`, type }));
  await register("payments", "AVRO", JSON.stringify({ type: "record", name: "Payment", fields }));

  await visit("topics/payments");
  await seen("No records");
  await press("Produce record");
  await confirm("Produce");
  await seen('{"field0":0.00,');
});

test("a share group lags by its unfinished records, and is reset", async () => {
  await run("topic create jobs");
  await run("config set group workers share.auto.offset.reset=earliest");
  const work = (count) =>
    mainstem([
      ...["kafka-console-share-consumer", "--bootstrap-server", dev.kafka],
      ...["--topic", "jobs", "--group", "workers", "--max-messages", String(count)],
    ]);
  write("jobs", ["a", "b"]);
  await work(2);
  write("jobs", ["c", "d", "e"]);

  await visit("groups/workers");
  await figure("Lag", 3);
  await figure("Share group", "Empty");
  await press("Reset offsets");
  await dialog.getByLabel("Move to").selectOption("earliest");
  await seen("Reads 2 again", dialog);
  await confirm("Reset offsets");
  await figure("Lag", 5);
  assert.match(await work(5), /^a\nb\nc\nd\ne\n/);
});

test("a streams group shows its member and its lag", async () => {
  await run("topic create clicks");
  write("clicks", ['{"n":1}', '{"n":2}']);
  await api.send("POST", "sql/ksql", {
    ksql: `CREATE STREAM clicks (n INT) WITH (kafka_topic = 'clicks', value_format = 'JSON');
      CREATE STREAM copied AS SELECT * FROM clicks EMIT CHANGES;`,
    streamsProperties: { "auto.offset.reset": "earliest", "group.protocol": "streams" },
  });
  const { group } = await eventually("the query has read all records", async () => {
    const groups = JSON.parse(await run("group list -o json"));
    return groups.find(({ type, lag }) => type === "Streams" && lag === 0);
  });

  await visit(`groups/${group}?tab=members`);
  await figure("Catches up", "Caught up");
  await page.getByRole("cell", { name: "clicks 0" }).waitFor();

  await api.send("POST", "sql/ksql", { ksql: "PAUSE ALL;" });
  write("clicks", ['{"n":3}', '{"n":4}', '{"n":5}']);
  await figure("Lag", 3);
});

test("a topic that a member reads has lag before its first commit", async (context) => {
  for (const protocol of ["classic", "consumer"]) {
    const [read, unread] = [`${protocol}-read`, `${protocol}-unread`];
    for (const topic of [read, unread]) {
      await run(`topic create ${topic}`);
      write(topic, ["a", "b", "c"]);
    }
    await run(`group reset ${protocol} --topic ${read} --to-latest --execute`);
    const member = await start([
      ...["kafka-console-consumer", "--bootstrap-server", dev.kafka, "--group", protocol],
      ...["--include", `${protocol}-.*`, "--command-property", `group.protocol=${protocol}`],
      ...["--command-property", "enable.auto.commit=false"],
    ]);
    context.after(() => member.stop());

    await visit(`groups/${protocol}`);
    await figure("Lag", 3);
    await seen("all records of 1 partition without a commit");
    await visit(`topics/${unread}?tab=groups`);
    await page.getByRole("row", { name: new RegExp(`^${protocol} .* 3 `) }).waitFor();
    const listed = JSON.parse(await run("group list -o json"));
    assert.equal(listed.find(({ group }) => group === protocol).lag, 3);
    const metric = `kafka_consumergroup_lag_sum{consumergroup="${protocol}",topic="${unread}"} 3\n`;
    await eventually("the metric has the lag", async () =>
      (await (await fetch(`http://${dev.admin}/metrics`)).text()).includes(metric),
    );
  }
});

test("a group that has committed beyond the end says so", async () => {
  await run("topic create short");
  write("short", ["a"]);
  await commitOffset(dev.kafka, "beyond", "short", 21);
  await visit("groups/beyond");
  await figure("Lag", 1 - 21);
  await figure("Catches up", "Beyond the end");
  await seen("beyond the end of the log in 1 partition");
});
