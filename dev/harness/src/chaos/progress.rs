//! When a client got on with each partition, and the pauses in between. Times are milliseconds
//! since 1970.

use super::cluster::{Cluster, HEALING_TIMEOUT, PARTITIONS};
use crate::interop::process;
use anyhow::{Context, Result};
use serde_json::Value;
use std::{
    fs,
    io::{BufRead, BufReader},
    ops::Range,
    path::Path,
    process::{Child, Stdio},
    sync::{Arc, Mutex, MutexGuard},
    thread,
    time::{SystemTime, UNIX_EPOCH},
};

const READ_COMMITTED: &str = "isolation.level=read_committed";

pub(super) fn now_ms() -> u64 {
    SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default()
        .as_millis() as u64
}

/// The number of each record, and when it was acknowledged or read. The number decides the
/// partition.
pub(super) struct Progress(Vec<(u64, u64)>);

impl Progress {
    pub(super) fn of_producer(history: &Path) -> Result<Self> {
        let acknowledged = |line: &str| {
            let line: Value = serde_json::from_str(line).ok()?;
            line["acknowledged"]["number"]
                .as_u64()
                .zip(line["acknowledged"]["ms"].as_u64())
        };
        Ok(Self(
            fs::read_to_string(history)?
                .lines()
                .filter_map(acknowledged)
                .collect(),
        ))
    }

    /// Returns the longest time without a record of some partition that overlaps the fault.
    pub(super) fn longest_pause(&self, fault: &Range<u64>) -> Range<u64> {
        let mut pauses = Vec::new();
        for partition in 0..u64::from(PARTITIONS) {
            let records = self
                .0
                .iter()
                .filter(|(number, _)| number % u64::from(PARTITIONS) == partition);
            let mut times: Vec<u64> = records.map(|(_, ms)| *ms).chain([0, u64::MAX]).collect();
            times.sort_unstable();
            pauses.extend(times.windows(2).map(|pair| pair[0]..pair[1]));
        }
        pauses.retain(|pause| pause.start < fault.end && pause.end > fault.start);
        pauses
            .into_iter()
            .max_by_key(|pause| pause.end - pause.start)
            .unwrap_or_default()
    }
}

/// The producer and the number of a record.
type Record = (u32, u64);

/// A member of a group that reads committed records, and notes when each arrives.
pub(super) struct Reader {
    child: Child,
    arrivals: Arc<Mutex<Vec<(Record, u64)>>>,
}

impl Reader {
    pub(super) fn start(cluster: &Cluster, topic: &str) -> Result<Self> {
        let mut command = cluster.cli(&["consume", topic, "--group", topic, "-X", READ_COMMITTED]);
        let errors = fs::File::create(cluster.folder.join(format!("reader-{topic}.stderr")))?;
        let mut child = command.stdout(Stdio::piped()).stderr(errors).spawn()?;
        let output = BufReader::new(child.stdout.take().context("stdout is piped")?);
        let reader = Self {
            child,
            arrivals: Arc::default(),
        };
        let arrivals = reader.arrivals.clone();
        thread::spawn(move || {
            for record in output
                .lines()
                .map_while(Result::ok)
                .filter_map(|line| parse(&line))
            {
                arrivals
                    .lock()
                    .expect("nothing panics with this lock")
                    .push((record, now_ms()));
            }
        });
        Ok(reader)
    }

    /// Returns the committed records of a topic, sorted.
    pub(super) fn read_all(cluster: &Cluster, topic: &str) -> Result<Vec<Record>> {
        let mut command = cluster.cli(&["consume", topic, "--exit-at-end", "-X", READ_COMMITTED]);
        Ok(sorted(
            process::capture(&mut command, b"", HEALING_TIMEOUT)?
                .ok()?
                .lines()
                .filter_map(parse)
                .collect(),
        ))
    }

    /// Returns the records so far, sorted.
    pub(super) fn records(&self) -> Vec<Record> {
        let records = self.arrivals().iter().map(|(record, _)| *record).collect();
        sorted(records)
    }

    pub(super) fn progress(&self) -> Progress {
        Progress(
            self.arrivals()
                .iter()
                .map(|((_, number), ms)| (*number, *ms))
                .collect(),
        )
    }

    fn arrivals(&self) -> MutexGuard<'_, Vec<(Record, u64)>> {
        self.arrivals.lock().expect("nothing panics with this lock")
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

fn parse(value: &str) -> Option<Record> {
    let mut words = value.split(' ');
    Some((words.next()?.parse().ok()?, words.next()?.parse().ok()?))
}

fn sorted(mut records: Vec<Record>) -> Vec<Record> {
    records.sort_unstable();
    records
}
