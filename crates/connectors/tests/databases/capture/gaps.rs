//! Changes that the log lacks, or has although they never happened, and rows between a snapshot and
//! the log.

use super::{
    Capture, TIMEOUT, Which, all_tables, check, database, line, lines, namespace, on_each_server,
    own_database, parts, settings,
};
use crate::{
    database::Database,
    runner::until,
    server::{Server, USER},
    setup,
};
use connect::{config_def::Settings, record::SourceOffsets};
use mysql_async::prelude::Queryable;
use std::time::Instant;

const TABLE: &str = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1);";
const FILTERED: (&str, &str) = ("publication.autocreate.mode", "filtered");
const ALL_TABLES: (&str, &str) = ("publication.autocreate.mode", "all_tables");
/// With this, it is only a warning if rows come or go without events.
const LENIENT: (&str, &str) = ("skipped.operations", "t");

/// Returns a task that has read the snapshot of [`TABLE`].
async fn started(database: &Database, more: &[(&str, &str)]) -> (Capture, Settings) {
    database.run(TABLE).await;
    let settings = settings(database, more);
    let mut capture = Capture::new(&settings).await;
    capture.until_line("t r 1").await;
    (capture, settings)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn new_tables_are_captured_with_their_rows_unless_that_blocks_their_updates() {
    let database = database(Which::Postgres).await;
    database
        .run("CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id)")
        .await;
    let (mut capture, settings) = started(&database, &[]).await;
    database
        .run(
            "CREATE TABLE parts_2 PARTITION OF parts FOR VALUES IN (2); INSERT INTO parts VALUES \
         (2); CREATE TABLE new (id int PRIMARY KEY); INSERT INTO new VALUES (1); CREATE TABLE \
         keyless (n int)",
        )
        .await;
    capture.until_line("parts_2 c 2").await;
    capture.until_line("new r 1").await;
    capture.until_warning("lacks `public.keyless`").await;

    database
        .run("DELETE FROM keyless; INSERT INTO new VALUES (2)")
        .await;
    capture.until_line("new c 2").await;

    let offsets = std::mem::take(&mut capture.offsets);
    drop(capture);
    database
        .run("DROP TABLE keyless; CREATE TABLE later AS TABLE t; ALTER TABLE later ADD PRIMARY KEY (id)")
        .await;
    let mut capture = Capture::start(&settings, &offsets).await;
    capture.until_line("later r 1").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_publication_has_only_the_captured_tables() {
    let database = database(Which::Postgres).await;
    database.run("CREATE TABLE visits (n int)").await;
    let _running = started(&database, &[("table.include.list", "public.t")]).await;

    let published = "SELECT tablename::text FROM pg_publication_tables";
    assert_eq!(database.rows(published).await, ["t"]);
    database.run("DELETE FROM visits").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_table_that_drops_out_of_the_publication_is_a_loss() {
    let swap = "CREATE TABLE new (LIKE t INCLUDING ALL); ALTER TABLE t RENAME TO old; ALTER TABLE new \
         RENAME TO t";
    let mut checks = Vec::new();
    for (before, after, reason) in [
        (swap, "", "no longer has `public.t`"),
        (
            "ALTER PUBLICATION dbz_publication DROP TABLE t",
            "",
            "no longer has `public.t`",
        ),
        ("DROP PUBLICATION dbz_publication", "", "publication"),
        (
            "DROP PUBLICATION dbz_publication",
            "CREATE PUBLICATION dbz_publication FOR TABLE t",
            "while the publication was missing",
        ),
    ] {
        for restarts in [false, true] {
            checks.push(async move {
                let database = database(Which::Postgres).await;
                let (mut capture, settings) = started(
                    &database,
                    &[FILTERED, LENIENT, ("table.include.list", "public.t")],
                )
                .await;
                for sql in [before, "INSERT INTO t VALUES (2)", after] {
                    database.run(sql).await;
                }
                if restarts {
                    capture = Capture::start(&settings, &capture.offsets).await;
                }
                capture = capture.accept_loss(&settings, reason).await;
                capture.until_line("t r 2").await;
                database.run("INSERT INTO t VALUES (3)").await;
                capture.until_line("t c 3").await;
            });
        }
    }
    futures_util::future::join_all(checks).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn an_accepted_loss_brings_back_no_row_that_was_deleted_in_the_gap() {
    let swap = "CREATE TABLE new (id int PRIMARY KEY); INSERT INTO new TABLE t; DROP TABLE t; ALTER \
         TABLE new RENAME TO t";
    for gap in [swap, "ALTER PUBLICATION dbz_publication DROP TABLE t"] {
        for restarts in [false, true] {
            let database = database(Which::Postgres).await;
            database
                .run("CREATE TABLE other (id int PRIMARY KEY)")
                .await;

            let (Capture { offsets, task, .. }, settings) = started(&database, &[FILTERED]).await;
            drop(task);
            let before = "INSERT INTO t VALUES (2), (3); DELETE FROM t WHERE id = 1; INSERT INTO other \
                 VALUES (1)";
            for sql in [before, gap, "DELETE FROM t WHERE id = 2; DELETE FROM other"] {
                database.run(sql).await;
            }

            let mut capture = Capture::start(&settings, &offsets)
                .await
                .accept_loss(&settings, "no longer has")
                .await;
            if restarts {
                capture.poll().await.unwrap();
                capture = Capture::start(&settings, &capture.offsets).await;
            }

            let expected = ["t d 1", "t -", "other c 1", "other d 1", "other -", "t r 3"];
            assert_eq!(capture.until_line("t r 3").await, expected, "{gap}");
            let progress = capture.task.progress();
            assert_eq!(progress.dropped_records, 2);
            assert!(
                progress
                    .warnings
                    .concat()
                    .contains("`public.t` from before the loss"),
                "{progress:?}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_promoted_standby_that_lagged_is_a_loss() {
    let primary = own_database(Which::Postgres, &[]).await;
    let (mut capture, _) = started(&primary, &[]).await;
    let server: &Server = Box::leak(Box::new(Server::start_standby(parts(&primary).0)));
    let standby = Database::Server {
        server,
        name: parts(&primary).1.to_owned(),
    };
    standby.run("SELECT pg_promote()").await;
    standby
        .run("SELECT pg_create_logical_replication_slot(current_database(), 'pgoutput')")
        .await;
    primary
        .run("INSERT INTO t SELECT generate_series(2, 5000)")
        .await;
    primary.run("INSERT INTO t VALUES (0)").await;
    capture.until_line("t c 0").await;
    standby
        .run("INSERT INTO t SELECT generate_series(10000, 30000)")
        .await;

    let error = Capture::start(&settings(&standby, &[]), &capture.offsets)
        .await
        .failure()
        .await;
    assert!(
        error.loss_id().is_some() && error.to_string().contains("has left the timeline 1"),
        "{error}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_generated_column_stops_the_task_until_it_is_excluded() {
    let database = database(Which::Postgres).await;
    let (mut capture, _) = started(&database, &[]).await;
    database
        .run(
            "ALTER TABLE t ADD twice int GENERATED ALWAYS AS (2 * id) STORED; INSERT INTO t VALUES \
             (2)",
        )
        .await;
    let error = capture.failure().await;
    assert!(error.to_string().contains("`public.t.twice`"), "{error}");

    let excluding = settings(&database, &[("column.exclude.list", "public.t.twice")]);
    capture = Capture::start(&excluding, &capture.offsets).await;
    capture.until_line("t c 2").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn the_status_names_columns_whose_copy_would_differ() {
    let database = database(Which::Postgres).await;
    let (mut capture, _) = started(&database, &[("column.include.list", ".*")]).await;
    database
        .run(
            "ALTER TABLE t ADD n int DEFAULT 5, ADD twice int GENERATED ALWAYS AS (2 * id) STORED; \
         INSERT INTO t VALUES (2, NULL)",
        )
        .await;
    capture
        .until_warning("the generated column `public.t.twice`")
        .await;
    capture.until_line("t c 2,null").await;

    let progress = capture.task.progress();
    assert!(
        progress.lag_time.is_some()
            && progress.lag_bytes.is_some()
            && progress.gauges.contains(&("snapshot_rows", 1)),
        "{progress:?}"
    );
}

async fn a_table_that_is_added_to_an_unfinished_snapshot_is_read(which: Which) {
    let database = database(which).await;
    for name in ["a", "b", "t"] {
        database
            .run(&format!(
                "CREATE TABLE {name} (id int PRIMARY KEY); INSERT INTO {name} VALUES (1), (2)"
            ))
            .await;
    }

    let mut from = SourceOffsets::new();
    for (tables, expected) in [
        ("NS.[bt]", &["b r 1", "b r 2", "t r 1"][..]),
        ("NS.*", &["t r 2", "a r 1"]),
        ("NS.*", &["a r 2"]),
    ] {
        let mut capture = Capture::start(
            &settings(
                &database,
                &[("table.include.list", tables), ("max.batch.size", "1")],
            ),
            &from,
        )
        .await;
        assert_eq!(capture.until_line(expected.last().unwrap()).await, expected);
        from = capture.offsets;
    }

    assert!(
        from.values().all(|offset| !offset.contains_key("snapshot")),
        "{from:?}"
    );
}
on_each_server!(a_table_that_is_added_to_an_unfinished_snapshot_is_read);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_server_that_does_not_log_the_tables_is_refused_on_mariadb() {
    let database = own_database(
        Which::Mariadb,
        &["--binlog-do-db=other", "--log-slave-updates=0"],
    )
    .await;
    database.run(TABLE).await;

    let settings = settings(&database, &[]);
    assert!(
        Capture::start(&settings, &SourceOffsets::new())
            .await
            .failure()
            .await
            .to_string()
            .contains("binlog_do_db")
    );

    let mut lenient = settings.clone();
    lenient.insert(
        "event.processing.failure.handling.mode".to_owned(),
        "warn".to_owned(),
    );
    Capture::new(&lenient)
        .await
        .until_warning("binlog_do_db")
        .await;
    database
        .run("CREATE DATABASE other; CREATE TABLE other.t (id int PRIMARY KEY)")
        .await;

    let mut unfiltered = settings.clone();
    unfiltered.remove("database.include.list");
    Capture::new(&unfiltered)
        .await
        .until_warning("binlog_do_db")
        .await;

    let port = parts(&database).0.port;
    let (command, key) = if setup::mysqld().is_some() {
        ("REPLICATION SOURCE", "source")
    } else {
        ("MASTER", "master")
    };
    let source = format!("{key}_host = '127.0.0.1', {key}_port = {port}, {key}_user = '{USER}'");
    database.run(&format!("CHANGE {command} TO {source}")).await;
    database.run("START REPLICA SQL_THREAD").await;
    until(async || {
        check(&settings)
            .await
            .contains("does not log what it replicates")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn changes_that_are_rolled_back_have_no_events_on_mariadb() {
    let database = database(Which::Mariadb).await;
    let (mut capture, _) = started(&database, &[]).await;
    let lasting = "CREATE TEMPORARY TABLE x (n int); DROP TEMPORARY TABLE x";
    database
        .run(&format!(
            "BEGIN; INSERT INTO t VALUES (2); {lasting}; ROLLBACK"
        ))
        .await;
    database
        .run(&format!(
            "BEGIN; INSERT INTO t VALUES (3); SAVEPOINT a; INSERT INTO t VALUES (4); {lasting}; \
         ROLLBACK TO a; INSERT INTO t VALUES (5); COMMIT"
        ))
        .await;
    assert_eq!(capture.until_line("t c 5").await, ["t c 3", "t c 5"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn unreadable_changes_of_other_tables_do_not_stop_the_task_on_mariadb() {
    let database = own_database(Which::Mariadb, &[]).await;
    let (mut capture, settings) = started(&database, &[("table.include.list", "NS.t")]).await;
    database
        .run(
            "CREATE TABLE other (id int PRIMARY KEY, j json); SET binlog_format = 'STATEMENT'; \
         INSERT INTO other VALUES (1, JSON_OBJECT('a', 1, 'b', REPEAT('x', 999)))",
        )
        .await;
    capture.until_warning(".other` in place of its rows").await;
    let update = "UPDATE other SET j = JSON_SET(j, '$.a', 2)";
    database
        .run(&match setup::mysqld() {
            None => format!(
                "SET GLOBAL log_bin_compress = ON; {update}; SET GLOBAL log_bin_compress = OFF; \
             INSERT INTO t VALUES (2), (3)"
            ),
            Some(_) => format!(
                "SET binlog_row_value_options = PARTIAL_JSON; {update}; SET gtid_next = \
             'AUTOMATIC:admin'; INSERT INTO t VALUES (2); INSERT INTO t VALUES (3)"
            ),
        })
        .await;
    capture.until_line("t c 3").await;
    assert_eq!(
        format!("{:?}", capture.offsets).contains(":admin:1-"),
        setup::mysqld().is_some()
    );
    database.run("INSERT INTO t VALUES (4)").await;
    assert_eq!(
        Capture::start(&settings, &capture.offsets)
            .await
            .until_line("t c 4")
            .await,
        ["t c 4"]
    );

    // A prepared transaction holds up the snapshots of the whole server.
    let mut other = database.mariadb().await;
    other
        .query_drop("XA START 'x'; INSERT INTO t VALUES (5); XA END 'x'; XA PREPARE 'x'")
        .await
        .unwrap();
    capture = Capture::start(&settings, &SourceOffsets::new()).await;
    assert!(
        capture
            .poll()
            .await
            .unwrap_err()
            .to_string()
            .contains("the prepared XA transaction `x`")
    );
    other.query_drop("XA COMMIT 'x'").await.unwrap();
    assert_eq!(capture.until_line("t r 5").await.len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_table_that_is_swapped_during_the_snapshot_has_its_rows_on_mariadb() {
    for swap in [
        "RENAME TABLE t TO old, ghost TO t",
        "DROP TABLE t; ALTER TABLE ghost RENAME t",
    ] {
        let database = database(Which::Mariadb).await;
        database
            .run(&format!("{TABLE} CREATE TABLE ghost LIKE t"))
            .await;
        let mut capture = Capture::new(&settings(
            &database,
            &[LENIENT, ("table.include.list", "NS.t")],
        ))
        .await;
        database
            .run(&format!(
                "INSERT INTO ghost SELECT * FROM t; FLUSH BINARY LOGS; {swap}"
            ))
            .await;
        capture.until_line("t r 1").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn incremental_snapshots_take_keys_of_each_type_on_mariadb() {
    let database = database(Which::Mariadb).await;
    let keys = [
        ("datetime", "'2026-01-02 03:04:00'", "'2026-01-02 03:04:05'"),
        (
            "timestamp(3)",
            "'2026-01-02 03:04:05'",
            "'2026-01-02 03:04:05.5'",
        ),
        ("time(1)", "'-01:00:00.5'", "'10:00:00'"),
        ("int(5) zerofill", "1", "20"),
        ("decimal(6,2) zerofill", "0.5", "10"),
        ("float", "0.1", "0.7"),
        ("double", "0.1", "1e30"),
        ("bit(9)", "2", "256"),
        ("year", "0", "2026"),
        (
            "enum('нет', 'a,b', 'да') CHARACTER SET cp1251",
            "'нет'",
            "'да'",
        ),
        ("set('я', 'b', 'a') CHARACTER SET koi8r", "'я,b'", "'a'"),
    ];

    let mut updates = String::new();
    for (index, (kind, first, second)) in keys.iter().enumerate() {
        database
            .run(&format!(
                "CREATE TABLE t{index} (k {kind} NOT NULL DEFAULT {first} PRIMARY KEY, n int, v \
             int); INSERT INTO t{index} VALUES ({first}, 1, 0), ({second}, 2, 0)"
            ))
            .await;
        updates += &format!(
            "UPDATE t{index} SET v = v + 1 WHERE n = 1 AND NEW.type = 'snapshot-window-close';"
        );
    }

    // The trigger changes a row between the query of each chunk and its second watermark.
    database.run(&format!("CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32), data text); CREATE \
         TRIGGER race BEFORE INSERT ON signals FOR EACH ROW BEGIN {updates} END")).await;
    let more = [
        ("snapshot.mode", "no_data"),
        ("signal.data.collection", "NS.signals"),
        ("incremental.snapshot.chunk.size", "1"),
    ];
    let mut capture = Capture::new(&settings(&database, &more)).await;
    database
        .run(&format!(
            r#"INSERT INTO signals VALUES ('1', 'execute-snapshot', '{{"data-collections": ["{}.t.*"]}}')"#,
            namespace(&database)
        ))
        .await;
    capture
        .until(|record| line(record).starts_with("signals c"))
        .await;

    let deadline = Instant::now() + TIMEOUT;
    while format!("{:?}", capture.offsets).contains("incremental") {
        capture.go_on(deadline).await.unwrap();
    }

    let reads: Vec<_> = lines(&capture.ahead)
        .into_iter()
        .filter(|line| line.contains(" r "))
        .collect();
    assert!(
        reads.len() == keys.len() && reads.iter().all(|line| line.ends_with(",2,0")),
        "{reads:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_publication_of_all_tables_hides_no_replaced_or_unlogged_table() {
    let database = database(Which::Postgres).await;
    let (mut capture, _) = started(&database, &[ALL_TABLES, LENIENT]).await;
    database
        .run("DROP TABLE t; CREATE UNLOGGED TABLE t (id int PRIMARY KEY)")
        .await;
    capture
        .until_warning("`public.t` has lost or got rows")
        .await;
    capture.until_warning("unlogged tables").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn an_unlogged_table_is_a_loss_that_needs_no_snapshot() {
    let database = database(Which::Postgres).await;
    let (capture, settings) = started(&database, &[]).await;
    let offsets = capture.offsets.clone();
    drop(capture);

    database
        .run("CREATE UNLOGGED TABLE fast (id int PRIMARY KEY); INSERT INTO t VALUES (2)")
        .await;
    let capture = Capture::start(&settings, &offsets).await;
    let mut capture = capture.accept_loss(&settings, "`public.fast`").await;
    let lines = capture.until_line("t c 2").await;
    assert!(lines.iter().all(|it| !it.contains(" r ")), "{lines:?}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn a_cascade_that_the_log_lacks_is_a_loss() {
    // MySQL logs its cascades from 9.6 on.
    if setup::mysqld().is_some() {
        return;
    }

    for (tables, statement) in [
        ("NS.(shops|t)", "DELETE FROM shops"),
        ("NS.(shops|t)", "UPDATE shops SET id = 2"),
        ("NS.t", "DELETE FROM shops"),
        ("NS.t", "UPDATE shops SET id = 2"),
        ("NS.t", "DELETE FROM cities"),
    ] {
        let database = database(Which::Mariadb).await;
        database
            .run(
                "CREATE TABLE cities (id int PRIMARY KEY);
                 CREATE TABLE shops (id int PRIMARY KEY, n int, city int,
                     FOREIGN KEY (city) REFERENCES cities (id) ON DELETE CASCADE);
                 CREATE TABLE t (id int PRIMARY KEY, shop int,
                     FOREIGN KEY (shop) REFERENCES shops (id) ON DELETE CASCADE ON UPDATE CASCADE);
                 INSERT INTO cities VALUES (1);
                 INSERT INTO shops VALUES (1, 0, 1);
                 INSERT INTO t VALUES (1, 1)",
            )
            .await;
        let settings = settings(&database, &[("table.include.list", tables)]);
        let mut capture = Capture::new(&settings).await;
        capture.until_line("t r 1,1").await;

        // No child refers to this column.
        database
            .run("UPDATE shops SET n = 1; INSERT INTO t VALUES (2, 1)")
            .await;
        capture.until_line("t c 2,1").await;

        database.run(statement).await;
        capture.accept_loss(&settings, "may have cascaded").await;
    }
}

/// Runs statements while the task is stopped. It then fails, or warns if the settings ask for that.
/// Without a `reason`, it does neither.
async fn check_divergence(database: &Database, more: &[(&str, &str)], cases: &[(&[&str], &str)]) {
    let (mut capture, lenient) = started(database, &[more, &[LENIENT]].concat()).await;
    let strict = settings(database, more);
    for ((statements, reason), id) in cases.iter().zip(2..) {
        let offsets = std::mem::take(&mut capture.offsets);
        drop(capture);
        for sql in *statements {
            database.run(sql).await;
        }

        database.run(&format!("INSERT INTO t VALUES ({id})")).await;
        capture = Capture::start(&lenient, &offsets).await;
        capture.commits = false;
        capture.until_line(&format!("t c {id}")).await;

        let warnings = capture.task.progress().warnings.concat();
        assert!(
            warnings.contains(reason) && warnings.is_empty() == reason.is_empty(),
            "{statements:?}: {warnings}"
        );
        if !reason.is_empty() {
            capture = Capture::start(&strict, &offsets).await;
            capture = capture.accept_loss(&strict, reason).await;
            capture.until_line(&format!("t r {id}")).await;
        }
    }
}

async fn swaps_and_skipped_truncates_are_noticed(which: Which) {
    let swap = "CREATE TABLE new (id int PRIMARY KEY); ALTER TABLE t RENAME TO old; ALTER TABLE new \
         RENAME TO t";
    let rewrite = if which == Which::Postgres {
        "VACUUM FULL t"
    } else {
        "ALTER TABLE t FORCE"
    };
    let cases: [(&[&str], &str); 3] = [
        (&["TRUNCATE t"], ".t` was truncated"),
        (&[swap], ".t` has lost or got rows"),
        (&[rewrite, "TRUNCATE old", "DROP TABLE old"], ""),
    ];
    check_divergence(
        &database(which).await,
        &[all_tables(which), &[("table.include.list", "NS.t")]].concat(),
        &cases,
    )
    .await;
}
on_each_server!(swaps_and_skipped_truncates_are_noticed);

async fn a_truncate_stops_a_task_that_takes_snapshots_when_needed(which: Which) {
    let database = database(which).await;
    let (mut capture, _) = started(&database, &[("snapshot.mode", "when_needed")]).await;
    database.run("TRUNCATE t").await;

    let error = capture.failure().await;
    assert!(
        error.loss_id().is_some() && error.to_string().contains("was truncated"),
        "{error}"
    );
}
on_each_server!(a_truncate_stops_a_task_that_takes_snapshots_when_needed);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn partitions_that_come_or_go_with_rows_are_noticed() {
    let create = |id: u32| format!("CREATE TABLE parts_{id} (id int PRIMARY KEY);");
    let fill = |id: u32| format!("INSERT INTO parts_{id} VALUES ({id});");
    let attach =
        |id: u32| format!("ALTER TABLE parts ATTACH PARTITION parts_{id} FOR VALUES IN ({id});");
    let cases: [(&[&str], &str); 5] = [
        (&[&create(1), &attach(1), &fill(1)], ""),
        (&[&[create(2), attach(2), fill(2)].concat()], ""),
        (&[&create(3), &fill(3), &attach(3)], "has lost or got rows"),
        (
            &[&[create(4), fill(4), attach(4)].concat()],
            "has lost or got rows",
        ),
        (&["DROP TABLE parts_1"], "gives no events"),
    ];

    let by_root = [
        ("publish.via.partition.root", "true"),
        ("table.include.list", "public.(t|parts)"),
    ];
    for more in [&[FILTERED][..], &by_root] {
        let database = database(Which::Postgres).await;
        database
            .run("CREATE TABLE parts (id int PRIMARY KEY) PARTITION BY LIST (id)")
            .await;
        check_divergence(&database, more, &cases).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MariaDB; run by cargo xtask interop databases"]
async fn only_a_dropped_database_with_captured_tables_is_noticed_on_mariadb() {
    let cases: [(&[&str], &str); 2] = [
        (&["CREATE DATABASE other", "DROP DATABASE other"], ""),
        (
            &["CREATE DATABASE listed", "DROP DATABASE listed"],
            "`listed` was dropped",
        ),
    ];
    let lists = [
        ("database.include.list", ""),
        ("table.include.list", "(listed|NS).t"),
    ];
    check_divergence(&own_database(Which::Mariadb, &[]).await, &lists, &cases).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_new_table_whose_rows_cannot_be_checked_is_named_and_watched() {
    let database = database(Which::Postgres).await;
    let (mut capture, _) = started(&database, &[ALL_TABLES, LENIENT]).await;
    database
        .run(
            "ALTER FUNCTION pg_catalog.age(xid) RENAME TO gone; CREATE TABLE new (id int PRIMARY \
             KEY)",
        )
        .await;
    capture
        .until_warning("`public.new` may have come with rows")
        .await;
    database.run("DROP TABLE new").await;
    capture
        .until_warning("`public.new` has lost or got rows")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
async fn a_swap_among_more_tables_than_an_offset_lists_is_noticed() {
    let database = database(Which::Postgres).await;
    let create =
        |n: u32| format!("CREATE TABLE a{n} (id int); ALTER TABLE a{n} REPLICA IDENTITY FULL;");
    database
        .run(&(0..501).map(create).collect::<String>())
        .await;

    let (mut capture, settings) = started(
        &database,
        &[
            ALL_TABLES,
            LENIENT,
            ("snapshot.include.collection.list", "public.t"),
        ],
    )
    .await;
    let swap =
        "ALTER TABLE a1 RENAME TO b; ALTER TABLE a2 RENAME TO a1; ALTER TABLE b RENAME TO a2;";

    let mut offsets = SourceOffsets::new();
    for (id, sql, expected) in [(2, create(501).as_str(), false), (3, swap, true)] {
        offsets = std::mem::take(&mut capture.offsets);
        drop(capture);
        database
            .run(&format!("{sql} INSERT INTO t VALUES ({id})"))
            .await;
        capture = Capture::start(&settings, &offsets).await;
        capture.commits = !expected;
        capture.until_line(&format!("t c {id}")).await;
        let warnings = capture.task.progress().warnings.concat();
        assert_eq!(
            warnings.contains("the captured tables have changed"),
            expected,
            "{warnings}"
        );
    }

    drop(capture);
    let mut strict = settings;
    strict.remove(LENIENT.0);
    let capture = Capture::start(&strict, &offsets).await;
    capture.accept_loss(&strict, "tables have changed").await;
}
