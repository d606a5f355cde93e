//! Change data capture on real servers, whose settings are those that a client must not rely on.

mod disruptions;
mod gaps;
mod hiding;
mod judge;
mod keys;
mod long;
mod mysql;
mod postgres;
mod progress;
mod random;
mod signals;
mod sink;

use super::{
    database::{Database, Which},
    runner,
    server::{Kind, PASSWORD, Server, USER},
    setup,
};
use client::ByteCount;
use connect::{
    Error,
    catalogue::{Catalogue, ConnectorPlugin, TaskPlugin},
    config_def::Settings,
    connector::SourceTask,
    record::{SourceOffsets, SourceRecord},
};
use connect_api::loss::AcceptedLosses;
use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};

const TIMEOUT: Duration = Duration::from_secs(60);

static CATALOGUE: LazyLock<Catalogue> =
    LazyLock::new(|| Catalogue::new(mainstem_connectors::all()));
static POSTGRES: LazyLock<Server> = LazyLock::new(|| start(Kind::Postgres));
static MYSQL: LazyLock<Server> = LazyLock::new(|| start(Kind::Mariadb));

fn start(kind: Kind) -> Server {
    start_with(kind, &[])
}

/// Returns a database on a server that no other test uses.
async fn own_database(which: Which, options: &[&'static str]) -> Database {
    let kind = if which == Which::Postgres {
        Kind::Postgres
    } else {
        Kind::Mariadb
    };
    Database::on(Box::leak(Box::new(start_with(kind, options)))).await
}

fn start_with(kind: Kind, options: &[&'static str]) -> Server {
    let own: &[&str] = match (kind, setup::mysqld()) {
        (Kind::Postgres, _) => &[
            "--wal_level=logical",
            "--max_replication_slots=99",
            "--max_wal_senders=40",
        ],
        (Kind::Mariadb, None) => &[
            "--log-bin=binlog",
            "--server-id=1",
            "--binlog-format=ROW",
            "--binlog-row-metadata=FULL",
        ],
        (Kind::Mariadb, Some(_)) => &[
            "--gtid-mode=ON",
            "--enforce-gtid-consistency=ON",
            "--binlog-row-metadata=FULL",
        ],
    };
    Server::start_with(
        kind,
        [&setup::unusual(kind)[..], own, options].concat(),
        None,
    )
}

async fn database(which: Which) -> Database {
    Database::on(if which == Which::Postgres {
        &POSTGRES
    } else {
        &MYSQL
    })
    .await
}

fn cases_factor() -> usize {
    std::env::var("MAINSTEM_CASES_FACTOR").map_or(1, |factor| factor.parse().unwrap())
}

fn pairs(pairs: &[(&str, &str)]) -> Settings {
    pairs
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect()
}

fn parts(database: &Database) -> (&'static Server, &str) {
    let Database::Server { server, name } = database else {
        panic!("it is no server")
    };
    (server, name)
}

/// Returns what stands before the names of the database's tables.
fn namespace(database: &Database) -> &str {
    let (server, name) = parts(database);
    if server.kind == Kind::Postgres {
        "public"
    } else {
        name
    }
}

/// Returns the settings of a connector for the whole database. `NS` in a value becomes its
/// [`namespace`].
fn settings(database: &Database, more: &[(&str, &str)]) -> Settings {
    let (server, name) = parts(database);
    let mut settings = pairs(&[
        ("name", name),
        ("topic.prefix", "shop"),
        ("database.hostname", "127.0.0.1"),
        ("database.port", &server.port.to_string()),
        ("database.user", USER),
        ("database.password", PASSWORD),
        ("status.update.interval.ms", "20"),
    ]);

    let class = match (server.kind, setup::mysqld()) {
        (Kind::Postgres, _) => "postgresql.PostgresConnector",
        (Kind::Mariadb, None) => "mariadb.MariaDbConnector",
        (Kind::Mariadb, Some(_)) => "mysql.MySqlConnector",
    };
    settings.insert(
        "connector.class".to_owned(),
        format!("io.debezium.connector.{class}"),
    );

    let server_id = name.replace("test_", "100");
    settings.extend(match server.kind {
        Kind::Postgres => pairs(&[
            ("plugin.name", "pgoutput"),
            ("database.dbname", name),
            ("slot.name", name),
        ]),
        Kind::Mariadb => pairs(&[
            ("database.include.list", name),
            ("database.server.id", &server_id),
            ("include.schema.changes", "false"),
        ]),
    });
    settings.extend(
        pairs(more)
            .into_iter()
            .map(|(key, value)| (key, value.replace("NS", namespace(database)))),
    );
    settings
}

/// Returns the setting with which the log has each table from its creation on.
fn all_tables(which: Which) -> &'static [(&'static str, &'static str)] {
    match which {
        Which::Postgres => &[("publication.autocreate.mode", "all_tables")],
        _ => &[],
    }
}

fn plugin(settings: &Settings) -> &'static ConnectorPlugin {
    CATALOGUE.connector(&settings["connector.class"]).unwrap()
}

