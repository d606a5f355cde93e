// The console of `mainstem dev` in a real Chromium: each page and action, with the keyboard.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { createServer, request } from "node:http";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, scratch, startDev } from "./platform.mjs";

const SCRIPT = `<script>alert(1)</script><img src=x onerror=alert(1)>`;
const BIG = "9007199254740993";
let dev, api, ui, page, dialog, visit, seen, press, follow, confirm;
/** Responses that a test provokes, and the browser logs. */
let refusals;
/** Those of the test before, because its last responses can arrive late. */
let earlier;

before(async () => {
  dev = await startDev();
  api = new Client(dev.console);
  ({ page, dialog, visit, seen, press, follow, confirm } = ui = await openBrowser(dev.console));
});
afterEach(() => {
  const expected = [refusals, earlier];
  [refusals, earlier] = [undefined, refusals];
  ui.assertQuiet(...expected);
});
after(() => Promise.all([ui?.close(), dev?.stop()]));

/** @param {string[]} words @param {string} [input] */
const run = (words, input) => mainstem([...words, "-b", dev.kafka], input);
const section = (name) => follow(name, page.getByRole("navigation", { name: "Sections" }));
const tab = (name) => follow(name, page.getByRole("navigation", { name: "Tabs" }));
const rows = () => page.locator("tr.record");

async function downloaded(action) {
  const [download] = await Promise.all([page.waitForEvent("download"), action()]);
  return readFileSync(await download.path(), "utf8");
}

test("one click starts the demo in ksqlDB's dialect, and the flow shows it", async () => {
  await visit("");
  await press("Start the demo");
  for (const name of [
    /^Source connector demo_orders/,
    /^ksqlDB query DEMO_SALES .*flows to demo_sales/,
    /^Topic demo_totals .*[1-9]\d* records/,
  ]) {
    await page.getByRole("link", { name }).waitFor();
  }
  await page.getByRole("searchbox").fill("demo_customers");
  await page
    .getByRole("link", { name: /^Source connector demo_orders/ })
    .waitFor({ state: "detached" });
  await ui.enter(page.getByRole("link", { name: /^Topic demo_customers/ }));
  await rows().first().getByRole("button").press("Enter");
  await seen("Avro");
  await seen('"city"', page.locator(".tree"));
});

test("the catalogue queries a topic, and is never above the editor", async () => {
  await section("SQL");
  const catalogue = page.locator("#catalogue");
  // A connector has the same name, and can appear first.
  const topics = catalogue.locator("section", {
    has: page.getByRole("heading", { name: /^Topics/ }),
  });
  await topics
    .locator("summary", { has: page.getByText("demo_orders", { exact: true }) })
    .press("Enter");
  await press("Query this topic");
  await seen(/^[1-9]\d* rows?/);
  const usual = page.viewportSize();
  for (const width of [1360, 360]) {
    await page.setViewportSize({ width, height: 800 });
    assert.ok((await page.locator(".work").boundingBox()).y <= (await catalogue.boundingBox()).y);
    await ui.assertUsable();
  }
  await page.setViewportSize(usual);
});

test("SQL runs through the console", async () => {
  await section("SQL");
  await page
    .getByRole("textbox", { name: "SQL statements" })
    .fill("PRINT demo_totals FROM BEGINNING LIMIT 1;");
  await page.keyboard.press("Control+Enter");
  await seen(/ORDERS/, page.getByRole("grid"));
  await page
    .getByRole("textbox", { name: "SQL statements" })
    .fill("SELECT city FROM demo_sales EMIT CHANGES;");
  await page.keyboard.press("Control+Enter");
  await seen(/^\d+ rows/);
  await section("Brokers");
  await eventually(
    "leaving ends the query",
    async () =>
      (await api.send("POST", "sql/ksql", { ksql: "LIST QUERIES;" }))[0].queries.length === 2,
  );
});

