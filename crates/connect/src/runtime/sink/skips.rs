//! Checks the records that a sink wants to skip because its other system has their offsets.
//!
//! A Kafka cluster that was restored from a backup has its old ids, and new records at those
//! offsets. So the last record that the sink has written must still be in the log.

use super::{Sink, gaps::Gap};
use crate::{Result, connector::Offsets, loss::Fingerprint};
use client::{
    Cluster, Consumer, TopicPartition,
    consumer::{Config, End, OnOutOfRange, Start},
};
use std::time::Duration;

const READ_TIMEOUT: Duration = Duration::from_secs(10);

impl Sink {
    /// Fails with a loss if a seek to one of these offsets would pass records that the task has not
    /// written.
    pub(super) async fn check_skips(
        &mut self,
        consumer: &mut Consumer,
        targets: &Offsets,
    ) -> Result<()> {
        let mut gaps = Vec::new();
        for (at, &offset) in targets
            .iter()
            .filter(|(at, _)| self.partitions.contains(*at))
        {
            let first = self
                .batch
                .iter()
                .find(|record| record.at == *at)
                .map(|record| &record.offset);
            let resume = *first
                .or(self.taken.get(at))
                .or(self.committed.get(at))
                .unwrap_or(&0);
            let last = self
                .task
                .last_written(at)
                .filter(|last| (resume..offset).contains(&last.offset));
            let Some(last) = last else { continue };

            match is_in_log(&self.logs.cluster, at, last).await? {
                Some(true) if self.moved.contains(at) => self.warn(format!(
                    "the offset of {at} was moved back, but the sink skips the offsets {resume} \
                     to {}, which it has written before; to write them again, set the offsets \
                     with `mainstem connect offsets`, or use another name and target",
                    last.offset
                )),
                Some(true) => {}
                Some(false) => gaps.push(Gap {
                    at: at.clone(),
                    offset,
                    resume,
                }),
                None => self.warn(format!(
                    "the sink skips the offsets {resume} to {} of {at} as written, but cannot \
                     compare the last of these records; that is right unless Kafka was restored \
                     from a backup",
                    last.offset
                )),
            }
        }

        if gaps.is_empty() {
            return Ok(());
        }

        // One decision also covers the partitions that the task has not looked at yet.
        for (at, &offset) in &self.committed {
            let is_known =
                targets.contains_key(at) || self.batch.iter().any(|record| record.at == *at);
            if !is_known && self.taken.get(at) <= Some(&offset) {
                gaps.push(Gap {
                    at: at.clone(),
                    offset,
                    resume: offset,
                });
            }
        }
        Err(self.lose_tails(consumer, gaps).await)
    }
}

/// Returns whether a log has this record. `None` if it has no record at that offset, as after
/// compaction.
async fn is_in_log(
    cluster: &Cluster,
    at: &TopicPartition,
    wanted: Fingerprint,
) -> Result<Option<bool>> {
    let config = Config {
        on_out_of_range: OnOutOfRange::Fail,
        prefetch: 0,
        ..Config::default()
    };
    let mut reader = Consumer::new(cluster, config);

    match reader
        .assign(&[(at.clone(), Start::Offset(wanted.offset))], End::Latest)
        .await
    {
        Err(client::Error::OffsetOutOfRange { latest, .. }) => {
            return Ok((wanted.offset > latest).then_some(false));
        }
        assigned => assigned?,
    }

    if reader.is_finished() {
        return Ok(Some(false));
    }
    while !reader.is_finished() {
        let Some(batch) = reader.poll(READ_TIMEOUT).await? else {
            continue;
        };
        if let Some(record) = batch.into_records().next().transpose()? {
            return Ok((record.offset == wanted.offset).then(|| Fingerprint::of(&record) == wanted));
        }
    }
    Ok(None)
}
