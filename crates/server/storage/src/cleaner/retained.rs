//! Decides what stays of each record and each batch.
//!
//! | of | stays |
//! |---|---|
//! | records with a key | the last one of each key |
//! | tombstones | the last record of a key, until the delete horizon of their batch |
//! | records without a key | nothing: they cannot be compacted, and are of a time when the topic was not |
//! | aborted transactions | nothing |
//! | transaction markers | as long as batches of the transaction are left, and then until their delete horizon |
//! | headers of batches without records | those of the last batch of each active producer and of the round |
//!
//! If the last batch of an active producer is a marker, it stays too.
//!
//! A batch gets its delete horizon when it is first cleaned with a tombstone in it, or with a
//! marker that has no batches left: `delete.retention.ms` from then on. So a reader that needs less
//! time than that sees every deletion. While a replica may lack them, tombstones and markers stay
//! beyond their horizon.
//!
//! Sources: KIP-534 (delete horizon), KIP-98 (markers and the last batch of a producer).
use super::{
    key_map::{Fingerprint, KeyMap},
    transactions::TransactionEnd,
};
use base::{Offset, ProducerEpoch, ProducerId};
use records::{BatchHeader, KeyedRecord};
use std::collections::HashMap;

/// What a log must still have of an active producer, to know it after a restart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastBatch {
    /// The batch that ends at this offset has the last sequence.
    Data(Offset),
    /// There is none in this epoch, only a marker.
    Marker(ProducerEpoch),
}

pub(super) struct Rules<'a> {
    pub(super) keys: &'a KeyMap,
    /// The map has all keys below this offset.
    pub(super) mapped_end: Offset,
    /// Where the part of the log ends that can be cleaned.
    pub(super) cleanable_end: Offset,
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: i64,
    /// No delete horizon counts as passed.
    pub(super) keeps_deletions: bool,
    pub(super) last_batches: HashMap<ProducerId, LastBatch>,
}

/// What a batch is, beside its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Data,
    Aborted,
    Control(TransactionEnd),
}

/// Which records of a batch stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Retention {
    None,
    All,
    /// Each record's key decides.
    ByKey,
}

/// The records of a batch that stay.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RetainedRecords {
    pub(super) records: i32,
    pub(super) has_tombstone: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The batch stays as it is.
    Unchanged,
    /// The batch is written again, with the records that stay. It may get a delete horizon.
    Rewritten {
        delete_horizon: Option<i64>,
    },
    /// Only the header stays.
    Emptied,
    Removed,
}

