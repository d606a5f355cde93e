//! Protects a service's topic of definitions, such as schemas, from a power cut on all brokers,
//! and from the loss of one.
use super::{
    Admin, ConfigChange, ConfigSource, CreateOptions, DescribeConfigsOptions, NewTopic, Resource,
};
use crate::{Error, ErrorCode, OnUnknownTopic};
use std::time::Duration;

const DURABILITY: &str = "mainstem.durability";
/// Apache Kafka knows this setting too, so the topic can still be moved there.
const FLUSH_MESSAGES: &str = "flush.messages";

const SAFE_REPLICAS: i16 = 3;

/// Brokers learn of a new topic a moment after its creator.
const MAX_RETRIES: u32 = 50;
const BACKOFF: Duration = Duration::from_millis(100);

impl Admin {
    /// Returns the replication factor that gives a new topic three replicas, as far as there are
    /// brokers. It is `None` if the cluster's own choice is as good, because Mainstem's brokers add
    /// replicas later only to a topic whose number was left to them.
    #[doc(hidden)]
    pub async fn safe_replication_factor(&self, topic: &str) -> Option<i16> {
        let brokers = self.cluster().metadata().brokers.len();
        let wanted = i16::try_from(brokers).map_or(SAFE_REPLICAS, |it| it.min(SAFE_REPLICAS));
        if wanted <= 1 {
            return None;
        }

        let open = NewTopic {
            name: topic.to_owned(),
            partitions: Some(1),
            ..NewTopic::default()
        };
        let options = CreateOptions {
            validate_only: true,
        };
        match Box::pin(self.create_topic(&open, options)).await {
            Ok(validated) if validated.replication_factor >= Some(wanted) => None,
            // The cluster asks for more replicas than it has brokers so far.
            Err(error) if error.code() == Some(ErrorCode::INVALID_REPLICATION_FACTOR) => None,
            _ => Some(wanted),
        }
    }

    /// Has Mainstem's brokers flush each record of a replicated topic before they acknowledge it.
    /// A failure is only logged, because the service can run without the right to change settings.
    #[doc(hidden)]
    pub async fn flush_definitions(&self, topic: &str) {
        if config::is_definition_topic(topic) {
            return;
        }

        let mut retries = 0;
        while let Err(error) = Box::pin(self.turn_on_flushes(topic)).await {
            if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) && retries < MAX_RETRIES
            {
                retries += 1;
                tokio::time::sleep(BACKOFF).await;
                continue;
            }

            tracing::warn!(
                topic, %error,
                "cannot make sure that the topic survives a power cut on all brokers; set \
                 `flush.messages=1` on it"
            );
            return;
        }
    }

    async fn turn_on_flushes(&self, topic: &str) -> Result<(), Error> {
        // A single replica is flushed by default.
        let found = self
            .cluster()
            .fresh_topic(topic, OnUnknownTopic::Fail)
            .await?;
        if found.partitions.iter().all(|it| it.replicas.len() == 1) {
            return Ok(());
        }

        let resource = Resource::Topic(topic.to_owned());
        let options = DescribeConfigsOptions {
            names: Some(vec![DURABILITY.to_owned(), FLUSH_MESSAGES.to_owned()]),
            ..DescribeConfigsOptions::default()
        };
        let entries = self
            .describe_configs(std::slice::from_ref(&resource), &options)
            .await
            .only()?;

        // Other brokers have no such entry, and hosted ones often refuse the change.
        let lacks_flushes = entries
            .iter()
            .any(|entry| entry.name == DURABILITY && entry.value.as_deref() != Some("flush"));
        let is_chosen = entries
            .iter()
            .any(|entry| entry.source == ConfigSource::Topic);
        if !lacks_flushes || is_chosen {
            return Ok(());
        }

        let change = ConfigChange::Set(FLUSH_MESSAGES.to_owned(), "1".to_owned());
        self.alter_configs(&[(resource, vec![change])], false)
            .await
            .only()
    }
}
