//! Pure: keeps a restored cluster from deleting what was restored.
//!
//! The brokers' files have defaults for topics, and may be lost with the disks. So a point has
//! those that decide what is deleted.
use crate::Point;
use base::CollectOrdered;
use config::{Layers, Properties, TopicConfig};
use metadata::{ConfigResource, MetadataImage, Record};
use protocol::metadata_records::ConfigRecord;
use wire::Text;

/// Settings of topics, each with the broker's setting that is its default.
const DEFAULTS: [(&str, &str); 5] = [
    ("retention.ms", "log.retention.ms"),
    ("retention.bytes", "log.retention.bytes"),
    ("cleanup.policy", "log.cleanup.policy"),
    ("delete.retention.ms", "log.cleaner.delete.retention.ms"),
    ("min.compaction.lag.ms", "log.cleaner.min.compaction.lag.ms"),
];
/// This setting cannot be set cluster-wide, so a restore can only warn about it.
const OFFSETS_RETENTION: &str = "offsets.retention.minutes";

/// Returns the values that a broker's file gives these defaults.
pub(crate) fn defaults(file: &Properties) -> Vec<(String, String)> {
    let none = Properties::new();
    let entries = Layers {
        file,
        cluster: &none,
        broker: &none,
    }
    .describe_topic(&none);
    let value = |name: &str| {
        entries
            .iter()
            .find(|entry| entry.name == name)?
            .value
            .clone()
    };

    let all = DEFAULTS
        .map(|(name, key)| (key, value(name)))
        .into_iter()
        .chain([(OFFSETS_RETENTION, file.get(OFFSETS_RETENTION).cloned())]);
    all.filter_map(|(key, value)| Some((key.to_owned(), value?)))
        .collect()
}

/// Returns cluster-wide settings for the defaults that the earlier file had, and the new one lacks.
pub(crate) fn inherit(
    point: &Point,
    image: &MetadataImage,
    file: &Properties,
    warnings: &mut Vec<String>,
) -> Vec<Record> {
    let new = defaults(file);
    let built_in = defaults(&Properties::new());

    let mut records = Vec::new();
    for (key, value) in point.defaults.iter().filter(|old| !new.contains(old)) {
        // A cluster-wide setting overrides both files.
        if image.config_value(&ConfigResource::CLUSTER, key).is_some() {
            continue;
        }

        // The file may set the value under a synonym, such as `log.retention.hours`.
        let is_unset = !file.contains_key(key)
            && new
                .iter()
                .any(|entry| entry.0 == *key && built_in.contains(entry));

        let outcome = if is_unset {
            records.push(setting(&ConfigResource::CLUSTER, key, value));
            "it becomes a cluster-wide setting, unless the controllers' files have it"
        } else {
            "this node's differs"
        };
        warnings.push(format!(
            "the earlier brokers' file had {key}={value}; {outcome}"
        ));
    }
    records
}

/// Returns the topics that delete records by their age, each with that age in milliseconds.
pub(crate) fn expiring_topics(image: &MetadataImage, file: &Properties) -> Vec<(Text, u128)> {
    let mut topics = Vec::new();
    for topic in image.topics() {
        let config = topic_config(image, file, &topic.name);
        if config.cleanup_policy.delete
            && let Some(retention) = config.retention_ms
        {
            topics.push((topic.name.clone(), retention.as_millis()));
        }
    }
    topics
}

/// Returns the effective settings of a topic: its own, then the cluster's, then the file's.
pub(crate) fn topic_config(image: &MetadataImage, file: &Properties, topic: &Text) -> TopicConfig {
    let settings = |resource| -> Properties {
        image
            .config(&resource)
            .into_iter()
            .flatten()
            .map(|(key, value)| (key.to_string(), value.to_string()))
            .collect_map()
    };
    Layers {
        file,
        cluster: &settings(ConfigResource::CLUSTER),
        broker: &Properties::new(),
    }
    .topic_config(&settings(ConfigResource::topic(topic.clone())))
}

/// Returns the metadata record that sets one value.
pub(crate) fn setting(resource: &ConfigResource, key: &str, value: &str) -> Record {
    let resource_type = resource.resource_type.to_wire();
    let resource_name = resource.name.clone();
    ConfigRecord {
        resource_type,
        resource_name,
        name: Text::copy_from(key),
        value: Some(Text::copy_from(value)),
    }
    .into()
}
