//! Looks for records that the mirror has passed, and that the target does not have.

use super::{Comparison, Report, Severity, records::Positions};
use crate::{
    logs::{FirstRecord, Logs},
    position::Log,
    topic_settings::value_of,
    topics::settings,
    translation::Runs,
};
use client::{
    Admin, TopicPartition,
    admin::{ConfigEntry, IsolationLevel, OffsetSpec},
    consumer::Start,
};
use connect_api::Result;
use connector_support::kafka::failure;
use std::collections::BTreeMap;

type Verdict = (Severity, &'static str);

const LOST: Verdict = (
    Severity::Conflict,
    "the target lacks the oldest records of the source",
);
const EXPIRED: Verdict = (
    Severity::Note,
    "retention has deleted more in the target than in the source",
);
const SIZE_UNKNOWN: Verdict = (
    Severity::Waiting,
    "the target begins later than the source, and DescribeLogDirs does not tell whether \
     retention.bytes explains that; allow Describe on both clusters, or wait until the source has \
     deleted those records too",
);

impl Comparison {
    pub(super) async fn find_missing_copies(
        &self,
        (positions, runs): (&Positions, &BTreeMap<TopicPartition, Runs>),
        [source, target]: [&Logs; 2],
        report: &mut Report,
    ) -> Result<()> {
        let no_runs = Runs::default();
        let mut doubtful = Vec::new();
        let mut starts = [Vec::new(), Vec::new()];
        for (at, log) in source {
            let remote = self.topics.policy.remote_partition(at);
            let runs = runs.get(at).unwrap_or(&no_runs);
            let (Some(copy), Some(position)) = (target.get(&remote), positions.get(at)) else {
                continue;
            };

            if runs.translate(log.end).is_some_and(|end| copy.end < end) {
                report.add(
                    Severity::Conflict,
                    &at.to_string(),
                    "the target has lost the last copies",
                );
            } else if position.next > log.start && runs.translate(log.start) < Some(copy.start) {
                starts[0].push((at.clone(), Start::Earliest));
                starts[1].push((remote.clone(), Start::Earliest));
                doubtful.push((at, remote, runs, position.next));
            }
        }

        let originals = self.source.first_records(&starts[0]).await?;
        let copies = self.target.first_records(&starts[1]).await?;
        for (at, remote, runs, next) in doubtful {
            let logs = [source[at], target[&remote]];
            let mut copy = CopyStart {
                logs,
                runs,
                next,
                first: copies.get(&remote),
                is_verbatim: true,
            };

            let Some(first) = originals.get(at).filter(|first| copy.lacks(first)) else {
                continue;
            };
            let entries = settings(&self.topics.source, &at.topic).await?;
            copy.is_verbatim = self.topics.policy.is_move
                && !self.config.settings().contains_key("transforms")
                && !has_policy(&entries, "compact");

            if copy.lacks(first) {
                let is_kept = self
                    .first_to_keep(at, *first, &entries)
                    .await?
                    .is_some_and(|it| copy.lacks(&it));
                let (severity, message) = match retention(&entries, "retention.bytes") {
                    _ if !is_kept => EXPIRED,
                    None => LOST,
                    Some(limit) => {
                        let sizes = [
                            size(&self.topics.source, at).await,
                            size(&self.topics.target, &remote).await,
                        ];
                        verdict_by_size(sizes, limit as usize)
                    }
                };
                report.add(severity, &at.to_string(), message);
            }
        }
        Ok(())
    }

    /// Both clusters delete by the same retention at different times, so only a record that the
    /// source must keep counts.
    async fn first_to_keep(
        &self,
        at: &TopicPartition,
        first: FirstRecord,
        entries: &[ConfigEntry],
    ) -> Result<Option<FirstRecord>> {
        let Some(retention_ms) = retention(entries, "retention.ms") else {
            return Ok(Some(first));
        };
        let oldest = (jiff::Timestamp::now().as_millisecond() - retention_ms).max(0);
        let wanted = [(at.clone(), OffsetSpec::Timestamp(oldest))].into();
        let listed = self
            .topics
            .source
            .list_offsets(&wanted, IsolationLevel::ReadCommitted)
            .await
            .only();

        let Some(offset) = listed
            .map_err(|error| failure("read the source", error))?
            .offset
        else {
            return Ok(None);
        };

        Ok(self
            .source
            .first_records(&[(at.clone(), Start::Offset(offset))])
            .await?
            .get(at)
            .copied())
    }
}

/// Retention never leaves less than `retention.bytes`. So a smaller source keeps all it has, and a
/// smaller copy was cut by something else.
fn verdict_by_size(sizes: [Option<usize>; 2], limit: usize) -> Verdict {
    if sizes.iter().flatten().any(|size| *size < limit) {
        LOST
    } else if sizes.contains(&None) {
        SIZE_UNKNOWN
    } else {
        EXPIRED
    }
}

/// Returns the bytes that the leader of a partition has on its disks, if there is a leader and it
/// tells.
async fn size(admin: &Admin, at: &TopicPartition) -> Option<usize> {
    let topic = admin.describe_topic(&at.topic).await.ok()?;
    let leader = topic
        .partitions
        .iter()
        .find(|it| it.index == at.partition)?
        .leader?;
    let folders = admin
        .describe_log_dirs(&[leader], Some(std::slice::from_ref(at)))
        .await
        .only()
        .ok()?;
    folders
        .iter()
        .find_map(|it| it.replicas.get(at)?.current)
        .map(|it| it.size.as_usize())
}

fn retention(entries: &[ConfigEntry], key: &str) -> Option<i64> {
    value_of(entries, key)?
        .parse::<i64>()
        .ok()
        .filter(|limit| *limit >= 0 && has_policy(entries, "delete"))
}

fn has_policy(entries: &[ConfigEntry], policy: &str) -> bool {
    value_of(entries, "cleanup.policy")
        .unwrap_or("delete")
        .contains(policy)
}

/// What is known about the beginning of a partition's copy.
struct CopyStart<'a> {
    /// The source and the target.
    logs: [Log; 2],
    runs: &'a Runs,
    /// The first offset of the source that is not copied.
    next: i64,
    first: Option<&'a FirstRecord>,
    /// Whether neither compaction nor a transformation removes or changes records.
    is_verbatim: bool,
}

