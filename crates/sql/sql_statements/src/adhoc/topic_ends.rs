//! Where a topic ends at one moment. Scans stop there, and inferred columns hold until it changes.
use client::{TopicPartition, admin::OffsetSpec};
use sql_runtime::cluster::{
    interface::{Cluster, ClusterError},
    kafka::{offsets, partitions_of},
};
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

/// Returns the number of offsets that a topic has, if the cluster tells it.
pub(super) async fn offset_count(cluster: &dyn Cluster, topic: &str) -> Option<u64> {
    let client = cluster.client()?;
    let (_, partitions) = partitions_of(client, topic).await.ok()?;
    let look_up = |spec| offsets(client, &partitions, spec);
    let (starts, ends) =
        tokio::try_join!(look_up(OffsetSpec::Earliest), look_up(OffsetSpec::Latest)).ok()?;
    let lengths = starts
        .values()
        .zip(ends.values())
        .map(|(start, end)| end.abs_diff(*start));
    Some(lengths.fold(0, u64::saturating_add))
}
