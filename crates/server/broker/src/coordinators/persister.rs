//! Carries operations on share state to their share coordinator, on this broker or another one.
mod coordinator;
mod lost_tails;
mod requests;

pub(crate) use self::coordinator::ShareCoordinator;

use super::{epoch_ends::EpochEnds, runtime::CoordinatorShard};
use crate::{
    cluster::{other_brokers::OtherBrokers, topic_creation::TopicCreator},
    context::{
        NodeContext,
        error_message::error_message,
        internal_topics::{SHARE_TOPIC, coordinator_of},
        tasks,
    },
};
use base::NodeId;
use group::{
    GroupId, GroupOperation, GroupShard,
    share::{
        InitializeState, Initialized, PartitionId, ShareKey,
        state::{Operation, ShareState},
    },
};
use protocol::ErrorCode;
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::time::Instant;
use wire::Text;

const FIRST_BACKOFF: Duration = Duration::from_millis(10);
const MAX_BACKOFF: Duration = Duration::from_millis(500);

/// An error about a share partition, as a response has it.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub(crate) struct ShareError {
    pub code: ErrorCode,
    pub message: Text,
}

impl ShareError {
    pub(crate) fn new(code: ErrorCode, message: impl std::fmt::Display) -> Self {
        Self {
            code,
            message: error_message(message),
        }
    }

    /// Returns the error code and the error message of a response.
    pub(crate) fn fields<T>(result: &Result<T, Self>) -> (i16, Option<Text>) {
        result.as_ref().err().map_or((0, None), |error| {
            (error.code.0, Some(error.message.clone()))
        })
    }

    /// Whether the coordinator is on its way to another broker, or cannot write at the moment.
    pub(crate) fn is_unavailable(&self) -> bool {
        use ErrorCode as E;
        matches!(
            self.code,
            E::NOT_COORDINATOR | E::COORDINATOR_NOT_AVAILABLE | E::COORDINATOR_LOAD_IN_PROGRESS
        )
    }
}

impl From<ErrorCode> for ShareError {
    fn from(code: ErrorCode) -> Self {
        Self {
            code,
            message: Text::from_static(code.message()),
        }
    }
}

impl From<group::Failure> for ShareError {
    fn from(failure: group::Failure) -> Self {
        Self::new(failure.code(), failure)
    }
}

pub(crate) type StateResult = Result<ShareState, ShareError>;

#[derive(Debug)]
pub(crate) struct Persister {
    node: Arc<NodeContext>,
    pub coordinator: Arc<ShareCoordinator>,
    other_brokers: OtherBrokers,
    topic_creator: Arc<TopicCreator>,
    /// `share.coordinator.write.timeout.ms`
    pub timeout: Duration,
}

impl Persister {
    pub(crate) fn new(
        node: Arc<NodeContext>,
        topic_creator: Arc<TopicCreator>,
        epoch_ends: Arc<EpochEnds>,
    ) -> Self {
        let config = node.config.share_coordinator();
        let timeout = config.share_coordinator_write_timeout_ms;
        Self {
            coordinator: Arc::new(ShareCoordinator::new(node.clone(), &config, epoch_ends)),
            // The coordinator's own timeout comes first, so that its response arrives.
            other_brokers: OtherBrokers::with_timeout(
                node.clone(),
                timeout + Duration::from_secs(1),
            ),
            node,
            topic_creator,
            timeout,
        }
    }

    /// Like [`Self::execute`], for one partition.
    pub(crate) async fn execute_one(&self, key: &ShareKey, operation: Operation) -> StateResult {
        let operations = [((key.topic_id, key.partition), operation)];
        self.execute(&key.group_id, &operations)
            .await
            .pop()
            .expect("each operation has a result")
    }

