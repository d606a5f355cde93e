//! The records of a partition that the program holds, and their acknowledgements.
//!
//! A broker locks ranges of offsets for a consumer. Some offsets have no record, because of
//! compaction or markers of transactions. They are acknowledged as gaps. Acknowledgements are sent
//! as ranges. So memory depends on the records that arrived, and not on the ranges that a broker
//! names.
//!
//! Sources: KIP-932, KIP-1222 (renewal).
use base::CollectOrdered;
use std::collections::BTreeMap;

/// What happens to a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum AcknowledgeType {
    /// It was processed.
    Accept,
    /// It was not processed. It is delivered again, perhaps to another consumer.
    Release,
    /// It cannot be processed. It is not delivered again.
    Reject,
    /// It is still being processed. The time of its lock begins again (KIP-1222).
    Renew,
}

/// The number of the protocol for an offset without a record.
const GAP: i8 = 0;

impl AcknowledgeType {
    fn to_wire(self) -> i8 {
        match self {
            Self::Accept => 1,
            Self::Release => 2,
            Self::Reject => 3,
            Self::Renew => RENEW,
        }
    }
}

const RENEW: i8 = 4;

/// Offsets that a broker has locked for this consumer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct AcquiredRange {
    pub(super) first: i64,
    /// The last offset of the range.
    pub(super) last: i64,
    pub(super) delivery_count: i16,
}

/// Sorts the ranges and removes overlaps, so that they cost no more memory than the response.
pub(super) fn disjoint(mut acquired: Vec<AcquiredRange>) -> Vec<AcquiredRange> {
    acquired.sort_unstable_by_key(|range| range.first);
    let mut next = Some(i64::MIN);
    acquired.retain_mut(|range| {
        let Some(free) = next else { return false };
        range.first = range.first.max(free);
        let holds = range.first <= range.last;
        if holds {
            next = range.last.checked_add(1);
        }
        holds
    });
    acquired
}

/// Returns the range with this offset. The ranges must be [disjoint].
pub(super) fn range_of(acquired: &[AcquiredRange], offset: i64) -> Option<&AcquiredRange> {
    let behind = acquired.partition_point(|range| range.first <= offset);
    acquired[..behind]
        .last()
        .filter(|range| offset <= range.last)
}

/// A range of offsets with the same acknowledgement, including `last`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) first: i64,
    pub(super) last: i64,
    /// The number of the protocol.
    pub(super) kind: i8,
}

/// Releases a whole locked range.
pub(super) fn released(acquired: &AcquiredRange) -> Run {
    Run {
        first: acquired.first,
        last: acquired.last,
        kind: AcknowledgeType::Release.to_wire(),
    }
}

impl Run {
    pub(super) fn renews(&self) -> bool {
        self.kind == RENEW
    }
}

#[derive(Debug, Default)]
pub(super) struct InFlight {
    /// The records by offset, with their acknowledgement.
    records: BTreeMap<i64, Option<AcknowledgeType>>,
    /// The number of records whose lock is to be renewed. The program still holds them.
    renewed: usize,
    /// Gaps and unreadable batches that were not sent yet.
    untold: Vec<Run>,
}

impl InFlight {
    /// `acquired` must be [disjoint]. `present` has the offsets of readable records, and
    /// `unreadable` the ranges of unreadable batches, in order and including their last offset.
    pub(super) fn new(
        acquired: &[AcquiredRange],
        present: impl IntoIterator<Item = i64>,
        unreadable: &[(i64, i64)],
    ) -> Self {
        let is_acquired = |offset: &i64| range_of(acquired, *offset).is_some();
        let records: BTreeMap<i64, Option<AcknowledgeType>> = present
            .into_iter()
            .filter(is_acquired)
            .map(|offset| (offset, None))
            .collect_map();
        let mut untold = Vec::new();

        for range in acquired {
            let mut next = range.first;
            for (&offset, _) in records.range(range.first..=range.last) {
                push_missing(&mut untold, next, offset - 1, unreadable);
                next = offset.saturating_add(1);
            }
            if records
                .last_key_value()
                .is_none_or(|(&last, _)| last != i64::MAX)
            {
                push_missing(&mut untold, next, range.last, unreadable);
            }
        }

        Self {
            records,
            renewed: 0,
            untold,
        }
    }

