// What the pages for topics, groups and schemas show and do, compared with what kcat reads.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, mainstem, scratch, startDev } from "./platform.mjs";

const DAY = 86_400_000;
let dev, api, ui, page, dialog, visit, seen, press, follow, confirm, figure;

before(async () => {
  dev = await startDev();
  api = new Client(dev.console);
  ui = await openBrowser(dev.console, { locale: "en-US", viewport: { width: 1280, height: 900 } });
  ({ page, dialog, visit, seen, press, follow, confirm, figure } = ui);
});
afterEach(() => ui.assertQuiet(/status of (40[049]|503)/));
after(() => Promise.all([ui?.close(), dev?.stop()]));

const run = (line) => mainstem([...line.split(" "), "-b", dev.kafka]);
const kcat = (words, input) =>
  execFileSync("kcat", ["-q", "-b", dev.kafka, ...words], { input, encoding: "utf8" });
const write = (topic, values, partition = 0) =>
  kcat(["-P", "-t", topic, "-p", String(partition)], `${values.join("\n")}\n`);
const read = (topic, format = "%s") =>
  kcat(["-C", "-e", "-t", topic, "-f", `${format}\n`])
    .split("\n")
    .filter(Boolean);
const rows = () => page.locator("tr.record");

/** Waits until the list has exactly these values, which begin with `v-`. */
function listed(expected) {
  return eventually(`the list has ${expected}`, async () => {
    const shown = (await rows().allInnerTexts()).map((text) => /v-\w+/.exec(text)[0]);
    assert.deepEqual(shown, expected);
    return true;
  });
}

test("a lag and a reset cover the partitions without a commit", async () => {
  await run("topic create bills --partitions 3");
  for (const [partition, length] of [5, 7, 9].entries())
    write("bills", Array(length).fill("bill"), partition);
  await run("group reset billing --topic bills:0 --to-offset 2 --execute");
  const unread = read("bills", "%p %o").filter((place) => !/^0 [01]$/.test(place)).length;

  await visit("groups/billing");
  await figure("Lag", unread);
  await seen("all records of 2 partitions without a commit");
  await ui.look("uncommitted");
  await page.setViewportSize({ width: 360, height: 900 });
  for (const name of ["Committed", "Lag"]) {
    const { x, width } = await page.getByRole("columnheader", { name }).boundingBox();
    assert.ok(x + width <= 360, `a phone shows the column ${name}`);
  }
  await page.setViewportSize({ width: 1280, height: 900 });
  await visit("groups");
  await figure("Total lag", unread);
  await figure("Groups", 1);
  const metric = `kafka_consumergroup_lag_sum{consumergroup="billing",topic="bills"} ${unread}\n`;
  await eventually("the metric has the lag", async () =>
    (await (await fetch(`http://${dev.admin}/metrics`)).text()).includes(metric),
  );

  await follow("billing");
  await figure("Lag", unread);
  await press("Reset offsets");
  await dialog.getByLabel("Move to").selectOption("latest");
  await seen("Skips 3", dialog);
  await confirm("Reset offsets");
  await figure("Catches up", "Caught up");
  const committed = JSON.parse(await run("group offsets billing -o json"));
  assert.deepEqual(
    committed.map(({ offset }) => offset),
    [5, 7, 9],
  );

  const pace = await eventually("the reset is sampled", async () => {
    const { pace } = await api.get("api/group?id=billing");
    return pace.lag === 0 && pace;
  });
  assert.equal(pace.rate, 0);
});

test("a group is not caught up while records with a future timestamp wait", async () => {
  await run("topic create ahead");
  const record = {
    timestamp: String(Date.now() + 30 * 60_000),
    value: { format: "text", text: "soon" },
  };
  await api.send("POST", "api/topics/ahead/records", record);
  await run("group reset early --topic ahead --to-earliest --execute");
  await visit("groups/early");
  await figure("Lag", read("ahead").length);
  await figure("Catches up", "Not reading");
});

