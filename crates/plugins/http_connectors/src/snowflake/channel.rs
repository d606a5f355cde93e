//! Pure: what a task knows of one partition's channel, and where it goes on after the channel was
//! opened.
//!
//! Snowflake commits rows seconds after it has accepted them, and drops those that are not
//! committed when the channel is opened again. So the task keeps no accepted row. It reads them
//! from Kafka again.

use super::{row::MAX_REQUEST_BYTES, token::OffsetToken};
use connect_api::loss::{Fingerprint, TopicIdentity};
use connector_support::service;
use std::{
    collections::VecDeque,
    time::{Duration, Instant},
};

/// A channel that commits nothing for so long is opened again. Another task may have opened it,
/// which drops rows without a word.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(120);

/// Opening waits so long for rows that are not committed. Then it drops them, because a replaced
/// task may go on writing.
const OPEN_TIMEOUT: Duration = Duration::from_secs(30);
/// Back-pressure makes requests smaller, down to this size.
const MIN_REQUEST_BYTES: usize = 64_000;

pub(super) struct Channel {
    pub topic: TopicIdentity,
    pub table: String,
    pub name: String,
    /// Authorises the next request. `None` while the channel must be opened.
    pub continuation: Option<String>,
    /// How many rows Snowflake has refused in the life of the channel, as far as that was reported.
    pub refused_rows: Option<u64>,
    /// The offset of the last row that Snowflake is known to have committed.
    pub last_committed: Option<i64>,
    /// The record of the last committed row, when the channel was opened.
    pub last_written: Option<Fingerprint>,
    /// All records before this offset are in Snowflake, or were rejected.
    durable: i64,
    /// The offset after the last row that was queued.
    next: i64,
    /// The offset after the last row that Snowflake has accepted, and since when it has committed
    /// none.
    accepted: Option<(i64, Instant)>,
    /// The rows that are not sent yet.
    queue: VecDeque<Row>,
    queued_bytes: usize,
    max_request_bytes: usize,
    /// When the task first tried to open the channel.
    opening_since: Option<Instant>,
    /// Whether the worker must be told to read from `next` on.
    must_rewind: bool,
}

struct Row {
    offset: i64,
    checksum: Option<u32>,
    line: String,
}

/// The body of a request, and the offsets of its first and last row.
pub(super) struct Rows {
    pub lines: String,
    pub first: i64,
    pub last: i64,
}

impl Channel {
    /// `first` is the offset of the first record that the task got.
    pub(super) fn new(table: String, name: String, topic: TopicIdentity, first: i64) -> Self {
        Self {
            topic,
            table,
            name,
            continuation: None,
            refused_rows: None,
            last_committed: None,
            last_written: None,
            durable: first,
            next: first,
            accepted: None,
            queue: VecDeque::new(),
            queued_bytes: 0,
            max_request_bytes: MAX_REQUEST_BYTES,
            opening_since: None,
            must_rewind: false,
        }
    }

    pub(super) fn token(&self, offset: i64) -> String {
        let index = self
            .queue
            .binary_search_by_key(&offset, |row| row.offset)
            .ok();
        let checksum = index.and_then(|index| self.queue[index].checksum);
        OffsetToken {
            offset,
            checksum,
            refused_rows: self.refused_rows,
            topic: self.topic.clone(),
            reset: None,
        }
        .to_string()
    }

    /// Returns the offset in a token, unless it belongs to another topic.
    pub(super) fn own_offset(&self, token: Option<&OffsetToken>) -> Option<i64> {
        token
            .filter(|token| self.topic.change_since(&token.topic).is_none())
            .map(|token| token.offset)
    }

    /// Notes an attempt to open the channel. Returns whether it must spare rows that are not
    /// committed.
    pub(super) fn begin_opening(&mut self, now: Instant) -> bool {
        now < *self.opening_since.get_or_insert(now) + OPEN_TIMEOUT
    }

    /// Goes on after the last committed row.
    pub(super) fn opened(&mut self, continuation: String, committed: Option<i64>) {
        self.durable = self
            .durable
            .max(committed.map_or(i64::MIN, |offset| offset.saturating_add(1)));
        self.last_committed = committed;
        // A channel that is new to the task goes on with the records at hand.
        self.must_rewind |= self.next != self.durable;
        (self.next, self.accepted, self.continuation) = (self.durable, None, Some(continuation));
        (self.queue, self.queued_bytes, self.opening_since) = (VecDeque::new(), 0, None);
    }

    /// Whether records must be left alone, because they will come again or are in Snowflake.
    pub(super) fn must_rewind(&self) -> bool {
        self.must_rewind
    }

    pub(super) fn take_rewind(&mut self) -> Option<i64> {
        std::mem::take(&mut self.must_rewind).then_some(self.next)
    }

