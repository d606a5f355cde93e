// Files, views, sinks and the demo: what the pages show is compared with the files and with other clients.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, startDev } from "./platform.mjs";

let dev, ui, page, api;

before(async () => {
  dev = await startDev();
  api = new Client(dev.console);
  ({ page } = ui = await openBrowser(dev.console));
});
afterEach(() => ui.assertQuiet(/^a request to blob:/));
after(() => Promise.all([ui?.close(), dev?.stop()]));

const sql = (statements) => mainstem(["sql", "--url", dev.sql, "-e", statements]);
const kafka = (words, input) => mainstem([...words, "-b", dev.kafka], input);
/** Returns the number that the command line prints for a query. */
const number = async (query) => Number(/(\d+)\s*$/.exec(await sql(query))[1]);
const editor = () => page.getByRole("textbox", { name: "SQL statements" });
const csv = (header, rows) => [header, ...rows, ""].join("\n");

/** Waits until the chart has just these values, in this order. */
function drawn(measure, values) {
  const points = Object.entries(values).map(([label, value]) => `${label} · ${measure}: ${value}`);
  return page.locator(`figure[aria-label="${points.join(", ")}"]`).waitFor();
}

async function load(name, content, choice) {
  await ui.drop(name, content);
  if (choice) await ui.dialog.getByLabel("Replace or add").selectOption({ label: choice });
  await ui.confirm("Load");
}

async function run(statement) {
  await editor().fill(statement);
  await editor().press("Control+Enter");
}

test("the demo is removed whole or not at all, and a topic of its name stays", async () => {
  await ui.visit("");
  await ui.press("Run a demo pipeline");
  await page.getByRole("link", { name: /^Sink demo.report/ }).waitFor();
  const database = `${dev.data_dir}/demo.db`;
  await eventually("the sink has written", () => existsSync(database));
  await sql("CREATE VIEW big_spenders AS SELECT * FROM demo.spending WHERE amount > 100");
  const names = async () => (await api.get("sql/relations")).relations.map(({ name }) => name);
  const earlier = await names();

  await ui.visit("");
  await ui.press("Remove the demo");
  await ui.press("Remove the demo", ui.dialog);
  await ui.seen(/Nothing was removed.*: big_spenders\./, ui.dialog);
  assert.deepEqual(await names(), earlier);

  await sql("DROP VIEW big_spenders");
  await ui.confirm("Remove the demo");
  assert.deepEqual(await names(), []);
  assert.ok(!existsSync(database));
  await eventually("its topics are gone", async () => !/demo/.test(await kafka(["topic", "list"])));

  await kafka(["topic", "create", "demo_orders"]);
  await Promise.all([page.waitForResponse(/connectors\?expand=info/), ui.visit("")]);
  await ui.seen("Busiest topics");
  assert.ok(!(await page.getByRole("button", { name: "Remove the demo" }).isVisible()));
  ui.assertQuiet(/status of 404/);
});

test("the first chart of a file has its sums, and every category", async () => {
  await ui.visit("topics");
  await load("january.csv", csv("shop,amount", ["Bern,40", "Bern,25", "Lyon,300"]));
  await drawn("sum_amount", { Lyon: 300, Bern: 40 + 25 });
  await page.getByPlaceholder("sum_amount by shop", { exact: true }).waitFor();

  const counts = Array.from({ length: 30 }, (_, index) => 30 - index);
  const rows = counts.map((count) => `item ${count},1.5,${count},${count * 3}`);
  await load("products.csv", csv("product,unit_price,quantity,revenue", rows));
  const each = (factor) => Object.fromEntries(counts.map((it) => [`item ${it}`, it * factor]));
  await drawn("sum_revenue", each(3));
  await page.locator("select[name=y]").selectOption({ label: "sum_quantity" });
  await drawn("sum_quantity", each(1));
});

