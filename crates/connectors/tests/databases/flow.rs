//! The example of `docs/connect/databases.md`, with a worker and a broker: rows of PostgreSQL go
//! into a topic, with one field masked and one added, and from there into another database.

use super::{
    database::{Database, Which},
    runner::until,
};
use connect::{Connect, catalogue::Catalogue, config_def::Settings, control::Target};
use std::time::{Duration, Instant};
use testkit::TestBroker;

const MANUAL: &str = include_str!("../../../../docs/connect/databases.md");

/// Returns the configurations that the page posts, by the connectors' names.
fn posted() -> Vec<(String, Settings)> {
    let bodies = MANUAL
        .split("-d '")
        .skip(1)
        .map(|rest| rest.split('\'').next().unwrap());
    let parse = |body: &str| {
        let request: serde_json::Value =
            serde_json::from_str(body).unwrap_or_else(|error| panic!("{error}: {body}"));
        let name = request["name"].as_str().unwrap().to_owned();
        (
            name,
            serde_json::from_value(request["config"].clone()).unwrap(),
        )
    };
    bodies.map(parse).collect()
}

/// Later rows would go out in clear.
#[tokio::test(flavor = "multi_thread")]
async fn a_misspelled_mask_of_a_table_without_rows_is_refused() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run(
            "CREATE TABLE a (id integer primary key); CREATE TABLE users (id integer primary key, \
         email text)",
        )
        .await;
    let broker = TestBroker::start();
    let address = [("bootstrap.servers".to_owned(), broker.address().to_string())].into();
    let worker = Connect::start(Catalogue::new(mainstem_connectors::all()), &address).unwrap();
    for (mode, field, is_right) in [
        ("incrementing", "emial", false),
        ("bulk", "emial", false),
        ("incrementing", "email", true),
    ] {
        let pairs = [
            ("connector.class", "JdbcSource"),
            ("mode", mode),
            ("topic.prefix", "shop-"),
            ("transforms", "mask"),
            ("transforms.mask.type", "MaskField$Value"),
            ("transforms.mask.fields", field),
        ];

        let own = database
            .settings()
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value));
        let mut settings: Settings = pairs
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .chain(own)
            .collect();
        settings.insert("name".to_owned(), "a".to_owned());

        let infos = worker.validate(&settings).await.unwrap();
        let errors: Vec<_> = infos
            .configs
            .iter()
            .flat_map(|info| &info.value.errors)
            .collect();
        let created = worker.create("a", settings, Target::Stopped).await;

        if is_right {
            assert!(errors.is_empty(), "{errors:?}");
            created.unwrap();
        } else {
            let advice = "did you mean email?";
            assert!(
                errors.iter().any(|error| error.contains(advice)),
                "{errors:?}"
            );
            assert!(created.unwrap_err().to_string().contains(advice));
        }
    }
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_manuals_example_copies_rows() {
    let from = Database::new(Which::Postgres).await;
    let to = Database::new(Which::Sqlite).await;
    from.run(
        "CREATE TABLE users (id serial primary key, name text, email text, joined timestamptz \
         default now())",
    )
    .await;
    from.run(
        "INSERT INTO users (name, email) VALUES ('Ada', 'ada@example.org'), ('Bob', \
         'bob@example.org')",
    )
    .await;

    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let folder = tempfile::tempdir().unwrap();
    let worker: Settings = [
        ("bootstrap.servers", broker.address().to_string()),
        (
            "key.converter",
            "org.apache.kafka.connect.json.JsonConverter".to_owned(),
        ),
        (
            "value.converter",
            "org.apache.kafka.connect.json.JsonConverter".to_owned(),
        ),
        (
            "offset.storage.file.filename",
            folder.path().join("offsets").display().to_string(),
        ),
    ]
    .map(|(key, value)| (key.to_owned(), value))
    .into();

    let connect = Connect::start(Catalogue::new(mainstem_connectors::all()), &worker).unwrap();
    for (name, mut config) in posted() {
        let database = if name == "shop" { &from } else { &to };
        let own = database
            .settings()
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value));
        config.extend(own.chain([("poll.interval.ms".to_owned(), "100".to_owned())]));
        if name == "copy" {
            config.remove("poll.interval.ms");
        }
        connect.put(&name, config).await.unwrap();
    }

    let deadline = Instant::now() + Duration::from_secs(60);
    let expected = ["1|Ada||shop", "2|Bob||shop"];
    loop {
        let tables = to
            .rows("SELECT name FROM sqlite_master WHERE name = 'shop-users'")
            .await;
        let rows = match tables.is_empty() {
            true => Vec::new(),
            false => {
                to.rows(r#"SELECT id, name, email, origin FROM "shop-users" ORDER BY id"#)
                    .await
            }
        };

        if rows == expected {
            break;
        }
        assert!(
            Instant::now() < deadline,
            "{rows:?}; {:?}",
            connect.connector("copy").await
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    connect.stop().await;
}

fn worker(broker: &TestBroker, more: &[(&str, &str)]) -> Connect {
    let address = broker.address().to_string();
    let pairs = [&[("bootstrap.servers", address.as_str())], more].concat();
    let settings = pairs
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .collect();
    Connect::start(Catalogue::new(mainstem_connectors::all()), &settings).unwrap()
}

fn config(database: &Database, pairs: &[(&str, &str)]) -> Settings {
    let pairs = pairs.iter().map(|(key, value)| (*key, (*value).to_owned()));
    database
        .settings()
        .into_iter()
        .chain(pairs)
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn numbers_of_plain_json_keep_their_digits() {
    let database = Database::new(Which::Sqlite).await;
    database
        .run(
            "CREATE TABLE prices (n text, x real); CREATE TABLE lines (id integer primary key, \
             line text)",
        )
        .await;
    database
        .run(r#"INSERT INTO lines (line) VALUES ('{"n": 1.123456789012345678, "x": 0.10000000000000001}')"#)
        .await;

    let broker = TestBroker::with(&[("group.initial.rebalance.delay.ms", "0")]);
    let worker = worker(&broker, &[("value.converter.schemas.enable", "false")]);
    let source = [
        ("connector.class", "JdbcSource"),
        ("mode", "incrementing"),
        ("table.whitelist", "lines"),
        ("topic.prefix", ""),
        ("value.converter", "StringConverter"),
        ("transforms", "line"),
        ("transforms.line.type", "ExtractField$Value"),
        ("transforms.line.field", "line"),
    ];
    worker.put("in", config(&database, &source)).await.unwrap();

    let sink = [
        ("connector.class", "JdbcSink"),
        ("topics", "lines"),
        ("table.name.format", "prices"),
    ];
    worker.put("out", config(&database, &sink)).await.unwrap();
    until(async || !database.rows("SELECT n FROM prices").await.is_empty()).await;
    assert_eq!(
        database.rows("SELECT n, x FROM prices").await,
        ["1.123456789012345678|0.1"]
    );
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_row_does_not_make_a_bulk_source_repeat_the_rows_before_it() {
    let database = Database::new(Which::Sqlite).await;
    database.run("CREATE TABLE prices (id integer primary key, price real); INSERT INTO prices VALUES (1, \
         1.5), (2, 'cheap')").await;
    let broker = TestBroker::start();
    let worker = worker(&broker, &[]);
    for (mode, restarts) in [("bulk", false), ("incrementing", true)] {
        let source = [
            ("connector.class", "JdbcSource"),
            ("mode", mode),
            ("topic.prefix", mode),
        ];
        worker.put(mode, config(&database, &source)).await.unwrap();

        let mut trace = None;
        until(async || {
            trace = worker
                .connector(mode)
                .await
                .unwrap()
                .tasks
                .first()
                .and_then(|task| task.status.trace.clone());
            trace.is_some()
        })
        .await;

        let trace = trace.unwrap();
        assert!(trace.contains("`cheap`"), "{trace}");
        assert_eq!(
            (
                trace.contains("Starts again after"),
                trace.contains("does not start again")
            ),
            (restarts, !restarts),
            "{trace}"
        );
    }
    worker.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_worker_can_show_passwords_for_a_backup() {
    let broker = TestBroker::start();
    let written = config(
        &Database::new(Which::Sqlite).await,
        &[
            ("connector.class", "JdbcSink"),
            ("connection.password", "secret"),
        ],
    );

    for (more, expected) in [
        (&[][..], "[hidden]"),
        (&[("rest.hide.passwords", "false")], "secret"),
    ] {
        let worker = worker(&broker, more);
        assert_eq!(worker.shown(&written)["connection.password"], expected);
        worker.stop().await;
    }
}
