//! The JDBC sink writes change events as they are.

use super::{CATALOGUE, Capture, Which, database, line, pairs, plugin, settings};
use crate::{
    database::Database,
    runner::{put, record, until},
};
use connect::{
    Connect,
    catalogue::TaskPlugin,
    config_def::Settings,
    connector::SinkTask,
    record::{SinkRecord, SourceRecord},
};
use schema::data::{Data, Value};
use testkit::TestBroker;

pub(super) const DEBEZIUM: &str = "io.debezium.connector.jdbc.JdbcSinkConnector";

pub(super) fn sink_settings(target: &Database, class: &str, more: &[(&str, &str)]) -> Settings {
    let mut settings = pairs(
        &[
            &[
                ("connector.class", class),
                ("insert.mode", "upsert"),
                ("delete.enabled", "true"),
            ],
            more,
        ]
        .concat(),
    );

    for (key, value) in target.settings() {
        settings.insert(
            if class == DEBEZIUM {
                key.replace(".user", ".username")
            } else {
                key.to_owned()
            },
            value,
        );
    }
    settings
}

fn sink(settings: &Settings) -> Box<dyn SinkTask> {
    let definition = &plugin(settings).connector.definition;
    // The worker keeps the class for itself.
    let mut own = settings.clone();
    own.remove("connector.class");
    assert_eq!(definition.review(&own), Ok(Vec::new()));
    let TaskPlugin::Sink(create) = &plugin(settings).task else {
        panic!("it is a sink")
    };
    create(&definition.parse(settings).unwrap()).unwrap()
}

