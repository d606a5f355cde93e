//! Compares what the clients saw with what the nodes have on their disks.

use crate::{
    lines::{self, Line, TransactionEnd},
    read::numbers,
};
use anyhow::{Context, Result};
use bytes::Bytes;
use mainstem_history::{
    Event, History, Outcome, Record, ReplicaLog, Violation, check, summary,
    transactions::{self, End, Transaction, TransactionHistory},
};
use records::Batches;
use serde_json::json;
use std::{
    collections::{BTreeMap, HashSet},
    fs,
    path::{Path, PathBuf},
    thread,
    time::{Duration, Instant},
};

/// How long followers may take to get the last records, once nobody sends any more.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(topic: &str, partitions: u32, words: &[String]) -> Result<()> {
    let (files, folders) = words.split_at(
        words
            .iter()
            .position(|word| word == "--")
            .context("no `--`")?,
    );
    let folder = |word: &String| {
        let (node, folder) = word.split_once('=').context("a node is NODE=FOLDER")?;
        Ok((node.parse()?, PathBuf::from(folder)))
    };
    let folders: Vec<(u32, PathBuf)> = folders[1..].iter().map(folder).collect::<Result<_>>()?;

    let mut history = History::default();
    let mut transactional = TransactionHistory::default();
    let mut acknowledged_at: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
    let (mut acknowledged, mut unknown, mut reasons) =
        (0_u64, 0_u64, BTreeMap::<String, u64>::new());
    for line in files
        .iter()
        .map(|file| lines::read(file))
        .collect::<Result<Vec<_>>>()?
        .into_iter()
        .flatten()
    {
        match &line {
            Line::Acknowledged { partition, ms, .. } => {
                acknowledged += 1;
                acknowledged_at.entry(*partition).or_default().push(*ms);
            }
            Line::Unknown { why, .. } => {
                unknown += 1;
                *reasons.entry(why.clone()).or_default() += 1;
            }
            &Line::Transaction {
                producer,
                first,
                count,
                end,
            } => {
                let records = (first..first + count)
                    .map(|number| Record { producer, number })
                    .collect();
                let end = match end {
                    TransactionEnd::Committed => End::Committed,
                    TransactionEnd::Aborted => End::Aborted,
                    TransactionEnd::Unknown => End::Unknown,
                };
                transactional
                    .transactions
                    .push(Transaction::new(records, end));
            }
            &Line::ReadCommitted {
                reader,
                producer,
                number,
            } => {
                transactional
                    .readers
                    .entry(reader)
                    .or_default()
                    .push(Record { producer, number });
            }
            _ => {}
        }
        history.events.extend(event(&line));
    }
    history.logs = equal_logs(topic, partitions, &folders)?;
    let violations = check(&history);
    let anomalies = transactions::check(&transactional);
    let committed = transactional
        .transactions
        .iter()
        .filter(|transaction| transaction.end == End::Committed);
    let lost: HashSet<Record> = violations.iter().filter_map(lost).collect();
    let repeated = violations
        .iter()
        .filter(|violation| matches!(violation, Violation::Repeated { .. }))
        .count();
    let pauses = acknowledged_at
        .into_iter()
        .map(|(partition, times)| (longest_pause(times), partition));
    let ((longest_ms, longest_since_ms), longest_partition) = pauses.max().unwrap_or_default();
    let result = json!({
        "acknowledged": acknowledged,
        "unknown": unknown,
        "reasons": reasons,
        "read": history.events.iter().filter(|event| matches!(event, Event::Read { .. })).count(),
        "longest_ms": longest_ms,
        "longest_partition": longest_partition,
        "longest_since_ms": longest_since_ms,
        "lost": lost.len(),
        "repeated": repeated,
        "committed": committed.count(),
        "violations": violations.len() + anomalies.len(),
        "summary": format!("{}\n{}", summary(&violations), transactions::summary(&anomalies)).trim(),
    });
    println!("{result}");
    Ok(())
}

fn event(line: &Line) -> Option<Event> {
    Some(match *line {
        Line::Acknowledged {
            producer,
            number,
            partition,
            offset,
            ..
        } => {
            let outcome = Outcome::Acknowledged { offset };
            Event::Sent {
                record: Record { producer, number },
                partition,
                outcome,
            }
        }
        Line::Unknown {
            producer,
            number,
            partition,
            ..
        } => Event::Sent {
            record: Record { producer, number },
            partition,
            outcome: Outcome::Unknown,
        },
        Line::Read {
            partition,
            offset,
            producer,
            number,
        } => Event::Read {
            partition,
            offset,
            record: Record { producer, number },
        },
        Line::Committed {
            group,
            partition,
            offset,
            acknowledged,
        } => Event::OffsetCommitted {
            group,
            partition,
            offset,
            acknowledged,
        },
        Line::Fetched {
            group,
            partition,
            offset,
        } => Event::OffsetFetched {
            group,
            partition,
            offset,
        },
        Line::Transaction { .. } | Line::ReadCommitted { .. } => return None,
    })
}

fn lost(violation: &Violation) -> Option<Record> {
    match violation {
        Violation::Lost { record, .. } => Some(*record),
        _ => None,
    }
}

/// The longest time between two acknowledgements of a partition, and when it began.
fn longest_pause(mut times: Vec<u64>) -> (u64, u64) {
    times.sort_unstable();
    times
        .windows(2)
        .map(|pair| (pair[1] - pair[0], pair[0]))
        .max()
        .unwrap_or_default()
}

/// Reads the logs of all nodes, and again until they are equal or the time is over.
fn equal_logs(topic: &str, partitions: u32, folders: &[(u32, PathBuf)]) -> Result<Vec<ReplicaLog>> {
    let started = Instant::now();
    loop {
        let read = |partition| {
            let log = move |(node, folder): &(u32, PathBuf)| {
                let folder = folder.join(format!("{topic}-{partition}"));
                let entries = entries(&folder).with_context(|| folder.display().to_string())?;
                Ok(ReplicaLog {
                    replica: *node,
                    partition,
                    entries,
                })
            };
            folders.iter().map(log).collect::<Result<Vec<_>>>()
        };
        let logs: Vec<Vec<ReplicaLog>> = (0..partitions).map(read).collect::<Result<_>>()?;
        let equal = logs.iter().all(|logs| {
            logs.windows(2)
                .all(|pair| pair[0].entries == pair[1].entries)
        });
        if equal || started.elapsed() > CATCH_UP_TIMEOUT {
            return Ok(logs.into_iter().flatten().collect());
        }
        thread::sleep(Duration::from_millis(500));
    }
}

/// Reads all segments of a partition. A segment ends where no further batch begins.
fn entries(folder: &Path) -> Result<Vec<(i64, Option<Record>)>> {
    let mut segments: Vec<PathBuf> = fs::read_dir(folder)?
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<_>>()?;
    segments.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    segments.sort();
    let mut entries = Vec::new();
    for segment in segments {
        for batch in Batches::new(Bytes::from(fs::read(&segment)?)).map_while(Result::ok) {
            // What cannot be read counts as missing.
            if batch.verify_crc().is_err() {
                continue;
            }
            if batch.attributes.is_control() {
                entries.extend(
                    (batch.base_offset.0..=batch.last_offset().0).map(|offset| (offset, None)),
                );
                continue;
            }
            for record in batch.records(records::DEFAULT_INFLATED_LIMIT)?.iter() {
                let record = record?;
                let (producer, number) = numbers(record.value.unwrap_or_default())?;
                entries.push((record.offset.0, Some(Record { producer, number })));
            }
        }
    }
    Ok(entries)
}
