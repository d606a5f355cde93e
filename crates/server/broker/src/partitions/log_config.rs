//! Pure: the settings of a topic's logs, including the flushes that the platform's own state needs.
use crate::context::internal_topics::TRANSACTIONS_TOPIC;
use config::TopicConfig;
use storage::{Durability, LogConfig};

/// Returns the settings for a log of this topic.
///
/// The rules go by name and are not stored with the topic. So they also hold for topics that an
/// earlier release, Apache Kafka or a client without the right to change settings has created.
pub(crate) fn log_config(topic: &str, config: &TopicConfig, replicas: usize) -> LogConfig {
    let mut log = LogConfig::new(config, replicas);

    // The coordinator's records are part of no transaction, but each decides about one.
    let decides_transactions =
        topic == TRANSACTIONS_TOPIC && log.durability == Durability::FlushTransactions;
    if decides_transactions || config::is_definition_topic(topic) {
        log.durability = Durability::Flush;
    }
    log
}
