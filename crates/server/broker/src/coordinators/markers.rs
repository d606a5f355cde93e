//! Writes the markers of prepared transactions into their partitions, on this broker and on others.
//!
//! Each transaction has a task that sends its markers to all leaders at once, and repeats those
//! that fail. It ends when all are committed, or when its shard is closed; the next coordinator
//! then sends all again.
//!
//! A marker counts as written if its topic is deleted, or if the partition has a newer epoch of the
//! producer: only the end of this transaction can have led to one. Sources: KIP-98, KIP-1228 (the
//! version in WriteTxnMarkers).
use super::{
    batches::{BatchRequest, Batcher, PartitionCodes, while_leading},
    groups::GroupCoordinator,
    runtime::CoordinatorShard,
};
use crate::{
    context::{NodeContext, internal_topics::OFFSETS_TOPIC},
    partitions::{partition::Partition, topics::Topics},
};
use base::{CollectOrdered, NodeId, Offset};
use coordinator::EndOfTransaction;
use planted::TransactionBug;
use protocol::{
    ErrorCode, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    write_txn_markers::request::{WritableTxnMarker, WritableTxnMarkerTopic},
};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tokio::{sync::oneshot, time::Instant};
use txn::{Marker, Partitions, Request, WriteMarkers};
use wire::Text;

/// How long a marker waits for the replicas of its partition before it is written again.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_BACKOFF: Duration = Duration::from_millis(5);
const MAX_BACKOFF: Duration = Duration::from_millis(250);
/// A transaction that cannot end is logged after this time, and then each time that its age has
/// doubled.
const WARN_AFTER: Duration = Duration::from_secs(60);

#[derive(Debug)]
pub(crate) struct MarkerWriter {
    node: Arc<NodeContext>,
    topics: Arc<Topics>,
    groups: Arc<GroupCoordinator>,
    other_leaders: Arc<Batcher<WriteTxnMarkersRequest>>,
}

/// A marker that this broker was asked to append.
pub(crate) struct PendingMarker {
    committed: Result<oneshot::Receiver<Result<(), ErrorCode>>, ErrorCode>,
    deadline: Instant,
}

impl PendingMarker {
    /// Waits until the marker is committed. Returns NONE, or why it is not.
    pub(crate) async fn result(self) -> ErrorCode {
        let committed = match self.committed {
            Ok(committed) => tokio::time::timeout_at(self.deadline, committed).await,
            Err(code) => return code,
        };
        match committed {
            Ok(Ok(Ok(()))) => ErrorCode::NONE,
            Ok(Ok(Err(code))) => code,
            Ok(Err(_)) => ErrorCode::NOT_LEADER_OR_FOLLOWER,
            Err(_) => ErrorCode::REQUEST_TIMED_OUT,
        }
    }
}

impl MarkerWriter {
    pub(super) fn new(
        node: &Arc<NodeContext>,
        topics: Arc<Topics>,
        groups: Arc<GroupCoordinator>,
    ) -> Self {
        Self {
            node: node.clone(),
            topics,
            groups,
            other_leaders: Batcher::new(node),
        }
    }

    /// Appends a marker to a partition that this broker leads.
    pub(crate) fn append(&self, topic: &str, index: i32, marker: &Marker) -> PendingMarker {
        PendingMarker {
            committed: self.try_append(topic, index, marker),
            deadline: Instant::now() + COMMIT_TIMEOUT,
        }
    }

    fn try_append(
        &self,
        topic: &str,
        index: i32,
        marker: &Marker,
    ) -> Result<oneshot::Receiver<Result<(), ErrorCode>>, ErrorCode> {
        let table = self.topics.load();
        let partition = table
            .by_name(topic)
            .ok_or(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION)?
            .partition(index)?;
        if partition.is_in_doubt(marker.producer.id) {
            // Kafka's coordinators, too, send the marker again after this error.
            return Err(ErrorCode::NOT_ENOUGH_REPLICAS);
        }
        self.append_to(partition, marker)
    }

    /// Appends a marker, also for a transaction in doubt.
    pub(super) fn append_to(
        &self,
        partition: &Arc<Partition>,
        marker: &Marker,
    ) -> Result<oneshot::Receiver<Result<(), ErrorCode>>, ErrorCode> {
        if !partition.leads() || self.node.is_isolated() && partition.has_followers() {
            return Err(ErrorCode::NOT_LEADER_OR_FOLLOWER);
        }

        // A copy has refused the transaction's records. The marker would take the offset of a
        // record that is still to come.
        let topics = self.topics.load();
        let topic = topics.by_name(&partition.log.partition().topic);
        let is_copy = topic.is_some_and(|topic| topic.copy_of().is_some());
        if is_copy && partition.log.ongoing_epoch(marker.producer.id).is_none() {
            return Ok(partition.committed(partition.high_watermark()));
        }

        if *partition.log.partition().topic != *OFFSETS_TOPIC {
            return Ok(partition.committed(partition.append_marker(marker, self.node.now_ms())?));
        }
        // The groups must see the marker in the order of their log.
        let shard = self
            .groups
            .runtime
            .shard(partition.index)
            .map_err(|_| ErrorCode::NOT_LEADER_OR_FOLLOWER)?;
        Ok(shard.partition.committed(shard.append_marker(marker)?))
    }

