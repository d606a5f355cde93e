//! Turns the offsets of a sample into numbers of records, so that markers and the gaps of
//! compaction do not count.
use super::store::Sample;
use base::CollectOrdered;
use client::{Cluster, TopicPartition};
use inspect::counts::Counter;
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, HashMap},
    ops::Range,
    sync::Arc,
    time::Duration,
};

/// The time for each of the two counters in one sample.
const TIMEOUT: Duration = Duration::from_millis(400);

const MAX_PAGES: usize = 32;

/// The counters of the pages of single topics and groups, so that a page that refreshes reads only
/// new records.
#[derive(Default)]
pub(crate) struct PageCounters(Mutex<HashMap<String, Arc<tokio::sync::Mutex<Counter>>>>);

impl PageCounters {
    pub(crate) fn of(&self, page: String) -> Arc<tokio::sync::Mutex<Counter>> {
        let mut pages = self.0.lock();
        if pages.len() >= MAX_PAGES && !pages.contains_key(&page) {
            pages.clear();
        }
        Arc::clone(pages.entry(page).or_default())
    }
}

#[derive(Default)]
pub(super) struct Counters {
    /// Without it, each offset counts as a record.
    pub(super) reads: bool,
    /// Whole logs have their own limits, so that they do not hold up rates and lags.
    logs: Counter,
    recent: Counter,
    /// The offsets of the previous sample: the log ends, and those of each group.
    previous: BTreeMap<(Option<String>, TopicPartition), i64>,
}

impl Counters {
    pub(super) async fn fill(&mut self, cluster: &Cluster, sample: &mut Sample) {
        if self.reads {
            self.count(cluster, sample).await;
        }
        for (at, position) in sample
            .groups
            .values_mut()
            .flat_map(|group| &mut group.positions)
            .flatten()
        {
            let counted = sample.ends.get(at).map(|end| match end - position.offset {
                lag @ ..0 => lag,
                _ => sample.counts.of(at, position.offset..*end).records,
            });
            position.lag = position.lag.or(counted);
        }
    }

    async fn count(&mut self, cluster: &Cluster, sample: &mut Sample) {
        let logs = sample
            .ends
            .iter()
            .filter_map(|(at, end)| Some((at.clone(), *sample.starts.get(at)?..*end)));
        let (logs, recent): (Vec<_>, _) = (logs.collect(), self.recent_ranges(sample));
        let mut counts = self.recent.count(cluster, &recent, TIMEOUT).await;
        counts.extend(self.logs.count(cluster, &logs, TIMEOUT).await);
        let keys = recent
            .into_iter()
            .chain(logs)
            .map(|(at, range)| (at, range.start, range.end));
        sample.counts.0 = keys.zip(counts).collect_map();
    }

    /// Returns what was written and what was read since the previous sample, and what groups have
    /// not read.
    fn recent_ranges(&mut self, sample: &Sample) -> Vec<(TopicPartition, Range<i64>)> {
        let earlier = std::mem::take(&mut self.previous);
        let mut ranges = Vec::new();
        self.previous.extend(
            sample
                .ends
                .iter()
                .map(|(at, end)| ((None, at.clone()), *end)),
        );

        for (id, group) in &sample.groups {
            for (at, position) in group.positions.iter().flatten() {
                let Some(end) = sample.ends.get(at) else {
                    continue;
                };
                self.previous
                    .insert((Some(id.clone()), at.clone()), position.offset);
                ranges.extend(
                    position
                        .lag
                        .is_none()
                        .then(|| (at.clone(), position.offset..*end)),
                );
            }
        }

        ranges.extend(
            self.previous
                .iter()
                .filter_map(|(key, now)| Some((key.1.clone(), *earlier.get(key)?..*now))),
        );
        ranges.retain(|(_, range)| !range.is_empty());
        ranges
    }
}
