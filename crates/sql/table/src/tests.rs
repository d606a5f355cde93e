//! The stored formats, which must never change, and the decisions of a commit.
use crate::{journal::to_json, *};
use sql_values::{TargetRows, Value, Zone};

const DESCRIPTION: &str = concat!(
    r#"{"columns":["#,
    r#"{"id":1,"name":"id","type":"numeric","modifier":-1,"isRequired":true},"#,
    r#"{"id":2,"name":"n","type":"int8","modifier":-1,"isRequired":true,"identity":"byDefault"},"#,
    r#"{"id":3,"name":"at","type":"timestamptz","modifier":3,"isRequired":false,"#,
    r#""default":{"text":"now()","zone":"UTC"}},"#,
    r#"{"id":4,"name":"ratio","type":"float8","modifier":-1,"isRequired":false},"#,
    r#"{"id":5,"name":"tags","type":"_text","modifier":-1,"isRequired":false,"missingValue":"{}"},"#,
    r#"{"id":6,"name":"ok","type":"bool","modifier":-1,"isRequired":false}],"#,
    r#""key":[1],"checks":[{"name":"positive","condition":{"text":"n > 0","zone":"UTC"}}]}"#,
);
const ROW: &str = r#"{"id":1.50,"n":9223372036854775807,"at":"2026-01-31 09:00:00.5+00","ratio":"NaN","tags":"{a,\"b c\"}","ok":true}"#;
const MOMENT: &str = concat!(
    r#"{"format":1,"number":1,"tables":{"00000000000000ff":{"topic":{"name":"t","id":"AQ"},"#,
    r#""version":1,"partitions":[{"end":0,"records":1,"rows":1}],"counters":{"2":1}}}}"#,
);

fn versions() -> Versions {
    Versions::new(serde_json::from_str(DESCRIPTION).unwrap())
}

fn row() -> Vec<Value> {
    let texts = [
        "1.50",
        "9223372036854775807",
        "2026-01-31 10:00:00.5+01",
        "NaN",
        "{a,b c}",
        "t",
    ];
    let parse = |(text, column): (&str, &TableColumn)| {
        Value::parse(text, column.kind(), &Zone::utc()).unwrap()
    };
    texts
        .into_iter()
        .zip(&versions().current().columns)
        .map(parse)
        .collect()
}

/// Inserts a row into a table that it has seen empty.
fn insertion() -> Commit {
    let codec = RowCodec::new(&versions());
    let mut draft = Draft::new(Snapshot::default());
    let mut reserve = |_| Ok(());
    let mut writer = draft.writer(&codec, &mut reserve);
    writer.next_number(1);
    writer.insert(&row()).unwrap();
    draft.apply(writer.finish().unwrap());

    Commit {
        described: [(255.into(), versions())].into(),
        written: [(255.into(), draft)].into(),
        ..Commit::default()
    }
}

fn moment(json: &str) -> Result<Option<Moment>, Loss> {
    Moment::read(Some(b"moment"), Some(json.as_bytes()))
}

#[test]
fn a_row_keeps_its_format() {
    let codec = RowCodec::new(&versions());
    let record = codec.encode(&row()).unwrap();

    assert_eq!(
        record,
        RowRecord {
            version: 1,
            key: r#"{"id":1.5}"#.into(),
            value: Some(ROW.into())
        }
    );
    assert_eq!(
        codec.decode(&record, &codec.all_columns()).unwrap(),
        Some(row())
    );
}

#[test]
fn an_index_does_not_serve_a_reader_of_further_versions() {
    use crate::copy::RowFormat;

    let known = versions();
    let mut renamed = known.current().clone();
    renamed.columns[0].name = "number".to_owned();
    let mut all = known.clone();
    all.push(renamed);

    let stored = RowCodec::new(&known).fingerprint();
    assert_eq!(stored, RowCodec::pinned(&known, &known).fingerprint());
    assert_ne!(stored, RowCodec::pinned(&known, &all).fingerprint());
}

