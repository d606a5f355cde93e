//! Pure: translates offsets of the source to offsets of the target.
//!
//! Markers, compaction and repeats after a crash shift the offsets. Between two shifts lies a
//! [`Run`], in which the translation is exact. Elsewhere it is the offset behind the run before: a
//! group then reads some records again, and misses none.

use std::ops::RangeInclusive;

/// Runs that are kept for a partition. Older ones are thinned out.
const MAX_RUNS: usize = 256;

/// Records with consecutive offsets in both clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    /// The first and the last offset in the source.
    pub first: i64,
    pub last: i64,
    /// The offset of the last record in the target.
    pub downstream_last: i64,
}

/// Decides which runs of a partition are written as offset syncs.
#[derive(Default)]
pub(super) struct RunTracker {
    run: Option<Run>,
    /// Records since the last sync.
    unsynced: i64,
}

impl RunTracker {
    /// Notes where a record has landed. Returns the run that it ends, if that is worth a sync.
    pub(super) fn record(&mut self, upstream: i64, downstream: i64, max_lag: i64) -> Option<Run> {
        let continued = self
            .run
            .filter(|run| (run.last + 1, run.downstream_last + 1) == (upstream, downstream));
        let ended = if continued.is_none() {
            self.take(max_lag)
        } else {
            None
        };
        let first = continued.map_or(upstream, |run| run.first);
        self.run = Some(Run {
            first,
            last: upstream,
            downstream_last: downstream,
        });
        self.unsynced += 1;
        ended
    }

    /// Returns the present run if at least `min_records` have come since the last sync.
    pub(super) fn take(&mut self, min_records: i64) -> Option<Run> {
        let run = self.run.filter(|_| self.unsynced >= min_records.max(1))?;
        self.unsynced = 0;
        Some(run)
    }
}

/// The known runs of a partition, in the order of their offsets.
#[derive(Default)]
pub(super) struct Runs(Vec<Run>);

impl Runs {
    /// Adds the newest run. It replaces what is known from its first offset on, because those
    /// records were copied again.
    pub(super) fn add(&mut self, run: Run) {
        // The topic in the target was created again if its offsets go back.
        let downstream_first = run.downstream_last - (run.last - run.first);
        while self.0.pop_if(|old| old.first >= run.first).is_some() {}
        if self
            .0
            .last()
            .is_some_and(|old| old.downstream_last >= downstream_first)
        {
            self.0.clear();
        }

        if let Some(old) = self.0.last_mut() {
            let overlap = (old.last + 1 - run.first).max(0);
            (old.last, old.downstream_last) = (old.last - overlap, old.downstream_last - overlap);
        }

        self.0.push(run);
        if self.0.len() > MAX_RUNS {
            let mut indexes = 0_usize..;
            self.0.retain(|_| {
                indexes
                    .next()
                    .is_some_and(|index| index >= MAX_RUNS / 2 || index % 2 == 0)
            });
        }
    }

    /// Returns the offset in the target for the next record to read. `None` if it lies before all
    /// runs.
    pub(super) fn translate(&self, upstream: i64) -> Option<i64> {
        let run = self.0[..self.0.partition_point(|run| run.first <= upstream)].last()?;
        Some(run.downstream_last + 1 - (run.last + 1 - upstream).max(0))
    }

    /// Returns the offsets in the target that can stand for one of the source. Between two runs,
    /// there are several.
    pub(super) fn right_offsets(&self, upstream: i64) -> RangeInclusive<i64> {
        let next = self
            .0
            .get(self.0.partition_point(|run| run.last < upstream));
        let highest = next.map_or(i64::MAX, |run| {
            run.downstream_last - (run.last - upstream.max(run.first))
        });
        self.translate(upstream).unwrap_or(0)..=highest
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::{RngExt, SeedableRng, rngs::StdRng};

    #[test]
    fn without_gaps_the_last_sync_translates_every_offset() {
        let mut tracker = RunTracker::default();
        let mut runs = Runs::default();
        (10..1000).for_each(|offset| assert_eq!(tracker.record(offset, offset - 7, 100), None));
        runs.add(tracker.take(0).unwrap());
        assert_eq!(
            [9, 10, 500, 1000, 2000].map(|it| runs.translate(it)),
            [None, Some(3), Some(493), Some(993), Some(993)]
        );
        assert_eq!(
            [9, 500, 1000].map(|it| runs.right_offsets(it)),
            [0..=3, 493..=493, 993..=i64::MAX]
        );
    }

    /// The target is a list of the upstream offsets that it holds, with `None` for a marker.
    #[test]
    fn a_translated_group_misses_no_record() {
        for seed in 0..20 {
            let mut random = StdRng::seed_from_u64(seed);
            let source: Vec<i64> = (0..3000).filter(|_| random.random_ratio(9, 10)).collect();
            let mut tracker = RunTracker::default();
            let mut runs = Runs::default();
            let mut target = Vec::new();
            let mut next = 0;

            while let Some(&upstream) = source.get(next) {
                match random.random_range(0..200) {
                    0 => {
                        (tracker, next) = (
                            RunTracker::default(),
                            next.saturating_sub(random.random_range(0..50)),
                        );
                    }
                    1..10 => target.push(None),
                    10..15 => tracker.take(0).into_iter().for_each(|run| runs.add(run)),
                    _ => {
                        let ended = tracker.record(upstream, target.len().try_into().unwrap(), 3);
                        ended.into_iter().for_each(|run| runs.add(run));
                        target.push(Some(upstream));
                        next += 1;
                    }
                }
            }

            tracker.take(0).into_iter().for_each(|run| runs.add(run));
            assert!(runs.0.len() <= MAX_RUNS);
            for committed in (0..3001).step_by(50) {
                let from = usize::try_from(runs.translate(committed).unwrap_or(0)).unwrap();
                let read: std::collections::BTreeSet<_> = target[from..].iter().flatten().collect();
                assert!(
                    source.iter().all(|it| *it < committed || read.contains(it)),
                    "seed {seed}, offset {committed}"
                );
                assert!(
                    committed < 3000 || read.is_empty(),
                    "seed {seed}: a group at the end reads {read:?}"
                );
            }
        }
    }
}