impl CopyStart<'_> {
    /// Whether the copy begins behind a record of the source. Compaction removes old offset syncs,
    /// and then the records decide.
    fn lacks(&self, record: &FirstRecord) -> bool {
        let [source, target] = self.logs;
        let offset = record.sample.offset;
        if offset >= self.next || self.runs.translate(offset) >= Some(target.start) {
            return false;
        }
        let next_run = *self.runs.right_offsets(offset).end();
        let is_later = |first: &FirstRecord| {
            target.start > 0
                && record.timestamp >= 0
                && first.sample.checksum != record.sample.checksum
                && (first.timestamp > record.timestamp
                    || first.timestamp == record.timestamp && source.start == 0)
        };
        target.start > next_run
            || self.is_verbatim && (target.start == next_run || self.first.is_none_or(is_later))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{position::Sample, translation::Run};

    /// The source's records have their offsets as timestamps. The only offset sync says that its
    /// record 50 is the target's 40.
    #[test]
    fn a_missing_beginning_is_found_without_its_offset_syncs() {
        let mut runs = Runs::default();
        runs.add(Run {
            first: 50,
            last: 59,
            downstream_last: 49,
        });

        let record = |offset: i64| FirstRecord {
            sample: Sample {
                offset,
                checksum: offset.unsigned_abs(),
            },
            timestamp: offset,
        };

        for (starts, first_copy, expected) in [
            ([0, 0], Some(0), false),
            ([0, 0], None, true),
            ([0, 8], Some(10), true),
            ([10, 8], Some(10), false),
            ([20, 8], Some(10), false),
            ([49, 40], Some(50), true),
            ([50, 40], Some(50), false),
            ([50, 41], Some(51), true),
            ([60, 51], None, false),
        ] {
            let logs = starts.map(|start| Log {
                topic_id: None,
                start,
                end: 70,
            });
            let first = first_copy.map(record);
            let copy = CopyStart {
                logs,
                runs: &runs,
                next: 60,
                first: first.as_ref(),
                is_verbatim: true,
            };
            assert_eq!(copy.lacks(&record(starts[0])), expected, "{starts:?}");
        }
    }

    #[test]
    fn an_unknown_size_is_neither_a_conflict_nor_safe() {
        for (sizes, expected) in [
            ([Some(10), Some(10)], Severity::Note),
            ([Some(10), Some(9)], Severity::Conflict),
            ([Some(9), None], Severity::Conflict),
            ([Some(10), None], Severity::Waiting),
            ([None, None], Severity::Waiting),
        ] {
            assert_eq!(verdict_by_size(sizes, 10).0, expected, "{sizes:?}");
        }
    }
}
