//! FetchSnapshot (key 59, v0-v1): the bytes of a snapshot of the metadata log (KIP-630).
//!
//! Errors: INCONSISTENT_CLUSTER_ID, INVALID_REQUEST; for the partition UNKNOWN_TOPIC_OR_PARTITION,
//! NOT_LEADER_OR_FOLLOWER, FENCED_LEADER_EPOCH, UNKNOWN_LEADER_EPOCH, SNAPSHOT_NOT_FOUND,
//! POSITION_OUT_OF_RANGE, KAFKA_STORAGE_ERROR.
use super::{
    leader::{self, METADATA_TOPIC},
    voter,
};
use crate::api::request::RequestContext;
use base::{LeaderEpoch, Offset};
use protocol::{
    ErrorCode, FetchSnapshotRequest, FetchSnapshotResponse,
    fetch_snapshot::{request, response},
};
use quorum::SnapshotBytes;

/// The most that is read at a time, whatever the reader has room for.
const MAX_BYTES: usize = 8 << 20;

pub(super) async fn handle(
    context: &RequestContext,
    request: FetchSnapshotRequest,
) -> FetchSnapshotResponse {
    let refuse = |code: ErrorCode| FetchSnapshotResponse {
        error_code: code.0,
        ..Default::default()
    };
    if request
        .cluster_id
        .as_ref()
        .is_some_and(|id| **id != *context.node().cluster_id)
    {
        return refuse(ErrorCode::INCONSISTENT_CLUSTER_ID);
    }

    let [topic] = &request.topics[..] else {
        return refuse(ErrorCode::INVALID_REQUEST);
    };
    let [wanted] = &topic.partitions[..] else {
        return refuse(ErrorCode::INVALID_REQUEST);
    };

    let room = usize::try_from(request.max_bytes)
        .unwrap_or(0)
        .min(MAX_BYTES);
    let read = match *topic.name == *METADATA_TOPIC && wanted.partition == 0 {
        true => read(context, wanted, room).await,
        false => Err(ErrorCode::UNKNOWN_TOPIC_OR_PARTITION),
    };
    let leader = voter(context).quorum_leader();
    let address = leader::address(context, &leader);
    let current_leader = response::LeaderIdAndEpoch {
        leader_id: address.as_ref().map_or(-1, |(id, ..)| id.0),
        leader_epoch: leader.epoch.0,
    };
    let request::SnapshotId {
        end_offset, epoch, ..
    } = wanted.snapshot_id;
    let answered = response::PartitionSnapshot {
        index: wanted.partition,
        snapshot_id: response::SnapshotId { end_offset, epoch },
        current_leader,
        position: wanted.position,
        ..Default::default()
    };

    let partition = match read {
        Ok(SnapshotBytes { size, bytes }) => response::PartitionSnapshot {
            size: size.cast_signed(),
            unaligned_records: bytes.into(),
            ..answered
        },
        Err(code) => response::PartitionSnapshot {
            error_code: code.0,
            ..answered
        },
    };

    let endpoint = address.map(|(id, host, port)| response::NodeEndpoint {
        node_id: id.0,
        host,
        port,
    });
    FetchSnapshotResponse {
        topics: vec![response::TopicSnapshot {
            name: topic.name.clone(),
            partitions: vec![partition],
        }],
        node_endpoints: endpoint.into_iter().collect(),
        ..Default::default()
    }
}

async fn read(
    context: &RequestContext,
    wanted: &request::PartitionSnapshot,
    room: usize,
) -> Result<SnapshotBytes, ErrorCode> {
    let quorum = voter(context);
    leader::check(
        context,
        &quorum.quorum_leader(),
        LeaderEpoch(wanted.current_leader_epoch),
    )?;

    let end_offset = Offset(wanted.snapshot_id.end_offset);
    let epoch = LeaderEpoch(wanted.snapshot_id.epoch);
    let position = u64::try_from(wanted.position).map_err(|_| ErrorCode::POSITION_OUT_OF_RANGE)?;
    match quorum
        .read_snapshot(end_offset, epoch, position, room)
        .await
    {
        Ok(Some(part)) if position > 0 && position >= part.size => {
            Err(ErrorCode::POSITION_OUT_OF_RANGE)
        }
        Ok(Some(part)) => Ok(part),
        Ok(None) => Err(ErrorCode::SNAPSHOT_NOT_FOUND),
        Err(error) => {
            tracing::warn!(%error, "a metadata snapshot cannot be read");
            Err(ErrorCode::KAFKA_STORAGE_ERROR)
        }
    }
}
