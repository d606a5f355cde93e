//! Random writes, schema changes, partitions, snapshots, kills and restores. The copy equals the
//! source, or the task reports a loss.
//!
//! The copy and the offset are committed together, as by an exactly-once worker.
//! `MAINSTEM_CASES_FACTOR` makes the run longer.

use super::{
    Capture, TIMEOUT, Which, cases_factor, namespace, on_each_server, own_database, parts, settings,
};
use crate::database::Database;
use connect::{config_def::Settings, record::SourceRecord};
use connect_api::loss::AcceptedLosses;
use rand::{prelude::*, rngs::StdRng};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const TABLES: [&str; 2] = ["items", "parts"];
const PARTITION_IDS: u32 = 20;

struct Run {
    which: Which,
    database: Database,
    settings: Settings,
    capture: Capture,
    accepted: AcceptedLosses,
    random: StdRng,
    /// The version of each row, by its table and id.
    copy: BTreeMap<(String, i64), i64>,
    /// Whether something has happened since the last comparison that may be a loss.
    may_lose: bool,
    version: i64,
    partitions: u32,
    partitions_in_backup: Option<u32>,
}

impl Run {
    async fn step(&mut self) {
        self.version += 1;
        let version = self.version;
        let server = parts(&self.database).0;
        let table = TABLES[self.random.random_range(0..2)];
        let [id, other] =
            [(); 2].map(|()| self.random.random_range(0..self.partitions * PARTITION_IDS));
        let update =
            format!("UPDATE {table} SET version = {version} WHERE id BETWEEN {id} AND {id} + 9");
        let delete = format!("DELETE FROM {table} WHERE id = {id}");
        let choice = self.random.random_range(0..100);
        println!("step {version}: {choice} on {table} {id} {other}");

        let sql = match choice {
            0..20 => {
                format!(
                    "BEGIN; {delete}; INSERT INTO {table} (id, version) VALUES ({id}, \
                     {version}); COMMIT"
                )
            }
            20..30 => update,
            30..36 => {
                format!("BEGIN; {delete}; UPDATE {table} SET id = {id} WHERE id = {other}; COMMIT")
            }
            36..40 => format!(
                "BEGIN; {update}; SAVEPOINT a; DELETE FROM {table}; CREATE TEMPORARY TABLE x (n \
                 int); ROLLBACK TO a; COMMIT"
            ),
            40..45 => {
                return self
                    .define(&format!(
                        "ALTER TABLE {table} ADD extra int; {update}; ALTER TABLE {table} DROP \
                         extra"
                    ))
                    .await;
            }
            45..49 => return self.add_partition().await,
            49..51 => return self.swap().await,
            51..56 => format!(
                r#"INSERT INTO signals VALUES ('{version}', 'execute-snapshot', '{{"data-collections": ["{}.{table}.*"]}}')"#,
                namespace(&self.database)
            ),
            56..62 => return self.restart().await,
            62..64 => {
                server.kill();
                return server.begin();
            }
            64..68 => return self.back_up_or_restore().await,
            68..71 => return self.compare().await,
            _ => {
                self.database
                    .run(&format!("UPDATE marks SET version = {version}"))
                    .await;
                for _ in 0..2 {
                    self.capture.commits = self.random.random_bool(0.5);
                    self.poll(Instant::now() + TIMEOUT).await;
                }
                return;
            }
        };
        self.database.run(&sql).await;
    }

    /// Changes tables. A snapshot holds locks on those that it has read, and nobody polls it
    /// meanwhile, so its task is killed.
    async fn define(&mut self, sql: &str) {
        if self.is_in_snapshot()
            && !self
                .capture
                .task
                .progress()
                .gauges
                .contains(&("snapshot_rows", 0))
        {
            self.restart().await;
        }
        self.database.run(sql).await;
    }

    fn is_in_snapshot(&self) -> bool {
        self.capture
            .offsets
            .values()
            .any(|offset| offset.contains_key("snapshot"))
    }

    async fn add_partition(&mut self) {
        let from = self.partitions * PARTITION_IDS;
        let to = (self.partitions + 1) * PARTITION_IDS;
        self.partitions += 1;
        self.define(&match self.which {
            Which::Postgres => {
                format!(
                    "CREATE TABLE parts_{from} PARTITION OF parts FOR VALUES FROM ({from}) TO \
                     ({to})"
                )
            }
            _ => format!(
                "ALTER TABLE parts ADD PARTITION (PARTITION p{from} VALUES LESS THAN ({to}))"
            ),
        })
        .await;
    }

    async fn swap(&mut self) {
        self.may_lose |= self.which == Which::Postgres;
        self.define(
            "INSERT INTO ghost SELECT * FROM items; DROP TABLE items; ALTER TABLE ghost RENAME \
             TO items; CREATE TABLE ghost (id int PRIMARY KEY, version int)",
        )
        .await;
    }

