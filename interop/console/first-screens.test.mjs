// What a stranger sees first of a platform with some trouble, on a laptop and on a phone.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { mainstem, scratch, startDev } from "./platform.mjs";

const WIDTHS = [1360, 360];
const HEIGHT = 700;
let dev, ui, page;

const sql = (statements) => mainstem(["sql", "--url", dev.sql, "-e", statements]);
const produce = (lines) => mainstem(["produce", "clicks", "-b", dev.kafka], lines);
const finding = (text) => page.locator(".findings .callout", { hasText: text });

/** Declares a test for each width. */
function onEachScreen(name, check) {
  for (const width of WIDTHS)
    test(`${name}, at ${width} pixels`, async () => {
      await page.setViewportSize({ width, height: HEIGHT });
      await check(width);
    });
}

before(async () => {
  dev = await startDev();
  ({ page } = ui = await openBrowser(dev.console));
  await produce('{"page": "home", "ms": 0}\n{"page": "cart", "ms": 900}\n');
  await sql(`CREATE SOURCE clicks FROM KAFKA (topic = 'clicks');
    CREATE MATERIALIZED VIEW visits AS SELECT page, count(*) FROM clicks GROUP BY page;
    CREATE MATERIALIZED VIEW rates AS SELECT page, sum(1000 / ms) FROM clicks GROUP BY page;
    CREATE TABLE public.yesterday AS SELECT * FROM visits;
    CREATE SINK speeds FROM (SELECT 1000 / ms AS speed FROM clicks) INTO KAFKA (topic = 'speeds');
    CREATE SINK report FROM rates INTO JDBC (url = 'sqlite:${scratch}/report.db');`);
  await mainstem(["consume", "clicks", "-g", "billing", "-n", "1", "-b", dev.kafka]);
});
// The page of the failing view queries it.
afterEach(() => ui.assertQuiet(/status of 400.*query-stream/));
after(() => Promise.all([ui?.close(), dev?.stop()]));

onEachScreen("the flow comes first, and its findings are folded", async () => {
  await ui.visit("flow");
  const alarm = page.getByRole("button", { name: "4 problems" });
  await alarm.waitFor();
  // A group appears last, with the first sample of its offsets.
  await page.locator(".node.group").waitFor();
  assert.ok((await page.locator(".flow").boundingBox()).y < HEIGHT / 3);
  assert.equal(await page.locator(".health .callout:visible").count(), 0);

  const boxes = await page
    .locator(".node")
    .evaluateAll((nodes) =>
      nodes.map((it) => `${it.children[0].innerText} ${it.children[1].innerText}`),
    );
  assert.deepEqual(boxes.sort(), [
    "Consumer group billing",
    "Materialized view rates",
    "Materialized view visits",
    "Sink report",
    "Sink speeds",
    "Source clicks",
    "Table yesterday",
    "Topic speeds",
  ]);
  const cutKinds = await page
    .locator(".node .kind")
    .evaluateAll((kinds) => kinds.filter((it) => it.scrollWidth > it.clientWidth).length);
  assert.equal(cutKinds, 0);
  await ui.look("first-flow");

  await ui.enter(alarm);
  assert.ok((await page.locator(".health .callout").first().boundingBox()).y < HEIGHT);
  await ui.seen("Sink public.report has stopped the table");
  assert.doesNotMatch(await page.locator(".health").innerText(), /report-sink|SELECT|SHOW/);
  await ui.assertUsable();
  await ui.look("first-findings");

  await ui.follow("Show the rejected rows");
  await page.getByRole("row", { name: /division by zero.*home/ }).waitFor();
});

onEachScreen("the warning of a view has its reason, on every tab", async () => {
  for (const path of ["relations/views/rates", "relations/views/rates?tab=columns"]) {
    await ui.visit(path);
    await ui.seen(/Division by zero/, finding("has 1 row for which its query fails"));
    assert.doesNotMatch(await finding("has 1 row").innerText(), /SELECT/);
  }
  await ui.look("first-view");
});

onEachScreen(
  "the catalogue lists each thing under its kind, with its true state",
  async (width) => {
    await ui.visit("sql");
    const catalogue = page.locator("#catalogue");
    if (width === 360) await catalogue.getByText("Catalogue", { exact: true }).click();
    await ui.seen("DEGRADED", catalogue);

    const section = (title) =>
      catalogue.locator("section", {
        has: page.getByRole("heading", { name: new RegExp(`^${title}`) }),
      });
    for (const [title, expected] of [
      ["Tables", ["yesterday JSON"]],
      ["Materialized views", ["rates FAILING ROWS", "visits RUNNING"]],
      ["Sinks", ["report DEGRADED", "speeds RUNNING"]],
      ["Connectors", []],
    ]) {
      const entries = await section(title).locator("summary").allInnerTexts();
      assert.deepEqual(
        entries.map((it) => it.replace(/\s+/, " ")),
        expected,
        title,
      );
    }

    await section("Tables").getByText("yesterday").click();
    await section("Tables").getByRole("rowheader", { name: "page" }).waitFor();
    await section("Sinks").getByText("speeds").click();
    await ui.seen("SHOW SINK speeds;", catalogue);
    await ui.look("first-catalogue");
    await ui.press("Query this topic");
    await page.getByRole("columnheader", { name: /speed/ }).waitFor();
  },
);

test("the note about an unreadable record leads to its reason", async () => {
  await produce("oops\n");
  await sql("ALTER SOURCE clicks SKIP BAD RECORDS; FLUSH visits;");
  await ui.visit("relations/views/visits");
  await ui.follow("Show the rejected rows", finding("has 1 record that it could not read"));
  await page.getByRole("row", { name: /no JSON.*oops/ }).waitFor();
  await ui.look("first-unreadable");
});

test("the overview counts the groups that their page lists", async () => {
  const counts = [];
  for (const path of ["groups", ""]) {
    await ui.visit(path);
    const number = page.locator("main dl > div", { hasText: /^Groups\d+$/ });
    counts.push(await number.textContent());
  }
  assert.equal(counts[1], counts[0]);
});
