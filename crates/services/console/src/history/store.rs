//! Pure: keeps the samples of an hour, and computes rates, charts and the time until a group has
//! caught up.
use super::Series;
use client::TopicPartition;
use inspect::counts::Count;
use std::{
    collections::{BTreeMap, HashMap, VecDeque},
    ops::Range,
    sync::Arc,
};

const KEPT_MS: i64 = 3_600_000;
/// A rate is the mean of about this time. Consumers commit every 5 seconds, so a shorter one would
/// jump.
const RATE_WINDOW_MS: i64 = 15_000;
const TREND_WINDOW_MS: i64 = 60_000;
const MAX_CHART_POINTS: usize = 180;

/// A cluster at one moment. What could not be requested is missing.
#[derive(Debug, Default)]
pub(super) struct Sample {
    pub(super) time: i64,
    pub(super) topics: Vec<Arc<str>>,
    pub(super) starts: BTreeMap<TopicPartition, i64>,
    pub(super) ends: BTreeMap<TopicPartition, i64>,
    /// Bytes of all replicas.
    pub(super) sizes: HashMap<Arc<str>, i64>,
    pub(super) groups: BTreeMap<String, GroupSample>,
    pub(super) counts: Counts,
}

/// The records in ranges of offsets, by partition, first offset and end.
#[derive(Debug, Default)]
pub(super) struct Counts(pub(super) BTreeMap<(TopicPartition, i64, i64), Count>);

impl Counts {
    /// In a range that was not counted, each offset stands for a record.
    pub(super) fn of(&self, at: &TopicPartition, range: Range<i64>) -> Count {
        let offsets = Count {
            records: range.end.saturating_sub(range.start).max(0),
            is_exact: range.is_empty(),
        };
        self.0
            .get(&(at.clone(), range.start, range.end))
            .copied()
            .unwrap_or(offsets)
    }
}

#[derive(Debug, Default)]
pub(super) struct GroupSample {
    pub(super) members: Option<usize>,
    /// `None` if the offsets could not be requested.
    pub(super) positions: Option<BTreeMap<TopicPartition, Position>>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) offset: i64,
    pub(super) is_committed: bool,
    pub(super) lag: Option<i64>,
    pub(super) lag_ms: Option<i64>,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    /// The times of the samples.
    times: VecDeque<i64>,
    pub(crate) topics: HashMap<Arc<str>, TopicHistory>,
    pub(crate) groups: BTreeMap<String, GroupHistory>,
    /// Why the latest attempt to sample has failed.
    pub(crate) problem: Option<String>,
}

#[derive(Debug, Default)]
pub(crate) struct TopicHistory {
    ends: Offsets,
    /// The records of the partitions that have a leader.
    pub(crate) records: Option<i64>,
    /// Whether some of them were not counted.
    pub(crate) is_estimate: bool,
    pub(crate) written: Series,
    pub(crate) size: Series,
}

#[derive(Debug, Default)]
pub(crate) struct GroupHistory {
    pub(crate) members: Option<usize>,
    pub(crate) topics: BTreeMap<Arc<str>, Progress>,
}

/// How a group gets on with one topic.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    offsets: Offsets,
    /// When an offset last went forward.
    advanced_at: Option<i64>,
    /// When the offsets were last reset. The lag before that says nothing about its trend.
    reset_at: i64,
    pub(crate) read: Series,
    /// Keeps its value while a partition has no leader.
    pub(crate) lag: Series,
    /// `None` while the lag of a partition is unknown.
    pub(crate) current_lag: Option<i64>,
    pub(crate) lag_ms: Option<i64>,
}

/// The last known offset of each partition.
#[derive(Debug, Default)]
struct Offsets(Vec<(i32, i64)>);

impl Offsets {
    /// Returns the offsets since the previous call. A partition that is new, or has gone back, adds
    /// nothing to a rate.
    fn advance(&mut self, partition: i32, offset: i64) -> Range<i64> {
        match self.0.binary_search_by_key(&partition, |(known, _)| *known) {
            Ok(index) => std::mem::replace(&mut self.0[index].1, offset)..offset,
            Err(index) => {
                self.0.insert(index, (partition, offset));
                offset..offset
            }
        }
    }
}

fn of_topic<'a, T>(
    all: &'a BTreeMap<TopicPartition, T>,
    topic: &Arc<str>,
) -> impl Iterator<Item = (&'a TopicPartition, &'a T)> + use<'a, T> {
    all.range(
        TopicPartition::new(Arc::clone(topic), 0)
            ..=TopicPartition::new(Arc::clone(topic), i32::MAX),
    )
}

