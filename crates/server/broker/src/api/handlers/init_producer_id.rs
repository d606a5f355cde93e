//! InitProducerId (key 22, v0-v5): gives a producer its id and epoch, and fences whoever had its
//! transactional id (KIP-98).
//!
//! Versions: v2 flexible; v3 producer id and epoch of a producer that recovers (KIP-360); v4
//! PRODUCER_FENCED; v5 TRANSACTION_ABORTABLE (KIP-890). As in Kafka 4.4, v6 with two-phase commit
//! (KIP-939) is not served.
//! Errors: INVALID_REQUEST for an empty transactional id, or one of producer id and epoch without
//! the other; INVALID_TRANSACTION_TIMEOUT, PRODUCER_FENCED, CONCURRENT_TRANSACTIONS,
//! COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE;
//! TRANSACTIONAL_ID_AUTHORIZATION_FAILED while a broker without transactions is registered; without
//! a transactional id, those of the metadata quorum.
use super::{
    transactional::{code_for, producer},
    *,
};
use protocol::{InitProducerIdRequest, InitProducerIdResponse};
use txn::{Action, Init};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::InitProducerId,
    versions: 0..=5,
    authorization: Authorization::ByRequest(&[
        permission!(Write on TransactionalId),
        permission!(IdempotentWrite on Cluster),
        permission!(Write on Topic),
    ]),
};

const FENCED_FROM_VERSION: i16 = 4;

pub(crate) async fn handle(
    context: &RequestContext,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    match init(context, request).await {
        Ok(producer) => InitProducerIdResponse {
            producer_id: producer.id.0,
            producer_epoch: producer.epoch.0,
            ..Default::default()
        },
        Err(code) => InitProducerIdResponse {
            error_code: code_for(code, context.version(), FENCED_FROM_VERSION),
            producer_epoch: -1,
            ..Default::default()
        },
    }
}

async fn init(
    context: &RequestContext,
    request: InitProducerIdRequest,
) -> Result<coordinator::Producer, ErrorCode> {
    let InitProducerIdRequest {
        transactional_id,
        transaction_timeout_ms,
        producer_id,
        producer_epoch,
        ..
    } = request;

    if (producer_id == -1) != (producer_epoch == -1)
        || transactional_id.as_ref().is_some_and(|id| id.is_empty())
    {
        return Err(ErrorCode::INVALID_REQUEST);
    }

    let services = context.services();
    let Some(id) = transactional_id else {
        // A producer without transactions that lost its state starts over with another id
        // (KIP-360).
        return services
            .producer_ids
            .next()
            .await
            .map(|id| producer(id.0, 0))
            .map_err(|error| error.code());
    };

    let current = (producer_id != -1).then(|| producer(producer_id, producer_epoch));
    let init = Init {
        timeout_ms: transaction_timeout_ms,
        current,
    };
    services
        .transactions
        .advance_producer(&id, Action::Init(init))
        .await
}
