/** Lets somebody choose a statement that ran before. */
import { element } from "../elements.js";
import { forget, past } from "./history.js";

export function historyDialog(offer) {
  const statements = past();
  const choice = (statement, place) =>
    element("li", {}, element("button", { class: "offer", value: String(place) }, statement));
  const close = () => {
    dialog.remove();
    const chosen = statements[dialog.returnValue];
    if (chosen) offer(chosen);
  };
  const dialog = element(
    "dialog",
    { class: "history", "aria-label": "History", onclose: close },
    element(
      "form",
      { method: "dialog" },
      element("h2", {}, "History"),
      statements.length > 0
        ? element("ul", {}, ...statements.map(choice))
        : element("p", {}, "Nothing has run yet."),
      element("button", { onclick: forget, disabled: statements.length === 0 }, "Forget all"),
      " ",
      element("button", {}, "Close"),
    ),
  );
  document.body.append(dialog);
  dialog.showModal();
}
