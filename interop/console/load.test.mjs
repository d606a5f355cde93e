// From a dropped file to a live chart in a real Chromium, on a desktop and on a phone.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, scratch, startDev } from "./platform.mjs";
import { startPostgres } from "./postgres.mjs";

const SALES =
  "Region;Sold;Amount\nEast;01.02.2026;1.200,50\nWest;02.02.2026;800\nbroken\nEast;03.02.2026;99,49\nWest;04.02.2026;5\n";
let dev, ui, page;

before(async () => {
  dev = await startDev();
  ({ page } = ui = await openBrowser(dev.console));
});
afterEach(() => ui.assertQuiet(/^a request to blob:/));
after(() => Promise.all([ui?.close(), dev?.stop()]));

/** Waits until the chart has this point. @param {string} point */
const drawn = (point) =>
  page.locator(`figure[aria-label*="${point}"] :is(rect, circle, strong)`).first().waitFor();
/** @param {string} query @param {string} chart */
const follow = (query, chart) => ui.visit(`sql?${new URLSearchParams({ query, chart })}`);

/** @param {string} ksql */
const sql = (ksql) => new Client(dev.console).send("POST", "sql/ksql", { ksql });
/** Waits until a chart has just these points, in this order. @param {string[]} points */
const drawnOnly = (...points) =>
  page.locator(`figure[aria-label="${points.join(", ")}"]`).waitFor();

/** Tries to load a file with a broken row, and answers the question about it. */
async function allowRejections() {
  await ui.seen(/1 row cannot be loaded/);
  await ui.press("Load", ui.dialog);
  await ui.press("load the other rows");
  await ui.seen(/1 row cannot be loaded/);
}

/** @param {string} format */
async function downloaded(format) {
  const [download] = await Promise.all([page.waitForEvent("download"), ui.press(format)]);
  return readFileSync(await download.path(), "utf8");
}

test("the demo goes from sources through a view to a sink, and can be removed", async () => {
  await ui.visit("");
  await ui.press("Run a demo pipeline");
  for (const name of [
    /^Materialized view demo.revenue .*flows to demo.report/,
    /^Sink demo.report/,
  ])
    await page.getByRole("link", { name }).waitFor();

  await follow("SUBSCRIBE demo.revenue;", "bars");
  await drawn("Lima · total");
  await page.locator("#catalogue summary", { hasText: "demo.orders" }).press("Enter");
  await page.getByRole("rowheader", { name: "quantity" }).waitFor();
  await eventually("the file has all cities", async () =>
    /revenue +equal +7 /.test(
      await mainstem(["sql", "--url", dev.sql, "-e", "CHECK SINK demo.report"]),
    ),
  );

  await ui.visit("");
  await ui.press("Remove the demo");
  await ui.confirm("Remove the demo");
  const api = new Client(dev.console);
  for (const path of ["api/topics", "connect/default/connectors", "registry/subjects"]) {
    await eventually(
      `${path} has nothing of it`,
      async () => !/demo/.test(JSON.stringify(await api.get(path))),
    );
  }
  ui.assertQuiet(/status of 404/);
});

test("the examples of the SQL page run in their order", async () => {
  await ui.visit("sql");
  await ui.seen("Begin here");
  const examples = await page.locator(".welcome button").allTextContents();
  const editor = page.getByRole("textbox", { name: "SQL statements" });
  await editor.fill(examples.join("\n").replace("sqlite:", `sqlite:${scratch}/`));
  await editor.press("Control+A");
  await editor.press("Control+Enter");
  await ui.seen("7.50", page.getByRole("grid"));
  await page.getByRole("columnheader", { name: /total\s*numeric/ }).waitFor();
  await page.locator("#catalogue summary", { hasText: /^purchases\s*JSON/ }).waitFor();
  await editor.fill("");
  await ui.visit("topics");
  await sql(
    "DROP SINK spending_copy; DROP MATERIALIZED VIEW spending DELETE TOPIC; DROP TABLE purchases;",
  );
});

