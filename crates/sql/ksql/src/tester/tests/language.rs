//! The language beyond ksqlDB's, and the rules that its published cases do not show.
use crate::tester::{ScriptTest, script_tests};

const SOURCES: &str = "
CREATE STREAM a (k INT KEY, x INT, y STRING) WITH (kafka_topic='a', value_format='JSON');
CREATE STREAM b (k INT KEY, x INT, y STRING) WITH (kafka_topic='b', value_format='JSON');
CREATE TABLE t (k INT PRIMARY KEY, x INT, y STRING) WITH (kafka_topic='t', value_format='JSON');
CREATE TABLE u (k INT PRIMARY KEY, x INT, y STRING) WITH (kafka_topic='u', value_format='JSON');
CREATE TABLE p (x INT PRIMARY KEY, y STRING PRIMARY KEY, n INT) WITH (kafka_topic='p', format='JSON');
CREATE TABLE q (y STRING PRIMARY KEY, x INT PRIMARY KEY, m INT) WITH (kafka_topic='q', format='JSON');
";

fn script(statements: &str) -> ScriptTest {
    script_tests(&format!("{SOURCES}{statements}")).remove(0)
}

#[track_caller]
fn passes(statements: &str) {
    if let Err(error) = script(statements).run() {
        panic!("{error}");
    }
}

#[track_caller]
fn refused(statements: &str, message: &str) {
    let error = script(statements).run().expect_err(statements);
    assert!(
        error.contains(message),
        "{statements}\ngave    {error}\nand not {message}"
    );
}

#[test]
fn several_rows_are_inserted_and_deleted() {
    passes(
        "INSERT INTO t VALUES (1, 10, 'a'), (2, 20, 'b');
        DELETE FROM t WHERE k IN (2, 1) OR 3 = t.k;
        ASSERT VALUES t VALUES (1, 10, 'a'); ASSERT VALUES t VALUES (2, 20, 'b');
        ASSERT NULL VALUES t (k) KEY (2); ASSERT NULL VALUES t (k) KEY (1); ASSERT NULL VALUES t (k) KEY (3);
        DELETE FROM p WHERE y = 'a' AND x IN (1, 2);
        ASSERT NULL VALUES p (x, y) KEY (1, 'a'); ASSERT NULL VALUES p (x, y) KEY (2, 'a');",
    );
    refused(
        "INSERT INTO t VALUES (1, 1, 'a'), (2, 'b', 'b');",
        "This is row 2. No row was written.",
    );
    refused(
        "INSERT INTO t (k, x) VALUES (1, 1), (2);",
        "Expected number columns and values to match",
    );

    for condition in [
        "x = 1",
        "k > 1",
        "k = 1 AND x = 1",
        "k = 1 AND k = 2",
        "k = x",
    ] {
        refused(
            &format!("DELETE FROM t WHERE {condition};"),
            "DELETE supports only conditions that give each key",
        );
    }

    refused("DELETE FROM p WHERE x = 1;", "each key column (X, Y)");
    refused("DELETE FROM t;", "DELETE needs a WHERE clause");
    refused("DELETE FROM a WHERE k = 1;", "A is a stream");
    refused(
        "CREATE TABLE o AS SELECT * FROM t; DELETE FROM o WHERE k = 1;",
        "a query computes it",
    );
}

#[test]
fn distinct_values_are_counted_exactly_and_can_go_again() {
    passes(
        "CREATE TABLE o AS SELECT y, COUNT(DISTINCT x) AS n FROM t GROUP BY y HAVING n < 3;
        INSERT INTO t VALUES (1, 7, 'a'), (2, 7, 'a'), (3, NULL, 'a'), (4, 8, 'a');
        DELETE FROM t WHERE k IN (1, 2);
        INSERT INTO t VALUES (5, 1, 'a'), (6, 2, 'a');
        ASSERT VALUES o VALUES ('a', 1); ASSERT VALUES o VALUES ('a', 1); ASSERT VALUES o VALUES ('a', 1);
        ASSERT VALUES o VALUES ('a', 2); ASSERT VALUES o VALUES ('a', 2); ASSERT VALUES o VALUES ('a', 1);
        ASSERT VALUES o VALUES ('a', 2); ASSERT NULL VALUES o (y) KEY ('a');",
    );
}

#[test]
fn an_alias_in_having_is_hidden_only_by_what_is_grouped_or_aggregated() {
    passes(
        "CREATE TABLE o AS SELECT k, SUM(x) AS x FROM a GROUP BY k HAVING x > 5 AND MAX(x) < 5;
        INSERT INTO a VALUES (1, 3, 'a'), (1, 4, 'a');
        ASSERT VALUES o VALUES (1, 7);",
    );
}

