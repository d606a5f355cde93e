//! Decides when the controller moves replicas by itself.
use crate::{Cluster, Goal, Plan, plan};
use base::{CollectOrdered, NodeId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

/// Watches for brokers that stay away, and for brokers that have far fewer replicas than the
/// others.
#[derive(Debug, Default)]
pub struct Trigger {
    away_since: BTreeMap<NodeId, Instant>,
}

impl Trigger {
    /// Returns the brokers that have replicas and were away for `timeout`. A broker in maintenance
    /// is expected back.
    pub fn lost_brokers(
        &mut self,
        cluster: &Cluster,
        timeout: Option<Duration>,
        now: Instant,
    ) -> BTreeSet<NodeId> {
        let is_away = |id: &&NodeId| {
            cluster
                .brokers
                .get(id)
                .is_none_or(|broker| !broker.is_alive && !broker.in_maintenance)
        };
        let with_replicas = cluster
            .partitions
            .values()
            .flat_map(|partition| &partition.replicas);
        let away: BTreeSet<NodeId> = with_replicas.filter(is_away).copied().collect_set();
        self.away_since = away
            .into_iter()
            .map(|id| (id, self.away_since.get(&id).copied().unwrap_or(now)))
            .collect_map();

        let is_lost = |since: Instant| {
            timeout.is_some_and(|timeout| now.saturating_duration_since(since) >= timeout)
        };
        self.away_since
            .iter()
            .filter(|(_, since)| is_lost(**since))
            .map(|(id, _)| *id)
            .collect_set()
    }

    /// Whether [`Trigger::plan`] may find work. It needs no sizes, so the caller can leave them
    /// out.
    pub fn has_work(&self, cluster: &Cluster, lost: &BTreeSet<NodeId>) -> bool {
        !lost.is_empty() || !self.underloaded(cluster, lost).is_empty()
    }

    /// Returns the plan that replaces the lost brokers, or else one that fills the brokers with few
    /// replicas. It may be empty.
    pub fn plan(&self, cluster: &Cluster, lost: &BTreeSet<NodeId>) -> Plan {
        let mut replacement = Plan::default();
        if !lost.is_empty() {
            // A replica in a rack that has one already is better than no replica.
            let goal = Goal {
                allow_fewer_racks: true,
                spread_leaders: false,
                ..Goal::drain(lost.iter().copied())
            };
            replacement = plan(cluster, &goal);
        }

        let underloaded = self.underloaded(cluster, lost);
        if !replacement.moves.is_empty() || underloaded.is_empty() {
            return replacement;
        }

        // Racks or full disks can keep a broker underloaded for ever. That is no reason to move the
        // others' replicas.
        let balanced = plan(cluster, &Goal::balance());
        let before = cluster.loads();
        let after = balanced.loads_after(cluster);
        let is_filled = underloaded
            .iter()
            .any(|id| after[id].replicas > before[id].replicas);
        Plan {
            moves: if is_filled {
                balanced.moves
            } else {
                Vec::new()
            },
            ..replacement
        }
    }

    /// Returns the brokers with less than three quarters of the average number of replicas. There
    /// are none while a broker may still come back, or while an operator is at work.
    fn underloaded(&self, cluster: &Cluster, lost: &BTreeSet<NodeId>) -> Vec<NodeId> {
        let is_serviced = cluster
            .brokers
            .values()
            .any(|broker| broker.in_maintenance || (broker.is_alive && broker.is_draining));
        if is_serviced || self.away_since.len() > lost.len() || cluster.is_reassigning() {
            return Vec::new();
        }

        let mut loads = cluster.loads();
        loads.retain(|id, _| cluster.is_alive(*id));
        let total: usize = loads.values().map(|load| load.replicas).sum();
        let most = loads.values().map(|load| load.replicas).max().unwrap_or(0);
        let is_low =
            |replicas: usize| replicas * loads.len() * 4 < total * 3 && replicas + 2 <= most;
        loads
            .iter()
            .filter(|(_, load)| is_low(load.replicas))
            .map(|(id, _)| *id)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    const TIMEOUT: Duration = Duration::from_secs(60);

    /// Returns the replica counts after the automatic plan at each of these seconds.
    fn counts_at(cluster: &Cluster, timeout: Option<Duration>, seconds: &[u64]) -> Vec<Vec<usize>> {
        let mut trigger = Trigger::default();
        let start = Instant::now();
        let at = |second: &u64| {
            let lost = trigger.lost_brokers(cluster, timeout, start + Duration::from_secs(*second));
            let plan = trigger.plan(cluster, &lost);
            assert!(plan.moves.is_empty() || trigger.has_work(cluster, &lost));
            plan.loads_after(cluster)
                .values()
                .map(|load| load.replicas)
                .collect()
        };
        seconds.iter().map(at).collect()
    }

    #[test]
    fn a_new_broker_is_filled_unless_an_operator_is_at_work() {
        let mut cluster = cluster(3, &[&[1, 2], &[2, 1], &[1, 2]]);
        assert_eq!(counts_at(&cluster, Some(TIMEOUT), &[0]), [[2, 2, 2]]);
        broker(&mut cluster, 3).is_draining = true;
        assert_eq!(counts_at(&cluster, Some(TIMEOUT), &[0]), [[3, 3, 0]]);
    }

    #[test]
    fn a_broker_is_replaced_only_after_the_timeout() {
        let mut cluster = cluster(3, &[&[1, 2], &[1, 2], &[1, 2]]);
        stop(&mut cluster, 2);
        assert_eq!(
            counts_at(&cluster, Some(TIMEOUT), &[0, 59, 60]),
            [[3, 3, 0], [3, 3, 0], [3, 0, 3]]
        );
        assert_eq!(
            counts_at(&cluster, None, &[0, 9999]),
            [[3, 3, 0], [3, 3, 0]]
        );
        broker(&mut cluster, 2).in_maintenance = true;
        assert_eq!(
            counts_at(&cluster, Some(TIMEOUT), &[0, 9999]),
            [[3, 3, 0], [3, 3, 0]]
        );
    }

    #[test]
    fn the_timeout_starts_again_when_a_broker_was_back() {
        let mut cluster = cluster(2, &[&[1, 2]]);
        let mut trigger = Trigger::default();
        let start = Instant::now();
        for (second, is_alive, lost) in [
            (0, false, 0),
            (50, true, 0),
            (70, false, 0),
            (129, false, 0),
            (130, false, 1),
        ] {
            broker(&mut cluster, 2).is_alive = is_alive;
            let now = start + Duration::from_secs(second);
            assert_eq!(
                trigger.lost_brokers(&cluster, Some(TIMEOUT), now).len(),
                lost,
                "at {second} s"
            );
        }
    }
}
