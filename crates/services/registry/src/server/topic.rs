//! Creates the topic of the schemas, and checks that it loses none.

use super::Error;
use crate::settings::TopicSettings;
use client::{
    Admin, Cluster, ErrorCode, OnUnknownTopic, Topic, TopicPartition,
    admin::{
        ConfigChange, ConfigSource, CreateOptions, DescribeConfigsOptions, IsolationLevel,
        NewTopic, OffsetSpec, Resource,
    },
};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// Pause until a broker is asked again for a topic that was just created.
const BACKOFF: Duration = Duration::from_millis(20);

pub(super) async fn find(cluster: &Cluster, name: &str) -> Result<Option<Arc<Topic>>, Error> {
    match cluster.fresh_topic(name, OnUnknownTopic::Fail).await {
        Err(client::Error::UnknownTopic(_)) => Ok(None),
        found => Ok(Some(found?)),
    }
}

/// As in Confluent's registry, the topic gets fewer replicas if the cluster has fewer brokers. If
/// the cluster's default is higher, it waits for enough brokers instead.
pub(super) async fn create(
    cluster: &Cluster,
    settings: &TopicSettings,
) -> Result<Arc<Topic>, Error> {
    let brokers = i16::try_from(cluster.metadata().brokers.len()).unwrap_or(i16::MAX);
    let replication_factor = match settings.replication_factor {
        Some(wanted) if wanted.min(3) <= brokers => Some(wanted.min(brokers)),
        // A lower number than was set would keep the brokers from adding replicas later.
        _ => {
            Admin::new(cluster)
                .safe_replication_factor(&settings.name)
                .await
        }
    };
    let new = NewTopic {
        name: settings.name.clone(),
        partitions: Some(1),
        replication_factor,
        configs: settings.configs.clone(),
        ..NewTopic::default()
    };

    loop {
        match Admin::new(cluster)
            .create_topic(&new, CreateOptions::default())
            .await
        {
            Ok(_) => {
                break tracing::info!(topic = settings.name, "created a topic of the registry");
            }
            Err(error) if error.code() == Some(ErrorCode::TOPIC_ALREADY_EXISTS) => break,
            Err(error) if error.code() == Some(ErrorCode::INVALID_REPLICATION_FACTOR) => {
                tracing::warn!(%error, "waiting for more brokers");
                sleep(Duration::from_secs(1)).await;
            }
            Err(error) => return Err(error.into()),
        }
    }

    loop {
        if let Some(topic) = find(cluster, &settings.name).await? {
            return Ok(topic);
        }
        sleep(BACKOFF).await;
    }
}

pub(super) async fn check(
    cluster: &Cluster,
    topic: &Topic,
    settings: &TopicSettings,
) -> Result<(), Error> {
    let name = &settings.name;
    let partitions = topic.partitions.len();
    if partitions != 1 {
        return Err(Error::Topic(format!(
            "the topic `{name}` has {partitions} partitions, but the order of schemas needs \
             exactly one; name another topic in `kafkastore.topic`"
        )));
    }

    let replicas = topic.partitions[0].replicas.len();
    let wanted = settings.replication_factor.unwrap_or(0).unsigned_abs();
    if replicas < usize::from(wanted).min(cluster.metadata().brokers.len()) {
        tracing::warn!(
            topic = name,
            replicas,
            "the topic has fewer replicas than `kafkastore.topic.replication.factor`"
        );
    }

    Admin::new(cluster).flush_definitions(name).await;

    if settings.skips_validation {
        return Ok(());
    }
    let options = DescribeConfigsOptions {
        names: Some(vec!["cleanup.policy".to_owned()]),
        ..<_>::default()
    };
    let entries = loop {
        match Admin::new(cluster)
            .describe_configs(&[Resource::Topic(name.clone())], &options)
            .await
            .only()
        {
            Err(error) if error.code() == Some(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION) => {
                sleep(BACKOFF).await;
            }
            described => break described?,
        }
    };

    let is_inherited = entries
        .iter()
        .all(|entry| entry.source != ConfigSource::Topic);
    match entries.into_iter().next().and_then(|entry| entry.value) {
        Some(policy)
            if policy.trim() != "compact" && !(is_inherited && adopt(cluster, name).await) =>
        {
            Err(Error::Topic(format!(
                "the topic `{name}` has `cleanup.policy={policy}`, so retention would delete \
                 schemas; set `cleanup.policy=compact` on it"
            )))
        }
        _ => Ok(()),
    }
}

/// Makes a topic compacted that a broker has created with its defaults, because a client asked for
/// it or wrote saved records to it.
///
/// `_schemas` must have lost no record. A topic with another name must never have had one, because
/// it may be somebody else's, and compaction would delete its records.
async fn adopt(cluster: &Cluster, name: &str) -> bool {
    let admin = Admin::new(cluster);
    let must_be_zero = if name == "_schemas" {
        OffsetSpec::Earliest
    } else {
        OffsetSpec::Latest
    };
    let wanted = [(TopicPartition::new(name, 0), must_be_zero)].into();
    let listed = admin
        .list_offsets(&wanted, IsolationLevel::ReadUncommitted)
        .await
        .only();

    let compact = ConfigChange::Set("cleanup.policy".to_owned(), "compact".to_owned());
    let is_adopted = listed.is_ok_and(|listed| listed.offset == Some(0))
        && admin
            .alter_configs(&[(Resource::Topic(name.to_owned()), vec![compact])], false)
            .await
            .only()
            .is_ok();

    if is_adopted {
        tracing::info!(topic = name, "set `cleanup.policy=compact` on the topic");
    }
    is_adopted
}
