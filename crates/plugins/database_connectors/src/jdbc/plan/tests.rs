use super::*;
use crate::{
    database::column::Kind,
    jdbc::group::{Group, append},
};
use client::TopicPartition;
use connect_api::record::Record;
use schema::data::Data;

fn rules() -> Rules {
    Rules {
        dialect: Dialect::Postgres,
        database: "shop".to_owned(),
        table_format: "${topic}".to_owned(),
        folds_case: false,
        normalize: false,
        insert_mode: InsertMode::Insert,
        key_mode: KeyMode::None,
        key_fields: Vec::new(),
        fields: Vec::new(),
        replace_null: true,
        plain_column: None,
        delete: false,
        is_debezium: false,
        has_named_types: false,
        truncate: false,
        is_zone_set: false,
        skips_deletes: false,
        skips_truncates: false,
        included: Vec::new(),
        excluded: Vec::new(),
        tables_of_topics: Vec::new(),
        zone: Zone::new(jiff::tz::TimeZone::UTC),
        epoch_fields: EpochFields {
            names: Vec::new(),
            per_microsecond: 1,
        },
    }
}

fn users() -> Table {
    let column = |name: &str, kind| Column {
        name: name.to_owned(),
        kind,
        optional: true,
    };
    Table {
        columns: vec![
            column("id", Kind::Int32),
            column("Name", Kind::String),
            column("__connect_topic", Kind::String),
            column("__connect_partition", Kind::Int32),
            column("__connect_offset", Kind::Int64),
        ],
        unique: vec![vec!["id".to_owned()]],
        ..Table::default()
    }
}

fn record(key: Value, value: Value) -> SinkRecord {
    let record = Record {
        key: Data::schemaless(key),
        ..Record::new("users", Data::schemaless(value))
    };
    SinkRecord {
        record,
        at: TopicPartition {
            topic: "users".into(),
            partition: 2,
        },
        offset: 40,
    }
}

/// Shows the change, its columns and its values, or why there is none.
fn plan(rules: &Rules, record: &SinkRecord) -> String {
    let table = rules.table("users").expect("it is a name");
    let place = Coordinates::new(record, rules.key_mode);
    match rules
        .row(&table, record, None, &place)
        .and_then(|row| row.fit(Some(&users()), &rules.zone, None))
    {
        Ok((shape, values)) => {
            let shape = shape.expect("it is the first row");
            let values: Vec<String> = values.iter().map(ToString::to_string).collect();
            format!(
                "{:?} {:?} {:?} {}",
                shape.change,
                shape.keys,
                shape.others,
                values.join(" ")
            )
        }
        Err(reason) => reason.to_string(),
    }
}

fn person() -> Value {
    Value::map([("id", Value::from(1)), ("name", "Ada".into())])
}

