//! DescribeTransactions (key 65, v0): the producer, state and partitions of transactional ids
//! (KIP-664).
//!
//! Errors, for each id: TRANSACTIONAL_ID_NOT_FOUND, INVALID_REQUEST, COORDINATOR_LOAD_IN_PROGRESS,
//! NOT_COORDINATOR.
use super::*;
use protocol::{
    DescribeTransactionsRequest, DescribeTransactionsResponse,
    describe_transactions::response::{TopicData, TransactionState},
};
use std::collections::BTreeSet;
use txn::Transaction;

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::DescribeTransactions,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[
        permission!(Describe on TransactionalId),
        permission!(Describe on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let mut response = DescribeTransactionsResponse::default();
    let mut seen = BTreeSet::new();
    for id in request.transactional_ids {
        // A short request must not make many copies of a large transaction.
        if !seen.insert(id.clone()) {
            continue;
        }
        let state = match context.services().transactions.describe(&id).await {
            Ok(transaction) => state(&transaction),
            Err(error) => TransactionState {
                error_code: error.code().0,
                ..Default::default()
            },
        };
        response.transaction_states.push(TransactionState {
            transactional_id: id,
            ..state
        });
    }
    response
}

fn state(transaction: &Transaction) -> TransactionState {
    let topics = transaction
        .partitions
        .by_topic()
        .map(|(topic, partitions)| TopicData { topic, partitions });
    TransactionState {
        transaction_state: Text::from_static(transaction.state.name()),
        transaction_timeout_ms: transaction.timeout_ms,
        transaction_start_time_ms: transaction.started_ms,
        producer_id: transaction.producer.id.0,
        producer_epoch: transaction.producer.epoch.0,
        topics: topics.collect(),
        ..Default::default()
    }
}
