//! Goes through a history once, and once through each log that differs from those before it.

use crate::{Event, History, Outcome, Record, ReplicaLog, Violation};
use std::collections::{BTreeMap, HashMap, HashSet};

/// Returns every broken promise. What is wrong on several replicas in the same way is returned
/// once.
///
/// # Panics
/// If a record was sent twice: two records of a producer must not have one number.
pub fn check(history: &History) -> Vec<Violation> {
    let index = EventIndex::new(&history.events);
    let mut found = Findings::default();
    group_offsets(&history.events, &mut found);

    let mut logs: BTreeMap<u32, Vec<&ReplicaLog>> = BTreeMap::new();
    for log in &history.logs {
        logs.entry(log.partition).or_default().push(log);
    }
    for partition in index
        .partitions
        .keys()
        .filter(|partition| !logs.contains_key(partition))
    {
        found.add(Violation::NotScanned {
            partition: *partition,
        });
    }
    let unused = Partition::default();
    for (number, replicas) in logs {
        let partition = index.partitions.get(&number).unwrap_or(&unused);
        let mut checked: Vec<&ReplicaLog> = Vec::new();
        for log in replicas {
            let difference =
                |other: &&ReplicaLog| first_difference(other, log, partition.deleted_before);
            let differences: Vec<_> = checked.iter().map(difference).collect();

            // A copy of a log that has been checked has the same faults.
            if differences.iter().any(Option::is_none) {
                continue;
            }

            if let (Some(Some(offset)), Some(first)) = (differences.first(), checked.first()) {
                let replicas = [first.replica, log.replica];
                found.add(Violation::Diverged {
                    partition: number,
                    offset: *offset,
                    replicas,
                });
            }

            contents(log, partition, &index.sent, &mut found);
            checked.push(log);
        }
    }
    found.violations
}

/// Keeps the first of equal violations.
#[derive(Default)]
struct Findings {
    violations: Vec<Violation>,
    known: HashSet<Violation>,
}

impl Findings {
    fn add(&mut self, violation: Violation) {
        if self.known.insert(violation) {
            self.violations.push(violation);
        }
    }
}

/// The events, sorted by what the check asks for.
struct EventIndex {
    sent: HashMap<Record, (u32, Outcome)>,
    partitions: BTreeMap<u32, Partition>,
}

#[derive(Default)]
struct Partition {
    acknowledged: Vec<(Record, Option<i64>)>,
    read: Vec<(i64, Record)>,
    deleted_before: i64,
}

impl EventIndex {
    fn new(events: &[Event]) -> Self {
        let mut index = Self {
            sent: HashMap::new(),
            partitions: BTreeMap::new(),
        };
        for event in events {
            match *event {
                Event::Sent {
                    record,
                    partition,
                    outcome,
                } => {
                    let before = index.sent.insert(record, (partition, outcome));
                    assert!(
                        before.is_none(),
                        "{record} was sent twice; give each record a number of its own"
                    );
                    let partition = index.partitions.entry(partition).or_default();
                    if let Outcome::Acknowledged { offset } = outcome {
                        partition.acknowledged.push((record, offset));
                    }
                }
                Event::Read {
                    partition,
                    offset,
                    record,
                } => {
                    index
                        .partitions
                        .entry(partition)
                        .or_default()
                        .read
                        .push((offset, record));
                }
                Event::Deleted { partition, before } => {
                    let partition = index.partitions.entry(partition).or_default();
                    partition.deleted_before = partition.deleted_before.max(before);
                }
                Event::OffsetCommitted { .. } | Event::OffsetFetched { .. } => {}
            }
        }
        index
    }
}

/// Returns the first offset at which two logs differ. Records that may have been deleted do not
/// count.
fn first_difference(one: &ReplicaLog, other: &ReplicaLog, deleted_before: i64) -> Option<i64> {
    let [mut one, mut other] =
        [one, other].map(|log| log.entries.iter().filter(|(at, _)| *at >= deleted_before));
    loop {
        match (one.next(), other.next()) {
            (None, None) => return None,
            (Some(a), Some(b)) if a == b => {}
            (Some((a, _)), Some((b, _))) => return Some(*a.min(b)),
            (Some((offset, _)), None) | (None, Some((offset, _))) => return Some(*offset),
        }
    }
}