#[test]
fn streams_are_joined_on_several_columns() {
    passes(
        "CREATE STREAM o AS SELECT a.x AS x, a.y AS y, a.k AS l, b.k AS r
          FROM a JOIN b WITHIN 1 HOUR ON a.x = b.x AND b.y = a.y;
        INSERT INTO a VALUES (1, 1, 'a'), (2, 1, 'b'), (3, 1, NULL);
        INSERT INTO b VALUES (4, 1, NULL), (5, 2, 'b'), (6, 1, 'b');
        ASSERT VALUES o VALUES (1, 'b', 2, 6);",
    );
    passes(
        "CREATE STREAM o AS SELECT a.x AS x, a.y AS y, n FROM a LEFT JOIN p ON a.y = p.y AND a.x = p.x;
        INSERT INTO p VALUES (1, 'a', 10), (1, 'b', 20);
        INSERT INTO a VALUES (1, 1, 'b');
        DELETE FROM p WHERE x = 1 AND y = 'b';
        INSERT INTO a VALUES (2, 1, 'b'), (3, 1, NULL);
        ASSERT VALUES o VALUES (1, 'b', 20); ASSERT VALUES o VALUES (1, 'b', NULL); ASSERT VALUES o VALUES (1, NULL, NULL);",
    );
    passes(
        "CREATE STREAM o AS SELECT a.k AS k, t.y AS y FROM a LEFT JOIN t ON a.x = t.x AND a.k = t.k;
        INSERT INTO t VALUES (1, 5, 'found');
        INSERT INTO a VALUES (1, 6, 'a'), (1, 5, 'a');
        ASSERT VALUES o VALUES (1, NULL); ASSERT VALUES o VALUES (1, 'found');",
    );
}

#[test]
fn tables_are_joined_on_several_columns() {
    passes(
        "CREATE TABLE o AS SELECT p.y AS y, p.x AS x, n, m FROM p JOIN q ON p.x = q.x AND p.y = q.y;
        INSERT INTO p VALUES (1, 'a', 10), (1, 'b', 20);
        INSERT INTO q VALUES ('b', 1, 5);
        DELETE FROM q WHERE x = 1 AND y = 'b';
        ASSERT VALUES o (x, y, n, m) VALUES (1, 'b', 20, 5); ASSERT NULL VALUES o (x, y) KEY (1, 'b');",
    );
    passes(
        "CREATE TABLE o AS SELECT k, n FROM t JOIN p ON t.x = p.x AND t.y = p.y;
        INSERT INTO p VALUES (1, 'a', 10), (1, 'b', 20);
        INSERT INTO t VALUES (7, 1, 'b');
        DELETE FROM p WHERE x = 1 AND y = 'b';
        ASSERT VALUES o VALUES (7, 20); ASSERT NULL VALUES o (k) KEY (7);",
    );
}

#[test]
fn count_of_rows_counts_those_without_a_left_side() {
    passes(
        "CREATE TABLE o AS SELECT u.y AS y, COUNT(*) AS n FROM t RIGHT JOIN u ON t.k = u.k GROUP BY u.y;
        INSERT INTO u VALUES (1, 1, 'a');
        ASSERT VALUES o VALUES ('a', 1);",
    );
}

#[test]
fn streams_are_united() {
    passes(
        "CREATE STREAM o AS SELECT k, x FROM a UNION ALL SELECT k, 0.5 AS other FROM b UNION ALL SELECT k, -x FROM a;
        CREATE TABLE s AS SELECT y, SUM(x) AS x FROM (SELECT x, y FROM a UNION ALL SELECT x, y FROM b) GROUP BY y;
        INSERT INTO a VALUES (1, 10, 'a'); INSERT INTO b VALUES (2, 20, 'a');
        ASSERT VALUES o VALUES (1, 10); ASSERT VALUES o VALUES (1, -10); ASSERT VALUES o VALUES (2, 0.5);
        ASSERT VALUES s VALUES ('a', 10); ASSERT VALUES s VALUES ('a', 30);",
    );
    refused(
        "CREATE STREAM o AS SELECT k, x FROM a UNION ALL SELECT k, y FROM b;",
        "has the type INTEGER, and STRING in query 2",
    );
    refused(
        "CREATE STREAM o AS SELECT k, x FROM a UNION ALL SELECT k FROM b;",
        "has 2 columns, and query 2 has 1",
    );
    refused(
        "CREATE STREAM o AS SELECT k, x FROM a UNION ALL SELECT k, x FROM t;",
        "cannot combine a STREAM with a TABLE",
    );
}

