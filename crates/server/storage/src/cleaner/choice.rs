//! Decides which logs are cleaned, up to which offset, and which segments become one.
//!
//! A log has a clean part, which was compacted before, and a dirty part. Cleaning looks at the keys
//! of the dirty part and then removes older records with these keys from both parts. Three things
//! stay dirty: the active segment, everything from the last stable offset on, and segments with
//! records that are younger than `min.compaction.lag.ms`.
//!
//! Only whole segments are cleaned. So the end of a round is always the start of a segment.
use super::CompactionConfig;
use crate::policy::millis;
use base::{ByteCount, Offset};

/// A closed segment, as far as the choice depends on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DirtySegment {
    pub(crate) end: Offset,
    pub(crate) size: u64,
    /// Its greatest record time. For a segment without any, the time when it was last written to.
    pub(crate) largest_timestamp: i64,
    /// The greatest time in its first batch, if it was asked for.
    pub(crate) first_timestamp: Option<i64>,
}

/// A log, as far as the choice depends on it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogFacts {
    pub(crate) first_dirty: Offset,
    pub(crate) last_stable_offset: Offset,
    /// Size of the closed segments that end up to `first_dirty`.
    pub(crate) clean_bytes: u64,
    /// The other closed segments, oldest first.
    pub(crate) dirty: Vec<DirtySegment>,
}

/// The part of a log that can be cleaned now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CleanableRange {
    pub(super) first_dirty: Offset,
    pub(super) end: Offset,
    pub(super) clean_bytes: u64,
    pub(super) dirty_bytes: u64,
    /// How long ago `max.compaction.lag.ms` ended for the oldest record.
    pub(super) overdue_ms: i64,
}

/// Where the dirty part of a log begins. A checkpoint outside of the log says nothing: records were
/// deleted, or lost.
pub(crate) fn first_dirty(
    checkpoint: Option<Offset>,
    log_start: Offset,
    log_end: Offset,
) -> Offset {
    checkpoint
        .filter(|offset| (log_start..=log_end).contains(offset))
        .unwrap_or(log_start)
}

pub(super) fn cleanable(
    facts: &LogFacts,
    config: &CompactionConfig,
    now_ms: i64,
) -> CleanableRange {
    let youngest_ms = now_ms.saturating_sub(millis(config.min_lag));
    let is_old = |segment: &DirtySegment| {
        config.min_lag.is_zero() || segment.largest_timestamp <= youngest_ms
    };
    let is_cleanable =
        |segment: &&DirtySegment| segment.end <= facts.last_stable_offset && is_old(segment);
    let segments: Vec<_> = facts.dirty.iter().take_while(is_cleanable).collect();
    let oldest_ms = segments
        .iter()
        .filter_map(|segment| segment.first_timestamp)
        .filter(|ms| *ms > 0)
        .min();
    let due_ms = oldest_ms.map_or(i64::MAX, |oldest| {
        oldest.saturating_add(millis(config.max_lag))
    });
    CleanableRange {
        first_dirty: facts.first_dirty,
        end: segments.last().map_or(facts.first_dirty, |last| last.end),
        clean_bytes: facts.clean_bytes,
        dirty_bytes: segments.iter().map(|segment| segment.size).sum(),
        overdue_ms: now_ms.saturating_sub(due_ms).max(0),
    }
}

impl CleanableRange {
    /// The part of the log that is dirty, from 0 to 1, without what cannot be cleaned yet.
    pub(super) fn dirty_ratio(&self) -> f64 {
        match self.clean_bytes + self.dirty_bytes {
            0 => 0.0,
            all => self.dirty_bytes as f64 / all as f64,
        }
    }

    pub(super) fn is_due(&self, config: &CompactionConfig) -> bool {
        self.dirty_bytes > 0 && (self.overdue_ms > 0 || self.dirty_ratio() > config.min_dirty_ratio)
    }
}

/// A segment that may become a part of a larger one.
#[derive(Clone, Copy, Debug)]
pub(super) struct Part {
    pub(super) base: Offset,
    pub(super) end: Offset,
    pub(super) size: u64,
    /// It stays as it is, because a part of it cannot be read.
    pub(super) is_damaged: bool,
}

/// How large a segment and its indexes may be.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentLimits {
    pub(super) segment_bytes: ByteCount,
    pub(super) index_bytes: ByteCount,
    pub(super) index_interval: ByteCount,
}

impl SegmentLimits {
    /// Whether the indexes of so many bytes of log fit. An entry of the time index has 12 bytes.
    fn allow(&self, size: u64) -> bool {
        let entries = size / self.index_interval.0.max(1) + 1;
        size <= self.segment_bytes.0.min(i32::MAX as u64)
            && entries.saturating_mul(12) <= self.index_bytes.0
    }
}

