//! ksqlDB's rules for sources, formats and functions.
use crate::tester::{Bench, script_tests};
use ksql_plan::text;
use schema::registry::{Definition, Format};
use serde_json::json;
use std::collections::BTreeMap;
use streams::InputRecord;

fn run(bench: &mut Bench, statements: &str) -> Result<(), String> {
    let statements = text::parse(statements).map_err(|error| error.to_string())?;
    statements
        .iter()
        .try_for_each(|parsed| bench.run(parsed))
        .map_err(|error| error.to_string())
}

#[test]
fn what_a_format_cannot_hold_is_refused() {
    for (columns, properties, message) in [
        (
            "m MAP<BIGINT, INT>",
            "value_format='DELIMITED'",
            "does not support type 'MAP'",
        ),
        ("m MAP<INT, INT> KEY, n INT", "format='AVRO'", "Map keys"),
    ] {
        let statement =
            format!("CREATE STREAM a ({columns}) WITH (kafka_topic='a', {properties});");
        let error = run(&mut Bench::new(BTreeMap::new()), &statement).unwrap_err();
        assert!(error.contains(message), "{error}");
    }
}

#[test]
fn a_topic_is_deleted_with_its_last_source_and_its_schemas() {
    let mut bench = Bench::new(BTreeMap::new());
    let create =
        |name| format!("CREATE STREAM {name} (n INT) WITH (kafka_topic='t', value_format='AVRO');");
    run(&mut bench, &(create("a") + &create("b"))).unwrap();
    let error = run(&mut bench, "DROP STREAM a DELETE TOPIC;").unwrap_err();
    assert!(
        error.contains("Found other data sources (B) using topic t"),
        "{error}"
    );
    run(
        &mut bench,
        "DROP STREAM b; DROP STREAM a DELETE TOPIC; ASSERT NOT EXISTS SCHEMA SUBJECT 't-value';",
    )
    .unwrap();
}

#[test]
fn protobuf_has_confluents_wrappers_options_and_maps() {
    let file = r#"syntax = "proto3"; import "google/protobuf/wrappers.proto";
        message Row {
          google.protobuf.StringValue NAME = 1;
          int32 SMALL = 2 [(confluent.field_meta) = { params: [{ key: "connect.type", value: "int16" }] }];
          repeated CountsEntry COUNTS = 3;
          message CountsEntry { string key = 1; int32 value = 2; }
        }"#;

    let mut bench = Bench::new(BTreeMap::new());
    let id = bench
        .registry()
        .register("a-value", &Definition::new(Format::Protobuf, file))
        .unwrap();
    run(
        &mut bench,
        "CREATE STREAM a WITH (kafka_topic='a', value_format='PROTOBUF');",
    )
    .unwrap();

    let schema = bench.catalogue().source("A").unwrap().schema.to_string();
    assert_eq!(
        schema,
        "`NAME` STRING, `SMALL` INTEGER, `COUNTS` MAP<STRING, INTEGER>"
    );

    let copy = |columns| {
        format!("CREATE STREAM b WITH (value_schema_id={id}) AS SELECT {columns} FROM a;")
    };
    let error = run(&mut bench, &copy("small, name")).unwrap_err();
    assert!(
        error.contains("value columns are changed, missing or reordered"),
        "{error}"
    );
    run(&mut bench, &copy("name, small")).unwrap();
    assert_eq!(bench.registry().latest("B-value").unwrap().id, id);
}

#[test]
fn only_a_cast_among_the_columns_is_an_invalid_select() {
    let mut bench = Bench::new(BTreeMap::new());
    run(
        &mut bench,
        "CREATE STREAM a (s STRING) WITH (kafka_topic='a', value_format='JSON');",
    )
    .unwrap();

    for (query, is_select) in [
        ("CAST(s AS ARRAY<INT>)[1] FROM a", true),
        ("s FROM a WHERE CAST(s AS ARRAY<INT>)[1] = 1", false),
    ] {
        let error = run(&mut bench, &format!("CREATE STREAM b AS SELECT {query};")).unwrap_err();
        assert!(
            error.contains("Cast of") && error.contains("Invalid Select: ") == is_select,
            "{error}"
        );
    }
}

#[test]
fn rows_are_written_with_the_key_schema_of_their_topic() {
    let key = r#"{"type":"record","name":"Key","fields":[{"name":"id","type":"int"}]}"#;
    let value = r#"syntax = "proto3"; message Value { int32 n = 7; }"#;
    let mut bench = Bench::new(BTreeMap::new());
    bench
        .registry()
        .register("t-key", &Definition::new(Format::Avro, key))
        .unwrap();
    bench
        .registry()
        .register("t-value", &Definition::new(Format::Protobuf, value))
        .unwrap();

    let statements =
        "CREATE STREAM t WITH (kafka_topic='t', key_format='AVRO', value_format='PROTOBUF');
        CREATE STREAM a (rowkey STRUCT<id INT> KEY, n INT) WITH (kafka_topic='a', format='JSON');
        INSERT INTO t SELECT * FROM a;
        INSERT INTO t VALUES (STRUCT(id := 1), 2);
        INSERT INTO a VALUES (STRUCT(id := 1), 3);";
    run(&mut bench, statements).unwrap();

    let records: Vec<_> = bench.records("t").collect();
    let keys: Vec<_> = records
        .iter()
        .map(|record| record.key.as_deref().unwrap())
        .collect();
    assert_eq!(keys, [[0, 0, 0, 0, 1, 2]; 2]);
    assert_eq!(
        records[0].value.as_deref().unwrap(),
        [0, 0, 0, 0, 2, 0, 7 << 3, 2]
    );
}

