//! The shared test of positions, on replica sets that `interop/mongodb/system.py` runs.

use connect_api::{
    config_def::Settings,
    conformance::{
        Disruption, Mistake, Moment, Outcome, Relay, SinkSystem, SourceSystem, System,
        check_sink_advice, check_sink_as_guest, check_sink_disruption, check_sink_nulls,
        check_source_advice, check_source_as_guest, check_source_disruption, check_source_hiding,
        check_source_truncation,
    },
    plugin::ConnectorPlugin,
    record::Record,
};
use connectors::mongodb;
use schema::data::Data;
use std::{
    io::{BufRead, BufReader, Write},
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    process::{Child, Command, Stdio},
};

struct Script(Child);

impl Script {
    fn reply_to(&mut self, command: &str) -> String {
        writeln!(self.0.stdin.as_mut().unwrap(), "{command}").unwrap();
        let output = BufReader::new(self.0.stdout.as_mut().unwrap());
        output.lines().next().unwrap().unwrap()
    }

    fn ask(&mut self, command: &str) -> Vec<u64> {
        serde_json::from_str(&self.reply_to(command)).unwrap()
    }

    async fn relay(&mut self) -> Relay {
        Relay::start(SocketAddr::new(
            Ipv4Addr::LOCALHOST.into(),
            self.ask("port")[0].try_into().unwrap(),
        ))
        .await
    }
}

impl Drop for Script {
    /// Waiting closes its input, at whose end it stops its servers.
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

struct ReplicaSet {
    script: Script,
    relay: Relay,
    /// For a sink, the other cluster is one of Kafka.
    is_source: bool,
}

impl ReplicaSet {
    async fn start() -> Self {
        let path = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../interop/mongodb/system.py"
        );
        let mut script = Script(
            Command::new("python3")
                .args(["-B", path])
                .stdin(Stdio::piped())
                .stdout(Stdio::piped())
                .spawn()
                .unwrap(),
        );
        Self {
            relay: script.relay().await,
            script,
            is_source: false,
        }
    }
}

impl System for ReplicaSet {
    /// Each of the three connectors reads its own among them.
    fn settings(&self) -> Settings {
        let uri = format!("mongodb://{}", self.relay.address());
        [
            ("connection.uri", uri.as_str()),
            ("mongodb.connection.string", uri.as_str()),
            ("database", "d"),
            ("collection", "c"),
            ("topic.prefix", "p"),
            ("startup.mode", "copy_existing"),
            ("offset.partition.name", "same"),
        ]
        .map(|(key, value)| (key.to_owned(), value.to_owned()))
        .into()
    }

    async fn back_up(&mut self) {
        self.script.ask("copy data backup");
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        match disruption {
            Disruption::Restore => drop(self.script.ask("copy backup data")),
            Disruption::Recreate => drop(self.script.ask("drop")),
            Disruption::Silence => self.relay.silence_open_connections(),
            Disruption::OtherCluster if self.is_source => drop(self.script.ask("replace")),
            Disruption::OtherCluster | Disruption::RecreateTopic => {}
        }
    }
}

impl SourceSystem for ReplicaSet {
    async fn write(&mut self, numbers: Range<u64>) {
        self.is_source = true;
        self.script
            .ask(&format!("write {} {}", numbers.start, numbers.end));
    }

    fn number(&self, record: &Record) -> Option<u64> {
        match record.key.get("id") {
            Some(id) => id.value.as_str()?.parse().ok(),
            None => {
                serde_json::from_str::<serde_json::Value>(record.key.value.as_str()?).ok()?["_id"]
                    .as_u64()
            }
        }
    }
}

impl SinkSystem for ReplicaSet {
    fn record(&self, number: u64) -> Record {
        Record::new("conformance", Data::schemaless(format!("{{n: {number}}}")))
    }

    async fn stored(&mut self) -> Vec<u64> {
        self.script.ask("read")
    }
}

const DISRUPTIONS: [Disruption; 4] = [
    Disruption::Restore,
    Disruption::Recreate,
    Disruption::Silence,
    Disruption::OtherCluster,
];