impl History {
    pub(super) fn add(&mut self, sample: Sample) {
        // The wall clock can be set back.
        let time = self
            .sampled_at()
            .map_or(sample.time, |last| sample.time.max(last + 1));
        let horizon = time - KEPT_MS;
        self.problem = None;
        self.times.push_back(time);
        self.times.retain(|at| *at >= horizon);

        let mut earlier = std::mem::take(&mut self.topics);
        for name in sample.topics {
            let mut topic = earlier.remove(&name).unwrap_or_default();
            let mut written = 0_i64;
            let mut records = Vec::new();
            for (at, end) in of_topic(&sample.ends, &name) {
                written = written.saturating_add(
                    sample
                        .counts
                        .of(at, topic.ends.advance(at.partition, *end))
                        .records,
                );
                records.extend(
                    sample
                        .starts
                        .get(at)
                        .map(|start| sample.counts.of(at, *start..*end)),
                );
            }

            let total = Count::total(records);
            topic.records = total.map(|total| total.records);
            topic.is_estimate = total.is_some_and(|total| !total.is_exact);
            topic.written.increase(time, written, horizon);
            if let Some(size) = sample.sizes.get(&name) {
                topic.size.set(time, *size, horizon);
            }
            self.topics.insert(name, topic);
        }

        self.groups.retain(|id, _| sample.groups.contains_key(id));
        for (id, sampled) in sample.groups {
            self.groups
                .entry(id)
                .or_default()
                .add(&sampled, &sample.counts, time, horizon);
        }
    }

    pub(crate) fn sampled_at(&self) -> Option<i64> {
        self.times.back().copied()
    }

    /// Returns the present change per second.
    pub(crate) fn rate(&self, series: &Series) -> Option<f64> {
        let now = self.sampled_at()?;
        series.rate(self.sample_before(now - RATE_WINDOW_MS), now)
    }

    /// Returns the change of a lag per second during the last minute, or since a reset.
    pub(crate) fn trend(&self, progress: &Progress) -> Option<f64> {
        let now = self.sampled_at()?;
        let from = self.sample_before(now - TREND_WINDOW_MS);
        progress.lag.rate(from.max(progress.reset_at), now)
    }

    /// Returns the time of the last sample until `time`, or else that of the first one.
    fn sample_before(&self, time: i64) -> i64 {
        let later = self.times.partition_point(|sampled| *sampled <= time);
        self.times[later.saturating_sub(1)]
    }

    /// Returns the times of a chart's points, which end with the latest sample.
    pub(crate) fn chart_times(&self) -> Vec<i64> {
        let step = self.times.len().div_ceil(MAX_CHART_POINTS).max(1);
        let mut times: Vec<i64> = self.times.iter().rev().step_by(step).copied().collect();
        times.reverse();
        times
    }

    /// Returns the sum of the series at each time.
    pub(crate) fn sums(times: &[i64], all: &mut dyn Iterator<Item = &Series>) -> Vec<i64> {
        let mut steps = vec![0; times.len()];
        all.for_each(|series| series.add_steps(times, &mut steps));
        let mut sum = 0_i64;
        for step in &mut steps {
            sum = sum.saturating_add(*step);
            *step = sum;
        }
        steps
    }

    /// Returns the rate of the sum of counters at each time. The first has none.
    pub(crate) fn rates(times: &[i64], all: &mut dyn Iterator<Item = &Series>) -> Vec<Option<f64>> {
        let sums = Self::sums(times, all);
        let rate = |to: usize| {
            let from = times
                .partition_point(|time| *time <= times[to] - RATE_WINDOW_MS)
                .saturating_sub(1);
            (from < to)
                .then(|| (sums[to] - sums[from]) as f64 * 1000.0 / (times[to] - times[from]) as f64)
        };
        (0..times.len()).map(rate).collect()
    }
}

