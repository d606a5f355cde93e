//! Pure: which records of a partition of a dead letter queue have been replayed.
//!
//! All records before the committed offset have. The offset's metadata names the later ones, and
//! the batch in flight. It is empty or `sending up to END` as long as only whole queues are
//! replayed, and JSON otherwise. These forms are stored, so they must not change.
use super::{Error, InDoubt};
use client::{TopicPartition, admin::CommittedOffset};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, ops::Range};

const IN_FLIGHT_PREFIX: &str = "sending up to ";
/// Brokers keep 4 KiB of metadata by default, and the replay that shortens the list needs room,
/// too.
pub(super) const MAX_SINGLE_RECORDS: usize = 200;

/// Which records of a range of offsets a replay takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Scope {
    Queue,
    Connector(String),
    /// The range has one record, and says nothing about those before it.
    Record,
}

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Progress {
    #[serde(skip)]
    offset: i64,
    /// The records of each connector have been replayed before this offset.
    connectors: BTreeMap<String, i64>,
    /// Offsets of records that were replayed singly.
    records: Vec<i64>,
    in_flight: Option<(Scope, i64, i64)>,
    /// Whether the metadata is damaged, or of a later version. Plain text of a tool that has set
    /// the offset is neither.
    #[serde(skip)]
    pub(super) is_unreadable: bool,
}

impl Progress {
    pub(super) fn read(committed: Option<&CommittedOffset>) -> Self {
        let Some(CommittedOffset {
            offset, metadata, ..
        }) = committed
        else {
            return Self::default();
        };

        let parsed = match metadata.strip_prefix(IN_FLIGHT_PREFIX) {
            Some(end) => end.parse().ok().map(|end| Self {
                in_flight: Some((Scope::Queue, *offset, end)),
                ..Self::default()
            }),
            None if metadata.starts_with('{') => serde_json::from_str(metadata).ok(),
            None => Some(Self::default()),
        };
        Self {
            offset: *offset,
            is_unreadable: parsed.is_none(),
            ..parsed.unwrap_or_default()
        }
    }

    pub(super) fn to_committed(&self) -> CommittedOffset {
        let is_prefix = self.connectors.is_empty() && self.records.is_empty();
        let metadata = match &self.in_flight {
            None if is_prefix => String::new(),
            Some((Scope::Queue, _, end)) if is_prefix => format!("{IN_FLIGHT_PREFIX}{end}"),
            _ => serde_json::to_string(self).expect("its maps have strings as keys"),
        };
        CommittedOffset {
            offset: self.offset,
            leader_epoch: -1,
            metadata,
        }
    }

    /// Returns the first offset that may not have been replayed.
    pub(super) fn offset(&self) -> i64 {
        self.offset
    }

    /// A record that names no connector is part of the replay of each.
    pub(super) fn contains(&self, offset: i64, connector: Option<&str>) -> bool {
        let end = connector.map_or_else(
            || self.connectors.values().max(),
            |name| self.connectors.get(name),
        );
        offset < *end.unwrap_or(&self.offset) || self.records.contains(&offset)
    }

    pub(super) fn has_room_for(&self, offset: i64) -> bool {
        offset <= self.offset || self.records.len() < MAX_SINGLE_RECORDS
    }

    /// Applies the decision about the batch of an interrupted replay, or fails if one is needed.
    pub(super) fn resolve(
        &mut self,
        at: &TopicPartition,
        decision: Option<InDoubt>,
    ) -> Result<(), Error> {
        let Some((_, first, end)) = self.in_flight else {
            return Ok(());
        };
        match decision {
            Some(InDoubt::Send) => self.abort(),
            Some(InDoubt::Skip) => self.finish(),
            None => {
                return Err(Error::Interrupted {
                    partition: at.clone(),
                    first,
                    last: end - 1,
                });
            }
        }
        Ok(())
    }