/// How many segments at the front of `parts` become one. Sizes are those before the cleaning, so
/// there is always room.
pub(super) fn group(parts: &[Part], limits: &SegmentLimits) -> usize {
    let Some(first) = parts.first().filter(|first| !first.is_damaged) else {
        return parts.len().min(1);
    };
    let mut size = first.size;
    let joins = |part: &&Part| {
        size += part.size;
        // An offset within a segment has 31 bits. Empty segments have no offsets, so any number of
        // them becomes one.
        let is_near = part.size == 0 || i32::try_from(part.end - first.base - 1).is_ok();
        !part.is_damaged && is_near && limits.allow(size)
    };
    1 + parts[1..].iter().take_while(joins).count()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    const CONFIG: fn() -> CompactionConfig = || CompactionConfig {
        min_dirty_ratio: 0.5,
        min_lag: Duration::ZERO,
        max_lag: Duration::MAX,
        delete_retention: Duration::ZERO,
    };

    #[test]
    fn a_checkpoint_outside_of_the_log_says_nothing() {
        for (checkpoint, expected) in [
            (None, 10),
            (Some(0), 10),
            (Some(9), 10),
            (Some(10), 10),
            (Some(15), 15),
            (Some(20), 20),
            (Some(21), 10),
        ] {
            let first = first_dirty(checkpoint.map(Offset), Offset(10), Offset(20));
            assert_eq!(first, Offset(expected), "{checkpoint:?}");
        }
    }

    /// Three dirty segments of 100 bytes, ending at 10, 20 and 30. Their first records have the
    /// times 1000, 2000 and 3000, their last ones 1900, 2900 and 3900.
    fn facts(clean_bytes: u64, last_stable_offset: i64) -> LogFacts {
        let segment = |i: i64| DirtySegment {
            end: Offset(i * 10),
            size: 100,
            largest_timestamp: i * 1000 + 900,
            first_timestamp: Some(i * 1000),
        };
        LogFacts {
            first_dirty: Offset(3),
            last_stable_offset: Offset(last_stable_offset),
            clean_bytes,
            dirty: [1, 2, 3].map(segment).to_vec(),
        }
    }

    #[test]
    fn cleans_whole_segments_that_are_stable_and_old_enough() {
        for (last_stable_offset, min_lag, now_ms, end, dirty_bytes) in [
            (99, 0, 0, 30, 300),
            (30, 0, 0, 30, 300),
            (29, 0, 0, 20, 200),
            (9, 0, 0, 3, 0),
            (99, 100, 2000, 10, 100),
            (99, 100, 1999, 3, 0),
            (99, 100, 4000, 30, 300),
            (20, 100, 4000, 20, 200),
        ] {
            let config = CompactionConfig {
                min_lag: Duration::from_millis(min_lag),
                ..CONFIG()
            };
            let found = cleanable(&facts(0, last_stable_offset), &config, now_ms);
            let context = format!("{last_stable_offset}, {min_lag}, {now_ms}");
            assert_eq!(
                (found.end, found.dirty_bytes),
                (Offset(end), dirty_bytes),
                "{context}"
            );
        }
    }

    #[test]
    fn is_due_when_much_is_dirty_or_something_is_old() {
        for (clean_bytes, last_stable_offset, min_dirty_ratio, max_lag, now_ms, expected) in [
            (0, 99, 0.5, u64::MAX, 0, true),
            (299, 99, 0.5, u64::MAX, 0, true),
            (300, 99, 0.5, u64::MAX, 0, false),
            (300, 99, 0.49, u64::MAX, 0, true),
            (0, 99, 1.0, u64::MAX, 0, false),
            (0, 9, 0.0, u64::MAX, 0, false),
            (900, 99, 0.5, 500, 1500, false),
            (900, 99, 0.5, 500, 1501, true),
            // What is old cannot be cleaned yet.
            (900, 9, 0.5, 500, 1501, false),
        ] {
            let max_lag = Duration::from_millis(max_lag);
            let config = CompactionConfig {
                min_dirty_ratio,
                max_lag,
                ..CONFIG()
            };
            let found = cleanable(&facts(clean_bytes, last_stable_offset), &config, now_ms);
            let context = format!(
                "{clean_bytes}, {last_stable_offset}, {min_dirty_ratio}, {max_lag:?}, {now_ms}"
            );
            assert_eq!(found.is_due(&config), expected, "{context}");
        }
    }

    #[test]
    fn groups_are_as_large_as_a_segment_may_be() {
        const FAR: i64 = 1 << 31;
        let limits = |segment_bytes, index_bytes| SegmentLimits {
            segment_bytes: ByteCount(segment_bytes),
            index_bytes: ByteCount(index_bytes),
            index_interval: ByteCount(10),
        };
        let large = limits(1000, 1 << 20);

        for (parts, limits, expected) in [
            (&[][..], large, 0),
            (&[(5000, 10)], large, 1),
            (&[(500, 10), (500, 20)], large, 2),
            (&[(500, 10), (501, 20)], large, 1),
            (&[(5000, 10), (0, 20), (1, 30)], large, 1),
            (&[(0, 10), (0, 20), (1000, 30), (1, 40)], large, 3),
            (&[(100, 10), (100, 20), (100, 30)], limits(1000, 12 * 21), 2),
            (&[(1, 10), (1, FAR)], large, 2),
            (&[(1, 10), (1, FAR + 1)], large, 1),
            (&[(1, 10), (0, FAR + 1), (0, 2 * FAR)], large, 3),
        ] {
            let mut base = 0;
            let parts = parts.iter().map(|&(size, end)| {
                let part = Part {
                    base: Offset(base),
                    end: Offset(end),
                    size,
                    is_damaged: false,
                };
                base = end;
                part
            });

            let parts = parts.collect::<Vec<_>>();
            assert_eq!(group(&parts, &limits), expected, "{parts:?}");
            for damaged in 0..parts.len() {
                let mut parts = parts.clone();
                parts[damaged].is_damaged = true;
                assert_eq!(
                    group(&parts, &limits),
                    expected.min(damaged.max(1)),
                    "{parts:?}"
                );
            }
        }
    }
}
