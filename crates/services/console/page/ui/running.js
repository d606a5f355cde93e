/** Runs the action of a button, and shows its error in the console's style. */
import { runAction } from "../../../sql/page/busy.js";
import { explain } from "../api.js";
import { fill } from "./dom.js";
import { callout, withCode } from "./layout.js";

export { TOO_LATE } from "../../../sql/page/busy.js";

/**
 * The error of the work replaces the previous one.
 * @param {HTMLElement} pressed @param {HTMLElement} problem Shows the error. @param {() => Promise<unknown>} work
 */
export function whileBusy(pressed, problem, work) {
  const begin = () => {
    fill(problem);
    return work();
  };
  return runAction(pressed, begin, (error) =>
    fill(problem, callout("bad", withCode(explain(error)))).scrollIntoView({ block: "nearest" }),
  );
}
