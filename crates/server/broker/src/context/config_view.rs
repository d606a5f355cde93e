//! Settings as they hold here: the cluster's metadata over this server's file, in the words of the
//! `config` crate.
use crate::context::NodeContext;
use ::metadata::{ConfigResource, ConfigResourceType, ConfigValues, MetadataImage};
use base::CollectOrdered;
use config::{Entry, GroupSettings, Layers, Properties, RecordLimits, TopicConfig};
use std::sync::Arc;
use wire::Text;

impl NodeContext {
    /// Returns the settings of a group: its own, or else the broker's, within the broker's bounds.
    pub(crate) fn group_settings(&self, group_id: &str) -> Arc<GroupSettings> {
        let image = self.image();
        self.group_settings
            .get(&image, group_id, |own| group_settings(self, &image, own).0)
    }
}

/// The settings of brokers that were made while the cluster ran, as text.
struct Dynamic {
    cluster: Properties,
    broker: Properties,
}

impl Dynamic {
    fn of(node: &NodeContext, image: &MetadataImage) -> Self {
        let set = |resource| {
            image
                .config(&resource)
                .map(to_properties)
                .unwrap_or_default()
        };
        Self {
            cluster: set(ConfigResource::CLUSTER),
            broker: set(ConfigResource::broker(node.node_id)),
        }
    }

    fn layers<'a>(&'a self, node: &'a NodeContext) -> Layers<'a> {
        Layers {
            file: &node.config.properties,
            cluster: &self.cluster,
            broker: &self.broker,
        }
    }
}

pub(crate) fn to_properties(values: &ConfigValues) -> Properties {
    values
        .iter()
        .map(|(key, value)| (key.to_string(), value.to_string()))
        .collect_map()
}

/// What the logs of a topic go by.
pub(crate) fn topic_config(node: &NodeContext, image: &MetadataImage, topic: &Text) -> TopicConfig {
    topic_config_and_errors(node, image, topic).0
}

/// The same when it is new here, with a word in the log for each value that cannot be read.
pub(crate) fn new_topic_config(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &Text,
) -> TopicConfig {
    let (config, errors) = topic_config_and_errors(node, image, topic);
    for error in errors {
        tracing::error!(%topic, %error, "a stored setting cannot be read; until it is set anew, its default holds, or \
             nothing is removed by it");
    }
    config
}

fn topic_config_and_errors(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &Text,
) -> (TopicConfig, Vec<config::Error>) {
    let own = set_on_topic(node, image, topic);
    Dynamic::of(node, image)
        .layers(node)
        .topic_config_and_errors(&own)
}

/// The settings that a topic with `own` values would have.
pub(crate) fn proposed_topic_config(node: &NodeContext, own: &Properties) -> TopicConfig {
    Dynamic::of(node, &node.image())
        .layers(node)
        .topic_config_and_errors(own)
        .0
}

/// A topic's limits for single records.
pub(crate) fn record_limits(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &Text,
) -> RecordLimits {
    let own = set_on_topic(node, image, topic);
    let (limits, errors) = Dynamic::of(node, image).layers(node).record_limits(&own);
    for error in errors {
        tracing::error!(%topic, %error, "a stored setting cannot be read; until it is set anew, its default holds");
    }
    limits
}

/// The settings of a group that has `own` values, and a sentence for each stored value that is not
/// in force as it is.
pub(crate) fn group_settings(
    node: &NodeContext,
    image: &MetadataImage,
    own: &ConfigValues,
) -> (GroupSettings, Vec<String>) {
    let (mut settings, errors) = Dynamic::of(node, image)
        .layers(node)
        .group_settings(&to_properties(own));
    let limited = node.config.limit_group_settings(&mut settings).into_iter();
    let limited = limited.map(|key| {
        format!("`{key}` is outside this broker's bounds, so the nearest bound is in force")
    });
    let unreadable = errors
        .iter()
        .map(|error| format!("{error}; the default is in force"));
    (settings, unreadable.chain(limited).collect())
}

pub(crate) fn of_topic(node: &NodeContext, own: &ConfigValues) -> Vec<Entry> {
    Dynamic::of(node, &node.image())
        .layers(node)
        .describe_topic(&to_properties(own))
}

pub(crate) fn of_existing_topic(
    node: &NodeContext,
    image: &MetadataImage,
    topic: &Text,
) -> Vec<Entry> {
    Dynamic::of(node, image)
        .layers(node)
        .describe_topic(&set_on_topic(node, image, topic))
}

pub(crate) fn of_broker(node: &NodeContext) -> Vec<Entry> {
    Dynamic::of(node, &node.image())
        .layers(node)
        .describe_broker()
}

pub(crate) fn of_cluster_default(node: &NodeContext) -> Vec<Entry> {
    Dynamic::of(node, &node.image())
        .layers(node)
        .describe_cluster()
}

pub(crate) fn of_group(node: &NodeContext, group: &Text) -> Vec<Entry> {
    let own = set_on(node, ConfigResourceType::Group, group);
    Dynamic::of(node, &node.image())
        .layers(node)
        .describe_group(&own)
}

pub(crate) fn of_client_metrics(node: &NodeContext, subscription: &Text) -> Vec<Entry> {
    config::describe_client_metrics(&set_on(
        node,
        ConfigResourceType::ClientMetrics,
        subscription,
    ))
}

fn set_on_topic(node: &NodeContext, image: &MetadataImage, topic: &Text) -> Properties {
    let mut own = image
        .config(&ConfigResource::topic(topic.clone()))
        .map(to_properties)
        .unwrap_or_default();
    if let Some(audit_topic) = node.audit_topic_named(topic) {
        audit_topic.fix_settings(&mut own);
    }
    own
}

fn set_on(node: &NodeContext, resource_type: ConfigResourceType, name: &Text) -> Properties {
    let resource = ConfigResource {
        resource_type,
        name: name.clone(),
    };
    node.image()
        .config(&resource)
        .map(to_properties)
        .unwrap_or_default()
}
