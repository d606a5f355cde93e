//! `MirrorSourceConnector` while its source is restored, replaced or silent.

use client::{Admin, Cluster, TopicPartition};
use connect_api::{
    config_def::Settings,
    conformance::{
        Disruption, Moment, Outcome, SourceSystem, System, check_source_as_guest,
        check_source_deleted_input, check_source_disruption,
    },
    record::Record,
};
use schema::data::Value;
use std::{fs, ops::Range, path::Path, time::Duration};
use tempfile::TempDir;
use testkit::{Proxy, TestBroker};

struct Clusters {
    /// The source keeps its address through restarts.
    listener: String,
    source: TestBroker,
    proxy: Proxy,
    target: TestBroker,
    backup: TempDir,
}

impl Clusters {
    fn new() -> Self {
        let listener = format!("PLAINTEXT://127.0.0.1:{}", testkit::free_port());
        let source = start_source(&listener);
        let proxy = Proxy::start(source.address());
        Self {
            listener,
            source,
            proxy,
            target: TestBroker::start(),
            backup: TempDir::new().unwrap(),
        }
    }
}

fn start_source(listener: &str) -> TestBroker {
    let source = TestBroker::with(&[("listeners", listener)]);
    source.connect().create("t", 1);
    source
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy(&from, &to);
        } else {
            _ = fs::copy(from, to).unwrap();
        }
    }
}

impl System for Clusters {
    fn settings(&self) -> Settings {
        let settings = [
            (
                "source.cluster.bootstrap.servers",
                self.proxy.address().to_string(),
            ),
            (
                "target.cluster.bootstrap.servers",
                self.target.address().to_string(),
            ),
            ("offset-syncs.topic.location", "target".to_owned()),
        ];
        settings.map(|(key, value)| (key.to_owned(), value)).into()
    }

    async fn back_up(&mut self) {
        self.source.stop();
        copy(&self.source.data(), self.backup.path());
        self.source.restart();
    }

    async fn disrupt(&mut self, disruption: Disruption) {
        match disruption {
            Disruption::Restore => {
                self.source.stop();
                fs::remove_dir_all(self.source.data()).unwrap();
                copy(self.backup.path(), &self.source.data());
                // No real restore is faster, and the task relies on that.
                tokio::time::sleep(Duration::from_secs(1)).await;
                self.source.restart();
            }
            Disruption::OtherCluster => {
                self.source.stop();
                self.source = start_source(&self.listener);
            }
            Disruption::Silence => self.proxy.freeze(),
            Disruption::Recreate | Disruption::RecreateTopic => {
                let cluster = Cluster::connect(self.source.address().to_string().as_str())
                    .await
                    .unwrap();
                Admin::new(&cluster).delete_topic("t").await.unwrap();
                self.source.connect().create("t", 1);
            }
        }
    }
}

impl SourceSystem for Clusters {
    async fn write(&mut self, numbers: Range<u64>) {
        let values: Vec<_> = numbers.map(|number| number.to_string()).collect();
        self.source.connect().append(
            "t",
            0,
            &values.iter().map(String::as_str).collect::<Vec<_>>(),
        );
    }

    fn number(&self, record: &Record) -> Option<u64> {
        let Value::Bytes(bytes) = &record.value.value else {
            return None;
        };
        str::from_utf8(bytes).ok()?.parse().ok()
    }
}

fn check(disruption: Disruption, moment: Moment, expected: &str) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let ([plugin, ..], mut clusters) = (connectors::mirror::plugins(), Clusters::new());
    let outcome = runtime.block_on(check_source_disruption(
        &plugin,
        &mut clusters,
        disruption,
        moment,
    ));
    assert!(
        matches!(&outcome, Outcome::Loss(reason) | Outcome::Stopped(reason) if reason.contains(expected)),
        "{disruption:?} while {moment:?}: {outcome:?}"
    );
}

#[test]
fn no_change_of_the_source_goes_unnoticed() {
    std::thread::scope(|scope| {
        scope.spawn(|| check(Disruption::Silence, Moment::Running, "silent"));
        for moment in [Moment::Running, Moment::Stopped] {
            scope.spawn(move || check(Disruption::Restore, moment, "as after a restore"));
            scope.spawn(move || check(Disruption::Recreate, moment, "created again"));
            scope.spawn(move || check(Disruption::OtherCluster, moment, "another cluster"));
        }
    });
}

#[test]
fn the_mirror_is_a_good_guest() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let ([plugin, ..], mut clusters) = (connectors::mirror::plugins(), Clusters::new());
    runtime.block_on(check_source_as_guest(&plugin, &mut clusters));
}

#[test]
fn the_mirror_stops_at_records_that_were_deleted_unread() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .unwrap();
    let expire = async |clusters: &mut Clusters| {
        let address = clusters.source.address().to_string();
        let cluster = Cluster::connect(address.as_str()).await.unwrap();
        let everything = [(TopicPartition::new("t", 0), -1)].into();
        let deleted = Admin::new(&cluster).delete_records(&everything).await;
        deleted.only().unwrap();
    };

    let [plugin, ..] = connectors::mirror::plugins();
    let mut clusters = Clusters::new();
    runtime.block_on(check_source_deleted_input(&plugin, &mut clusters, expire));
}