for (const width of [1360, 360]) {
  test(`a dropped file becomes a live chart at ${width} pixels`, async () => {
    await page.setViewportSize({ width, height: 900 });
    await ui.visit("topics");
    await ui.drop(`Sales ${width}.csv`, SALES);
    await ui.press("day first");
    await ui.seen(/line 4: the row has 1 columns/);
    if (width === 360)
      await ui.dialog.getByLabel("Replace or add").selectOption("Create the table sales_360");
    await ui.look("load-plan");
    await allowRejections();
    await ui.confirm("Load");

    await drawn("East · sum_amount: 1299.99");
    const [east, west] = await page.$$eval("figure rect", (bars) =>
      bars.map((bar) => bar.getAttribute("height")),
    );
    assert.equal((east / west).toFixed(3), (1299.99 / 805).toFixed(3));
    assert.equal(
      await downloaded("CSV"),
      '"region","row_count","sum_amount"\r\n"East",2,1299.99\r\n"West",2,805\r\n',
    );
    assert.deepEqual(JSON.parse(await downloaded("JSON"))[1], {
      region: "West",
      row_count: 2,
      sum_amount: 805,
    });

    await ui.press("Keep up to date");
    const statement = ui.dialog.getByLabel("Statement");
    await statement.fill(
      (await statement.inputValue()).replace(`sales_${width}_result`, `kept_${width}`),
    );
    await ui.look("load-keep");
    await ui.confirm("Create");
    await drawn("West · sum_amount: 805");
    await sql(`INSERT INTO sales_${width} (region, amount) VALUES ('West', 0.25);`);
    await drawnOnly("East · sum_amount: 1299.99", "West · sum_amount: 805.25");
    await sql(`INSERT INTO sales_${width} (region, amount) VALUES ('North', 2000);`);
    await drawnOnly(
      "North · sum_amount: 2000",
      "East · sum_amount: 1299.99",
      "West · sum_amount: 805.25",
    );
    await ui.look("load-bars");

    await page.locator("select[name=kind]").selectOption("figure");
    await ui.press("Copy link");
    await page.reload();
    await ui.seen("1,299.99");
    await ui.look("load-figures");
  });
}

test("a corrected file changes its table, and a large loss is asked about", async () => {
  await ui.visit("topics");
  await ui.drop("Sales 1360.csv", "Region;Sold;Amount\nEast;21.02.2026;7,5\n");
  await ui.seen(/sales_1360 gets 3 columns/);
  await ui.press("Load", ui.dialog);
  await ui.press("replace them");
  await ui.confirm("Load");
  await drawnOnly("North · sum_amount: 2000", "East · sum_amount: 7.5", "West · sum_amount: 0.25");
});

test("a row that leaves a view leaves its chart and its table", async () => {
  await page.setViewportSize({ width: 1360, height: 900 });
  await sql(`CREATE TABLE takings (shop text PRIMARY KEY, amount numeric);
    INSERT INTO takings VALUES ('Bern', 10.50), ('Lyon', 9);
    CREATE MATERIALIZED VIEW best AS SELECT shop, amount FROM takings ORDER BY amount DESC LIMIT 2;`);
  await follow("SUBSCRIBE best;", "bars");
  await drawnOnly("Bern · amount: 10.50", "Lyon · amount: 9");

  await sql("INSERT INTO takings VALUES ('Oslo', 20), ('Porto', 119.988);");
  await drawnOnly("Porto · amount: 119.988", "Oslo · amount: 20");
  assert.equal(await page.locator("figure rect").count(), 2);
  await ui.look("live-bars");

  await page.locator("select[name=kind]").selectOption("table");
  await sql("DELETE FROM takings WHERE shop = 'Porto';");
  await ui.seen("10.50");
  assert.deepEqual(await page.locator(".grid td").allTextContents(), [
    "Oslo",
    "20",
    "Bern",
    "10.50",
  ]);
  assert.equal(await downloaded("CSV"), '"shop","amount"\r\n"Oslo",20\r\n"Bern",10.50\r\n');
});

