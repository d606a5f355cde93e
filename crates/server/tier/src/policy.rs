//! Pure: what a topic's settings say about uploads, retention and compaction, and which settings
//! contradict each other.
use crate::{Entry, Manifest};
use base::Offset;
use config::TopicConfig;
use std::time::Duration;
use storage::SegmentFacts;

/// The value of `local.retention.*` that stands for the total retention.
const AS_TOTAL: i64 = -2;

/// Limits of age and size. `None` is no limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    ms: Option<u64>,
    bytes: Option<u64>,
}

impl Retention {
    fn configured(topic: &TopicConfig) -> Self {
        Self {
            ms: topic.retention_ms.map(millis),
            bytes: topic.retention_bytes.map(|limit| limit.0),
        }
    }

    /// Returns the limits for both tiers together.
    pub fn total(topic: &TopicConfig) -> Self {
        if topic.cleanup_policy.delete {
            Self::configured(topic)
        } else {
            Self::default()
        }
    }

    /// Returns the limits for the local disk.
    pub fn local(topic: &TopicConfig) -> Self {
        let total = Self::configured(topic);
        let limit = |value: i64, total| {
            if value == AS_TOTAL {
                total
            } else {
                u64::try_from(value).ok()
            }
        };
        Self {
            ms: limit(topic.local_retention_ms, total.ms),
            bytes: limit(topic.local_retention_bytes, total.bytes),
        }
    }

    /// Whether retention removes the oldest `size` bytes of a log of `total` bytes. `time_ms` is
    /// the timestamp of their newest record.
    pub fn removes(&self, size: u64, time_ms: i64, total: u64, now_ms: i64) -> bool {
        // As in Kafka, retention by size never shrinks a log below its limit.
        let is_too_large = self
            .bytes
            .is_some_and(|limit| total > limit && total - limit >= size);
        let is_too_old = self.ms.is_some_and(|limit| age(time_ms, now_ms) > limit);

        is_too_large || is_too_old
    }

    /// Returns the oldest segments that retention removes. The active one can be among them, unless
    /// it is empty.
    pub fn expired<'a>(&self, segments: &'a [SegmentFacts], now_ms: i64) -> &'a [SegmentFacts] {
        let mut total: u64 = segments.iter().map(|segment| segment.size).sum();

        for (index, segment) in segments.iter().enumerate() {
            let time_ms = time_of(segment, now_ms);
            let is_expired =
                segment.size == 0 || self.removes(segment.size, time_ms, total, now_ms);
            if total == 0 || !is_expired {
                return &segments[..index];
            }
            total -= segment.size;
        }
        segments
    }
}

/// Returns the time from which a segment's age is measured. A timestamp in the future must not keep
/// a segment on the disk.
fn time_of(segment: &SegmentFacts, now_ms: i64) -> i64 {
    segment
        .largest_timestamp
        .filter(|time| (0..=now_ms).contains(time))
        .unwrap_or(segment.modified_ms)
}

fn age(time_ms: i64, now_ms: i64) -> u64 {
    now_ms.saturating_sub(time_ms).try_into().unwrap_or(0)
}

fn millis(time: Duration) -> u64 {
    time.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Returns the closed segments with records from `tier_end` on.
pub fn not_uploaded(segments: &[SegmentFacts], tier_end: Offset) -> &[SegmentFacts] {
    let closed = &segments[..segments.len().saturating_sub(1)];
    &closed[closed.partition_point(|segment| segment.end <= tier_end)..]
}

/// Returns the segments that are due for upload: they lie below the last stable offset, and have
/// waited for `remote.copy.lag.*`.
pub fn uploads<'a>(
    topic: &TopicConfig,
    segments: &'a [SegmentFacts],
    tier_end: Offset,
    stable_end: Offset,
    now_ms: i64,
) -> &'a [SegmentFacts] {
    // A negative lag stands for the local retention.
    let local = Retention::local(topic);
    let lag_ms = u64::try_from(topic.remote_copy_lag_ms).ok().or(local.ms);
    let lag_bytes = u64::try_from(topic.remote_copy_lag_bytes)
        .ok()
        .or(local.bytes);

    let waiting = not_uploaded(segments, tier_end);
    let mut newer_bytes: u64 = waiting
        .iter()
        .chain(segments.last())
        .map(|segment| segment.size)
        .sum();

    let is_due = |segment: &&SegmentFacts| {
        newer_bytes -= segment.size;
        let has_waited = lag_ms.is_some_and(|lag| age(time_of(segment, now_ms), now_ms) >= lag)
            || lag_bytes.is_some_and(|lag| newer_bytes >= lag);

        // A compacted topic does not wait, because its records are compacted only in the tier.
        !topic.remote_log_copy_disable
            && segment.end <= stable_end
            && (has_waited || topic.cleanup_policy.compact)
    };
    &waiting[..waiting.iter().take_while(is_due).count()]
}

