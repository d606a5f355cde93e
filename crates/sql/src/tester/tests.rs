mod beyond_ksqldb;
mod language;
mod mutations;
mod rules;
mod wrong_tests;

use super::{has_message, script_tests};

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
