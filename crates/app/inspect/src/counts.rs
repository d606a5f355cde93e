//! Counts the records in ranges of offsets.
//!
//! Offsets are not records: markers, aborted records and the gaps of compaction have them, too. No
//! request of Kafka returns a count, so the ranges are read, within limits of bytes and time. The
//! rest of a range is estimated to have the same share of markers, and no gaps: compaction thins
//! out only the older part of a log. Where nothing can be read, each offset counts as a record.
use crate::{groups::Position, rights};
use base::CollectOrdered;
use client::{
    Admin, Cluster, Consumer, Error, TopicPartition,
    admin::{IsolationLevel, OffsetSpec},
    consumer::{self, End, FetchedBatch, OnOutOfRange, Start},
};
use std::{
    collections::BTreeMap,
    fmt,
    ops::Range,
    time::{Duration, Instant},
};

const TIMEOUT: Duration = Duration::from_secs(2);
const MAX_RANGE_BYTES: usize = 2 << 20;
const MAX_CALL_BYTES: usize = 16 << 20;
const FETCH_BYTES: i32 = 256 << 10;
/// Positions pass markers without a batch, so they are also looked at after this time.
const POLL_TIMEOUT: Duration = Duration::from_millis(20);
/// Compaction changes a range, so it is read again after this time, and a second later for each
/// [`BYTES_PER_SECOND`].
const MIN_LIFETIME: Duration = Duration::from_secs(30);
const BYTES_PER_SECOND: usize = 4 << 10;
/// A partition is dense if so many bytes of it had a record at every offset. Reading more of it
/// would most likely teach nothing.
const DENSE_BYTES: usize = 64 << 10;
const DENSE_LIFETIME: Duration = Duration::from_secs(600);
/// A range of so few offsets is read even in a dense partition.
const SHORT_RANGE: i64 = 20;

/// A number of records. An estimate is displayed with `~` before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Count {
    /// The number.
    pub records: i64,
    /// Whether all records were counted.
    pub is_exact: bool,
}

impl Count {
    /// Returns the sum, or `None` of no counts. A negative lag makes up for no other.
    pub fn total(counts: impl IntoIterator<Item = Self>) -> Option<Self> {
        counts
            .into_iter()
            .map(|count| Self {
                records: count.records.max(0),
                ..count
            })
            .reduce(|sum, count| Self {
                records: sum.records.saturating_add(count.records),
                is_exact: sum.is_exact && count.is_exact,
            })
    }
}

impl fmt::Display for Count {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}{}",
            if self.is_exact { "" } else { "~" },
            self.records
        )
    }
}

/// Counts ranges again and again. Of a range that begins as in the previous call, only the new
/// offsets are read.
#[derive(Debug, Default)]
pub struct Counter {
    /// By partition, first offset and end.
    tallies: BTreeMap<(TopicPartition, i64, i64), Tally>,
    /// When each partition was last found to be dense, and from which offset. Compaction may have
    /// thinned out what lies before.
    dense: BTreeMap<TopicPartition, (Instant, i64)>,
}

/// The part of a range that has been read.
#[derive(Clone, Debug)]
struct Tally {
    range: Range<i64>,
    /// The first offset that has not been read.
    next: i64,
    records: i64,
    /// The number of transactional batches behind a gap, which is taken for one marker.
    markers: i64,
    /// Whether a batch was transactional, so that markers follow.
    has_transactions: bool,
    bytes: usize,
    /// The last stable offset. Nobody knows yet what counts behind it.
    stable: i64,
    /// Tells a topic from an earlier one with its name.
    topic_id: Option<String>,
    /// Whether the rest cannot be read, or is not worth it.
    is_abandoned: bool,
    began: Instant,
}

impl Counter {
    /// Counts one range in each partition, within two seconds.
    pub async fn count_each(
        &mut self,
        cluster: &Cluster,
        ranges: &BTreeMap<TopicPartition, Range<i64>>,
    ) -> BTreeMap<TopicPartition, Count> {
        let listed: Vec<_> = ranges.clone().into_iter().collect();
        let counts = self.count(cluster, &listed, TIMEOUT).await;
        ranges.keys().cloned().zip(counts).collect_map()
    }

    /// Returns the records that a group has not processed in each partition whose lag is known,
    /// within two seconds.
    pub async fn lags(
        &mut self,
        cluster: &Cluster,
        positions: &BTreeMap<TopicPartition, Position>,
        ends: &BTreeMap<TopicPartition, i64>,
    ) -> BTreeMap<TopicPartition, Count> {
        self.lags_of_groups(cluster, std::slice::from_ref(positions), ends)
            .await
            .pop()
            .unwrap_or_default()
    }

