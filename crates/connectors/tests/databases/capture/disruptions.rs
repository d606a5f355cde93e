//! The connectors for databases pass the checks that all connectors share: restores, new tables,
//! other servers and silence.

use super::{Which, cases_factor, database, on_each_server, own_database, parts, plugin, settings};
use crate::{
    database::Database,
    runner::{self, until},
};
use connect::{
    config_def::Settings,
    conformance::{
        Disruption::{self, OtherCluster, Recreate, RecreateTopic, Restore, Silence},
        Mistake,
        Moment::{self, Running, Stopped},
        Outcome, Relay, SinkSystem, SourceSystem, System, check_sink_advice, check_sink_as_guest,
        check_sink_disruption, check_source_advice, check_source_as_guest,
        check_source_deleted_input, check_source_disruption, check_source_hiding,
        check_source_truncation,
    },
    record::{Record, SinkRecord},
};
use futures_util::future::join_all;
use schema::data::{Data, Schema, Value};
use std::ops::Range;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Connector {
    Capture,
    Source,
    /// The JDBC source with `query`.
    Query,
    Sink,
}

struct Numbers {
    connector: Connector,
    which: Which,
    database: Database,
    relay: Relay,
}

async fn relay(database: &Database) -> Relay {
    Relay::start(([127, 0, 0, 1], parts(database).0.port).into()).await
}

impl Numbers {
    async fn create_table(&self) {
        self.database.run("DROP TABLE IF EXISTS numbers").await;
        if self.connector != Connector::Sink {
            self.database
                .run("CREATE TABLE numbers (id serial PRIMARY KEY, number bigint)")
                .await;
        }
    }
}

impl System for Numbers {
    fn settings(&self) -> Settings {
        let (server, name) = parts(&self.database);
        let port = self.relay.address().port().to_string();
        let url = server
            .direct_address(name)
            .replace(&server.port.to_string(), &port);
        let jdbc = |more: &[_]| {
            runner::settings(
                &self.database,
                &[more, &[("connection.url", url.as_str())]].concat(),
            )
        };

        match self.connector {
            Connector::Capture => settings(&self.database, &[("database.port", &port)]),
            Connector::Source => jdbc(&[("mode", "incrementing")]),
            Connector::Query => jdbc(&[
                ("mode", "incrementing"),
                ("incrementing.column.name", "id"),
                ("query", "SELECT * FROM numbers"),
            ]),
            Connector::Sink => jdbc(&[
                ("pk.mode", "kafka"),
                ("auto.create", "true"),
                ("table.name.format", "numbers"),
            ]),
        }
    }

    async fn back_up(&mut self) {
        parts(&self.database).0.back_up();
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        // MySQL tells the age of its files and tables in seconds.
        if self.which == Which::Mariadb && self.connector != Connector::Sink {
            let before = self.database.rows("SELECT NOW()").await;
            until(async || self.database.rows("SELECT NOW()").await != before).await;
        }

        match disruption {
            Restore => parts(&self.database).0.restore(),
            Recreate => self.create_table().await,
            Silence => self.relay.silence_open_connections(),
            OtherCluster if self.connector != Connector::Sink => {
                let other = database(self.which).await;
                let name = parts(&self.database).1.to_owned();
                other.run(&format!("CREATE DATABASE {name}")).await;
                self.database = Database::Server {
                    server: parts(&other).0,
                    name,
                };
                self.relay = relay(&self.database).await;
                self.create_table().await;
            }
            OtherCluster | RecreateTopic => {}
        }
    }
}

impl SourceSystem for Numbers {
    async fn write(&mut self, numbers: Range<u64>) {
        let inserts: Vec<_> = numbers
            .map(|number| format!("BEGIN; INSERT INTO numbers (number) VALUES ({number}); COMMIT"))
            .collect();
        self.database.run(&inserts.join(";")).await;
    }

    fn number(&self, record: &Record) -> Option<u64> {
        record
            .value
            .get("after")
            .unwrap_or(record.value.view())
            .get("number")?
            .value
            .as_i64()?
            .try_into()
            .ok()
    }
}

impl SinkSystem for Numbers {
    fn record(&self, number: u64) -> Record {
        let schema = Schema::structure()
            .field("number", Schema::int64())
            .build()
            .unwrap();
        Record::new(
            "conformance",
            Data::new(schema, Value::Struct([number.cast_signed().into()].into())),
        )
    }

    async fn stored(&mut self) -> Vec<u64> {
        self.database
            .rows("SELECT number FROM numbers")
            .await
            .iter()
            .map(|number| number.parse().unwrap())
            .collect()
    }
}

