//! AddPartitionsToTxn (key 24, v0-v5): adds partitions to a transaction, or checks that they are in
//! it.
//!
//! Versions: producers send v0-v3; v2 PRODUCER_FENCED; v3 flexible. Leaders of partitions send v4
//! and v5, for many transactions at once, to verify those of version 1 and to add to those of
//! version 2 (KIP-890). Errors, for each partition: UNKNOWN_TOPIC_OR_PARTITION, and then
//! OPERATION_NOT_ATTEMPTED for the others of its transaction; INVALID_REQUEST,
//! INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, TRANSACTION_ABORTABLE, CONCURRENT_TRANSACTIONS,
//! COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE.
use super::{
    transactional::{code_for, producer},
    *,
};
use crate::coordinators::transactions::TransactionCoordinator;
use protocol::{
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse,
    add_partitions_to_txn::{
        request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction},
        response::{
            AddPartitionsToTxnPartitionResult, AddPartitionsToTxnResult,
            AddPartitionsToTxnTopicResult,
        },
    },
};
use txn::{Action, Partitions, Version};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AddPartitionsToTxn,
    versions: 0..=5,
    authorization: Authorization::ByRequest(&[
        permission!(Write on TransactionalId),
        permission!(Write on Topic),
        permission!(ClusterAction on Cluster),
    ]),
};

const FENCED_FROM_VERSION: i16 = 2;
pub(crate) const BROKERS_FROM_VERSION: i16 = 4;

pub(crate) async fn handle(
    context: &RequestContext,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let mut response = AddPartitionsToTxnResponse::default();
    if context.version() < BROKERS_FROM_VERSION {
        let transaction = AddPartitionsToTxnTransaction {
            transactional_id: request.v3_and_below_transactional_id,
            producer_id: request.v3_and_below_producer_id,
            producer_epoch: request.v3_and_below_producer_epoch,
            verify_only: false,
            topics: request.v3_and_below_topics,
        };
        response.results_by_topic_v3_and_below =
            begin(context, transaction, Version::V1).await.topic_results;
        return response;
    }

    // All begin before the first is waited for, so that they share the wait.
    let begun: Vec<_> = request
        .transactions
        .into_iter()
        .map(|transaction| begin(context, transaction, Version::V2))
        .collect();
    for result in begun {
        response.results_by_transaction.push(result.await);
    }
    response
}

fn begin(
    context: &RequestContext,
    transaction: AddPartitionsToTxnTransaction,
    protocol: Version,
) -> impl Future<Output = AddPartitionsToTxnResult> + Send + use<> {
    let AddPartitionsToTxnTransaction {
        transactional_id,
        producer_id,
        producer_epoch,
        verify_only,
        topics,
    } = transaction;

    let image = context.node().image();
    let mut known = Partitions::default();
    let mut unknown = Partitions::default();
    for topic in &topics {
        let found = image.topic_named(&topic.name);
        for index in &topic.partitions {
            let exists = found.is_some_and(|topic| topic.partition(*index).is_some());
            let partitions = if exists { &mut known } else { &mut unknown };
            partitions.insert(&topic.name, *index);
        }
    }

    let sender = producer(producer_id, producer_epoch);
    let action = if verify_only {
        Action::Verify(sender, known)
    } else {
        Action::Add(sender, known, protocol)
    };
    let reply = unknown.is_empty().then(|| {
        context
            .services()
            .transactions
            .begin(&transactional_id, action)
    });
    let version = context.version();
    async move {
        let reply = match reply {
            Some(reply) => Some(reply.await),
            None => None,
        };
        let code = |topic: &str, index| match &reply {
            Some(reply) => TransactionCoordinator::code_of(reply, topic, index),
            None if unknown.contains(topic, index) => ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            None => ErrorCode::OPERATION_NOT_ATTEMPTED,
        };
        let topic_result = |AddPartitionsToTxnTopic { name, partitions }| {
            let result = |partition_index| AddPartitionsToTxnPartitionResult {
                partition_index,
                partition_error_code: code_for(
                    code(&name, partition_index),
                    version,
                    FENCED_FROM_VERSION,
                ),
            };
            AddPartitionsToTxnTopicResult {
                results_by_partition: partitions.into_iter().map(result).collect(),
                name,
            }
        };
        AddPartitionsToTxnResult {
            transactional_id,
            topic_results: topics.into_iter().map(topic_result).collect(),
        }
    }
}
