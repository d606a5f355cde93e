//! Pure: what the offset of a batch was, or its leader epoch, if the disk has changed it.
//!
//! The checksum of a batch covers its records, but neither of these. A leader leaves no gaps, so
//! the neighbours of a batch tell what its offset was. Epochs never go back, so they tell the
//! epoch, too, unless another one begins there.
use base::{LeaderEpoch, Offset};
use records::BatchHeader;

/// A batch whose records are whole, and what it says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NumberedBatch {
    pub(crate) position: u32,
    pub(crate) offset: Offset,
    pub(crate) count: i64,
}

impl NumberedBatch {
    pub(crate) fn new(position: u32, header: &BatchHeader) -> Self {
        let count = i64::from(header.last_offset_delta) + 1;
        Self {
            position,
            offset: header.base_offset,
            count,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Doubt {
    None,
    /// Either the batch has a wrong offset, or the next one.
    Unclear,
    Wrong,
}

/// Whether the offset of a batch is wrong. `before` is the offset after the batches before it, and
/// `following` that of the next batch.
pub(crate) fn doubt(
    before: Option<Offset>,
    batch: NumberedBatch,
    following: Option<Offset>,
) -> Doubt {
    let goes_back = following.is_some_and(|following| following < batch.offset.plus(batch.count));
    match before {
        Some(before) if batch.offset < before => Doubt::Wrong,
        // Compaction leaves gaps, but this is none if the next batch belongs into it.
        Some(before) if goes_back && following >= Some(before.plus(batch.count)) => Doubt::Wrong,
        None if goes_back => Doubt::Unclear,
        _ => Doubt::None,
    }
}

/// The leader epoch of a batch, if both neighbours have it and the batch itself has not.
pub(crate) fn changed_epoch(
    before: Option<LeaderEpoch>,
    batch: LeaderEpoch,
    following: Option<LeaderEpoch>,
) -> Option<LeaderEpoch> {
    before.filter(|before| following == Some(*before) && batch != *before)
}

/// The place at which the offsets of a segment contradict each other.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Contradiction {
    /// The offset after the batches that are in no doubt.
    pub(crate) before: Offset,
    /// The last batch that seemed to fit.
    pub(crate) previous: Option<NumberedBatch>,
    /// The one that does not.
    pub(crate) batch: NumberedBatch,
    /// Where the next batch starts, or the next segment.
    pub(crate) following: Option<Offset>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// The batch at this position had another offset.
    Was { position: u32, offset: Offset },
    /// Probably so. There is a gap as well, and up to this offset another replica knows better.
    Likely {
        position: u32,
        offset: Offset,
        until: Offset,
    },
    /// The log is good for nothing from the batch that does not fit.
    Unknown,
}

pub(crate) fn judge(contradiction: Contradiction) -> Verdict {
    let Contradiction {
        before,
        previous,
        batch,
        following,
    } = contradiction;
    let next = previous.map_or(before, |previous| previous.offset.plus(previous.count));

    // There is no gap before the previous batch, if this one fits into it.
    if let Some(NumberedBatch {
        position,
        offset,
        count,
    }) = previous
        && offset > before
        && (before.plus(count)..next).contains(&batch.offset)
    {
        let end = batch.offset.plus(batch.count);
        return match batch.offset == before.plus(count) && following == Some(end) {
            true => Verdict::Was {
                position,
                offset: before,
            },
            false => Verdict::Likely {
                position,
                offset: before,
                until: following.unwrap_or(end).max(end),
            },
        };
    }

    let position = batch.position;
    let offset = next;
    let end = next.plus(batch.count);
    match following {
        Some(following) if following == end => Verdict::Was { position, offset },
        Some(following) if following > end => Verdict::Likely {
            position,
            offset,
            until: following,
        },
        // Nothing else speaks for it, and the end of a file may hold anything.
        None if (batch.offset.0 ^ next.0).count_ones() == 1 => Verdict::Likely {
            position,
            offset,
            until: end,
        },
        _ => Verdict::Unknown,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Batches of 1, 2 and 3 records from offset 10 on, of which one says something else.
    fn judged(changed: usize, to: i64, following: Option<i64>) -> Verdict {
        let mut batches =
            [(0, 10, 1), (100, 11, 2), (200, 13, 3)].map(|(position, offset, count)| {
                NumberedBatch {
                    position,
                    offset: Offset(offset),
                    count,
                }
            });
        batches[changed].offset = Offset(to);

        let mut before = Offset(10);
        let mut previous = None::<NumberedBatch>;
        for (i, batch) in batches.iter().enumerate() {
            let next = previous.map_or(before, |previous| previous.offset.plus(previous.count));
            if batch.offset < next || batch.offset > Offset(1000) {
                let following = batches
                    .get(i + 1)
                    .map(|batch| batch.offset)
                    .or(following.map(Offset));
                return judge(Contradiction {
                    before,
                    previous,
                    batch: *batch,
                    following,
                });
            }
            (before, previous) = (next, Some(*batch));
        }
        panic!("the offsets fit");
    }

    #[test]
    fn a_wrong_offset_is_told_from_a_gap() {
        let batch = NumberedBatch {
            position: 100,
            offset: Offset(10),
            count: 3,
        };
        for (before, following, expected) in [
            (Some(10), Some(13), Doubt::None),
            (Some(11), Some(13), Doubt::Wrong),
            (Some(5), Some(13), Doubt::None),
            (Some(5), None, Doubt::None),
            (Some(9), Some(12), Doubt::Wrong),
            (Some(5), Some(8), Doubt::Wrong),
            // Here it is the next one.
            (Some(5), Some(7), Doubt::None),
            (Some(10), Some(12), Doubt::None),
            (None, Some(13), Doubt::None),
            (None, Some(12), Doubt::Unclear),
        ] {
            let found = doubt(before.map(Offset), batch, following.map(Offset));
            assert_eq!(found, expected, "between {before:?} and {following:?}");
        }
    }

    #[test]
    fn an_epoch_between_equal_ones_is_wrong() {
        for (before, batch, following, expected) in [
            (Some(2), 2, Some(2), None),
            (Some(2), 7, Some(2), Some(2)),
            (Some(2), 0, Some(2), Some(2)),
            (Some(2), 3, Some(3), None),
            (Some(2), 3, Some(4), None),
            (Some(2), 3, None, None),
            (None, 3, Some(2), None),
        ] {
            let [before, following] = [before, following].map(|epoch| epoch.map(LeaderEpoch));
            let found = changed_epoch(before, LeaderEpoch(batch), following);
            assert_eq!(
                found,
                expected.map(LeaderEpoch),
                "{batch} between {before:?} and {following:?}"
            );
        }
    }

    #[test]
    fn neighbours_tell_what_an_offset_was() {
        let was = |position, offset| Verdict::Was {
            position,
            offset: Offset(offset),
        };
        let likely = |position, offset, until| Verdict::Likely {
            position,
            offset: Offset(offset),
            until: Offset(until),
        };

        for (changed, to, following, expected) in [
            (0, 3, None, was(0, 10)),
            (0, 14, None, was(0, 10)),
            (0, 1 << 40, None, was(0, 10)),
            (1, 3, None, was(100, 11)),
            (1, 12, Some(16), was(100, 11)),
            (1, 12, Some(20), likely(100, 11, 20)),
            (1, 12, None, likely(100, 11, 16)),
            (1, 1 << 40, None, was(100, 11)),
            (2, 5, Some(16), was(200, 13)),
            (2, 1 << 40, Some(16), was(200, 13)),
            (2, 5, None, likely(200, 13, 16)),
            (2, 13 + (1 << 40), None, likely(200, 13, 16)),
            (2, 6, None, Verdict::Unknown),
            (2, 5, Some(20), likely(200, 13, 20)),
            (2, 5, Some(15), Verdict::Unknown),
        ] {
            assert_eq!(
                judged(changed, to, following),
                expected,
                "batch {changed} says {to}"
            );
        }
    }
}