test("a correction under another name replaces its file, and the live chart follows", async () => {
  const sales = (...rows) => csv("region,units,revenue", rows);
  await ui.visit("topics");
  await load("Sales 2026.csv", sales("East,2,500", "East,3,100", "West,40,70"));
  await page.locator("select[name=y]").selectOption({ label: "sum_units" });
  await page.getByLabel("Title").fill("Units sold");
  await ui.press("Keep up to date");
  await ui.confirm("Create");
  await ui.seen("2 rows · live");
  await drawn("sum_units", { East: 2 + 3, West: 40 });

  const corrected = sales("East,2,500", "East,3,100", "West,4,70");
  await ui.drop("Sales 2026 (1).csv", corrected);
  await ui.seen("This file has the same columns as sales_2026.");
  await ui.look("load-destination");
  await ui.dialog
    .getByLabel("Replace or add")
    .selectOption({ label: "Replace the 3 rows of Sales 2026.csv in sales_2026" });
  await ui.confirm("Load");
  await drawn("sum_units", { East: 5, West: 4 });
  assert.equal(await number("SELECT count(*) FROM sales_2026"), 3);

  await load("Sales 2027.csv", sales("West,6,1"), "Add its rows to sales_2026");
  await drawn("sum_units", { East: 5, West: 4 + 6 });
  const text = await editor().inputValue();
  await page.reload();
  await drawn("sum_units", { East: 5, West: 10 });
  await page.getByRole("heading", { name: "Units sold", exact: true }).waitFor();
  assert.equal(await editor().inputValue(), text);
});

test("a view and a sink of a source's query get all its rows", async () => {
  const sizes = Array.from({ length: 300 }, (_, size) => size);
  const wanted = sizes.filter((size) => size >= 59);
  await kafka(["topic", "create", "parcels"]);
  await kafka(["produce", "parcels"], sizes.map((size) => `{"grams":${size}}\n`).join(""));
  await sql("CREATE SOURCE parcels (grams int) FROM KAFKA (topic = 'parcels')");

  await ui.visit("relations/sources/parcels");
  await ui.follow("Query");
  await ui.seen("300 rows");
  const offered = (await editor().inputValue()).split("\n").at(-1);
  await run(offered.replace("parcels", "parcels WHERE grams >= 59"));
  await ui.seen(`${wanted.length} rows`);

  await ui.press("Send to a topic");
  await ui.confirm("Create");
  await ui.seen(/Created the sink parcels_out/);
  const sent = await kafka([
    "consume",
    "parcels_out",
    "-n",
    `${wanted.length}`,
    "-f",
    "%v{json}\\n",
  ]);
  const grams = Array.from(sent.matchAll(/"grams":(\d+)/g), ([, size]) => Number(size));
  assert.deepEqual(
    grams.sort((one, other) => one - other),
    wanted,
  );

  await ui.press("Keep up to date");
  await ui.confirm("Create");
  await ui.seen(`${wanted.length} rows · live`);
  assert.equal(await number("SELECT count(*) FROM parcels_result"), wanted.length);

  await ui.visit("relations/sources/parcels");
  await ui.press("Drop");
  await ui.type("parcels");
  await ui.press("Drop source", ui.dialog);
  await ui.seen(/depends on it. Drop that first/, ui.dialog);
  ui.assertQuiet(/status of 400/);
});

test("the rows of a file without a key are sent to a topic, also equal ones", async () => {
  await ui.visit("topics");
  await load("tolls.csv", csv("bridge,fee", ["North,4", "North,4", "South,", "South,9"]));
  await drawn("sum_fee", { South: 9, North: 4 + 4 });
  await run("SELECT bridge, fee FROM tolls;");
  await ui.seen("4 rows");
  await ui.press("Send to a topic");
  await ui.press("Create", ui.dialog);
  await ui.seen("these rows can change and have no key", ui.dialog);
  await ui.look("send-without-key");
  await ui.confirm("Create");

  const sent = await kafka(["consume", "tolls_out", "-n", "4", "-f", "%v{json}\\n"]);
  const rows = sent
    .trim()
    .split("\n")
    .map((line) => Object.values(JSON.parse(line)).join());
  assert.deepEqual(rows.sort(), ["North,4,1", "North,4,2", "South,,1", "South,9,1"]);
  ui.assertQuiet(/status of 400/);
});

