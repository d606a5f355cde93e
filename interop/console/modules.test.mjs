// The console's modules that need no browser.
import assert from "node:assert/strict";
import { test } from "node:test";
import { explain } from "../../crates/services/console/page/api.js";
import { settingsOf } from "../../crates/services/console/page/connectors/pasted.js";
import { build, lineage } from "../../crates/services/console/page/flow/graph.js";
import { layOut } from "../../crates/services/console/page/flow/layout.js";
import { fieldText, pathsOf } from "../../crates/services/console/page/records/fields.js";
import { fromJson } from "../../crates/services/console/page/records/lines.js";
import { Directory } from "../../crates/services/console/page/relations/directory.js";
import { diff } from "../../crates/services/console/page/schemas/diff.js";
import {
  bytes,
  csvLine,
  duration,
  settingFromWords,
  settingInWords,
  shell,
  time,
} from "../../crates/services/console/page/ui/format.js";
import { parse, pretty, print } from "../../crates/services/console/page/ui/json.js";

test("JSON keeps its digits, its order and its duplicates", () => {
  const text = '{"b":9007199254740993,"1":[1.10,-0,1e400,{}],"b":"\\"]\\\\","":[]}';
  assert.equal(print(parse(pretty(text))), text);
  assert.equal(pretty('{ "a" : [ 1 ] }'), '{\n  "a": [\n    1\n  ]\n}');
  for (const other of ["", "{", "[1,]", "tea", "[".repeat(5000) + "]".repeat(5000)])
    assert.equal(parse(other), null);
});

test("a cell of a CSV file is never a formula", () => {
  const cells = ["=1+1", "@a", " +1", "-a", "\t1", -1.5, "9007199254740993", 'a,"b"\nc', null];
  assert.equal(
    csvLine(cells),
    `"'=1+1","'@a","' +1","'-a","'\t1",-1.5,9007199254740993,"a,""b""\nc",\r\n`,
  );
});

test("values are in the units that people use", () => {
  assert.deepEqual([0, 999, 1500, 90_000, 1_209_600_000].map(duration), [
    "0 s",
    "999 ms",
    "1.5 s",
    "1.5 min",
    "14 days",
  ]);
  assert.deepEqual([0, 1023, 2 ** 30, null].map(bytes), ["0 B", "1023 B", "1 GiB", "–"]);
  assert.equal(settingInWords("flush.ms", "9223372036854775807"), "Unlimited");
  assert.deepEqual(["-1", "9223372036854775807"].map(time), ["-1", "9223372036854775807"]);
  assert.equal(shell(["group", "it's $x", ""]), `group 'it'\\''s $x' ''`);
});

test("a difference has only the lines that changed", () => {
  const shown = (before, after) =>
    diff(before.replaceAll(" ", "\n"), after.replaceAll(" ", "\n"))
      .map((line) => line.join(""))
      .join("");
  assert.equal(shown("a b c d e", "a x c e f"), " a-b+x c-d e+f");
  assert.equal(shown("a b", "a b, c"), " a b,+c");
});

test("a flow has a place for each vertex, also with a cycle", () => {
  const topics = ["in", "out", "other", "unused"].map((name) => ({
    name,
    isInternal: false,
    rate: 1,
  }));
  const group = (id, name) => ({
    id,
    state: "Stable",
    pace: { lag: 7 },
    topics: [{ name, pace: { rate: 0 } }],
  });
  const graph = build({
    topics,
    groups: [group("_confluent-ksql-a_query_Q", "in"), group("reader", "other")],
    connectors: [
      {
        cluster: "c",
        name: "source",
        isSink: false,
        state: "RUNNING",
        topics: ["in", "deleted"],
        queue: null,
      },
    ],
    queries: [
      { id: "Q", state: "RUNNING", sources: ["in"], sinks: ["out"] },
      { id: "BACK", state: "PAUSED", sources: ["out"], sinks: ["in"] },
    ],
  });
  const names = ({ vertices }) => vertices.map(({ name }) => name).sort();
  assert.deepEqual(names(graph), ["BACK", "Q", "in", "other", "out", "reader", "source"]);
  assert.equal(graph.vertices.find(({ name }) => name === "Q").pace.lag, 7);
  assert.deepEqual(names(lineage(graph, "READER")), ["other", "reader"]);
  const { places, omitted } = layOut(graph, 100);
  assert.equal(
    new Set(Array.from(places.values(), ({ column, row }) => `${column} ${row}`)).size,
    7,
  );
  assert.deepEqual([omitted, layOut(graph, 3).omitted], [0, 4]);
});

