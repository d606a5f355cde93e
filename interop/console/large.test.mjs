// The pages with 5,000 topics and 1,000 groups.
import { after, before, test } from "node:test";
import { openBrowser } from "./browser.mjs";
import { fillCluster, topicName } from "./large.mjs";
import { Client, startDev } from "./platform.mjs";

const LONGEST = "n".repeat(249);
let dev, ui;

before(async () => {
  dev = await startDev();
  const api = new Client(dev.console);
  await fillCluster(api, dev.kafka, { topics: 5000, groups: 1000, records: 200_000 });
  await api.send("POST", "api/topics", { name: LONGEST });
  ui = await openBrowser(dev.console);
});
after(() => Promise.all([ui?.close(), dev?.stop()]));

test("lists draw a part, and find the rest", async () => {
  await ui.visit("topics");
  await ui.seen("100 of 5,002");
  await ui.page.getByRole("searchbox").fill("04999");
  await ui.seen(topicName(4999));
  await ui.visit("groups");
  await ui.seen("100 of 1,000");
  await ui.visit("flow");
  await ui.seen("881 more are not shown");
  await ui.page.getByRole("searchbox").fill("group-999");
  await ui.page.getByRole("link", { name: /^Consumer group group-999/ }).waitFor();
  await ui.visit("");
  await ui.seen("5,002");
  ui.assertQuiet();
});

test("a search reaches the other end of a topic", async () => {
  await ui.visit("topics/events?where=n+%3D+0");
  await ui.seen("1 record · 200,000 searched");
  ui.assertQuiet();
});

test("the longest name fits a narrow screen", async () => {
  await ui.page.setViewportSize({ width: 360, height: 740 });
  for (const path of ["topics?q=nnn", `topics/${LONGEST}`]) {
    await ui.visit(path);
    await ui.seen(LONGEST);
    await ui.assertUsable();
  }
  ui.assertQuiet();
});
