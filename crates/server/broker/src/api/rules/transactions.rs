//! Requests about producers and their transactions.
use super::{Access, Rule, Ruling, amend, and_filter, each, permission, refused};
use crate::{api::handlers::add_partitions_to_txn::BROKERS_FROM_VERSION, context::internal_topics};
use protocol::*;

/// Whoever may write to some topic may be idempotent (KIP-679).
impl Rule for InitProducerIdRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<InitProducerIdResponse> {
        let allowed = match &self.transactional_id {
            Some(id) => access.require(permission!(Write on TransactionalId), id),
            None if access.has_on_some(permission!(Write on Topic)) => Ok(()),
            None => access.require_on_cluster(permission!(IdempotentWrite on Cluster)),
        };
        allowed
            .map(|()| None)
            .map_err(|code| refused!(InitProducerIdResponse, code, producer_epoch: -1))
    }
}

/// The partitions of a producer are added together or not at all.
impl Rule for AddPartitionsToTxnRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<AddPartitionsToTxnResponse> {
        use add_partitions_to_txn::response::{
            AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
        };
        if access.context.version() >= BROKERS_FROM_VERSION {
            let allowed = access.require_on_cluster(permission!(ClusterAction on Cluster));
            return allowed
                .map(|()| None)
                .map_err(|code| refused!(AddPartitionsToTxnResponse, code));
        }

        let transaction = access.require(
            permission!(Write on TransactionalId),
            &self.v3_and_below_transactional_id,
        );
        let require = |topic: &str| match internal_topics::is_internal(topic) {
            true => Err(ErrorCode::TOPIC_AUTHORIZATION_FAILED),
            false => access.require(permission!(Write on Topic), topic),
        };
        let topics = &self.v3_and_below_topics;
        let allowed: Vec<_> = topics
            .iter()
            .map(|topic| transaction.and_then(|()| require(&topic.name)))
            .collect();
        if transaction.is_ok() && allowed.iter().all(Result::is_ok) {
            return Ok(None);
        }

        let image = access.context.node().image();
        let results = topics.iter().zip(allowed).map(|(topic, allowed)| {
            let known = image.topic_named(&topic.name);
            let partitions = topic.partitions.iter().map(|&partition_index| {
                let code = match (
                    allowed,
                    known.and_then(|topic| topic.partition(partition_index)),
                ) {
                    (Err(code), _) => code,
                    (Ok(()), None) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
                    (Ok(()), Some(_)) => ErrorCode::OPERATION_NOT_ATTEMPTED,
                };
                AddPartitionsToTxnPartitionResult {
                    partition_index,
                    partition_error_code: code.0,
                }
            });
            AddPartitionsToTxnTopicResult {
                name: topic.name.clone(),
                results_by_partition: partitions.collect(),
            }
        });
        Err(AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: results.collect(),
            ..Default::default()
        })
    }
}

impl Rule for AddOffsetsToTxnRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<AddOffsetsToTxnResponse> {
        let transaction = access.require(
            permission!(Write on TransactionalId),
            &self.transactional_id,
        );
        let both =
            transaction.and_then(|()| access.require(permission!(Read on Group), &self.group_id));
        both.map(|()| None)
            .map_err(|code| refused!(AddOffsetsToTxnResponse, code))
    }
}

impl Rule for EndTxnRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<EndTxnResponse> {
        let allowed = access.require(
            permission!(Write on TransactionalId),
            &self.transactional_id,
        );
        allowed
            .map(|()| None)
            .map_err(|code| refused!(EndTxnResponse, code))
    }
}

/// Coordinators send it, and operators who abort a hanging transaction (KIP-1037).
impl Rule for WriteTxnMarkersRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<WriteTxnMarkersResponse> {
        use write_txn_markers::response::{
            WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
        };
        if access.has_on_cluster(permission!(Alter on Cluster)) {
            return Ok(None);
        }

        let Err(code) = access.require_on_cluster(permission!(ClusterAction on Cluster)) else {
            return Ok(None);
        };
        let markers = self.markers.iter().map(|marker| {
            let topics = marker.topics.iter().map(|topic| {
                let partitions = topic
                    .partition_indexes
                    .iter()
                    .map(|index| refused!(WritableTxnMarkerPartitionResult, code, partition_index: *index));
                WritableTxnMarkerTopicResult { name: topic.name.clone(), partitions: partitions.collect() }
            });
            WritableTxnMarkerResult { producer_id: marker.producer_id, topics: topics.collect() }
        });
        Err(WriteTxnMarkersResponse {
            markers: markers.collect(),
        })
    }
}

impl Rule for DescribeTransactionsRequest {
    fn check(&mut self, access: &Access<'_>) -> Ruling<DescribeTransactionsResponse> {
        let ruling = each(
            &mut self.transactional_ids,
            |response: &mut DescribeTransactionsResponse| &mut response.transaction_states,
            |id| {
                let code = access
                    .require(permission!(Describe on TransactionalId), id)
                    .err()?;
                Some(
                    refused!(describe_transactions::response::TransactionState, code, transactional_id: id.clone()),
                )
            },
        );
        and_filter(ruling, |access, response| {
            for state in &mut response.transaction_states {
                state
                    .topics
                    .retain(|topic| access.has(permission!(Describe on Topic), &topic.topic));
            }
        })
    }
}

impl Rule for ListTransactionsRequest {
    fn check(&mut self, _: &Access<'_>) -> Ruling<ListTransactionsResponse> {
        amend(|access, response: &mut ListTransactionsResponse| {
            let describe = permission!(Describe on TransactionalId);
            response
                .transaction_states
                .retain(|state| access.has(describe, &state.transactional_id));
        })
    }
}
