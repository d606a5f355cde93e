//! The binary log of MariaDB and MySQL: its variables, its files, and what only it can have.

use super::{Capture, Which, check, database, line, lines, parts, settings, start};
use crate::{
    database::Database,
    runner::until,
    server::{Kind, PASSWORD},
    setup,
};
use connect::record::SourceOffsets;

const NOTES: &str =
    "CREATE TABLE notes (id int PRIMARY KEY, note text); INSERT INTO notes VALUES (1, 'a');";

fn without_gtids(offsets: &SourceOffsets) -> SourceOffsets {
    let mut offsets = offsets.clone();
    offsets
        .values_mut()
        .for_each(|offset| assert!(offset.remove("gtids").is_some()));
    offsets
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn offsets_outlast_new_files_and_a_purged_log_fails_the_task_on_mariadb() {
    let database = Database::on(Box::leak(Box::new(start(Kind::Mariadb)))).await;
    database.run(NOTES).await;
    let plain = settings(&database, &[]);
    let mut capture = Capture::new(&plain).await;
    capture.until_line("notes r 1,a").await;
    let from = capture.offsets.clone();
    drop(capture);
    database
        .run(
            "INSERT INTO notes VALUES (2, 'b'); FLUSH BINARY LOGS; INSERT INTO notes VALUES (3, \
             'c')",
        )
        .await;
    // GTIDs count in place of the file, as on another server after a failover.
    let mut moved = from.clone();
    moved
        .values_mut()
        .for_each(|offset| drop(offset.insert("file".to_owned(), "other.000042".into())));
    let mut last_file = String::new();
    for from in [&from, &moved, &without_gtids(&from)] {
        let mut capture = Capture::start(&plain, from).await;
        assert_eq!(
            capture.until_line("notes c 3,c").await,
            ["notes c 2,b", "notes c 3,c"]
        );
        last_file = capture.offsets.values().next().unwrap()["file"]
            .as_str()
            .unwrap()
            .to_owned();
    }
    until(async || {
        database
            .run(&format!("PURGE BINARY LOGS TO '{last_file}'"))
            .await;
        database.rows("SHOW BINARY LOGS").await.len() == 1
    })
    .await;
    for from in [&from, &without_gtids(&from)] {
        let error = Capture::start(&plain, from)
            .await
            .failure()
            .await
            .to_string();
        assert!(
            error.starts_with("changes would be lost: the binary log does not have the offset"),
            "{error}"
        );
    }
    let again = settings(&database, &[("snapshot.mode", "when_needed")]);
    assert_eq!(
        Capture::start(&again, &from)
            .await
            .until_line("notes r 3,c")
            .await
            .len(),
        3
    );

    let password = PASSWORD.replace('\'', "''");
    database
        .run(&format!(
            "SET GLOBAL binlog_row_metadata = 'MINIMAL'; CREATE USER reader IDENTIFIED BY \
             '{password}'"
        ))
        .await;
    let reader = settings(&database, &[("database.user", "reader")]);
    let problems = check(&reader).await;
    assert_eq!(problems.lines().count(), 2, "{problems}");
    for problem in problems.lines() {
        database.run(problem.split_once("run: ").unwrap().1).await;
    }
    assert_eq!(check(&reader).await, "");
    let mut capture = Capture::new(&reader).await;
    database.run("INSERT INTO notes VALUES (4, 'd')").await;
    assert_eq!(capture.until_line("notes c 4,d").await.len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_session_that_logs_no_whole_rows_fails_the_task_on_mariadb() {
    for (variable, expected) in [
        ("binlog_format = 'STATEMENT'", "in place of its rows"),
        (
            "binlog_row_image = 'MINIMAL'",
            "without all of their columns",
        ),
    ] {
        let database = database(Which::Mariadb).await;
        database
            .run(&format!("{NOTES} CREATE TABLE other SELECT 1 AS id"))
            .await;

        let more = [
            ("snapshot.mode", "no_data"),
            ("table.include.list", "NS.notes"),
        ];
        let mut capture = Capture::new(&settings(&database, &more)).await;
        let from = capture.offsets.clone();
        database
            .run(&format!(
                "SET SESSION {variable}; UPDATE other JOIN notes USING (id) SET note = 'b'"
            ))
            .await;

        let error = capture.failure().await.to_string();
        assert!(error.contains(expected), "{error}");
        database.run("INSERT INTO notes VALUES (2, 'c')").await;
        let lenient = settings(
            &database,
            &[("event.processing.failure.handling.mode", "warn")],
        );
        assert_eq!(
            Capture::start(&lenient, &from)
                .await
                .until_line("notes c 2,c")
                .await
                .len(),
            1
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn the_log_has_the_values_that_a_snapshot_has_on_mariadb() {
    let database = database(Which::Mariadb).await;
    let (own, own_values, session) = match setup::mysqld() {
        None => (
            "u uuid, v uuid, ip inet6, hashed text UNIQUE",
            "'123e4567-e89b-12d3-a456-426614174000', '123e4567-e89b-42d3-a456-426614170000', \
             '2001:db8::1', 'h'",
            "",
        ),
        Some(_) => (
            "j json, v vector(2)",
            "JSON_EXTRACT('[70000]', '$[0]'), STRING_TO_VECTOR('[1.5,2]')",
            "SET binlog_transaction_compression = ON;",
        ),
    };

    let columns = format!(
        "y year, n int unsigned, g point, w varchar(9) CHARACTER SET utf16, e enum('é', 'a,b') CHARACTER SET latin1, l text CHARACTER SET latin1,
         f float, z int(6) zerofill, d decimal(5,5), t time(1), t4 time(4), long_char char(255) CHARACTER SET utf8mb4, big mediumtext,
         zh varchar(9) CHARACTER SET gbk, ru text CHARACTER SET cp1251, le char(2) CHARACTER SET utf16le, {own}"
    );
    let values = format!(
        "0, 4294967295, POINT(1, 2), 'ü😀', 'é', 'Ÿ', 1.2345678, 42, -0.00100, '-00:00:00.1', \
         '-12:34:56.7891', 'c', REPEAT('x', 700000), '中a', 'Ж', 'a', {own_values}"
    );
    database
        .run(&format!(
            "CREATE TABLE t (id int PRIMARY KEY, {columns}) ENGINE = InnoDB; INSERT INTO t VALUES \
         (1, {values})"
        ))
        .await;

    let mut capture = Capture::new(&settings(&database, &[])).await;
    // The event of the update is larger than `max_allowed_packet`.
    database
        .run(&format!("{session} UPDATE t SET id = 2"))
        .await;

    let records = capture
        .until(|record| line(record).starts_with("t d"))
        .await;
    let [read, deleted] = [(0, "after"), (1, "before")]
        .map(|(index, side)| records[index].record.value.get(side).unwrap());
    assert_eq!(read.fields().count(), deleted.fields().count());

    for ((name, read), (_, deleted)) in read.fields().zip(deleted.fields()) {
        assert!(
            read.value == deleted.value && read.schema == deleted.schema,
            "{name}: {read:.99?} and {deleted:.99?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn definitions_and_tables_without_transactions_have_events_on_mariadb() {
    let database = database(Which::Mariadb).await;
    database.run(NOTES).await;
    let more = [
        ("include.schema.changes", "true"),
        ("snapshot.mode", "schema_only"),
        ("skipped.operations", "none"),
    ];
    let mut capture = Capture::new(&settings(&database, &more)).await;
    database
        .run(
            "TRUNCATE notes; CREATE TABLE plain (n int) ENGINE = MyISAM; INSERT INTO plain VALUES \
         (1); INSERT INTO plain VALUES (2)",
        )
        .await;

    let records = capture.until(|record| line(record) == "plain c 2").await;
    assert_eq!(
        lines(&records),
        ["notes t", "shop -", "plain c 1", "plain c 2"]
    );
    assert_eq!(
        records[1].record.key.to_string(),
        format!("Struct{{databaseName={}}}", parts(&database).1)
    );
    assert!(
        records[1]
            .record
            .value
            .get("ddl")
            .unwrap()
            .to_string()
            .starts_with("CREATE TABLE plain")
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn the_changes_of_other_sources_are_left_out_on_mariadb() {
    let database = Database::on(Box::leak(Box::new(start(Kind::Mariadb)))).await;
    database.run(NOTES).await;
    let (other, session) = match setup::mysqld() {
        None => ("0-77", "SET server_id = 77"),
        Some(_) => (
            "aaaaaaaa-.*",
            "SET gtid_next = 'aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1'",
        ),
    };

    let from = Capture::new(&settings(&database, &[("snapshot.mode", "no_data")]))
        .await
        .offsets;
    database
        .run(&format!("{session}; INSERT INTO notes VALUES (2, 'b')"))
        .await;
    database.run("INSERT INTO notes VALUES (3, 'c')").await;

    for (filters, count) in [("true", 1), ("false", 2)] {
        let more = [
            ("gtid.source.excludes", other),
            ("gtid.source.filter.dml.events", filters),
        ];
        assert_eq!(
            Capture::start(&settings(&database, &more), &from)
                .await
                .until_line("notes c 3,c")
                .await
                .len(),
            count
        );
    }

    if setup::mysqld().is_none() {
        database.run("CREATE TABLE history (n int) WITH SYSTEM VERSIONING; CREATE TABLE packed (note text \
             COMPRESSED)").await;
        let problems = check(&settings(&database, &[])).await;
        assert!(
            problems.contains(".history`, whose log")
                && problems.contains(".packed`, whose compressed"),
            "{problems}"
        );
    }
}
