//! Windows and their bounds. All times are milliseconds.

use bytes::{BufMut as _, Bytes, BytesMut};
use std::{
    fmt,
    ops::{Bound, RangeBounds, RangeInclusive},
    time::Duration,
};

/// A span of time. Whether `end` belongs to it depends on its kind: not for tumbling and hopping
/// windows, but for sliding windows and sessions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Window {
    /// The start, in milliseconds since 1970.
    pub start: i64,
    /// The end, in milliseconds since 1970.
    pub end: i64,
}

/// A key in a window: the key of every windowed table.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Windowed<K> {
    /// The key of the records.
    pub key: K,
    /// The window that the records belong to.
    pub window: Window,
}

/// As Java prints it: `[key@start/end]`.
impl<K: fmt::Display> fmt::Display for Windowed<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "[{}@{}/{}]",
            self.key, self.window.start, self.window.end
        )
    }
}

/// The longest span that is told from endless: some 36 million years.
pub(crate) const LONGEST: i64 = i64::MAX >> 3;

pub(crate) fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis())
        .unwrap_or(LONGEST)
        .min(LONGEST)
}

/// Windows of the same size that begin at fixed times: [`Tumbling`] and [`Hopping`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeWindows {
    pub(crate) size: i64,
    pub(crate) advance: i64,
    pub(crate) grace: i64,
}

impl TimeWindows {
    fn new(size: Duration, advance: Duration) -> Self {
        let size = millis(size).max(1);
        // A hop that is longer than the window would lose records.
        Self {
            size,
            advance: millis(advance).clamp(1, size),
            grace: 0,
        }
    }

    /// How long a window still takes records in after its end, by stream time. Without this call
    /// not at all.
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Self {
            grace: millis(grace),
            ..self
        }
    }

    /// Where the windows start that a time lies in.
    #[inline]
    pub(crate) fn starts(self, time: i64) -> impl Iterator<Item = i64> {
        let (first, _) = self.first_and_last_start(time);
        (0..)
            .map(move |index| first + index * self.advance)
            .take_while(move |start| *start <= time)
    }

    /// The first and the last of these. For a negative time, the last is before the first.
    #[inline]
    pub(crate) fn first_and_last_start(self, time: i64) -> (i64, i64) {
        let first = (time - self.size + self.advance).max(0) / self.advance * self.advance;
        (first, time.div_euclid(self.advance) * self.advance)
    }
}

/// Windows that follow each other without a gap, such as every five minutes.
#[derive(Clone, Copy, Debug)]
pub enum Tumbling {}

impl Tumbling {
    /// Creates windows of this size, without a grace period.
    pub fn of(size: Duration) -> TimeWindows {
        TimeWindows::new(size, size)
    }
}

/// Windows that overlap, such as the last hour, every five minutes.
#[derive(Clone, Copy, Debug)]
pub enum Hopping {}

impl Hopping {
    /// `advance` lies between the starts of two windows. It is at most the size.
    pub fn of(size: Duration, advance: Duration) -> TimeWindows {
        TimeWindows::new(size, advance)
    }
}

/// Windows that end at each record, and hold all others up to a time difference before it. Both
/// ends belong to them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SlidingWindows {
    pub(crate) difference: i64,
    pub(crate) grace: i64,
}

impl SlidingWindows {
    /// Creates windows whose records are at most this far apart, without a grace period.
    pub fn of(difference: Duration) -> Self {
        Self {
            difference: millis(difference),
            grace: 0,
        }
    }

    /// How long a window still takes records in after its end, by stream time. Without this call
    /// not at all.
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Self {
            grace: millis(grace),
            ..self
        }
    }
}

/// Sessions: records of a key belong together as long as no more than a gap lies between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SessionWindows {
    pub(crate) gap: i64,
    pub(crate) grace: i64,
    pub(crate) may_reopen: bool,
}

impl SessionWindows {
    /// Creates sessions that end after this gap of inactivity, without a grace period.
    pub fn of(gap: Duration) -> Self {
        Self {
            gap: millis(gap),
            grace: 0,
            may_reopen: true,
        }
    }

    /// Never merges a record into a session that has closed, so that results depend on neither
    /// caches nor retention.
    ///
    /// Without this call that happens while the store still has the session, as in Kafka Streams.
    #[must_use]
    pub fn never_reopen(self) -> Self {
        Self {
            may_reopen: false,
            ..self
        }
    }

    /// How long a session still takes records in after it could have ended, by stream time. Without
    /// this call not at all.
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Self {
            grace: millis(grace),
            ..self
        }
    }
}

