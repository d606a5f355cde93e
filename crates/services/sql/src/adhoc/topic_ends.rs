//! Where a topic ends at one moment. Scans stop there, and inferred columns hold until it changes.
use crate::cluster::{
    interface::{Cluster, ClusterError},
    kafka::{offsets, partitions_of},
};
use client::{TopicPartition, admin::OffsetSpec};
use std::collections::BTreeMap;

/// The id of a topic, and the last stable offset of each partition.
#[derive(Default, PartialEq)]
pub(super) struct TopicEnds {
    pub id: String,
    pub offsets: BTreeMap<TopicPartition, i64>,
}

impl TopicEnds {
    pub(super) async fn look_up(cluster: &dyn Cluster, topic: &str) -> Result<Self, ClusterError> {
        let Some(client) = cluster.client() else {
            return Ok(Self::default());
        };
        let (id, partitions) = partitions_of(client, topic).await?;
        Ok(Self {
            id,
            offsets: offsets(client, &partitions, OffsetSpec::Latest).await?,
        })
    }
}
