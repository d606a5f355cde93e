//! Each test here passes as it stands, and fails with any one of its changes.
use crate::tester::{cases, script_tests};

#[track_caller]
fn only_passes_unchanged(
    text: &str,
    changes: &[(&str, &str)],
    run: fn(&str) -> Result<(), String>,
) {
    assert_eq!(run(text), Ok(()));
    for (right, wrong) in changes {
        assert!(text.contains(right), "{right}");
        assert!(
            run(&text.replacen(right, wrong, 1)).is_err(),
            "the test passes with {wrong}"
        );
    }
}

fn script(text: &str) -> Result<(), String> {
    script_tests(text).iter().try_for_each(|test| test.run())
}

#[test]
fn a_wrong_case_fails() {
    let text = r#"{"tests": [{"name": "totals",
      "statements": [
        "CREATE STREAM a (k INT KEY, b BIGINT, d DECIMAL(30, 10)) WITH (kafka_topic='a', value_format='JSON');",
        "CREATE TABLE t AS SELECT k, MAX(b) b, SUM(d) d FROM a WINDOW SESSION (1 SECOND) GROUP BY k;"],
      "inputs": [{"topic": "a", "key": 1, "value": {"b": 9007199254740993, "d": 12345678901234.0000000001}, "timestamp": 5}],
      "outputs": [{"topic": "T", "key": 1, "value": {"B": 9007199254740993, "D": 12345678901234.0000000001},
        "headers": [], "window": {"start": 5, "end": 5, "type": "session"}}],
      "post": {
        "sources": [{"name": "T", "type": "table", "schema": "K INT KEY, B BIGINT, D DECIMAL(30, 10)",
          "keyFormat": {"format": "KAFKA", "windowType": "SESSION"}, "valueFormat": "JSON"}],
        "topics": {"blacklist": ".*-other", "topics": [{"name": "a", "partitions": 4}]}}}]}"#;

    let changes = [
        (r#""B": 9007199254740993"#, r#""B": 9007199254740992"#),
        (
            r#""D": 12345678901234.0000000001"#,
            r#""D": 12345678901234.0000000002"#,
        ),
        (r#""end": 5"#, r#""end": 6"#),
        (
            r#""headers": []"#,
            r#""headers": [{"KEY": "h", "VALUE": "AA=="}]"#,
        ),
        (r#"[{"topic": "a""#, r#"[{"topic": "b""#),
        (r#""type": "table""#, r#""type": "stream""#),
        ("K INT KEY, B BIGINT", "K INT KEY, B INT"),
        (r#""windowType": "SESSION""#, r#""windowType": "HOPPING""#),
        (r#""valueFormat": "JSON""#, r#""valueFormat": "AVRO""#),
        (".*-other", ".*-changelog"),
        (r#"{"name": "a""#, r#"{"name": "missing""#),
        (r#""partitions": 4"#, r#""partitions": 2"#),
    ];
    only_passes_unchanged(text, &changes, |text| {
        cases(text)?.iter().try_for_each(|case| case.run())
    });
}

#[test]
fn a_wrong_script_fails() {
    let text = "
--@test: queries are controlled
--@expected.message: Expected another record
DEFINE least='1';
CREATE STREAM a (k INT KEY, n BIGINT) WITH (kafka_topic='a', value_format='AVRO', partitions=2);
CREATE STREAM b WITH (timestamp='n') AS SELECT * FROM a WHERE n > ${least};
ASSERT STREAM b (k INT KEY, n BIGINT) WITH (kafka_topic='B', value_format='AVRO', timestamp='N');
ASSERT TOPIC 'B' WITH (partitions=2);
ASSERT SCHEMA SUBJECT 'B-value';
SELECT n FROM b EMIT CHANGES;
PAUSE CSAS_B_0;
INSERT INTO a VALUES (1, 1), (2, 2);
RESUME CSAS_B_0;
ASSERT VALUES b (n) VALUES (2);
TERMINATE CSAS_B_0;
INSERT INTO a VALUES (3, 3);
ASSERT VALUES b (n) VALUES (3);";

    let changes = [
        ("least='1'", "least='0'"),
        ("kafka_topic='B'", "kafka_topic='b'"),
        ("'AVRO', timestamp='N'", "'JSON', timestamp='N'"),
        (", timestamp='N'", ""),
        ("TOPIC 'B'", "TOPIC 'C'"),
        ("(partitions=2)", "(partitions=3)"),
        ("'B-value'", "'B-key'"),
        ("SELECT n FROM b", "SELECT n FROM c"),
        ("RESUME CSAS_B_0;", ""),
        ("VALUES (2);", "VALUES (4);"),
        ("TERMINATE CSAS_B_0;", ""),
        ("Expected another record", "ASSERT VALUES b"),
    ];
    only_passes_unchanged(text, &changes, script);
}

#[test]
fn a_replaced_query_goes_on_with_its_state() {
    let text = "
CREATE STREAM a (k INT KEY, n INT) WITH (kafka_topic='a', value_format='JSON');
CREATE TABLE t AS SELECT k, SUM(n) AS total FROM a GROUP BY k;
INSERT INTO a VALUES (1, 1);
CREATE OR REPLACE TABLE t AS SELECT k, SUM(n) AS total FROM a WHERE n > 1 GROUP BY k;
INSERT INTO a VALUES (1, 1), (1, 5);
ASSERT VALUES t (k, total) VALUES (1, 1);
ASSERT VALUES t (k, total) VALUES (1, 6);";

    let changes = [
        (
            "SUM(n) AS total FROM a WHERE",
            "MAX(n) AS total FROM a WHERE",
        ),
        ("FROM a WHERE", "FROM a WINDOW TUMBLING (SIZE 1 DAY) WHERE"),
        ("n > 1", "n > 0"),
    ];
    only_passes_unchanged(text, &changes, script);
}