    pub(super) fn begin(&mut self, scope: Scope, offsets: Range<i64>) {
        self.in_flight = Some((scope, offsets.start, offsets.end));
    }

    pub(super) fn abort(&mut self) {
        self.in_flight = None;
    }

    /// Counts the batch in flight as replayed.
    pub(super) fn finish(&mut self) {
        match self.in_flight.take() {
            Some((Scope::Queue, _, end)) => self.offset = self.offset.max(end),
            Some((Scope::Connector(name), _, end)) => {
                let known = self.connectors.entry(name).or_default();
                *known = end.max(*known);
            }
            Some((Scope::Record, offset, _)) if !self.records.contains(&offset) => {
                self.records.push(offset);
            }
            Some((Scope::Record, ..)) | None => {}
        }
        self.advance(self.offset);
    }

    /// Notes that no record before `offset` is left to replay.
    pub(super) fn advance(&mut self, offset: i64) {
        self.offset = self.offset.max(offset);
        while self.records.contains(&self.offset) {
            self.offset += 1;
        }
        self.records.retain(|record| *record > self.offset);
        self.connectors.retain(|_, end| *end > self.offset);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stored(metadata: &str) -> Progress {
        Progress::read(Some(&CommittedOffset {
            offset: 5,
            leader_epoch: -1,
            metadata: metadata.to_owned(),
        }))
    }

    #[test]
    fn an_interrupted_replay_is_not_repeated_without_a_decision() {
        let begin = |metadata: &str, decision| {
            let mut progress = stored(metadata);
            progress
                .resolve(&TopicPartition::new("dlq", 0), decision)
                .ok()
                .map(|()| progress.offset())
        };
        assert_eq!(Progress::read(None).offset(), 0);
        assert_eq!(begin("", None), Some(5));

        for (metadata, end) in [
            ("sending up to 9", 9),
            (r#"{"in_flight":["record",5,6]}"#, 6),
        ] {
            assert_eq!(begin(metadata, None), None);
            assert_eq!(begin(metadata, Some(InDoubt::Send)), Some(5));
            assert_eq!(begin(metadata, Some(InDoubt::Skip)), Some(end));
        }

        assert_eq!(
            stored("sending up to 9").to_committed().metadata,
            "sending up to 9"
        );
    }

    #[test]
    fn single_records_and_connectors_are_remembered_until_the_queue_has_passed_them() {
        let mut progress = stored("");
        for (scope, offsets, left_of_a, left_of_b) in [
            (Scope::Record, 6..7, &[5, 7, 8, 9][..], &[5, 7, 8, 9][..]),
            (Scope::Connector("a".to_owned()), 5..9, &[9], &[5, 7, 8, 9]),
            (Scope::Record, 5..6, &[9], &[7, 8, 9]),
            (Scope::Queue, 7..9, &[9], &[9]),
        ] {
            progress.begin(scope, offsets);
            progress.finish();
            progress = Progress::read(Some(&progress.to_committed()));
            let left =
                |name| Vec::from_iter((0..10).filter(|it| !progress.contains(*it, Some(name))));
            assert_eq!([left("a"), left("b")], [left_of_a, left_of_b]);
            assert!(
                (0..10).all(|it| progress.contains(it, None) == progress.contains(it, Some("a")))
            );
        }

        assert_eq!(
            (progress.offset(), progress.to_committed().metadata.as_str()),
            (9, "")
        );
    }

    #[test]
    fn unreadable_metadata_is_noticed() {
        for metadata in [
            "sending up to x",
            r#"{"records":[6"#,
            r#"{"records":"6"}"#,
            r#"{"ranges":[]}"#,
        ] {
            assert!(stored(metadata).is_unreadable, "{metadata}");
        }
        for metadata in ["", "set by hand", "sending up to 9", r#"{"records":[6]}"#] {
            assert!(!stored(metadata).is_unreadable, "{metadata}");
        }
    }
}
