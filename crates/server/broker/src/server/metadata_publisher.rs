//! The metadata publisher: makes this broker's logs, roles, coordinators and tables what the newest
//! image says.
//!
//! One image at a time: it compares the image with the last one it carried out, creates, opens and
//! deletes logs, gives coordinators their partitions, publishes the new table, and only then says
//! that the image is applied here. Who created a topic waits for that, so that it can be used at
//! once.
//!
//! This broker leads a partition, or follows its leader, or has no role in it. It takes roles once
//! it is registered: before, the metadata speaks of its former life, after which it may have lost
//! records. When a role changes, the former one is over before the next begins.
//!
//! Thousands of logs take seconds. So the work is done on a thread where it may block, while the
//! task that waits for images shares its thread with listeners, group timers and the metadata
//! quorum.
//!
//! A log without a topic is deleted only if the metadata has a record of the topic's deletion.
//! Otherwise it may be the metadata that lacks something, and the log is set aside.
mod kept_topics;
mod new_disk;
mod tiers;

use crate::{
    context::{
        NodeContext, config_view,
        internal_topics::{OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC, is_internal},
        tasks,
    },
    coordinators::{
        groups::GroupCoordinator,
        runtime::{CoordinatorRuntime, StateMachine},
        transactions::TransactionCoordinator,
    },
    partitions::{
        followed::{Copying, FollowerPartition},
        isr_log::IsrLog,
        isr_proposals::Proposals,
        log_config::log_config,
        partition::{Leadership, Partition},
        replicas::Fetchers,
        replication_state::ThrottledTopic,
        tiering::Tiering,
        topics::{Topic, TopicTable, Topics},
    },
    server::reconfiguration::Reconfigurer,
};
use ::metadata::{Changes, ConfigResourceType, MetadataImage, PartitionUpdate};
use base::{BrokerEpoch, CollectOrdered, NodeId, TopicId};
use config::TopicConfig;
use quorum::ImageChanges;
use replication::{InSyncReplica, Settings};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use storage::{CreateLog, Log, LogManager, TopicPartition};
use wire::Text;

/// Time between two attempts to open logs for which there was no room.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Applies committed metadata to this broker.
pub(crate) struct MetadataPublisher {
    node: Arc<NodeContext>,
    storage: Arc<LogManager>,
    topics: Arc<Topics>,
    fetchers: Arc<Fetchers>,
    proposals: Arc<Proposals>,
    groups: Arc<GroupCoordinator>,
    transactions: Arc<TransactionCoordinator>,
    tiering: Option<Arc<Tiering>>,
    reconfigurer: Reconfigurer,
    /// The image that is applied, or being applied.
    image: Arc<MetadataImage>,
    /// Partitions led here whose logs found the disk full or no file descriptor left, or wait for
    /// their remote tier.
    without_log: BTreeSet<(TopicId, i32)>,
    /// Partitions whose logs were not found at the start, while a log directory was offline. The
    /// logs may be there, so no new ones are made: those would begin again at offset 0.
    maybe_offline: BTreeSet<(TopicId, i32)>,
    /// Partitions without a leader whose replica here was on a disk that is gone, and whose records
    /// another replica may have.
    on_new_disk: BTreeSet<(TopicId, i32)>,
    /// The topics that have throttled replicas.
    throttled: BTreeMap<TopicId, ThrottledTopic>,
    /// Partitions that are followed from this round on. Their fetchers get them together.
    newly_followed: Vec<Arc<FollowerPartition>>,
    isr_log: IsrLog,
    /// Whether partitions have roles here. They have from the registration on.
    has_roles: bool,
    /// Whether coordinators run here. They do from the registration on.
    has_coordinators: bool,
}