test("filtered records are newest first across partitions, and count once", async () => {
  await run("topic create days --partitions 2");
  const now = Date.now();
  for (const [partition, length, step, start] of [
    [0, 3000, 50, now - 10_000],
    [1, 1000, 10, now - DAY],
  ]) {
    const records = Array.from({ length }, (_, n) => ({
      partition,
      timestamp: String(start + n),
      value: { format: "text", text: n % step === 0 ? `v-${partition}x${n}` : "other" },
    }));
    assert.deepEqual((await api.send("POST", "api/topics/days/import", records)).failed, []);
  }
  const all = read("days", "%T %s").map((line) => line.split(" "));
  const matches = all
    .toSorted(([a], [b]) => b - a)
    .map(([, value]) => value)
    .filter((value) => value.startsWith("v-"));

  await visit("topics/days?text=v-&live=off");
  for (let length = 50; length < matches.length; length += 50) {
    await seen(new RegExp(`^${length} records ·`));
    await listed(matches.slice(0, length));
    await press("Load more");
  }
  await seen(`${matches.length} records · ${all.length.toLocaleString("en")} searched`);
  await listed(matches);

  const tabs = page.getByRole("navigation", { name: "Tabs" });
  await follow("Partitions", tabs);
  await follow("Records", tabs);
  await listed(matches.slice(0, 50));
});

test("the time of a reset is shown whole, and one that is too late is named", async () => {
  await run("topic create times");
  write("times", ["a", "b", "c"]);
  await run("group reset timed --topic times --to-earliest --execute");
  await visit("groups/timed");
  await figure("Lag", read("times").length);
  await press("Reset offsets");
  await dialog.getByLabel("Move to").selectOption("time");

  const time = dialog.getByLabel("Time", { exact: true });
  await time.fill("2099-01-08T21:15:30");
  await seen("No record is as late as 2099-01-08 21:15:30 in 1 of 1 partition", dialog);
  await seen(`Skips ${read("times").length}`, dialog);
  const [actual, needed] = await time.evaluate((control) => {
    const width = control.offsetWidth;
    control.style.width = "max-content";
    return [width, control.offsetWidth];
  });
  assert.ok(actual >= needed, `the field has ${actual} of ${needed} pixels`);
  await press("Cancel", dialog);
});

test("a dialog says when it is too late to cancel, and the result still comes", async () => {
  await run("topic create slow");
  await visit("topics/slow");
  await seen("No records");
  const { promise: released, resolve: release } = Promise.withResolvers();
  await page.route("**/api/topics/slow/records", (route) => released.then(() => route.continue()));

  await page.getByRole("button", { name: "Produce record" }).evaluate((button) => {
    button.click();
    button.click();
  });
  await dialog.getByLabel("Value", { exact: true }).fill("late");
  await press("Produce", dialog);
  await press("Close (too late to cancel)", dialog);
  await page.locator("dialog").waitFor({ state: "detached" });
  assert.deepEqual(read("slow"), []);

  release();
  await seen("The record was written to partition 0 at offset 0.");
  assert.deepEqual(read("slow"), ["late"]);
  await page.unrouteAll();
});

test("an open list follows its topic through an outage, deletions and a new creation", async () => {
  await run("topic create changing");
  write("changing", ["v-a", "v-b", "v-c"]);
  const isSearch = ({ pathname }) => pathname.endsWith("/changing/records");
  await page.route(isSearch, (route) => route.fulfill({ status: 503, body: "it is away" }));
  await visit("topics/changing");
  await seen("The list continues when the cluster is back.");
  await page.unrouteAll();
  await listed(read("changing").reverse());

  await api.send("POST", "api/topics/changing/empty", { 0: "2" });
  await listed(read("changing"));
  await visit("topics/changing?from=offset&at=1&partition=0&open=true");
  await seen("There is no record at offset 1");
  assert.equal(await page.getByRole("button", { name: "Copy link" }).count(), 0);

  await visit("topics/changing");
  await listed(["v-c"]);
  await api.send("DELETE", "api/topics/changing");
  await eventually("it is created again", () => run("topic create changing").then(() => true));
  write("changing", ["v-d", "v-e", "v-f", "v-g"]);
  await listed(read("changing").reverse());
});

