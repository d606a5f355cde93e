use connect_api::{
    Result,
    config_def::Settings,
    record::{Header, Record},
};
use schema::data::{Data, Schema, Value};

type Pairs<'a> = &'a [(&'a str, &'a str)];

fn settings(pairs: Pairs<'_>) -> Settings {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn apply(class: &str, pairs: Pairs<'_>, record: Record) -> Result<Option<Record>> {
    let plugin = crate::transformations()
        .into_iter()
        .find(|it| it.class.ends_with(class))
        .unwrap();
    plugin.create(&settings(pairs))?.apply(record)
}

fn order() -> Record {
    let micros = Schema::int64()
        .with_name("io.debezium.time.MicroTimestamp")
        .with_default(1_i64)
        .unwrap();
    let fields = Schema::structure()
        .field("eMail", Schema::string().optional())
        .field("n", Schema::int16())
        .field("made", micros);
    let value = Value::Struct(["A@B".into(), Value::Int16(2), Value::Int64(9)].into());
    Record {
        key: Data::new(Schema::string(), "k"),
        headers: vec![Header {
            key: "h".into(),
            value: Data::schemaless("eu"),
        }],
        ..Record::new(
            "orders",
            Data::new(fields.build().unwrap().with_name("Order"), value),
        )
    }
}

#[test]
fn copied_fields_keep_their_schema_and_place() {
    let pairs = [
        ("select", "*, lower(eMail) AS eMail"),
        ("topic", "ROWTOPIC + ROWHEADERS['h'] + rowkey"),
        ("key", "made"),
    ];
    let record = apply("Sql", &pairs, order()).unwrap().unwrap();
    assert_eq!(record.value.schema, order().value.schema);
    assert_eq!(
        record.value.value.as_struct().unwrap(),
        ["a@b".into(), Value::Int16(2), Value::Int64(9)]
    );
    assert_eq!(
        (&*record.topic, record.key.schema.unwrap().name()),
        ("orderseuk", Some("io.debezium.time.MicroTimestamp"))
    );
}

#[test]
fn without_a_schema_the_declared_types_are_checked() {
    let pairs = [
        (
            "functions",
            "CREATE FUNCTION half(x INT) RETURNS INT RETURN x / 2",
        ),
        ("columns", "n INT"),
        ("select", "*, STRUCT(ofN := half(n)) AS s"),
        ("drop", "n"),
    ];

    let run = |n: Value| {
        apply(
            "Sql",
            &pairs,
            Record::new(
                "t",
                Data::schemaless(Value::map([("n", n), ("o", true.into())])),
            ),
        )
    };

    let expected = Value::map([
        ("o", true.into()),
        ("s", Value::map([("ofN", Value::Int32(4))])),
    ]);
    assert_eq!(
        run(Value::Int64(8)).unwrap().unwrap().value,
        Data::schemaless(expected)
    );

    for wrong in [
        Value::Int64(1 << 40),
        Value::Float64(1.5),
        "1e999999999".into(),
    ] {
        assert!(run(wrong).unwrap_err().trace().contains("does not fit"));
    }
}

#[test]
fn an_error_is_never_null_unless_it_is_tried() {
    for (setting, text, expected) in [
        (
            "select",
            "*, IFNULL(MASK(eMail, 'XX', 'x', 'n', '-'), eMail) AS eMail",
            "has failed",
        ),
        ("select", "ARRAY[n / 0] AS a", "by zero"),
        ("select", "*, MASK(eMail) AS email", "only in case"),
        ("drop", "made.at", "inside the field"),
        ("drop", "email", "only in case"),
        ("select", "n,\n  mail", "line 2:3: Unknown column mail"),
        ("select", "n + 1", "needs a name"),
        ("where", "n >", "line 1:4"),
        ("where", "n", "must be a BOOLEAN"),
        ("topic", "eMail", "new topic"),
        ("topic", "ROWHEADERS['none']", "is NULL"),
    ] {
        let error = apply("Sql", &[(setting, text)], order())
            .unwrap_err()
            .trace();
        assert!(error.contains(expected), "{text}: {error}");
    }

    assert_eq!(
        apply("Sql", &[("where", "TRY(n / 0) IS NULL")], order()).unwrap(),
        Some(order())
    );
}

#[test]
fn tombstones_follow_their_setting() {
    let tombstone = || Record {
        value: Data::null(),
        ..order()
    };
    for (mode, topic) in [
        ("keep", Some("orders")),
        ("drop", None),
        ("evaluate", Some("k")),
    ] {
        let found = apply(
            "Sql",
            &[
                ("select", "n + 1 AS n"),
                ("topic", "ROWKEY"),
                ("tombstones", mode),
            ],
            tombstone(),
        );
        assert_eq!(
            found.unwrap(),
            topic.map(|topic| Record {
                topic: topic.into(),
                ..tombstone()
            })
        );
    }

    let predicate = crate::predicates()[0]
        .create(&settings(&[("where", "n = 2")]))
        .unwrap();
    assert_eq!(
        [order(), tombstone()].map(|it| predicate.test(&it).unwrap()),
        [true, false]
    );
}

#[test]
fn debeziums_classes_take_sql_and_no_scripts() {
    let filter = |language, topics| {
        apply(
            "Filter",
            &[
                ("language", language),
                ("condition", "value.n = 3"),
                ("topic.regex", topics),
            ],
            order(),
        )
    };
    assert_eq!(
        (filter("sql", "o.*").unwrap(), filter("sql", "o").unwrap()),
        (None, Some(order()))
    );
    assert!(
        filter("jsr223.groovy", "")
            .unwrap_err()
            .trace()
            .contains("value.op = 'u'")
    );

    for (expression, topic) in [
        ("IF(n = 2, 'two', NULL)", "two"),
        ("IF(n = 3, 'three', NULL)", "orders"),
    ] {
        let routed = apply(
            "Router",
            &[("language", "sql"), ("topic.expression", expression)],
            order(),
        );
        assert_eq!(&*routed.unwrap().unwrap().topic, topic);
    }
}