impl MetadataPublisher {
    pub(crate) fn new(
        reconfigurer: Reconfigurer,
        topics: Arc<Topics>,
        proposals: Arc<Proposals>,
        groups: Arc<GroupCoordinator>,
        tiering: Option<Arc<Tiering>>,
    ) -> Self {
        Self {
            node: reconfigurer.node.clone(),
            storage: reconfigurer.storage.clone(),
            fetchers: reconfigurer.fetchers.clone(),
            topics,
            proposals,
            groups,
            transactions: reconfigurer.transactions.clone(),
            reconfigurer,
            tiering,
            image: Arc::default(),
            without_log: BTreeSet::new(),
            maybe_offline: BTreeSet::new(),
            on_new_disk: BTreeSet::new(),
            throttled: BTreeMap::new(),
            newly_followed: Vec::new(),
            isr_log: IsrLog::default(),
            has_roles: false,
            has_coordinators: false,
        }
    }

    /// Applies the present metadata at once, and then each change. Ends with the quorum.
    pub(crate) async fn run(mut self, mut changes: ImageChanges) {
        self.image = changes.image().clone();
        let everything = Changes::between(&MetadataImage::default(), &self.image);
        self = self
            .work(move |publisher| {
                publisher.sort_out_strays();
                publisher.find_maybe_offline();
                publisher.apply(&everything);
            })
            .await;

        loop {
            let retry = (!self.without_log.is_empty()).then(|| Instant::now() + RETRY_INTERVAL);
            let next = match retry.into_iter().chain(self.isr_log.next_summary()).min() {
                None => Ok(changes.next().await),
                Some(until) => tokio::time::timeout_at(until.into(), changes.next()).await,
            };
            self.isr_log.summarize(Instant::now());
            self = match next {
                Ok(None) => return,
                Ok(Some(update)) => {
                    self.image = update.image;
                    self.work(move |publisher| publisher.apply(&update.changes))
                        .await
                }
                Err(_) if self.without_log.is_empty() => self,
                Err(_) => self.work(Self::open_missing_logs).await,
            };
        }
    }

    /// Does what may take long where it may block.
    async fn work(mut self, work: impl FnOnce(&mut Self) + Send + 'static) -> Self {
        let threads = self.node.host.threads.clone();
        let done = tasks::blocking(&threads, move || {
            work(&mut self);
            self
        });
        done.await.expect("carrying out metadata does not panic")
    }

    /// Carries out the changes that led to the present image.
    fn apply(&mut self, changes: &Changes) {
        let after = self.image.clone();
        self.groups.apply_metadata(&after, changes);
        if changes.quotas {
            self.node.quotas.configure(&after);
        }

        if changes
            .configs
            .iter()
            .any(|resource| resource.resource_type == ConfigResourceType::ClientMetrics)
        {
            self.node.client_metrics.configure(&after);
        }

        let mut table = TopicTable::clone(&self.topics.load());
        // Closed once more when they are out of the table, for whoever looked them up there after
        // the first time.
        let mut gone = self.remove_topics(&mut table, &changes.topics_deleted);
        self.forget_topics(changes);
        for topic in &changes.topics_created {
            let topic = self.new_topic(&after, topic);
            self.protect_tiered_logs(&topic);
            self.read_throttles(&topic);
            table.insert(Arc::new(topic));
        }

        self.reconfigure(&mut table, &after, changes);
        changes
            .partitions
            .iter()
            .for_each(|update| self.count_change(update));
        if !changes.brokers.is_empty() {
            self.fetchers
                .learn(&after, &self.node.config.inter_broker_listener);
        }

        if self.has_roles {
            for update in &changes.partitions {
                self.log_isr_change(&table, update);
                gone.extend(self.apply_partition(&mut table, update));
            }
        } else if self.is_registered() {
            self.has_roles = true;
            self.remove_moved_logs();
            for update in &Changes::between(&MetadataImage::default(), &after).partitions {
                self.apply_partition(&mut table, update);
            }
        }

        self.begin_logs_on_new_disk(&table);
        self.transactions.review(&table, &after, changes);
        self.topics.publish(table);
        self.fetchers
            .add_all(&std::mem::take(&mut self.newly_followed));
        gone.iter().for_each(|partition| partition.close());
        self.lead_coordinators(changes);
        self.node.set_applied(after.next_offset());
    }