async fn check(
    which: Which,
    database: Database,
    (connector, disruption, moment): (Connector, Disruption, Moment),
) {
    println!("{connector:?}, {disruption:?}, {moment:?}");
    let mut system = Numbers {
        connector,
        which,
        relay: relay(&database).await,
        database,
    };
    system.create_table().await;

    let outcome = match connector {
        Connector::Capture => {
            check_source_disruption(plugin(&system.settings()), &mut system, disruption, moment)
                .await
        }
        Connector::Source | Connector::Query => {
            check_source_disruption(&runner::source_plugin(), &mut system, disruption, moment).await
        }
        Connector::Sink => {
            check_sink_disruption(&runner::sink_plugin(), &mut system, disruption, moment).await
        }
    };

    let is_expected = match (connector, disruption) {
        // The slot is taken until the server's `wal_sender_timeout` ends the old connection.
        (Connector::Capture, Silence) if let Outcome::Stopped(reason) = &outcome => {
            which == Which::Postgres
                && (reason.contains("is active for PID") || reason.contains("silent"))
        }
        (Connector::Capture, Silence) => outcome == Outcome::Complete,
        (Connector::Sink, Silence | OtherCluster | RecreateTopic)
        | (Connector::Source, Silence) => {
            matches!(outcome, Outcome::Stopped(_))
        }
        _ => matches!(outcome, Outcome::Loss(_)),
    };
    assert!(
        is_expected,
        "{connector:?}, {disruption:?}, {moment:?}: {outcome:?}"
    );
}

async fn another_history_is_noticed(which: Which) {
    let server = parts(&own_database(which, &[]).await).0;
    for connector in [Connector::Capture, Connector::Source, Connector::Sink] {
        for (disruption, moment) in [
            (Restore, Running),
            (Restore, Stopped),
            (Recreate, Running),
            (Recreate, Stopped),
            (OtherCluster, Stopped),
        ] {
            // Each restore starts the server twice.
            if disruption != Restore
                || cases_factor() > 1
                || moment == Stopped && connector != Connector::Sink
            {
                check(
                    which,
                    Database::on(server).await,
                    (connector, disruption, moment),
                )
                .await;
            }
        }
    }

    check(
        which,
        Database::on(server).await,
        (Connector::Sink, RecreateTopic, Stopped),
    )
    .await;
    check(
        which,
        Database::on(server).await,
        (Connector::Query, Restore, Stopped),
    )
    .await;
}
on_each_server!(another_history_is_noticed);

async fn each_connector_is_a_good_guest(which: Which) {
    let start = async |connector| {
        let database = database(which).await;
        let system = Numbers {
            connector,
            which,
            relay: relay(&database).await,
            database,
        };
        system.create_table().await;
        system
    };

    let mut captured = start(Connector::Capture).await;
    check_source_as_guest(plugin(&captured.settings()), &mut captured).await;
    check_source_as_guest(
        &runner::source_plugin(),
        &mut start(Connector::Source).await,
    )
    .await;

    let truncate = async |system: &mut Numbers| {
        system.database.run("TRUNCATE numbers").await;
    };
    check_sink_as_guest(
        &runner::sink_plugin(),
        &mut start(Connector::Sink).await,
        truncate,
    )
    .await;

    let mistake = Mistake {
        key: "incrementing.column.name",
        value: "absent",
        advice: "no column `absent`",
    };
    check_source_advice(
        &runner::source_plugin(),
        &mut start(Connector::Source).await,
        mistake,
    )
    .await;
    let mistake = Mistake {
        key: "pk.mode",
        value: "record_key",
        advice: "pk.mode",
    };
    check_sink_advice(
        &runner::sink_plugin(),
        &mut start(Connector::Sink).await,
        mistake,
    )
    .await;
}
on_each_server!(each_connector_is_a_good_guest);

async fn captured(which: Which, database: Database) -> Numbers {
    let system = Numbers {
        connector: Connector::Capture,
        which,
        relay: relay(&database).await,
        database,
    };
    system.create_table().await;
    system
}

/// Makes the server give up all of its log.
async fn expire_log(system: &mut Numbers) {
    let database = &system.database;
    if system.which == Which::Postgres {
        const ACTIVE: &str = "SELECT 1 FROM pg_replication_slots WHERE active";
        until(async || database.rows(ACTIVE).await.is_empty()).await;
        database
            .rows("SELECT pg_drop_replication_slot(slot_name)::text FROM pg_replication_slots")
            .await;
        return;
    }

    database.run("FLUSH BINARY LOGS").await;
    let files = database.rows("SHOW BINARY LOGS").await;
    let newest = files.last().unwrap().split('|').next().unwrap();
    until(async || {
        database
            .run(&format!("PURGE BINARY LOGS TO '{newest}'"))
            .await;
        database.rows("SHOW BINARY LOGS").await.len() == 1
    })
    .await;
}