#[test]
fn united_tables_keep_rows_with_the_same_key_apart() {
    passes(
        "CREATE TABLE o AS SELECT k, 't' AS origin, x FROM t UNION ALL SELECT k, 'u', x FROM u;
        CREATE TABLE s AS SELECT y, SUM(x) AS x FROM (SELECT x, y FROM t UNION ALL SELECT x, y FROM u) GROUP BY y;
        INSERT INTO t VALUES (1, 10, 'a'); INSERT INTO u VALUES (1, 5, 'a');
        DELETE FROM t WHERE k = 1;
        ASSERT VALUES o VALUES (1, 't', 10); ASSERT VALUES o VALUES (1, 'u', 5);
        ASSERT NULL VALUES o (k, origin) KEY (1, 't');
        ASSERT VALUES s VALUES ('a', 10); ASSERT VALUES s VALUES ('a', 15); ASSERT VALUES s VALUES ('a', 5);",
    );
    refused(
        "CREATE TABLE o AS SELECT k, x FROM t UNION ALL SELECT k, x FROM u;",
        "Select a different constant in each part",
    );
}

#[test]
fn subqueries_are_streams_and_tables() {
    passes(
        "CREATE TABLE o AS SELECT n, COUNT(*) AS keys FROM (SELECT COUNT(*) AS n FROM a GROUP BY k) GROUP BY n;
        INSERT INTO a VALUES (1, 0, 'a'), (2, 0, 'a'), (1, 0, 'a');
        ASSERT VALUES o VALUES (1, 1); ASSERT VALUES o VALUES (1, 2); ASSERT VALUES o VALUES (1, 1); ASSERT VALUES o VALUES (2, 1);",
    );
    passes(
        "CREATE TABLE o AS WITH big AS (SELECT k AS id, x FROM t WHERE x > 5), twice AS (SELECT id, x * 2 AS x FROM big)
          SELECT big.id AS id, twice.x AS x FROM big JOIN twice ON big.id = twice.id;
        INSERT INTO t VALUES (1, 6, 'a');
        ASSERT VALUES o VALUES (1, 12);",
    );
    passes(
        "CREATE STREAM o AS SELECT a.y AS y, total FROM a JOIN (SELECT y, SUM(x) AS total FROM t GROUP BY y) s ON a.y = s.y;
        INSERT INTO t VALUES (1, 2, 'a'), (2, 3, 'a'); DELETE FROM t WHERE k = 1;
        INSERT INTO a VALUES (1, 0, 'a');
        ASSERT VALUES o VALUES ('a', 3);",
    );
    passes(
        "CREATE TABLE o AS SELECT k, n FROM (SELECT k, COUNT(*) AS n FROM a WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY k) WHERE n > 1;
        INSERT INTO a (ROWTIME, k) VALUES (1100, 1), (1200, 1);
        ASSERT VALUES o (k, n, WINDOWSTART) VALUES (1, 2, 1000);",
    );
    refused(
        "CREATE TABLE o AS SELECT * FROM (SELECT x FROM t);",
        "reads a subquery that does not select its key",
    );
    refused(
        "CREATE STREAM o AS SELECT k, y FROM (SELECT k, x FROM a);",
        "column 'Y' cannot be resolved",
    );
    refused(
        "CREATE STREAM o AS SELECT * FROM (SELECT * FROM a LIMIT 1);",
        "LIMIT is not supported in a subquery",
    );
    refused(
        "CREATE STREAM o AS SELECT * FROM (SELECT * FROM a); DROP STREAM a;",
        "Cannot drop A",
    );
}

