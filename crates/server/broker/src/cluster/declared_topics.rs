//! Creates the topics that the program which starts a broker has declared.
//!
//! The broker asks in its own name, so that needs no login. A topic that exists is never changed.
use super::topic_creation::TopicCreator;
use crate::context::NodeContext;
use ::metadata::{ConfigResource, MetadataImage};
use protocol::{
    CreateTopicsRequest, ErrorCode, Message,
    create_topics::request::{CreatableTopic, CreatableTopicConfig},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use wire::Text;

const TIMEOUT_MS: i32 = 10_000;
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// The errors of a cluster whose other nodes are still starting.
const TEMPORARY: [ErrorCode; 4] = [
    ErrorCode::INVALID_REPLICATION_FACTOR,
    ErrorCode::NOT_CONTROLLER,
    ErrorCode::REQUEST_TIMED_OUT,
    ErrorCode::THROTTLING_QUOTA_EXCEEDED,
];

/// A topic that is to exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeclaredTopic {
    /// The name of the topic.
    pub name: String,
    /// `None` takes `num.partitions`.
    pub partitions: Option<i32>,
    /// `None` takes `default.replication.factor`.
    pub replication_factor: Option<i16>,
    /// The topic's own settings.
    pub settings: BTreeMap<String, String>,
}

impl DeclaredTopic {
    fn to_request(&self) -> CreatableTopic {
        let configs = self
            .settings
            .iter()
            .map(|(key, value)| CreatableTopicConfig {
                name: Text::copy_from(key),
                value: Some(Text::copy_from(value)),
            });
        CreatableTopic {
            name: Text::copy_from(&self.name),
            num_partitions: self.partitions.unwrap_or(-1),
            replication_factor: self.replication_factor.unwrap_or(-1),
            configs: configs.collect(),
            ..Default::default()
        }
    }

    /// Names what the existing topic has otherwise. `None` if there is no such topic.
    fn differences(&self, image: &MetadataImage) -> Option<Vec<&str>> {
        let topic = image.topic_named(&self.name)?;
        let mut differences = Vec::new();
        if self
            .partitions
            .is_some_and(|count| usize::try_from(count) != Ok(topic.partitions.len()))
        {
            differences.push("partitions");
        }
        if self
            .replication_factor
            .is_some_and(|count| usize::try_from(count) != Ok(topic.replication_factor()))
        {
            differences.push("replicas");
        }

        let resource = ConfigResource::topic(topic.name.clone());
        for (key, value) in &self.settings {
            if image.config_value(&resource, key).map(Text::as_str) != Some(value.as_str()) {
                differences.push(key);
            }
        }
        Some(differences)
    }
}

/// The declared topics that do not exist yet.
pub(crate) struct MissingTopics {
    creator: Arc<TopicCreator>,
    topics: Vec<CreatableTopic>,
    /// The topics whose delay has been logged.
    delayed: BTreeSet<Text>,
}

impl MissingTopics {
    /// Also warns of the topics that exist, and differ from their declaration.
    pub(crate) fn find(
        node: &NodeContext,
        creator: Arc<TopicCreator>,
        declared: &[DeclaredTopic],
    ) -> Self {
        let image = node.image();
        let mut topics = Vec::new();
        for topic in declared {
            match topic.differences(&image).as_deref() {
                None => {
                    let mut request = topic.to_request();
                    creator.apply_own_defaults(&mut request);
                    topics.push(request);
                }
                Some([]) => {}
                Some(differences) => {
                    let differences = differences.join(", ");
                    tracing::warn!(topic = %topic.name, differences, "a topic differs from its declaration, and is not changed");
                }
            }
        }
        Self {
            creator,
            topics,
            delayed: BTreeSet::new(),
        }
    }

    /// Makes one attempt, and keeps the topics for which another is worthwhile.
    pub(crate) async fn create(&mut self) {
        if self.topics.is_empty() {
            return;
        }
        let request = CreateTopicsRequest {
            topics: self.topics.clone(),
            timeout_ms: TIMEOUT_MS,
            ..Default::default()
        };
        let version = *CreateTopicsRequest::VERSIONS.end();

        for result in self
            .creator
            .create(None, request, version, None)
            .await
            .topics
        {
            let topic = &result.name;
            let reason = result.error_message.as_deref().unwrap_or_default();
            match ErrorCode(result.error_code) {
                ErrorCode::NONE => tracing::info!(%topic, "a declared topic was created"),
                // Another broker has the same declaration.
                ErrorCode::TOPIC_ALREADY_EXISTS => {}
                code if TEMPORARY.contains(&code) => {
                    if self.delayed.insert(topic.clone()) {
                        tracing::warn!(%topic, reason, "a declared topic cannot be created yet");
                    }
                    continue;
                }
                code => tracing::error!(%topic, %code, reason, "a declared topic is refused"),
            }
            self.topics.retain(|missing| missing.name != *topic);
        }
    }

    /// Repeats the attempt until no topic is left.
    pub(crate) async fn retry(mut self) {
        while !self.topics.is_empty() {
            tokio::time::sleep(RETRY_INTERVAL).await;
            self.create().await;
        }
    }
}