    /// Acknowledges a record. Returns `false` if the program does not hold it.
    pub(super) fn acknowledge(&mut self, offset: i64, kind: AcknowledgeType) -> bool {
        let Some(said) = self.records.get_mut(&offset) else {
            return false;
        };
        *said = Some(kind);
        true
    }

    /// Accepts all records without an acknowledgement.
    pub(super) fn accept_rest(&mut self) {
        for said in self.records.values_mut() {
            said.get_or_insert(AcknowledgeType::Accept);
        }
    }

    /// Returns the number of records without an acknowledgement. Renewed ones do not count.
    pub(super) fn silent(&self) -> usize {
        self.records
            .values()
            .filter(|said| said.is_none())
            .count()
            .saturating_sub(self.renewed)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.records.is_empty() && self.untold.is_empty()
    }

    /// Returns the acknowledgements to send, in the order of offsets. Only renewed records are
    /// kept.
    pub(super) fn take(&mut self) -> Vec<Run> {
        let mut runs = std::mem::take(&mut self.untold);
        let mut renewed = 0;
        self.records.retain(|&offset, said| {
            let Some(kind) = *said else { return true };
            runs.push(Run {
                first: offset,
                last: offset,
                kind: kind.to_wire(),
            });
            let stays = kind == AcknowledgeType::Renew;
            if stays {
                *said = None;
                renewed += 1;
            }
            stays
        });
        self.renewed = if renewed > 0 {
            renewed
        } else {
            self.renewed.min(self.records.len())
        };
        runs.sort_unstable_by_key(|run| run.first);
        joined(runs)
    }
}

/// Acknowledges offsets without a record. Unreadable ones are rejected, because nobody can read
/// them.
fn push_missing(runs: &mut Vec<Run>, first: i64, last: i64, unreadable: &[(i64, i64)]) {
    let mut next = first;
    let reaches = unreadable.partition_point(|&(_, to)| to < first);
    for &(from, to) in &unreadable[reaches..] {
        if from > last {
            break;
        }
        let from = from.max(next);
        let to = to.min(last);
        if from > to {
            continue;
        }

        if next < from {
            runs.push(Run {
                first: next,
                last: from - 1,
                kind: GAP,
            });
        }

        runs.push(Run {
            first: from,
            last: to,
            kind: AcknowledgeType::Reject.to_wire(),
        });

        let Some(behind) = to.checked_add(1) else {
            return;
        };
        next = behind;
    }

    if next <= last {
        runs.push(Run {
            first: next,
            last,
            kind: GAP,
        });
    }
}

/// Adds later ranges to those that wait to be sent. The result is in order and without overlaps, or
/// a broker would refuse it. The last acknowledgement of an offset counts.
pub(super) fn merge(runs: &mut Vec<Run>, later: Vec<Run>) {
    let mut merged = Vec::with_capacity(runs.len() + later.len());
    for run in runs.drain(..) {
        let mut next = Some(run.first);
        let reaches = later.partition_point(|over| over.last < run.first);
        for over in later[reaches..]
            .iter()
            .take_while(|over| over.first <= run.last)
        {
            if let Some(first) = next.filter(|first| *first < over.first) {
                merged.push(Run {
                    first,
                    last: over.first - 1,
                    ..run
                });
            }
            next = over.last.checked_add(1);
        }

        if let Some(first) = next.filter(|first| *first <= run.last) {
            merged.push(Run { first, ..run });
        }
    }

    merged.extend(later);
    merged.sort_unstable_by_key(|run| run.first);
    *runs = joined(merged);
}

fn joined(runs: Vec<Run>) -> Vec<Run> {
    let mut out: Vec<Run> = Vec::new();
    for run in runs {
        match out.last_mut() {
            Some(before)
                if before.kind == run.kind && before.last.checked_add(1) == Some(run.first) =>
            {
                before.last = run.last;
            }
            _ => out.push(run),
        }
    }
    out
}

#[cfg(test)]
mod tests;
