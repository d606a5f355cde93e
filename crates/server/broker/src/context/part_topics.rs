//! The replicas of the topics in which the parts keep their state: schemas, connectors, and SQL's
//! statements, tables and views.
//!
//! Applications' topics have one replica by default, as in Kafka. The loss of a part's topic would
//! take all of that part with it, so these get three as far as there are brokers, and then need two
//! in sync. `part_replicas` completes those that began in a smaller cluster.
//!
//! A creator that asks for fewer replicas is obeyed. Its topic gets `min.insync.replicas=1` as its
//! own setting, and such a topic is left as it is.
use crate::context::{NodeContext, config_view, internal_topics::first_replicas};
use ::metadata::{ConfigResource, MetadataImage, controller::NewTopic};
use config::{Properties, ServerConfig};
use wire::Text;

/// So many replicas let a topic take writes while one broker is down, and still have two copies.
pub(crate) const SAFE_REPLICAS: usize = 3;
pub(crate) const MIN_IN_SYNC: &str = "min.insync.replicas";
/// The value of [`MIN_IN_SYNC`] that goes with [`SAFE_REPLICAS`].
pub(crate) const SAFE_MIN_IN_SYNC: &str = "2";

/// Fills in what a new topic leaves open if it belongs to a part.
pub(crate) fn complete(topic: &mut NewTopic, node: &NodeContext, registered_brokers: usize) {
    let has_setting = |key: &str| topic.configs.iter().any(|(given, _)| **given == *key);
    if !config::is_part_topic(&topic.name) && !has_setting(copies::WRITER) {
        return;
    }
    let has_minimum = has_setting(MIN_IN_SYNC);

    let is_open = topic.assignments.is_empty() && topic.replication_factor == -1;
    if is_open {
        let image = node.image();
        let cordoned = image
            .brokers()
            .filter(|broker| !broker.has_uncordoned_directory())
            .count();
        let usable_brokers = registered_brokers.saturating_sub(cordoned);
        topic.replication_factor = default_replicas(&node.config, usable_brokers);
    }
    if has_minimum {
        return;
    }

    let replicas = match topic.assignments.first() {
        Some(assignment) => assignment.replicas.len(),
        None => usize::try_from(topic.replication_factor).unwrap_or(0),
    };
    let minimum = match replicas {
        SAFE_REPLICAS.. => lacks_minimum(node).then_some(SAFE_MIN_IN_SYNC),
        _ if is_open => None,
        // The mark of a chosen number must not lower the cluster's minimum.
        2 => (cluster_minimum(node) == 1).then_some("1"),
        _ => Some("1"),
    };
    if let Some(minimum) = minimum {
        let setting = (
            Text::from_static(MIN_IN_SYNC),
            Some(Text::from_static(minimum)),
        );
        topic.configs.push(setting);
    }
}

/// Whether a topic belongs to a part, and nobody has chosen to do with a single copy of it.
pub(crate) fn should_grow(image: &MetadataImage, topic: &Text) -> bool {
    let resource = ConfigResource::topic(topic.clone());
    let setting = |key: &str| image.config_value(&resource, key);

    let belongs_to_part = config::is_part_topic(topic) || setting(copies::WRITER).is_some();
    belongs_to_part && setting(MIN_IN_SYNC).is_none_or(|minimum| minimum.trim() != "1")
}

/// Whether the cluster would acknowledge a single copy only because nobody has set a minimum.
pub(crate) fn lacks_minimum(node: &NodeContext) -> bool {
    !node.config.properties.contains_key(MIN_IN_SYNC) && cluster_minimum(node) == 1
}

fn cluster_minimum(node: &NodeContext) -> i64 {
    let defaults = config_view::proposed_topic_config(node, &Properties::new());
    defaults.min_insync_replicas.into()
}

/// Returns the number of replicas of a new topic. It is never less than that of the offsets or of
/// an application's topic, and the creator waits for brokers where those would.
fn default_replicas(config: &ServerConfig, brokers: usize) -> i16 {
    let possible = i64::try_from(brokers.clamp(1, SAFE_REPLICAS)).unwrap_or(1);
    let replicas = [
        "offsets.topic.replication.factor",
        "default.replication.factor",
    ]
    .map(|key| first_replicas(key, config, brokers))
    .into_iter()
    .fold(possible, i64::max);
    i16::try_from(replicas).unwrap_or(i16::MAX)
}