test("several statements make a page, which its link restores", async () => {
  const many = "SELECT 'Shop number ' || n AS shop, n FROM generate_series(1, 20) AS n;";
  await follow(`SUBSCRIBE best;\nSUBSCRIBE takings;\n${many}`, "figure");
  await page.locator("select[name=kind]").nth(2).selectOption("bars");
  await ui.press("Copy link", page.locator("article").first());
  await page.reload();
  await drawn("Shop number 20");
  const kinds = await page.$$eval("select[name=kind]", (all) => all.map(({ value }) => value));
  assert.deepEqual(kinds, ["figure", "table", "bars"]);
  assert.equal(await page.locator("figure text", { hasText: "Shop" }).count(), 20);

  await sql(
    "ALTER TABLE takings ADD note text; INSERT INTO takings VALUES ('Rome', 50, 'just opened');",
  );
  await drawnOnly("Rome · amount: 50", "Oslo · amount: 20");
  await ui.seen("just opened");
  await ui.look("live-page");
});

test("the catalogue offers subscriptions, and the overview names views", async () => {
  const catalogue = page.locator("#catalogue");
  for (const [heading, name] of [
    [/^Materialized views/, "best"],
    [/^Tables/, "takings"],
  ]) {
    const section = catalogue.locator("section", {
      has: page.getByRole("heading", { name: heading }),
    });
    await section.locator("summary", { hasText: name }).click();
    await ui.seen(`SUBSCRIBE ${name};`, section);
  }
  await ui.visit("");
  await ui.seen("public.best");
});

test("a live result shows the error of its view until that is mended", async () => {
  await sql(
    "CREATE MATERIALIZED VIEW shares AS SELECT 100 / min(amount)::int AS share FROM takings;",
  );
  await follow("SUBSCRIBE shares;", "figure");
  await drawnOnly("share: 11");
  await sql("UPDATE takings SET amount = 0 WHERE shop = 'Lyon';");
  await ui.seen(/division by zero/);
  await drawnOnly();

  await sql("UPDATE takings SET amount = 4 WHERE shop = 'Lyon';");
  await drawnOnly("share: 25");
  await sql("DROP MATERIALIZED VIEW shares;");
  await ui.seen(/^Failed/);
  ui.assertQuiet(/query-stream/);
});

test("a result says what it leaves out, and the page shows its dialect", async () => {
  await ui.drop("events.csv", SALES);
  await ui.dialog.getByLabel("Load into").selectOption("stream");
  await ui.press("day first");
  await allowRejections();
  await ui.confirm("Load");
  await sql("CREATE MATERIALIZED VIEW all_events AS SELECT sum(amount) AS total FROM events;");
  await follow("SUBSCRIBE all_events;", "figure");
  await drawnOnly("total: 2104.99");

  await mainstem(["produce", "events", '{"Region":"West","Amount":0.25}', "-b", dev.kafka]);
  await mainstem(["produce", "events", "oops", "-b", dev.kafka]);
  await ui.seen(/^Warning: rows that the materialized view lacks/);
  await follow("SELECT sold, region, amount FROM events;", "line");
  await drawn("2026-02-03 · East: 99.49");
  for (const text of [/skipped 1 record/, /Rows left out: 1/]) await ui.seen(text);
  await ui.look("load-lines");

  assert.equal(await page.getByLabel("Dialect").inputValue(), "postgres");
  await page.getByLabel("Dialect").selectOption("ksql");
  await ui.visit("sql");
  assert.equal(await page.getByLabel("Dialect").inputValue(), "ksql");
});

test("a live table sorts intervals by their length", async () => {
  const waits = [
    "-02:00:00",
    "1 day -03:00:00",
    "22:00:00",
    "2 days",
    "100:00:00",
    "10 days",
    "1 mon",
  ];
  await sql(`CREATE TABLE waits (wait interval);
    INSERT INTO waits VALUES ${waits.map((wait) => `('${wait}')`).join(", ")};
    CREATE MATERIALIZED VIEW shortest AS SELECT wait FROM waits ORDER BY wait;`);
  await follow("SUBSCRIBE shortest;", "table");
  await ui.seen("1 mon");
  assert.deepEqual(await page.locator(".grid td").allTextContents(), waits);
});