    /// Carries out operations of one kind, and returns their results in order. Retries until the
    /// write timeout.
    pub(crate) async fn execute(
        &self,
        group_id: &GroupId,
        operations: &[(PartitionId, Operation)],
    ) -> Vec<StateResult> {
        let mut results: Vec<StateResult> =
            vec![Err(ErrorCode::COORDINATOR_NOT_AVAILABLE.into()); operations.len()];
        if self.node.image().topic_id(SHARE_TOPIC).is_none() {
            if operations
                .iter()
                .all(|(_, operation)| *operation == Operation::Summarize)
            {
                return vec![Ok(ShareState::default()); operations.len()];
            }
            self.topic_creator.create_internal(SHARE_TOPIC).await;
        }

        let deadline = Instant::now() + self.timeout;
        let mut backoff = FIRST_BACKOFF;
        let mut pending: Vec<usize> = (0..operations.len()).collect();
        loop {
            for (broker, places) in self.by_coordinator(group_id, operations, &pending) {
                let some: Vec<_> = places.iter().map(|place| &operations[*place]).collect();
                for (place, result) in places
                    .into_iter()
                    .zip(self.send(broker, group_id, &some).await)
                {
                    results[place] = result;
                }
            }

            pending.retain(|place| {
                results[*place]
                    .as_ref()
                    .is_err_and(|e| self.passes(e, operations[*place].0))
            });
            if pending.is_empty() || Instant::now() + backoff >= deadline {
                return results;
            }

            tokio::time::sleep(backoff).await;
            backoff = MAX_BACKOFF.min(backoff * 2);
        }
    }

    /// Whether a later attempt can succeed. The coordinator may not know yet of a partition that is
    /// known here.
    pub(crate) fn passes(&self, error: &ShareError, (topic_id, index): PartitionId) -> bool {
        let is_unknown = error.code == ErrorCode::UNKNOWN_TOPIC_OR_PARTITION;
        error.is_unavailable()
            || (is_unknown && self.node.image().partition(topic_id, index).is_some())
    }

    /// Initializes state in the background, and reports to the shard of the group.
    pub(crate) fn start_initializing(
        self: &Arc<Self>,
        shard: &Arc<CoordinatorShard<GroupShard>>,
        request: InitializeState,
    ) {
        let persister = self.clone();
        let shard = shard.clone();
        tasks::spawn(
            async move { shard.notify(persister.initialize(request).await.into_request()) },
        );
    }

    /// A topic is reported only if all its partitions succeeded, so that they all start by the same
    /// rule.
    async fn initialize(&self, request: InitializeState) -> Initialized {
        let InitializeState {
            group_id,
            state_epoch,
            topics,
            ..
        } = request;
        let operations = topics.iter().flat_map(|(topic, start_offset)| {
            let operation = Operation::Initialize {
                state_epoch,
                start_offset: *start_offset,
            };
            topic
                .partitions
                .iter()
                .map(move |index| ((topic.topic_id, *index), operation.clone()))
        });

        let operations: Vec<_> = operations.collect();
        let results = self.execute(&group_id, &operations).await;
        let mut failed = BTreeMap::new();
        for (((topic_id, _), _), result) in operations.iter().zip(results) {
            // State of a newer epoch is as good.
            if let Some(error) = result
                .err()
                .filter(|error| error.code != ErrorCode::FENCED_STATE_EPOCH)
            {
                failed.insert(*topic_id, error);
            }
        }

        for (topic_id, error) in &failed {
            tracing::warn!(group = %group_id, %topic_id, %error, "share state was not initialized; the next heartbeat retries");
        }
        let partitions = operations
            .iter()
            .map(|(id, _)| *id)
            .filter(|(topic_id, _)| !failed.contains_key(topic_id));
        Initialized {
            group_id,
            partitions: partitions.collect(),
            has_failures: !failed.is_empty(),
        }
    }

    /// Sorts the operations at these places by their coordinator, and leaves out those that have
    /// none.
    fn by_coordinator(
        &self,
        group_id: &GroupId,
        operations: &[(PartitionId, Operation)],
        places: &[usize],
    ) -> BTreeMap<NodeId, Vec<usize>> {
        let image = self.node.image();
        let mut brokers = BTreeMap::<NodeId, Vec<usize>>::new();
        for &place in places {
            let key = ShareKey::new(group_id, operations[place].0).to_string();
            if let Some(broker) = coordinator_of(&self.node, &image, SHARE_TOPIC, &key) {
                brokers.entry(broker).or_default().push(place);
            }
        }
        brokers
    }

    async fn send(
        &self,
        broker: NodeId,
        group_id: &GroupId,
        operations: &[&(PartitionId, Operation)],
    ) -> Vec<StateResult> {
        if broker != self.node.node_id {
            return Box::pin(requests::send(
                &self.other_brokers,
                broker,
                group_id,
                operations,
            ))
            .await;
        }
        let operations = operations
            .iter()
            .map(|(id, operation)| (*id, operation.clone()));
        self.coordinator.begin_all(group_id, operations).await
    }
}
