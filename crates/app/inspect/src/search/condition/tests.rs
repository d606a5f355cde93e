use super::*;
use client::{Offset, consumer::Record};

const ORDER: &str = r#"{"id": 9007199254740993, "price": 19.99, "orderType": "Web", "note": null, "count": "12",
    "address": {"city": "St. Paul"}, "tags": ["a", "b"], "items": [{"n": 2}], "isPaid": true, "offset": 1}"#;

/// Returns whether a record with the key `42` and this value matches, and the notes.
fn judge(filter: &str, value: &str) -> (bool, Vec<String>) {
    let record = Record {
        offset: Offset(7),
        timestamp: 1_700_000_000_000,
        attributes: 0,
        offset_delta: 0,
        key: Some(b"42"),
        value: Some(value.as_bytes()),
        headers: Default::default(),
    };

    let key = Field::plain(b"42");
    let value = Field::plain(value.as_bytes());
    let mut condition = Condition::parse(filter).unwrap();
    let matches = condition.matches(&Subject {
        partition: 3,
        record: &record,
        key: Some(&key),
        value: Some(&value),
    });
    (matches, condition.notes())
}

#[test]
fn conditions_see_all_parts_of_a_record() {
    for (filter, expected) in [
        ("id = 9007199254740993", true),
        ("id = 9007199254740992", false),
        ("WHERE price = 19.99 AND price * 2 > 39;", true),
        ("value.address.city = 'St. Paul'", true),
        ("address->city LIKE 'St.%'", true),
        ("ordertype = 'Web' AND `orderType` <> 'web'", true),
        (
            "tags[2] = 'b' AND ARRAY_CONTAINS(tags, 'a') AND items[1].n = 2",
            true,
        ),
        ("isPaid AND note IS NULL", true),
        ("key = '42' AND key = 42 AND count > 9", true),
        ("partition = 3 AND offset = 7 AND value.offset = 1", true),
        (
            "timestamp > '2023-11-14T22:00:00' AND ROWTIME = 1700000000000",
            true,
        ),
        ("missing > 1 OR id IN (1, 9007199254740993)", true),
        ("missing > 1 AND id > 1", false),
        ("ordertype > 1 OR isPaid", true),
        ("NOT (ordertype > 1)", false),
        ("headers['none'] IS NULL AND value LIKE '%Paul%'", true),
    ] {
        assert_eq!(
            judge(filter, ORDER).0,
            expected,
            "{filter}: {:?}",
            judge(filter, ORDER).1
        );
    }
    assert!(judge("value = 'no JSON' AND id IS NULL", "no JSON").0);
}

#[test]
fn a_filter_that_cannot_match_says_why() {
    assert_eq!(
        judge("prize > 1", ORDER).1,
        ["no record so far has a value for PRIZE"]
    );
    assert!(
        judge("ordertype > 1", ORDER).1[0]
            .starts_with("the filter does not fit 1 record: Cannot compare")
    );
    assert!(judge("price", ORDER).1[0].ends_with("and not true or false"));
}

#[test]
fn text_that_is_no_condition_is_refused() {
    for filter in [
        "id >",
        "id = 1 LIMIT 3",
        "id = 1; DROP STREAM a",
        "NO_SUCH(id) = 1",
        &"(".repeat(3000),
    ] {
        assert!(Condition::parse(filter).is_err(), "{filter}");
    }
}

#[test]
fn times_compare_by_their_instant() {
    let value = r#"{"at": "2024-02-29T10:00:00.500Z", "due": "2024-03-01"}"#;
    for filter in [
        "value.`at` > '2024-02-29T10:00:00Z' AND value.`at` = '2024-02-29T11:00:00.5+01:00'",
        "value.at BETWEEN '2024-02-29' AND '2024-02-29 10:01'",
        "due = '2024-03-01' AND due >= '2024-03-01T00:00:00' AND due LIKE '%-01'",
    ] {
        assert_eq!(judge(filter, value), (true, Vec::new()), "{filter}");
    }
}

#[test]
fn a_pattern_finds_text_among_binary_bytes() {
    assert!(
        judge(
            "value LIKE '%ORD-4711%' AND value NOT LIKE '%4f52%'",
            "\n\x08ORD-4711\x10"
        )
        .0
    );
}
