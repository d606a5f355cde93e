//! Gives the parts' topics three replicas when the cluster has the brokers for them, and then makes
//! them need two in sync.
//!
//! As in `offsets_replicas`, the leader of a partition requests its new replicas. A topic that was
//! complete once is only looked at again after a start or after a broker has joined. So an operator
//! can take replicas away before a cluster shrinks.
use super::{
    controller_client::ControllerClient,
    offsets_replicas::{missing_replicas, request},
};
use crate::context::{
    NodeContext,
    part_topics::{self, MIN_IN_SYNC, SAFE_MIN_IN_SYNC, SAFE_REPLICAS},
};
use ::metadata::{
    ConfigResource, ConfigResourceType, MetadataImage, Topic, controller::config_operation,
};
use base::{CollectOrdered, TopicId};
use protocol::{
    ErrorCode, IncrementalAlterConfigsRequest,
    incremental_alter_configs::request::{AlterConfigsResource, AlterableConfig},
};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use wire::Text;

const INTERVAL: Duration = Duration::from_secs(1);
/// The pause after the controller has refused a request, or has not answered.
const BACKOFF: Duration = Duration::from_secs(10);

/// Where a topic stands after a look at it.
enum Outcome {
    Complete,
    /// It waits for brokers, for copies, or for another broker's request.
    Pending,
    Failed,
}

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<NodeContext>, controller: Arc<ControllerClient>) {
    let mut known_brokers = BTreeSet::new();
    let mut complete = BTreeSet::<TopicId>::new();
    let mut checked_offset = None;

    loop {
        tokio::time::sleep(INTERVAL).await;
        let image = node.image();
        if checked_offset.replace(image.next_offset()) == Some(image.next_offset()) {
            continue;
        }

        let brokers = image.brokers().map(|broker| broker.id).collect_set();
        if !brokers.is_subset(&known_brokers) {
            complete.clear();
        }
        known_brokers = brokers;
        complete.retain(|id| image.topic(*id).is_some());
        if known_brokers.len() < 2 {
            continue;
        }

        let mut due = Vec::new();
        for topic in image.topics() {
            if !complete.contains(&topic.id) && part_topics::should_grow(&image, &topic.name) {
                due.push(Arc::clone(topic));
            }
        }

        let mut has_failed = false;
        for topic in &due {
            match grow(&node, &controller, &image, topic).await {
                Outcome::Complete => {
                    complete.insert(topic.id);
                }
                Outcome::Pending => {}
                Outcome::Failed => has_failed = true,
            }
        }
        if has_failed {
            checked_offset = None;
            tokio::time::sleep(BACKOFF).await;
        }
    }
}

/// Takes the next step for one topic.
async fn grow(
    node: &NodeContext,
    controller: &ControllerClient,
    image: &MetadataImage,
    topic: &Arc<Topic>,
) -> Outcome {
    let replicas = topic
        .partitions
        .values()
        .map(|partition| partition.replication_factor())
        .min()
        .unwrap_or(SAFE_REPLICAS);

    if replicas < SAFE_REPLICAS {
        if replicas >= image.live_brokers().count() {
            return Outcome::Pending;
        }
        let moves = missing_replicas(node, image, topic, SAFE_REPLICAS);
        if !moves.is_empty() && !request(controller, &topic.name, &moves).await {
            return Outcome::Failed;
        }
        return Outcome::Pending;
    }

    let resource = ConfigResource::topic(topic.name.clone());
    if image.config_value(&resource, MIN_IN_SYNC).is_some() || !part_topics::lacks_minimum(node) {
        return Outcome::Complete;
    }
    let leader = topic.partition(0).and_then(|first| first.leader);
    if leader != Some(node.node_id) {
        return Outcome::Pending;
    }
    require_two_in_sync(controller, &topic.name).await
}

async fn require_two_in_sync(controller: &ControllerClient, topic: &Text) -> Outcome {
    let minimum = AlterableConfig {
        name: Text::from_static(MIN_IN_SYNC),
        config_operation: config_operation::SET,
        value: Some(Text::from_static(SAFE_MIN_IN_SYNC)),
    };
    let change = IncrementalAlterConfigsRequest {
        resources: vec![AlterConfigsResource {
            resource_type: ConfigResourceType::Topic.to_wire(),
            resource_name: topic.clone(),
            configs: vec![minimum],
        }],
        validate_only: false,
    };

    let response = match controller.send_and_apply(change).await {
        Ok(response) => response,
        Err(error) => {
            tracing::warn!(%topic, %error, "cannot set {MIN_IN_SYNC}");
            return Outcome::Failed;
        }
    };

    // A refusal would come again, so it is logged once.
    for result in &response.responses {
        match ErrorCode(result.error_code) {
            ErrorCode::NONE => tracing::info!(%topic, "the topic now needs two replicas in sync"),
            code => tracing::warn!(
                %code,
                reason = result.error_message.as_deref(),
                "records of {topic} count as safe with one copy; run `mainstem config set topic \
                 {topic} {MIN_IN_SYNC}={SAFE_MIN_IN_SYNC}`"
            ),
        }
    }
    Outcome::Complete
}
