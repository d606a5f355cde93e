//! Creates the topics that an application needs, and finds out how many partitions there are.

use super::config::Config;
use crate::{
    model::error::Error,
    planning::layout::{Layout, TopicMetadata, TopicsByName},
    processing::topology::Topology,
};
use base::CollectOrdered;
use client::{
    Admin, ErrorCode, OnUnknownTopic,
    admin::{CreateOptions, DescribeTopicsOptions, NewTopic, TopicRef},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::{sleep, timeout};

/// How long brokers may take until all of them know a new topic.
const METADATA_TIMEOUT: Duration = Duration::from_secs(30);
/// For how long an input topic may seem to be missing that somebody has just created.
pub(crate) const SOURCE_TOPIC_TIMEOUT: Duration = Duration::from_secs(3);
const PAUSE: Duration = Duration::from_millis(100);

/// The settings with which a topic is created.
fn configs(own: &[(&'static str, String)], config: &Config) -> Vec<(String, String)> {
    let own = own
        .iter()
        .map(|(key, value)| ((*key).to_owned(), value.clone()));
    let mut configs: BTreeMap<String, String> = own.collect_map();
    configs.extend(config.topic_settings.clone());
    configs.into_iter().collect()
}

/// Creates the topics that are missing, and returns the layout. Other instances do the same at the
/// same time.
///
/// `before` is the layout with which the instance has run so far.
pub(crate) async fn prepare(
    admin: &Admin,
    topology: &Topology,
    config: &Config,
    before: Option<&Layout>,
) -> Result<Layout, Error> {
    let began = Instant::now();
    let mut layout = loop {
        let existing = existing(admin, topology, &config.application_id).await?;
        match Layout::plan(topology, &config.application_id, &existing, before) {
            Err(Error::Topics(_)) if began.elapsed() < SOURCE_TOPIC_TIMEOUT => sleep(PAUSE).await,
            planned => break planned?,
        }
    };

    let missing: Vec<NewTopic> = layout
        .own
        .iter()
        // A pattern without a match has no tasks yet.
        .filter(|topic| topic.partitions > 0 && !layout.topics.contains_key(&topic.name))
        .map(|topic| NewTopic {
            name: topic.name.to_string(),
            partitions: Some(topic.partitions),
            replication_factor: config.replication_factor,
            configs: configs(&topic.configs, config),
            ..NewTopic::default()
        })
        .collect();

    if missing.is_empty() {
        return Ok(layout);
    }
    for (name, created) in admin
        .create_topics(&missing, CreateOptions::default())
        .await
    {
        match created {
            Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => {}
            created => drop(created?),
        }

        let spread = async {
            loop {
                match admin
                    .cluster()
                    .fresh_topic(&name, OnUnknownTopic::Fail)
                    .await
                {
                    Ok(topic) => return topic,
                    Err(_) => sleep(PAUSE).await,
                }
            }
        };

        let Ok(topic) = timeout(METADATA_TIMEOUT, spread).await else {
            return Err(client::Error::UnknownTopic(name).into());
        };
        layout
            .topics
            .insert(Arc::clone(&topic.name), TopicMetadata::from(&*topic));
    }
    Ok(layout)
}

/// Returns the topics of the topology that exist. Only patterns need all topics, which the client
/// then keeps in memory.
async fn existing(
    admin: &Admin,
    topology: &Topology,
    application_id: &str,
) -> Result<TopicsByName, client::Error> {
    if topology.has_patterns() {
        let all = admin.list_topics().await?;
        return Ok(all
            .iter()
            .map(|topic| (Arc::clone(&topic.name), TopicMetadata::from(&**topic)))
            .collect_map());
    }

    let mut names = BTreeSet::new();
    for part in topology.subtopologies(application_id) {
        let changelogs = part.changelogs.iter().map(|changelog| &changelog.topic);
        let all = part
            .inputs()
            .chain(&part.repartition_sinks)
            .chain(changelogs);
        names.extend(all.map(|name| TopicRef::Name(name.to_string())));
    }

    let mut topics = TopicsByName::new();
    for (_, described) in admin
        .describe_topics(&Vec::from_iter(names), DescribeTopicsOptions::default())
        .await
    {
        // A list of all topics would not have these either.
        let absent = [
            ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ErrorCode::TOPIC_AUTHORIZATION_FAILED,
            ErrorCode::INVALID_TOPIC_EXCEPTION,
        ];
        let topic = match described {
            Err(error) if error.code().is_some_and(|code| absent.contains(&code)) => continue,
            described => described?,
        };
        topics.insert(topic.name.as_str().into(), TopicMetadata::from(&topic));
    }
    Ok(topics)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_application_can_change_the_settings_of_its_topics() {
        let own = [
            ("cleanup.policy", "compact".to_owned()),
            ("retention.ms", "1000".to_owned()),
        ];
        let topic_settings = [("retention.ms".to_owned(), "-1".to_owned())].into();
        let config = Config {
            topic_settings,
            ..Config::new("a", "localhost:9092").unwrap()
        };
        let expected = [("cleanup.policy", "compact"), ("retention.ms", "-1")];
        assert_eq!(
            configs(&own, &config),
            expected.map(|(key, value)| (key.to_owned(), value.to_owned()))
        );
    }
}
