/**
 * Takes the secrets out of SQL that the browser stores.
 *
 * A draft has not reached the server, whose rule is in `connect_api::secrets`. So this one is
 * coarser, and a test holds it to that rule's settings.
 */
import { tokens } from "./tokens.js";

/** The server shows a password in the same way. */
const HIDDEN = "'[hidden]'";
/** Parts of the names of secrets, without their dots, hyphens and underscores. */
const SECRET_NAME =
  /passw|passphrase|pwd|cookie|signature|secret|credential|jaas|token|private|authorization|header|userinfo|connectionstring|(access|account|api|keystore|ssl)key|keyfile/i;
/** An address with a login, with parameters, or with a long word in its path. */
const SECRET_ADDRESS = /:\/\/[^\s']*?(:[^\s':]*@|\?|\/\w{16}|\/[\da-f-]{32}|\/hooks\/catch\/)/i;
/** The name before an equals sign. */
const ASSIGNED_NAME = /(?<![\w.-])([\w.-]+)['"`]?\s*=/g;
/** A `SECRET` only says where its value is. */
const HARMLESS_VALUE = /^(SECRET|TRUE|FALSE)$/i;

/** After these words, `name = value` is an option. */
const OPTIONS_FOLLOW = /^(;|CREATE|ALTER|DEFINE|INTO)$/i;
/** After these, it is about a column. */
const QUERY_FOLLOWS = /^(SELECT|UPDATE|DELETE|VALUES)$/i;
/** Statements for a database's users may be pasted here by mistake. */
const PASSWORD_FOLLOWS = /( PASSWORD|^IDENTIFIED BY)$/i;

/** Returns the text with `'[hidden]'` in the place of each secret option's value. @param {string} sql @returns {string} */
export function withoutSecrets(sql) {
  const all = tokens(sql).map((token) => ({ ...token, text: sql.slice(token.start, token.end) }));
  const code = all.filter(({ kind }) => kind !== "comment");
  const secrets = secretsAmong(code, sql);

  let result = "";
  let copied = 0;
  for (const token of all) {
    result += sql.slice(copied, token.start);
    copied = token.end;
    if (secrets.has(token)) result += HIDDEN;
    // Somebody may have commented an option out.
    else if (token.kind === "comment")
      result += token.text.replace(
        /^([-/*\s]+)([^]*)/,
        (_, opener, rest) => opener + withoutSecrets(rest),
      );
    else result += token.text;
  }
  return result + sql.slice(copied);
}

/** @typedef {{ kind: string, start: number, end: number, text: string }} Token */

/** @param {Token[]} code @param {string} sql */
function secretsAmong(code, sql) {
  /** @type {Set<Token>} */
  const secrets = new Set();
  /** Whether options follow, for the statement and for each open parenthesis. */
  const levels = [true];
  let optionStart = 0;

  for (const [place, token] of code.entries()) {
    const before = code[place - 1]?.text;
    const after = code[place + 1]?.text;
    // Options have names such as `delete.enabled`.
    const isPartOfOption = [before, after].some((text) => [".", "-", "="].includes(text));

    if (token.text === "(") levels.push(levels.at(-1));
    else if (token.text === ")" && levels.length > 1) levels.pop();
    else if (OPTIONS_FOLLOW.test(token.text)) levels[levels.length - 1] = true;
    else if (QUERY_FOLLOWS.test(token.text) && !isPartOfOption) levels[levels.length - 1] = false;

    const phrase = `${code[place - 2]?.text} ${before}`;
    if (token.kind === "string" && PASSWORD_FOLLOWS.test(phrase)) secrets.add(token);

    if (before !== "=") continue;
    if (levels.at(-1) && isSecret(sql.slice(optionStart, token.start), token)) secrets.add(token);
    optionStart = token.end;
  }
  return secrets;
}

/** @param {string} lead Text that ends with the option's name and its equals sign. @param {Token} value */
function isSecret(lead, value) {
  if (value.kind === "symbol" || HARMLESS_VALUE.test(value.text)) return false;

  // A value can have settings of its own, as in 'host=shop password=x'.
  const namesIn = (/** @type {string} */ text) =>
    Array.from(text.matchAll(ASSIGNED_NAME), ([, name]) => name.replace(/[._-]/g, ""));
  const names = [...namesIn(lead).slice(-1), ...namesIn(value.text)];
  return names.some((name) => SECRET_NAME.test(name)) || SECRET_ADDRESS.test(value.text);
}