test("a schema that adds no version is refused, and a first record has a template", async () => {
  const id = { name: "id", type: "long" };
  const note = { name: "note", type: ["null", "string"], default: null };
  const schema = (...fields) => JSON.stringify({ type: "record", name: "Typed", fields });
  await run("topic create typed");
  await visit("schemas");
  await press("Register schema");
  await dialog.getByLabel("Subject").fill("typed-value ");
  await dialog.getByLabel("Schema").fill(schema(id));
  await confirm("Register");
  await seen("1 of 1");
  await api.send("POST", "registry/subjects/typed-value/versions", { schema: schema(id, note) });

  await press("New version");
  await dialog.getByLabel("Schema").fill(schema(id));
  await press("Register", dialog);
  await seen("This schema is version 1 already", dialog);
  await press("Check compatibility", dialog);
  await seen("The schema is compatible.", dialog);
  assert.equal(await dialog.getByRole("alert").count(), 0);
  const versions = await fetch(`${dev.registry}/subjects/typed-value/versions`);
  assert.deepEqual(await versions.json(), [1, 2]);

  await visit("topics/typed");
  await seen("No records");
  await press("Produce record");
  const template = await dialog.getByLabel("Value", { exact: true }).inputValue();
  assert.deepEqual(JSON.parse(template), { id: 0, note: null });
  await confirm("Produce");
  // The id of the schema takes five bytes, and each field one.
  assert.deepEqual(read("typed", "%S"), ["7"]);
});

test("validation finds a topic's name, a missing folder and a transformation's part", async () => {
  const errorsOf = async (plugin, settings) => {
    const path = `connect/default/connector-plugins/${plugin}/config/validate`;
    const config = { name: "checked", "connector.class": plugin, ...settings };
    const { configs } = await api.send("PUT", path, config);
    return configs.flatMap(({ value }) => value.errors.map((it) => `${value.name}: ${it}`)).join();
  };
  const people = { "kafka.topic": "my people", quickstart: "users" };
  assert.match(await errorsOf("DatagenConnector", people), /^kafka.topic: `my people` is no topic/);
  const lost = { topics: "any", file: join(scratch, "missing", "out.txt") };
  assert.match(await errorsOf("FileStreamSink", lost), /^file: the worker has no folder/);

  await visit("connectors");
  await press("Create connector");
  await ui.enter(page.getByRole("link", { name: /^FileStreamSink/ }));
  await page.getByLabel("name (required)").fill("masking");
  await page.getByLabel("topics", { exact: true }).fill("any");
  const others = page.getByLabel("Other settings");
  await others.fill(
    "transforms=m\ntransforms.m.type=org.apache.kafka.connect.transforms.MaskField",
  );
  await press("Validate");
  await seen(/MaskField\$Value or .*MaskField\$Key/);
  assert.equal(await others.getAttribute("aria-invalid"), "true");
});

test("a topic is created, written and deleted with the keyboard alone", async () => {
  const focused = () => page.evaluate(() => document.activeElement.textContent);
  const choose = async (text) => {
    for (let presses = 0; (await focused()) !== text; presses++) {
      assert.ok(presses < 80, `Tab does not reach ${text}`);
      await page.keyboard.press("Tab");
    }
    await page.keyboard.press("Enter");
  };
  const closed = () => page.locator("dialog").waitFor({ state: "detached" });

  await visit("topics");
  await page.locator(".figures, .card").filter({ visible: true }).first().waitFor();
  await choose("Create topic");
  await ui.type("keys\t\t\tFor 1 day\tretention.ms=5");
  await choose("Create topic");
  await seen("both set", dialog);
  await page.keyboard.press("Escape");
  await closed();
  assert.equal(await focused(), "Create topic");

  await page.keyboard.press("Enter");
  await ui.type("keys\n");
  await seen("No records");
  await choose("Produce record");
  await ui.type("typed\t\t7\n");
  await seen(/not 7/, dialog);
  await page.keyboard.press("Backspace");
  await page.keyboard.press("Enter");
  await closed();
  assert.deepEqual(read("keys"), ["typed"]);

  await choose("Delete");
  await ui.type("keys\n");
  await seen("Topic keys was deleted.");
  assert.doesNotMatch(kcat(["-L"]), /"keys"/);
});
