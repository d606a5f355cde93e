//! Asks the brokers what the caller may do, before a request that only adds advice or a detail.
//!
//! A refused request is a denial in the audit trail, and operators alert on those. The field of
//! authorized operations (KIP-430) causes none. If a broker does not tell, the request is tried.
use base::CollectOrdered;
use client::{
    Admin, Error, ErrorCode,
    admin::{
        AclOperation, DescribeClusterOptions, DescribeTopicsOptions, TopicDescription, TopicRef,
    },
};
use std::{collections::BTreeSet, time::Duration};
use tokio::time::timeout;

const TIMEOUT: Duration = Duration::from_secs(1);

/// The operations that the caller may do on one resource. `None` if they are not known.
#[derive(Clone, Debug, Default)]
pub struct Rights(Option<BTreeSet<AclOperation>>);

impl Rights {
    /// Returns the rights on the cluster. Brokers name none to a caller who may not describe it.
    pub async fn on_cluster(admin: &Admin) -> Self {
        let options = DescribeClusterOptions {
            authorized_operations: true,
            ..DescribeClusterOptions::default()
        };
        let described = timeout(TIMEOUT, admin.describe_cluster(options)).await;
        let cluster = described.ok().and_then(Result::ok);
        Self(cluster.and_then(|cluster| cluster.authorized_operations))
    }

    /// Returns the rights on a topic. A missing topic has none. The question itself needs
    /// `Describe`, which `Read`, `Write`, `Delete` and `Alter` include.
    pub async fn on_topic(admin: &Admin, topic: &str) -> Self {
        let mut described = describe(admin, &[topic.into()]).await;
        described
            .pop()
            .map_or_else(Self::default, |(_, result)| Self::of(result))
    }

    fn of(described: Result<TopicDescription, Error>) -> Self {
        match described {
            // The caller may describe the topic, so an empty set means that the broker does not
            // tell.
            Ok(topic) => Self(topic.authorized_operations.filter(|it| !it.is_empty())),
            Err(error) if error.is_timeout() || error.is_connection() => Self::default(),
            Err(_) => Self(Some(BTreeSet::new())),
        }
    }

    /// Whether the brokers are known to refuse the operation.
    pub fn lack(&self, operation: AclOperation) -> bool {
        self.0.as_ref().is_some_and(|it| !it.contains(&operation))
    }

    /// Returns the error with which the brokers are known to refuse an operation on the cluster.
    ///
    /// A caller without `Describe` is told no rights, and may still have `DescribeConfigs`. So the
    /// other requests of such a caller must be tried.
    pub fn check_on_cluster(&self, operation: AclOperation) -> Result<(), Error> {
        let is_certain = operation == AclOperation::Describe || !self.lack(AclOperation::Describe);
        if is_certain && self.lack(operation) {
            return Err(Error::Refused {
                subject: "the cluster".to_owned(),
                code: ErrorCode::CLUSTER_AUTHORIZATION_FAILED,
                message: None,
            });
        }
        Ok(())
    }
}

/// Returns those of the topics that the caller may describe, but without their settings.
pub(crate) async fn with_hidden_settings(admin: &Admin, topics: &[TopicRef]) -> BTreeSet<String> {
    let described = describe(admin, topics).await;
    let refused = described.into_iter().filter_map(|(topic, result)| {
        let TopicRef::Name(name) = topic else {
            return None;
        };
        let rights = Rights::of(Ok(result.ok()?));
        rights.lack(AclOperation::DescribeConfigs).then_some(name)
    });
    refused.collect_set()
}

/// Returns those of the topics whose records the caller may not read.
pub(crate) async fn unreadable(admin: &Admin, topics: &BTreeSet<&str>) -> BTreeSet<String> {
    let topics: Vec<_> = topics.iter().copied().map(TopicRef::from).collect();
    let described = describe(admin, &topics).await;
    let refused = described.into_iter().filter_map(|(topic, result)| {
        let TopicRef::Name(name) = topic else {
            return None;
        };
        Rights::of(result).lack(AclOperation::Read).then_some(name)
    });
    refused.collect_set()
}

/// Returns nothing if the brokers do not respond in time.
async fn describe(
    admin: &Admin,
    topics: &[TopicRef],
) -> Vec<(TopicRef, Result<TopicDescription, Error>)> {
    let options = DescribeTopicsOptions {
        authorized_operations: true,
        ..DescribeTopicsOptions::default()
    };
    let described = timeout(TIMEOUT, admin.describe_topics(topics, options)).await;
    described.into_iter().flatten().collect()
}
