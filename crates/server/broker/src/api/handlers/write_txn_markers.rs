//! WriteTxnMarkers (key 27, v1-v2): ends transactions in partitions that this broker leads.
//!
//! Coordinators send it, and so does an administrator who aborts a hanging transaction (KIP-664).
//! Versions: v2 the version of each transaction (KIP-1228). Errors, for each partition:
//! UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER (also while its groups are loading),
//! INVALID_PRODUCER_EPOCH, TRANSACTION_COORDINATOR_FENCED, INVALID_REQUEST, NOT_ENOUGH_REPLICAS,
//! REQUEST_TIMED_OUT, KAFKA_STORAGE_ERROR.
use super::{
    transactional::{end, producer},
    *,
};
use protocol::{
    WriteTxnMarkersRequest, WriteTxnMarkersResponse,
    write_txn_markers::response::{
        WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
    },
};
use txn::{Marker, Version};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::WriteTxnMarkers,
    versions: 1..=2,
    authorization: Authorization::AnyOf(&[
        permission!(Alter on Cluster),
        permission!(ClusterAction on Cluster),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let writer = &context.services().transactions.markers;
    let mut markers = Vec::new();
    let mut pending = Vec::new();
    for wanted in request.markers {
        let marker = Marker {
            producer: producer(wanted.producer_id, wanted.producer_epoch),
            end: end(wanted.transaction_result),
            coordinator_epoch: LeaderEpoch(wanted.coordinator_epoch),
            version: Version::from_number(wanted.transaction_version.into()),
        };
        let mut topics = Vec::new();

        for topic in wanted.topics {
            let indexes = topic.partition_indexes.iter().copied();
            pending.extend(
                indexes
                    .clone()
                    .map(|index| writer.append(&topic.name, index, &marker)),
            );
            let result = |partition_index| WritableTxnMarkerPartitionResult {
                partition_index,
                error_code: 0,
            };
            topics.push(WritableTxnMarkerTopicResult {
                partitions: indexes.map(result).collect(),
                name: topic.name,
            });
        }

        markers.push(WritableTxnMarkerResult {
            producer_id: wanted.producer_id,
            topics,
        });
    }

    let mut codes = Vec::with_capacity(pending.len());
    for marker in pending {
        codes.push(marker.result().await);
    }

    let results = markers
        .iter_mut()
        .flat_map(|marker| &mut marker.topics)
        .flat_map(|topic| &mut topic.partitions);
    results
        .zip(codes)
        .for_each(|(result, code)| result.error_code = code.0);
    WriteTxnMarkersResponse { markers }
}