    /// Whether the image knows this process, and not only one before it.
    fn is_registered(&self) -> bool {
        let epoch = self.node.broker_epoch();
        let registered = self
            .image
            .broker(self.node.node_id)
            .map(|broker| broker.epoch);
        epoch != BrokerEpoch::NONE && registered == Some(epoch)
    }

    fn lead_coordinators(&mut self, changes: &Changes) {
        if !self.has_roles {
            return;
        }
        self.lead_shards(OFFSETS_TOPIC, &self.groups.runtime, changes);
        self.lead_shards(TRANSACTIONS_TOPIC, &self.transactions.runtime, changes);
        self.lead_shards(
            SHARE_TOPIC,
            &self.groups.persister.coordinator.runtime,
            changes,
        );
        self.has_coordinators = true;
    }

    /// Hands the partitions of an internal topic to its coordinator.
    fn lead_shards<C: StateMachine>(
        &self,
        name: &str,
        runtime: &CoordinatorRuntime<C>,
        changes: &Changes,
    ) {
        let Some(topic) = self.image.topic_named(name) else {
            return;
        };
        let updates = changes
            .partitions
            .iter()
            .filter(|update| *update.topic.name == *name);
        let changed: BTreeSet<i32> = match self.has_coordinators {
            true => updates
                .filter(|update| update.leader_epoch_changed())
                .map(|update| update.index)
                .collect_set(),
            false => topic.partitions.keys().copied().collect_set(),
        };

        for index in changed {
            match self.topics.partition(name, index) {
                Some(partition) => runtime.lead(&partition),
                None => runtime.resign(index),
            }
        }
        runtime.set_partition_count(topic.partitions.len());
    }

    /// There may be room by now.
    fn open_missing_logs(&mut self) {
        let missing = std::mem::take(&mut self.without_log);
        let partitions = missing
            .into_iter()
            .filter_map(|key| self.present_state(key))
            .collect();
        self.apply(&Changes {
            partitions,
            ..Changes::default()
        });
    }

    fn present_state(&self, (id, index): (TopicId, i32)) -> Option<PartitionUpdate> {
        let topic = self.image.topic(id)?.clone();
        let partition = topic.partition(index)?.clone();
        Some(PartitionUpdate {
            topic,
            index,
            before: None,
            partition,
        })
    }

    fn log_isr_change(&mut self, table: &TopicTable, update: &PartitionUpdate) {
        if update.partition.leader == Some(self.node.node_id) {
            let led = table
                .by_id(update.topic.id)
                .and_then(|topic| topic.partitions.get(&update.index));
            self.isr_log
                .note(update, led.map(|led| &**led), Instant::now());
        }
    }

    fn read_throttles(&mut self, topic: &Topic) {
        match ThrottledTopic::of(&topic.config) {
            Some(throttled) => self.throttled.insert(topic.id, throttled),
            None => self.throttled.remove(&topic.id),
        };
    }

    fn is_throttled_leader(&self, (topic, index): (TopicId, i32), leader: NodeId) -> bool {
        self.throttled
            .get(&topic)
            .is_some_and(|throttled| throttled.leaders.contains(index, leader))
    }

    fn copying(&self, topic: &Topic, index: i32, partition: &::metadata::Partition) -> Copying {
        let key = (topic.id, index);
        let here = self.node.node_id;
        Copying {
            is_in_sync: partition.isr.contains(&here),
            is_relayed: topic.is_relayed(),
            is_moving: partition.adding_replicas.contains(&here),
            is_throttled: self
                .throttled
                .get(&key.0)
                .is_some_and(|topic| topic.followers.contains(key.1, here)),
            has_throttled_leader: partition
                .leader
                .is_some_and(|leader| self.is_throttled_leader(key, leader)),
        }
    }

