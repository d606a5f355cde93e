//! Pure: how far a partition is copied, and whether that still holds for the logs that are there
//! now.

use super::names::ReplicationPolicy;
use client::{TopicId, TopicPartition, consumer::ConsumedRecord};
use connect_api::record::{Document, document};
use crc_fast::{CrcAlgorithm::Crc32Iscsi, Digest};
use std::fmt;

/// The member of a source offset with its [`History`]. Apache Kafka's MirrorMaker neither writes
/// nor reads it.
const HISTORY: &str = "history";

/// A partition as a cluster has it now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Log {
    pub topic_id: Option<TopicId>,
    pub start: i64,
    /// The high watermark.
    pub end: i64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    /// The first offset that is not copied.
    pub next: i64,
    pub history: History,
}

/// What identifies the logs of a position. A part that is not known is not compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct History {
    pub source_id: Option<TopicId>,
    pub target_id: Option<TopicId>,
    pub leader_epoch: Option<i32>,
    pub sample: Option<Sample>,
}

/// A record of the last batch that was copied. A restored cluster has the same topic ids, and can
/// repeat leader epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Sample {
    pub offset: i64,
    pub checksum: u64,
}

/// Why a copy cannot go on at its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Gap {
    Deleted,
    Diverged,
    SourceRecreated,
    TargetRecreated,
}

impl Sample {
    pub(super) fn of(record: &ConsumedRecord) -> Self {
        let mut digest = Digest::new(Crc32Iscsi);
        digest.update(&record.timestamp.to_be_bytes());
        [&record.key, &record.value]
            .into_iter()
            .flatten()
            .for_each(|bytes| digest.update(bytes));
        Self {
            offset: record.offset,
            checksum: digest.finalize(),
        }
    }
}

impl Position {
    pub(super) fn read(offset: &Document) -> Option<Self> {
        let next = offset.get("offset")?.as_i64()?.saturating_add(1).max(0);
        let history = offset
            .get(HISTORY)
            .and_then(|text| History::parse(text.as_str()?));
        (next > 0 || history.is_some()).then(|| Self {
            next,
            history: history.unwrap_or_default(),
        })
    }

    /// Whether it counts for the topic that gets the copies now. Releases that stored no history
    /// renamed some topics in a move.
    pub(super) fn is_of_copy(&self, topic: &str, policy: &ReplicationPolicy) -> bool {
        self.history != History::default() || !policy.only_move_keeps_name(topic)
    }

    /// Returns the gap that shows without reading a record.
    pub(super) fn gap(&self, source: &Log, target_id: Option<TopicId>) -> Option<Gap> {
        self.recreation(source, target_id).or(match self.next {
            next if next < source.start => Some(Gap::Deleted),
            next if next > source.end => Some(Gap::Diverged),
            _ => None,
        })
    }

    fn recreation(&self, source: &Log, target_id: Option<TopicId>) -> Option<Gap> {
        let differs = |old: Option<TopicId>, new| {
            self.next > 0 && old.zip(new).is_some_and(|(old, new)| old != new)
        };
        if differs(self.history.source_id, source.topic_id) {
            return Some(Gap::SourceRecreated);
        }
        differs(self.history.target_id, target_id).then_some(Gap::TargetRecreated)
    }
}

/// Returns the source offset of a record. Each record has one, so the history is a single text.
pub(super) fn source_offset(offset: i64, history: &str) -> Document {
    document([("offset", offset.into()), (HISTORY, history.into())])
}

impl History {
    fn parse(text: &str) -> Option<Self> {
        let [source, target, epoch, offset, checksum] = text.split(':').collect::<Vec<_>>()[..]
        else {
            return None;
        };
        let sample = offset.parse().ok().zip(checksum.parse().ok());
        Some(Self {
            source_id: source.parse().ok(),
            target_id: target.parse().ok(),
            leader_epoch: epoch.parse().ok(),
            sample: sample.map(|(offset, checksum)| Sample { offset, checksum }),
        })
    }
}

impl fmt::Display for History {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for id in [self.source_id, self.target_id] {
            id.iter().try_for_each(|id| write!(f, "{id}"))?;
            f.write_str(":")?;
        }
        self.leader_epoch
            .iter()
            .try_for_each(|epoch| write!(f, "{epoch}"))?;
        match self.sample {
            Some(Sample { offset, checksum }) => write!(f, ":{offset}:{checksum}"),
            None => f.write_str("::"),
        }
    }
}

impl Gap {
    pub(super) fn describe(self, at: &TopicPartition, next: i64, source: &Log) -> String {
        let reason = match self {
            Self::Deleted => &format!(
                "the source has {} to {}: records were deleted before they were copied",
                source.start, source.end
            ),
            Self::Diverged => "the source has lost records before it, as after a restore",
            Self::SourceRecreated => {
                "the topic was created again, or the source is another cluster"
            }
            Self::TargetRecreated => "its copy was deleted in the target",
        };
        format!("the next offset to copy from {at} is {next}, but {reason}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(letter: &str) -> Option<TopicId> {
        Some(format!("{}A", letter.repeat(21)).parse().unwrap())
    }

    #[test]
    fn a_position_holds_only_in_its_own_logs() {
        let sample = Some(Sample {
            offset: 3,
            checksum: 9,
        });
        let history = History {
            source_id: id("a"),
            target_id: id("b"),
            leader_epoch: Some(2),
            sample,
        };
        let position = Position::read(&source_offset(4, &history.to_string())).unwrap();
        assert_eq!(position, Position { next: 5, history });

        let gap = |source, start, end, target| {
            position.gap(
                &Log {
                    topic_id: id(source),
                    start,
                    end,
                },
                id(target),
            )
        };
        assert_eq!(gap("a", 5, 5, "b"), None);
        assert_eq!(gap("a", 6, 9, "b"), Some(Gap::Deleted));
        assert_eq!(gap("a", 0, 4, "b"), Some(Gap::Diverged));
        assert_eq!(gap("c", 0, 9, "b"), Some(Gap::SourceRecreated));
        assert_eq!(gap("a", 0, 9, "c"), Some(Gap::TargetRecreated));
    }

    #[test]
    fn an_offset_without_a_history_is_trusted() {
        let position = Position::read(&document([("offset", 4.into())])).unwrap();
        assert_eq!(
            position.gap(
                &Log {
                    topic_id: id("a"),
                    start: 0,
                    end: 9
                },
                id("b")
            ),
            None
        );
    }
}
