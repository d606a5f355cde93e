/** What this browser remembers of the editor: statements that ran, for all tabs, and the text of each tab. */
import { withoutSecrets } from "./secrets.js";

const KEY = "mainstem.sql.history";
const DRAFT = "mainstem.sql.draft";
const MOST = 200;

/** Browsers can refuse to store anything. The page works without. */
function stored(storage, key) {
  try {
    return storage().getItem(key);
  } catch {
    return null;
  }
}

function store(storage, key, text) {
  try {
    storage().setItem(key, text);
  } catch {
    // Nothing is remembered then.
  }
}

const forAllTabs = () => localStorage;
const forThisTab = () => sessionStorage;

/** The latest first. */
export function past() {
  try {
    const found = JSON.parse(stored(forAllTabs, KEY));
    return Array.isArray(found) ? found.filter((statement) => typeof statement === "string") : [];
  } catch {
    return [];
  }
}

export function note(text) {
  if (!text) return;
  const statement = withoutSecrets(text);
  const others = past().filter((other) => other !== statement);
  store(forAllTabs, KEY, JSON.stringify([statement, ...others].slice(0, MOST)));
}

export function forget() {
  store(forAllTabs, KEY, "[]");
}

export function draft() {
  return stored(forThisTab, DRAFT) ?? "";
}

export function keepDraft(text) {
  store(forThisTab, DRAFT, withoutSecrets(text));
}
