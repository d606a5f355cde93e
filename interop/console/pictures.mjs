// Takes the pictures of the README and the manual. Run it in the checkout, after `cargo xtask interop console`:
// MAINSTEM=target/debug/mainstem PACKAGES=$PWD/target/interop/browser node interop/console/pictures.mjs
import { openBrowser } from "./browser.mjs";
import { mainstem, startDev } from "./platform.mjs";

/** In milliseconds. The console's rates need several samples. */
const SAMPLING_TIME = 20_000;

/** Takes a picture of a new platform, after `prepare` has used it. */
async function takePicture(path, viewport, prepare) {
  const dev = await startDev();
  const ui = await openBrowser(dev.console, { viewport });

  await prepare(ui, dev);
  // The port is a random one, and the version is raised only after the pictures are taken.
  await ui.page.locator(".about").evaluate((about) => about.remove());
  await ui.page.screenshot({ path });
  await Promise.all([ui.close(), dev.stop()]);
}

await takePicture("docs/console.png", { width: 1440, height: 500 }, async (ui) => {
  await ui.visit("");
  await ui.press("Run a demo pipeline");
  await ui.seen("demo.report");
  await ui.page.waitForTimeout(SAMPLING_TIME);
});

await takePicture("docs/reference/page.png", { width: 1280, height: 760 }, async (ui, dev) => {
  const sql = (statement) => mainstem(["sql", "--url", dev.sql, "-e", statement]);
  await mainstem(["load", "examples/shop/takings.csv", "-b", dev.kafka, "--sql-url", dev.sql]);
  await sql(
    "CREATE MATERIALIZED VIEW takings_by_shop AS SELECT shop, sum(amount) AS total FROM takings GROUP BY shop",
  );

  await ui.visit("sql?query=SUBSCRIBE takings_by_shop;&chart=bars");
  await sql("INSERT INTO takings (shop, amount) VALUES ('Porto', 2000)");
  await ui.page.locator('figure[aria-label*="2099.99"]').waitFor();
  await ui.seen("RUNNING", ui.page.locator("#catalogue"));
});
