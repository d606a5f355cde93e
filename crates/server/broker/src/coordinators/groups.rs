//! The group coordinator: [`GroupShard`] on the partitions of `__consumer_offsets`.
mod events;
mod lost_tails;
mod patterns;
mod view;

use super::{
    epoch_ends::EpochEnds,
    persister::Persister,
    runtime::{CoordinatorRuntime, CoordinatorShard, RuntimeOptions, Unavailable},
};
use crate::{context::NodeContext, partitions::partition::Partition};
use ::metadata::{Changes, MetadataImage};
use arc_swap::ArcSwap;
use base::TopicId;
use events::GroupEvents;
use group::{
    Cluster, Effect, Error, Failure, ForgetTopics, GroupConfig, GroupId, GroupOperation,
    GroupShard, GroupSummary, GroupType, List, ListAll, SetCluster,
};
use patterns::PatternSearcher;
use records::Compression;
use std::{collections::BTreeSet, sync::Arc};

#[derive(Debug)]
pub(crate) struct GroupCoordinator {
    pub runtime: CoordinatorRuntime<GroupShard>,
    pub events: Arc<GroupEvents>,
    /// Has the state of share groups.
    pub persister: Arc<Persister>,
    pub epoch_ends: Arc<EpochEnds>,
    node: Arc<NodeContext>,
    cluster: Arc<ArcSwap<Cluster>>,
}

impl GroupCoordinator {
    pub(crate) fn new(
        node: &Arc<NodeContext>,
        persister: Arc<Persister>,
        epoch_ends: Arc<EpochEnds>,
    ) -> Self {
        let config = &node.config.group;
        let codec = u8::try_from(config.offsets_topic_compression_codec).ok();
        let compression = codec.and_then(|codec| Compression::from_id(codec).ok());
        let shard_config = GroupConfig::from(config);
        let options = RuntimeOptions {
            name: "group",
            load_buffer_bytes: config.offsets_load_buffer_size.as_usize(),
            compression: compression.expect("the setting allows only codecs that there are"),
            commit_timeout: shard_config.offsets_commit_timeout_ms,
        };
        let cluster = Arc::new(ArcSwap::from_pointee(view::initial(node)));
        let current = cluster.clone();
        let new_shard =
            move || GroupShard::new(shard_config.clone(), Cluster::clone(&current.load()));
        let events = Arc::new(GroupEvents::default());
        let effects = Effects {
            events: events.clone(),
            persister: persister.clone(),
            patterns: PatternSearcher::new(node.host.threads.clone()),
        };
        let carry_out = move |shard: &Arc<CoordinatorShard<GroupShard>>, effect| {
            effects.carry_out(shard, effect);
        };
        let runtime =
            CoordinatorRuntime::new(options, node.host.threads.clone(), new_shard, carry_out)
                .on_node(node);
        Self {
            runtime,
            events,
            persister,
            epoch_ends,
            node: node.clone(),
            cluster,
        }
    }

    /// The topics, features and settings that groups go by.
    pub(crate) fn cluster(&self) -> Arc<Cluster> {
        self.cluster.load_full()
    }

    /// Whether groups of this kind are turned on.
    pub(crate) fn serves(&self, group_type: GroupType) -> bool {
        self.cluster.load().serves(group_type)
    }

    /// Tells all shards about the changes that led to `image`. The caller is the one that also
    /// creates shards.
    pub(crate) fn apply_metadata(&self, image: &MetadataImage, changes: &Changes) {
        let Some(cluster) = view::updated(&self.cluster(), &self.node, image, changes) else {
            return;
        };
        self.cluster.store(Arc::new(cluster.clone()));
        for shard in self.runtime.shards() {
            shard.notify(SetCluster(cluster.clone()).into_request());
        }
    }