impl Rules<'_> {
    /// Decides for all records together, where that is possible.
    pub(super) fn for_batch(&self, header: &BatchHeader, kind: Kind) -> Retention {
        match kind {
            _ if header.record_count == 0 => Retention::None,
            Kind::Aborted => Retention::None,
            // Without its record, a marker would not tell the epoch of its producer.
            Kind::Control(TransactionEnd::Empty)
                if self.is_past_horizon(header) && !self.is_last_of_producer(header) =>
            {
                Retention::None
            }
            Kind::Control(_) => Retention::All,
            Kind::Data if header.base_offset >= self.mapped_end => Retention::All,
            Kind::Data => Retention::ByKey,
        }
    }

    /// Whether a record stays. `keeps_tombstones` is for a log in which older records of the key
    /// may be left.
    pub(super) fn keeps(
        &self,
        header: &BatchHeader,
        record: &KeyedRecord,
        key: Fingerprint,
        keeps_tombstones: bool,
    ) -> bool {
        if record.offset >= self.mapped_end {
            return true;
        }
        let is_last = record.has_key
            && self
                .keys
                .latest(key)
                .is_none_or(|latest| latest <= record.offset);
        let is_readable = record.has_value || keeps_tombstones || !self.is_past_horizon(header);
        is_last && is_readable
    }

    pub(super) fn verdict(
        &self,
        header: &BatchHeader,
        kind: Kind,
        kept: RetainedRecords,
    ) -> Verdict {
        if kept.records == 0 {
            return match self.must_stay(header) {
                true if header.record_count == 0 => Verdict::Unchanged,
                true => Verdict::Emptied,
                false => Verdict::Removed,
            };
        }
        let waits_for_removal = kept.has_tombstone || kind == Kind::Control(TransactionEnd::Empty);
        let needs_horizon = waits_for_removal && header.delete_horizon().is_none();
        let delete_horizon =
            needs_horizon.then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        match kept.records == header.record_count && !needs_horizon {
            true => Verdict::Unchanged,
            false => Verdict::Rewritten { delete_horizon },
        }
    }

    fn is_past_horizon(&self, header: &BatchHeader) -> bool {
        !self.keeps_deletions
            && header
                .delete_horizon()
                .is_some_and(|horizon| horizon <= self.now_ms)
    }

    /// Whether the header of a batch is needed when its records are gone.
    fn must_stay(&self, header: &BatchHeader) -> bool {
        // The last one tells where the cleaned part ended.
        self.is_last_of_producer(header) || header.next_offset() == self.cleanable_end
    }

    fn is_last_of_producer(&self, header: &BatchHeader) -> bool {
        match self.last_batches.get(&header.producer_id) {
            _ if !header.has_producer_id() => false,
            Some(LastBatch::Data(last)) => header.last_offset() == *last,
            Some(LastBatch::Marker(epoch)) => {
                header.is_control() && header.producer_epoch == *epoch
            }
            None => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{super::key_map::*, *};
    use base::ByteCount;
    use records::{BatchBuilder, Compression, NewRecord};

    fn fingerprint(key: &str) -> Fingerprint {
        let mut hasher = KeyHasher::new(1);
        hasher.write(key.as_bytes());
        hasher.finish()
    }

    /// At time 1000, with keys known up to offset 50: `a` was last written at 20 and `b` at 30.
    fn check(test: impl Fn(&Rules<'_>)) {
        let mut keys = KeyMap::new(
            Limits {
                memory: ByteCount(1024),
                load_factor: 0.9,
            },
            Offset(0),
            100,
        );
        assert!(
            keys.insert(fingerprint("a"), Offset(20)) && keys.insert(fingerprint("b"), Offset(30))
        );
        test(&Rules {
            keys: &keys,
            mapped_end: Offset(50),
            cleanable_end: Offset(100),
            now_ms: 1000,
            delete_retention_ms: 500,
            keeps_deletions: false,
            last_batches: HashMap::from([
                (ProducerId(1), LastBatch::Data(Offset(12))),
                (ProducerId(2), LastBatch::Marker(ProducerEpoch(5))),
            ]),
        });
    }

    /// A batch of three records, up to offset `base + 2`.
    fn batch(base: i64, delete_horizon: Option<i64>) -> BatchHeader {
        let mut builder = BatchBuilder::new(Compression::None).base_offset(Offset(base));
        if let Some(horizon) = delete_horizon {
            builder = builder.delete_horizon(horizon);
        }
        (0..3).for_each(|_| builder.append(&NewRecord::default()).unwrap());
        BatchHeader::read(&builder.build()).unwrap()
    }

    fn of_producer(header: BatchHeader, id: i64, epoch: i16, is_control: bool) -> BatchHeader {
        let attributes = header.attributes.with_control(is_control);
        BatchHeader {
            producer_id: ProducerId(id),
            producer_epoch: ProducerEpoch(epoch),
            attributes,
            ..header
        }
    }

    #[test]
    fn the_last_record_of_each_key_stays() {
        check(|rules| {
            for (key, offset, has_value, horizon, keeps_tombstones, expected) in [
                (Some("a"), 19, true, None, false, false),
                (Some("a"), 20, true, None, false, true),
                (Some("a"), 21, true, None, false, true),
                (Some("b"), 20, true, None, false, false),
                (Some("c"), 0, true, None, false, true),
                (None, 49, true, None, false, false),
                // Nothing is known from here on.
                (None, 50, true, None, false, true),
                (Some("a"), 50, false, Some(0), false, true),
                (Some("a"), 19, false, None, false, false),
                (Some("a"), 20, false, None, false, true),
                (Some("a"), 20, false, Some(1001), false, true),
                (Some("a"), 20, false, Some(1000), false, false),
                (Some("a"), 20, false, Some(1000), true, true),
                (Some("a"), 20, true, Some(1000), false, true),
            ] {
                let record = KeyedRecord {
                    offset: Offset(offset),
                    has_key: key.is_some(),
                    has_value,
                };
                let key = fingerprint(key.unwrap_or_default());
                let keeps = rules.keeps(&batch(offset, horizon), &record, key, keeps_tombstones);
                assert_eq!(
                    keeps, expected,
                    "{record:?}, {horizon:?}, {keeps_tombstones}"
                );
            }
        });
    }

    #[test]
    fn a_marker_stays_beyond_its_horizon_while_a_replica_may_lack_it() {
        check(|rules| {
            let rules = Rules {
                keeps_deletions: true,
                last_batches: HashMap::new(),
                ..*rules
            };
            assert_eq!(
                rules.for_batch(&batch(10, Some(0)), Kind::Control(TransactionEnd::Empty)),
                Retention::All
            );
        });
    }

    #[test]
    fn some_batches_are_decided_as_a_whole() {
        use Kind::{Aborted, Control, Data};
        check(|rules| {
            for (header, kind, expected) in [
                (batch(10, None), Data, Retention::ByKey),
                (batch(49, None), Data, Retention::ByKey),
                (batch(50, None), Data, Retention::All),
                (batch(10, None).emptied(), Data, Retention::None),
                (batch(10, None), Aborted, Retention::None),
                (batch(60, None), Aborted, Retention::None),
                (
                    batch(10, None),
                    Control(TransactionEnd::HasBatches),
                    Retention::All,
                ),
                (
                    batch(10, Some(1000)),
                    Control(TransactionEnd::HasBatches),
                    Retention::All,
                ),
                (
                    batch(10, None),
                    Control(TransactionEnd::Empty),
                    Retention::All,
                ),
                (
                    batch(10, Some(1001)),
                    Control(TransactionEnd::Empty),
                    Retention::All,
                ),
                (
                    batch(10, Some(1000)),
                    Control(TransactionEnd::Empty),
                    Retention::None,
                ),
                (
                    of_producer(batch(10, Some(1000)), 2, 5, true),
                    Control(TransactionEnd::Empty),
                    Retention::All,
                ),
                (
                    of_producer(batch(10, Some(1000)), 2, 4, true),
                    Control(TransactionEnd::Empty),
                    Retention::None,
                ),
            ] {
                assert_eq!(
                    rules.for_batch(&header, kind),
                    expected,
                    "{header:?}, {kind:?}"
                );
            }
        });
    }

    #[test]
    fn a_batch_changes_only_if_it_must() {
        use Kind::{Control, Data};
        use Verdict::{Emptied, Removed, Rewritten, Unchanged};
        let kept = |records, has_tombstone| RetainedRecords {
            records,
            has_tombstone,
        };
        let nothing = kept(0, false);
        check(|rules| {
            for (header, kind, kept, expected) in [
                (batch(10, None), Data, kept(3, false), Unchanged),
                (
                    batch(10, None),
                    Data,
                    kept(2, false),
                    Rewritten {
                        delete_horizon: None,
                    },
                ),
                (
                    batch(10, None),
                    Data,
                    kept(3, true),
                    Rewritten {
                        delete_horizon: Some(1500),
                    },
                ),
                (batch(10, Some(7)), Data, kept(3, true), Unchanged),
                (
                    batch(10, Some(7)),
                    Data,
                    kept(2, true),
                    Rewritten {
                        delete_horizon: None,
                    },
                ),
                (
                    batch(10, None),
                    Control(TransactionEnd::HasBatches),
                    kept(3, false),
                    Unchanged,
                ),
                (
                    batch(10, None),
                    Control(TransactionEnd::Empty),
                    kept(3, false),
                    Rewritten {
                        delete_horizon: Some(1500),
                    },
                ),
                (
                    batch(10, Some(7)),
                    Control(TransactionEnd::Empty),
                    kept(3, false),
                    Unchanged,
                ),
                (batch(10, None), Data, nothing, Removed),
                (batch(97, None), Data, nothing, Emptied),
                (batch(97, None).emptied(), Data, nothing, Unchanged),
                (
                    of_producer(batch(10, None), 1, 0, false),
                    Data,
                    nothing,
                    Emptied,
                ),
                (
                    of_producer(batch(10, None), 1, 0, false).emptied(),
                    Data,
                    nothing,
                    Unchanged,
                ),
                (
                    of_producer(batch(9, None), 1, 0, false),
                    Data,
                    nothing,
                    Removed,
                ),
                (
                    of_producer(batch(10, None), 2, 5, true),
                    Control(TransactionEnd::Empty),
                    nothing,
                    Emptied,
                ),
                (
                    of_producer(batch(10, None), 2, 4, true),
                    Control(TransactionEnd::Empty),
                    nothing,
                    Removed,
                ),
                (
                    of_producer(batch(10, None), 2, 5, false),
                    Data,
                    nothing,
                    Removed,
                ),
                (
                    of_producer(batch(10, None), 3, 5, false),
                    Data,
                    nothing,
                    Removed,
                ),
            ] {
                assert_eq!(
                    rules.verdict(&header, kind, kept),
                    expected,
                    "{header:?}, {kind:?}, {kept:?}"
                );
            }
        });
    }
}