async fn write(sink: &mut dyn SinkTask, records: &[SourceRecord]) {
    let convert = |(offset, it): (i64, &SourceRecord)| {
        record(
            &it.record.topic,
            offset,
            it.record.key.clone(),
            it.record.value.clone(),
        )
    };
    let records: Vec<SinkRecord> = (0..).zip(records).map(convert).collect();
    let rejected = put(sink, &records).await.unwrap().rejected;
    assert!(rejected.is_empty(), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_table_that_the_sink_creates_stays_equal_in_postgres() {
    let source = database(Which::Postgres).await;
    let target = database(Which::Postgres).await;
    let table = "CREATE TABLE t (id int PRIMARY KEY, n numeric, p numeric(6,2), d date, tm time, tz timetz, ts timestamp(3), tsz timestamptz,
        i interval, u uuid, j jsonb, b bit(9), by bytea, a int[], note text DEFAULT 'x', big text NOT NULL); ALTER TABLE t ALTER big SET STORAGE EXTERNAL;
        INSERT INTO t VALUES (1, 1.25, 2.5, '2024-02-29', '13:14:15.123456', '01:02:03+00', 'infinity', '2024-02-29 13:14:15.5+02', '01:00:00.5',
        gen_random_uuid(), '{\"a\": [1]}', '000000101', '\\x00ff', '{1,NULL}', NULL, repeat('x', 3000));
        INSERT INTO t (id, big, tsz) VALUES (2, '', '-infinity'), (3, '', NULL); CREATE TABLE u (id int PRIMARY KEY); INSERT INTO u VALUES (1)";
    source.run(table).await;

    let mut capture = Capture::new(&settings(&source, &[("skipped.operations", "none")])).await;
    let mut records = capture.until(|record| line(record) == "u r 1").await;
    source.run("UPDATE t SET p = 3 WHERE id = 1; UPDATE t SET id = 4 WHERE id = 2; DELETE FROM t WHERE \
         id = 3; TRUNCATE u; INSERT INTO u VALUES (2)").await;
    let more = [
        ("primary.key.mode", "record_key"),
        ("schema.evolution", "basic"),
        ("truncate.enabled", "true"),
    ];
    records.extend(capture.until(|record| line(record) == "u c 2").await);
    write(
        &mut *sink(&sink_settings(&target, DEBEZIUM, &more)),
        &records,
    )
    .await;

    for table in ["t", "u"] {
        let rows = async |database: &Database, prefix| {
            database
                .rows(&format!("SELECT * FROM {prefix}{table} ORDER BY id"))
                .await
        };
        assert_eq!(rows(&target, "shop_public_").await, rows(&source, "").await);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and MariaDB; run by cargo xtask interop databases"]
async fn arrays_of_decimals_and_times_stay_readable_in_json() {
    let source = database(Which::Postgres).await;
    let target = database(Which::Mariadb).await;
    source
        .run(
            "CREATE TABLE t (id int PRIMARY KEY, n numeric[], d date[], ts timestamp[]);
             INSERT INTO t VALUES (1, '{1.5,NULL}', '{2024-02-29}', '{2024-02-29 13:14:15}')",
        )
        .await;

    let mut capture = Capture::new(&settings(&source, &[])).await;
    let records = capture.until(|it| line(it).starts_with("t r 1")).await;
    let more = [
        ("primary.key.mode", "record_key"),
        ("schema.evolution", "basic"),
    ];
    let mut sink = sink(&sink_settings(&target, DEBEZIUM, &more));
    write(&mut *sink, &records).await;

    assert_eq!(
        target.rows("SELECT n, d, ts FROM shop_public_t").await,
        [r#"["1.5",null]|["2024-02-29"]|["2024-02-29 13:14:15"]"#]
    );
}

#[tokio::test]
async fn each_class_takes_events_without_schemas() {
    let event = |operation: &str, id: i32, name: &str| {
        let row = Value::map([
            ("id", Value::from(id)),
            ("name", name.into()),
            ("secret", "s".into()),
        ]);
        let side = if operation == "d" { "before" } else { "after" };
        let value = Value::map([
            ("op", operation.into()),
            ("source", Value::map([("table", "t")])),
            (side, row),
        ]);
        record(
            "shop.t",
            id.into(),
            Data::schemaless(Value::map([("id", id)])),
            Data::schemaless(value),
        )
    };

    let events = [
        event("r", 1, "a"),
        event("c", 2, "b"),
        event("u", 1, "c"),
        event("d", 2, "b"),
    ];
    let by_key = ("pk.mode", "record_key");
    let cases: [(_, &[_], _); 4] = [
        (
            "JdbcSinkConnector",
            &[by_key, ("table.name.format", "t")],
            "1|c|s",
        ),
        (
            "JdbcSinkConnector",
            &[
                by_key,
                ("table.name.format", "audit"),
                ("fields.whitelist", "op"),
            ],
            "1|u,2|d",
        ),
        (
            "io.aiven.connect.jdbc.JdbcSinkConnector",
            &[by_key, ("topics.to.tables.mapping", "shop.t:t")],
            "1|c|s",
        ),
        (
            DEBEZIUM,
            &[
                ("primary.key.mode", "record_key"),
                ("collection.name.format", "t"),
                ("field.exclude.list", "shop.t:secret"),
            ],
            "1|c|NULL",
        ),
    ];

    for (class, more, expected) in cases {
        let target = Database::new(Which::Sqlite).await;
        target.run("CREATE TABLE t (id int PRIMARY KEY, name text, secret text); CREATE TABLE audit (id \
             int PRIMARY KEY, op text)").await;
        assert!(
            put(&mut *sink(&sink_settings(&target, class, more)), &events)
                .await
                .unwrap()
                .rejected
                .is_empty()
        );
        let rows = [
            target.rows("SELECT * FROM t").await,
            target.rows("SELECT * FROM audit ORDER BY id").await,
        ];
        assert_eq!(rows.concat().join(","), expected, "{class}");
    }
}

#[tokio::test]
async fn debeziums_class_skips_a_delete_only_if_it_is_told_to() {
    let target = Database::new(Which::Sqlite).await;
    target.run("CREATE TABLE t (id int PRIMARY KEY)").await;
    let key = Data::schemaless(Value::map([("id", 1)]));
    let tombstone = [record("t", 0, key, Data::null())];

    let more = [
        ("primary.key.mode", "record_key"),
        ("delete.enabled", "false"),
    ];
    let mut settings = sink_settings(&target, DEBEZIUM, &more);
    let skipped = put(&mut *sink(&settings), &tombstone).await.unwrap();
    assert!(skipped.rejected.is_empty());

    settings.remove("delete.enabled");
    let refused = put(&mut *sink(&settings), &tombstone).await.unwrap();
    assert_eq!(refused.rejected.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_manuals_example_keeps_a_copy_equal() {
    const MANUAL: &str = include_str!("../../../../../docs/connect/change-data-capture.md");
    let source = database(Which::Postgres).await;
    let target = Database::new(Which::Sqlite).await;
    source
        .run(
            "CREATE TABLE customers (id int PRIMARY KEY, name text DEFAULT 'x'); INSERT INTO \
         customers VALUES (1, 'Ada'), (2, 'Bob')",
        )
        .await;

    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let folder = tempfile::tempdir().unwrap();
    let worker = pairs(&[
        ("bootstrap.servers", &broker.address().to_string()),
        (
            "offset.storage.file.filename",
            &folder.path().join("offsets").display().to_string(),
        ),
    ]);

    let connect = Connect::start(CATALOGUE.clone(), &worker).unwrap();
    for body in MANUAL
        .split("-d '")
        .skip(1)
        .take(2)
        .map(|rest| rest.split('\'').next().unwrap())
    {
        let request: serde_json::Value = serde_json::from_str(body).unwrap();
        let mut config: Settings = serde_json::from_value(request["config"].clone()).unwrap();
        if config.contains_key("database.hostname") {
            config.extend(
                settings(&source, &[])
                    .into_iter()
                    .filter(|(key, _)| key.starts_with("database.") || key == "slot.name"),
            );
        } else {
            config.extend(
                target
                    .settings()
                    .into_iter()
                    .map(|(key, value)| (key.to_owned(), value)),
            );
        }

        connect
            .put(request["name"].as_str().unwrap(), config)
            .await
            .unwrap();
    }

    let has = async |rows: &[&str]| {
        !target.rows("SELECT 1 FROM sqlite_master").await.is_empty()
            && target.rows("SELECT * FROM shop_public_customers").await == rows
    };
    until(async || has(&["1|Ada", "2|Bob"]).await).await;
    source
        .run("DELETE FROM customers WHERE id = 1; UPDATE customers SET name = NULL")
        .await;
    until(async || has(&["2|NULL"]).await).await;
    connect.stop().await;
}

/// Captures a value of each type, before and after an update beside it, and writes it into a column
/// of the same type.
async fn check_copies(which: Which, columns: &[(&str, &str)], modes: &[(&str, &str)]) {
    let source = database(which).await;
    let target = database(which).await;
    let definitions: Vec<_> = columns
        .iter()
        .enumerate()
        .map(|(index, (kind, _))| format!("c{index} {kind}"))
        .collect();
    let extension = if which == Which::Postgres {
        "CREATE EXTENSION hstore;"
    } else {
        ""
    };

    for database in [&source, &target] {
        database
            .run(&format!(
                "{extension} CREATE TABLE t (id int PRIMARY KEY, n int, {})",
                definitions.join(", ")
            ))
            .await;
    }

    let values: Vec<_> = columns.iter().map(|(_, value)| *value).collect();
    source
        .run(&format!(
            "INSERT INTO t VALUES (1, 0, {})",
            values.join(", ")
        ))
        .await;

    let mut capture = Capture::new(&settings(&source, modes)).await;
    source.run("UPDATE t SET n = 1").await;
    let records = capture
        .until(|record| line(record).starts_with("t u"))
        .await;
    let more = [
        ("primary.key.mode", "record_key"),
        ("collection.name.format", "t"),
    ];
    write(
        &mut *sink(&sink_settings(&target, DEBEZIUM, &more)),
        &records,
    )
    .await;

    let copy = target.rows("SELECT * FROM t").await;
    let original = source.rows("SELECT * FROM t").await;
    for (copy, original) in copy[0].split('|').zip(original[0].split('|')) {
        assert!(
            copy == original,
            "{modes:?}: {original:.99} became {copy:.99}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn columns_of_the_same_type_take_each_value_in_postgres() {
    let large = |item| format!("(SELECT array_agg({item}) FROM generate_series(1, 1536))");
    let [reals, numbers, times] = [
        "random()",
        "round(random()::numeric, 9) + 1e-10",
        "date_trunc('second', now() + random() * interval '9999 days')",
    ]
    .map(large);
    let columns = [
        ("bit(5)", "'00101'"),
        ("bit(12)", "'000000000101'"),
        ("bit(3)[]", "'{001,110}'"),
        ("numeric[]", "'{1.5,NULL,-20}'"),
        ("date", "'infinity'"),
        ("date", "'0044-03-15 BC'"),
        ("date[]", "'{-infinity,12026-01-01}'"),
        ("timestamp", "'-infinity'"),
        ("timestamp(3)", "'infinity'"),
        (
            "timestamptz[]",
            "'{infinity,0044-03-15 12:00+00 BC,12026-01-01}'",
        ),
        ("interval[]", "'{-01:02:03.5}'"),
        ("time[]", "'{01:02:03.5}'"),
        ("money", "'92233720368547758.07'"),
        ("hstore", r#"'a=>"b\"",c=>NULL'"#),
        ("inet", "'::1'"),
        ("int4range", "'[1,5)'"),
        ("real[]", &reals),
        ("numeric[]", &numbers),
        ("timestamp[]", &times),
    ];

    for mode in ["adaptive", "connect", "isostring"] {
        check_copies(Which::Postgres, &columns, &[("time.precision.mode", mode)]).await;
    }
    check_copies(
        Which::Postgres,
        &[("numeric", "'NaN'"), ("hstore", "'a=>b'")],
        &[
            ("decimal.handling.mode", "string"),
            ("hstore.handling.mode", "map"),
        ],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn columns_of_the_same_type_take_each_value_on_mariadb() {
    let columns = [
        ("time", "'-01:30:00'"),
        ("time(6)", "'-00:00:00.5'"),
        ("time", "'838:59:59'"),
        ("timestamp(3) NULL", "'2026-06-01 12:00:00.5'"),
        ("datetime", "'2026-06-01 12:00:00'"),
        ("bit(1)", "1"),
        ("bit(12)", "258"),
        ("year", "2026"),
        ("set('a', 'b')", "'a,b'"),
        ("float", "0.1"),
    ];
    check_copies(Which::Mariadb, &columns, &[]).await;
}
