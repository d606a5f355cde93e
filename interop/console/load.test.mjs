// From a dropped file to a live chart in a real Chromium, on a desktop and on a phone.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, startDev } from "./platform.mjs";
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
const drawn = (point) => page.locator(`figure[aria-label*="${point}"] :is(rect, circle, strong)`).first().waitFor();
/** @param {string} query @param {string} chart */
const follow = (query, chart) => ui.visit(`sql?${new URLSearchParams({ query, chart })}`);

/** @param {string} name @param {string} text */
async function drop(name, text) {
  const dataTransfer = await page.evaluateHandle(
    ([name, text]) => {
      const transfer = new DataTransfer();
      transfer.items.add(new File([text], name));
      return transfer;
    },
    [name, text],
  );
  await page.dispatchEvent("h1", "drop", { dataTransfer });
}

/** @param {string} format */
async function downloaded(format) {
  const [download] = await Promise.all([page.waitForEvent("download"), ui.press(format)]);
  return readFileSync(await download.path(), "utf8");
}

for (const width of [1360, 360]) {
  test(`a dropped file becomes a live chart at ${width} pixels`, async () => {
    await page.setViewportSize({ width, height: 900 });
    await ui.visit("topics");
    await drop(`Sales ${width}.csv`, SALES);
    await ui.press("day first");
    await ui.seen(/line 4: the row has 1 columns/);
    await ui.look("load-plan");
    await ui.confirm("Load");

    await drawn("East · total: 1299.99");
    const [east, west] = await page.$$eval("figure rect", (bars) => bars.map((bar) => bar.getAttribute("height")));
    assert.equal((east / west).toFixed(3), (1299.99 / 805).toFixed(3));
    assert.equal(await downloaded("CSV"), '"region","total"\r\n"East",1299.99\r\n"West",805.00\r\n');
    assert.deepEqual(JSON.parse(await downloaded("JSON"))[1], { region: "West", total: 805 });

    await ui.press("Keep up to date");
    const statement = ui.dialog.getByLabel("Statement");
    await statement.fill((await statement.inputValue()).replace("kept_result", `kept_${width}`));
    await ui.look("load-keep");
    await ui.confirm("Create");
    await drawn("West · TOTAL: 805.00");
    await mainstem(["produce", `sales_${width}`, '{"Region":"West","Amount":0.25}', "-b", dev.kafka]);
    await drawn("West · TOTAL: 805.25");
    await ui.look("load-bars");

    await page.locator("select[name=kind]").selectOption("figure");
    await ui.press("Copy link");
    await page.reload();
    await ui.seen("1,299.99");
    await ui.look("load-figures");
  });
}

test("a result says what it leaves out, and which dialect answers", async () => {
  await mainstem(["produce", "sales_360", "oops", "-b", dev.kafka]);
  await follow("SELECT sold, region, amount FROM sales_360 OFFSET 0;", "line");
  await drawn("2026-02-03 · East: 99.49");
  for (const text of [/skipped 1 record/, /PostgreSQL's dialect answers/, /Rows left out: 1/]) await ui.seen(text);
  await ui.look("load-lines");

  await page.getByLabel("Dialect").selectOption("ksql");
  await ui.visit("sql");
  assert.equal(await page.getByLabel("Dialect").inputValue(), "ksql");
});

test("a link changes nothing", async () => {
  await Promise.all([page.waitForResponse(/console\/check/), follow("DROP MATERIALIZED VIEW kept_360;", "bars")]);
  await page.locator('.answers[aria-busy="false"]').waitFor();
  await new Client(dev.console).send("POST", "sql/ksql", { ksql: "DESCRIBE kept_360;" });
});

test("the websocket passes warnings on", async () => {
  const request = JSON.stringify({ ksql: "SELECT amount FROM sales_360;" });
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
  test("the form for a database takes a URL, and leaves out a table that would block it", async (context) => {
    const database = await startPostgres(`CREATE TABLE invoices (id serial PRIMARY KEY);
      INSERT INTO invoices DEFAULT VALUES; CREATE TABLE schema_migrations (version text)`);
    context.after(database.stop);

    await ui.visit("connectors");
    await page.getByText(/Create connector|New connector/).first().click();
    await page.getByText(/^JdbcSource/).first().click();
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
    await eventually("the table is a topic", async () => /invoices/.test(await mainstem(["topic", "list", "-b", dev.kafka])));
  });
}
