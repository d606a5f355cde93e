//! Pure: remembers how recent the events before each offset are, for a view of only recent events
//! and for a sink whose watermarks free its state.
//!
//! When retention has deleted some of them, an edit can then tell that no row needs those. The
//! newest time so far rises in steps, of which a worker keeps few: many near the present, and fewer
//! further back. So the answer can be too recent, which refuses an edit, but is never too old.
//!
//! ```text
//! offset            0    1    2    3    4    5
//! time of the event 10   30   20   70   80   75
//! steps             10   30        70   80
//! only three        10   30        80
//! ```
use incremental::ViewPlan;
use query::Value;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The steps are part of a worker's report, which brokers limit to 4096 bytes.
const MAX_STEPS: usize = 96;
const MAX_PARTITION_STEPS: usize = 32;

/// Times that differ by less than so many units are about equally recent.
const NEAR_UNITS: f64 = 60.0;
const SECOND_MICROS: i64 = 1_000_000;

/// The times of all events that a worker has read of one stream.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadTimes {
    /// The index of the stream among the sources.
    pub source: usize,
    /// The name of the column with the time.
    pub column: String,
    /// A step counts in this unit: seconds for a timestamp, and otherwise 1.
    unit: i64,
    /// For each partition: the first offset of each step, and the newest time up to its last one.
    steps: BTreeMap<i32, Vec<(i64, i64)>>,
}

impl ReadTimes {
    /// Returns at least the newest time before an offset that has been read, as [`Value::as_int`]
    /// gives it. That is `None` if this worker has seen no time there.
    pub fn newest_before(&self, partition: i32, offset: i64) -> Option<i64> {
        let steps = self.steps.get(&partition)?;
        let (_, newest) = steps.iter().rfind(|(first, _)| *first < offset)?;
        Some(newest.saturating_mul(self.unit))
    }

    fn note(&mut self, partition: i32, offset: i64, time: &Value, max_steps: usize) {
        if time.is_null() {
            return;
        }
        self.unit = match time {
            Value::Timestamp(_) => SECOND_MICROS,
            _ => 1,
        };
        let time = time
            .as_int()
            .saturating_add(self.unit - 1)
            .div_euclid(self.unit);

        let room = (max_steps / self.steps.len().max(1)).clamp(1, MAX_PARTITION_STEPS);
        let steps = self.steps.entry(partition).or_default();
        if steps.last().is_none_or(|(_, newest)| *newest < time) {
            steps.push((offset, time));
        }
        while steps.len() > room {
            merge_closest(steps);
        }
    }
}

/// Joins two neighbours, so that the steps stay evenly spread over the logarithm of their age.
fn merge_closest(steps: &mut Vec<(i64, i64)>) {
    let newest = steps[steps.len() - 1].1 as f64;
    let age = |index: usize| newest - steps[index].1 as f64 + NEAR_UNITS;
    let gap_after_merge = |index: usize| age(index.saturating_sub(1)) / age(index + 1);

    // Nothing says how far back the first step reaches, so it would seem small after any merge.
    let first = usize::from(steps.len() > 2);
    let indexes = first..steps.len() - 1;
    let closest =
        indexes.min_by(|one, other| gap_after_merge(*one).total_cmp(&gap_after_merge(*other)));
    if let Some(index) = closest {
        let (_, newest) = steps.remove(index + 1);
        steps[index].1 = newest;
    }
}

/// Notes the times of each stream whose old events the plan ignores or forgets.
#[derive(Default)]
pub(crate) struct TimeTracker {
    /// Each with the position of its time in a row.
    streams: Vec<(usize, ReadTimes)>,
}

impl TimeTracker {
    /// `is_unread` tells whether the worker has yet to read its first event of a source. Of any other
    /// source, it goes on only with `known` times, because those must cover all events.
    pub(crate) fn open(
        plan: &ViewPlan,
        known: &[ReadTimes],
        is_unread: impl Fn(usize) -> bool,
    ) -> Self {
        let mut streams = Vec::new();
        for (source, stream) in plan.sources().iter().enumerate() {
            let Some(position) = plan.noted_time_column(source) else {
                continue;
            };
            let column = &stream.table.columns[stream.columns[position]].name;

            let found = known
                .iter()
                .find(|it| it.source == source && it.column == *column);
            let times = found.cloned().or_else(|| {
                is_unread(source).then(|| ReadTimes {
                    source,
                    column: column.clone(),
                    unit: 1,
                    steps: BTreeMap::new(),
                })
            });
            streams.extend(times.map(|it| (position, it)));
        }
        Self { streams }
    }

    pub(crate) fn note(&mut self, source: usize, (partition, offset): (i32, i64), row: &[Value]) {
        let max_steps = MAX_STEPS / self.streams.len().max(1);
        if let Some((position, times)) = self.streams.iter_mut().find(|it| it.1.source == source) {
            times.note(partition, offset, &row[*position], max_steps);
        }
    }

    /// Returns what a report has. It gives up for good if a worker has too many partitions for that.
    pub(crate) fn report(&mut self) -> Vec<ReadTimes> {
        const MAX_BYTES: usize = 3000;

        let max_steps = MAX_STEPS / self.streams.len().max(1);
        for (_, times) in &mut self.streams {
            let room = (max_steps / times.steps.len().max(1)).max(1);
            for steps in times.steps.values_mut() {
                while steps.len() > room {
                    merge_closest(steps);
                }
            }
        }

        let mut reported = Vec::from_iter(self.streams.iter().map(|(_, it)| it.clone()));
        if !reported.is_empty()
            && serde_json::to_vec(&reported).map_or(true, |it| it.len() > MAX_BYTES)
        {
            self.streams.clear();
            reported.clear();
        }
        reported
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: i64 = 3600;

    /// Returns the steps for events with these times in seconds, one at each offset.
    fn read(seconds: impl Iterator<Item = i64>, max_steps: usize) -> ReadTimes {
        let mut times = ReadTimes {
            source: 0,
            column: "t".to_owned(),
            unit: 1,
            steps: BTreeMap::new(),
        };
        for (offset, time) in (0..).zip(seconds) {
            times.note(
                0,
                offset,
                &Value::Timestamp(time * SECOND_MICROS),
                max_steps,
            );
        }
        times
    }

    #[test]
    fn no_event_before_an_offset_is_newer_than_its_answer() {
        let seconds = Vec::from_iter((0..2000_i64).map(|it| it * 10 + it * it % 701));
        for max_steps in [1, 2, 5, MAX_STEPS] {
            let times = read(seconds.iter().copied(), max_steps);
            assert_eq!(times.newest_before(0, 0), None);
            for offset in 1..=seconds.len() {
                let newest = seconds[..offset].iter().max().unwrap() * SECOND_MICROS;
                assert!(times.newest_before(0, offset as i64).unwrap() >= newest);
            }
        }
    }

    #[test]
    fn events_that_are_a_week_old_count_as_at_least_three_days_old() {
        let minutes = 60 * 24 * 60;
        let times = read((0..minutes).map(|it| it * 60), MAX_STEPS);

        let newest = times.newest_before(0, minutes - 7 * 24 * 60).unwrap() / SECOND_MICROS;
        assert!(minutes * 60 - newest >= 72 * HOUR, "{newest}");
    }
}
