//! EndTxn (key 26, v0-v5): commits or aborts a transaction (KIP-98).
//!
//! Versions: v2 PRODUCER_FENCED; v3 flexible; v5 a new epoch for each transaction (KIP-890).
//! Errors: INVALID_REQUEST, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, INVALID_TXN_STATE,
//! CONCURRENT_TRANSACTIONS, COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR,
//! COORDINATOR_NOT_AVAILABLE.
//!
//! The response is sent when the decision is committed. The markers follow.
use super::{
    transactional::{code_for, end, producer},
    *,
};
use protocol::{EndTxnRequest, EndTxnResponse};
use txn::{Action, Version};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::EndTxn,
    versions: 0..=5,
    authorization: Authorization::AllOf(&[permission!(Write on TransactionalId)]),
};

const FENCED_FROM_VERSION: i16 = 2;
const NEW_EPOCH_FROM_VERSION: i16 = 5;

pub(crate) async fn handle(context: &RequestContext, request: EndTxnRequest) -> EndTxnResponse {
    let version = if context.version() >= NEW_EPOCH_FROM_VERSION {
        Version::V2
    } else {
        Version::V1
    };
    let action = Action::End(
        producer(request.producer_id, request.producer_epoch),
        end(request.committed),
        version,
    );

    match context
        .services()
        .transactions
        .advance_producer(&request.transactional_id, action)
        .await
    {
        Ok(next) => EndTxnResponse {
            producer_id: next.id.0,
            producer_epoch: next.epoch.0,
            ..Default::default()
        },
        Err(code) => EndTxnResponse {
            error_code: code_for(code, context.version(), FENCED_FROM_VERSION),
            ..Default::default()
        },
    }
}