async fn check(settings: &Settings) -> String {
    runner::check(plugin(settings), settings).await.join("\n")
}

/// A task, with the part of a worker that keeps its offsets.
struct Capture {
    task: Box<dyn SourceTask>,
    offsets: SourceOffsets,
    /// Whether the task is told that its offsets are committed.
    commits: bool,
    /// Records that were polled, and not yet asked for.
    ahead: Vec<SourceRecord>,
}

impl Capture {
    async fn start(settings: &Settings, from: &SourceOffsets) -> Self {
        Self::accepting(settings, from, &AcceptedLosses::default()).await
    }

    async fn accepting(
        settings: &Settings,
        from: &SourceOffsets,
        accepted: &AcceptedLosses,
    ) -> Self {
        let plugin = plugin(settings);
        plugin.connector.definition.review(settings).unwrap();
        let TaskPlugin::Source(create) = &plugin.task else {
            panic!("it is a source")
        };
        let mut task = create(&plugin.connector.definition.parse(settings).unwrap()).unwrap();
        task.accept_losses(accepted);
        task.start(from).await.unwrap();
        Self {
            task,
            offsets: from.clone(),
            commits: true,
            ahead: Vec::new(),
        }
    }

    /// Starts a task without an offset, and returns when it has found its place in the log.
    async fn new(settings: &Settings) -> Self {
        let mut capture = Self::start(settings, &SourceOffsets::new()).await;
        capture.poll().await.unwrap();
        capture
    }

    async fn poll(&mut self) -> Result<(), Error> {
        let records = self.task.poll(ByteCount::mib(1)).await?;
        self.offsets.extend(
            runner::offsets(&records)
                .into_iter()
                .chain(self.task.take_positions()),
        );
        self.ahead.extend(records);
        if self.commits {
            self.task.delivered(&self.offsets).await
        } else {
            Ok(())
        }
    }

    /// Polls once, and waits after an error that may pass.
    async fn go_on(&mut self, deadline: Instant) -> Result<(), Error> {
        assert!(
            Instant::now() < deadline,
            "it never happened; the last records are {:?}",
            lines(&self.ahead)
        );
        match self.poll().await {
            Err(error) if error.is_retriable() => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            polled => polled?,
        }
        Ok(())
    }

    /// Returns the records up to the first that is `is_last`.
    async fn until(&mut self, is_last: impl Fn(&SourceRecord) -> bool) -> Vec<SourceRecord> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Some(last) = self.ahead.iter().position(&is_last) {
                return self.ahead.drain(..=last).collect();
            }
            self.go_on(deadline).await.unwrap();
        }
    }

    /// Returns the [`lines`] up to this one.
    async fn until_line(&mut self, last: &str) -> Vec<String> {
        lines(&self.until(|record| line(record) == last).await)
    }

    /// Waits for a loss with this text, and returns a task that has accepted it.
    async fn accept_loss(mut self, settings: &Settings, text: &str) -> Self {
        let error = self.failure().await;
        let mut accepted = AcceptedLosses::default();
        assert!(error.to_string().contains(text), "{error}");
        accepted.insert(error.loss_id().unwrap());
        Self::accepting(settings, &self.offsets, &accepted).await
    }

    async fn until_warning(&mut self, text: &str) {
        let deadline = Instant::now() + TIMEOUT;
        while !self.task.progress().warnings.concat().contains(text) {
            self.go_on(deadline).await.unwrap();
        }
    }

    async fn failure(&mut self) -> Error {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            if let Err(error) = self.go_on(deadline).await {
                return error;
            }
        }
    }
}

/// Returns a record in short: its table, its operation, and the values of its row.
fn line(SourceRecord { record, .. }: &SourceRecord) -> String {
    let table = record.topic.rsplit('.').next().unwrap();
    let row = ["after", "before"]
        .into_iter()
        .find_map(|name| record.value.get(name)?.value.as_struct());
    let values: Vec<_> = row
        .unwrap_or_default()
        .iter()
        .map(ToString::to_string)
        .collect();
    let operation = record
        .value
        .get("op")
        .or(record.value.get("status"))
        .map_or("-".to_owned(), |it| it.to_string());
    format!("{table} {operation} {}", values.join(","))
        .trim_end()
        .to_owned()
}

fn lines(records: &[SourceRecord]) -> Vec<String> {
    records.iter().map(line).collect()
}

/// Makes a test for each server of a function that takes `Which`.
macro_rules! on_each_server {
    ($test:ident) => {
        mod $test {
            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs PostgreSQL; run by cargo xtask interop databases"]
            async fn on_postgres() {
                super::$test(super::Which::Postgres).await;
            }

            #[tokio::test(flavor = "multi_thread")]
            #[ignore = "needs MariaDB; run by cargo xtask interop databases"]
            async fn on_mariadb() {
                super::$test(super::Which::Mariadb).await;
            }
        }
    };
}
use on_each_server;
