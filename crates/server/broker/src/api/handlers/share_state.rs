//! The requests between brokers to a share coordinator (KIP-932): InitializeShareGroupState (key
//! 83, v0), ReadShareGroupState (84, v0), WriteShareGroupState (85, v0-v1), DeleteShareGroupState
//! (86, v0) and ReadShareGroupStateSummary (87, v0-v1).
//!
//! Versions: v1 the count of complete deliveries (KIP-1226). Errors, for each partition:
//! INVALID_REQUEST (also for state that is not initialized), UNKNOWN_TOPIC_OR_PARTITION,
//! FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS,
//! COORDINATOR_NOT_AVAILABLE.
//!
//! All have two phases, so that the writes of many partitions on one connection wait for their
//! commits together.
use super::*;
use crate::coordinators::persister::ShareError;
use group::{
    GroupId,
    share::{
        StateBatch,
        state::{Operation, ShareState},
    },
};
use protocol::{
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ReadShareGroupStateRequest, ReadShareGroupStateResponse,
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse, Request,
    WriteShareGroupStateRequest, WriteShareGroupStateResponse,
};

/// Makes the module of one API from its types, the operation for a partition, and the fields of its
/// result.
macro_rules! handler {
    (
        $api:ident: $request:ident => $response:ident, $versions:expr, $topic:ident,
        |$partition:pat_param| $operation:expr,
        |$state:pat_param| { $($fields:tt)* }
    ) => {
        pub(crate) mod $api {
            use super::*;
            use protocol::$api::response::{PartitionResult, $topic};

            pub(crate) const SPEC: ApiSpec = ApiSpec {
                key: <$request as Request>::KEY,
                versions: $versions,
                authorization: Authorization::AllOf(&[permission!(ClusterAction on Cluster)]),
            };

            pub(crate) fn begin(context: &RequestContext, request: $request) -> Phase<Outcome<$response>> {
                let $request { group_id, topics } = request;
                let operations = topics.iter().flat_map(|topic| {
                    topic.partitions.iter().map(|partition| {
                        let $partition = partition;
                        ((TopicId(topic.topic_id), partition.partition), $operation)
                    })
                });
                let results = context.services().persister.coordinator.begin_all(&GroupId(group_id), operations);
                Phase::Later(Box::pin(async move {
                    let mut results = results.await.into_iter();
                    let topics = topics.iter().map(|topic| {
                        let partitions = topic.partitions.iter().zip(&mut results).map(|(asked, result)| {
                            let (error_code, error_message) = ShareError::fields(&result);
                            let $state = result.unwrap_or_default();
                            PartitionResult { partition: asked.partition, error_code, error_message, $($fields)* }
                        });
                        $topic { topic_id: topic.topic_id, partitions: partitions.collect() }
                    });
                    Outcome::Answer($response { results: topics.collect() })
                }))
            }
        }
    };
}

handler! {
    initialize_share_group_state: InitializeShareGroupStateRequest => InitializeShareGroupStateResponse,
    0..=0, InitializeStateResult,
    |asked| Operation::Initialize { state_epoch: asked.state_epoch, start_offset: Offset(asked.start_offset) },
    |_| {}
}

handler! {
    read_share_group_state: ReadShareGroupStateRequest => ReadShareGroupStateResponse,
    0..=0, ReadStateResult,
    |asked| Operation::Read(LeaderEpoch(asked.leader_epoch)),
    |state| {
        state_epoch: state.state_epoch,
        start_offset: state.start_offset.0,
        state_batches: state.batches.iter().map(batch_for_response).collect(),
    }
}

handler! {
    write_share_group_state: WriteShareGroupStateRequest => WriteShareGroupStateResponse,
    0..=1, WriteStateResult,
    |asked| Operation::Write(ShareState {
        state_epoch: asked.state_epoch,
        leader_epoch: LeaderEpoch(asked.leader_epoch),
        start_offset: Offset(asked.start_offset),
        complete_count: asked.delivery_complete_count,
        batches: asked.state_batches.iter().map(batch_of_request).collect(),
    }),
    |_| {}
}

handler! {
    delete_share_group_state: DeleteShareGroupStateRequest => DeleteShareGroupStateResponse,
    0..=0, DeleteStateResult,
    |_| Operation::Delete,
    |_| {}
}

handler! {
    read_share_group_state_summary: ReadShareGroupStateSummaryRequest => ReadShareGroupStateSummaryResponse,
    0..=1, ReadStateSummaryResult,
    |_| Operation::Summarize,
    |state| {
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch.0,
        start_offset: state.start_offset.0,
        delivery_complete_count: state.complete_count,
    }
}

fn batch_of_request(batch: &protocol::write_share_group_state::request::StateBatch) -> StateBatch {
    StateBatch {
        first: Offset(batch.first_offset),
        last: Offset(batch.last_offset),
        state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}

fn batch_for_response(
    batch: &StateBatch,
) -> protocol::read_share_group_state::response::StateBatch {
    protocol::read_share_group_state::response::StateBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state,
        delivery_count: batch.delivery_count,
    }
}
