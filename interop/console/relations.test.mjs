// Sources, tables, views and sinks in a real Chromium, as somebody meets them who knows only their names.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { eventually, mainstem, outcome, scratch, startConsole, startDev } from "./platform.mjs";

const HASH = /_confluent|query_view|[\da-f]{12}/;
let dev, ui, page;

const sql = (statements) => mainstem(["sql", "--url", dev.sql, "-e", statements]);
const row = (name) => page.getByRole("row", { name }).waitFor();
const offers = (name) => page.getByRole("button", { name, exact: true }).isVisible();

/** Checks that the present view has no id, and fits both screens. @param {string} name */
async function look(name) {
  assert.doesNotMatch(await page.locator("main").innerText(), HASH);
  await ui.look(name);
}

/** Changes the statement in the open dialog. */
async function rewrite(old, replacement) {
  const editor = ui.dialog.getByLabel("Statement");
  await editor.fill((await editor.inputValue()).replace(old, replacement));
}

before(async () => {
  dev = await startDev();
  ({ page } = ui = await openBrowser(dev.console));
  await sql(`CREATE TABLE takings (id int PRIMARY KEY, shop text, amount int, items int);
    INSERT INTO takings VALUES (1, 'Oslo', 40, 2), (2, 'Lima', 300, 3);
    UPDATE takings SET amount = 30 WHERE id = 2;
    CREATE MATERIALIZED VIEW prices AS SELECT shop, sum(amount / items) AS price FROM takings GROUP BY shop;
    CREATE SINK report FROM prices INTO JDBC (url = 'sqlite:${scratch}/report.db');`);
});
afterEach(() => ui.assertQuiet());
after(() => Promise.all([ui?.close(), dev?.stop()]));

test("a sink that is behind leads to the view before it, which is mended there", async () => {
  await sql("INSERT INTO takings VALUES (3, 'Porto', 7, 0)");
  await ui.visit("flow");
  await page.getByRole("link", { name: /^Materialized view prices Failing rows/ }).waitFor();
  assert.deepEqual(await page.locator(".node strong").allInnerTexts(), [
    "takings",
    "prices",
    "report",
  ]);
  await look("relations-flow");

  // The finding is about the connector, whose page names the sink too.
  await page.getByRole("button", { name: /^\d+ problems?$/ }).click();
  await ui.seen("Sink public.report has stopped the table");
  await ui.follow("public.report");
  await ui.follow("Connector");
  await ui.follow("report");
  await row(/prices Stopped/);
  await ui.seen("It depends on the materialized view prices");
  await ui.seen("CREATE SINK report");
  await look("relations-sink");

  await ui.follow("prices");
  await ui.seen(/division by zero/i);
  await look("relations-view");
  await ui.press("Edit");
  await rewrite("/ items", "/ greatest(items, 1)");
  await ui.look("relations-edit");
  await ui.confirm("Replace");
  await row("Porto 7");

  await ui.follow("report");
  await row(/prices Following/);
  await page.getByText("It depends on").waitFor({ state: "detached" });
  assert.match(await sql("CHECK SINK report"), /prices +equal +3 /);
  ui.assertQuiet(/status of 400.*query-stream/);
});

test("the topic of a table leads to its present rows, and takes no records", async () => {
  await ui.visit("topics/takings");
  await ui.seen("the history of the table takings");
  for (const name of ["Produce record", "Import", "Empty", "Delete"])
    assert.ok(!(await offers(name)), name);
  await look("relations-topic");

  await ui.follow("Query");
  await row("2 Lima 30 3");
  assert.equal(await page.getByRole("row", { name: /Lima/ }).count(), 1);
  const history = await outcome(["sql", "--url", dev.sql, "-e", "SELECT * FROM topics.takings"]);
  assert.match(history.complained, /history of the table public.takings/);

  await ui.follow("Relations");
  await row(/^report Sink/);
  await look("relations-list");
  await ui.follow("takings");
  await ui.press("Insert row");
  await rewrite(/\(DEFAULT.*\)/, "(4, 'Graz', 8, 1)");
  await ui.confirm("Insert");
  await row("4 Graz 8 1");
  await look("relations-table");
});

test("lists name the relation, and fold its internal topics and groups away", async () => {
  await ui.visit("topics");
  await ui.seen("of the materialized view prices");
  await look("relations-topics");

  await ui.follow("Groups");
  await page.getByLabel("Show internal groups").waitFor();
  await look("relations-groups");
  await page.getByLabel("Show internal groups").check();
  await ui.enter(
    page
      .getByRole("cell", { name: /^public.prices ?Materialized view/ })
      .getByRole("link")
      .first(),
  );
  await ui.follow("Internals");
  await ui.enter(page.locator("dd").getByRole("link", { name: HASH }).first());
  await ui.seen("This group works for the materialized view prices");
  assert.ok(!(await offers("Reset offsets")));

  const list = (line) => mainstem([...line.split(" "), "-b", dev.kafka]);
  assert.match(await list("topic list --wide"), /^takings .* public.takings$/m);
  assert.match(await list("group list --wide"), /query_view.* public.prices$/m);
  assert.doesNotMatch(await list("group list"), /public.prices/);

  const inTerminal = (line) =>
    String(execFileSync("script", ["-qec", `"$MAINSTEM" ${line} -b ${dev.kafka}`, "/dev/null"]));
  assert.doesNotMatch(inTerminal("group list"), /query_view.*public.prices/);
  assert.match(inTerminal("group list --internal"), /query_view.*public.prices/);
});