/// Returns the bytes of the segments that have no record in the tier, so that no offset counts
/// twice.
pub fn local_bytes(segments: &[SegmentFacts], local_start: Offset, tier_end: Offset) -> u64 {
    let starts = [local_start]
        .into_iter()
        .chain(segments.iter().map(|segment| segment.end));
    segments
        .iter()
        .zip(starts)
        .filter(|(_, start)| *start >= tier_end)
        .map(|(segment, _)| segment.size)
        .sum()
}

/// Returns how many of the manifest's first entries to compact, or `None` if no compaction is due.
pub fn compaction(topic: &TopicConfig, manifest: &Manifest, now_ms: i64) -> Option<usize> {
    let is_old = |entry: &&Entry| age(entry.time_ms, now_ms) >= millis(topic.min_compaction_lag_ms);
    let clean_count = manifest
        .entries
        .partition_point(|entry| entry.end <= manifest.clean_end);
    let (clean, rest) = manifest.entries.split_at(clean_count);
    let dirty = &rest[..rest.iter().take_while(is_old).count()];

    let size_of = |entries: &[Entry]| entries.iter().map(|entry| entry.size).sum::<u64>() as f64;
    let clean_bytes = size_of(clean);
    let dirty_bytes = size_of(dirty);
    let is_overdue = age(dirty.first()?.time_ms, now_ms) > millis(topic.max_compaction_lag_ms);
    let is_due =
        is_overdue || dirty_bytes > (clean_bytes + dirty_bytes) * topic.min_cleanable_dirty_ratio;

    // A hole may have held a transaction marker or a tombstone. Without it, compaction could keep
    // the wrong records.
    (topic.cleanup_policy.compact && manifest.holes.is_empty() && is_due)
        .then_some(clean.len() + dirty.len())
}

/// Refuses settings of a topic that contradict each other, or that would drop the remote tier by
/// accident.
pub fn check(topic: &TopicConfig, was_tiered: bool) -> Result<(), String> {
    if !topic.remote_storage_enable {
        if was_tiered && !topic.remote_log_delete_on_disable {
            return Err(
                "turning `remote.storage.enable` off deletes the remote records; confirm that \
                 with `remote.log.delete.on.disable=true`, or keep them and set \
                 `remote.log.copy.disable=true`"
                    .to_owned(),
            );
        }
        return Ok(());
    }

    if topic.cleanup_policy.compact && topic.remote_log_copy_disable {
        return Err(
            "a tiered topic is compacted in the bucket, so it cannot have \
             `remote.log.copy.disable=true`"
                .to_owned(),
        );
    }

    let total = Retention::configured(topic);
    let local = Retention::local(topic);
    let by_size = Limits {
        unit: "bytes",
        total: total.bytes,
        local: local.bytes,
        lag: topic.remote_copy_lag_bytes,
    };
    let by_age = Limits {
        unit: "ms",
        total: total.ms,
        local: local.ms,
        lag: topic.remote_copy_lag_ms,
    };

    by_size.check(topic)?;
    by_age.check(topic)
}

/// The total retention, the local retention and the upload lag of a topic, in one unit.
struct Limits {
    /// The last word in the names of the three settings.
    unit: &'static str,
    total: Option<u64>,
    local: Option<u64>,
    lag: i64,
}

impl Limits {
    fn check(self, topic: &TopicConfig) -> Result<(), String> {
        let Self {
            unit,
            total,
            local,
            lag,
        } = self;
        let text = |limit: Option<u64>| limit.map_or("-1".to_owned(), |limit| limit.to_string());
        let of_total = format!("`retention.{unit}={}`", text(total));
        let of_local = format!("`local.retention.{unit}={}`", text(local));

        if local.unwrap_or(u64::MAX) > total.unwrap_or(u64::MAX) {
            return Err(format!(
                "{of_local} keeps more than {of_total}; lower it, or set it to -2"
            ));
        }

        if topic.remote_log_copy_disable && local != total {
            return Err(format!(
                "with `remote.log.copy.disable=true`, {of_local} must equal {of_total}; set it \
                 to -2"
            ));
        }

        if u64::try_from(lag).unwrap_or(0) > local.unwrap_or(u64::MAX) {
            return Err(format!(
                "`remote.copy.lag.{unit}={lag}` is more than {of_local}; lower it, or set it to -1"
            ));
        }
        Ok(())
    }
}