fn contents(
    log: &ReplicaLog,
    partition: &Partition,
    sent: &HashMap<Record, (u32, Outcome)>,
    found: &mut Findings,
) {
    let number = log.partition;
    let mut records: HashMap<Record, i64> = HashMap::with_capacity(log.entries.len());
    let mut offsets: HashMap<i64, Option<Record>> = HashMap::with_capacity(log.entries.len());
    let mut latest: HashMap<u32, u64> = HashMap::new();
    // A log may begin anywhere in what may be deleted.
    let mut expected = log
        .entries
        .first()
        .map_or(0, |(first, _)| (*first).min(partition.deleted_before));
    for &(offset, record) in &log.entries {
        if offset != expected {
            found.add(Violation::Gap {
                partition: number,
                expected,
                found: offset,
            });
        }

        expected = offset + 1;
        offsets.insert(offset, record);
        let Some(record) = record else { continue };
        if let Some(&first) = records.get(&record) {
            found.add(Violation::Repeated {
                record,
                partition: number,
                first,
                again: offset,
            });
            continue;
        }

        records.insert(record, offset);
        if !matches!(sent.get(&record), Some((to, outcome)) if *to == number && *outcome != Outcome::Refused)
        {
            found.add(Violation::Phantom {
                record,
                partition: number,
                offset,
            });
        }

        let latest = latest.entry(record.producer).or_insert(record.number);
        if record.number < *latest {
            found.add(Violation::Reordered {
                partition: number,
                record,
                offset,
                behind: *latest,
            });
        }
        *latest = record.number.max(*latest);
    }

    let kept = |offset: &i64| *offset >= partition.deleted_before;
    // Nobody knows whether a record without an offset may be deleted, unless nothing may.
    let wanted = partition
        .acknowledged
        .iter()
        .filter(|(_, offset)| kept(&offset.unwrap_or(0)));
    for &(record, offset) in wanted {
        match (records.get(&record), offset) {
            (None, _) => found.add(Violation::Lost {
                record,
                partition: number,
                offset,
            }),
            (Some(&at), Some(acknowledged)) if at != acknowledged => {
                found.add(Violation::Moved {
                    record,
                    partition: number,
                    acknowledged,
                    found: at,
                });
            }
            (Some(_), _) => {}
        }
    }
    for &(offset, read) in partition.read.iter().filter(|(offset, _)| kept(offset)) {
        let now = offsets.get(&offset).copied().flatten();
        if now != Some(read) {
            found.add(Violation::Changed {
                partition: number,
                offset,
                read,
                now,
            });
        }
    }
}

fn group_offsets(events: &[Event], found: &mut Findings) {
    // The lowest offset that each group may be told.
    let mut lowest: HashMap<(u32, u32), i64> = HashMap::new();
    for event in events {
        match *event {
            Event::OffsetCommitted {
                group,
                partition,
                offset,
                acknowledged: true,
            } => {
                lowest.insert((group, partition), offset);
            }
            Event::OffsetCommitted {
                group,
                partition,
                offset,
                acknowledged: false,
            } => {
                lowest
                    .entry((group, partition))
                    .and_modify(|lowest| *lowest = offset.min(*lowest));
            }
            Event::OffsetFetched {
                group,
                partition,
                offset: fetched,
            } => {
                let committed = lowest.get(&(group, partition)).copied();
                if let Some(committed) =
                    committed.filter(|committed| fetched.is_none_or(|at| at < *committed))
                {
                    found.add(Violation::WentBack {
                        group,
                        partition,
                        committed,
                        fetched,
                    });
                }
                if let Some(fetched) = fetched {
                    lowest.insert((group, partition), fetched);
                }
            }
            Event::Sent { .. } | Event::Read { .. } | Event::Deleted { .. } => {}
        }
    }
}