test("two clicks make a source of a topic, with its columns", async () => {
  await mainstem(["produce", "web.clicks", "-b", dev.kafka], '{"page": "home", "ms": 120}\n');
  await ui.visit("topics/web.clicks");
  await ui.press("Create source");
  await ui.confirm("Create source");
  await ui.seen("ms numeric", page.getByRole("group", { name: "Definition" }));
  await row(/\bhome\b/);
  await look("relations-source");
});

test("a sink shows its rejected rows, also beside a source of its name", async () => {
  await sql(`CREATE SINK web_clicks FROM (SELECT 1000 / ms AS speed FROM web_clicks)
    INTO KAFKA (topic = 'speeds')`);
  await mainstem(["produce", "web.clicks", "-b", dev.kafka], '{"page": "cart", "ms": 0}\n');
  await eventually("the row is rejected", async () =>
    /cart/.test(await sql("SHOW REJECTED ROWS FROM web_clicks")),
  );

  await ui.visit("relations/sinks/web_clicks");
  await ui.seen("CREATE SINK public.web_clicks");
  await ui.follow("Rejected rows");
  await row(/division by zero.*cart/);
  await look("relations-rejected");

  await ui.press("Drop");
  await ui.type("web_clicks");
  await ui.confirm("Drop sink");
  await row(/^web_clicks Source/);
  assert.doesNotMatch(await sql("SHOW SINKS"), /web_clicks/);
});

test("a stopped view is found through a further view, and built anew", async () => {
  await sql(`CREATE MATERIALIZED VIEW visits AS SELECT page, count(*) AS n FROM web_clicks GROUP BY page;
    CREATE MATERIALIZED VIEW busiest AS SELECT max(n) AS n FROM visits;
    CREATE SINK board FROM busiest INTO JDBC (url = 'sqlite:${scratch}/board.db');
    ALTER MATERIALIZED VIEW visits SET (max_state_bytes = 5000);`);
  const clicks = Array.from({ length: 2000 }, (_, n) => `{"page": "page ${n}", "ms": 1}\n`);
  await mainstem(["produce", "web.clicks", "-b", dev.kafka], clicks.join(""));

  await ui.visit("relations/sinks/board");
  await ui.seen("It depends on the materialized view visits");
  await ui.seen("Degraded");
  await look("relations-stopped-sink");
  await ui.follow("visits");
  await ui.seen("has failed");
  await look("relations-stopped-view");

  await ui.press("Edit");
  await rewrite("5000", "5000000");
  await ui.confirm("Replace");
  await ui.follow("busiest");
  await ui.follow("board");
  await row(/busiest Following/);
});

test("a view skips its failing rows, and its topic takes no records", async () => {
  await sql(
    "CREATE MATERIALIZED VIEW each_item AS SELECT shop, amount / items AS price FROM takings",
  );
  await ui.visit("relations/views/each_item");
  await ui.press("Skip failing rows");
  await ui.confirm("Skip rows");
  await row("Oslo 20");
  assert.equal(await page.getByRole("row", { name: /^Porto/ }).count(), 0);
  await page.getByRole("button", { name: "Skip failing rows" }).waitFor({ state: "detached" });
  await page.locator(".figures dd.good", { hasText: "Running" }).waitFor();

  await ui.visit("topics/each_item");
  await ui.seen("the history of the materialized view each_item");
  assert.ok(!(await offers("Produce record")));
  ui.assertQuiet(/status of 400.*query-stream/);
});

test("Refresh corrects a target that somebody has changed", async () => {
  const update = `import sqlite3, sys
with sqlite3.connect(sys.argv[1]) as target: target.execute("UPDATE prices SET price = 0")`;
  execFileSync("python3", ["-c", update, `${scratch}/report.db`]);
  assert.doesNotMatch(await sql("CHECK SINK report"), /prices +equal/);

  await ui.visit("relations/sinks/report");
  await ui.press("Refresh");
  await ui.confirm("Refresh");
  assert.match(await sql("CHECK SINK report"), /prices +equal/);
});

test("a view lists its late rows", async () => {
  await sql(`CREATE SOURCE taps (at timestamptz, who text, WATERMARK FOR at AS at - interval '1 second') FROM WEBHOOK;
    CREATE MATERIALIZED VIEW hourly AS
    SELECT date_trunc('hour', at) AS hour, count(who) FROM taps GROUP BY 1 EMIT ON WINDOW CLOSE;`);
  for (const tap of [
    { at: "2020-01-02 00:00Z", who: "punctual" },
    { at: "2020-01-01 00:00Z", who: "straggler" },
  ]) {
    await mainstem(["produce", "taps", "-b", dev.kafka], `${JSON.stringify(tap)}\n`);
    await sql("FLUSH hourly");
  }

  await ui.visit("relations/views/hourly");
  await ui.follow("Late rows");
  await row(/straggler/);
  await look("relations-late");

  await ui.visit("relations");
  await sql("DROP SOURCE taps CASCADE; DROP MATERIALIZED VIEW each_item;");
});