    async fn back_up_or_restore(&mut self) {
        let server = parts(&self.database).0;
        if let Some(partitions) = self.partitions_in_backup.take() {
            (self.partitions, self.may_lose) = (partitions, true);
            // MySQL tells the age of its files in seconds.
            if self.which == Which::Mariadb {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
            server.restore();
        } else {
            self.partitions_in_backup = Some(self.partitions);
            server.back_up();
        }
    }

    async fn restart(&mut self) {
        self.capture =
            Capture::accepting(&self.settings, &self.capture.offsets, &self.accepted).await;
    }

    /// After a loss, the copy begins anew.
    async fn poll(&mut self, deadline: Instant) {
        if let Err(error) = self.capture.go_on(deadline).await {
            println!("{error}");
            let id = error
                .loss_id()
                .filter(|id| self.may_lose && !self.accepted.contains(id));
            self.accepted
                .insert(id.expect("only a restore or a swap fails the task"));
            self.copy.clear();
            self.restart().await;
        }

        for SourceRecord { record, .. } in std::mem::take(&mut self.capture.ahead) {
            let table = record
                .topic
                .rsplit('.')
                .next()
                .unwrap()
                .split('_')
                .next()
                .unwrap()
                .to_owned();

            // Heartbeats keep the polls short.
            let Some(id) = record.key.get("id") else {
                continue;
            };

            let key = (table, id.value.as_i64().unwrap());
            match record
                .value
                .get("after")
                .and_then(|row| row.get("version")?.value.as_i64())
            {
                Some(version) => self.copy.insert(key, version),
                None => self.copy.remove(&key),
            };
        }
    }

    async fn compare(&mut self) {
        self.version += 1;
        self.database
            .run(&format!("UPDATE marks SET version = {}", self.version))
            .await;

        // A new task compares the publication at once.
        if self.may_lose && self.which == Which::Postgres {
            self.restart().await;
        }

        let deadline = Instant::now() + TIMEOUT;
        // The number of polls depends on timing, and must not change the later steps of a seed.
        let mut commits = StdRng::seed_from_u64(self.random.random());
        while self.copy.get(&("marks".to_owned(), 0)) != Some(&self.version)
            || format!("{:?}", self.capture.offsets).contains("snapshot")
        {
            self.capture.commits = commits.random_bool(0.5);
            self.poll(deadline).await;
        }

        for table in TABLES {
            let rows = self.copy.iter().filter(|((name, _), _)| name == table);
            let rows: Vec<_> = rows
                .map(|((_, id), version)| format!("{id}|{version}"))
                .collect();
            assert_eq!(
                rows,
                self.database
                    .rows(&format!("SELECT id, version FROM {table} ORDER BY id"))
                    .await,
                "{table}"
            );
        }
        self.may_lose = false;
    }
}

async fn the_copy_equals_the_source_or_the_task_says_why(which: Which) {
    let database = own_database(which, &[]).await;
    let first = match which {
        Which::Postgres => {
            format!(
                "; CREATE TABLE parts_0 PARTITION OF parts FOR VALUES FROM (0) TO \
                 ({PARTITION_IDS})"
            )
        }
        _ => format!("(PARTITION p0 VALUES LESS THAN ({PARTITION_IDS}))"),
    };
    let columns = "(id int PRIMARY KEY, version int)";
    let rows = (0..PARTITION_IDS)
        .map(|id| format!("({id}, 0)"))
        .collect::<Vec<_>>()
        .join(",");
    database.run(&format!(
        "CREATE TABLE items {columns}; CREATE TABLE ghost {columns}; CREATE TABLE marks {columns}; CREATE TABLE parts {columns} PARTITION BY RANGE (id) {first};
             CREATE TABLE signals (id varchar(42) PRIMARY KEY, type varchar(32), data text);
             INSERT INTO items VALUES {rows}; INSERT INTO parts VALUES {rows}; INSERT INTO marks VALUES (0, 0)"
    )).await;
    let mut more = vec![
        ("table.include.list", "NS.(items|marks|parts.*)"),
        ("signal.data.collection", "NS.signals"),
        ("incremental.snapshot.chunk.size", "7"),
        ("max.batch.size", "3"),
        ("heartbeat.interval.ms", "100"),
        ("skipped.operations", "t"),
    ];
    more.extend((which == Which::Postgres).then_some(("publication.autocreate.mode", "filtered")));
    let settings = settings(&database, &more);
    let mut run = Run {
        which,
        database,
        capture: Capture::new(&settings).await,
        settings,
        accepted: AcceptedLosses::default(),
        random: StdRng::seed_from_u64(testkit::seed()),
        copy: BTreeMap::new(),
        may_lose: false,
        version: 0,
        partitions: 1,
        partitions_in_backup: None,
    };

    for _ in 0..60 * cases_factor() {
        run.step().await;
    }
    run.compare().await;
}
on_each_server!(the_copy_equals_the_source_or_the_task_says_why);
