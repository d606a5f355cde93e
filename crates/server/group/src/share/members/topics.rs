//! Which partitions of a group have state in the share coordinator.
//!
//! The intent is written here before the share coordinator is asked, and the result afterwards. So
//! whatever state exists is listed in the group, and is deleted with it.

use super::{ShareGroup, records};
use crate::{
    Cluster, Effect, Error, Failure,
    epochs::Partitions,
    share::{
        BeginAlter, BeginDeletion, InitializeState, Initialized, PartitionId, TopicPartitions,
    },
    turn::Turn,
};
use base::{CollectOrdered, Offset, TopicId};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Instant,
};
use wire::Text;

/// The name and some partitions of each topic. No set is empty.
pub(super) type NamedPartitions = BTreeMap<TopicId, (Text, BTreeSet<i32>)>;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateTopics {
    pub(super) initializing: NamedPartitions,
    pub(super) initialized: NamedPartitions,
    pub(super) deleting: BTreeMap<TopicId, Text>,
}

impl StateTopics {
    pub(super) fn initialized(&self, topic_id: TopicId) -> Option<&BTreeSet<i32>> {
        self.initialized.get(&topic_id).map(|(_, indexes)| indexes)
    }

    pub(super) fn has_deletions(&self) -> bool {
        !self.deleting.is_empty()
    }

    fn begin_initializing(&mut self, (topic_id, index): PartitionId, cluster: &Cluster) {
        let Some(topic) = cluster.topic(topic_id) else {
            return;
        };
        self.deleting.remove(&topic_id);
        if !contains(&self.initialized, (topic_id, index)) {
            insert(&mut self.initializing, &topic.name, (topic_id, index));
        }
    }

    fn forget(&mut self, topic_id: TopicId) -> Option<Text> {
        let initializing = self.initializing.remove(&topic_id).map(|(name, _)| name);
        let initialized = self.initialized.remove(&topic_id).map(|(name, _)| name);
        self.deleting
            .remove(&topic_id)
            .or(initialized)
            .or(initializing)
    }
}

fn contains(partitions: &NamedPartitions, (topic_id, index): PartitionId) -> bool {
    partitions
        .get(&topic_id)
        .is_some_and(|(_, indexes)| indexes.contains(&index))
}

fn insert(partitions: &mut NamedPartitions, name: &Text, (topic_id, index): PartitionId) {
    partitions
        .entry(topic_id)
        .or_insert_with(|| (name.clone(), BTreeSet::new()))
        .1
        .insert(index);
}

impl ShareGroup {
    pub(crate) fn list_initialized(&self, cluster: &Cluster) -> Vec<TopicPartitions> {
        let initialized = self
            .topics
            .initialized
            .iter()
            .map(|(id, (_, indexes))| (*id, indexes.clone()));
        super::named(&initialized.collect_map(), cluster)
    }

    /// Returns the partitions of these topics that have no state.
    pub(super) fn missing_state(
        &self,
        subscribed: &BTreeSet<&Text>,
        cluster: &Cluster,
    ) -> Partitions {
        let topics = subscribed
            .iter()
            .filter_map(|name| cluster.topic_named(name));
        let missing = topics.map(|topic| {
            let is_missing = |index: &i32| !contains(&self.topics.initialized, (topic.id, *index));
            (
                topic.id,
                (0..topic.partition_count).filter(is_missing).collect_set(),
            )
        });
        missing
            .filter(|(_, indexes)| !indexes.is_empty())
            .collect_map()
    }

    /// Has state initialized for those of the partitions that nobody is working on.
    pub(super) fn initialize(
        &mut self,
        turn: &mut Turn<'_>,
        state_epoch: i32,
        mut missing: Partitions,
    ) {
        let is_under_way =
            |until: Option<Instant>| until.is_some_and(|until| turn.now.instant < until);
        missing.retain(|topic_id, indexes| {
            if is_under_way(self.initializing_until) {
                indexes.retain(|index| !contains(&self.topics.initializing, (*topic_id, *index)));
            }
            // A late deletion would remove the new state.
            let is_deleting =
                is_under_way(self.deleting_until) && self.topics.deleting.contains_key(topic_id);
            !indexes.is_empty() && !is_deleting
        });

        if missing.is_empty() {
            return;
        }
        let cluster = turn.cluster;
        self.change_topics(turn, |topics| {
            for (topic_id, indexes) in &missing {
                indexes
                    .iter()
                    .for_each(|index| topics.begin_initializing((*topic_id, *index), cluster));
            }
        });

        // The group reads a partition that is added to one of its topics from the beginning, or it
        // would miss records.
        let with_start = |topic: TopicPartitions| {
            let is_known = self.topics.initialized.contains_key(&topic.topic_id);
            (topic, if is_known { Offset::ZERO } else { Offset::NONE })
        };
        let topics = super::named(&missing, cluster)
            .into_iter()
            .map(with_start)
            .collect();
        let effect = InitializeState {
            group_id: self.id.clone(),
            state_epoch,
            topics,
        };
        turn.out.effects.push(Effect::InitializeShareState(effect));
        self.initializing_until = Some(self.retry_time(turn));
    }

