//! Standard syntax, and the functions and aggregates of users.
use crate::{state::KsqlEngine, tester::Bench};
use ksql_plan::text;
use serde_json::json;

const SETUP: &str = "
    CREATE STREAM a (k INT KEY, x INT, s STRING) WITH (kafka_topic='a', value_format='JSON');
    CREATE TABLE t (k INT PRIMARY KEY, x INT, s STRING) WITH (kafka_topic='t', value_format='JSON');
    CREATE FUNCTION plus(x BIGINT, y BIGINT) RETURNS BIGINT RETURN x + y;
    CREATE FUNCTION twice(x INT) RETURNS BIGINT RETURN plus(x, x);
    CREATE AGGREGATE total(x INT) RETURNS BIGINT WITH (STATE = BIGINT, INITIAL = 0, ADD = plus, REMOVE = state - x, MERGE = plus);
    CREATE AGGREGATE lowest(x INT) RETURNS INT WITH (STATE = INT, INITIAL = NULL, ADD = IF(state < x, state, x));";

#[track_caller]
fn bench(statements: &str) -> Bench {
    let mut bench = Bench::new(Default::default());
    bench.must(&format!("{SETUP}{statements}"));
    bench
}

#[track_caller]
fn refuses(statements: &str, expected: &str) {
    let mut bench = bench("");
    let error = text::parse(statements)
        .and_then(|all| all.iter().try_for_each(|it| bench.run(it)))
        .unwrap_err();
    assert!(
        error.to_string().contains(expected),
        "{statements}: {error}"
    );
}

#[test]
fn arguments_are_computed_once_and_capture_nothing() {
    let bench = bench(
        "CREATE FUNCTION same(s STRING) RETURNS BOOLEAN RETURN s = s;
         CREATE FUNCTION spread(x INT) RETURNS ARRAY<INT> RETURN TRANSFORM(ARRAY[1, 2], y => x * y);
         CREATE FUNCTION twice(s STRING) RETURNS STRING RETURN s + ' AS `' + s;
         CREATE STREAM b AS SELECT k, same(UUID()) AS same, TRANSFORM(ARRAY[10], y => spread(y + x)[2] + y) AS nested,
             EXPLODE(spread(k)) AS last, twice(s) AS s, twice(x) AS x FROM a WHERE twice(k) = 6;
         INSERT INTO a VALUES (3, 5, twice('')), (4, 0, '');",
    );
    assert_eq!(
        bench.last_value("B"),
        json!({ "SAME": true, "NESTED": [40], "LAST": 6, "S": " AS ` AS ` AS `", "X": 10 })
    );
}

#[test]
fn a_query_keeps_its_definitions_until_it_is_replaced() {
    let query = "CREATE OR REPLACE STREAM b AS SELECT k, twice(x) AS y FROM a;";
    let mut bench = bench(query);
    bench.must("CREATE OR REPLACE FUNCTION plus(x BIGINT, y BIGINT) RETURNS BIGINT RETURN x * y;");
    assert!(
        bench
            .engine
            .statuses()
            .last()
            .unwrap()
            .1
            .message
            .contains("CSAS_B_0")
    );

    for (statement, expected) in [("", 10), (query, 25)] {
        bench.must(&format!("{statement} INSERT INTO a VALUES (1, 5, '');"));
        assert_eq!(bench.last_value("B"), json!({ "Y": expected }));
    }
    bench.must("TERMINATE ALL; DROP FUNCTION twice(INT); DROP FUNCTION IF EXISTS twice;");
}

#[test]
fn a_stored_function_hides_a_built_in_one_of_a_later_release() {
    let mut bench = bench("");
    let command =
        json!({ "statement": "CREATE FUNCTION LOWER(S STRING) RETURNS STRING RETURN 'own';" });
    bench
        .engine
        .apply_record(100, None, Some(command.to_string().as_bytes()));
    bench.must(
        "CREATE STREAM b AS SELECT k, LOWER(s) AS s FROM a; INSERT INTO a VALUES (1, 1, 'A');",
    );
    assert_eq!(bench.last_value("B"), json!({ "S": "own" }));
}

#[test]
fn aggregates_add_remove_and_merge_in_each_format() {
    for format in ["JSON", "AVRO", "PROTOBUF"] {
        let mut bench = Bench::new(Default::default());
        bench.must(&SETUP.replace("JSON", format));
        bench.must(
            "CREATE TABLE b WITH (value_format='JSON') AS SELECT k, lowest(x) FILTER (WHERE x > 1) AS low,
                 COLLECT_LIST(x) FILTER (WHERE x <> 4) AS some, twice(MAX(x)) AS high FROM a GROUP BY k;
             CREATE TABLE c WITH (value_format='JSON') AS SELECT k, total(x) AS n FROM a WINDOW SESSION (1 SECOND) GROUP BY k;
             CREATE TABLE d WITH (value_format='JSON') AS SELECT s, total(x) FILTER (WHERE x < 9) AS n FROM t GROUP BY s;
             INSERT INTO a (k, x, ROWTIME) VALUES (1, 1, 0), (1, 4, 2000), (1, 2, 1000);
             INSERT INTO t VALUES (1, 9, 's'), (2, 5, 's'), (1, 1, 's'), (2, 2, 's');",
        );

        let expected = [
            json!({ "LOW": 2, "SOME": [1, 2], "HIGH": 8 }),
            json!({ "N": 7 }),
            json!({ "N": 3 }),
        ];
        assert_eq!(
            ["B", "C", "D"].map(|topic| bench.last_value(topic)),
            expected,
            "{format}"
        );
    }
}

