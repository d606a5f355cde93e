//! Logs the replicas that leave or join the in-sync replicas of partitions that are led here.
//!
//! A broker that fails leaves thousands at once. So only the first changes of a period get a line
//! each. The others are counted, and get one line for each replica when the period ends.
use super::partition::Partition;
use ::metadata::PartitionUpdate;
use base::NodeId;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

const PERIOD: Duration = Duration::from_secs(10);
/// Changes of a period that get a line each.
const MAX_LINES: usize = 20;

#[derive(Debug, Default)]
pub(crate) struct IsrLog {
    period_end: Option<Instant>,
    lines: usize,
    unlogged: BTreeMap<(NodeId, Direction), Summary>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Direction {
    Left,
    Joined,
}

#[derive(Debug)]
struct Summary {
    partitions: usize,
    example: String,
    max_lag: Option<i64>,
}

impl IsrLog {
    /// Logs a change of a partition that is led here. `led` knows the followers, if this broker led
    /// before the change.
    pub(crate) fn note(&mut self, update: &PartitionUpdate, led: Option<&Partition>, now: Instant) {
        let Some(before) = &update.before else { return };
        let after = &update.partition;
        let left = before
            .isr
            .iter()
            .filter(|id| !after.isr.contains(id))
            .map(|id| (*id, Direction::Left));
        let joined = after
            .isr
            .iter()
            .filter(|id| !before.isr.contains(id))
            .map(|id| (*id, Direction::Joined));

        for (id, direction) in left.chain(joined) {
            let known = led
                .and_then(|led| led.inspect(|leader| (leader.lag_of(id), leader.caught_up_at(id))));
            let (lag, caught_up_at) = known.unwrap_or_default();
            let name = || format!("{}-{}", update.topic.name, update.index);
            if !self.takes_line(now) {
                let summary = self.unlogged.entry((id, direction));
                let summary = summary.or_insert_with(|| Summary {
                    partitions: 0,
                    example: name(),
                    max_lag: None,
                });
                summary.partitions += 1;
                summary.max_lag = summary.max_lag.max(lag);
                continue;
            }

            let partition = name();
            let replica = id.0;
            let isr = after
                .isr
                .iter()
                .map(NodeId::to_string)
                .collect::<Vec<_>>()
                .join(",");
            let behind_ms = caught_up_at.map(|at| now.saturating_duration_since(at).as_millis());

            match direction {
                Direction::Joined => {
                    tracing::info!(%partition, replica, %isr, "a replica has joined the in-sync replicas");
                }
                Direction::Left if !after.replicas.contains(&id) => {
                    tracing::info!(%partition, replica, %isr, "a replica has moved away, and has left the in-sync replicas");
                }
                Direction::Left => {
                    tracing::warn!(%partition, replica, lag, behind_ms, %isr, "a replica has left the in-sync replicas");
                }
            }
        }
    }

    /// When [`IsrLog::summarize`] has something to log.
    pub(crate) fn next_summary(&self) -> Option<Instant> {
        self.period_end.filter(|_| !self.unlogged.is_empty())
    }

    /// Logs what was only counted, if its period is over.
    pub(crate) fn summarize(&mut self, now: Instant) {
        if self.period_end.take_if(|end| *end <= now).is_none() {
            return;
        }
        self.lines = 0;
        for ((NodeId(replica), direction), summary) in std::mem::take(&mut self.unlogged) {
            let Summary {
                partitions,
                example,
                max_lag,
            } = summary;
            match direction {
                Direction::Left => {
                    tracing::warn!(replica, partitions, %example, max_lag, "a replica has left the in-sync replicas of more partitions");
                }
                Direction::Joined => {
                    tracing::info!(replica, partitions, %example, "a replica has joined the in-sync replicas of more partitions");
                }
            }
        }
    }

    fn takes_line(&mut self, now: Instant) -> bool {
        self.summarize(now);
        self.period_end.get_or_insert(now + PERIOD);
        self.lines += 1;
        self.lines <= MAX_LINES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_period_has_a_bounded_number_of_lines() {
        let mut log = IsrLog::default();
        let start = Instant::now();
        let mut lines = |at| (0..1000).filter(|_| log.takes_line(start + at)).count();
        assert_eq!(
            [Duration::ZERO, PERIOD / 2, PERIOD].map(&mut lines),
            [MAX_LINES, 0, MAX_LINES]
        );
    }
}
