//! Connects the topics and roles of this broker with tiered storage.
pub(crate) mod deleted_topics;

use super::{
    followed::FollowerPartition,
    partition::Partition,
    tiering::{Follower, Leader, RemoteLog, Role, Tiering, problems},
    topics::{Topic, TopicTable},
};
use base::{LeaderEpoch, Offset, TopicId};
use protocol::problems::BrokerProblem;
use std::sync::Arc;
use storage::{Error, Log};

impl Tiering {
    /// Tells a replica's task about the topic's settings, and starts it if it `is_needed`.
    pub(crate) fn serve(self: &Arc<Self>, topic: &Topic, index: i32, is_needed: bool) {
        let (slot, log, role) = match (topic.partitions.get(&index), topic.followed.get(&index)) {
            (Some(led), _) => (
                &led.tier,
                &led.log,
                Role::Leader(Arc::<Partition>::downgrade(led)),
            ),
            (_, Some(followed)) => (
                &followed.tier,
                &followed.log,
                Role::Follower(Arc::<FollowerPartition>::downgrade(followed)),
            ),
            (None, None) => return,
        };

        if let Some(remote) = slot.get() {
            remote.configure(&topic.config);
        } else if is_needed {
            slot.get_or_init(|| {
                RemoteLog::start(
                    self,
                    (&topic.config, &topic.tier_counters),
                    (topic.id, index),
                    log,
                    role,
                )
            });
        }
    }

    /// Returns the lines of the broker's report.
    pub(crate) fn problems(&self, topics: &TopicTable) -> Vec<BrokerProblem> {
        let mut remotes = Vec::new();
        for topic in topics.iter() {
            remotes.extend(topic.partitions.values().filter_map(|led| led.tier.get()));
            remotes.extend(
                topic
                    .followed
                    .values()
                    .filter_map(|followed| followed.tier.get()),
            );
        }
        problems::report(self, &remotes, &|id| topics.by_id(id).is_some())
    }
}

impl Leader for Partition {
    fn topic_id(&self) -> TopicId {
        self.topic_id
    }

    fn leader_epoch(&self) -> LeaderEpoch {
        Self::leader_epoch(self)
    }

    fn leads(&self) -> bool {
        Self::leads(self)
    }

    fn expects_successor(&self) -> bool {
        Self::expects_successor(self)
    }

    fn delete_records(&self, before: Offset) -> Result<(), Error> {
        Self::delete_records(self, before)
    }

    fn wake_readers(&self) {
        Self::wake_readers(self);
    }
}

impl Follower for FollowerPartition {
    fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    fn wake_readers(&self) {
        Self::wake_readers(self);
    }

    fn change_log(&self, change: &dyn Fn(&Log) -> Result<(), Error>) -> Result<(), Error> {
        Self::change_log(self, change)
    }
}
