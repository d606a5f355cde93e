// The page's modules that need no browser.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { described, typeText } from "../../crates/services/sql/page/sql/entities.js";
import { LiveRows } from "../../crates/services/sql/page/sql/live-rows.js";
import { indented } from "../../crates/services/sql/page/sql/row.js";
import { Rows, cells, readable } from "../../crates/services/sql/page/sql/rows.js";
import { withoutSecrets } from "../../crates/services/sql/page/sql/secrets.js";
import { literal, quoted, statementAt, tokens } from "../../crates/services/sql/page/sql/tokens.js";

test("rows are cut into cells without reading their numbers", () => {
  for (const [line, expected] of [
    ["[1]", ["1"]],
    ['[9007199254740993,1.10,"a,b]",null]', ["9007199254740993", "1.10", '"a,b]"', "null"]],
    ['["a\\"],[",{"b":[1,{}]},[]]', ['"a\\"],["', '{"b":[1,{}]}', "[]"]],
  ]) {
    assert.deepEqual(cells(line), expected);
  }
});

test("only the padding of an undeclared scale is hidden", () => {
  const texts = [`10.${"0".repeat(127)}`, `10.5${"0".repeat(126)}`, "10.50"].map(
    (json) => readable(json, { name: "N", type: "DECIMAL" }).text,
  );
  assert.deepEqual(texts, ["10", "10.5", "10.50"]);
});

