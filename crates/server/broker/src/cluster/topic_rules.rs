//! Applies `mainstem.topic.rules` to what the controller is about to decide.
//!
//! The rules bind every client, because Connect and SQL create a team's topics as their own users.
use crate::context::{NodeContext, config_view, internal_topics};
use ::metadata::{ConfigResource, MetadataImage, controller::ProposedTopic};
use base::CollectOrdered;
use config::{TopicRules, TopicShape, Value};

const SETTING: &str = "mainstem.topic.rules";

pub(super) fn check(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &ProposedTopic<'_>,
) -> Result<(), String> {
    // No rule may keep the coordinators from working.
    if internal_topics::is_internal(topic.name) || topic.name == telemetry::audit::TOPIC {
        return Ok(());
    }

    let rules = rules(node, image)?;
    if !rules.cover(topic.name) {
        return Ok(());
    }

    let old = ProposedTopic::unchanged(image, topic.name).map(|old| shape(node, &old));
    rules.check(topic.name, old.as_ref(), &shape(node, topic))?;

    let added = topic.partitions - old.map_or(0, |old| old.partitions);
    rules.check_total(topic.name, added, |first| {
        image
            .topics_from(first)
            .map(|other| (other.name.as_str(), other.partitions.len()))
    })
}

/// Reads the image of the decision, so that a rule counts from the next request on.
fn rules(node: &NodeContext, image: &MetadataImage) -> Result<TopicRules, String> {
    let dynamic = image
        .config_value(&ConfigResource::broker(node.node_id), SETTING)
        .or_else(|| image.config_value(&ConfigResource::CLUSTER, SETTING));
    let text = match dynamic {
        Some(text) => text.as_str(),
        None => node
            .config
            .properties
            .get(SETTING)
            .map_or("", String::as_str),
    };

    TopicRules::parse(text).ok_or_else(|| {
        format!("this controller cannot read `{SETTING}`; ask an administrator to set it again")
    })
}

fn shape(node: &NodeContext, topic: &ProposedTopic<'_>) -> TopicShape {
    let entries = config_view::of_topic(node, &topic.configs).into_iter();
    TopicShape {
        partitions: topic.partitions,
        replicas: topic.replication_factor,
        settings: entries
            .filter_map(|it| Some((it.name, it.value?)))
            .collect_map(),
    }
}