    /// Returns the [lags](Self::lags) of several groups, in their order and within the same time.
    pub async fn lags_of_groups(
        &mut self,
        cluster: &Cluster,
        groups: &[BTreeMap<TopicPartition, Position>],
        ends: &BTreeMap<TopicPartition, i64>,
    ) -> Vec<BTreeMap<TopicPartition, Count>> {
        let mut lags = vec![BTreeMap::new(); groups.len()];
        let mut ranges = Vec::new();
        let mut owners = Vec::new();
        for (group, positions) in groups.iter().enumerate() {
            for (at, position) in positions {
                let Some(records) = position.lag(ends.get(at).copied()) else {
                    continue;
                };
                lags[group].insert(
                    at.clone(),
                    Count {
                        records,
                        is_exact: true,
                    },
                );
                // A broker counts for a share group.
                if records > 0 && position.lag(None).is_none() {
                    ranges.push((at.clone(), position.offset..position.offset + records));
                    owners.push(group);
                }
            }
        }

        let counts = self.count(cluster, &ranges, TIMEOUT).await;
        for ((group, (at, _)), count) in owners.into_iter().zip(ranges).zip(counts) {
            lags[group].insert(at, count);
        }
        lags
    }

    /// Returns the count of each range, in their order.
    pub async fn count(
        &mut self,
        cluster: &Cluster,
        ranges: &[(TopicPartition, Range<i64>)],
        timeout: Duration,
    ) -> Vec<Count> {
        let metadata = cluster.metadata();
        self.plan(
            ranges,
            &|at| {
                metadata
                    .topics
                    .get(&at.topic)
                    .map(|topic| topic.id.to_string())
            },
            Instant::now(),
        );

        let _ = tokio::time::timeout(timeout, Box::pin(self.read(cluster))).await;
        let empty = Count {
            records: 0,
            is_exact: true,
        };
        let tallies = ranges
            .iter()
            .map(|(at, range)| self.tallies.get(&(at.clone(), range.start, range.end)));
        tallies
            .map(|tally| tally.map_or(empty, Tally::count))
            .collect()
    }

    /// Makes a tally for each range, from an earlier one if it can.
    fn plan(
        &mut self,
        ranges: &[(TopicPartition, Range<i64>)],
        topic_id: &dyn Fn(&TopicPartition) -> Option<String>,
        now: Instant,
    ) {
        let earlier = std::mem::take(&mut self.tallies);
        for ((at, ..), tally) in &earlier {
            if tally.bytes >= DENSE_BYTES && !tally.has_gaps() {
                let found = (tally.began, tally.range.start);
                let known = self.dense.entry(at.clone()).or_insert(found);
                if found.1 <= known.1 {
                    *known = found;
                }
            }
        }

        for ((at, ..), tally) in &earlier {
            let overlaps = self
                .dense
                .get(at)
                .is_some_and(|(_, start)| tally.next > *start);
            if overlaps && tally.has_gaps() || tally.topic_id != topic_id(at) {
                self.dense.remove(at);
            }
        }

        self.dense
            .retain(|_, (found, _)| now < *found + DENSE_LIFETIME);
        for (at, range) in ranges.iter().filter(|(_, range)| !range.is_empty()) {
            let topic_id = topic_id(at);
            let key = (at.clone(), range.start, range.end);
            let is_dense = self
                .dense
                .get(at)
                .is_some_and(|(_, start)| range.start >= *start);
            let tally = match earlier
                .range((at.clone(), range.start, range.start)..=key.clone())
                .next_back()
            {
                Some((_, prefix)) if prefix.topic_id == topic_id && prefix.is_fresh(now) => Tally {
                    range: range.clone(),
                    stable: i64::MAX,
                    ..prefix.clone()
                },
                // The ranges of rates and lags move. Reading them all would copy the traffic of the
                // cluster.
                None if range.end - range.start > SHORT_RANGE && is_dense => Tally {
                    is_abandoned: true,
                    ..Tally::new(range.clone(), topic_id, now)
                },
                _ => Tally::new(range.clone(), topic_id, now),
            };
            self.tallies.insert(key, tally);
        }
    }