    /// Gives this broker its role in a partition. Returns the partition if it is not led here any
    /// more.
    fn apply_partition(
        &mut self,
        table: &mut TopicTable,
        update: &PartitionUpdate,
    ) -> Option<Arc<Partition>> {
        let topic = table.by_id(update.topic.id)?;
        let mut topic = Topic::clone(topic);
        topic.partition_count = update.topic.partitions.len();
        let here = self.node.node_id;
        let gone = match update.partition.leader {
            Some(leader) if leader == here => {
                self.lead(&mut topic, update);
                None
            }
            Some(leader) if update.is_replica(here) => self.follow(&mut topic, update, leader),
            _ => self.leave(&mut topic, update),
        };
        self.serve_tier(&topic, update);

        let replicas = update.partition.replication_factor();
        if update
            .before
            .as_ref()
            .is_some_and(|before| before.replication_factor() != replicas)
            && let Some(log) = topic.log(update.index)
        {
            log.set_config(log_config(&topic.name, &topic.config, replicas));
        }

        table.insert(Arc::new(topic));
        gone
    }

    fn lead(&mut self, topic: &mut Topic, update: &PartitionUpdate) {
        let index = update.index;
        let followed = topic.followed.remove(&index);
        followed
            .iter()
            .for_each(|followed| self.fetchers.remove(followed));

        let partition = &update.partition;
        let leadership = Leadership {
            me: InSyncReplica {
                broker: self.node.node_id,
                epoch: self.node.broker_epoch(),
            },
            partition: replication::Partition {
                leader_epoch: partition.leader_epoch,
                partition_epoch: partition.partition_epoch,
                replicas: partition.replicas.clone(),
                isr: partition.isr.clone(),
                eligible_leader_replicas: Some(partition.eligible_leader_replicas.clone()),
            },
            settings: self.replication_settings(&topic.config, partition),
            tells_commits: self
                .node
                .config
                .replication
                .replica_selector_class
                .is_some(),
        };

        if let Some(partition) = topic.partitions.get(&index) {
            if let Err(error) = self.carry_out_undo(&partition.log, update) {
                self.note_failure(update, &error);
            }
            let settings = leadership.settings;
            partition.decided(leadership);
            return partition.configure(settings);
        }

        match self.open(&topic.config, update) {
            Ok(log) if !self.may_lead(topic, update, &log, followed.is_some()) => {
                self.without_log.insert((topic.id, index));
            }
            Ok(log) => {
                let partition =
                    Partition::new((topic.id, index), log, leadership, self.proposals.clone());
                partition
                    .set_throttled(self.is_throttled_leader((topic.id, index), self.node.node_id));
                if followed.is_some() {
                    partition.note_takeover();
                }
                topic.partitions.insert(index, partition);
            }
            Err(error) => self.note_failure(update, &error),
        }
    }

    fn follow(
        &mut self,
        topic: &mut Topic,
        update: &PartitionUpdate,
        leader: NodeId,
    ) -> Option<Arc<Partition>> {
        let index = update.index;
        let epoch = update.partition.leader_epoch;
        let gone = topic.partitions.remove(&index);
        gone.iter().for_each(|partition| partition.close());

        let copying = self.copying(topic, index, &update.partition);
        if let Some(followed) = topic
            .followed
            .get(&index)
            .filter(|followed| followed.leader_epoch == epoch)
        {
            self.fetchers.update(followed, copying);
            return gone;
        }

        if let Some(former) = topic.followed.remove(&index) {
            self.fetchers.remove(&former);
        }
        match self.open(&topic.config, update) {
            Ok(log) => {
                let longest_rest = self.node.config.replication.replica_fetch_backoff_ms;
                let followed = FollowerPartition::new(
                    (topic.id, index),
                    log,
                    (leader, epoch),
                    longest_rest,
                    copying,
                );
                self.newly_followed.push(followed.clone());
                topic.followed.insert(index, followed);
            }
            Err(error) => self.note_failure(update, &error),
        }
        gone
    }

