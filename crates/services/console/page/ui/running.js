/** Runs the action of a button, in a dialog or on a page. */
import { explain } from "../api.js";
import { fill } from "./dom.js";
import { callout, withCode } from "./layout.js";

/**
 * Shows the button as busy, and ignores it meanwhile. The error of the work replaces the previous one.
 * @param {HTMLElement} pressed @param {HTMLElement} problem Shows the error. @param {() => Promise<unknown>} work
 */
export async function whileBusy(pressed, problem, work) {
  if (pressed.ariaBusy) return;
  pressed.ariaBusy = "true";
  fill(problem);

  try {
    await work();
  } catch (error) {
    fill(problem, callout("bad", withCode(explain(error)))).scrollIntoView({ block: "nearest" });
  } finally {
    pressed.ariaBusy = null;
  }
}