test("a topic is created, and shows records as they were written", async () => {
  await section("Topics");
  await press("Create topic");
  await ui.type("notes\t2");
  await seen("mainstem topic create notes --partitions 2", dialog);
  await confirm("Create topic");
  await seen("No records");
  await press("Produce record");
  await dialog.getByLabel("Key", { exact: true }).fill(SCRIPT);
  await dialog.getByLabel("Value format").selectOption("json");
  await dialog.getByLabel("Value", { exact: true }).fill(`{"id": ${BIG}, "note": "${SCRIPT}"}`);
  await dialog.getByLabel("Headers").fill(`${SCRIPT.slice(0, 8)}=trace-7`);
  await confirm("Produce");
  await seen(BIG);
  assert.equal(
    await run(["consume", "notes", "-n", "1", "-f", "%k %v"]),
    `${SCRIPT} {"id": ${BIG}, "note": "${SCRIPT}"}`,
  );

  await run(["produce", "notes", "-k", "=1+1", "@SUM(A1)"]);
  await api.send("POST", "api/topics/notes/records", {
    key: { format: "int64", text: BIG },
    value: { format: "hex", text: "fe ed 00" },
  });
  await seen("feed00");
  await rows().filter({ hasText: "note" }).getByRole("button").press("Enter");
  await seen(`"${SCRIPT}"`, page.locator(".tree"));
  await seen("trace-7");
  assert.equal(await page.locator("main :is(img, script)").count(), 0);
});

test("records are filtered and exported", async () => {
  await press("Export");
  await dialog.getByLabel("File format").selectOption("csv");
  assert.match(await downloaded(() => confirm("Export")), /,"'=1\+1","'@SUM\(A1\)",/);
  await page.getByLabel("Filter by").selectOption("where");
  const filter = async (text) => {
    await page.getByLabel("Filter", { exact: true }).fill(text);
    await press("Search");
  };
  refusals = /status of 400/;
  await filter("id >");
  await seen("The filter is not a SQL condition");
  await filter("idd = 1");
  await seen("No record so far has a value for IDD");
  await filter(`id = ${BIG}`);
  await page.reload();
  await seen("1 record · 3 searched");
  await press("Export");
  await dialog.getByLabel("Records").selectOption("all");
  assert.equal(
    JSON.parse(await downloaded(() => confirm("Export"))).value,
    `{"id": ${BIG}, "note": "${SCRIPT}"}`,
  );
  await press("Export");
  await dialog.getByLabel("File format").selectOption("decoded");
  assert.match(
    await downloaded(() => confirm("Export")),
    new RegExp(`^\\{.*"value":\\{"id":${BIG},.*\\}\\n$`),
  );
});

test("a record of 1 MiB opens whole", async () => {
  await run(["topic", "create", "large", "--config", "max.message.bytes=2000000"]);
  const text = JSON.stringify({ filler: "x".repeat(2 ** 20), last: "the end" });
  await api.send("POST", "api/topics/large/records", { value: { format: "json", text } });
  await visit("topics/large?from=offset&at=0&partition=0&open=true");
  await seen('"the end"');
});

test("a copy keeps the bytes of what was not edited", async () => {
  const hex = (/** @type {string} */ text) => ({ format: "hex", text });
  const headers = [
    ["a", "1"],
    ["bytes", hex("ff00")],
    ["none", null],
    ["a", "2\r\n"],
  ];
  await api.send("POST", "api/topics", { name: "copies" });
  await api.send("POST", "api/topics/copies/records", {
    key: hex("4012000000000000"),
    value: hex("610d0a62"),
    headers,
  });
  await visit("topics/copies?from=offset&at=0&partition=0&open=true");
  await press("Produce a copy");
  await confirm("Produce");
  await press("Produce a copy");
  await dialog.getByLabel("Value", { exact: true }).fill("edited");
  await confirm("Produce");
  const found = await api.records("copies", {
    from: "oldest",
    keyFormat: "hex",
    valueFormat: "hex",
    headerFormat: "hex",
  });
  const kept = ["4012000000000000", "a=31 bytes=ff00 none=undefined a=320d0a"];
  assert.deepEqual(
    found.map((it) => [
      it.value.text,
      it.key.text,
      it.headers.map(({ key, value }) => `${key}=${value?.text}`).join(" "),
    ]),
    ["610d0a62", "610d0a62", "656469746564"].map((value) => [value, ...kept]),
  );
});