impl GroupHistory {
    fn add(&mut self, sample: &GroupSample, counts: &Counts, time: i64, horizon: i64) {
        let is_empty = self.members == Some(0) && sample.members == Some(0);
        self.members = sample.members;
        let Some(positions) = &sample.positions else {
            self.topics
                .values_mut()
                .for_each(|topic| (topic.current_lag, topic.lag_ms) = (None, None));
            return;
        };

        let mut earlier = std::mem::take(&mut self.topics);
        for name in positions.keys().map(|at| &at.topic) {
            if self.topics.contains_key(name) {
                continue;
            }
            let mut topic = earlier.remove(name).unwrap_or_default();
            let mut read = 0_i64;
            let mut has_gone_back = false;
            let mut lag = Some(0_i64);
            let mut lag_ms = Some(0);

            for (at, position) in of_topic(positions, name) {
                if position.is_committed {
                    let passed = topic.offsets.advance(at.partition, position.offset);
                    has_gone_back |= passed.end < passed.start;
                    read = read.saturating_add(counts.of(at, passed).records);
                }
                lag = lag
                    .zip(position.lag)
                    .map(|(sum, lag)| inspect::groups::add_lags(sum, lag));
                lag_ms = lag_ms
                    .zip(position.lag_ms)
                    .map(|(most, lag_ms)| lag_ms.max(most));
            }

            // Consumers that assign partitions themselves are no members either. They differ from a
            // reset in that they commit again and again.
            let is_steady = topic
                .advanced_at
                .is_some_and(|at| time - at <= RATE_WINDOW_MS);
            if read > 0 {
                topic.advanced_at = Some(time);
            }
            if has_gone_back || (is_empty && !is_steady && read > 0) {
                topic.reset_at = time;
                read = 0;
            }

            topic.read.increase(time, read, horizon);
            if let Some(lag) = lag {
                topic.lag.set(time, lag.max(0), horizon);
            }

            (topic.current_lag, topic.lag_ms) = (lag, lag_ms);
            self.topics.insert(Arc::clone(name), topic);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Adds a sample for each second and its log end offsets. A group has committed offset 0 in the
    /// first partition.
    fn history(samples: &[(i64, &[Option<i64>])]) -> History {
        let mut history = History::default();
        for (second, ends) in samples {
            let at = |partition| TopicPartition::new("t", partition);
            let position = Position {
                offset: 0,
                is_committed: true,
                lag: ends[0],
                lag_ms: None,
            };
            let group = GroupSample {
                members: None,
                positions: Some([(at(0), position)].into()),
            };
            history.add(Sample {
                time: second * 1000,
                topics: vec!["t".into()],
                ends: (0..)
                    .zip(*ends)
                    .filter_map(|(partition, end)| Some((at(partition), (*end)?)))
                    .collect(),
                groups: [("g".to_owned(), group)].into(),
                ..Sample::default()
            });
        }
        history
    }

    fn rate(samples: &[(i64, &[Option<i64>])]) -> Option<f64> {
        let history = history(samples);
        history.rate(&history.topics["t"].written)
    }

    #[test]
    fn a_rate_counts_only_records_that_were_written() {
        assert_eq!(rate(&[(0, &[Some(1000)])]), None);
        assert_eq!(rate(&[(0, &[Some(1000)]), (5, &[Some(1050)])]), Some(10.0));
        assert_eq!(
            rate(&[(0, &[Some(1000)]), (5, &[None]), (10, &[Some(1050)])]),
            Some(5.0),
            "no leader"
        );
        assert_eq!(
            rate(&[(0, &[Some(1000)]), (5, &[Some(0)])]),
            Some(0.0),
            "created again"
        );
        assert_eq!(
            rate(&[(0, &[Some(1), None]), (5, &[Some(1), Some(900)])]),
            Some(0.0),
            "seen late"
        );
        assert_eq!(
            rate(&[(0, &[Some(0)]), (5, &[Some(50)]), (20, &[Some(50)])]),
            Some(0.0),
            "idle again"
        );
    }

    #[test]
    fn a_lag_is_unknown_while_a_partition_has_no_leader() {
        let history = history(&[(0, &[Some(7)]), (5, &[None])]);
        assert_eq!(history.groups["g"].topics["t"].current_lag, None);
    }

    #[test]
    fn a_reset_is_no_reading() {
        // Returns the rate and the trend of a group without members, sampled every 5 seconds.
        let pace = |offsets: [i64; 4]| {
            let mut history = History::default();
            for (index, offset) in (0..).zip(offsets) {
                let position = Position {
                    offset,
                    is_committed: true,
                    lag: Some(900 - offset),
                    lag_ms: None,
                };
                let group = GroupSample {
                    members: Some(0),
                    positions: Some([(TopicPartition::new("t", 0), position)].into()),
                };
                history.add(Sample {
                    time: index * 5000,
                    groups: [("g".to_owned(), group)].into(),
                    ..Sample::default()
                });
            }
            let progress = &history.groups["g"].topics["t"];
            (history.rate(&progress.read), history.trend(progress))
        };

        assert_eq!(pace([0, 0, 600, 600]), (Some(0.0), Some(0.0)));
        assert_eq!(pace([600, 600, 0, 0]), (Some(0.0), Some(0.0)));
        assert_eq!(pace([0, 150, 300, 450]), (Some(20.0), Some(-30.0)));
    }

    #[test]
    fn a_chart_has_the_last_hour() {
        let history = history(&[
            (0, &[Some(0)]),
            (20, &[Some(40)]),
            (3610, &[Some(40)]),
            (3620, &[Some(90)]),
        ]);
        let times = history.chart_times();
        assert_eq!(times, [20_000, 3_610_000, 3_620_000]);
        let lag = &history.groups["g"].topics["t"].lag;
        assert_eq!(
            History::sums(&times, &mut [lag, lag].into_iter()),
            [80, 80, 180]
        );
        let rates = History::rates(&times, &mut [&history.topics["t"].written].into_iter());
        assert_eq!(rates, [None, Some(0.0), Some(50.0 / 3600.0)]);
    }
}
