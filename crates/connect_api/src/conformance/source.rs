//! Checks that a source resumes exactly behind each committed position.

use super::{MAX_DROPPED_TASKS, Random, TIMEOUT, task};
use crate::{
    config_def::Settings,
    connector::SourceTask,
    plugin::{ConnectorPlugin, Task},
    record::{SourceOffsets, SourcePartition, SourceRecord, is_offset_tombstone},
};
use client::ByteCount;
use std::collections::HashMap;
use tokio::time::timeout;

pub(super) const MAX_POLL_BYTES: ByteCount = ByteCount(1 << 20);

pub(super) async fn source_task(
    plugin: &ConnectorPlugin,
    settings: &Settings,
) -> Box<dyn SourceTask> {
    match task(plugin, settings).await {
        Task::Source(task) => task,
        Task::Sink(_) => panic!("{} is no source", plugin.connector.class),
    }
}

/// Checks a source that has `count` records for its single task.
///
/// # Panics
/// If a record is lost or out of order after a task was dropped, or if there are fewer records.
pub async fn check_source(plugin: &ConnectorPlugin, settings: &Settings, count: usize, seed: u64) {
    let mut expected: HashMap<SourcePartition, Vec<SourceRecord>> = HashMap::new();
    let mut whole = source_task(plugin, settings).await;
    let read = async {
        whole
            .start(&SourceOffsets::new())
            .await
            .expect("the task starts");
        while expected.values().map(Vec::len).sum::<usize>() < count {
            for record in whole.poll(MAX_POLL_BYTES).await.expect("the task reads") {
                expected
                    .entry(record.partition.clone())
                    .or_default()
                    .push(record);
            }
            whole.take_positions();
        }
    };
    assert!(
        timeout(TIMEOUT, read).await.is_ok(),
        "the source does not return {count} records"
    );
    drop(whole);

    let mut random = Random(seed);
    let mut committed = SourceOffsets::new();
    // How many records of each source partition come before its committed position.
    let mut before_committed: HashMap<_, usize> = expected
        .keys()
        .map(|partition| (partition.clone(), 0))
        .collect();
    for number in 0.. {
        let mut task = source_task(plugin, settings).await;
        let mut next = before_committed.clone();
        committed.retain(|_, offset| !is_offset_tombstone(offset));
        let is_restored = task
            .restore(&committed)
            .expect("the task takes its positions");
        let from = if is_restored {
            SourceOffsets::new()
        } else {
            committed.clone()
        };

        if !matches!(
            timeout(random.call_timeout(number), task.start(&from)).await,
            Ok(Ok(()))
        ) {
            assert!(number < MAX_DROPPED_TASKS, "the task does not start");
            continue;
        }

        let mut last = HashMap::new();
        while next
            .iter()
            .any(|(partition, index)| *index < expected[partition].len())
        {
            let Ok(polled) = timeout(random.call_timeout(number), task.poll(MAX_POLL_BYTES)).await
            else {
                break;
            };

            for record in polled.expect("the task reads") {
                let index = next
                    .get_mut(&record.partition)
                    .expect("the source has the same parts as before");
                let same = expected[&record.partition].get(*index);
                assert_eq!(
                    Some(&record.record),
                    same.map(|same| &same.record),
                    "record {index} after a restart"
                );
                *index += 1;
                last.extend(
                    record
                        .offset
                        .map(|offset| (record.partition, (offset, *index))),
                );
            }

            for (partition, offset) in task.take_positions() {
                let index = next.get(&partition).copied().unwrap_or(0);
                last.insert(partition, (offset, index));
            }

            if random.below(2) == 0 {
                for (partition, (offset, index)) in last.drain() {
                    before_committed
                        .entry(partition.clone())
                        .and_modify(|before| *before = index);
                    committed.insert(partition, offset);
                }
                task.delivered(&committed)
                    .await
                    .expect("the task is told what was committed");
            }
        }

        if next
            .iter()
            .all(|(partition, index)| *index >= expected[partition].len())
        {
            return;
        }

        assert!(
            number < MAX_DROPPED_TASKS,
            "the source does not return all records again"
        );
    }
}