test("the page says what an open transaction hides, and follows new partitions", async (context) => {
  await api.send("POST", "api/topics", { name: "pending" });
  const producer = spawn("kcat", [
    "-P",
    "-b",
    dev.kafka,
    "-t",
    "pending",
    "-X",
    "transactional.id=open",
  ]);
  context.after(() => producer.kill());
  // kcat reads in blocks, and commits at the end of its input.
  producer.stdin.write(`not yet\n${".".repeat(5000)}`);
  await eventually(
    "it is written",
    async () => (await api.records("pending", { uncommitted: true })).length === 1,
  );
  await visit("topics/pending");
  await seen("An open transaction holds back newer records.");
  producer.stdin.end();
  await seen("not yet");
  assert.equal(await page.getByText("open transaction").count(), 0);
  await api.send("POST", "api/topics/pending/partitions", 2);
  await eventually("it has grown", () =>
    api.send("POST", "api/topics/pending/records", {
      partition: 1,
      value: { format: "text", text: "beside" },
    }),
  );
  await seen("beside");
});

test("a group says which of its records are gone", async () => {
  await api.send("POST", "api/group/offsets?id=late", [
    { topic: "copies", partition: 0, offset: "1" },
  ]);
  await api.send("POST", "api/topics/copies/empty", { 0: "3" });
  await visit("groups/late");
  await seen("The lag includes 2 records that the topic no longer has");
});

test("an address that is nearly right leads somewhere", async () => {
  refusals = /status of 404/;
  await visit("topics/");
  await seen("demo_sales");
  await visit("no/such/page");
  await seen("The console has no such page");
});

test("offsets are reset after a preview", async () => {
  await run(["group", "reset", SCRIPT, "--topic", "notes", "--to-latest", "--execute"]);
  await section("Groups");
  await follow(SCRIPT);
  await seen("Caught up");
  await press("Reset offsets");
  await seen(/^Reads \d again$/, dialog);
  await ui.assertUsable();
  await confirm("Reset offsets");
  const { partitions } = JSON.parse(await run(["group", "describe", SCRIPT, "-o", "json"]));
  assert.deepEqual(
    partitions.map((partition) => partition.current_offset),
    [0, 0],
  );
  assert.match(await downloaded(() => press("Export CSV")), /^"notes",1,/m);
  await tab("Members");
  await seen("No members");
  refusals = /status of 404/;
  await press("Delete");
  await confirm("Delete group");
  assert.ok(!(await run(["group", "list", "-o", "name"])).includes("script"));
});

test("a connector is validated, previewed and created, and its dead letters are replayed", async () => {
  await section("Connectors");
  await press("Create connector");
  await ui.enter(page.getByRole("link", { name: /^FileStreamSink/ }));
  await page.getByLabel("name (required)").fill(SCRIPT.slice(0, 8));
  await page.getByLabel("tasks.max", { exact: true }).fill("many");
  await press("Validate");
  await seen("Correct these settings");
  assert.equal(
    await page.getByLabel("tasks.max", { exact: true }).getAttribute("aria-invalid"),
    "true",
  );
  await page.getByLabel("tasks.max", { exact: true }).fill("1");
  await run(["produce", "feed"], '{"good":1}\nno JSON\n');
  await page.getByLabel("topics", { exact: true }).fill("feed");
  await page.getByLabel("Other settings").fill(`file=${join(scratch, "sink.txt")}
    value.converter=org.apache.kafka.connect.json.JsonConverter\nvalue.converter.schemas.enable=false
    errors.tolerance=all\nerrors.deadletterqueue.topic.name=feed-dlq\nerrors.deadletterqueue.topic.replication.factor=1
    errors.deadletterqueue.context.headers.enable=true`);
  await press("Preview records");
  await seen(/good/, page.getByRole("table", { name: "Preview" }));
  await ui.assertUsable();
  refusals = /status of 404/;
  await press("Create connector");
  await seen("1 of 1");
  await eventually(
    "there is a dead letter",
    async () => (await api.records("feed-dlq")).length === 1,
  );
  await press("Pause");
  await seen("Paused");
  await tab("Dead letters");
  await seen("no JSON");
  await press("Replay");
  await seen("1 record to feed", dialog);
  await confirm("Replay");
  assert.equal((await api.records("feed", { text: "no JSON" })).length, 2);

  await tab("Settings");
  await page.getByLabel("errors.tolerance").fill("none");
  await press("Save and restart");
  await seen("was changed");
  assert.equal(
    (await api.get("connect/default/connectors/%3Cscript%3E/config"))["errors.tolerance"],
    "none",
  );
  await press("Resume");
  await run(["produce", "feed", "no JSON again"]);
  await seen("Task 0 has failed.");
  await press("Restart task 0");
  await press("Delete");
  await confirm("Delete connector");
  assert.deepEqual((await api.get("connect/default/connectors")).sort(), [
    "demo_customers",
    "demo_orders",
  ]);
});