    pub(super) fn next_offset(&self) -> i64 {
        self.next
    }

    pub(super) fn durable_offset(&self) -> i64 {
        self.durable
    }

    pub(super) fn push(&mut self, offset: i64, checksum: Option<u32>, line: String) {
        self.next = offset + 1;
        self.queued_bytes += line.len();
        self.queue.push_back(Row {
            offset,
            checksum,
            line,
        });
    }

    pub(super) fn queued_bytes(&self) -> usize {
        self.queued_bytes
    }

    /// Returns the rows for one request. They stay queued until they are accepted. All are before
    /// the offset `end`.
    pub(super) fn next_rows(&self, end: i64) -> Option<Rows> {
        let sizes = self
            .queue
            .iter()
            .take_while(|row| row.offset < end)
            .map(|row| row.line.len());
        let count = service::leading(sizes, self.max_request_bytes);
        let first = self.queue.front()?.offset;
        let last = self.queue.get(count.checked_sub(1)?)?.offset;
        let lines: String = self
            .queue
            .iter()
            .take(count)
            .map(|row| row.line.as_str())
            .collect();
        Some(Rows { lines, first, last })
    }

    /// Keeps the channel after Snowflake had no room for a request.
    pub(super) fn throttled(&mut self, continuation: String) {
        self.continuation = Some(continuation);
        self.max_request_bytes = (self.max_request_bytes / 2).max(MIN_REQUEST_BYTES);
    }

    pub(super) fn accepted(&mut self, continuation: String, last: i64, now: Instant) {
        let count = self.queue.partition_point(|row| row.offset <= last);
        self.queued_bytes -= self
            .queue
            .drain(..count)
            .map(|row| row.line.len())
            .sum::<usize>();
        self.max_request_bytes = (self.max_request_bytes * 2).min(MAX_REQUEST_BYTES);
        self.continuation = Some(continuation);
        self.accepted = Some((last + 1, self.accepted.map_or(now, |(_, since)| since)));
    }

    /// Takes note of the channel's status.
    pub(super) fn committed(&mut self, committed: Option<i64>, now: Instant) {
        let Some((end, since)) = self.accepted else {
            return;
        };
        let durable = committed.map_or(self.durable, |offset| {
            offset.saturating_add(1).max(self.durable)
        });
        if durable >= end {
            self.accepted = None;
        } else if durable > self.durable {
            self.accepted = Some((end, now));
        } else if now > since + COMMIT_TIMEOUT {
            self.continuation = None;
        }
        self.durable = durable.min(end);
        self.last_committed = self.last_committed.max(committed);
    }

    /// Returns since when accepted rows wait without a commit.
    pub(super) fn waits_since(&self) -> Option<Instant> {
        self.accepted.map(|(_, since)| since)
    }

    pub(super) fn awaits_commit(&self) -> bool {
        self.accepted.is_some()
    }

    /// Whether every row that the task took is in Snowflake.
    pub(super) fn is_settled(&self) -> bool {
        self.durable >= self.next && self.continuation.is_some() && !self.must_rewind
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_accepted_rows(now: Instant) -> Channel {
        let mut channel = Channel::new("T".to_owned(), "C".to_owned(), TopicIdentity::default(), 5);
        channel.opened("a".to_owned(), None);
        assert_eq!(channel.take_rewind(), None);
        (5..9).for_each(|offset| channel.push(offset, None, "{}\n".to_owned()));
        let rows = channel.next_rows(8).unwrap();
        assert_eq!((rows.first, rows.last, rows.lines.len()), (5, 7, 9));
        channel.accepted("b".to_owned(), rows.last, now);
        channel
    }

    #[test]
    fn rows_that_were_not_committed_are_read_again() {
        for (committed, next) in [(None, 5), (Some(2), 5), (Some(6), 7), (Some(20), 21)] {
            let mut channel = with_accepted_rows(Instant::now());
            channel.opened("c".to_owned(), committed);
            assert_eq!(
                (channel.take_rewind(), channel.queued_bytes()),
                (Some(next), 0)
            );
        }
    }

    #[test]
    fn a_channel_that_commits_nothing_is_opened_again() {
        let start = Instant::now();
        let mut channel = with_accepted_rows(start);
        channel.committed(Some(5), start + COMMIT_TIMEOUT);
        channel.committed(Some(5), start + COMMIT_TIMEOUT * 2);
        assert_eq!(
            (channel.continuation.as_deref(), channel.durable_offset()),
            (Some("b"), 6)
        );
        channel.committed(Some(5), start + COMMIT_TIMEOUT * 3);
        assert_eq!(channel.continuation, None);
    }
}