/// Which records of two streams are joined: those of the other side that lie in a span of time
/// around the record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct JoinWindows {
    pub(crate) before: i64,
    pub(crate) after: i64,
    pub(crate) grace: i64,
    /// Whether a record is first joined without a partner, and again with each that comes later.
    pub(crate) is_eager: bool,
    /// The same only for a record that arrives after the end of its window.
    pub(crate) is_eager_in_grace: bool,
}

impl JoinWindows {
    /// At most this far apart.
    pub fn of(difference: Duration) -> Self {
        Self {
            before: millis(difference),
            after: millis(difference),
            grace: 0,
            is_eager: false,
            is_eager_in_grace: false,
        }
    }

    /// Joins a record without a partner at once if it arrives during the grace period of its
    /// window, as Kafka Streams does. If a partner still comes, the record is joined a second time.
    #[must_use]
    pub fn eager_in_grace(self) -> Self {
        Self {
            is_eager_in_grace: true,
            ..self
        }
    }

    /// Joins a record without a partner at once, as Kafka Streams did before 3.1. If one comes
    /// later, the record is joined a second time.
    ///
    /// ```
    /// use mainstem_streams::{prelude::*, serde::Str, JoinWindows, StreamJoined, TestDriver};
    /// use std::time::Duration;
    ///
    /// let builder = StreamsBuilder::new();
    /// let orders = builder.stream("orders", Consumed::with(Str, Str));
    /// let payments = builder.stream("payments", Consumed::with(Str, Str));
    /// let windows = JoinWindows::of(Duration::from_secs(60)).eager();
    /// let joined = StreamJoined::with(Str, Str, Str).name("paid");
    /// orders
    ///     .left_join_stream(&payments, windows, joined, |_, order, payment| format!("{order} by {payment:?}"))
    ///     .to("paid", Produced::with(Str, Str));
    ///
    /// let mut driver = TestDriver::new(&builder.build()?)?;
    /// driver.input("orders", Str, Str).send("ann", "tea", 0)?;
    /// driver.input("payments", Str, Str).send("ann", "card", 5_000)?;
    /// assert_eq!(driver.output("paid", Str, Str).values()?, ["tea by None", r#"tea by Some("card")"#]);
    /// # Ok::<(), mainstem_streams::Error>(())
    /// ```
    #[must_use]
    pub fn eager(self) -> Self {
        Self {
            is_eager: true,
            ..self
        }
    }

    /// How much earlier the record of the other stream may be.
    #[must_use]
    pub fn before(self, before: Duration) -> Self {
        Self {
            before: millis(before),
            ..self
        }
    }

    /// How much later the record of the other stream may be.
    #[must_use]
    pub fn after(self, after: Duration) -> Self {
        Self {
            after: millis(after),
            ..self
        }
    }

    /// How long a record without a partner waits beyond the span, by stream time. Without this call
    /// not at all.
    #[must_use]
    pub fn grace(self, grace: Duration) -> Self {
        Self {
            grace: millis(grace),
            ..self
        }
    }

    pub(crate) fn size(self) -> i64 {
        self.before + self.after
    }
}

/// Returns the same times as an inclusive range.
pub(crate) fn inclusive(times: &impl RangeBounds<i64>) -> RangeInclusive<i64> {
    let first = match times.start_bound() {
        Bound::Included(time) => *time,
        Bound::Excluded(time) => time.saturating_add(1),
        Bound::Unbounded => i64::MIN,
    };
    let last = match times.end_bound() {
        Bound::Included(time) => *time,
        Bound::Excluded(time) => time.saturating_sub(1),
        Bound::Unbounded => i64::MAX,
    };
    first..=last
}

/// The key of a session: `key | end i64 | start i64`.
pub(crate) fn session_key(key: &[u8], start: i64, end: i64) -> Bytes {
    let mut bytes = BytesMut::with_capacity(key.len() + 16);
    bytes.put_slice(key);
    bytes.put_i64(end);
    bytes.put_i64(start);
    bytes.freeze()
}

/// Key, start and end of a session.
pub(crate) fn split_session_key(bytes: &Bytes) -> Option<(Bytes, i64, i64)> {
    let split = bytes.len().checked_sub(16)?;
    let end = i64::from_be_bytes(bytes[split..split + 8].try_into().ok()?);
    let start = i64::from_be_bytes(bytes[split + 8..].try_into().ok()?);
    Some((bytes.slice(..split), start, end))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(size: u64, advance: u64, time: i64, expected: &[i64]) {
        let windows = Hopping::of(Duration::from_millis(size), Duration::from_millis(advance));
        assert_eq!(windows.starts(time).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn a_time_lies_in_all_windows_that_overlap_there() {
        check(10, 10, 9, &[0]);
        check(10, 10, 10, &[10]);
        check(10, 3, 2, &[0]);
        check(10, 3, 9, &[0, 3, 6, 9]);
        check(10, 3, 12, &[3, 6, 9, 12]);
    }
}