    pub(crate) fn initialized(&mut self, turn: &mut Turn<'_>, report: &Initialized) {
        if report.has_failures {
            self.initializing_until = None;
        }
        self.change_topics(turn, |topics| {
            for &(topic_id, index) in &report.partitions {
                // It is not there if the topic's state was deleted meanwhile.
                if let Some((name, indexes)) = topics.initializing.get_mut(&topic_id)
                    && indexes.remove(&index)
                {
                    insert(&mut topics.initialized, name, (topic_id, index));
                }
            }
            topics
                .initializing
                .retain(|_, (_, indexes)| !indexes.is_empty());
        });
    }

    /// Returns a state epoch above that of all existing state, which fences the leaders that have
    /// it in memory.
    pub(crate) fn begin_alter(
        &mut self,
        turn: &mut Turn<'_>,
        request: &BeginAlter,
    ) -> Result<i32, Failure> {
        self.check_empty()?;
        if self
            .deleting_until
            .is_some_and(|until| turn.now.instant < until)
        {
            return Err(Failure::DeletingShareState(self.id.clone()));
        }

        let epoch = self.epoch.saturating_add(1);
        let cluster = turn.cluster;
        turn.out.records.push(records::epoch(&self.id, epoch, 0));
        turn.out
            .records
            .push(records::target_epoch(&self.id, epoch, 0));
        self.change_topics(turn, |topics| {
            request
                .partitions
                .iter()
                .for_each(|id| topics.begin_initializing(*id, cluster));
        });
        self.initializing_until = Some(self.retry_time(turn));
        Ok(epoch)
    }

    pub(crate) fn begin_deletion(
        &mut self,
        turn: &mut Turn<'_>,
        request: &BeginDeletion,
    ) -> Result<Vec<TopicPartitions>, Failure> {
        self.check_empty()?;
        let StateTopics {
            initializing,
            initialized,
            deleting,
        } = &self.topics;
        let mut wanted: BTreeSet<_> = initializing
            .keys()
            .chain(initialized.keys())
            .chain(deleting.keys())
            .collect_set();
        wanted.retain(|id| {
            request
                .topics
                .as_ref()
                .is_none_or(|topics| topics.contains(*id))
        });

        let cluster = turn.cluster;
        let mut found = Vec::new();
        self.change_topics(turn, |topics| {
            for &topic_id in wanted {
                let Some(name) = topics.forget(topic_id) else {
                    continue;
                };
                topics.deleting.insert(topic_id, name.clone());
                // The share coordinator removes the state of a deleted topic by itself.
                let count = cluster
                    .topic(topic_id)
                    .map_or(0, |topic| topic.partition_count);
                found.push(TopicPartitions {
                    topic_id,
                    name,
                    partitions: (0..count).collect(),
                });
            }
        });
        self.deleting_until = Some(self.retry_time(turn));
        Ok(found)
    }

    pub(crate) fn finish_deletion(&mut self, turn: &mut Turn<'_>, deleted: &BTreeSet<TopicId>) {
        self.deleting_until = None;
        self.change_topics(turn, |topics| {
            topics.deleting.retain(|id, _| !deleted.contains(id));
        });
    }

    pub(crate) fn forget_topics(&self, turn: &mut Turn<'_>, deleted: &BTreeSet<TopicId>) {
        self.change_topics(turn, |topics| {
            deleted.iter().for_each(|id| drop(topics.forget(*id)));
        });
    }

    /// Returns when work in the share coordinator that has not been reported counts as lost.
    pub(super) fn retry_time(&self, turn: &Turn<'_>) -> Instant {
        turn.now.instant
            + turn
                .cluster
                .config()
                .group_share_initialize_retry_interval_ms
    }

    fn check_empty(&self) -> Result<(), Error> {
        if self.members.is_empty() {
            Ok(())
        } else {
            Err(Error::GroupNotEmpty(self.id.clone()))
        }
    }

    fn change_topics(&self, turn: &mut Turn<'_>, change: impl FnOnce(&mut StateTopics)) {
        let mut topics = self.topics.clone();
        change(&mut topics);
        if topics != self.topics {
            turn.out.records.push(records::topics(&self.id, &topics));
        }
    }
}
