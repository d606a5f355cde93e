use super::{columns::Naming, *};
use crate::decoding::decoder::{
    RegistryOutage, SourceDecoder,
    undeclared::{TopicRecord, UndeclaredDecoder},
};
use bytes::Bytes;
use query::{Value, Zone};

struct NoOutage;

impl RegistryOutage for NoOutage {
    fn failure(&self) -> Option<String> {
        None
    }
}

const ORDER: &str = r#"{"orderId":7,"price":1.50,"at":"2026-01-31T10:00:00.000001Z"}"#;

fn record(value: Option<&'static str>) -> InputRecord {
    InputRecord {
        value: value.map(|it| Bytes::from_static(it.as_bytes())),
        ..InputRecord::default()
    }
}

fn shape_of(sampled: &'static str) -> TopicShape {
    TopicShape::infer("t", vec![record(Some(sampled))], None).unwrap()
}

/// Returns what `*` shows of a topic with this sample.
fn star(sampled: &'static str, naming: Naming) -> String {
    let (columns, _) = shape_of(sampled).table("t", naming);
    let shown = columns.iter().filter(|it| !it.is_hidden);
    Vec::from_iter(shown.map(|it| format!("{} {}", it.name, it.kind.name()))).join(", ")
}

/// Returns what becomes of the fields of a value, in a topic whose sample is [`ORDER`].
fn decoded(value: Option<&'static str>, naming: Naming) -> String {
    let (columns, topic) = shape_of(ORDER).table("t", naming);
    let wanted = [0, 1, 2];
    let decoder = UndeclaredDecoder::new(&topic, (&columns, &wanted), None, Arc::new(NoOutage));

    let mut row = vec![Value::Null; columns.len()];
    let misfits = match decoder
        .unwrap()
        .decode(0, &record(value), &mut row)
        .unwrap()
    {
        TopicRecord::Row(misfits) => misfits,
        TopicRecord::NoRow => return "no row".to_owned(),
        TopicRecord::Unfit(_) => return "unfit".to_owned(),
    };

    let text = |index: usize| match &row[index] {
        Value::Null => "NULL".to_owned(),
        value => value.to_text(columns[index].kind, &Zone::utc()),
    };
    format!(
        "{}{}",
        wanted.map(text).join("|"),
        "!".repeat(misfits.len())
    )
}

#[test]
fn a_bare_name_shows_the_fields() {
    for (sampled, naming, expected) in [
        (
            ORDER,
            Naming::Bare,
            "orderId numeric, price numeric, at timestamptz",
        ),
        (
            ORDER,
            Naming::FormerBare,
            "orderid int8, price numeric, at text",
        ),
        ("a line", Naming::Bare, "body text"),
        ("a line", Naming::FormerBare, "rowval text"),
        ("\0\x07", Naming::Bare, "rowvalue jsonb"),
    ] {
        assert_eq!(star(sampled, naming), expected);
    }
}

#[test]
fn the_names_of_a_topic_differ_only_in_what_does_not_fit() {
    let order = "7|1.50|2026-01-31 10:00:00.000001+00";
    for (value, bare, qualified) in [
        (Some(ORDER), order, order),
        (
            Some(r#"{"ORDERID":8,"new":1}"#),
            "8|NULL|NULL",
            "8|NULL|NULL",
        ),
        (
            Some(r#"{"orderId":8,"price":"high"}"#),
            "unfit",
            "8|NULL|NULL!",
        ),
        (Some("oops"), "unfit", "NULL|NULL|NULL!"),
        (None, "no row", "NULL|NULL|NULL"),
    ] {
        assert_eq!(decoded(value, Naming::Bare), bare, "{value:?}");
        assert_eq!(decoded(value, Naming::Qualified), qualified, "{value:?}");
    }
}

/// Returns the first field of a value under its topic's bare name, and in a source with `*`.
fn in_both(value: &'static str) -> [String; 2] {
    let (columns, topic) = shape_of(value).table("t", Naming::Bare);
    let record = record(Some(value));

    let bare = UndeclaredDecoder::new(&topic, (&columns, &[0]), None, Arc::new(NoOutage)).unwrap();
    let mut bare_row = vec![Value::Null; columns.len()];
    bare.decode(0, &record, &mut bare_row).unwrap();

    let source = SourceDecoder::new(&topic.fields, None, Arc::new(NoOutage)).unwrap();
    let source_row = source.decode(0, &record).unwrap().row.unwrap().unwrap();

    [bare_row, source_row].map(|row| row[0].to_text(columns[0].kind, &Zone::utc()))
}

#[test]
fn a_source_reads_what_a_bare_name_reads() {
    let padded = format!(r#"{{"a":10.5{}}}"#, "0".repeat(126));
    for (value, expected) in [
        (r#"{"schema":{"type":"string"},"payload":"{\"a\":1}"}"#, "1"),
        (r#"{"schema":null,"payload":"\ufeff{\"a\":2}"}"#, "2"),
        (r#"{"schema":null,"payload":{"a":3}}"#, "3"),
        ("\u{feff}{\"a\":4}", "4"),
        (&*padded.leak(), "10.5"),
        (r#"{"a":10.50}"#, "10.50"),
    ] {
        assert_eq!(in_both(value), [expected; 2], "{value}");
    }
}

#[test]
fn a_key_that_is_a_string_with_json_is_text() {
    let key = br#"{"schema":{"type":"string"},"payload":"{\"id\":1}"}"#;
    let shape = plain::key_shape(&[key]);
    assert!(matches!(shape.content, KeyContent::Bare(Type::Text)));
}

#[test]
fn a_time_in_a_column_of_dates_is_not_cut_unnoticed() {
    let (columns, topic) = shape_of(r#"{"day":"2026-01-31"}"#).table("t", Naming::Bare);
    let bare = UndeclaredDecoder::new(&topic, (&columns, &[0]), None, Arc::new(NoOutage)).unwrap();
    let source = SourceDecoder::new(&topic.fields, None, Arc::new(NoOutage)).unwrap();

    for (value, is_cut) in [
        (r#"{"day":"2026-02-01"}"#, false),
        (r#"{"day":"2026-02-01T00:00:00Z"}"#, false),
        (r#"{"day":"2026-02-01T10:00:00Z"}"#, true),
    ] {
        let record = record(Some(value));
        let mut row = vec![Value::Null; columns.len()];
        let outcome = bare.decode(0, &record, &mut row).unwrap();
        assert_eq!(matches!(outcome, TopicRecord::Unfit(_)), is_cut, "{value}");

        source.decode(0, &record).unwrap().row.unwrap();
        assert_eq!(source.findings().get().is_empty(), !is_cut, "{value}");
    }
}