async fn a_capture_stops_before_a_loss_or_a_leak(which: Which) {
    let mut system = captured(which, database(which).await).await;
    let plugin = plugin(&system.settings());
    let truncate = async |system: &mut Numbers| {
        system.database.run("TRUNCATE numbers").await;
    };
    check_source_truncation(plugin, &mut system, truncate).await;

    let mut system = captured(which, own_database(which, &[]).await).await;
    check_source_deleted_input(plugin, &mut system, expire_log).await;

    let mut system = captured(which, database(which).await).await;
    system
        .database
        .run("ALTER TABLE numbers ADD card varchar(20) DEFAULT 'top-secret'")
        .await;
    let misspelled = Mistake {
        key: "column.exclude.list",
        value: ".*[.]cart",
        advice: "matches no column",
    };
    check_source_hiding(plugin, &mut system, "top-secret", misspelled, ".*[.]card").await;
}
on_each_server!(a_capture_stops_before_a_loss_or_a_leak);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and MariaDB; run by cargo xtask interop databases"]
async fn a_silent_connection_is_noticed() {
    let mut checks = Vec::new();
    for which in [Which::Postgres, Which::Mariadb] {
        for connector in [Connector::Capture, Connector::Source, Connector::Sink] {
            checks.push(check(
                which,
                database(which).await,
                (connector, Silence, Running),
            ));
        }
    }
    join_all(checks).await;
}

/// Writes two rows, runs a statement, and returns how the next write ends: in the same task if it
/// is [`Running`], or else in the next one.
async fn write_after(statement: &str, moment: Moment, more: &[(&str, &str)]) -> &'static str {
    let database = Database::new(Which::Sqlite).await;
    database.run("CREATE TABLE t (id int PRIMARY KEY)").await;
    let settings = runner::settings(&database, &[&[("pk.mode", "record_value")], more].concat());
    let records = [1, 2, 3].map(|id| runner::json("t", id, [("id", id.into())]));
    let mut sink = runner::sink(&settings).await;
    sink.put(&records[..2]).await.unwrap();

    database.run(statement).await;
    if moment == Stopped {
        let mut committed = connect_api::loss::CommittedPosition::default();
        committed.bookmark = sink.bookmark(&records[0].at);
        sink = runner::sink(&settings).await;
        sink.restore(&records[0].at, &committed);
    }

    match sink.put(&records[2..]).await {
        Err(error) => {
            assert!(error.loss_id().is_some(), "{error}");
            "loss"
        }
        Ok(_) if sink.progress().warnings.is_empty() => "written",
        Ok(_) => "warning",
    }
}

#[tokio::test]
async fn a_sink_stops_if_its_table_has_lost_rows() {
    const QUEUE: &[(&str, &str)] = &[("mainstem.fail.on.restore", "false")];
    for (statement, moment, more, expected) in [
        ("DELETE FROM t WHERE id = 1", Stopped, &[][..], "written"),
        ("DELETE FROM t WHERE id = 2", Running, &[], "written"),
        ("DELETE FROM t WHERE id = 2", Stopped, &[], "loss"),
        ("DELETE FROM t", Running, &[], "loss"),
        ("DROP TABLE t", Running, &[], "loss"),
        ("DELETE FROM t", Running, QUEUE, "written"),
        ("DELETE FROM t", Stopped, QUEUE, "warning"),
    ] {
        let outcome = write_after(statement, moment, more).await;
        assert_eq!(outcome, expected, "{statement} while {moment:?}");
    }
}

/// The row 1 is committed, and then its table is empty. Returns whether the next task reports a
/// loss at each of the two records that come again: a row 2, and the deletion of `deleted`.
async fn replay_into_empty_table(deleted: i64) -> [bool; 2] {
    let database = Database::new(Which::Sqlite).await;
    database.run("CREATE TABLE t (id int PRIMARY KEY)").await;
    let more = [
        ("insert.mode", "upsert"),
        ("pk.mode", "record_key"),
        ("delete.enabled", "true"),
    ];
    let settings = runner::settings(&database, &more);
    let row = |id: i64| Data::schemaless(Value::map([("id", Value::from(id))]));
    let first = runner::record("t", 0, row(1), row(1));

    let mut sink = runner::sink(&settings).await;
    sink.put(std::slice::from_ref(&first)).await.unwrap();
    let mut committed = connect_api::loss::CommittedPosition::default();
    committed.offset = 1;
    committed.bookmark = sink.bookmark(&first.at);
    committed.log_end_offset = Some(3);
    database.run("DELETE FROM t").await;

    let mut sink = runner::sink(&settings).await;
    sink.restore(&first.at, &committed);
    let mut is_loss = async |record: SinkRecord| match sink.put(&[record]).await {
        Ok(_) => {
            assert_eq!(sink.progress().warnings, [""; 0]);
            false
        }
        Err(error) => error.loss_id().is_some(),
    };
    [
        is_loss(runner::record("t", 1, row(2), row(2))).await,
        is_loss(runner::record("t", 2, row(deleted), Data::null())).await,
    ]
}

#[tokio::test]
async fn a_table_that_the_sink_has_emptied_before_a_crash_is_no_loss() {
    assert_eq!(replay_into_empty_table(1).await, [false, false]);
    assert_eq!(replay_into_empty_table(2).await, [false, true]);
}
