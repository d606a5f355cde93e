//! Slots, publications and privileges.

use super::{Capture, TIMEOUT, Which, check, database, lines, parts, plugin, settings};
use crate::{database::Database, runner::until, server::PASSWORD};
use client::ByteCount;
use connect::{catalogue::TaskPlugin, record::SourceOffsets};
use std::time::Instant;

const NOTES: &str =
    "CREATE TABLE notes (id int PRIMARY KEY, note text); INSERT INTO notes VALUES (1, 'a');";

async fn slot(database: &Database, what: &str) -> Vec<String> {
    database
        .rows(&format!(
            "SELECT {what} FROM pg_replication_slots WHERE slot_name = current_database()"
        ))
        .await
}

async fn wait_until_free(database: &Database) {
    until(async || slot(database, "active").await == ["f"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_slot_follows_commits_only_and_also_while_the_tables_are_idle() {
    let (database, busy) = (
        database(Which::Postgres).await,
        database(Which::Postgres).await,
    );
    database.run(NOTES).await;

    let mut capture = Capture {
        commits: false,
        ..Capture::new(&settings(&database, &[])).await
    };
    let start = slot(&database, "confirmed_flush_lsn").await;
    database.run("INSERT INTO notes VALUES (2, 'b')").await;
    assert_eq!(
        capture.until_line("notes c 2,b").await,
        ["notes r 1,a", "notes c 2,b"]
    );
    busy.run(NOTES).await;

    let end = busy.rows("SELECT pg_current_wal_lsn() - '0/0'").await[0]
        .parse::<u64>()
        .unwrap();
    let deadline = Instant::now() + TIMEOUT;
    while capture
        .offsets
        .values()
        .all(|offset| offset["lsn_commit"].as_u64().unwrap() < end)
    {
        capture.go_on(deadline).await.unwrap();
    }

    assert_eq!(slot(&database, "confirmed_flush_lsn").await, start);
    capture.task.delivered(&capture.offsets).await.unwrap();
    let committed = capture.offsets.values().next().unwrap()["lsn_commit"].to_string();
    until(async || slot(&database, "confirmed_flush_lsn - '0/0'").await == [committed.as_str()])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_gap_fails_the_task_unless_the_settings_say_what_to_do() {
    let database = database(Which::Postgres).await;
    database.run(NOTES).await;
    let mut capture = Capture::new(&settings(&database, &[])).await;
    capture.until_line("notes r 1,a").await;
    let from = capture.offsets.clone();
    drop(capture);
    wait_until_free(&database).await;
    database.run("INSERT INTO notes VALUES (2, 'b')").await;
    database
        .run("SELECT pg_replication_slot_advance(current_database(), pg_current_wal_lsn())")
        .await;
    let failure = async |from: &SourceOffsets| {
        Capture::start(&settings(&database, &[]), from)
            .await
            .failure()
            .await
            .to_string()
    };
    assert!(failure(&from).await.contains("past the offset"));
    let mut future = from.clone();
    future
        .values_mut()
        .for_each(|offset| drop(offset.insert("lsn_commit".to_owned(), i64::MAX.into())));
    assert!(
        failure(&future)
            .await
            .contains("behind the end of the server's log")
    );

    database.run("INSERT INTO notes VALUES (3, 'c')").await;
    let trusting = settings(&database, &[("offset.mismatch.strategy", "trust_slot")]);
    assert_eq!(
        Capture::start(&trusting, &from)
            .await
            .until_line("notes c 3,c")
            .await
            .len(),
        1
    );
    wait_until_free(&database).await;
    database
        .run("SELECT pg_drop_replication_slot(current_database())")
        .await;
    assert!(failure(&from).await.contains("is gone"));
    let again = settings(
        &database,
        &[
            ("snapshot.mode", "when_needed"),
            ("slot.drop.on.stop", "true"),
        ],
    );
    assert_eq!(
        Capture::start(&again, &from)
            .await
            .until_line("notes r 3,c")
            .await
            .len(),
        3
    );

    let removed = async |settings| {
        plugin(settings)
            .connector
            .create(settings)
            .unwrap()
            .removed()
            .await
    };
    assert!(removed(&trusting).await[0].contains("pg_drop_replication_slot"));
    assert_eq!(removed(&again).await, [""; 0]);
    assert_eq!(slot(&database, "1").await, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_statements_that_the_check_prints_fix_the_problems() {
    let database = database(Which::Postgres).await;
    let user = format!("{}_reader", parts(&database).1);
    let password = PASSWORD.replace('\'', "''");
    database
        .run(&format!(
            "{NOTES} CREATE TABLE keyless (n int); CREATE USER {user} PASSWORD '{password}'"
        ))
        .await;
    let more = [
        ("database.user", user.as_str()),
        ("table.include.list", "public.notes,public.keyless"),
        ("publication.autocreate.mode", "filtered"),
        ("signal.data.collection", "public.signals"),
    ];
    let settings = settings(&database, &more);
    let mut problems = check(&settings).await;
    for part in [
        "ALTER ROLE",
        "CREATE PUBLICATION",
        "REPLICA IDENTITY FULL",
        "GRANT SELECT",
        "CREATE TABLE",
    ] {
        assert!(problems.contains(part), "{part}: {problems}");
    }
    // The second round publishes the new signal table.
    for _ in 0..2 {
        for problem in problems.lines() {
            database.run(problem.split_once("run: ").unwrap().1).await;
        }
        problems = check(&settings).await;
    }
    assert_eq!(problems, "");
    let mut capture = Capture::new(&settings).await;
    database.run("INSERT INTO keyless VALUES (1)").await;
    assert_eq!(
        capture.until_line("keyless c 1").await,
        ["notes r 1,a", "keyless c 1"]
    );
    assert_eq!(check(&settings).await, "");
    let second = super::settings(&database, &[("name", "second")]);
    assert!(
        check(&second)
            .await
            .contains("slot.name: names a slot that is in use")
    );
    assert!(
        check(&super::settings(
            &database,
            &[("database.password", "wrong")]
        ))
        .await
        .starts_with("database.password: ")
    );

    let plain = Database::new(Which::Postgres).await;
    assert!(
        check(&super::settings(&plain, &[]))
            .await
            .contains("ALTER SYSTEM SET wal_level = logical")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn snapshots_have_what_the_publication_has() {
    let database = database(Which::Postgres).await;
    let tables = "CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY HASH (id);
        CREATE TABLE parts_0 PARTITION OF parts FOR VALUES WITH (MODULUS 1, REMAINDER 0); INSERT INTO parts VALUES (1);
        INSERT INTO notes VALUES (2, 'b'); CREATE TABLE unpublished AS SELECT 1";
    database.run(&format!("{NOTES} {tables}")).await;

    let named = settings(&database, &[("table.include.list", "public.parts")]);
    assert!(
        check(&named)
            .await
            .contains("publish.via.partition.root=true")
    );
    database
        .run(
            "CREATE PUBLICATION dbz_publication FOR TABLE notes (id) WHERE (id > 1), parts WITH \
         (publish_via_partition_root)",
        )
        .await;

    let mut capture = Capture::new(&settings(&database, &[])).await;
    database
        .run("INSERT INTO notes VALUES (0, 'x'), (3, 'c'); INSERT INTO parts VALUES (2)")
        .await;
    assert_eq!(
        capture.until_line("parts c 2").await,
        ["notes r 2", "parts r 1", "notes c 3", "parts c 2"]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_table_that_is_rewritten_during_the_snapshot_is_not_taken_for_empty() {
    let database = database(Which::Postgres).await;
    database.run(NOTES).await;
    let mut capture = Capture::new(&settings(&database, &[])).await;
    database.run("ALTER TABLE notes ALTER id TYPE bigint").await;
    assert_eq!(capture.until_line("notes r 1,a").await.len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn showing_the_first_records_creates_nothing() {
    let database = database(Which::Postgres).await;
    database.run(NOTES).await;
    let settings = settings(&database, &[]);
    let TaskPlugin::Source(create) = &plugin(&settings).task else {
        panic!("it is a source")
    };

    let mut task = create(
        &plugin(&settings)
            .connector
            .definition
            .parse(&settings)
            .unwrap(),
    )
    .unwrap();
    task.will_be_shown();
    task.start(&SourceOffsets::new()).await.unwrap();
    assert_eq!(task.examples().await.unwrap().len(), 1);

    let mut records = Vec::new();
    while !task.is_at_end() {
        records.extend(task.poll(ByteCount::mib(1)).await.unwrap());
    }

    assert_eq!(lines(&records), ["notes r 1,a"]);
    assert_eq!(
        [
            slot(&database, "1").await,
            database.rows("SELECT 1 FROM pg_publication").await
        ]
        .concat(),
        [""; 0]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_check_finds_what_the_log_would_lack() {
    let database = database(Which::Postgres).await;
    let tables = "CREATE TABLE indexed (id int PRIMARY KEY, n int NOT NULL UNIQUE); ALTER TABLE indexed REPLICA IDENTITY USING INDEX indexed_n_key;
        CREATE TABLE keyless (n int); CREATE UNLOGGED TABLE fast (id int PRIMARY KEY); CREATE VIEW shown AS SELECT 1;
        CREATE PUBLICATION dbz_publication FOR ALL TABLES WITH (publish = 'insert, update')";
    database.run(&format!("{NOTES} {tables}")).await;
    for (more, expected) in [
        (
            ("table.include.list", "public.notes"),
            "publication.name: leaves out operations",
        ),
        (
            ("table.include.list", "public.indexed"),
            "the log lacks their keys",
        ),
        (
            ("table.include.list", "public.keyless"),
            "the log lacks their keys",
        ),
        (
            ("message.key.columns", "public.notes:note"),
            "the log lacks their keys",
        ),
        (
            ("table.include.list", r"public\.fast"),
            "`public.fast`, whose changes are not in the log",
        ),
    ] {
        let problem = check(&settings(&database, &[more])).await;
        assert!(problem.contains(expected), "{more:?}: {problem}");
        database.run(problem.split_once("run: ").unwrap().1).await;
        assert_eq!(check(&settings(&database, &[more])).await, "");
    }

    assert!(
        check(&settings(
            &database,
            &[("table.include.list", "public.shown")]
        ))
        .await
        .contains("the tables behind it")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_connector_sets_replica_identities() {
    let database = database(Which::Postgres).await;
    database
        .run(&format!(
            "{NOTES} CREATE TABLE keyless (n int); CREATE TABLE indexed (n int NOT NULL UNIQUE)"
        ))
        .await;

    let settings = settings(
        &database,
        &[(
            "replica.identity.autoset.values",
            "public.key.*:FULL, public.indexed:INDEX indexed_n_key",
        )],
    );
    assert_eq!(check(&settings).await, "");

    let mut capture = Capture::new(&settings).await;
    database
        .run("INSERT INTO keyless VALUES (1); DELETE FROM keyless")
        .await;
    capture.until_line("keyless d 1").await;

    let identities = "SELECT relreplident FROM pg_class WHERE relname IN ('indexed', 'keyless', 'notes') \
         ORDER BY relname";
    assert_eq!(database.rows(identities).await, ["i", "f", "d"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_composite_column_arrives_as_text() {
    let database = database(Which::Postgres).await;
    database
        .run(
            "CREATE TYPE pair AS (a int, b text); CREATE TABLE t (id int PRIMARY KEY, p pair); \
             INSERT INTO t VALUES (1, (2, 'x'))",
        )
        .await;

    let mut capture = Capture::new(&settings(&database, &[])).await;
    database.run("INSERT INTO t VALUES (2, (3, 'y'))").await;
    assert_eq!(
        capture.until_line("t c 2,(3,y)").await,
        ["t r 1,(2,x)", "t c 2,(3,y)"]
    );
}
