//! Elections that the controller holds by itself.
//!
//! A partition goes back to its first replica when that one is in sync again, so that a broker that
//! was away gets its share of the work back (`auto.leader.rebalance.enable`). A partition without a
//! leader gets one that may lack records, if its topic allows that. Both are looked at in
//! intervals. In between, a partition changes its leader only when its leader is lost.
//!
//! Not here: clocks.
use super::{Decision, ElectionType, partitions::elect_leader};
use crate::MetadataImage;
use std::time::{Duration, Instant};

/// What the file of the controller's node says about elections. It counts where neither the topic
/// nor the cluster has a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionDefaults {
    /// `unclean.leader.election.enable`
    pub unclean_leader_election: bool,
    /// `min.insync.replicas`
    pub min_in_sync_replicas: usize,
}

impl Default for ElectionDefaults {
    fn default() -> Self {
        Self {
            unclean_leader_election: false,
            min_in_sync_replicas: 1,
        }
    }
}

impl MetadataImage {
    /// The same cluster, for decisions by a node with these defaults.
    #[must_use]
    pub fn with_election_defaults(mut self, defaults: ElectionDefaults) -> Self {
        self.election_defaults.0 = defaults;
        self
    }
}

/// Gives every partition its first replica as leader where that one is in sync, or a leader to
/// every partition that has none and may get one that lacks records. The reply is the number of
/// elections.
pub fn hold_elections(image: &MetadataImage, election: ElectionType) -> Decision<usize> {
    let mut records = Vec::new();
    for topic in image.topics() {
        if election == ElectionType::Unclean && !image.unclean_leader_election(&topic.name) {
            continue;
        }
        let elected = |index: &i32| elect_leader(image, election, &topic.name, *index).ok();
        records.extend(topic.partitions.keys().filter_map(elected));
    }
    Decision {
        reply: records.len(),
        records,
    }
}

/// How often the controller holds elections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ElectionIntervals {
    /// `leader.imbalance.check.interval.seconds`; `None` if `auto.leader.rebalance.enable` is off.
    pub preferred: Option<Duration>,
    /// `unclean.leader.election.interval.ms`
    pub unclean: Duration,
}

impl Default for ElectionIntervals {
    /// Kafka's.
    fn default() -> Self {
        let interval = Duration::from_secs(300);
        Self {
            preferred: Some(interval),
            unclean: interval,
        }
    }
}

/// Longer than any controller leads. An interval of "never" has no end that a clock could show.
const FAR: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// Decides when the next elections are due.
#[derive(Clone, Debug)]
pub struct ElectionTimer {
    intervals: Vec<(ElectionType, Duration)>,
    /// When each is due. Empty while another controller leads.
    due: Vec<(ElectionType, Instant)>,
}

impl ElectionTimer {
    /// Returns a timer with these intervals.
    pub fn new(intervals: ElectionIntervals) -> Self {
        let preferred = intervals
            .preferred
            .map(|interval| (ElectionType::Preferred, interval));
        let unclean = (ElectionType::Unclean, intervals.unclean);
        let intervals = preferred.into_iter().chain([unclean]);
        let intervals = intervals
            .map(|(election, interval)| (election, interval.min(FAR)))
            .collect();
        Self {
            intervals,
            due: Vec::new(),
        }
    }

    /// This controller leads from now on.
    pub fn start(&mut self, now: Instant) {
        self.due = self
            .intervals
            .iter()
            .map(|(election, interval)| (*election, now + *interval))
            .collect();
    }

    /// Another controller leads.
    pub fn stop(&mut self) {
        self.due.clear();
    }

    /// Returns when the next periodic election is due.
    pub fn wake_at(&self) -> Option<Instant> {
        self.due.iter().map(|(_, at)| *at).min()
    }

    /// Returns the elections that are due, which are then due again one interval from now.
    #[must_use = "these elections are to be held"]
    pub fn take_due(&mut self, now: Instant) -> Vec<ElectionType> {
        let mut elections = Vec::new();
        for ((election, at), (_, interval)) in self.due.iter_mut().zip(&self.intervals) {
            if *at <= now {
                elections.push(*election);
                *at = now + *interval;
            }
        }
        elections
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elections_are_due_in_intervals_while_the_controller_leads() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let preferred = Duration::from_millis(100);
        let unclean = Duration::from_millis(150);
        let mut timer = ElectionTimer::new(ElectionIntervals {
            preferred: Some(preferred),
            unclean,
        });
        assert_eq!(
            (timer.wake_at(), timer.take_due(at(1000))),
            (None, vec![]),
            "it does not lead"
        );
        timer.start(start);
        assert_eq!(
            (timer.wake_at(), timer.take_due(at(99))),
            (Some(at(100)), vec![])
        );
        assert_eq!(timer.take_due(at(100)), [ElectionType::Preferred]);
        assert_eq!(timer.wake_at(), Some(at(150)));
        assert_eq!(
            timer.take_due(at(500)),
            [ElectionType::Preferred, ElectionType::Unclean]
        );
        assert_eq!(timer.wake_at(), Some(at(600)));
        timer.stop();
        assert_eq!(timer.wake_at(), None);

        let mut timer = ElectionTimer::new(ElectionIntervals {
            preferred: None,
            unclean,
        });
        timer.start(start);
        assert_eq!(timer.take_due(at(1000)), [ElectionType::Unclean]);

        let mut timer = ElectionTimer::new(ElectionIntervals {
            preferred: None,
            unclean: Duration::MAX,
        });
        timer.start(start);
        assert_eq!(timer.take_due(at(1000)), []);
    }
}
