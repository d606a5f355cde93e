//! Statements that ksqlDB refuses, and that a release of this server has accepted.
use super::check;

const FORMATS: [&str; 5] = ["JSON", "JSON_SR", "AVRO", "PROTOBUF", "PROTOBUF_NOSR"];

#[test]
fn group_by_needs_no_aggregate() {
    for format in FORMATS {
        for window in [
            "",
            "WINDOW TUMBLING (SIZE 1 HOUR)",
            "WINDOW SESSION (1 HOUR)",
        ] {
            check(&format!(
                "CREATE STREAM a (city STRING) WITH (kafka_topic='a', value_format='{format}');
                 CREATE TABLE t AS SELECT city, UCASE(city) AS name FROM a {window} GROUP BY city;
                 INSERT INTO a VALUES ('Bern'), ('Chur'), ('Bern');
                 ASSERT VALUES t (city, name) VALUES ('Bern', 'BERN');
                 ASSERT VALUES t (city, name) VALUES ('Chur', 'CHUR');
                 ASSERT VALUES t (city, name) VALUES ('Bern', 'BERN');"
            ));
        }
    }
}

#[test]
fn the_keys_of_a_map_have_any_type() {
    let keys = [
        ("INT", "-7"),
        ("BIGINT", "9007199254740993"),
        ("BOOLEAN", "true"),
        ("DOUBLE", "CAST(1.5 AS DOUBLE)"),
        ("DECIMAL(2, 1)", "1.5"),
        ("DATE", "CAST('2026-01-31' AS DATE)"),
        ("BYTES", "TO_BYTES('a', 'utf8')"),
        ("STRUCT<n INT>", "STRUCT(n := 1)"),
    ];

    for format in FORMATS {
        for (kind, key) in keys {
            check(&format!(
                "CREATE STREAM a (k INT KEY, m MAP<{kind}, STRING>) WITH (kafka_topic='a', value_format='{format}');
                 CREATE TABLE t AS SELECT k, EARLIEST_BY_OFFSET(m)[{key}] AS found FROM a GROUP BY k;
                 INSERT INTO a VALUES (1, MAP({key} := 'x')), (1, MAP({key} := 'y'));
                 ASSERT VALUES t (k, found) VALUES (1, 'x');
                 ASSERT VALUES t (k, found) VALUES (1, 'x');"
            ));
        }
    }
}

#[test]
fn values_that_cannot_begin_with_the_key_are_in_the_declared_order() {
    check(
        "CREATE STREAM a (name STRING, id INT KEY) WITH (kafka_topic='a', value_format='JSON');
         INSERT INTO a VALUES (1, 'x');
         INSERT INTO a VALUES ('y', 2);
         ASSERT VALUES a (id, name) VALUES (1, 'x');
         ASSERT VALUES a (id, name) VALUES (2, 'y');",
    );
}

#[test]
fn a_lambda_parameter_hides_a_column_that_the_lambda_does_not_use() {
    check(
        "--@expected.message: can't be a column name: X
         CREATE STREAM a (x INT) WITH (kafka_topic='a', value_format='JSON');
         CREATE STREAM b AS SELECT TRANSFORM(ARRAY[x, 5], x => x + 1) AS r FROM a;
         INSERT INTO a VALUES (1);
         ASSERT VALUES b (r) VALUES (ARRAY[2, 6]);
         CREATE STREAM c AS SELECT TRANSFORM(ARRAY[5], x => x + a.x) AS r FROM a;",
    );
}

#[test]
fn two_columns_can_read_one_header() {
    check(
        "CREATE STREAM a (n INT, b BYTES HEADER('h'), c BYTES HEADER('h')) WITH (kafka_topic='a', format='JSON');",
    );
}

#[test]
fn repeated_keys_hyphens_in_ids_and_sinks_with_headers_are_accepted() {
    check(
        "CREATE STREAM a (n INT, m INT) WITH (kafka_topic='a', value_format='JSON');
         CREATE STREAM h (n INT, b BYTES HEADER('h')) WITH (kafka_topic='h', value_format='JSON');
         CREATE TABLE t AS SELECT n, COUNT(*) AS c FROM a GROUP BY n, n;
         CREATE STREAM p AS SELECT n, m FROM a PARTITION BY n, n;
         INSERT INTO h WITH (query_id='a-to-h') SELECT n FROM a;
         INSERT INTO a VALUES (7, 8);
         ASSERT VALUES t (n, c) VALUES (7, 1);
         ASSERT VALUES p (n, m) VALUES (7, 8);
         ASSERT VALUES h (n) VALUES (7);
         TERMINATE `A-TO-H`;",
    );
}
