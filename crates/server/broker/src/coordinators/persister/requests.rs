//! Operations on share state as requests to another broker.
use super::{ShareError, StateResult};
use crate::cluster::other_brokers::OtherBrokers;
use base::{LeaderEpoch, NodeId, Offset, TopicId};
use group::{
    GroupId,
    share::{
        PartitionId, StateBatch,
        state::{Operation, ShareState},
    },
};
use protocol::*;
use std::collections::HashMap;

/// Sends operations of one kind in one request. Returns their results in order.
pub(super) async fn send(
    brokers: &OtherBrokers,
    broker: NodeId,
    group_id: &GroupId,
    operations: &[&(PartitionId, Operation)],
) -> Vec<StateResult> {
    /// The five requests have one shape, in types of their own.
    macro_rules! exchange {
        ($request:ident, $api:ident::$topic:ident, $kind:pat => { $($fields:tt)* }, |$found:pat_param| $state:expr) => {{
            let topics = operations.chunk_by(|a, b| a.0.0 == b.0.0).map(|of_topic| {
                let partitions = of_topic.iter().map(|((_, index), operation)| match operation {
                    $kind => $api::request::PartitionData { partition: *index, $($fields)* },
                    other => unreachable!("the operations of a request are of one kind, but there is {other:?}"),
                });
                $api::request::$topic { topic_id: of_topic[0].0.0.0, partitions: partitions.collect() }
            });
            let request = $request { group_id: group_id.0.clone(), topics: topics.collect() };
            brokers.send(broker, &request).await.map(|response| {
                let mut results = HashMap::<PartitionId, StateResult>::new();
                for topic in &response.results {
                    for partition in &topic.partitions {
                        let $found = partition;
                        let result = match (ErrorCode(partition.error_code), &partition.error_message) {
                            (ErrorCode::NONE, _) => Ok($state),
                            (code, Some(message)) => Err(ShareError::new(code, message)),
                            (code, None) => Err(code.into()),
                        };
                        results.insert((TopicId(topic.topic_id), partition.partition), result);
                    }
                }
                results
            })
        }};
    }

    let response = match operations.first().map(|(_, operation)| operation) {
        None => return Vec::new(),
        Some(Operation::Initialize { .. }) => exchange!(
            InitializeShareGroupStateRequest,
            initialize_share_group_state::InitializeStateData,
            Operation::Initialize { state_epoch, start_offset } => {
                state_epoch: *state_epoch,
                start_offset: start_offset.0,
            },
            |_| ShareState::default()
        ),
        Some(Operation::Read(_)) => exchange!(
            ReadShareGroupStateRequest,
            read_share_group_state::ReadStateData,
            Operation::Read(leader_epoch) => { leader_epoch: leader_epoch.0 },
            |found| ShareState {
                state_epoch: found.state_epoch,
                start_offset: Offset(found.start_offset),
                batches: found.state_batches.iter().map(read_batch).collect(),
                ..ShareState::default()
            }
        ),
        Some(Operation::Write(_)) => exchange!(
            WriteShareGroupStateRequest,
            write_share_group_state::WriteStateData,
            Operation::Write(state) => {
                state_epoch: state.state_epoch,
                leader_epoch: state.leader_epoch.0,
                start_offset: state.start_offset.0,
                delivery_complete_count: state.complete_count,
                state_batches: state.batches.iter().map(write_batch).collect(),
            },
            |_| ShareState::default()
        ),
        Some(Operation::Summarize) => exchange!(
            ReadShareGroupStateSummaryRequest,
            read_share_group_state_summary::ReadStateSummaryData,
            Operation::Summarize => { leader_epoch: LeaderEpoch::NONE.0 },
            |found| ShareState {
                state_epoch: found.state_epoch,
                leader_epoch: LeaderEpoch(found.leader_epoch),
                start_offset: Offset(found.start_offset),
                complete_count: found.delivery_complete_count,
                batches: Vec::new(),
            }
        ),
        Some(Operation::Delete) => exchange!(
            DeleteShareGroupStateRequest,
            delete_share_group_state::DeleteStateData,
            Operation::Delete => {},
            |_| ShareState::default()
        ),
    };

    let unavailable = |reason: &dyn std::fmt::Display| {
        let message = format!("the share coordinator on broker {broker} did not respond: {reason}");
        Err(ShareError::new(
            ErrorCode::COORDINATOR_NOT_AVAILABLE,
            message,
        ))
    };

    let result = |id: &PartitionId| match &response {
        Ok(results) => results
            .get(id)
            .cloned()
            .unwrap_or_else(|| unavailable(&"the partition is not in the response")),
        Err(error) => unavailable(error),
    };
    operations.iter().map(|(id, _)| result(id)).collect()
}

fn read_batch(batch: &read_share_group_state::response::StateBatch) -> StateBatch {
    StateBatch {
        first: Offset(batch.first_offset),
        last: Offset(batch.last_offset),
        state: batch.delivery_state,
        delivery_count: batch.delivery_count,
    }
}

fn write_batch(batch: &StateBatch) -> write_share_group_state::request::StateBatch {
    write_share_group_state::request::StateBatch {
        first_offset: batch.first.0,
        last_offset: batch.last.0,
        delivery_state: batch.state,
        delivery_count: batch.delivery_count,
    }
}