test("the history keeps nothing that the server takes for a secret", () => {
  const file = new URL("../../crates/connect_api/src/secrets/names.rs", import.meta.url);
  const [lists] = readFileSync(file, "utf8").split(" fn ");
  const names = [...lists.matchAll(/"(.+)",/g)].map(([, name]) => name);
  assert.ok(names.includes("token"));

  const sink = (option) => `CREATE SINK s FROM t INTO HTTP (${option});`;
  for (const option of [
    ...names.flatMap((name) => [`${name} = 'x'`, `'a.${name}'='x'`]),
    "headers = 'Authorization: Bearer x'",
    "url = 'postgres://ada:x@h/shop'",
    "url = 'https://h/hooks/k3j9x0qpw7zmd1ab'",
    "url = 'https://h/run?code=x'",
  ]) {
    assert.equal(withoutSecrets(sink(option)), sink(option.replace(/'[^']*'$/, "'[hidden]'")));
  }
  for (const option of ["key = 'id'", "password = SECRET 'env:A'", "url = 'https://h:80/orders'"]) {
    assert.equal(withoutSecrets(sink(option)), sink(option));
  }
});

test("a draft loses only the values of secret options", () => {
  for (const sql of [
    "SELECT * FROM trades WHERE token = 'ETH'",
    "CREATE VIEW p AS SELECT * FROM posts WHERE is_private = false AND (token = 'ETH');",
    "UPDATE usage SET tokens = 0; -- don't",
    "CREATE SINK s FROM (SELECT * FROM t WHERE token = 'a') INTO HTTP (password = SECRET_VALUE);",
    "CREATE SINK CONNECTOR c WITH (delete.enabled = 'true', connection.password = SECRET_VALUE);",
    "SELECT 1\nALTER SOURCE s SET (password = SECRET_VALUE",
    "-- password = SECRET_VALUE\nSELECT 1; SET 'sasl.jaas.config' = SECRET_VALUE;",
  ]) {
    for (const secret of ["'it''s'", "$$x;y$$", "E'a\\'b'", "hunter2"]) {
      const withValue = (value) => sql.replaceAll("SECRET_VALUE", () => value);
      assert.equal(withoutSecrets(withValue(secret)), withValue("'[hidden]'"));
    }
  }
});

test("a draft loses the passwords of a database's users", () => {
  const sql = (value) => `CREATE ROLE a PASSWORD ${value}; CREATE USER b IDENTIFIED BY ${value};`;
  assert.equal(withoutSecrets(sql("'hunter2'")), sql("'[hidden]'"));
});

test("times are readable", () => {
  const text = (json, name, type) => readable(json, { name, type }).text;
  assert.equal(text("1700000000123", "ROWTIME", "BIGINT"), "2023-11-14 22:13:20.123");
  assert.equal(text("1700000000123", "ID", "BIGINT"), "1700000000123");
  assert.equal(text('"2023-11-14T22:13:20.123"', "AT", "TIMESTAMP"), "2023-11-14 22:13:20.123");
  assert.equal(text("99999999999999999999", "ROWTIME", "BIGINT"), "99999999999999999999");
});

test("old rows are forgotten", () => {
  const rows = new Rows();
  for (let number = 0; number < 250_000; number++) rows.add(`[${number}]`);
  assert.deepEqual([rows.total, rows.length], [250_000, 100_000]);
  assert.deepEqual([rows.at(0), rows.at(99_999)], ["[150000]", "[249999]"]);
  const long = "x".repeat(30_000_000);
  for (const line of ["a", long, long]) rows.add(line);
  assert.equal(rows.length, 1);
});

test("JSON is indented with all its digits", () => {
  const written = indented('{"a":[1.10,{}],"b, c":"[\\"]"}');
  assert.equal(written, '{\n  "a": [\n    1.10,\n    {}\n  ],\n  "b, c": "[\\"]"\n}');
});

test("the cursor chooses its statement", () => {
  const sql = "-- first; a comment\nLIST STREAMS; SELECT ';' FROM a;\n\nDROP";
  const at = (place) => {
    const { start, end } = statementAt(sql, place);
    return sql.slice(start, end);
  };
  assert.equal(at(0), "LIST STREAMS;");
  assert.equal(at(sql.indexOf("';'")), "SELECT ';' FROM a;");
  assert.equal(at(sql.length), "DROP");
  assert.deepEqual(statementAt("a; ", 3), { start: 0, end: 2 });
  for (const whole of [
    "SELECT $$a;b$$;",
    "SELECT $f$a;$$;b$f$;",
    "SELECT E'\\';';",
    "SELECT $1, a$b$c;",
  ])
    assert.deepEqual(statementAt(`${whole} SELECT 2;`, 0), { start: 0, end: whole.length });
  assert.deepEqual(statementAt("", 0), { start: 0, end: 0 });
});

test("text that is never closed is a token", () => {
  for (const [sql, kind] of [
    ["'a; b", "string"],
    ["/* a; b", "comment"],
    ["`a; b", "name"],
  ]) {
    assert.deepEqual(tokens(sql), [{ kind, start: 0, end: sql.length }]);
  }
});

test("names are quoted where they must be", () => {
  assert.deepEqual(["ORDERS", "orders", "GROUP", "a`b"].map(quoted), [
    "ORDERS",
    "`orders`",
    "`GROUP`",
    "`a``b`",
  ]);
  assert.equal(literal("it's"), "'it''s'");
});

test("answers without a form of their own are tables", () => {
  const { table } = described({
    "@type": "function_names",
    functions: [{ name: "ABS", isNew: true }],
    warnings: [],
  });
  assert.deepEqual(table, { heading: ["name", "is new"], rows: [["ABS", "yes"]] });
  const list = {
    type: "ARRAY",
    memberSchema: { type: "DECIMAL", parameters: { precision: 4, scale: 2 } },
  };
  assert.equal(
    typeText({ type: "STRUCT", fields: [{ name: "A", schema: list }] }),
    "STRUCT<A ARRAY<DECIMAL(4, 2)>>",
  );
});

test("live rows change only at a commit, and sort by all their digits", () => {
  const rows = new LiveRows(
    [{ name: "n", type: "DECIMAL" }],
    [{ column: 3, descending: true, nullsFirst: true }],
  );
  const take = (...change) => rows.add(JSON.stringify(["moment", ...change]));
  const shown = () => Array.from({ length: rows.length }, (_, place) => rows.at(place)).join("");

  for (const number of ["9.50", "9007199254740992", null, "9007199254740993"])
    take("upsert", `${number}`, number);
  assert.equal(shown(), "");
  take("commit");
  assert.equal(shown(), "[null][9007199254740993][9007199254740992][9.50]");

  rows.expectSnapshot();
  take("upsert", "other", "1");
  assert.equal(rows.length, 4);
  take("commit");
  assert.equal(shown(), "[1]");
});
