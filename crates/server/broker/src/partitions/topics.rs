//! The topics this broker knows and the partitions it serves, as the request path wants them: one
//! pointer to load, no lock.
//!
//! One writer, the metadata publisher, replaces the table; readers keep the one
//! they loaded. The table shares everything that did not change.
use crate::{
    context::metrics::TopicShards,
    partitions::{
        followed::FollowerPartition,
        partition::{Partition, compare_epochs},
    },
};
use arc_swap::{ArcSwap, Guard};
use base::{LeaderEpoch, TopicId};
use config::{RecordLimits, ReplicationPath, TopicConfig};
use imbl::{HashMap, OrdMap};
use protocol::ErrorCode;
use std::sync::Arc;
use storage::Log;
use wire::Text;

#[derive(Clone, Debug)]
pub(crate) struct Topic {
    pub name: Text,
    pub id: TopicId,
    /// Whether the broker itself owns what is written there.
    pub is_internal: bool,
    pub config: Arc<TopicConfig>,
    pub record_limits: RecordLimits,
    pub counters: Arc<TopicShards>,
    pub tier_counters: Arc<super::tiering::Counters>,
    /// The partitions led here, by index.
    pub partitions: OrdMap<i32, Arc<Partition>>,
    /// The partitions that have a replica here and are led by another broker.
    pub followed: OrdMap<i32, Arc<FollowerPartition>>,
    /// How many the topic has, led here or not.
    pub partition_count: usize,
}

impl Topic {
    /// Returns the origin, if this is a copy, which only its mirror may write.
    pub(crate) fn copy_of(&self) -> Option<&str> {
        let origin = self.record_limits.mainstem_copy_of.as_deref();
        origin.filter(|origin| !origin.is_empty() && !self.is_internal)
    }

    /// Returns the only transactional id that may write it, if it is reserved for one.
    pub(crate) fn writer(&self) -> Option<&str> {
        let writer = self.record_limits.mainstem_writer.as_deref();
        writer.filter(|writer| !writer.is_empty() && !self.is_internal)
    }

    /// Whether its logs have a remote tier, on a broker that has a store.
    pub(crate) fn is_tiered(&self) -> bool {
        self.config.remote_storage_enable && !self.is_internal
    }

    /// Whether its records should reach other racks through the bucket.
    pub(crate) fn is_relayed(&self) -> bool {
        self.record_limits.mainstem_replication == ReplicationPath::Bucket && !self.is_internal
    }

    /// Returns how many records producers have written to it on this broker.
    pub(crate) fn accepted_records(&self) -> u64 {
        self.counters
            .iter()
            .map(|shard| shard.0.messages_in.get())
            .sum()
    }

    /// Whether the bucket may have records of it.
    pub(crate) fn tier_is_needed(&self) -> bool {
        self.is_tiered() || self.config.remote_log_delete_on_disable
    }

    /// The logs of all partitions that have a role here.
    pub(crate) fn logs(&self) -> impl Iterator<Item = (i32, &Arc<Log>)> {
        let led = self
            .partitions
            .iter()
            .map(|(index, partition)| (*index, &partition.log));
        led.chain(
            self.followed
                .iter()
                .map(|(index, followed)| (*index, &followed.log)),
        )
    }

    /// The log of a partition that has a role here.
    pub(crate) fn log(&self, index: i32) -> Option<&Arc<Log>> {
        let followed = || self.followed.get(&index).map(|followed| &followed.log);
        self.partitions
            .get(&index)
            .map(|partition| &partition.log)
            .or_else(followed)
    }

    /// Like [`Self::partition`], but a follower first rejects another leader epoch than its own.
    pub(crate) fn partition_in_epoch(
        &self,
        index: i32,
        sent: LeaderEpoch,
    ) -> Result<&Arc<Partition>, ErrorCode> {
        if let Some(followed) = self.followed.get(&index) {
            compare_epochs(sent, followed.leader_epoch)?;
        }
        self.partition(index)
    }

    /// The partition, if this broker leads it.
    pub(crate) fn partition(&self, index: i32) -> Result<&Arc<Partition>, ErrorCode> {
        self.partitions
            .get(&index)
            .ok_or_else(|| match usize::try_from(index) {
                Ok(index) if index < self.partition_count => ErrorCode::NOT_LEADER_OR_FOLLOWER,
                _ => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            })
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct TopicTable {
    by_id: HashMap<TopicId, Arc<Topic>>,
    by_name: OrdMap<Text, TopicId>,
    version: u64,
}

impl TopicTable {
    /// Returns a number that grows with each change of the table.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    pub(crate) fn by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.by_id.get(&id)
    }

    pub(crate) fn by_name(&self, name: &str) -> Option<&Arc<Topic>> {
        self.by_id.get(self.by_name.get(name)?)
    }

    /// All topics in order of name.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Topic>> {
        self.by_name.values().map(|id| &self.by_id[id])
    }

    pub(crate) fn insert(&mut self, topic: Arc<Topic>) {
        self.by_name.insert(topic.name.clone(), topic.id);
        self.by_id.insert(topic.id, topic);
        self.version += 1;
    }

    pub(crate) fn remove(&mut self, id: TopicId) -> Option<Arc<Topic>> {
        let topic = self.by_id.remove(&id)?;
        self.version += 1;
        // The name may belong to a newer topic already.
        if self.by_name.get(&*topic.name) == Some(&id) {
            self.by_name.remove(&*topic.name);
        }
        Some(topic)
    }
}

#[derive(Debug, Default)]
pub(crate) struct Topics {
    table: ArcSwap<TopicTable>,
}

impl Topics {
    pub(crate) fn load(&self) -> Guard<Arc<TopicTable>> {
        self.table.load()
    }

    /// For who keeps the table for long, or across an await.
    pub(crate) fn load_full(&self) -> Arc<TopicTable> {
        self.table.load_full()
    }

    pub(crate) fn publish(&self, table: TopicTable) {
        self.table.store(Arc::new(table));
    }

    /// A partition led here, for code that knows its topic by name.
    pub(crate) fn partition(&self, topic: &str, index: i32) -> Option<Arc<Partition>> {
        self.load().by_name(topic)?.partitions.get(&index).cloned()
    }
}
