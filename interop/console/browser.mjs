// A Chromium that notes whatever a page must not do.
import assert from "node:assert/strict";
import { SOON, axe, browser } from "../page/server.mjs";
import { eventually } from "./platform.mjs";

/** @param {string} address The console. @param {object} [options] Those of Playwright's contexts. */
export async function openBrowser(address, options = {}) {
  const chromium = await browser();
  const context = await chromium.newContext({
    viewport: { width: 1440, height: 900 },
    reducedMotion: "reduce",
    ...options,
  });
  context.setDefaultTimeout(SOON);
  const page = await context.newPage();
  const complaints = [];
  page.on("request", (request) => {
    if (new URL(request.url()).origin !== new URL(address).origin)
      complaints.push(`a request to ${request.url()}`);
  });
  page.on("pageerror", (error) => complaints.push(error.stack));
  page.on("dialog", (dialog) => complaints.push(`a dialog: ${dialog.message()}`));
  page.on(
    "console",
    (message) =>
      message.type() === "error" && complaints.push(`${message.text()} ${message.location().url}`),
  );

  const dialog = page.getByRole("dialog");
  const ui = {
    page,
    dialog,
    close: () => chromium.close(),
    /** @param {string} path */
    visit: (path) => page.goto(`${address}/${path}`),
    /** Waits for a text. @param {string | RegExp} text */
    seen: (text, within = page) =>
      within.getByText(text).filter({ visible: true }).first().waitFor(),
    /** Waits until a large number has this value. @param {string} label @param {string | number} value */
    figure(label, value) {
      const has = page.locator(`dt:text-is("${label}")`);
      const shown = page.locator(".figures > div").filter({ has }).locator("dd");
      return eventually(`${label} is ${value}`, async () => {
        assert.equal(await shown.innerText(), String(value));
        return true;
      });
    },
    /** Waits until no view is about to be replaced. */
    settled: () => page.locator("main[aria-busy]").waitFor({ state: "detached" }),
    /** Presses Enter on an element of the current view, and waits for the view that this leads to. */
    async enter(element) {
      await ui.settled();
      await element.press("Enter");
      await ui.settled();
    },
    /** Presses a button with the keyboard, as soon as it is enabled. @param {string} name */
    press: (name, within = page) =>
      ui.enter(within.getByRole("button", { name, exact: true, disabled: false })),
    /** Follows a link with the keyboard. @param {string} name */
    follow: (name, within = page) =>
      ui.enter(within.getByRole("link", { name, exact: true }).first()),
    /** Types into the open dialog, and presses Tab for each tab. @param {string} text */
    async type(text) {
      await dialog.waitFor();
      for (const part of text.split(/(\t)/))
        await (part === "\t" ? page.keyboard.press("Tab") : page.keyboard.type(part));
    },
    /** Confirms the open dialog, and waits until it has closed. @param {string} name */
    async confirm(name) {
      await dialog.getByRole("button", { name, exact: true, disabled: false }).press("Enter");
      // A closed dialog has no role, but its fields are found by their labels until it is removed.
      const element = page.locator("dialog");
      await element
        .waitFor({ state: "detached" })
        .catch(async () => assert.fail(await element.innerText()));
      await ui.settled();
    },
    /** Drops a file on the page. @param {string} name @param {string | Buffer} content */
    async drop(name, content) {
      await ui.settled();
      const dataTransfer = await page.evaluateHandle(
        ([name, base64]) => {
          const transfer = new DataTransfer();
          const bytes = Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
          transfer.items.add(new File([bytes], name));
          return transfer;
        },
        [name, Buffer.from(content).toString("base64")],
      );
      await page.dispatchEvent("h1", "drop", { dataTransfer });
    },
    /** Fails if the browser has complained since the last call. @param {...(RegExp | undefined)} expected */
    assertQuiet(...expected) {
      assert.deepEqual(
        complaints
          .splice(0)
          .filter((complaint) => !expected.some((pattern) => pattern?.test(complaint))),
        [],
      );
    },
    /** Checks the present view at two widths. `SCREENSHOTS` names a folder for pictures. @param {string} name */
    async look(name) {
      const [size, { LONG, SCREENSHOTS }] = [page.viewportSize(), process.env];
      for (const width of [1360, 360]) {
        await page.setViewportSize({ width, height: 900 });
        if (SCREENSHOTS)
          await page.screenshot({ path: `${SCREENSHOTS}/${name}-${width}.png`, fullPage: true });
        assert.ok(
          await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
          `${name} at ${width}`,
        );
      }
      await page.setViewportSize(size);
      if (LONG) await ui.assertUsable();
    },
    /** Fails if axe finds something serious, or the page is wider than the screen. */
    async assertUsable() {
      if (await page.evaluate(() => !window.axe)) await page.evaluate(axe);
      const { violations } = await page.evaluate(() =>
        window.axe.run({ resultTypes: ["violations"] }),
      );
      const serious = violations.filter(({ impact }) => ["serious", "critical"].includes(impact));
      assert.deepEqual(
        serious.map(({ id, nodes }) => `${id}: ${nodes[0].html} ${nodes[0].failureSummary}`),
        [],
        page.url(),
      );
      assert.ok(
        await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth),
        `${page.url()} is too wide`,
      );
    },
  };
  return ui;
}
