//! CREATE OR REPLACE of queries with state.
use super::check;

fn sources(format: &str) -> String {
    format!(
        "CREATE STREAM s (k INT KEY, a INT, b INT) WITH (kafka_topic='s', value_format='{format}');
         CREATE STREAM r (k INT KEY, c INT, d INT) WITH (kafka_topic='r', value_format='{format}');
         CREATE TABLE t (k INT PRIMARY KEY, c INT, d INT) WITH (kafka_topic='t', value_format='{format}');
         CREATE TABLE u (k INT PRIMARY KEY, a INT, b INT) WITH (kafka_topic='u', value_format='{format}');"
    )
}

#[test]
fn a_join_gets_an_old_and_a_new_column_of_its_source() {
    for format in ["JSON", "JSON_SR", "AVRO", "PROTOBUF", "DELIMITED"] {
        for (kind, left, right_kind, right, on) in [
            ("STREAM", "s", "TABLE", "t", "ON s.k = t.k"),
            ("STREAM", "s", "STREAM", "r", "WITHIN 1 HOUR ON s.k = r.k"),
            ("TABLE", "u", "TABLE", "t", "ON u.k = t.k"),
            ("TABLE", "u", "TABLE", "t", "ON u.a = t.k"),
        ] {
            let create = format!(
                "CREATE OR REPLACE {kind} j WITH (value_format='JSON') AS SELECT {left}.k AS k"
            );
            check(&format!(
                "{} {create}, c FROM {left} JOIN {right} {on};
                 INSERT INTO {right} VALUES (1, 2, 3);
                 ALTER {right_kind} {right} ADD COLUMN e BIGINT;
                 {create}, c, d, e FROM {left} JOIN {right} {on} WHERE b > 0;
                 INSERT INTO {right} VALUES (2, 4, 5, 6);
                 INSERT INTO {left} VALUES (1, 1, 1), (2, 2, 1);
                 ASSERT VALUES j (k, c, d, e) VALUES (1, 2, 3, NULL);
                 ASSERT VALUES j (k, c, d, e) VALUES (2, 4, 5, 6);",
                sources(format)
            ));
        }
    }
}

#[test]
fn a_row_that_is_stored_by_position_has_no_value_in_a_new_column() {
    check(&format!(
        "{} CREATE STREAM j AS SELECT s.k, t.ROWTIME AS since FROM s JOIN t ON s.k = t.k;
         INSERT INTO t (ROWTIME, k, c) VALUES (7, 1, 2);
         ALTER TABLE t ADD COLUMN e BIGINT;
         CREATE OR REPLACE STREAM j AS SELECT s.k, t.ROWTIME AS since, c, e FROM s JOIN t ON s.k = t.k;
         INSERT INTO s VALUES (1, 1, 1);
         ASSERT VALUES j (since, c, e) VALUES (7, 2, NULL);",
        sources("JSON")
    ));
}

#[test]
fn an_aggregate_gets_a_filter_on_another_column() {
    for window in ["", "WINDOW TUMBLING (SIZE 1 HOUR)"] {
        let create =
            format!("CREATE OR REPLACE TABLE c AS SELECT a, COUNT(*) AS n FROM s {window}");
        check(&format!(
            "{} {create} GROUP BY a; INSERT INTO s VALUES (1, 1, 0);
             {create} WHERE b > 0 GROUP BY a HAVING COUNT(*) > 0; INSERT INTO s VALUES (1, 2, 0), (1, 1, 1);
             ASSERT VALUES c (a, n) VALUES (1, 1); ASSERT VALUES c (a, n) VALUES (1, 2);",
            sources("DELIMITED")
        ));
    }
}

#[test]
fn what_would_spoil_the_state_is_refused() {
    for (query, old, new, between, message) in [
        (
            "STREAM j AS SELECT s.k, c FROM s # JOIN t ON s.k = t.k",
            "",
            "LEFT",
            "",
            "joinType",
        ),
        (
            "STREAM j AS SELECT s.k, c FROM s JOIN r WITHIN # HOURS ON s.k = r.k",
            "1",
            "2",
            "",
            "WITHIN",
        ),
        (
            "TABLE j AS SELECT u.k, c FROM u JOIN t ON u.# = t.k",
            "a",
            "b",
            "",
            "foreign key",
        ),
        (
            "TABLE j AS SELECT c, COUNT(*) FROM t # GROUP BY c",
            "",
            "WHERE d > 0",
            "",
            "over a table",
        ),
        (
            "TABLE j AS SELECT a, COUNT(*) FROM s WINDOW SESSION (# HOURS) GROUP BY a",
            "1",
            "2",
            "",
            "window",
        ),
        (
            "STREAM j AS SELECT s.k, e FROM s JOIN (SELECT k, # AS e FROM t) q ON s.k = q.k",
            "c",
            "d",
            "",
            "subquery",
        ),
        (
            "STREAM j AS SELECT s.k, c FROM s JOIN t ON s.k = t.k",
            "",
            "",
            "ALTER TABLE t ADD COLUMN e INT;",
            "further columns",
        ),
    ] {
        let sources = sources("PROTOBUF_NOSR");
        let old = query.replace('#', old);
        let new = query.replace('#', new);
        check(&format!(
            "--@expected.message: {message}\n{sources} CREATE {old}; {between} CREATE OR REPLACE {new};"
        ));
    }
}
