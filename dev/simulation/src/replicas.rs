//! Reads the logs from the disks of all machines, and compares them.
use crate::{
    clients::{TABLE, of_value},
    machine::{DATA, Machine},
    scenario::Scenario,
};
use bytes::Bytes;
use history::ReplicaLog;
use records::{Batches, RecordBatch};
use std::collections::{BTreeMap, BTreeSet, btree_map::Entry};

pub(crate) const METADATA: &str = "__cluster_metadata-0";
/// Each replica of these is compacted at another time.
const COMPACTED: [&str; 3] = [TABLE, "__consumer_offsets", "__transaction_state"];

/// Batches of each partition of a machine, by the name of the folder.
type Logs = BTreeMap<String, Vec<RecordBatch>>;

fn read(machine: &Machine) -> Result<Logs, String> {
    let mut texts: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    // In the order of their names, which is that of their offsets.
    for (path, content) in machine.disk.files() {
        let folder = path
            .parent()
            .and_then(|folder| folder.strip_prefix(DATA).ok());
        let Some(folder) = folder.map(|folder| folder.display().to_string()) else {
            continue;
        };

        // Topics that were deleted go after a while. What was set aside belongs to no partition:
        // after a loss of power, a folder may not say any more whose it was, and the partition got
        // a new one.
        let is_replica = !["-delete", "-stray"]
            .iter()
            .any(|end| folder.ends_with(end));
        if path.extension().is_some_and(|extension| extension == "log") && is_replica {
            let text = match texts.entry(folder) {
                Entry::Occupied(text) => text.into_mut(),
                Entry::Vacant(text) => text.insert(crate::tiers::batches_before(machine, &path)?),
            };
            text.extend(content);
        }
    }

    let mut logs = Logs::new();
    for (folder, text) in texts {
        let batches: Result<Vec<_>, _> = Batches::new(Bytes::from(text))
            .map(|batch| batch.and_then(|batch| batch.verify_crc().map(|()| batch)))
            .collect();
        let batches =
            batches.map_err(|error| format!("machine {}: {folder}: {error}", machine.id))?;
        logs.insert(folder, batches);
    }
    Ok(logs)
}

/// What each machine has of a topic's partitions.
pub(crate) fn scan(machines: &[Machine], topic: &str) -> Result<Vec<ReplicaLog>, String> {
    let mut found = Vec::new();
    for machine in machines {
        for (folder, batches) in read(machine)? {
            let number = folder
                .strip_prefix(topic)
                .and_then(|rest| rest.strip_prefix('-'));
            let Some(Ok(partition)) = number.map(str::parse) else {
                continue;
            };

            let mut entries = Vec::new();
            for batch in batches {
                let records = batch
                    .records(1 << 20)
                    .map_err(|error| format!("{folder}: {error}"))?;
                for record in records.iter() {
                    let record = record.map_err(|error| format!("{folder}: {error}"))?;
                    entries.push((record.offset.0, record.value.and_then(of_value)));
                }
            }

            found.push(ReplicaLog {
                replica: machine.id.unsigned_abs(),
                partition,
                entries,
            });
        }
    }
    Ok(found)
}

/// The keys and values that a machine has of the compacted topic.
pub(crate) fn table(machine: &Machine) -> Result<Vec<(u8, Option<u64>)>, String> {
    let mut found = Vec::new();
    for batch in read(machine)?
        .remove(&format!("{TABLE}-0"))
        .unwrap_or_default()
    {
        for record in batch
            .records(1 << 20)
            .map_err(|error| error.to_string())?
            .iter()
        {
            let record = record.map_err(|error| error.to_string())?;
            let value = record
                .value
                .and_then(|value| value.try_into().ok())
                .map(u64::from_be_bytes);
            found.extend(record.key.map(|key| (key[0], value)));
        }
    }
    Ok(found)
}

/// Returns every log that is not byte for byte the same on all brokers, or on all controllers. Of
/// the metadata, they can have more or less of the beginning, because snapshots replace it.
pub(crate) fn differences(machines: &[Machine], scenario: Scenario) -> Result<Vec<String>, String> {
    let is_compacted = |folder: &str| {
        scenario.runs_everything() && COMPACTED.iter().any(|topic| folder.starts_with(topic))
    };
    let mut differences = compare(
        machines.iter().filter(|machine| machine.is_broker()),
        |folder| folder != METADATA && !is_compacted(folder),
    )?;
    differences.extend(compare(
        machines.iter().filter(|machine| machine.is_controller),
        |folder| folder == METADATA,
    )?);
    Ok(differences)
}

fn compare<'a>(
    machines: impl Iterator<Item = &'a Machine>,
    is_compared: impl Fn(&str) -> bool,
) -> Result<Vec<String>, String> {
    let mut differences = Vec::new();
    let mut all = machines.map(|machine| Ok::<_, String>((machine.id, read(machine)?)));
    let (first_id, first) = all.next().expect("there are machines")?;
    for other in all {
        let (id, other) = other?;
        let folders: BTreeSet<&String> = first.keys().chain(other.keys()).collect();
        for folder in folders.into_iter().filter(|folder| is_compared(folder)) {
            let [ours, theirs] =
                [&first, &other].map(|logs| logs.get(folder).map_or(&[][..], Vec::as_slice));
            let start =
                |batches: &[RecordBatch]| batches.first().map_or(0, |batch| batch.base_offset.0);
            let start = start(ours).max(start(theirs));

            // What controllers write about their elections has the time of each one's clock.
            let counts = |batch: &&RecordBatch| {
                batch.base_offset.0 >= start
                    && !(folder == METADATA && batch.attributes.is_control())
            };
            let from = |batches: &[RecordBatch]| {
                batches.iter().filter(counts).cloned().collect::<Vec<_>>()
            };
            let ours = from(ours);
            let theirs = from(theirs);

            if ours != theirs {
                let same = ours.iter().zip(&theirs).take_while(|(a, b)| a == b).count();
                let [ours, theirs] = [ours, theirs].map(|batches| describe(batches.get(same)));
                differences.push(format!(
                    "{folder}: machine {first_id} has {ours}, and machine {id} has {theirs}"
                ));
            }
        }
    }
    Ok(differences)
}

fn describe(batch: Option<&RecordBatch>) -> String {
    batch.map_or("nothing more".to_owned(), |batch| {
        let header = batch.header();
        format!(
            "offsets {} to {} of epoch {} from producer {}/{}, sequence {}, of {} ms, {} bytes",
            header.base_offset.0,
            header.last_offset().0,
            header.partition_leader_epoch.0,
            header.producer_id.0,
            header.producer_epoch.0,
            header.base_sequence,
            header.max_timestamp,
            batch.bytes().len()
        )
    })
}