    /// Writes all markers of a transaction, and then tells its shard.
    pub(super) async fn write_all(
        self: Arc<Self>,
        shard: Arc<CoordinatorShard<txn::Shard>>,
        effect: WriteMarkers,
    ) {
        if effect.after > Offset::ZERO
            && shard.partition.committed(effect.after).await != Ok(Ok(()))
        {
            // The partition commits nothing any more, so it gets another leader.
            return;
        }

        let mut marker = effect.marker(shard.leader_epoch);
        if TransactionBug::PreparedCommitAborted.is_planted() && effect.after > Offset::ZERO {
            marker.end = EndOfTransaction::Abort;
        }

        if TransactionBug::LastPartitionAborted.is_planted() {
            let last = effect
                .partitions
                .iter()
                .skip(1)
                .last()
                .into_iter()
                .collect();
            self.write_once(
                &Marker {
                    end: EndOfTransaction::Abort,
                    ..marker
                },
                &last,
            )
            .await;
        }

        let epoch = shard
            .partition
            .inspect(|leader| leader.partition().leader_epoch);
        let mut partitions = effect.targets(shard.leader_epoch, epoch).clone();

        let id = effect.id;
        let begun = Instant::now();
        let mut warn_after = WARN_AFTER;
        let mut backoff = FIRST_BACKOFF;

        while !shard.is_closed() {
            let failed = self.write_once(&marker, &partitions).await;
            let Some(((topic, index), code)) = failed.first_key_value() else {
                // If a crash takes the record of the completion, the markers are written again.
                return shard.notify_unflushed(Request::MarkersWritten {
                    id,
                    producer: marker.producer,
                });
            };

            if begun.elapsed() >= warn_after {
                warn_after *= 2;
                tracing::warn!(
                    transactional_id = %id, %topic, partition = index, %code, partitions = failed.len(),
                    "a transaction cannot end, because a partition does not take its marker; \
                     check the partition's leader and replicas"
                );
            }

            partitions = failed
                .keys()
                .map(|(topic, index)| (topic, *index))
                .collect();
            tokio::time::sleep(backoff).await;
            backoff = (backoff * 2).min(MAX_BACKOFF);
        }
    }

    /// Returns the partitions that still need the marker, each with its error.
    async fn write_once(&self, marker: &Marker, partitions: &Partitions) -> PartitionCodes {
        let mut by_leader = self.by_leader(partitions);
        let leaderless = by_leader.remove(&None).unwrap_or_default();
        let here = by_leader
            .remove(&Some(self.node.node_id))
            .unwrap_or_default();
        let mut codes: PartitionCodes = leaderless
            .iter()
            .map(|(topic, index)| ((topic.clone(), index), ErrorCode::LEADER_NOT_AVAILABLE))
            .collect_map();
        let mut sent = Vec::new();

        for (leader, partitions) in by_leader {
            sent.extend(leader.map(|leader| {
                (
                    leader,
                    self.other_leaders.send(leader, item(marker, &partitions)),
                    partitions,
                )
            }));
        }

        let appended: Vec<_> = storage::batch_flushes(|| {
            here.iter()
                .map(|(topic, index)| ((topic.clone(), index), self.append(topic, index, marker)))
                .collect()
        });
        for (partition, pending) in appended {
            codes.insert(partition, pending.result().await);
        }

        for (leader, results, partitions) in sent {
            let results = while_leading(results, || {
                self.by_leader(&partitions).contains_key(&Some(leader))
            })
            .await;
            for (topic, index) in partitions.iter() {
                let partition = (topic.clone(), index);
                let code = results
                    .get(&partition)
                    .copied()
                    .unwrap_or(ErrorCode::NETWORK_EXCEPTION);
                codes.insert(partition, code);
            }
        }

        codes.retain(|_, code| {
            !matches!(*code, ErrorCode::NONE | ErrorCode::INVALID_PRODUCER_EPOCH)
        });
        codes
    }

    /// Leaves out the partitions of deleted topics.
    fn by_leader(&self, partitions: &Partitions) -> BTreeMap<Option<NodeId>, Partitions> {
        let image = self.node.image();
        let mut by_leader = BTreeMap::<_, Partitions>::new();
        for (topic, index) in partitions.iter() {
            if let Some(partition) = image
                .topic_named(topic)
                .and_then(|topic| topic.partition(index))
            {
                by_leader
                    .entry(partition.leader)
                    .or_default()
                    .insert(topic, index);
            }
        }
        by_leader
    }
}

fn item(marker: &Marker, partitions: &Partitions) -> WritableTxnMarker {
    let topic = |(name, partition_indexes): (Text, Vec<i32>)| WritableTxnMarkerTopic {
        name,
        partition_indexes,
    };
    WritableTxnMarker {
        producer_id: marker.producer.id.0,
        producer_epoch: marker.producer.epoch.0,
        transaction_result: marker.end == EndOfTransaction::Commit,
        topics: partitions.by_topic().map(topic).collect(),
        coordinator_epoch: marker.coordinator_epoch.0,
        transaction_version: marker.version.number(),
    }
}

impl BatchRequest for WriteTxnMarkersRequest {
    type Item = WritableTxnMarker;
    type Key = i64;

    fn key(item: &WritableTxnMarker) -> i64 {
        item.producer_id
    }

    fn of(markers: Vec<WritableTxnMarker>) -> Self {
        Self { markers }
    }

    fn results(response: WriteTxnMarkersResponse) -> BTreeMap<i64, PartitionCodes> {
        let mut results = BTreeMap::<_, PartitionCodes>::new();
        for marker in response.markers {
            let codes = results.entry(marker.producer_id).or_default();
            for topic in marker.topics {
                for partition in topic.partitions {
                    codes.insert(
                        (topic.name.clone(), partition.partition_index),
                        ErrorCode(partition.error_code),
                    );
                }
            }
        }
        results
    }
}