#[test]
fn functions_work_in_views_joins_and_over() {
    let bench = bench(
        "CREATE VIEW v AS SELECT k, twice(x) AS y FROM a;
         CREATE STREAM b AS SELECT v.k AS k, plus(y, t.x) AS y FROM v JOIN t ON v.k = t.k;
         CREATE STREAM c AS SELECT k, total(x) FILTER (WHERE twice(x) > 2) OVER (PARTITION BY k ORDER BY ROWTIME) AS y FROM a;
         INSERT INTO t (k, x, ROWTIME) VALUES (1, 100, 0);
         INSERT INTO a (k, x, ROWTIME) VALUES (1, 3, 1), (1, 4, 2), (1, 1, 999999999);",
    );
    assert_eq!(
        ["B", "C"].map(|topic| bench.last_value(topic)),
        [json!({ "Y": 102 }), json!({ "Y": 7 })]
    );
}

#[test]
fn an_error_in_a_step_keeps_the_state() {
    let bench = bench(
        "CREATE AGGREGATE shares(x INT) RETURNS ARRAY<INT> WITH (STATE = ARRAY<INT>, INITIAL = NULL, ADD = ARRAY_CONCAT(state, ARRAY[6 / x]));
         CREATE TABLE b AS SELECT k, shares(x) AS n FROM a GROUP BY k;
         INSERT INTO a (k, x) VALUES (1, 2), (1, 0), (1, NULL), (1, 3);",
    );
    assert_eq!(
        std::mem::take(&mut *bench.log.lock()),
        ["Error computing an aggregate function: / by zero"]
    );
    assert_eq!(bench.last_value("B"), json!({ "N": [3, 2] }));
}

#[test]
fn mistakes_are_refused_with_their_reason() {
    refuses(
        "CREATE FUNCTION len(x INT) RETURNS INT RETURN x;",
        "built-in",
    );
    refuses(
        "CREATE FUNCTION twice(y INT) RETURNS INT RETURN y;",
        "already exists",
    );
    refuses(
        "CREATE FUNCTION f(x INT, x INT) RETURNS INT RETURN x;",
        "already in use",
    );
    refuses(
        "CREATE FUNCTION f(x INT) RETURNS INT RETURN k;",
        "Unknown column K",
    );
    refuses(
        "CREATE FUNCTION f(x BIGINT) RETURNS INT RETURN x;",
        "must return INTEGER",
    );
    refuses(
        "CREATE FUNCTION f(x INT) RETURNS INT RETURN SUM(x);",
        "cannot be used here",
    );
    refuses(
        "CREATE OR REPLACE FUNCTION plus(x BIGINT, y BIGINT) RETURNS BIGINT RETURN twice(1);",
        "PLUS calls TWICE calls PLUS",
    );
    refuses(
        "CREATE OR REPLACE FUNCTION plus(x BIGINT, y BIGINT) RETURNS BIGINT RETURN UNIX_TIMESTAMP();",
        "clock",
    );
    refuses(
        "CREATE VIEW v AS SELECT k, twice(x) AS y FROM a; DROP FUNCTION twice;",
        "view V",
    );

    let query = "CREATE OR REPLACE TABLE b AS SELECT k, lowest(x) AS n FROM a GROUP BY k;";
    let changed = "CREATE OR REPLACE AGGREGATE lowest(x INT) RETURNS INT WITH (STATE = INT, INITIAL = 0, ADD = x);";
    refuses(&format!("{query}{changed}{query}"), "upgrad");
    refuses("DROP FUNCTION plus;", "needs PLUS");
    refuses(
        "CREATE STREAM b AS SELECT k, twice(x) FROM a; DROP FUNCTION twice;",
        "CSAS_B_0",
    );
    refuses(
        "CREATE TABLE b AS SELECT s, lowest(x) FROM t GROUP BY s;",
        "table source",
    );
    refuses(
        "CREATE TABLE b AS SELECT k, lowest(x) FROM a WINDOW SESSION (1 HOUR) GROUP BY k;",
        "no MERGE",
    );
    refuses(
        "SELECT `F: CREATE FUNCTION F() RETURNS INT RETURN 1;`() FROM a;",
        "cannot contain",
    );
    refuses(
        "SELECT LEN(s) FILTER (WHERE x > 1) FROM a;",
        "needs an aggregate",
    );
    refuses("SELECT EXTRACT(HOURR FROM ROWTIME) FROM a;", "not a field");
    refuses(
        "SELECT ROWTIME + INTERVAL '1.5' MONTH FROM a;",
        "not an interval",
    );
    refuses("SELECT INTERVAL '1' DAY FROM a;", "only be added");

    for body in ["f#() + f#()", "f#()"] {
        let next = |n: u32| {
            format!(
                "CREATE FUNCTION f{}() RETURNS INT RETURN {};",
                n + 1,
                body.replace('#', &n.to_string())
            )
        };
        refuses(
            &format!(
                "CREATE FUNCTION f0() RETURNS INT RETURN 1; {}",
                (0..50).map(next).collect::<String>()
            ),
            "expands",
        );
    }
}

#[test]
fn the_new_words_stay_names() {
    let words = "INTERVAL FILTER EXTRACT ILIKE SIMILAR BOTH LEADING POSITION FOR RETURNS AGGREGATE CURRENT_DATE YEAR";
    for word in words.split(' ') {
        let bench = bench(&format!(
            "CREATE STREAM b AS SELECT k, LCASE(s) {word} FROM a;
             CREATE STREAM c AS SELECT TRIM({word}) {word}, k FROM b WHERE {word} LIKE '%' AND LEN({word}) > 0;
             INSERT INTO a VALUES (1, 1, ' A');"
        ));
        assert_eq!(bench.last_value("C"), json!({ word: "a" }));
    }
}
