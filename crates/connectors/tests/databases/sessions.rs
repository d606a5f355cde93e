//! Servers as they are run in production: behind a pooler, in another time zone, with other
//! defaults and with timeouts.

use super::{
    database::{Database, Which},
    runner::{json, nothing, offsets, poll, put, settings, sink, source, until, values},
    server::{Kind, Server},
    setup::unusual,
};
use connect::record::SourceOffsets;
use mysql_async::prelude::Queryable;
use schema::data::Value;
use std::sync::{Arc, LazyLock};

/// Its time zone is -05:00.
static UNUSUAL: LazyLock<Server> =
    LazyLock::new(|| Server::start_with(Kind::Mariadb, unusual(Kind::Mariadb), None));

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn rows_go_through_a_pooler_that_forgets_each_transaction() {
    let server = Box::leak(Box::new(Server::start_with(
        Kind::Postgres,
        unusual(Kind::Postgres),
        Some("transaction".to_owned()),
    )));
    let database = Database::on(server).await;
    database
        .run(
            "CREATE TYPE mood AS ENUM ('müde'); CREATE TABLE users (id serial primary key, mood \
             mood)",
        )
        .await;

    let mut writer = sink(&settings(
        &database,
        &[
            ("insert.mode", "upsert"),
            ("pk.mode", "record_value"),
            ("pk.fields", "id"),
        ],
    ))
    .await;

    let mut reader = source(
        &settings(&database, &[("mode", "incrementing")]),
        &SourceOffsets::new(),
    )
    .await;
    for round in 0..3 {
        let row = |id: i64| json("users", id, [("id", id.into()), ("mood", "müde".into())]);
        let rows: Vec<_> = (round * 400..round * 400 + 400).map(row).collect();
        assert!(put(&mut *writer, &rows).await.unwrap().rejected.is_empty());
        assert_eq!(
            values(&poll(&mut *reader, 400).await, "mood"),
            ["müde"; 400]
        );
    }
}

