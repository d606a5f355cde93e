//! Gives the topics of the coordinators and of the audit log the replicas that their settings ask
//! for, if they were created with fewer.
//!
//! The broker that leads a partition requests its new replicas. It does so after its own start and
//! after a broker has joined, until the topic is complete. So an operator can take replicas away
//! before a cluster shrinks.
use super::{balancer::view, controller_client::ControllerClient};
use crate::context::{
    NodeContext,
    internal_topics::{OFFSETS_TOPIC, SHARE_TOPIC, TRANSACTIONS_TOPIC},
};
use ::metadata::{MetadataImage, Topic};
use balance::{Goal, Move};
use base::CollectOrdered;
use std::{collections::BTreeSet, sync::Arc, time::Duration};

const INTERVAL: Duration = Duration::from_secs(1);
/// Each topic with the setting for its number of replicas.
const TOPICS: [(&str, &str); 4] = [
    (OFFSETS_TOPIC, "offsets.topic.replication.factor"),
    (
        TRANSACTIONS_TOPIC,
        "transaction.state.log.replication.factor",
    ),
    (
        SHARE_TOPIC,
        "share.coordinator.state.topic.replication.factor",
    ),
    (telemetry::audit::TOPIC, "offsets.topic.replication.factor"),
];

/// Runs until it is aborted.
pub(crate) async fn run(node: Arc<NodeContext>, controller: Arc<ControllerClient>) {
    let [offsets, transactions, share, audit] =
        TOPICS.map(|(name, setting)| complete(&node, &controller, name, setting));
    tokio::join!(offsets, transactions, share, audit);
}

async fn complete(node: &NodeContext, controller: &ControllerClient, name: &str, setting: &str) {
    let configured = node
        .config
        .number(setting)
        .ok()
        .and_then(|count| usize::try_from(count).ok())
        .unwrap_or(1);
    let mut known = BTreeSet::new();
    let mut is_due = true;
    let mut has_warned = false;
    let mut checked = None;

    loop {
        tokio::time::sleep(INTERVAL).await;
        let image = node.image();
        let before = std::mem::replace(
            &mut known,
            image.brokers().map(|broker| broker.id).collect_set(),
        );
        is_due |= !known.is_subset(&before);

        let Some(topic) = image.topic_named(name) else {
            continue;
        };
        if !is_due || checked.replace(image.next_offset()) == Some(image.next_offset()) {
            continue;
        }

        let replicas = topic
            .partitions
            .values()
            .map(|partition| partition.replication_factor())
            .min()
            .unwrap_or(configured);
        is_due = replicas < configured;

        // One replica is all that a node can have that is alone, and that nobody has asked for
        // more.
        let is_expected = known.len() == 1
            && controller.voter().is_some()
            && !node.config.properties.contains_key(setting);
        if is_due && !is_expected && !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                replicas,
                configured,
                "{name} has fewer replicas than {setting}; it gets the others as soon as there \
                 are enough brokers"
            );
        }

        let moves = if is_due {
            missing_replicas(node, &image, topic, configured)
        } else {
            Vec::new()
        };
        if !moves.is_empty() {
            request(controller, name, &moves).await;
            checked = None;
        }
    }
}

/// Returns the moves that add replicas to the partitions that this broker leads.
pub(super) fn missing_replicas(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &Arc<Topic>,
    configured: usize,
) -> Vec<Move> {
    let cluster = view::of(image, [topic]);
    let available = cluster
        .brokers
        .values()
        .filter(|broker| broker.is_available())
        .count();
    let mut moves = balance::plan(
        &cluster,
        &Goal::replicate([(*topic.name).into()], configured.min(available)),
    )
    .moves;
    moves.retain(|planned| {
        let is_led_here = cluster.partitions[&planned.partition].leader == Some(node.node_id);
        is_led_here && planned.running.is_none() && planned.to.len() > planned.from.len()
    });
    moves
}

/// Returns whether the controller has accepted the moves, and logs why not.
pub(super) async fn request(controller: &ControllerClient, name: &str, moves: &[Move]) -> bool {
    let request = view::reassignments(
        moves
            .iter()
            .map(|planned| (&planned.partition, Some(&planned.to[..]))),
    );
    let response = match controller.send_and_apply(request).await {
        Ok(response) => response,
        Err(error) => {
            tracing::warn!(%error, "cannot add replicas to {name}");
            return false;
        }
    };
    let partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partitions);
    let mut results = partitions.map(|partition| (partition.error_code, &partition.error_message));

    match results
        .find(|(code, _)| *code != 0)
        .unwrap_or((response.error_code, &response.error_message))
    {
        (0, _) => {
            tracing::info!(partitions = moves.len(), "{name} gets more replicas");
            true
        }
        (code, message) => {
            tracing::warn!(
                code,
                reason = message.as_deref(),
                "cannot add replicas to {name}"
            );
            false
        }
    }
}
