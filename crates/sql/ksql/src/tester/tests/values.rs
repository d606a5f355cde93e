//! Values stay exact, whichever version of a schema has written them.
use super::check;
use crate::tester::{Bench, definition};
use serde_json::{Value, json};
use streams::InputRecord;

/// Registers the versions, and reads a record of the first one twice: the first record of a schema takes another path.
#[track_caller]
fn check_read(
    format: &str,
    versions: &[Value],
    (columns, select): (&str, &str),
    payload: &[u8],
    expected: &Value,
) {
    let mut bench = Bench::new([].into());
    for version in versions {
        bench
            .registry()
            .register("a-value", &definition(version, &format.into()))
            .unwrap();
    }

    bench.must(&format!(
        "CREATE STREAM a {columns} WITH (kafka_topic='a', value_format='{format}');
         CREATE STREAM b WITH (value_format='JSON') AS SELECT {select} FROM a;"
    ));

    let prefix: &[u8] = if versions.is_empty() {
        b""
    } else {
        b"\0\0\0\0\x01"
    };
    for _ in 0..2 {
        bench
            .send(
                "a",
                &InputRecord {
                    value: Some([prefix, payload].concat().into()),
                    ..InputRecord::default()
                },
            )
            .unwrap();
        assert_eq!(bench.last_value("B"), *expected);
    }
}

fn record(name: &str, fields: &Value) -> Value {
    json!({ "type": "record", "name": name, "fields": fields })
}

#[test]
fn avro_is_resolved_at_each_level() {
    let old = json!([
        { "name": "n", "type": "int" }, { "name": "was", "type": "bytes" }, { "name": "u", "type": "int" },
    ]);
    let new = json!([
        { "name": "n", "type": "double" }, { "name": "now", "type": "string", "aliases": ["was"] },
        { "name": "u", "type": ["string", "long"] }, { "name": "added", "type": "int", "default": 9 },
    ]);
    let versions = [record("R", &old), record("R", &new)];
    let expected = json!({ "N": 3.0, "NOW": "x", "U": { "STRING": null, "LONG": 1 }, "ADDED": 9 });
    check_read("AVRO", &versions, ("", "*"), b"\x06\x02x\x02", &expected);

    let list = |items| {
        record(
            "L",
            &json!([{ "name": "l", "type": { "type": "array", "items": items } }]),
        )
    };
    check_read(
        "AVRO",
        &versions.map(list),
        ("", "*"),
        b"\x02\x06\x02x\x02\0",
        &json!({ "L": [expected] }),
    );
}

#[test]
fn protobuf_is_resolved_by_numbers() {
    let file = |name| {
        json!(format!(
            "syntax = \"proto3\"; message M {{ int32 {name} = 1; }}"
        ))
    };
    check_read(
        "PROTOBUF",
        &["was", "now"].map(file),
        ("", "*"),
        b"\0\x08\x07",
        &json!({ "NOW": 7 }),
    );

    let file = |(one, two)| {
        json!(format!(
            "syntax = \"proto3\"; message M {{ int32 {one} = 1; int32 {two} = 2; }}"
        ))
    };
    for (one, two) in [("B", "A"), ("B", "C")] {
        check_read(
            "PROTOBUF",
            &[("A", "B"), (one, two)].map(file),
            ("", "*"),
            b"\0\x08\x01\x10\x02",
            &json!({ one: 1, two: 2 }),
        );
    }
}

#[test]
fn finer_times_become_milliseconds() {
    for (property, unit, column, expected) in [
        ("logicalType", "timestamp-micros", "(t TIMESTAMP)", 1048),
        ("logicalType", "local-timestamp-nanos", "(t TIMESTAMP)", 1),
        ("logicalType", "time-micros", "(t TIME)", 1048),
        ("logicalType", "timestamp-micros", "", 1 << 20),
        (
            "connect.name",
            "io.debezium.time.MicroTimestamp",
            "(t TIMESTAMP)",
            1048,
        ),
    ] {
        let schema = record(
            "R",
            &json!([{ "name": "t", "type": ["null", { "type": "long", property: unit }] }]),
        );
        check_read(
            "AVRO",
            &[schema],
            (column, "*"),
            b"\x02\x80\x80\x80\x01",
            &json!({ "T": expected }),
        );
    }
}

#[test]
fn the_last_entry_of_a_key_wins() {
    let query = ("(m MAP<STRING, INT>)", "MAP_VALUES(m) AS v");
    let expected = json!({ "V": [2] });
    check_read("JSON", &[], query, br#"{"m":{"a":1,"a":2}}"#, &expected);
    check_read(
        "PROTOBUF_NOSR",
        &[],
        query,
        b"\n\x05\n\x01a\x10\x01\n\x05\n\x01a\x10\x02",
        &expected,
    );

    let schema = record(
        "R",
        &json!([{ "name": "m", "type": { "type": "map", "values": "int" } }]),
    );
    check_read(
        "AVRO",
        &[schema],
        query,
        b"\x04\x02a\x02\x02a\x04\0",
        &expected,
    );
}

#[test]
fn a_corrected_integer_leaves_no_rounding_error() {
    for format in ["JSON", "AVRO", "PROTOBUF"] {
        for (call, expected) in [
            ("AVG(b)", 2),
            ("STDDEV_SAMP(b)", 2),
            ("CORRELATION(b, -b)", -1),
        ] {
            check(&format!(
                "CREATE TABLE t (k INT PRIMARY KEY, g INT, b BIGINT) WITH (kafka_topic='t', value_format='{format}');
                 CREATE TABLE a AS SELECT g, {call} AS r FROM t GROUP BY g HAVING SUM(b) = 4;
                 INSERT INTO t VALUES (1, 1, 1), (2, 1, 1000000000000000000), (2, 1, 3);
                 ASSERT VALUES a (g, r) VALUES (1, {expected});"
            ));
        }
    }
}

#[test]
fn impossible_limits_and_windows_are_refused() {
    for (clauses, message) in [
        ("GROUP BY n LIMIT -1", "negative integers in the LIMIT"),
        (
            "WINDOW SESSION (1 HOUR, GRACE PERIOD -1 HOUR) GROUP BY n",
            "Grace period must not be negative",
        ),
        (
            "WINDOW HOPPING (SIZE 30 DAYS, ADVANCE BY 1 SECOND) GROUP BY n",
            "in 2592000 windows",
        ),
    ] {
        check(&format!(
            "--@expected.message: {message}
             CREATE STREAM a (n INT) WITH (kafka_topic='a', value_format='JSON'); SELECT COUNT(*) FROM a {clauses};"
        ));
    }
}