async fn check_source(plugin: &ConnectorPlugin, losses: &[Disruption]) {
    for disruption in DISRUPTIONS {
        for moment in [Moment::Running, Moment::Stopped] {
            let outcome =
                check_source_disruption(plugin, &mut ReplicaSet::start().await, disruption, moment)
                    .await;
            let is_right = if losses.contains(&disruption) {
                matches!(outcome, Outcome::Loss(_))
            } else {
                outcome == Outcome::Complete
            };
            assert!(is_right, "{disruption:?} while {moment:?}: {outcome:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn the_source_reports_each_gap() {
    let losses = [Disruption::Restore, Disruption::OtherCluster];
    check_source(&mongodb::source(), &losses).await;
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn debeziums_source_reports_each_gap() {
    // Its format has no event for a dropped collection.
    let losses = [
        Disruption::Restore,
        Disruption::OtherCluster,
        Disruption::Recreate,
    ];
    check_source(&mongodb::debezium_source(), &losses).await;
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn the_sink_skips_nothing() {
    for disruption in DISRUPTIONS.into_iter().chain([Disruption::RecreateTopic]) {
        for moment in [Moment::Running, Moment::Stopped] {
            let outcome = check_sink_disruption(
                &mongodb::sink(),
                &mut ReplicaSet::start().await,
                disruption,
                moment,
            )
            .await;
            let is_loss = matches!(outcome, Outcome::Loss(_));
            let is_right = match (disruption, moment) {
                (Disruption::Restore, _) | (Disruption::Recreate, Moment::Stopped) => is_loss,
                // The periodic check can come after the last record. `test_replication.py` waits
                // for it.
                (Disruption::Recreate, Moment::Running) => is_loss || outcome == Outcome::Complete,
                _ => outcome == Outcome::Complete,
            };
            assert!(is_right, "{disruption:?} while {moment:?}: {outcome:?}");
        }
    }
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn the_sink_keeps_nulls() {
    let mut set = ReplicaSet::start().await;
    let settings = set.settings();
    let stored = async || set.script.reply_to("dump");
    check_sink_nulls(&mongodb::sink(), &settings, stored).await;
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn all_three_are_good_guests() {
    for plugin in [mongodb::source(), mongodb::debezium_source()] {
        check_source_as_guest(&plugin, &mut ReplicaSet::start().await).await;
    }
    let empty = async |set: &mut ReplicaSet| set.disrupt(Disruption::Recreate).await;
    check_sink_as_guest(&mongodb::sink(), &mut ReplicaSet::start().await, empty).await;
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn the_advice_of_their_errors_loses_nothing() {
    for (plugin, key) in [
        (mongodb::source(), "pipeline"),
        (mongodb::debezium_source(), "cursor.pipeline"),
    ] {
        let mistake = Mistake {
            key,
            value: "[{$project: {_id: 0}}]",
            advice: "pipeline",
        };
        check_source_advice(&plugin, &mut ReplicaSet::start().await, mistake).await;
    }

    let mistake = Mistake {
        key: "document.id.strategy",
        value: "com.mongodb.kafka.connect.sink.processor.id.strategy.ProvidedInValueStrategy",
        advice: "_id",
    };
    check_sink_advice(&mongodb::sink(), &mut ReplicaSet::start().await, mistake).await;
}

#[tokio::test]
#[ignore = "needs MongoDB; run by cargo xtask interop mongodb-faults"]
async fn debeziums_source_stops_before_a_loss_or_a_leak() {
    let plugin = mongodb::debezium_source();
    let drop_all = async |set: &mut ReplicaSet| set.disrupt(Disruption::Recreate).await;
    check_source_truncation(&plugin, &mut ReplicaSet::start().await, drop_all).await;

    let misspelled = Mistake {
        key: "field.exclude.list",
        value: "d.c.cart",
        advice: "hides nothing",
    };
    let mut set = ReplicaSet::start().await;
    check_source_hiding(&plugin, &mut set, "top-secret", misspelled, "d.c.card").await;
}