#[test]
fn the_branches_of_a_json_schema_are_columns() {
    let choice = r#"{"type":"object","properties":{"u":{"type":["integer","string"]}}}"#;
    let event = |name: &str| json!({ "type": "object", "properties": { name: { "type": "string" } }, "required": [name] });
    let events = json!({ "oneOf": [event("a"), event("b")] }).to_string();
    let branch = "`IO.CONFLUENT.CONNECT.JSON.ONEOF.FIELD.1`";
    for (schema, record, column) in [
        (choice, r#"{"u":"x"}"#, format!("u->{branch}")),
        (&events, r#"{"b":"x"}"#, format!("{branch}->b")),
    ] {
        let mut bench = Bench::new(BTreeMap::new());
        bench
            .registry()
            .register("a-value", &Definition::new(Format::Json, schema))
            .unwrap();

        let statements = format!(
            "CREATE STREAM a WITH (kafka_topic='a', value_format='JSON_SR');
             CREATE STREAM b WITH (value_format='JSON') AS SELECT {column} AS s FROM a;"
        );
        run(&mut bench, &statements).unwrap();

        let value = [&[0, 0, 0, 0, 1], record.as_bytes()].concat();
        bench
            .send(
                "a",
                &InputRecord {
                    value: Some(value.into()),
                    ..InputRecord::default()
                },
            )
            .unwrap();
        assert_eq!(
            bench.compare(&[json!({"topic": "B", "value": {"S": "x"}})]),
            Ok(()),
            "{schema}"
        );
    }
}

#[test]
fn records_are_read_as_leniently_as_ksqldb_reads_them() {
    for (format, bytes, expected) in [
        (
            "JSON",
            &b"\xef\xbb\xbf{\"n\": 1, \"s\": \"x\"} rest"[..],
            json!({"N": 1, "S": "x"}),
        ),
        (
            "DELIMITED",
            b"\"\",\xff",
            json!({"N": null, "S": "\u{fffd}"}),
        ),
    ] {
        let mut bench = Bench::new(BTreeMap::new());
        let statements = format!(
            "CREATE STREAM a (n INT, s STRING) WITH (kafka_topic='a', value_format='{format}');
             CREATE STREAM b WITH (value_format='JSON') AS SELECT * FROM a;"
        );
        run(&mut bench, &statements).unwrap();
        bench
            .send(
                "a",
                &InputRecord {
                    value: Some(bytes.into()),
                    ..InputRecord::default()
                },
            )
            .unwrap();
        assert_eq!(
            bench.compare(&[json!({"topic": "B", "value": expected})]),
            Ok(())
        );
    }
}

#[test]
fn functions_have_ksqldbs_results_at_their_edges() {
    for (call, expected) in [
        (r#"JSON_RECORDS('{"town":"Chur"}')['town']"#, "'Chur'"),
        (
            "TO_JSON_STRING(STRUCT(b := 1, a := 2))",
            r#"'{"A":2,"B":1}'"#,
        ),
        ("EXTRACTJSONFIELD('[1, null]', '$.1')", "'null'"),
        ("JSON_ARRAY_CONTAINS('[', 1)", "false"),
        (
            "ARRAY_LENGTH(MAP_KEYS(AS_MAP(ARRAY['a', 'b'], ARRAY[1])))",
            "2",
        ),
        ("MAP_KEYS(MAP('b' := 1, 'a' := 2))", "ARRAY['a', 'b']"),
        ("ARRAY[n, n / 0]", "ARRAY[1, NULL]"),
        ("ARRAY_SORT(ARRAY[SQRT(4), SQRT(-1), SQRT(1)])[1]", "1"),
        ("SLICE(ARRAY[1, 2], 1, 3)", "NULL"),
        ("INSTR(CAST(NULL AS STRING), 'a')", "0"),
        ("SPLIT_TO_MAP('a=1; b=2', ';', '=')[' b']", "'2'"),
    ] {
        let script = format!(
            "CREATE STREAM a (n INT) WITH (kafka_topic='a', value_format='JSON');
             CREATE STREAM b AS SELECT {call} AS r FROM a;
             INSERT INTO a VALUES (1);
             ASSERT VALUES b (r) VALUES ({expected});"
        );
        assert_eq!(script_tests(&script)[0].run(), Ok(()), "{call}");
    }
}

#[test]
fn nested_expressions_are_compiled_once_or_refused() {
    let nested = |wrap: fn(String) -> String| {
        let expression = (0..30).fold("b".to_owned(), |inner, _| wrap(inner));
        let statements = format!(
            "CREATE STREAM a (b BOOLEAN) WITH (kafka_topic='a', value_format='JSON');
             SELECT {expression} AS r FROM a EMIT CHANGES;"
        );
        run(&mut Bench::new(BTreeMap::new()), &statements)
    };
    assert_eq!(nested(|inner| format!("ARRAY[{inner}]")), Ok(()));
    let error =
        nested(|inner| format!("(CAST({inner} AS STRING) BETWEEN 'a' AND 'z')")).unwrap_err();
    assert!(error.contains("more than 500000 parts"), "{error}");
}

#[test]
fn a_large_number_keeps_its_digits_under_any_name() {
    let mut bench = Bench::new(BTreeMap::new());
    let statements = "CREATE STREAM a (n BIGINT) WITH (kafka_topic='a', value_format='JSON');
        CREATE STREAM b AS SELECT n AS `N AS ``x` FROM a;";
    run(&mut bench, statements).unwrap();

    let value = Some(r#"{"n": 9007199254740993.0}"#.into());
    bench
        .send(
            "a",
            &InputRecord {
                value,
                ..InputRecord::default()
            },
        )
        .unwrap();
    assert_eq!(
        bench.records("B").next().unwrap().value,
        Some(r#"{"N AS `x":9007199254740993}"#.into())
    );
}