#[test]
fn what_is_refused_is_named_with_a_way_around() {
    for (statement, message) in [
        (
            "SELECT DISTINCT x FROM a;",
            "SELECT DISTINCT is not supported. Use GROUP BY",
        ),
        (
            "SELECT SUM(DISTINCT x) FROM a;",
            "DISTINCT in this function is not supported",
        ),
        (
            "SELECT x FROM a UNION SELECT x FROM b;",
            "UNION without ALL is not supported",
        ),
        (
            "SELECT x FROM a WHERE x > 1 EXCEPT SELECT x FROM b;",
            "EXCEPT is not supported",
        ),
        (
            "SELECT x FROM a WHERE x IN (SELECT x FROM b);",
            "A subquery in an expression is not supported",
        ),
        (
            "SELECT SUM(x) OVER (PARTITION BY k) FROM a;",
            "SUM OVER needs ORDER BY with the event time",
        ),
        (
            "SELECT * FROM a CROSS JOIN b;",
            "CROSS JOIN is not supported",
        ),
        (
            "SELECT * FROM a JOIN t USING (k);",
            "JOIN ... USING is not supported",
        ),
        (
            "SELECT * FROM t LIMIT 1 OFFSET 2;",
            "OFFSET is not supported",
        ),
        (
            "UPDATE t SET x = 1;",
            "UPDATE is not supported. INSERT the whole row",
        ),
        (
            "CREATE MATERIALIZED VIEW v AS SELECT * FROM t;",
            "CREATE MATERIALIZED VIEW is not supported",
        ),
        (
            "WITH RECURSIVE r AS (SELECT * FROM t) SELECT * FROM r;",
            "WITH RECURSIVE is not supported",
        ),
        (
            "CREATE STREAM o AS SELECT * FROM a ORDER BY x;",
            "ORDER BY is only supported at the end of a pull query",
        ),
        (
            "CREATE STREAM o AS SELECT * FROM a JOIN t ON a.x > t.x;",
            "A join needs an equality between its sides",
        ),
    ] {
        refused(statement, message);
    }
}

#[test]
fn statements_past_a_limit_are_refused() {
    let nested = |depth: usize| {
        format!(
            "CREATE STREAM o AS {}SELECT * FROM a{};",
            "SELECT * FROM (".repeat(depth),
            ")".repeat(depth)
        )
    };
    passes(&nested(16));
    refused(&nested(17), "nested at most 16 deep");
    refused(&nested(5000), "Statement is too large to parse");

    let doubled: Vec<String> = (1..40)
        .map(|n| {
            format!(
                "w{n} AS (SELECT * FROM w{0} UNION ALL SELECT * FROM w{0})",
                n - 1
            )
        })
        .collect();
    refused(
        &format!(
            "WITH w0 AS (SELECT * FROM a), {} SELECT * FROM w39;",
            doubled.join(", ")
        ),
        "at most 200 sources",
    );

    // A plan has brackets around each operation, and must be readable all the same.
    passes(&format!(
        "CREATE STREAM o AS SELECT * FROM (SELECT k, x{} AS x FROM a);",
        " + 1".repeat(150)
    ));
}

#[test]
fn statements_that_ksqldb_refuses_get_its_words() {
    let window = |window: &str| {
        format!("CREATE TABLE o AS SELECT k, COUNT(*) FROM a WINDOW {window} GROUP BY k;")
    };
    refused(
        &window("HOPPING (SIZE 1 DAY, ADVANCE BY 2 DAYS)"),
        "Window advancement interval should be",
    );
    refused(
        &window("TUMBLING (SIZE 0 DAYS)"),
        "Window size must be larger than zero",
    );

    let without_scans = "SET 'ksql.query.pull.table.scan.enabled'='false'; SELECT * FROM t WHERE";
    refused(
        &format!("{without_scans} k <> 1;"),
        "Bound on key columns '[`K` INTEGER KEY]' must currently be '='",
    );
    refused(
        &format!("{without_scans} k + 1 = 2;"),
        "A comparison must directly reference a key column",
    );

    for (statement, message) in [
        ("CREATE STREAM o AS SELECT k, x AS k FROM a;", "Value columns clash with key columns: `K`"),
        ("CREATE STREAM o AS SELECT rowkey, a.x FROM a JOIN t ON a.k = t.k;", ": Column 'ROWKEY' cannot be resolved."),
        (
            "CREATE STREAM o AS SELECT * FROM a JOIN t ON CAST(a.k AS STRING) = t.k;",
            "Invalid join. Key types differ: STRING vs INTEGER",
        ),
        (
            "CREATE TABLE w (k INT PRIMARY KEY, x INT) WITH (kafka_topic='w', format='JSON', window_type='SESSION');
             CREATE STREAM o AS SELECT * FROM a JOIN w ON a.k = w.k;",
            "Can not join windowed source to non-windowed source.",
        ),
        (
            "CREATE STREAM o (s STRING) WITH (kafka_topic='o', format='JSON', timestamp='s');",
            "without also specifying the timestamp_format",
        ),
        ("CREATE TYPE z AS INT; CREATE TYPE z AS STRING;", "already registered with type: INTEGER"),
        ("DROP TABLE a;", "Incompatible data source type is stream, but statement was DROP table"),
    ] {
        refused(statement, message);
    }
}