test("the JSON of a connector fills the form", async () => {
  const config = {
    "connector.class": "io.confluent.kafka.connect.datagen.DatagenConnector",
    "kafka.topic": "pasted",
    quickstart: "users",
    iterations: 1,
  };
  await visit("connectors/default");
  await press("Paste JSON");
  await dialog.getByLabel("Settings").fill(JSON.stringify({ name: "pasted", config }));
  await confirm("Fill the form");
  refusals = /status of 404/;
  await press("Create connector");
  await seen("was created");
  assert.deepEqual(await api.get("connect/default/connectors/pasted/config"), {
    ...config,
    name: "pasted",
    iterations: "1",
  });
});

test("a button keeps a topic as an Iceberg table", async () => {
  await run(["produce", "lake-feed"], '{"id":1}\n');
  await visit("topics/lake-feed");
  await press("Iceberg table");
  await dialog.getByLabel("Warehouse").fill(scratch);
  await dialog.getByLabel("More settings").fill("iceberg.control.commit.interval-ms=0");
  refusals = /status of 404/;
  await confirm("Create table");
  const commit = join(scratch, "kafka/lake_feed/metadata/v2.metadata.json");
  await eventually("the table has a commit", async () => existsSync(commit));
  assert.equal(JSON.parse(readFileSync(commit, "utf8")).snapshots[0].summary["total-records"], "1");
});

test("schemas are registered, checked, compared and used", async () => {
  const schema = (...more) =>
    JSON.stringify({
      type: "record",
      name: "Note",
      doc: SCRIPT,
      fields: [{ name: "id", type: "long" }, ...more],
    });
  await section("Schemas");
  await press("Register schema");
  await dialog.getByLabel("Subject").fill("notes-value");
  await dialog.getByLabel("Schema").fill(schema());
  await confirm("Register");
  await seen("1 of 1");
  await press("New version");
  await dialog.getByLabel("Schema").fill(schema({ name: "size", type: "int" }));
  await press("Check compatibility");
  await seen("The schema is not compatible.");
  await dialog.getByLabel("Schema").fill(schema({ name: "size", type: "int", default: 0 }));
  await press("Check compatibility");
  await seen("The schema is compatible.");
  await confirm("Register");
  await seen("2 of 2");
  await page.getByLabel("Compare with").selectOption("1");
  await page.locator("ins", { hasText: '"size"' }).waitFor();
  await press("Compatibility");
  await dialog.getByLabel("Level").selectOption("FULL");
  await confirm("Save");
  assert.equal((await api.get("registry/config/notes-value")).compatibilityLevel, "FULL");

  await follow("Show topic");
  await press("Produce record");
  await dialog.getByLabel("Value", { exact: true }).fill(`{"id": ${BIG}, "size": 3}`);
  await confirm("Produce");
  const [{ value }] = await api.records("notes", { where: "value.`size` = 3" });
  assert.deepEqual([value.format, value.text], ["avro", `{"id":${BIG},"size":3}`]);
  await page.goBack();
  await seen("2 of 2");
  // The view may refresh while its subject is deleted.
  refusals = /status of 404/;
  await press("Delete");
  await confirm("Delete subject");
  assert.ok(!(await api.get("registry/subjects")).includes("notes-value"));
});

test("a topic is changed, emptied and deleted", async () => {
  await visit("topics/notes?tab=settings&q=retention.ms");
  await press("Edit retention.ms");
  await dialog.getByLabel("Value").fill("2 weeks");
  await seen("From 7 days to 14 days.", dialog);
  await confirm("Save");
  assert.match(await run(["config", "describe", "topic", "notes"]), /retention\.ms +1209600000/);
  await tab("Partitions");
  await press("Add partitions");
  await confirm("Add partitions");
  await seen("Partition 2");
  await press("Empty");
  await seen("4 records", dialog);
  assert.ok(await dialog.getByRole("button", { name: "Delete the records" }).isDisabled());
  await ui.type("notes");
  await confirm("Delete the records");
  await seen("No records");
  refusals = /status of 404/;
  await press("Delete");
  await ui.type("notes");
  await confirm("Delete topic");
  assert.doesNotMatch(await run(["topic", "list", "-o", "name"]), /notes/);
  await visit("topics/notes");
  await seen("Not found");
});