    /// Reads in rounds, because a consumer has one position in each partition.
    async fn read(&mut self, cluster: &Cluster) -> Result<(), Error> {
        let starts = self.offsets(cluster, OffsetSpec::Earliest).await;
        let stable = self.offsets(cluster, OffsetSpec::Latest).await;
        for ((at, ..), tally) in self
            .tallies
            .iter_mut()
            .filter(|(_, tally)| tally.wants_more())
        {
            // Records that were deleted before a group read them stay part of its lag.
            let deleted = starts
                .get(at)
                .map_or(0, |start| (tally.range.end.min(*start) - tally.next).max(0));
            (tally.next, tally.records) = (tally.next + deleted, tally.records + deleted);
            tally.stable = stable
                .get(at)
                .copied()
                .filter(|_| starts.contains_key(at))
                .unwrap_or(tally.next);
        }

        self.abandon_unreadable(cluster).await;

        let mut budget = MAX_CALL_BYTES;
        loop {
            let mut round = BTreeMap::new();
            for ((at, ..), tally) in self
                .tallies
                .iter_mut()
                .filter(|(_, tally)| tally.wants_more())
            {
                // The last range of a partition is mostly the shortest.
                round.insert(at.clone(), tally);
            }
            if round.is_empty() || budget == 0 {
                return Ok(());
            }
            read_round(cluster, round, &mut budget).await?;
        }
    }

    /// A refused fetch would be a denial in the audit trail.
    async fn abandon_unreadable(&mut self, cluster: &Cluster) {
        let open = self.tallies.iter().filter(|(_, tally)| tally.wants_more());
        let topics = open.map(|((at, ..), _)| &*at.topic).collect_set();
        if topics.is_empty() {
            return;
        }

        let unreadable = rights::unreadable(&Admin::new(cluster), &topics).await;
        for ((at, ..), tally) in &mut self.tallies {
            tally.is_abandoned |= tally.wants_more() && unreadable.contains(&*at.topic);
        }
    }

    async fn offsets(&self, cluster: &Cluster, spec: OffsetSpec) -> BTreeMap<TopicPartition, i64> {
        let open = self.tallies.iter().filter(|(_, tally)| tally.wants_more());
        let specs: BTreeMap<_, _> = open.map(|((at, ..), _)| (at.clone(), spec)).collect_map();
        if specs.is_empty() {
            return BTreeMap::new();
        }
        let listed = Admin::new(cluster)
            .list_offsets(&specs, IsolationLevel::ReadCommitted)
            .await;
        listed
            .into_iter()
            .filter_map(|(at, listed)| Some((at, listed.ok()?.offset?)))
            .collect_map()
    }
}

async fn read_round(
    cluster: &Cluster,
    mut open: BTreeMap<TopicPartition, &mut Tally>,
    budget: &mut usize,
) -> Result<(), Error> {
    let config = consumer::Config {
        isolation: IsolationLevel::ReadCommitted,
        max_partition_bytes: FETCH_BYTES,
        max_bytes: 4 * FETCH_BYTES,
        prefetch: MAX_RANGE_BYTES,
        max_wait: POLL_TIMEOUT,
        on_out_of_range: OnOutOfRange::Earliest,
        allow_auto_create_topics: false,
        ..consumer::Config::default()
    };

    let mut consumer = Consumer::new(cluster, config);
    let starts: Vec<_> = open
        .iter()
        .map(|(at, tally)| (at.clone(), Start::Offset(tally.next)))
        .collect();
    consumer.assign(&starts, End::Latest).await?;

    let mut failures = 0;
    while !open.is_empty() && *budget > 0 {
        match consumer.poll(POLL_TIMEOUT).await {
            Ok(Some(batch)) => {
                *budget = budget.saturating_sub(batch.batch().bytes().len());
                let Some(tally) = open.get_mut(&batch.at) else {
                    continue;
                };
                tally.add(&batch);
                if !tally.wants_more() {
                    open.remove(&batch.at);
                    consumer.unassign(&batch.at);
                }
                continue;
            }
            Ok(None) => {}
            Err(_) => failures += 1,
        }

        let is_over = consumer.is_finished() || failures > starts.len();
        open.retain(|at, tally| {
            tally.advance(
                consumer
                    .position(at)
                    .map_or(tally.next, |position| position.offset),
            );
            tally.is_abandoned |= is_over && tally.wants_more();
            if !tally.wants_more() {
                consumer.unassign(at);
            }
            tally.wants_more()
        });
    }
    Ok(())
}

impl Tally {
    fn new(range: Range<i64>, topic_id: Option<String>, began: Instant) -> Self {
        Self {
            next: range.start,
            range,
            records: 0,
            markers: 0,
            has_transactions: false,
            bytes: 0,
            stable: i64::MAX,
            topic_id,
            is_abandoned: false,
            began,
        }
    }