    /// Nobody leads the partition, or it has no replica here.
    fn leave(&mut self, topic: &mut Topic, update: &PartitionUpdate) -> Option<Arc<Partition>> {
        let index = update.index;
        let gone = topic.partitions.remove(&index);
        gone.iter().for_each(|partition| partition.close());
        if let Some(followed) = topic.followed.remove(&index) {
            self.fetchers.remove(&followed);
        }
        if self.waits_on_new_disk(update) {
            self.on_new_disk.insert((topic.id, index));
        }

        let had_replica = update
            .before
            .as_ref()
            .is_some_and(|before| before.replicas.contains(&self.node.node_id));
        let partition = TopicPartition::new(&*topic.name, index);
        let has_moved_away = had_replica && !update.is_replica(self.node.node_id);

        if has_moved_away
            && self.storage.has_log_of(topic.id, &partition)
            && let Err(error) = self.storage.delete(&partition, self.node.now_ms())
        {
            self.node.metrics.metadata.apply_errors.increment();
            tracing::error!(%partition, %error, "a replica that has moved away stays until the next start");
        }
        gone
    }

    fn note_failure(&mut self, update: &PartitionUpdate, error: &storage::Error) {
        match error {
            // The server is being stopped.
            storage::Error::Closed(_) => return,
            // One line was written about all of them.
            storage::Error::NoDirectory
                if self
                    .maybe_offline
                    .contains(&(update.topic.id, update.index)) =>
            {
                return;
            }
            storage::Error::NoSpace(_) => {
                self.without_log.insert((update.topic.id, update.index));
            }
            _ => {}
        }

        self.node.metrics.metadata.apply_errors.increment();
        tracing::error!(topic = %update.topic.name, partition = update.index, %error, "a log cannot be opened");
    }

    fn open(
        &self,
        config: &TopicConfig,
        update: &PartitionUpdate,
    ) -> Result<Arc<Log>, storage::Error> {
        let topic = &update.topic;
        if self.maybe_offline.contains(&(topic.id, update.index)) {
            return Err(storage::Error::NoDirectory);
        }

        let create = CreateLog {
            partition: TopicPartition::new(&*topic.name, update.index),
            topic_id: Some(topic.id),
            config: log_config(&topic.name, config, update.partition.replication_factor()),
            directory: None,
        };

        self.set_aside_nameless_log(&create.partition, update)?;
        let log = match self
            .storage
            .get_or_create(create.clone(), self.node.now_ms())
        {
            Err(storage::Error::InconsistentTopicId { partition, .. }) => {
                self.remove_strays(vec![partition]);
                self.storage.get_or_create(create, self.node.now_ms())
            }
            log => log,
        }?;
        self.carry_out_undo(&log, update)?;
        Ok(log)
    }

    /// Finds the partitions whose logs may be in a log directory that is offline.
    fn find_maybe_offline(&mut self) {
        let image = &self.image;
        let offline: Vec<_> = self
            .storage
            .describe()
            .into_iter()
            .filter(|directory| directory.offline)
            .collect();
        if offline.is_empty() {
            return;
        }

        let broken: BTreeSet<_> = self
            .storage
            .broken_logs()
            .into_iter()
            .map(|(partition, _)| partition)
            .collect_set();

        for topic in image.topics() {
            let is_here =
                |partition: &::metadata::Partition| partition.replicas.contains(&self.node.node_id);
            for (index, _) in topic
                .partitions
                .iter()
                .filter(|(_, partition)| is_here(partition))
            {
                let partition = TopicPartition::new(&*topic.name, *index);
                if self.storage.get(&partition).is_none() && !broken.contains(&partition) {
                    self.maybe_offline.insert((topic.id, *index));
                }
            }
        }

        if !self.maybe_offline.is_empty() {
            let directories = offline
                .iter()
                .map(|directory| directory.path.display().to_string());
            tracing::error!(
                directories = directories.collect::<Vec<_>>().join(","),
                partitions = self.maybe_offline.len(),
                "partitions are not served, because their logs may be in a log directory that is \
                 offline; repair it, or remove it from log.dirs to begin these partitions without \
                 their records; then start again"
            );
        }
    }

    /// Takes logs out of the way that no topic of the image owns.
    fn sort_out_strays(&self) {
        self.remove_strays(self.logs_where(|owner| owner.is_none()));
    }