#[tokio::test]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_query_may_take_longer_than_the_statement_timeout() {
    let database = Database::new(Which::Postgres).await;
    let role =
        "CREATE ROLE hurried LOGIN PASSWORD 'x'; ALTER ROLE hurried SET statement_timeout = '3s'";
    database.run(role).await;

    let query = "SELECT id, pg_sleep(0.001)::text AS slow FROM generate_series(1, 3000) id";
    let more = [
        ("mode", "bulk"),
        ("query", query),
        ("poll.interval.ms", "3600000"),
        ("connection.user", "hurried"),
        ("connection.password", "x"),
    ];

    let mut task = source(&settings(&database, &more), &SourceOffsets::new()).await;
    assert_eq!(
        values(&poll(&mut *task, 3000).await, "id"),
        (1..=3000).map(|id| id.to_string()).collect::<Vec<_>>()
    );
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_session_relies_on_no_default_of_the_server() {
    let database = Database::on(&UNUSUAL).await;
    let columns = "id int primary key, name varchar(6) CHARACTER SET utf8mb4, loaded datetime DEFAULT \
         CURRENT_TIMESTAMP";
    database
        .run(&format!(
            "CREATE TABLE users ({columns}); CREATE TABLE old ({columns}) ENGINE=MyISAM"
        ))
        .await;
    let more = [
        ("mode", "incrementing"),
        ("incrementing.column.name", "id"),
        ("table.whitelist", "users"),
    ];
    let mut reader = source(&settings(&database, &more), &SourceOffsets::new()).await;
    let mut writer = sink(&settings(
        &database,
        &[("errors.tolerance", "all"), ("max.retries", "0")],
    ))
    .await;
    let user =
        |table, id: i64, name: &str| json(table, id, [("id", id.into()), ("name", name.into())]);
    for id in [1, 2] {
        writer.put(&[user("users", id, "Zürich")]).await.unwrap();
        assert_eq!(values(&poll(&mut *reader, 1).await, "name"), ["Zürich"]);
    }
    assert_eq!(
        database
            .rows("SELECT name, timestampdiff(hour, loaded, now()) FROM users")
            .await,
        ["Zürich|0"; 2]
    );

    // An idle connection that was closed costs no attempt.
    let others = "SELECT id FROM information_schema.processlist WHERE db = database() AND id <> \
         connection_id()";
    for id in database.rows(others).await {
        // One of those that looked for tables may have ended by now.
        let _ = database
            .mariadb()
            .await
            .query_drop(format!("KILL {id}"))
            .await;
    }
    until(async || database.rows(others).await.is_empty()).await;
    let reply = writer
        .put(&[
            user("old", 3, "a"),
            user("old", 4, "far too long"),
            user("old", 5, "b"),
            user("users", 6, "c"),
        ])
        .await
        .unwrap();
    assert!(
        matches!(&reply.rejected[..], [(1, error)] if error.to_string().contains("too long")),
        "{reply:?}"
    );
    assert_eq!(
        database.rows("SELECT id, name FROM old ORDER BY id").await,
        ["3|a", "5|b"]
    );
    assert_eq!(values(&poll(&mut *reader, 1).await, "name"), ["c"]);
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn statements_fit_the_largest_packet() {
    let database = Database::on(&UNUSUAL).await;
    database
        .run("CREATE TABLE pages (id int, text longtext)")
        .await;

    let page = |id: i64| {
        json(
            "pages",
            id,
            [
                ("id", id.into()),
                (
                    "text",
                    Value::string("x".repeat(if id == 7 { 2_000_000 } else { 100_000 })),
                ),
            ],
        )
    };

    let mut task = sink(&settings(
        &database,
        &[("errors.tolerance", "all"), ("max.retries", "0")],
    ))
    .await;
    let reply = task
        .put(&(0..32).map(page).collect::<Vec<_>>())
        .await
        .unwrap();
    assert!(
        matches!(&reply.rejected[..], [(7, error)] if error.to_string().contains("max_allowed_packet")),
        "{reply:?}"
    );
    assert_eq!(
        database
            .rows("SELECT count(*), count(DISTINCT id) FROM pages")
            .await,
        ["31|31"]
    );
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn statements_for_a_wide_table_fit_the_largest_packet() {
    let names: [String; 101] = std::array::from_fn(|index| format!("c{index}"));
    let database = Database::on(&UNUSUAL).await;
    database
        .run(&format!("CREATE TABLE wide ({} int)", names.join(" int, ")))
        .await;

    let row = |id: i64| {
        json(
            "wide",
            id,
            names.each_ref().map(|it| (it.as_str(), id.into())),
        )
    };
    let rows = Vec::from_iter((0..256).map(row));
    let mut task = sink(&settings(&database, &[("max.retries", "0")])).await;
    assert!(task.put(&rows).await.unwrap().rejected.is_empty());
    assert_eq!(database.rows("SELECT count(*) FROM wide").await, ["256"]);
}

/// The first row has 12:00 on the server's clock. Confluent's connector stores that as 12:00 in
/// UTC, and earlier releases stored the instant.
#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn positions_on_a_timestamp_of_mysql_go_on_without_a_gap() {
    const NOON: i64 = 1_714_564_800_000;
    const HOUR: i64 = 3_600_000;
    let database = Database::on(&UNUSUAL).await;
    database
        .run("CREATE TABLE users (id int, changed timestamp not null)")
        .await;

    let Database::Server { name, .. } = &database else {
        unreachable!("it is on a server")
    };
    let partition = Arc::new(
        [
            ("protocol".to_owned(), "1".into()),
            ("table".to_owned(), format!("{name}.users").into()),
        ]
        .into(),
    );

    for (zone, stored, expected) in [
        ("-05:00", NOON + 5 * HOUR, &["2", "3"][..]),
        ("-05:00", NOON, &["1", "2", "3"]),
        ("+09:00", NOON, &["2", "3"]),
        ("+09:00", NOON - 9 * HOUR, &["1", "2", "3"]),
    ] {
        let rows =
            "(1, '2024-05-01 12:00:00'), (2, '2024-05-01 15:00:00'), (3, '2024-05-01 16:00:00')";
        database
            .run(&format!(
                "SET time_zone = '{zone}'; DELETE FROM users; INSERT INTO users VALUES {rows}"
            ))
            .await;

        let session = format!("time_zone='{zone}'");
        let settings = settings(
            &database,
            &[
                ("mode", "timestamp"),
                ("timestamp.column.name", "changed"),
                ("connection.sessionVariables", &session),
            ],
        );

        let from = [(
            Arc::clone(&partition),
            [("timestamp".to_owned(), stored.into())].into(),
        )]
        .into();
        let records = poll(&mut *source(&settings, &from).await, expected.len()).await;
        assert_eq!(values(&records, "id"), expected, "{zone} {stored}");
        let instant = match zone {
            "-05:00" => "2024-05-01T21:00:00.000Z",
            _ => "2024-05-01T07:00:00.000Z",
        };
        assert_eq!(values(&records, "changed").last().unwrap(), instant);
        assert_eq!(offsets(&records)[&partition]["timestamp"], NOON + 4 * HOUR);

        // Its own positions repeat nothing.
        database
            .run(&format!(
                "SET time_zone = '{zone}'; INSERT INTO users VALUES (4, '2024-05-01 16:00:01')"
            ))
            .await;
        assert_eq!(
            values(
                &poll(&mut *source(&settings, &offsets(&records)).await, 1).await,
                "id"
            ),
            ["4"]
        );
    }
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn rows_wait_for_an_older_transaction_on_mariadb() {
    let database = Database::on(&UNUSUAL).await;
    database
        .run("CREATE TABLE users (id int primary key auto_increment, name text) ENGINE = InnoDB")
        .await;
    let mut defaults = settings(&database, &[("mode", "incrementing")]);
    defaults.remove("timestamp.delay.interval.ms");
    let mut task = source(&defaults, &SourceOffsets::new()).await;

    let mut slow = database.mariadb().await;
    slow.query_drop("START TRANSACTION").await.unwrap();
    slow.query_drop("INSERT INTO users (name) VALUES ('slow')")
        .await
        .unwrap();
    database
        .run("INSERT INTO users (name) VALUES ('quick'); COMMIT")
        .await;
    nothing(&mut *task).await;
    nothing(&mut *task).await;

    slow.query_drop("COMMIT").await.unwrap();
    assert_eq!(
        values(&poll(&mut *task, 2).await, "name"),
        ["slow", "quick"]
    );
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_timestamp_of_mysql_is_written_as_an_instant() {
    let database = Database::on(&UNUSUAL).await;
    database
        .run("CREATE TABLE users (id int primary key, at timestamp null)")
        .await;

    let at = Value::Timestamp(1_714_564_800_000);
    let row = [json("users", 0, [("id", 1.into()), ("at", at)])];
    let mut task = sink(&settings(&database, &[])).await;
    assert!(put(&mut *task, &row).await.unwrap().rejected.is_empty());
    assert_eq!(
        database.rows("SELECT UNIX_TIMESTAMP(at) FROM users").await,
        ["1714564800"]
    );
}

#[tokio::test]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn local_times_do_not_wait_for_utc() {
    let database = Database::on(&UNUSUAL).await;
    database
        .run("CREATE TABLE users (id int, changed datetime(6) not null)")
        .await;
    database
        .run(
            "SET time_zone = '+09:00'; INSERT INTO users VALUES (1, now(6)), (2, now(6) + \
             INTERVAL 1 HOUR)",
        )
        .await;
    let more = [
        ("mode", "timestamp"),
        ("timestamp.column.name", "changed"),
        ("connection.sessionVariables", "time_zone='+09:00'"),
    ];
    let mut task = source(&settings(&database, &more), &SourceOffsets::new()).await;
    assert_eq!(values(&poll(&mut *task, 1).await, "id"), ["1"]);
    nothing(&mut *task).await;
}
