mod beyond_ksqldb;
mod distinct;
mod functions;
mod language;
mod mutations;
mod operators;
mod replacing;
mod rules;
mod values;
mod wrong_tests;

use super::{has_message, script_tests};

#[track_caller]
fn check(script: &str) {
    assert_eq!(script_tests(script)[0].run(), Ok(()), "{script}");
}

impl super::Bench {
    #[track_caller]
    fn must(&mut self, statements: &str) {
        for parsed in ksql_plan::text::parse(statements).unwrap() {
            self.run(&parsed).unwrap();
        }
    }

    /// Returns the last value of a topic in JSON.
    #[track_caller]
    fn last_value(&self, topic: &str) -> serde_json::Value {
        assert_eq!(self.log(), [""; 0]);
        serde_json::from_slice(self.records(topic).last().unwrap().value.as_ref().unwrap()).unwrap()
    }
}

#[test]
fn a_sum_that_is_too_large_is_null_and_never_a_part_of_the_total() {
    let script = "
CREATE STREAM a (k INT KEY, i INT, d DECIMAL(3, 1), b BIGINT) WITH (kafka_topic='a', value_format='JSON');
CREATE TABLE t AS SELECT k, SUM(i) AS i, SUM(d) AS d, SUM(b) AS b FROM a GROUP BY k;
INSERT INTO a VALUES (1, 2147483647, 99.9, 9223372036854775807);
INSERT INTO a VALUES (1, 1, 0.1, 1);
INSERT INTO a VALUES (1, -1, -0.2, -1);
ASSERT VALUES t (k, i, d, b) VALUES (1, 2147483647, 99.9, 9223372036854775807);
ASSERT VALUES t (k, i, d, b) VALUES (1, null, null, null);
ASSERT VALUES t (k, i, d, b) VALUES (1, 2147483647, 99.8, null);
";
    for test in script_tests(script) {
        assert_eq!(test.run(), Ok(()));
    }
}

#[test]
fn only_the_link_of_an_expected_message_is_ignored() {
    let expected = "No key. See https://example.com/1 for more.\nAdd one.";
    assert!(has_message("No key. Add one.", expected));
    assert!(!has_message("No key.", expected) && !has_message("No value. Add one.", expected));
}

#[test]
fn a_test_runs_the_scripts_beside_it() {
    let folder = tempfile::tempdir().unwrap();
    let create = "CREATE STREAM a (n INT) WITH (kafka_topic='a', value_format='JSON'); INSERT INTO a VALUES (1);";
    std::fs::write(folder.path().join("a.sql"), create).unwrap();
    std::fs::write(folder.path().join("loop.sql"), "RUN SCRIPT 'loop.sql';").unwrap();

    let run = |test| script_tests(test)[0].run_in(folder.path());
    assert_eq!(
        run("RUN SCRIPT 'a.sql'; ASSERT VALUES a (n) VALUES (1);"),
        Ok(())
    );
    assert!(
        run("RUN SCRIPT 'loop.sql';")
            .unwrap_err()
            .contains("nested")
    );
    assert!(
        run("RUN SCRIPT 'none.sql';")
            .unwrap_err()
            .contains("cannot read")
    );
}

#[test]
fn expected_doubles_may_have_all_their_digits() {
    let file = r#"{"tests": [{"format": ["JSON", "AVRO"],
        "statements": ["CREATE STREAM a (d DOUBLE) WITH (kafka_topic='a', value_format='{FORMAT}');",
                       "CREATE STREAM b AS SELECT * FROM a;"],
        "inputs": [{"topic": "a", "value": {"d": 2674.4900000000002}}],
        "outputs": [{"topic": "B", "value": {"D": EXPECTED}}]}]}"#;
    for (expected, passes) in [
        ("2674.4900000000002", true),
        ("2674.49", true),
        ("2674.48", false),
    ] {
        for case in super::cases(&file.replace("EXPECTED", expected)).unwrap() {
            assert_eq!(case.run().is_ok(), passes, "{expected}");
        }
    }
}