    /// Deletes the replicas that moved to other brokers while this one was away. Only metadata that
    /// knows the registration of this process is new enough to say so. A log stays as long as
    /// nobody leads the partition.
    fn remove_moved_logs(&self) {
        let here = self.node.node_id;
        let has_moved = |owner: Option<&::metadata::Partition>| {
            owner.is_some_and(|partition| {
                partition.leader.is_some() && !partition.replicas.contains(&here)
            })
        };
        let moved = self.logs_where(has_moved);
        if moved.is_empty() {
            return;
        }

        tracing::info!(
            logs = moved.len(),
            "replicas that have moved to other brokers are deleted"
        );
        for (partition, error) in self.storage.delete_all(&moved, self.node.now_ms()) {
            tracing::error!(%partition, %error, "a replica that has moved away stays until the next start");
        }
    }

    /// Finds logs by the partition that the image has for them.
    fn logs_where(
        &self,
        is_wanted: impl Fn(Option<&::metadata::Partition>) -> bool,
    ) -> Vec<TopicPartition> {
        let storage = &self.storage;
        let owner = |log: &TopicPartition| {
            let topic = self
                .image
                .topic_named(&log.topic)
                .filter(|topic| storage.has_log_of(topic.id, log));
            topic?.partition(log.partition)
        };

        let open = storage
            .logs()
            .into_iter()
            .map(|log| log.partition().clone());
        let broken = storage
            .broken_logs()
            .into_iter()
            .map(|(partition, _)| partition);
        open.chain(broken)
            .filter(|log| is_wanted(owner(log).map(|partition| &**partition)))
            .collect()
    }

    /// Deletes logs of topics that were deleted, and sets the others aside.
    fn remove_strays(&self, partitions: Vec<TopicPartition>) {
        let storage = &self.storage;
        let was_deleted = |partition: &TopicPartition| {
            storage
                .topic_id(partition)
                .is_some_and(|id| self.has_deletion_record(id))
        };
        let (deleted, unknown): (Vec<_>, Vec<_>) = partitions.into_iter().partition(was_deleted);
        if !deleted.is_empty() {
            tracing::info!(logs = deleted.len(), "logs of deleted topics are removed");
        }
        let mut failed = self.retire_logs(deleted, false);
        failed.extend(storage.set_aside(&unknown));
        for (partition, error) in failed {
            tracing::error!(%partition, %error, "a log without a topic stays where it is");
        }
    }

    /// Returns the partitions that were served here.
    fn remove_topics(
        &mut self,
        table: &mut TopicTable,
        topics: &[Arc<::metadata::Topic>],
    ) -> Vec<Arc<Partition>> {
        if topics.is_empty() {
            return Vec::new();
        }
        let mut gone = Vec::new();
        for topic in topics {
            match topic.name.as_str() {
                OFFSETS_TOPIC => self.groups.runtime.resign_all(),
                SHARE_TOPIC => self.groups.persister.coordinator.runtime.resign_all(),
                TRANSACTIONS_TOPIC => self.transactions.runtime.resign_all(),
                _ => {}
            }
            self.throttled.remove(&topic.id);
            let Some(removed) = table.remove(topic.id) else {
                continue;
            };
            gone.extend(removed.partitions.values().cloned());
            removed
                .followed
                .values()
                .for_each(|followed| self.fetchers.remove(followed));
        }

        gone.iter()
            .for_each(|partition: &Arc<Partition>| partition.close());

        // Also those that could not be opened, and are not served.
        let mut logs = Vec::new();
        for topic in topics {
            let partitions = topic
                .partitions
                .keys()
                .map(|index| TopicPartition::new(&*topic.name, *index));
            logs.extend(
                partitions.filter(|partition| self.storage.has_log_of(topic.id, partition)),
            );
        }

        for (partition, error) in self.retire_logs(logs, self.has_roles) {
            self.node.metrics.metadata.apply_errors.increment();
            tracing::error!(%partition, %error, "a deleted partition's log stays until the next start");
        }
        gone
    }

