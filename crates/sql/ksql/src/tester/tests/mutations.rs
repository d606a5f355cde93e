//! Damaged statements and records give errors, and never a panic.
use crate::tester::Bench;
use ksql_plan::text;
use std::collections::BTreeMap;
use streams::InputRecord;

const SOURCES: &str = "
CREATE STREAM a (k INT KEY, n INT, s STRING, l ARRAY<INT>) WITH (kafka_topic='a', value_format='JSON');
CREATE TABLE t (k INT PRIMARY KEY, n INT) WITH (kafka_topic='t', value_format='JSON');";

const STATEMENTS: [&str; 5] = [
    "WITH w AS ( SELECT k , n FROM a WHERE s LIKE 'x%' ) SELECT * FROM w UNION ALL SELECT k , l [ 1 ] FROM a EMIT CHANGES ;",
    "SELECT k , COUNT ( DISTINCT s ) c FROM a WINDOW TUMBLING ( SIZE 1 DAY ) GROUP BY k HAVING c > 1 EMIT CHANGES ;",
    "SELECT a . k , CASE WHEN t . n IN ( 1 , 2 ) THEN 1.5 END FROM a LEFT JOIN t ON a . k = t . k EMIT CHANGES ;",
    "INSERT INTO a ( k , l ) VALUES ( 1 , ARRAY [ 1 ] ) , ( - 2 , TRANSFORM ( ARRAY [ 2 ] , x => x / 2 ) ) ;",
    "DELETE FROM t WHERE k = 1 OR k IN ( 2 , 3 ) ;",
];

fn bench(statements: &str) -> Bench {
    let mut bench = Bench::new(BTreeMap::new());
    for parsed in text::parse(statements).unwrap() {
        bench.run(&parsed).unwrap();
    }
    bench
}

#[test]
fn statements_with_a_wrong_word_are_refused_or_read_back() {
    let mut bench = bench(SOURCES);
    for statement in STATEMENTS {
        let words: Vec<&str> = statement.split(' ').collect();
        for index in 0..words.len() {
            for other in
                words
                    .iter()
                    .step_by(3)
                    .chain(&["", "NULL", "*", "'", "9999999999999999999"])
            {
                let mut changed = words.clone();
                changed[index] = other;
                for parsed in text::parse(&changed.join(" ")).unwrap_or_default() {
                    if bench.run(&parsed).is_ok() {
                        let printed =
                            format!("{};", parsed.statement.to_string().trim_end_matches(';'));
                        assert!(text::parse(&printed).is_ok(), "{printed}");
                    }
                }
            }
        }
    }
}

#[test]
fn records_with_a_wrong_byte_are_read_or_logged() {
    for format in [
        "JSON",
        "JSON_SR",
        "AVRO",
        "PROTOBUF",
        "PROTOBUF_NOSR",
        "DELIMITED",
    ] {
        let (columns, values) = match format {
            "DELIMITED" => ("b BYTES", "'AA=='"),
            _ => (
                "m MAP<STRING, STRUCT<l ARRAY<DOUBLE>>>",
                "MAP('k' := STRUCT(l := ARRAY[1.5]))",
            ),
        };

        let mut bench = bench(&format!(
            "CREATE STREAM a (s STRING, d DECIMAL(5, 2), t TIME, z TIMESTAMP, {columns})
               WITH (kafka_topic='a', value_format='{format}');
             CREATE STREAM b AS SELECT * FROM a;
             INSERT INTO a VALUES ('a,b', 1.25, '10:00:00', '2026-01-31T10:00:00', {values});"
        ));
        let good = bench.records("a").next().unwrap().value.clone().unwrap();

        for index in 0..good.len() {
            let replaced = [0, 1, b'"', b'9', b'e', 0x7f, 0x80, 0xff]
                .map(|byte| [&good[..index], &[byte], &good[index + 1..]].concat());
            for bytes in replaced.into_iter().chain([good[..index].to_vec()]) {
                bench
                    .send(
                        "a",
                        &InputRecord {
                            value: Some(bytes.into()),
                            ..InputRecord::default()
                        },
                    )
                    .unwrap();
            }
        }

        assert!(
            bench.records("B").count() > 1 && !bench.log().is_empty(),
            "{format}"
        );
    }
}