/** Holds requests back until the returned function is called, or the test ends. */
async function hold(context, pattern) {
  let release;
  const released = new Promise((resolve) => (release = resolve));
  await page.route(pattern, (route) => released.then(() => route.fallback()));
  context.after(() => (release(), page.unrouteAll({ behavior: "wait" })));
  return release;
}

test("a section that loads late takes the focus only if nobody has moved it", async (context) => {
  await visit("topics");
  await seen("demo_sales");
  await section("Brokers");
  assert.equal(await page.locator("h1:focus").textContent(), "Brokers");
  const release = await hold(context, "**/groups/view.js");
  const sections = page.getByRole("navigation", { name: "Sections" });
  await sections.getByRole("link", { name: "Groups" }).press("Enter");
  await sections.getByRole("link", { name: "Schemas" }).focus();
  release();
  await page.getByRole("heading", { name: "Groups", exact: true }).waitFor();
  assert.equal(await page.locator(":focus").textContent(), "Schemas");
});

test("a link keeps the focus when a refresh changes its text or its place", async () => {
  const focused = await page.evaluate(async () => {
    const { arrange, fill, h } = await import(
      new URL("files/console/page/ui/dom.js", document.baseURI)
    );
    const links = (lag) => ["a", "b"].map((name) => h("a", { href: name }, name, lag));
    const list = document.body.appendChild(h("div", {}, links(1)));
    list.lastChild.focus();
    fill(list, links(2));
    arrange(list, [...list.children].reverse());
    const { textContent } = document.activeElement;
    list.remove();
    return textContent;
  });
  assert.equal(focused, "b2");
});

const VIEWS = [
  ["", "Busiest topics"],
  ["flow", "DEMO_TOTALS"],
  ["topics", "demo_sales"],
  ["topics/demo_totals?from=oldest&open=true&partition=0", "Partitions"],
  ["groups", "DEMO_SALES"],
  ["connectors/default/demo_orders", "Tasks"],
  ["schemas/demo_orders-value", "Schema id"],
  ["brokers", "Controller quorum"],
  ["brokers", "small_statements"],
  ["security?tab=quotas", "No quotas"],
];
const SCREENS = [
  [1360, "light"],
  [360, "dark"],
  ...(process.env.LONG
    ? [
        [1360, "dark"],
        [360, "light"],
      ]
    : []),
];

for (const [width, colorScheme] of SCREENS) {
  test(`everybody can use it at ${width} pixels in ${colorScheme}`, async () => {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    for (const [path, text] of VIEWS) {
      // Without a reload, axe is loaded once.
      await page.evaluate(
        (path) => (history.pushState(null, "", path), dispatchEvent(new PopStateEvent("popstate"))),
        `/${path}`,
      );
      await ui.settled();
      await seen(text);
      await ui.assertUsable();
    }
    await page.setViewportSize({ width: 1440, height: 900 });
  });
}

test("it works below a path of a proxy", async (context) => {
  const proxy = createServer((incoming, outgoing) => {
    if (!incoming.url.startsWith("/tools/kafka/")) return outgoing.writeHead(404).end();
    const { method, headers } = incoming;
    const passed = request(dev.console + incoming.url.slice("/tools/kafka".length), {
      method,
      headers,
    });
    passed.on("response", (answer) =>
      answer.pipe(outgoing.writeHead(answer.statusCode, answer.headers)),
    );
    incoming.pipe(passed.on("error", () => outgoing.destroy()));
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  context.after(() => proxy.close().closeAllConnections());
  const root = `http://127.0.0.1:${proxy.address().port}/tools/kafka`;
  refusals = new RegExp(`^a request to ${root}/`);
  await page.goto(`${root}/connectors/default/demo_orders`);
  await follow("demo_orders");
  await rows().first().waitFor();
  assert.equal(page.url(), `${root}/topics/demo_orders`);
  await visit("");
});

test("one click removes the demo", async () => {
  await press("Remove the demo");
  refusals = /status of 404/;
  await confirm("Remove the demo");
  for (const path of ["api/topics", "connect/default/connectors", "registry/subjects"]) {
    await eventually(
      `${path} has nothing of it`,
      async () => !/demo_/i.test(JSON.stringify(await api.get(path))),
    );
  }
});
