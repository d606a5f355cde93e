//! Lookups of brokers, topics and offsets that several modules need.
use client::{
    Admin, Error, ErrorCode, Topic, TopicPartition,
    admin::{ClusterDescription, CommittedOffset, DescribeClusterOptions},
};
use std::collections::BTreeMap;

/// Describes the cluster, with its fenced brokers. Kafka before 4.0 lists only the others.
pub async fn all_brokers(admin: &Admin) -> Result<ClusterDescription, Error> {
    let options = DescribeClusterOptions {
        fenced_brokers: true,
        ..DescribeClusterOptions::default()
    };
    match admin.describe_cluster(options).await {
        Err(_) => {
            admin
                .describe_cluster(DescribeClusterOptions::default())
                .await
        }
        described => described,
    }
}

/// Whether Kafka itself uses the topic. Kafka does not mark all such topics as internal, but their
/// names begin with `__`.
pub fn is_internal(topic: &Topic) -> bool {
    topic.internal || topic.name.starts_with("__")
}

/// Returns the committed offsets of a group. A group that does not exist has none.
pub(crate) async fn committed_offsets(
    admin: &Admin,
    group: &str,
) -> Result<BTreeMap<TopicPartition, CommittedOffset>, Error> {
    match admin.group_offsets(group).await {
        Err(error) if error.code() == Some(ErrorCode::GROUP_ID_NOT_FOUND) => Ok(BTreeMap::new()),
        committed => committed,
    }
}

/// A topic, or some of its partitions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionSelection {
    /// The name of the topic.
    pub topic: String,
    /// Partition indexes. Empty for all partitions.
    pub partitions: Vec<i32>,
}

impl PartitionSelection {
    /// Returns the selected partitions. Fails if the topic or one of them does not exist.
    pub async fn resolve(&self, admin: &Admin) -> Result<Vec<TopicPartition>, Error> {
        let topic = admin.describe_topic(&self.topic).await?;
        if let Some(&partition) = self
            .partitions
            .iter()
            .find(|index| topic.partition(**index).is_none())
        {
            let partitions = topic.partitions.len();
            return Err(Error::UnknownPartition {
                topic: self.topic.clone(),
                partition,
                partitions,
            });
        }

        let all = || {
            topic
                .partitions
                .iter()
                .map(|partition| partition.index)
                .collect()
        };

        let indexes: Vec<i32> = if self.partitions.is_empty() {
            all()
        } else {
            self.partitions.clone()
        };
        Ok(indexes
            .into_iter()
            .map(|index| TopicPartition::new(topic.name.clone(), index))
            .collect())
    }
}