test("Cancel stops a load, which writes nothing", async () => {
  const rows = Array.from({ length: 60_000 }, (_, index) => `gate ${index % 7},${index}`);
  await ui.visit("topics");
  await ui.drop("passages.csv", csv("gate,seconds", rows));
  await ui.seen(/passages gets 2 columns/);

  const loading = page.waitForResponse(/uploads\/.*\/load/);
  // The page presses both buttons, because a round trip to this process may outlast the load.
  await ui.dialog.evaluate((dialog) => {
    const buttons = [...dialog.querySelectorAll("button")];
    const press = (name) => buttons.find((button) => button.textContent === name).click();
    press("Load");
    setTimeout(() => press("Cancel"), 100);
  });
  await loading;
  await ui.seen("The load was cancelled, and nothing was written.");
  assert.doesNotMatch(JSON.stringify(await api.get("sql/relations")), /passages/);
  ui.assertQuiet(/status of 40[04].*uploads/);
});

test("a statement shows that it runs, and writes nothing when it is stopped", async () => {
  await sql("CREATE TABLE slow (n int)");
  await ui.visit("sql");
  await run("SELECT 1;");
  await ui.seen("Complete.");
  await run("INSERT INTO slow SELECT 1 FROM pg_sleep(6);");
  await ui.seen("Running.");
  assert.equal(await page.getByText("Complete.").count(), 0);

  await page.keyboard.press("Escape");
  await ui.seen(/^Stopped. Nothing was written/);
  await sql("SELECT pg_sleep(6.5)");
  assert.equal(await number("SELECT count(*) FROM slow"), 0);
  ui.assertQuiet(/ERR_ABORTED/);
});

test("a workbook and a Parquet file become charts", async () => {
  const script = `import io, sys, zipfile
NS = "http://schemas.openxmlformats.org/"
REL = NS + "officeDocument/2006/relationships"
def cell(v):
    return f'<c t="inlineStr"><is><t>{v}</t></is></c>' if isinstance(v, str) else f"<c><v>{v}</v></c>"
def links(kind, target):
    return f'<Relationships xmlns="{NS}package/2006/relationships"><Relationship Id="r1" Type="{REL}/{kind}" Target="{target}"/></Relationships>'
rows = "".join("<row>" + "".join(map(cell, it)) + "</row>" for it in [("team", "hours"), ("Red", 1.5), ("Blue", 9), ("Red", 2.25)])
file = io.BytesIO()
with zipfile.ZipFile(file, "w") as book:
    book.writestr("[Content_Types].xml", f'<Types xmlns="{NS}package/2006/content-types"/>')
    book.writestr("_rels/.rels", links("officeDocument", "xl/workbook.xml"))
    book.writestr("xl/_rels/workbook.xml.rels", links("worksheet", "worksheets/sheet1.xml"))
    book.writestr("xl/workbook.xml", f'<workbook xmlns="{NS}spreadsheetml/2006/main" xmlns:r="{REL}"><sheets><sheet name="Hours" sheetId="1" r:id="r1"/></sheets></workbook>')
    book.writestr("xl/worksheets/sheet1.xml", f'<worksheet xmlns="{NS}spreadsheetml/2006/main"><sheetData>{rows}</sheetData></worksheet>')
sys.stdout.buffer.write(file.getvalue())`;
  await ui.visit("topics");
  await load("hours.xlsx", execFileSync("python3", ["-c", script]));
  await drawn("sum_hours", { Blue: 9, Red: 1.5 + 2.25 });

  // PyArrow has written its rows: Graz 7, Graz 5 and Linz 30.
  await load("visits.parquet", readFileSync(new URL("visits.parquet", import.meta.url)));
  await drawn("sum_visitors", { Linz: 30, Graz: 7 + 5 });
});