test("a file whose stream exists can still be added to it", async () => {
  await ui.visit("topics");
  await ui.drop("events.csv", `${SALES}West;25.02.2026;1\n`);
  await ui.press("Use a stream");
  await ui.seen(/events gets 3 columns/);
  await allowRejections();
  await ui.confirm("Load");
  await ui.seen(/Loaded 1 row into events, which had 4 already/);
  ui.assertQuiet(/uploads/);
});

test("a link changes nothing", async () => {
  await Promise.all([
    page.waitForResponse(/console\/check/),
    follow("DROP MATERIALIZED VIEW kept_360;", "bars"),
  ]);
  await ui.seen("A link runs only queries.");
  await new Client(dev.console).send("POST", "sql/ksql", { ksql: "DESCRIBE kept_360;" });
});

test("the websocket passes warnings on", async () => {
  const request = JSON.stringify({ ksql: "SELECT amount FROM events;" });
  const address = `${dev.sql.replace("http", "ws")}/ws/query?${new URLSearchParams({ request, warnings: true })}`;
  const other = await page.context().newPage();
  await other.goto(`${dev.sql}/info`);
  const messages = await other.evaluate((address) => {
    const socket = new WebSocket(address);
    const messages = [];
    socket.onmessage = ({ data }) => messages.push(JSON.parse(data));
    return new Promise((resolve) => (socket.onclose = () => resolve(messages)));
  }, address);
  assert.match(messages.at(-2).message, /skipped 1 record/);
});

if (process.env.LONG) {
  test("the form for a database makes a source, whose tables show with their delay", async (context) => {
    const database = await startPostgres(
      "CREATE TABLE loans (id int PRIMARY KEY); INSERT INTO loans VALUES (1)",
    );
    context.after(database.stop);

    await ui.visit("connectors");
    await ui.press("Follow a database");
    await page.getByLabel("Schema").fill("library");
    await page.getByLabel("URL").fill(database.url);
    await ui.press("Create source");
    await page.getByRole("link", { name: "library-source" }).click();
    await page.getByRole("row", { name: /loans Following 1/ }).waitFor();

    await ui.visit("flow");
    await ui.seen("library.loans");
    await ui.seen(/delay \d/);

    await page.getByRole("link", { name: /^Source library/ }).click();
    await page.getByRole("row", { name: /loans Following 1/ }).waitFor();
    await ui.follow("library.loans");
    await page.getByRole("cell", { name: "1", exact: true }).waitFor();
    await ui.look("relations-captured");
    await ui.follow("library");
    await ui.seen("CREATE SOURCE library");
    await ui.follow("Connector");
    await ui.seen(/Following/);
    await ui.press("Delete");
    await ui.press("Drop source");
    await ui.seen(/library was dropped/);
    // The page goes on asking for the connector until the statement has ended.
    ui.assertQuiet(/404.*library-source/);
  });

  test("the form for a database takes a URL, and leaves out a table that would block it", async (context) => {
    const database = await startPostgres(`CREATE TABLE invoices (id serial PRIMARY KEY);
      INSERT INTO invoices DEFAULT VALUES; CREATE TABLE schema_migrations (version text)`);
    context.after(database.stop);

    await ui.visit("connectors");
    await page
      .getByText(/Create connector|New connector/)
      .first()
      .click();
    await page
      .getByText(/^JdbcSource/)
      .first()
      .click();
    await page.getByLabel("PostgreSQL URL").fill("localhost");
    await ui.press("List the tables");
    await ui.seen(/write the URL as/i);

    await page.getByLabel("PostgreSQL URL").fill(database.url);
    await ui.press("List the tables");
    assert.ok(await page.getByLabel("public.invoices").isChecked());
    assert.ok(!(await page.getByLabel("public.schema_migrations").isChecked()));

    await page.getByLabel("name (required)").fill("books");
    await ui.press("Create connector");
    await ui.seen(/was created/);
    await eventually("the table is a topic", async () =>
      /invoices/.test(await mainstem(["topic", "list", "-b", dev.kafka])),
    );
  });
}
