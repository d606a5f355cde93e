// The page for SQL in a real Chromium, as people use it: with keys, and by what they see.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { after, before, test } from "node:test";
import { SOON, Server, axe, browser } from "./server.mjs";

/** A folder for pictures of the page. */
const { SCREENSHOTS } = process.env;
const server = new Server();
let chromium;
let page;
/** Origins that the browser has asked, and what its console says. */
const origins = new Set();
const complaints = [];

before(async () => {
  [chromium] = await Promise.all([browser(), server.start()]);
  await server.ksql(`
    CREATE STREAM orders (id BIGINT KEY, item STRING) WITH (kafka_topic='orders', partitions=1, value_format='JSON');
    CREATE STREAM many (number BIGINT) WITH (kafka_topic='many', partitions=1, value_format='JSON');`);
  page = await open({ viewport: { width: 1280, height: 800 } });
});

after(async () => {
  await chromium?.close();
  await server.stop("SIGKILL");
});

async function open(options) {
  const context = await chromium.newContext(options);
  context.setDefaultTimeout(SOON);
  const page = await context.newPage();
  page.on("request", (request) => origins.add(new URL(request.url()).origin));
  page.on("pageerror", (error) => complaints.push(error.stack));
  page.on(
    "console",
    (message) => /Security|Trusted/.test(message.text()) && complaints.push(message.text()),
  );
  page.on("dialog", (dialog) => complaints.push(`a dialog: ${dialog.message()}`));
  await page.goto(server.address);
  return page;
}

const editor = () => page.getByRole("textbox", { name: "SQL statements" });
const answers = () => page.getByRole("region", { name: "Answers" });
const catalogue = () => page.getByRole("region", { name: "Catalogue" });
const seen = (text) => answers().getByText(text, { exact: true }).first().waitFor();

/** Writes statements into the empty editor, and runs the last. */
async function run(sql) {
  await editor().fill(sql);
  await page.keyboard.press("Control+End");
  await page.keyboard.press("Control+Enter");
}

test("rows appear as they arrive, until Escape", async () => {
  await run("-- what comes\nSELECT * FROM orders EMIT CHANGES");
  await seen("Running.");
  await server.ksql("INSERT INTO orders VALUES (9007199254740993, 'tea');");
  await seen("9007199254740993");
  await server.ksql("INSERT INTO orders VALUES (2, 'coffee');");
  await seen("coffee");
  await page.keyboard.press("Escape");
  await seen("Stopped.");
});

test("text of records stays text", async () => {
  const hostile = `<img src="x" onerror="alert(1)"><b>bold</b>`;
  await server.ksql(`INSERT INTO orders VALUES (3, '${hostile}');`);
  await run("SELECT * FROM orders WHERE id = 3;");
  await seen(hostile);
  await answers().getByText(hostile, { exact: true }).first().click();
  const row = page.getByRole("dialog", { name: "Row" });
  await row.getByText(hostile, { exact: true }).waitFor();
  await row.getByRole("button", { name: "Close" }).press("Enter");
  assert.equal(await page.locator("main img, main b").count(), 0);
});

test("a pull query of PostgreSQL's dialect has rows, or its own error", async () => {
  await run("SELECT string_agg(item, ' or ' ORDER BY item) FROM orders WHERE id NOT IN (SELECT 3)");
  await seen("coffee or tea");
  await run("VALUES (itme)");
  await page.getByRole("alert").getByText('column "itme" does not exist').waitFor();
});

test("a mistake is marked at its place, with advice", async () => {
  await run("LIST STREAMS;\nSELECT *\n  FROM ordesr EMIT CHANGES;");
  await page.getByRole("alert").getByText("Did you mean ORDERS?").waitFor();
  const marked = await page.evaluate(() => {
    const [{ startContainer, startOffset, endOffset }] = CSS.highlights.get("mistake");
    return startContainer.data.slice(startOffset, endOffset);
  });
  assert.equal(marked, "ordesr");
  assert.equal(
    await editor().evaluate((field) =>
      field.value.slice(field.selectionStart, field.selectionStart + 6),
    ),
    "ordesr",
  );
});

test("words are completed from the catalogue", async () => {
  await editor().fill("");
  await editor().pressSequentially("SELECT * FROM ord");
  await page.getByRole("option", { name: "ORDERS" }).waitFor();
  await page.keyboard.press("Tab");
  await editor().pressSequentially(" WHERE it");
  await page.getByRole("option", { name: "ITEM" }).waitFor();
  await page.keyboard.press("Tab");
  assert.equal(await editor().inputValue(), "SELECT * FROM ORDERS WHERE ITEM");
});