    fn new_topic(&self, image: &MetadataImage, topic: &::metadata::Topic) -> Topic {
        Topic {
            name: topic.name.detached(),
            id: topic.id,
            is_internal: is_internal(&topic.name),
            config: Arc::new(config_view::new_topic_config(
                &self.node,
                image,
                &topic.name,
            )),
            record_limits: config_view::record_limits(&self.node, image, &topic.name),
            counters: Arc::new(self.node.metrics.of_new_topic()),
            partitions: Default::default(),
            followed: Default::default(),
            tier_counters: Arc::default(),
            partition_count: topic.partitions.len(),
        }
    }

    /// Replicas that are still being added do not make a partition need more of them in sync.
    fn replication_settings(
        &self,
        config: &TopicConfig,
        partition: &::metadata::Partition,
    ) -> Settings {
        let minimum = usize::try_from(config.min_insync_replicas).unwrap_or(1);
        Settings {
            min_in_sync_replicas: minimum.min(partition.replication_factor()),
            lag_time_max: self.node.config.replication.replica_lag_time_max_ms,
        }
    }

    /// Gives topics whose settings, or whose broker's settings, changed their new ones.
    fn reconfigure(&mut self, table: &mut TopicTable, image: &MetadataImage, changes: &Changes) {
        let brokers_changed = changes
            .configs
            .iter()
            .any(|resource| resource.resource_type == ConfigResourceType::Broker);
        if brokers_changed || changes.features {
            self.reconfigurer.apply(image);
        }

        let names: BTreeSet<Text> = match brokers_changed {
            true => table.iter().map(|topic| topic.name.clone()).collect_set(),
            false => changes
                .configs
                .iter()
                .filter(|resource| resource.resource_type == ConfigResourceType::Topic)
                .map(|resource| resource.name.clone())
                .collect_set(),
        };

        for name in names {
            let Some(topic) = table.by_name(&name) else {
                continue;
            };
            let config = config_view::topic_config(&self.node, image, &name);
            let record_limits = config_view::record_limits(&self.node, image, &name);
            if config == *topic.config && record_limits == topic.record_limits {
                continue;
            }

            let mut topic = Topic::clone(topic);
            topic.config = Arc::new(config);
            topic.record_limits = record_limits;
            self.read_throttles(&topic);
            self.reconfigure_tiers(&topic);
            for (index, log) in topic.logs() {
                let Some(decided) = image.partition(topic.id, index) else {
                    continue;
                };
                log.set_config(log_config(
                    &topic.name,
                    &topic.config,
                    decided.replication_factor(),
                ));
                if let Some(partition) = topic.partitions.get(&index) {
                    partition.configure(self.replication_settings(&topic.config, decided));
                    partition.set_throttled(
                        self.is_throttled_leader((topic.id, index), self.node.node_id),
                    );
                }
                if let Some(followed) = topic.followed.get(&index) {
                    self.fetchers
                        .update(followed, self.copying(&topic, index, decided));
                }
            }
            table.insert(Arc::new(topic));
        }
    }

    /// Counts what happened to a partition that was there before.
    fn count_change(&self, update: &PartitionUpdate) {
        let Some(before) = &update.before else { return };
        let counters = &self.node.metrics.metadata;
        let after = &update.partition;
        if after.leader == Some(self.node.node_id) {
            if before
                .isr
                .iter()
                .any(|replica| !after.isr.contains(replica))
            {
                counters.isr_shrinks.increment();
            }
            if after
                .isr
                .iter()
                .any(|replica| !before.isr.contains(replica))
            {
                counters.isr_expands.increment();
            }
        }

        let was_safe = |leader| {
            before.isr.contains(leader) || before.eligible_leader_replicas.contains(leader)
        };
        if after.leader != before.leader
            && after
                .leader
                .as_ref()
                .is_some_and(|leader| !was_safe(leader))
        {
            counters.unclean_leader_elections.increment();
        }
    }
}
