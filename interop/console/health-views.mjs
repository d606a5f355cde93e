// All views of the health of one platform, which must agree.
import assert from "node:assert/strict";
import { openBrowser } from "./browser.mjs";
import { Client, eventually, outcome, startConsole } from "./platform.mjs";

export const GREEN = "All parts are healthy.";
/** A view needs about three seconds. The rest is room for a busy machine. */
const MAX_WRONG_MS = 20_000;

/**
 * Waits until a view is right after a fault, and returns how many milliseconds it was wrong.
 * A look counts from its start, so a delay of this process is not blamed on the view.
 */
export async function timeUntil(what, faultTime, isRight) {
  let wrongFor = 0;
  await eventually(what, async () => {
    const elapsed = Date.now() - faultTime;
    if (await isRight()) return true;
    wrongFor = elapsed;
    return false;
  });
  assert.ok(wrongFor < MAX_WRONG_MS, `it took ${wrongFor} ms until ${what}`);
  return wrongFor;
}

/** Returns the command that a finding advises. */
export const advice = ({ next_step }) => /`mainstem ([^`]*)`/.exec(next_step)[1];

/** Waits until a view is right, and otherwise fails with what it shows. */
async function expect(view, read, isRight) {
  let shown;
  await eventually(view, async () => isRight((shown = await read()), view)).catch(({ cause }) =>
    assert.fail(`${view} shows ${JSON.stringify(shown)} ${cause ?? ""}`),
  );
}

/** Opens all views of a cluster: the overview on a phone, the flow on a laptop, two commands, and the metrics. */
export async function openSite(kafka, address, options = []) {
  const [api, browser] = [
    new Client(address),
    await openBrowser(address, { viewport: { width: 360, height: 800 } }),
  ];
  const flow = await browser.page.context().newPage();
  await flow.setViewportSize({ width: 1360, height: 900 });
  await Promise.all([browser.visit(""), flow.goto(`${address}/flow`)]);
  const command = (name) => async () => (await outcome([name, "-b", kafka, ...options])).said;
  const pageText = (page) => () => page.locator(".health").textContent();
  const metrics = async () =>
    (await (await api.fetch("GET", "metrics")).text()).match(/^mainstem_health.* 1$/gm).join();
  const pages = { overview: pageText(browser.page), flow: pageText(flow) };
  const views = Object.entries({
    ...pages,
    doctor: command("doctor"),
    top: command("top"),
    metrics,
  });
  const findings = async () => (await api.get("api/findings")).findings;
  const expectAll = (isRight) =>
    Promise.all(views.map(([view, read]) => expect(view, read, isRight)));
  return {
    ...browser,
    api,
    flow,
    /** Waits until each view has the cause, and returns the finding. */
    async shows(name, cause) {
      const isIt = (it) =>
        it.subject.includes(name) && it.what.includes(cause) && it.status !== "healthy";
      let finding;
      await expect("the API", findings, (all) => (finding = all.find(isIt)));
      await expectAll((shown) => shown.includes(name) && shown.includes(cause));
      return finding;
    },
    async turnsGreen() {
      await expect("the API", findings, (all) => all.every(({ status }) => status === "healthy"));
      await expectAll(
        (shown, view) =>
          !/\b(broken|warning|unknown)\b/.test(shown) &&
          shown.includes(view in pages ? GREEN : "healthy"),
      );
    },
  };
}

/** Opens the views of a console of its own, until the test ends. */
export async function ownSite(t, kafka, options = []) {
  const server = await startConsole(["-b", kafka, ...options]);
  t.after(() => server.stop());
  const own = await openSite(kafka, server.console, options);
  t.after(own.close);
  await own.turnsGreen();
  return own;
}