test("the catalogue describes a stream, and offers a statement", async () => {
  await run("CREATE STREAM copied AS SELECT * FROM orders;");
  // Its topic has the same name, and can appear first.
  const streams = catalogue().locator("section", {
    has: page.getByRole("heading", { name: /^Streams/ }),
  });
  const copied = streams.locator("summary", { hasText: "COPIED" });
  await copied.press("Enter");
  await catalogue().getByRole("rowheader", { name: "ITEM" }).waitFor();
  await catalogue()
    .getByRole("button", { name: "SELECT * FROM COPIED EMIT CHANGES;" })
    .press("Enter");
  assert.match(await editor().inputValue(), /\n\nSELECT \* FROM COPIED EMIT CHANGES;$/);
  await catalogue().getByText("RUNNING").waitFor();
});

test("settings last as long as the page", async () => {
  await run("SET 'auto.offset.reset'='earliest';");
  await seen("Done");
  assert.equal(await page.getByLabel("Queries read").inputValue(), "earliest");
  await run("SELECT item FROM orders EMIT CHANGES LIMIT 1;");
  await seen("tea");
  await seen("Complete.");
});

test("many rows do not freeze the page", async () => {
  await run("SELECT * FROM many EMIT CHANGES;");
  await seen("Running.");
  const produced = server.produce(
    "many",
    Array.from({ length: 30_000 }, (_, number) => `{"number":${number}}`),
  );
  await answers().getByText("a second").waitFor();
  // It still takes what is typed while rows come.
  await editor().pressSequentially(" -- typed");
  assert.match(await editor().inputValue(), /typed$/);
  await produced;
  await seen("29999");
  assert.ok((await answers().getByRole("row").count()) < 100);
  await answers().getByText("30,000 rows").waitFor();
  await answers().getByRole("grid").press("Home");
  await seen("0");
  await page.keyboard.press("Escape");
  await seen("Stopped.");
});

test("what was typed and what ran survive a reload", async () => {
  await run("LIST TOPICS;");
  await seen("LIST TOPICS;");
  await editor().fill("-- a draft");
  await page.reload();
  assert.equal(await editor().inputValue(), "-- a draft");
  await page.getByRole("button", { name: "History" }).press("Enter");
  await page
    .getByRole("dialog")
    .getByRole("button", { name: "LIST TOPICS;", exact: true })
    .press("Enter");
  // The statement is written when the dialog goes, a moment after it has lost its role.
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.equal(await editor().inputValue(), "-- a draft\n\nLIST TOPICS;");
});

test("a reload takes only the secrets out of the editor", async () => {
  const text = (password) => `CREATE VIEW p AS SELECT * FROM posts WHERE is_private = false;
UPDATE usage SET tokens = 0;
CREATE SINK s FROM p INTO JDBC (user = 'ada', password = '${password}');`;
  await editor().fill(text("hunter2"));
  await page.reload();
  assert.equal(await editor().inputValue(), text("[hidden]"));
});

/** Returns the name and the lines of the result's CSV file. */
async function downloadCsv() {
  const button = answers().getByRole("button", { name: "CSV" });
  const [download] = await Promise.all([page.waitForEvent("download"), button.click()]);
  const text = readFileSync(await download.path(), "utf8");
  return { name: download.suggestedFilename(), lines: text.trimEnd().split("\r\n") };
}

test("a download has every row, also beyond those of the page", async () => {
  const total = 250_000;
  await run(`SELECT n FROM generate_series(1, ${total}) AS n;`);
  await answers().getByText("These are only the first rows.").waitFor();
  await seen("100,000 rows");

  const { name, lines } = await downloadCsv();
  assert.equal(name, "result.csv");
  assert.equal(lines.length, 1 + total);
  assert.ok(lines.slice(1).every((line, index) => line === `${index + 1}`));
});

test("a download has time zones, and explains its apostrophes", async () => {
  await run("SELECT '2027-01-01 10:00+02'::timestamptz AS sent, '+41 79' AS phone;");
  await seen("+41 79");
  const { lines } = await downloadCsv();
  assert.equal(lines[1], `"2027-01-01 08:00:00+00","'+41 79"`);
  await answers().getByText("gets an apostrophe").waitFor();
});

