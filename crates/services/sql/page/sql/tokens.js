/**
 * Cuts SQL into tokens, as far as colours and the cursor need it. What a statement means is the server's business.
 */
const KEYWORDS = new Set(
  `ADD ADVANCE ALL ALTER AND ARRAY AS ASSERT AT BEGINNING BETWEEN BY CASE CAST CHANGES COLUMN CONNECTOR CONNECTORS CREATE
  DAY DAYS DEFINE DELETE DESCRIBE DISTINCT DROP ELSE EMIT END ESCAPE EXISTS EXPLAIN EXTENDED FALSE FINAL FROM FULL FUNCTION
  FUNCTIONS GRACE GROUP HAVING HEADER HEADERS HOPPING HOUR HOURS IF IN INNER INSERT INTERVAL INTO IS JOIN KEY LEFT LIKE
  LIMIT LIST MAP MILLISECOND MILLISECONDS MINUTE MINUTES NOT NULL ON OR OUTER PARTITION PAUSE PERIOD PLUGINS PRIMARY PRINT
  PROPERTIES QUERIES REPLACE RESUME RETENTION RIGHT SAMPLE SECOND SECONDS SELECT SESSION SET SHOW SINK SIZE SOURCE STREAM
  STREAMS STRUCT SYSTEM TABLE TABLES TERMINATE THEN TIMEOUT TO TOPIC TOPICS TRUE TUMBLING TYPE TYPES UNDEFINE UNSET VALUES
  VARIABLES WHEN WHERE WINDOW WITH WITHIN ZONE`.split(/\s+/),
);

/** `$${name}` is ksqlDB's way to write a variable's name, and opens no string. */
const DOLLAR_STRING = /(?<![\w$])\$(?<tag>[A-Za-z_]\w*)?\$(?!\{[\w.]+\})[^]*?(?:\$\k<tag>\$|$)/
  .source;
const ESCAPE_STRING = /[Ee]'(?:[^'\\]|\\[^]|'')*(?:'|$)/.source;
/** Texts and comments that are never closed go on to the end. */
const PATTERNS = {
  comment: /--[^\n]*|\/\*[^]*?(?:\*\/|$)/.source,
  string: `'(?:[^']|'')*(?:'|$)|${ESCAPE_STRING}|${DOLLAR_STRING}`,
  name: /`(?:[^`]|``)*(?:`|$)|"(?:[^"]|"")*(?:"|$)/.source,
  word: /[A-Za-z_][\w@]*/.source,
  number: /\d[\w.]*/.source,
  symbol: /\S/.source,
};
const KINDS = Object.keys(PATTERNS);
const TOKEN = new RegExp(KINDS.map((kind) => `(?<${kind}>${PATTERNS[kind]})`).join("|"), "g");

/** Returns `{ kind, start, end }` of each token. Words are keywords, functions or names. */
export function tokens(sql) {
  const found = [];
  for (const match of sql.matchAll(TOKEN)) {
    const kind = KINDS.find((name) => match.groups[name] !== undefined);
    const end = match.index + match[0].length;
    found.push({
      kind: kind === "word" ? kindOfWord(match[0], sql, end) : kind,
      start: match.index,
      end,
    });
  }
  return found;
}

function kindOfWord(word, sql, end) {
  if (KEYWORDS.has(word.toUpperCase())) return "keyword";
  return sql[end] === "(" ? "function" : "name";
}

/** Returns the word that a statement begins with, in upper case. @param {string} sql */
export function firstWord(sql) {
  const first = tokens(sql).find(({ kind }) => kind !== "comment");
  return first ? sql.slice(first.start, first.end).toUpperCase() : "";
}

/** Where the statement at a place begins and ends. Behind the last semicolon, that is the statement before it. */
export function statementAt(sql, place) {
  let found = { start: 0, end: 0 };
  let start;
  for (const { kind, start: from, end } of tokens(sql)) {
    // A comment alone is no statement.
    if (kind !== "comment") start ??= from;
    const isLast = kind === "symbol" && sql[from] === ";";
    if (start !== undefined) found = { start, end };
    if (isLast) {
      if (end >= place) return found;
      start = undefined;
    }
  }
  return found;
}

/** A name as it is written in a statement. Quotes are never wrong, but hard to read. */
export function quoted(name) {
  const isPlain = /^[A-Z_][A-Z0-9_]*$/.test(name) && !KEYWORDS.has(name);
  return isPlain ? name : `\`${name.replaceAll("`", "``")}\``;
}

/** Text in single quotes. */
export function literal(text) {
  return `'${text.replaceAll("'", "''")}'`;
}
