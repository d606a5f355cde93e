/** What this browser remembers of the editor: statements that ran, for all tabs, and the text of each tab. */
const KEY = "mainstem.sql.history";
const DRAFT = "mainstem.sql.draft";
const MOST = 200;

/** An option or a parameter with a value. A `SECRET` only says where its value is. */
const OPTION = /(?<![\w.-])([\w.-]+)['"`]?\s*=(?!\s*SECRET\b)/gi;
/** Parts of the names of secrets, without their dots, hyphens and underscores. */
const SECRET_NAME =
  /passw|passphrase|pwd|cookie|signature|secret|credential|jaas|token|private|authorization|header|userinfo|connectionstring|(access|account|api|keystore|ssl)key|keyfile/i;
/** An address with a login, with parameters, or with a long word in its path. */
const SECRET_ADDRESS = /:\/\/[^\s']*?(:[^\s':]*@|\?|\/\w{16}|\/[\da-f-]{32}|\/hooks\/catch\/)/i;
const DEFINITION = /\b(CREATE|ALTER|SET|DEFINE)\b/i;

/**
 * Text that may have a secret is never kept. A draft has not reached the server, whose rule is in
 * `connect_api::secrets`. So this one is coarser, and a test holds it to that rule's settings.
 */
export function mayHaveSecret(text) {
  if (!DEFINITION.test(text)) return false;
  const names = [...text.matchAll(OPTION)].map(([, name]) => name.replace(/[._-]/g, ""));
  return names.some((name) => SECRET_NAME.test(name)) || SECRET_ADDRESS.test(text);
}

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

export function note(statement) {
  if (!statement || mayHaveSecret(statement)) return;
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
  store(forThisTab, DRAFT, mayHaveSecret(text) ? "" : text);
}
