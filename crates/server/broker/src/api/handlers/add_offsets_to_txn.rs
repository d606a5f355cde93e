//! AddOffsetsToTxn (key 25, v0-v4): adds the partition of `__consumer_offsets` that has a group to
//! a transaction (KIP-98).
//!
//! Versions: v2 PRODUCER_FENCED; v3 flexible; v4 TRANSACTION_ABORTABLE. Producers of transactions
//! version 2 do not send it.
//! Errors: INVALID_REQUEST, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, CONCURRENT_TRANSACTIONS,
//! COORDINATOR_LOAD_IN_PROGRESS, NOT_COORDINATOR, COORDINATOR_NOT_AVAILABLE.
//!
//! It creates `__consumer_offsets` if that is missing, because the group's partition depends on the
//! topic.
use super::{
    transactional::{code_for, producer},
    *,
};
use crate::context::internal_topics::{OFFSETS_TOPIC, partition_of};
use protocol::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse};
use txn::{Action, Partitions, Version};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AddOffsetsToTxn,
    versions: 0..=4,
    authorization: Authorization::AllOf(&[
        permission!(Write on TransactionalId),
        permission!(Read on Group),
    ]),
};

const FENCED_FROM_VERSION: i16 = 2;

pub(crate) async fn handle(
    context: &RequestContext,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let code = add(context, request).await.err().unwrap_or(ErrorCode::NONE);
    AddOffsetsToTxnResponse {
        error_code: code_for(code, context.version(), FENCED_FROM_VERSION),
        ..Default::default()
    }
}

async fn add(context: &RequestContext, request: AddOffsetsToTxnRequest) -> Result<(), ErrorCode> {
    let services = context.services();
    services.topic_creator.create_internal(OFFSETS_TOPIC).await;
    let index = partition_of(&context.node().image(), OFFSETS_TOPIC, &request.group_id);
    let mut partitions = Partitions::default();
    partitions.insert(
        &Text::from_static(OFFSETS_TOPIC),
        index.ok_or(ErrorCode::COORDINATOR_NOT_AVAILABLE)?,
    );

    let action = Action::Add(
        producer(request.producer_id, request.producer_epoch),
        partitions,
        Version::V1,
    );
    services
        .transactions
        .begin(&request.transactional_id, action)
        .await
        .map(drop)
        .map_err(|error| error.code())
}
