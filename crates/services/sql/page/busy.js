/** Runs the action of a button, in a dialog or on a page. The console uses it too. */

/** What Cancel is called while the action can no longer be stopped. */
export const TOO_LATE = "Close (too late to cancel)";

/**
 * Shows the button as busy, and ignores it meanwhile.
 * @param {HTMLElement} pressed @param {() => Promise<unknown>} work @param {(error: any) => unknown} onerror
 */
export async function runAction(pressed, work, onerror) {
  if (pressed.ariaBusy) return;
  pressed.ariaBusy = "true";

  try {
    await work();
  } catch (error) {
    onerror(error);
  } finally {
    pressed.ariaBusy = null;
  }
}