test("a result without its end is read again", async () => {
  const cutShort = async (route) => {
    const whole = await (await route.fetch()).text();
    await route.fulfill({ body: whole.slice(0, whole.indexOf("[703]")) });
  };
  await page.route(/query-stream/, cutShort, { times: 1 });
  await run("SELECT generate_series(701, 703);");
  await seen("703");
  await seen("Complete.");
});

test("the download of a failed query is named incomplete", async () => {
  await run("SELECT 6 / (3 - n) FROM generate_series(1, 5) n;");
  await answers().getByText("division by zero").waitFor();
  const button = answers().getByRole("button", { name: "CSV" });
  const [download] = await Promise.all([page.waitForEvent("download"), button.click()]);
  assert.equal(download.suggestedFilename(), "result-incomplete.csv");
});

for (const signal of ["SIGKILL", "SIGTERM"]) {
  test(`a query continues when its server returns after ${signal}`, async () => {
    await run("SELECT * FROM orders EMIT CHANGES;");
    await seen("Running.");
    await server.stop(signal);
    await page.getByText("The server does not answer.", { exact: false }).waitFor();
    await answers().getByText("The server is away.", { exact: false }).waitFor();
    await server.start();
    await page.getByText("Connected").waitFor();
    await answers().getByText("Running.", { exact: false }).waitFor();
    await server.ksql(`INSERT INTO orders VALUES (4, 'after ${signal}');`);
    await seen(`after ${signal}`);
    await page.keyboard.press("Escape");
  });
}

for (const [width, colorScheme] of [
  [1360, "light"],
  [1280, "dark"],
  [360, "dark"],
  [320, "light"],
]) {
  test(`everybody can use it at ${width} pixels in ${colorScheme}`, async () => {
    const shown = page;
    page = await open({ viewport: { width, height: 800 }, colorScheme, bypassCSP: true });
    await run("SELECT * FROM orders;");
    await seen("Complete.");
    if (SCREENSHOTS)
      await page.screenshot({ path: `${SCREENSHOTS}/sql-${width}.png`, fullPage: true });
    assert.ok((await editor().boundingBox()).y < 200, "the editor comes first");
    await page.evaluate(axe);
    const { violations } = await page.evaluate(() => globalThis.axe.run());
    assert.deepEqual(
      violations.map(({ help, nodes }) => [help, nodes[0].html]),
      [],
    );
    const [needed, given] = await page.evaluate(() => [
      document.documentElement.scrollWidth,
      innerWidth,
    ]);
    assert.ok(needed <= given, `the page is ${needed} pixels wide`);
    await page.context().close();
    page = shown;
  });
}

for (const width of [1360, 360]) {
  test(`a topic is queried with one click, and summed as it grows, at ${width} pixels`, async () => {
    const [shown, topic] = [page, `till-${width}`];
    await server.produce(topic, ['{"item":"tea","price":1.25}', '{"item":"tea","price":2}']);
    page = await open({ viewport: { width, height: 800 } });
    if (width === 360) await catalogue().getByText("Catalogue", { exact: true }).click();
    await catalogue().getByText(topic, { exact: true }).click();
    await catalogue().getByRole("button", { name: "Query this topic" }).click();
    await seen("1.25");
    if (SCREENSHOTS) await page.screenshot({ path: `${SCREENSHOTS}/topic-${width}.png` });
    const { y } = await answers().boundingBox();
    assert.ok(y > 0 && y < 700, `the rows begin at ${y}, out of sight`);
    await run(`SELECT item, SUM(price) FROM \`${topic}\` GROUP BY item EMIT CHANGES;`);
    await seen("3.25");
    await server.produce(topic, ['{"item":"tea","price":0.5}']);
    await seen("3.75");
    await page.context().close();
    page = shown;
  });
}

test("pages of other sites cannot use the server", async () => {
  const site = createServer((_, response) => response.end()).listen(0, "127.0.0.1");
  await once(site, "listening");
  const other = await chromium.newPage();
  await other.goto(`http://127.0.0.1:${site.address().port}`);
  // Without a type, browsers send this to any site without asking it first.
  await other.evaluate(async (address) => {
    const body = new Blob([JSON.stringify({ ksql: "DROP STREAM many;" })]);
    await fetch(`${address}/ksql`, { method: "POST", mode: "no-cors", body });
  }, server.address);
  site.close();
  const [{ streams }] = await server.ksql("LIST STREAMS;");
  assert.ok(streams.some(({ name }) => name === "MANY"));
});

test("the browser has asked nobody but the server, and has nothing to complain of", () => {
  assert.deepEqual([...origins], [server.address]);
  assert.deepEqual(complaints, []);
});