#[test]
fn key_modes() {
    let check = |rules: Rules, key: Value, expected: &str| {
        assert_eq!(plan(&rules, &record(key, person())), expected, "{rules:?}");
    };
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    check(rules(), Value::Null, r#"Insert [] ["id", "Name"] 1 Ada"#);
    check(
        Rules {
            key_mode: KeyMode::Kafka,
            ..rules()
        },
        Value::Null,
        r#"InsertOnce ["__connect_topic", "__connect_partition", "__connect_offset"] ["id", "Name"] users 2 40 1 Ada"#,
    );

    let upsert = Rules {
        insert_mode: InsertMode::Upsert,
        key_fields: names(&["id"]),
        ..rules()
    };
    let by_value = Rules {
        key_mode: KeyMode::RecordValue,
        ..upsert.clone()
    };
    let by_key = Rules {
        key_mode: KeyMode::RecordKey,
        ..upsert
    };
    check(
        by_value.clone(),
        Value::Null,
        r#"Upsert ["id"] ["Name"] 1 Ada"#,
    );
    check(by_key.clone(), 9.into(), r#"Upsert ["id"] ["Name"] 9 Ada"#);
    check(
        by_key.clone(),
        Value::map([("id", 8)]),
        r#"Upsert ["id"] ["Name"] 8 Ada"#,
    );
    check(
        Rules {
            insert_mode: InsertMode::Update,
            ..by_key.clone()
        },
        9.into(),
        r#"Update ["id"] ["Name"] Ada 9"#,
    );
    check(
        Rules {
            fields: names(&["id"]),
            ..rules()
        },
        Value::Null,
        r#"Insert [] ["id"] 1"#,
    );
    check(
        by_key,
        Value::Null,
        "the record has no key, and pk.mode=record_key needs one; set it with ValueToKey",
    );
    check(
        Rules {
            key_fields: names(&["name"]),
            ..by_value
        },
        Value::Null,
        "table `users` has no primary key or unique index on `Name`, which insert.mode=upsert \
         needs; create one, or name the columns of its key in pk.fields",
    );
}

#[test]
fn tombstones_delete_rows() {
    let rules = Rules {
        key_mode: KeyMode::RecordKey,
        key_fields: vec!["id".to_owned()],
        delete: true,
        ..rules()
    };
    assert_eq!(
        plan(&rules, &record(5.into(), Value::Null)),
        r#"Delete ["id"] [] 5"#
    );

    let kept = plan(
        &Rules {
            delete: false,
            ..rules
        },
        &record(5.into(), Value::Null),
    );
    assert!(kept.contains("delete.enabled=true"), "{kept}");
}

#[test]
fn what_does_not_fit_is_named() {
    let check = |value: Value, expected: &str| {
        assert_eq!(plan(&rules(), &record(Value::Null, value)), expected);
    };
    check(
        Value::map([("id", "x")]),
        "field `id`: the value `x` does not fit the type integer",
    );
    check(
        Value::map([("age", 1), ("size", 2)]),
        "table `users` has no column for `age`, `size`",
    );

    let plain = Rules {
        plain_column: Some("name".to_owned()),
        ..rules()
    };
    assert_eq!(
        plan(&plain, &record(Value::Null, "text".into())),
        r#"Insert [] ["Name"] text"#
    );
    check(
        "text".into(),
        "the record's value is `text`, not an object with fields; put it into one with HoistField",
    );
}

#[test]
fn topics_name_tables() {
    let check = |format: &str, normalize, expected: &str| {
        let rules = Rules {
            table_format: format.to_owned(),
            normalize,
            ..rules()
        };
        assert_eq!(
            rules
                .table("shop.users-1")
                .expect("it is a name")
                .to_string(),
            expected
        );
    };
    check("${topic}", false, "shop.users-1");
    check("kafka_${topic}", true, "kafka_shop_users_1");
    check("audit.all", false, "audit.all");
    check("`${topic}`", true, "shop_users_1");

    let parts = |dialect, format: &str, topic: &str| {
        let rules = Rules {
            dialect,
            table_format: format.to_owned(),
            ..rules()
        };
        let TableName {
            catalog,
            schema,
            name,
        } = rules.table(topic).expect("it is a name");
        [catalog, schema, Some(name)]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
    };
    use Dialect::{Mysql, Postgres, Sqlite};
    assert_eq!(parts(Mysql, "${topic}", "shop.users"), ["shop", "users"]);
    assert_eq!(parts(Mysql, "`${topic}`", "shop.users"), ["shop.users"]);
    assert_eq!(
        parts(Mysql, "copies.`${topic}`", "eu.shop.users"),
        ["copies", "eu.shop.users"]
    );
    assert_eq!(
        parts(Mysql, "kafka_${topic}", "eu.shop.users"),
        ["kafka_eu.shop.users"]
    );
    assert_eq!(
        parts(Postgres, "${topic}", "shop.public.users"),
        ["shop", "public", "users"]
    );
    assert_eq!(
        parts(Postgres, "${topic}", "eu.public.users"),
        ["eu.public.users"]
    );
    assert_eq!(
        parts(Postgres, r#""${topic}""#, "public.users"),
        ["public.users"]
    );
    assert_eq!(parts(Sqlite, "${topic}", "public.users"), ["public.users"]);
}

#[test]
fn other_unique_columns_are_noticed() {
    let check = |unique: &[&[&str]], generated: Option<&str>, expected: bool| {
        let unique = unique
            .iter()
            .map(|names| names.iter().map(|name| (*name).to_owned()).collect());
        let generated = generated.map(str::to_owned);
        let table = Table {
            columns: Vec::new(),
            unique: unique.collect(),
            generated,
            ..Table::default()
        };
        assert_eq!(
            table.has_other_key(&["id".to_owned()], &["email".to_owned()]),
            expected,
            "{table:?}"
        );
    };
    check(&[&["id"]], Some("id"), false);
    check(&[&["id"], &["email"]], None, true);
    check(&[&["id"], &["id", "email"]], None, true);
    check(&[&["number"], &["id"]], Some("number"), false);
    check(&[&["email"], &["id"]], Some("email"), true);
}

#[test]
fn neighbours_are_written_together() {
    let shape = |change| Shape {
        table: TableName::parse(Dialect::Postgres, "t"),
        change,
        keys: vec!["id".to_owned()],
        others: Vec::new(),
        has_other_key: false,
        spares_heirs: false,
    };

    let mut groups = Vec::new();
    let changes = [
        (Some(Change::Upsert), 1),
        (None, 2),
        (None, 1),
        (Some(Change::Delete), 1),
        (Some(Change::Upsert), 1),
    ];

    for ((change, id), value) in changes.into_iter().zip(0..) {
        append(
            &mut groups,
            change.map(shape),
            vec![Cell::Integer(id), Cell::Integer(value)],
        );
    }

    assert_eq!(
        groups.iter().map(Group::runs).collect::<Vec<_>>(),
        [vec![2, 1], vec![1], vec![1]]
    );
    groups.iter_mut().for_each(Group::keep_last);

    let values: Vec<Vec<&Cell>> = groups
        .iter()
        .map(|group| group.rows.iter().map(|row| &row[1]).collect())
        .collect();
    let [b, c, d, e] = [1, 2, 3, 4].map(Cell::Integer);
    assert_eq!(values, [vec![&b, &c], vec![&d], vec![&e]]);
}

#[test]
fn rows_of_the_same_shape_are_recognised() {
    let rules = rules();
    let record = record(Value::Null, person());
    let table = rules.table("users").expect("it is a name");
    let place = Coordinates::new(&record, rules.key_mode);
    let row = rules
        .row(&table, &record, None, &place)
        .expect("it has fields");
    let fit = |last: Option<&Shape>| {
        row.fit(Some(&users()), &rules.zone, last)
            .expect("it fits")
            .0
    };
    let first = fit(None);
    assert!(first.is_some() && fit(first.as_ref()).is_none());
    assert_eq!(
        fit(Some(&Shape {
            change: Change::Delete,
            ..first.clone().expect("it is there")
        })),
        first
    );
}
