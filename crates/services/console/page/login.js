/** The page that asks for a password or leads to single sign-on, and the way out again. */
/** @import { LoginMethods } from "./types.js" */
import { Failure, explain, get, logIn, send } from "./api.js";
import { clusterChoice } from "./clusters.js";
import { toast } from "./ui/dialog.js";
import { h } from "./ui/dom.js";
import { field, input } from "./ui/form.js";
import { callout, withCode } from "./ui/layout.js";
import { whileBusy } from "./ui/running.js";

/** A variable, because that module is checked with the settings in its own folder. */
const SQL_HISTORY = "../../sql/page/sql/history.js";

/** @param {string | undefined} problem Why the last single sign-on has failed. @param {boolean} hasEnded */
export async function loginPage(problem, hasEnded) {
  const base = new URL(document.baseURI).pathname;
  // The address of a callback works only once.
  if (problem) history.replaceState(null, "", base);
  /** @type {LoginMethods} */
  const { hasPasswords, singleSignOn, ...clusters } = await get("login");
  const verdict = h(
    "div",
    {},
    problem && callout("bad", withCode(explain(problem))),
    hasEnded && callout("plain", "Your session has ended. Sign in again."),
  );
  const next = new URLSearchParams({
    next: location.pathname.slice(base.length) + location.search,
  });
  document.title = "Sign in · Mainstem";
  return h(
    "main",
    { class: "view login" },
    h(
      "div",
      { class: "card card-body" },
      h("img", { src: "files/sql/page/icon.svg", alt: "", width: 40, height: 40 }),
      h("h1", {}, "Sign in to Mainstem"),
      clusterChoice(clusters),
      verdict,
      singleSignOn &&
        h(
          "a",
          { class: "button main", href: `${singleSignOn}?${next}` },
          "Sign in with single sign-on",
        ),
      singleSignOn && hasPasswords && h("p", { class: "quiet" }, "or as a user of the cluster"),
      hasPasswords && passwordForm(verdict, !singleSignOn),
    ),
  );
}

/** @param {HTMLElement} verdict @param {boolean} isOnlyWay */
function passwordForm(verdict, isOnlyWay) {
  const user = input({
    required: true,
    name: "username",
    autocomplete: "username",
    autofocus: isOnlyWay,
  });
  const password = input({
    required: true,
    name: "password",
    type: "password",
    autocomplete: "current-password",
  });
  const submit = h("button", { class: isOnlyWay ? "main" : null }, "Sign in");
  const signIn = async () => {
    try {
      await logIn(user.value, password.value);
      await get("api/console").catch(withoutCookie);
      location.reload();
    } catch (error) {
      password.select();
      const isWrong = error instanceof Failure && error.status === 401;
      throw isWrong ? new Error("the user name or the password is wrong") : error;
    }
  };
  const onsubmit = (/** @type {Event} */ event) => {
    event.preventDefault();
    whileBusy(submit, verdict, signIn);
  };
  return h(
    "form",
    { class: "stack", onsubmit },
    field("User name", user),
    field("Password", password),
    submit,
  );
}

/** @param {unknown} error @returns {never} */
function withoutCookie(error) {
  const isDropped = error instanceof Failure && error.status === 401;
  throw isDropped
    ? new Error("the password is right, but the browser or a proxy drops the console's cookie")
    : error;
}

/** @param {() => void} onEnd The listener for the end of the session, whose reload would stop the way to the provider. */
export async function signOut(onEnd) {
  removeEventListener("unauthorized", onEnd);
  try {
    const { location: provider } = await send("POST", "logout");
    // The next person at this browser must not read them.
    const { forget, keepDraft } = await import(SQL_HISTORY);
    forget();
    keepDraft("");
    location.assign(provider ?? document.baseURI);
  } catch (error) {
    addEventListener("unauthorized", onEnd, { once: true });
    toast(explain(error), "warning");
  }
}
