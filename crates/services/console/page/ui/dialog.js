/** Asks before a change: a dialog says what will happen, and shows the command that does the same. */
/** @import { Content } from "./dom.js" */
import { changes, explain, setup } from "../api.js";
import { fill, h } from "./dom.js";
import { field, input } from "./form.js";
import { shell } from "./format.js";
import { icon } from "./icons.js";
import { badge, button } from "./layout.js";
import { TOO_LATE, whileBusy } from "./running.js";

/** The sampler has seen a change after this many milliseconds. */
const SAMPLER_DELAY = 1200;

/**
 * @typedef {object} Request
 * @property {string} title
 * @property {Content} body
 * @property {string} confirm The label of the button that does it.
 * @property {(signal: AbortSignal, commit: () => void) => Promise<string>} run Returns what has happened. An error
 *   stays in the dialog. If the dialog is closed too late, the work goes on, and a toast has its result.
 * @property {boolean} [canCancel] Whether `run` stops when its signal is aborted. It calls `commit` before a step
 *   that cannot be stopped, which throws if it was cancelled. Without this, it is too late from the start.
 * @property {() => string[] | null} [command] The arguments of `mainstem`.
 * @property {boolean} [isDestructive]
 * @property {string} [typed] A name that must be typed first.
 * @property {Content} [buttons] More buttons.
 */

/** @param {Request} request */
export function ask(request) {
  const { title, body, confirm, run, canCancel, command, isDestructive, typed, buttons } = request;
  // A double click asks twice if the dialog has to load something first.
  const open = [...document.querySelectorAll("dialog[open]")];
  if (open.some((other) => other.ariaLabel === title)) return;

  const cancelling = new AbortController();
  const problem = h("div");
  const commandLine = h("div");
  const name = input({ required: true });
  const submit = h("button", { class: isDestructive ? "danger solid" : "main" }, confirm);
  const cancel = button("Cancel", () => dialog.close());
  let isTooLate = false;

  const update = () => {
    submit.disabled = typed !== undefined && name.value !== typed;
    let parts;
    try {
      parts = command?.();
    } catch {
      // The form is not complete yet.
    }
    const text = parts && shell(["mainstem", ...parts, "-b", setup.bootstrap]);
    fill(
      commandLine,
      text && h("p", { class: "command" }, h("span", {}, "In a terminal"), h("code", {}, text)),
    );
  };
  /** @param {boolean} value */
  const setTooLate = (value) => {
    isTooLate = value;
    cancel.textContent = value ? TOO_LATE : "Cancel";
  };
  const work = async () => {
    setTooLate(!canCancel);
    try {
      const outcome = await run(cancelling.signal, () => {
        cancelling.signal.throwIfAborted();
        setTooLate(true);
      });
      dialog.close();
      announce(outcome);
    } catch (error) {
      if (dialog.open) throw error;
      if (error !== cancelling.signal.reason) toast(explain(error), "warning");
    } finally {
      setTooLate(false);
    }
  };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    whileBusy(submit, problem, work);
  };
  const onclose = () => {
    if (!isTooLate) cancelling.abort();
    dialog.remove();
  };
  // The result of another button must not stand beside an older error.
  const others = buttons && h("div", { class: "actions", onclick: () => fill(problem) }, buttons);
  const dialog = h(
    "dialog",
    { class: "ask", "aria-label": title, onclose },
    h(
      "form",
      { onsubmit, oninput: update },
      h("h2", {}, title, setup.clusters.length > 1 && [" ", badge(setup.cluster)]),
      h(
        "div",
        { class: "ask-body" },
        body,
        typed !== undefined && field(`Type “${typed}” to confirm`, name),
        problem,
        commandLine,
      ),
      h("div", { class: "actions" }, others, cancel, submit),
    ),
  );
  update();
  document.body.append(dialog);
  dialog.showModal();
  const first =
    dialog.querySelector("[autofocus]") ??
    dialog.querySelector(":is(input, select, textarea):enabled");
  /** @type {HTMLElement} */ (first ?? (isDestructive ? cancel : submit)).focus();
}

/** Says what an action has done, and lets the views load their data again. @param {string} outcome */
export function announce(outcome) {
  toast(outcome, "check");
  const notify = () => changes.dispatchEvent(new Event("change"));
  notify();
  setTimeout(notify, SAMPLER_DELAY);
}

/** Runs an action that needs no question. @param {() => Promise<string>} run */
export async function attempt(run) {
  try {
    announce(await run());
  } catch (error) {
    toast(explain(error), "warning");
  }
}

/** @param {string} text @param {"check" | "warning"} picture */
export function toast(text, picture) {
  const element = h("p", { class: "toast" }, icon(picture), h("span", {}, text));
  document.querySelector("#toasts")?.replaceChildren(element);
  setTimeout(() => element.remove(), picture === "check" ? 5000 : 15_000);
}

/** @param {string} text */
export async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    toast("Copied.", "check");
  } catch {
    toast("The browser allows copying only on localhost and with HTTPS.", "warning");
  }
}