#[test]
fn the_journal_keeps_its_format() {
    let topic = TopicIdentity {
        name: "t".to_owned(),
        id: "AQ".to_owned(),
    };
    let commit = Commit {
        created: [(255.into(), topic)].into(),
        ..insertion()
    };
    let entries = commit.after(&Moment::default()).unwrap();

    assert_eq!(
        entries.descriptions,
        [(
            "description/00000000000000ff/1".to_owned(),
            Some(DESCRIPTION.into())
        )]
    );
    assert_eq!(to_json(&entries.moment), MOMENT.as_bytes());
    assert_eq!(moment(MOMENT), Ok(Some(entries.moment)));
}

#[test]
fn a_later_format_is_refused_and_other_entries_are_skipped() {
    assert_eq!(
        moment(&MOMENT.replace(r#""format":1"#, r#""format":2"#)),
        Err(Loss::Unreadable)
    );
    assert_eq!(Moment::read(Some(b"position"), Some(b"?")), Ok(None));
}

#[test]
fn a_commit_conflicts_with_a_change_or_a_drop_of_its_table() {
    for last in [moment(MOMENT).unwrap().unwrap(), Moment::default()] {
        assert!(matches!(insertion().after(&last), Err(Error::Conflict)));
    }
}

#[test]
fn old_rows_are_read_by_the_ids_of_their_columns() {
    let mut versions = versions();
    let record = RowCodec::new(&versions).encode(&row()).unwrap();

    // One column is renamed. Another is dropped, and a new one takes its name.
    let mut next = versions.current().clone();
    next.columns[1].name = "count".to_owned();
    next.columns[4].id = versions.next_column_id();
    versions.push(next);

    let found = RowCodec::new(&versions).decode(&record, &[1, 4]).unwrap();
    assert_eq!(
        found,
        Some(vec![Value::Int(i64::MAX), Value::array(Vec::new())])
    );
}

#[test]
fn damaged_rows_are_errors() {
    let codec = RowCodec::new(&versions());
    for (version, json) in [
        (0, ROW),
        (2, ROW),
        (1, "[1]"),
        (1, "{}"),
        (1, r#"{"id":{}}"#),
        (1, &ROW[..20]),
    ] {
        let record = RowRecord {
            version,
            key: "{}".into(),
            value: Some(json.into()),
        };
        assert!(codec.decode(&record, &[0]).is_err(), "{version} {json}");
    }
}

/// A copy must give each column as the topic does, whether it has the types of the row or not.
fn check_copy(codec: &RowCodec, record: &RowRecord) {
    let mut selections = Vec::from_iter(codec.all_columns().into_iter().map(|it| vec![it]));
    selections.push(codec.all_columns().into_iter().rev().collect());

    for known in [Some(&versions()), None] {
        let packed = rows::Packer::new(known).pack(record).unwrap().unwrap();
        for columns in &selections {
            let expected = codec.decode(record, columns).ok().flatten();
            assert_eq!(codec.unpack(&packed, columns).ok(), expected, "{columns:?}");
        }
    }
}

#[test]
fn a_copy_reads_like_the_topic_after_any_migration() {
    let record = RowCodec::new(&versions()).encode(&row()).unwrap();
    let migrations: [fn(&mut Vec<TableColumn>); 6] = [
        |_| {},
        |columns| drop(columns.remove(1)),
        |columns| columns.swap(2, 5),
        |columns| columns[4].id = 7,
        |columns| columns[1].type_name = "numeric".to_owned(),
        |columns| {
            for column in &mut columns[1..] {
                column.type_name = "text".to_owned();
            }
        },
    ];

    for migrate in migrations {
        let mut all = versions();
        let mut next = all.current().clone();
        migrate(&mut next.columns);
        all.push(next);
        check_copy(&RowCodec::new(&all), &record);
    }
}

#[test]
fn a_value_that_sql_lacks_fails_only_its_column_in_a_copy() {
    let codec = RowCodec::new(&versions());
    let record = RowRecord {
        value: Some(ROW.replace("true", "\"maybe\"").into()),
        ..codec.encode(&row()).unwrap()
    };

    assert!(codec.decode(&record, &[5]).is_err());
    check_copy(&codec, &record);
}