    /// Sends an operation to the shard of a group and waits for the response.
    pub(crate) async fn execute<O: GroupOperation>(
        &self,
        group_id: &GroupId,
        operation: O,
    ) -> Result<O::Output, Failure> {
        self.begin(group_id, operation)?.await
    }

    /// Puts `operation` into the order of its shard now; the returned future waits for the
    /// response.
    pub(crate) fn begin<O: GroupOperation>(
        &self,
        group_id: &GroupId,
        operation: O,
    ) -> Result<impl Future<Output = Result<O::Output, Failure>> + Send + use<O>, Failure> {
        let response = self.shard_of(group_id)?.submit(operation.into_request())?;
        Ok(async move { response.await.map(O::output) })
    }

    /// The partition that has a group's state.
    pub(crate) fn partition_of(&self, group_id: &GroupId) -> Result<Arc<Partition>, Failure> {
        Ok(self.shard_of(group_id)?.partition.clone())
    }

    /// Groups of every shard that is loaded; an error if one is still loading. One that cannot be
    /// loaded hides its own groups only.
    pub(crate) async fn list(&self, filter: &List) -> Result<Vec<GroupSummary>, Failure> {
        let mut groups = Vec::new();
        for shard in self.runtime.shards() {
            let response = match shard.submit(ListAll(filter.clone()).into_request()) {
                Ok(response) => response.await,
                Err(reason) => Err(reason.into()),
            };
            match response {
                Err(Failure::Common(Error::NotCoordinator)) => {}
                response => groups.extend(ListAll::output(response?)),
            }
        }
        Ok(groups)
    }

    /// Topics were deleted: their offsets go, without anyone waiting for it.
    pub(crate) fn forget_topics(&self, topics: &ForgetTopics) {
        for shard in self.runtime.shards() {
            shard.notify(topics.clone().into_request());
        }
    }

    /// The same for the state of share groups.
    pub(crate) fn forget_share_state(&self, ids: &BTreeSet<TopicId>) {
        self.persister.coordinator.forget_topics(ids);
        for shard in self.runtime.shards() {
            shard.notify(group::share::ForgetTopics(ids.clone()).into_request());
        }
    }

    /// Whether every shard has put the offsets of a returning topic back.
    pub(crate) fn has_placed_offsets(&self, id: TopicId) -> bool {
        let mut shards = self.runtime.shards().into_iter();
        !self.runtime.is_loading()
            && !shards
                .any(|shard| shard.inspect(|groups| groups.has_misplaced_offsets(id)) == Some(true))
    }

    fn shard_of(
        &self,
        group_id: &GroupId,
    ) -> Result<Arc<CoordinatorShard<GroupShard>>, Unavailable> {
        let count = self
            .runtime
            .partition_count()
            .ok_or(Unavailable::NotCoordinator)?;
        self.runtime.shard(group::partition_for(group_id, count))
    }
}

/// What the effects of groups are handed to.
struct Effects {
    events: Arc<GroupEvents>,
    patterns: Arc<PatternSearcher>,
    persister: Arc<Persister>,
}

impl Effects {
    /// Runs without the shard's lock, and must not block.
    fn carry_out(&self, shard: &Arc<CoordinatorShard<GroupShard>>, effect: Effect) {
        match effect {
            Effect::ConsumerEvent(group_id, event) => {
                self.events.record_consumer_event(&group_id, &event);
            }
            Effect::SearchPatterns(search) => self.patterns.start(shard, *search),
            Effect::InitializeShareState(request) => {
                self.persister.start_initializing(shard, request);
            }
            Effect::Notice(notice) => self.events.record_notice(&notice),
            effect => tracing::error!(
                ?effect,
                "a group has asked for work that this broker cannot do"
            ),
        }
    }
}

impl From<Unavailable> for Failure {
    fn from(reason: Unavailable) -> Self {
        match reason {
            Unavailable::Loading => Error::Loading.into(),
            Unavailable::NotCoordinator => Error::NotCoordinator.into(),
        }
    }
}