    fn has_gaps(&self) -> bool {
        self.has_transactions || self.records < self.next - self.range.start
    }

    fn is_fresh(&self, now: Instant) -> bool {
        // What could not be read is seldom readable a moment later.
        let bytes = if self.is_abandoned {
            MAX_RANGE_BYTES
        } else {
            self.bytes
        };
        now < self.began + MIN_LIFETIME + Duration::from_secs((bytes / BYTES_PER_SECOND) as u64)
    }

    fn wants_more(&self) -> bool {
        !self.is_abandoned
            && self.next < self.range.end.min(self.stable)
            && self.bytes < MAX_RANGE_BYTES
    }

    fn add(&mut self, batch: &FetchedBatch) {
        let mut records = 0;
        for record in batch.records() {
            let Ok(record) = record else {
                self.is_abandoned = true;
                return;
            };
            records += i64::from((self.next..self.range.end).contains(&record.offset.0));
        }
        self.records += records;
        self.has_transactions |= batch.batch().is_transactional();
        self.markers +=
            i64::from(batch.batch().is_transactional() && batch.batch().base_offset.0 > self.next);
        self.bytes += batch.batch().bytes().len();
        self.advance(batch.position_behind().offset);
    }

    fn advance(&mut self, offset: i64) {
        self.next = offset.clamp(self.next, self.range.end);
    }

    fn count(&self) -> Count {
        let read = self.records + self.markers;
        let unread = self.range.end - self.next;
        // An open transaction has no marker yet. A range without a record so far says nothing about
        // its rest.
        let rest = if self.next >= self.stable || self.records == 0 {
            unread
        } else {
            (i128::from(unread) * i128::from(self.records) / i128::from(read)) as i64
        };
        Count {
            records: self.records + rest,
            is_exact: unread == 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_traffic_of_a_dense_partition_is_not_read() {
        let at = TopicPartition::new("t", 0);
        let start = Instant::now();
        for (records, next_range, seconds, is_read) in [
            (100, 100..200, 5, false),
            (100, 100..101, 5, true),
            (100, 0..200, 5, true),
            (100, 100..200, 600, true),
            (99, 100..200, 5, true),
        ] {
            let mut counter = Counter::default();
            let tally = Tally {
                next: 100,
                records,
                bytes: DENSE_BYTES,
                ..Tally::new(0..100, None, start)
            };
            counter.tallies.insert((at.clone(), 0, 100), tally);
            counter.plan(
                &[(at.clone(), next_range)],
                &|_| None,
                start + Duration::from_secs(seconds),
            );
            assert_eq!(
                counter.tallies.values().any(Tally::wants_more),
                is_read,
                "{counter:?}"
            );
        }
    }

    #[test]
    fn the_rest_of_a_range_is_estimated() {
        for (next, records, stable, expected) in [
            (200, 6, 200, "6"),
            (200, 0, 200, "0"),
            (100, 0, 200, "~100"),
            (101, 0, 200, "~99"),
            (120, 10, 200, "~50"),
            (180, 2, 200, "~12"),
            (120, 10, 120, "~90"),
        ] {
            let tally = Tally {
                next,
                records,
                markers: records,
                stable,
                ..Tally::new(100..200, None, Instant::now())
            };
            assert_eq!(tally.count().to_string(), expected);
        }
    }

    #[test]
    fn a_dense_range_hides_no_gaps_elsewhere() {
        let at = TopicPartition::new("t", 0);
        let now = Instant::now();
        let read = |range: Range<i64>, records| Tally {
            next: range.end,
            records,
            bytes: DENSE_BYTES,
            ..Tally::new(range, None, now)
        };

        for (earlier, next_range, is_read) in [
            (vec![read(100..200, 100)], 0..200, true),
            (vec![read(0..300, 250), read(100..200, 100)], 300..400, true),
            (vec![read(0..100, 50), read(100..200, 100)], 300..400, false),
            (
                vec![Tally {
                    has_transactions: true,
                    ..read(100..200, 100)
                }],
                200..300,
                true,
            ),
        ] {
            let tallies = earlier
                .into_iter()
                .map(|it| ((at.clone(), it.range.start, it.range.end), it));
            let mut counter = Counter {
                tallies: tallies.collect(),
                ..Counter::default()
            };
            counter.plan(&[(at.clone(), next_range)], &|_| None, now);
            assert_eq!(
                counter.tallies.values().any(Tally::wants_more),
                is_read,
                "{counter:?}"
            );
        }
    }
}