test("a read-only console offers no change, and one with masks shows no rows", async (context) => {
  for (const option of ["--read-only", "--mask=prices=shop"]) {
    const server = await startConsole(["-b", dev.kafka, "--sql", dev.sql, option]);
    context.after(() => server.stop());
    const other = await openBrowser(server.console);
    context.after(other.close);

    await other.visit("relations/views/prices");
    await other.seen("CREATE MATERIALIZED VIEW");
    if (option === "--read-only") await other.seen("Oslo");
    else assert.equal(await other.page.getByRole("heading", { name: "Rows" }).count(), 0);
    assert.equal(await other.page.locator(".head button").count(), 0);
    other.assertQuiet();
  }
});

test("a wall has titled charts with a time axis, and nothing else", async () => {
  await sql(`CREATE TABLE hours (hour timestamptz PRIMARY KEY, sold int);
    INSERT INTO hours SELECT timestamptz '2027-01-01 00:00Z' + n * interval '1 hour', 5 + n % 24
    FROM generate_series(0, 71) AS n WHERE n <> 2`);
  const query = "SUBSCRIBE hours;\nSELECT sum(sold) AS total FROM hours;";
  await ui.visit(`sql?${new URLSearchParams({ query })}&chart=bars&chart=figure`);
  await ui.seen("1,181");
  await page.getByLabel("Title").first().fill("Sales by hour");
  await ui.look("charts");
  await page.getByRole("button", { name: "Wall" }).first().click();

  await page.clock.install();
  await page.reload();
  for (const name of ["Sales by hour", "total"])
    await page.getByRole("heading", { name, exact: true }).waitFor();
  await ui.seen("2027-01-02", page.locator("figure svg"));
  assert.equal(await page.locator(":is(nav, textarea, select, input):visible").count(), 0);

  // The missing hour leaves a gap.
  const places = await page
    .locator("figure rect")
    .evaluateAll((bars) => bars.map((bar) => bar.x.baseVal.value));
  assert.equal(places.length, 71);
  assert.equal(Math.round((places[2] - places[1]) / (places[1] - places[0])), 2);
  await ui.look("wall");

  await sql("UPDATE hours SET sold = sold + 1");
  await page.clock.fastForward(60_000);
  await ui.seen("1,252");

  // No old figure stays while the server is away.
  await page.route("**/sql/**", (route) => route.abort());
  await page.clock.fastForward(60_000);
  await ui.seen("The server cannot be reached");
  assert.equal(await page.locator("figure").count(), 0);
  await page.unroute("**/sql/**");
  await page.clock.fastForward(60_000);
  await ui.seen("1,252");
  ui.assertQuiet(/ERR_FAILED/);

  await ui.press("Show the editor");
  await page.getByRole("textbox", { name: "SQL statements" }).waitFor();
});

test("the link of a wall changes nothing", async () => {
  const checked = page.waitForResponse(/console\/check/);
  await ui.visit("sql?wall=true&query=DELETE FROM hours RETURNING sold;");
  await checked;
  await page.clock.fastForward(60_000);
  await page.locator('.answers[aria-busy="false"]').waitFor();
  assert.match(await sql("SELECT count(*) FROM hours"), /71/);
});

test("a flow of a hundred views has few boxes, which lead to each view", async () => {
  const views = Array.from({ length: 100 }, (_, n) => {
    const input = n < 60 ? ["takings", "prices", "hours"][n % 3] : `panels.p${n - 60}`;
    return `CREATE VIEW panels.p${n} AS SELECT count(*) + ${n} AS n FROM ${input};`;
  });
  await sql(`CREATE SCHEMA panels; ${views.join("")}`);

  await ui.visit("flow");
  await ui.seen("40 plain views");
  assert.ok((await page.locator(".node").count()) < 15);
  await look("relations-hundred");

  await ui.enter(page.getByRole("link", { name: /^panels 40 plain views/ }));
  await ui.follow("panels.p0");
  await ui.follow("Show in flow");
  await ui.seen("panels.p60");
  assert.equal(await page.locator(".node").count(), 3);
});

test("a source of a compacted topic has a key, or says that it appends", async () => {
  const compacted = ["--config", "cleanup.policy=compact"];
  await mainstem(["topic", "create", "homes", ...compacted, "-b", dev.kafka]);
  await mainstem(["produce", "homes", "-K", "|", "-b", dev.kafka], 'ada|{"city": "Bern"}\n');
  await ui.visit("topics/homes");
  await ui.press("Create source");
  await ui.seen(/envelope = 'append'/, ui.dialog);

  await ui.dialog.getByLabel("Primary key").fill("owner_name");
  await ui.confirm("Create source");
  await ui.seen(/PRIMARY KEY \(owner_name\)/, page.getByRole("group", { name: "Definition" }));
});