test("the rate of a query leaves out its repartition topic", () => {
  const topics = ["in", "repartition"].map((name) => ({ name, pace: { rate: 9 } }));
  const groups = [{ id: "_confluent-ksql-a_query_Q", pace: { rate: 18 }, topics }];
  const queries = [{ id: "Q", state: "RUNNING", sources: ["in"], sinks: [] }];
  const { vertices } = build({ topics, groups, connectors: [], queries });
  assert.equal(vertices.find(({ kind }) => kind === "query").pace.rate, 9);
});

test("a setting takes the units that are shown, and no guess", () => {
  for (const [name, text, expected] of [
    ["retention.ms", "7 days", "604800000"],
    ["retention.ms", "1.5H", "5400000"],
    ["segment.bytes", "10 MiB", "10485760"],
    ["retention.ms", "-1"],
    ["retention.ms", "3 m"],
    ["retention.ms", "9223372036854775807"],
    ["retention.bytes", "7 days"],
    ["cleanup.policy", "1d"],
  ]) {
    assert.equal(settingFromWords(name, text), expected ?? text);
  }
});

test("pasted settings of a connector are taken whole, or refused", () => {
  const text = `{"connector.class": "A", "n": 9007199254740993, "on": true, "key": "a\\nb", "none": null}`;
  assert.deepEqual(settingsOf(`\ufeff${text}`), {
    "connector.class": "A",
    n: "9007199254740993",
    on: "true",
    key: "a\nb",
  });
  for (const wrong of [
    "a=b",
    "[]",
    "{}",
    `{"connector.class": ["A"]}`,
    `{"config": ${text}, "initial_state": "PAUSED"}`,
  ]) {
    assert.throws(() => settingsOf(wrong), wrong);
  }
});

test("a name at the start of a message keeps its case", () => {
  assert.deepEqual(["crc-0: no", "orders: no", "it fails"].map(explain), [
    "crc-0: no.",
    "orders: no.",
    "It fails.",
  ]);
});

test("a path finds its field", () => {
  const value = { isJson: true, text: '{"a.b":1.10,"ab":2,"key":"k","items":[{"N":null}]}' };
  const record = { key: null, value, headers: [{ key: "x.y", value: { text: "h" } }] };
  const texts = (paths) => paths.map((path) => fieldText(record, path));
  assert.deepEqual(texts(pathsOf([record])), ["1.10", "2", "k", '[{"N":null}]', "h"]);
  assert.deepEqual(texts(["items[1].n", "items[2]", "a", "key.id"]), [
    "null",
    undefined,
    undefined,
    undefined,
  ]);
});

test("a line of an import is taken whole, or refused", () => {
  const { value, headers } = fromJson('{"value":{"n":9007199254740993},"headers":{"a":null}}\r');
  assert.deepEqual([value.text, headers], ['{"n":9007199254740993}', [["a", null]]]);
  const extras = [
    '"masked":true',
    '"kye":1',
    '"key_base64":"a"',
    '"partition":1.5',
    '"headers":[1]',
  ];
  for (const wrong of ["[]", '{"key":"a"}', ...extras.map((it) => `{"value":1,${it}}`)]) {
    assert.throws(() => fromJson(wrong), wrong);
  }
});

test("the members of a family have the lag and the rate of their trunk", () => {
  const group = (name, topic, pace) => ({
    id: `_confluent-ksql-query_view.${name}`,
    pace,
    topics: [{ name: topic, pace }],
  });
  const trunk = group("trunk", "sales", { lag: 40, rate: 7 });
  const members = [1, 2].map((lag) => group(lag, "log", { lag, rate: 1 }));
  const entries = members.map(({ id }) => ({
    kind: "materialized view",
    name: id,
    group: id,
    inputs: [],
    inputTopics: ["sales"],
    internalTopics: [],
    prefixes: [],
  }));
  const views = members.map(({ id }) => ({
    group: id,
    state: "RUNNING",
    sources: ["sales"],
    family: { group: trunk.id },
  }));

  const { vertices, edges } = build({
    topics: [{ name: "sales" }],
    groups: [trunk, ...members],
    connectors: [],
    queries: [],
    directory: new Directory(entries, views),
  });
  const lags = vertices.flatMap(({ pace }) => pace?.lag ?? []);
  assert.deepEqual(lags, [41, 42]);
  assert.equal(edges.filter(({ isMoving }) => isMoving).length, 2);
});
