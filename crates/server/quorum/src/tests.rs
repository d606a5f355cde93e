mod cluster;
mod crashes;
mod damage;
mod decisions;
mod failover;
mod formatted;
mod kafka;
mod log_files;
mod log_model;
mod repair;
mod restarts;
mod shortage;
mod snapshots;
mod static_voters;

use crate::{
    log_state::RollAt,
    log_store::{Anchor, LogStore, RecoveredLog},
    *,
};
use base::{LeaderEpoch, NodeId, Offset};
use host::{
    Host,
    files::{MemoryFileSystem, OsFileSystem},
    threads::{Pace, Threads},
};
use metadata::{
    MetadataImage, Record,
    controller::{Decision, bootstrap},
};
use protocol::metadata_records::{ConfigRecord, RegisterBrokerRecord, TopicRecord};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};
use tempfile::TempDir;
use uuid::Uuid;
use wire::Text;

fn config(dir: &Path) -> QuorumConfig {
    QuorumConfig {
        endpoints: vec![endpoint()],
        bootstrap: bootstrap(&[("transaction.version", 2)]),
        ..QuorumConfig::new(dir, NodeId(1), Uuid::from_u128(0xd1), "cluster")
    }
}

async fn start(dir: &Path) -> Quorum {
    Quorum::start(config(dir))
        .await
        .expect("a quorum of one starts")
}

fn topic(number: u128) -> Record {
    TopicRecord {
        name: Text::from(format!("topic-{number}")),
        topic_id: Uuid::from_u128(1000 + number),
    }
    .into()
}

fn setting(key: &str, value: &str) -> Record {
    let record = ConfigRecord {
        resource_type: 4,
        resource_name: Text::default(),
        name: Text::from(key),
        value: Some(Text::from(value)),
    };
    record.into()
}

async fn commit(quorum: &Quorum, records: Vec<Record>) -> Offset {
    let decided = quorum
        .decide(move |_| Ok(Decision { records, reply: () }))
        .await;
    decided.expect("the records fit").offset
}

/// What must survive everything: the image without its place in the log.
fn contents(image: &MetadataImage) -> Vec<Record> {
    image.to_records()
}

fn log_dir(dir: &Path) -> PathBuf {
    dir.join("__cluster_metadata-0")
}

fn files(dir: &Path, suffix: &str) -> Vec<PathBuf> {
    let all = fs::read_dir(log_dir(dir))
        .unwrap()
        .map(|file| file.unwrap().path());
    let mut files: Vec<_> = all
        .filter(|path| path.to_str().unwrap().ends_with(suffix))
        .collect();
    files.sort();
    files
}

/// Every file of the metadata log and what is in it.
fn folder(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    files(dir, "")
        .into_iter()
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect()
}

/// The folder as a kill at this moment would leave it.
fn copy(dir: &Path) -> TempDir {
    let copy = tempfile::tempdir().unwrap();
    fs::create_dir(log_dir(copy.path())).unwrap();
    for file in fs::read_dir(log_dir(dir)).unwrap() {
        let file = file.unwrap();
        fs::copy(file.path(), log_dir(copy.path()).join(file.file_name())).unwrap();
    }
    copy
}

/// The folder of a log directory on a disk in memory.
const DISK: &str = "/disk";

/// A machine with this disk, whose threads are tasks of the test.
fn machine(disk: &MemoryFileSystem) -> Host {
    let threads = Threads::Simulated(Pace::new(|| Duration::ZERO));
    Host {
        files: Arc::new(disk.clone()),
        threads,
        ..Host::default()
    }
}

/// The log alone, as after a kill.
fn open_log(dir: &Path, anchor: Option<Anchor>, bytes: u64) -> std::io::Result<LogStore> {
    open_log_on(&Host::default(), dir, anchor, bytes)
}

fn open_log_on(
    host: &Host,
    dir: &Path,
    anchor: Option<Anchor>,
    bytes: u64,
) -> std::io::Result<LogStore> {
    let key = VoterKey {
        id: NodeId(1),
        directory: Uuid::from_u128(1),
    };
    let roll_at = RollAt {
        bytes,
        age_ms: i64::MAX,
    };
    let keep_from = anchor.map_or(Offset::ZERO, |anchor| anchor.end_offset);
    let recovered = RecoveredLog::read(&*host.files, dir, anchor, false)?;
    LogStore::open(host, recovered, key, "cluster", roll_at, keep_from)
}

/// The log alone, opened and closed again: how many offsets it has.
fn log_end(dir: &Path) -> std::io::Result<Offset> {
    Ok(open_log(&log_dir(dir), None, 1 << 20)?.log_end_offset())
}

fn endpoint() -> VoterEndpoint {
    VoterEndpoint {
        listener: "CONTROLLER".into(),
        host: "localhost".into(),
        port: 9093,
    }
}

fn voters(ids: &[i32]) -> BTreeMap<VoterKey, VoterEndpoint> {
    let key = |id: &i32| VoterKey {
        id: NodeId(*id),
        directory: Uuid::from_u128(0xd0 + u128::from(id.unsigned_abs())),
    };
    ids.iter().map(|id| (key(id), endpoint())).collect()
}
