//! Watches the followers of the partitions that are led here.
//!
//! A follower that is behind for too long leaves the in-sync replicas. But if all followers of a
//! partition are alive and none reaches this broker, one of them is to lead:
//! [`replication::Isolation`] decides that.
use super::{Key, LeaderTasks, hand_over};
use crate::partitions::{partition::Partition, topics::TopicTable};
use ::metadata::MetadataImage;
use base::NodeId;
use replication::{Contacts, Isolation, Leader, Reachability};
use std::{
    collections::BTreeSet,
    time::{Duration, Instant},
};

impl LeaderTasks {
    /// Runs until it is aborted. Also looks for damage of what is followed here.
    pub(super) async fn check_followers(self) {
        let config = &self.node.config;
        let lag_time_max = config.replication.replica_lag_time_max_ms;
        let lag_interval = (lag_time_max / 2).max(Duration::from_millis(1));

        // A healthy follower is silent for as long as its fetch waits here.
        let pause = config
            .replication
            .replica_fetch_wait_max_ms
            .max(config.replication.replica_fetch_backoff_ms);
        let mut isolation = Isolation::new(
            config.node.broker_session_timeout_ms.max(2 * pause),
            lag_time_max,
        );
        let mut checked = Instant::now();
        let mut lag_checked = Instant::now();
        let mut controller_epoch = self.node.image().epoch();

        loop {
            let next = (checked + isolation.check_interval()).min(lag_checked + lag_interval);
            tokio::time::sleep_until(next.into()).await;
            let topics = self.topics.load_full();
            let image = self.node.image();
            let now = Instant::now();
            let has_same_controller =
                std::mem::replace(&mut controller_epoch, image.epoch()) == image.epoch();
            isolation.observe(&Contacts {
                elapsed: now - std::mem::replace(&mut checked, now),
                expected: expected_followers(&topics, &image),
                heard: self.replication.take_followers(),
                has_steady_controller: has_same_controller && self.lease.has_session(now),
            });

            if now >= lag_checked + lag_interval {
                lag_checked = now;
                let reachable = led(&topics)
                    .filter(|(_, led)| judge(&isolation, led) == Reachability::Reachable);
                reachable.for_each(|(_, partition)| partition.check_followers(now));
                self.fetchers.repair();
            }

            if !isolation.is_quiet() {
                let cut_off =
                    led(&topics).filter(|(_, led)| judge(&isolation, led) == Reachability::CutOff);
                self.hand_over_cut_off(cut_off.collect()).await;
            }
        }
    }

    async fn hand_over_cut_off(&self, partitions: Vec<(Key, &Partition)>) {
        let Some((_, first)) = partitions.first() else {
            return;
        };
        tracing::warn!(
            partition = %first.log.partition(),
            partitions = partitions.len(),
            followers = ?first.inspect(|leader| followers(leader).map(|id| id.0).collect::<Vec<_>>()).unwrap_or_default(),
            listener = %self.node.config.inter_broker_listener,
            "the followers are alive and do not fetch, so one of them is to lead; check that \
             other brokers can connect to this one"
        );

        for partitions in partitions.chunks(hand_over::MAX_REPLICAS) {
            self.assign_directories(
                partitions
                    .iter()
                    .map(|(key, _)| hand_over::lost(*key))
                    .collect(),
            )
            .await;
        }
    }
}

/// The partitions that are led here and have other replicas.
fn led(topics: &TopicTable) -> impl Iterator<Item = (Key, &Partition)> {
    let all = topics.iter().flat_map(|topic| {
        topic
            .partitions
            .values()
            .map(|led| ((topic.id, led.index), &**led))
    });
    all.filter(|(_, partition)| partition.has_followers())
}

/// The other in-sync replicas.
fn followers(leader: &Leader) -> impl Iterator<Item = NodeId> {
    leader
        .partition()
        .isr
        .iter()
        .copied()
        .filter(|id| *id != leader.me())
}

fn expected_followers(topics: &TopicTable, image: &MetadataImage) -> BTreeSet<NodeId> {
    let mut expected = BTreeSet::new();
    for (_, partition) in led(topics) {
        partition.inspect(|leader| expected.extend(followers(leader)));
    }
    expected.retain(|id| image.is_active(*id));
    expected
}

fn judge(isolation: &Isolation, partition: &Partition) -> Reachability {
    if isolation.is_quiet() {
        return Reachability::Reachable;
    }
    let judge = |leader: &Leader| {
        isolation.judge(
            &followers(leader).collect::<Vec<_>>(),
            leader.can_commit_alone(),
        )
    };
    partition.inspect(judge).unwrap_or(Reachability::Reachable)
}
