//! CreatePartitions (key 37, v0-v3): gives topics more partitions.
//!
//! Versions: v2 flexible; v3 quota errors (KIP-599). Errors, for each topic:
//! UNKNOWN_TOPIC_OR_PARTITION, INVALID_PARTITIONS, INVALID_REPLICA_ASSIGNMENT, INVALID_REQUEST,
//! THROTTLING_QUOTA_EXCEEDED.
use super::*;
use protocol::{CreatePartitionsRequest, CreatePartitionsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::CreatePartitions,
    versions: 0..=3,
    authorization: Authorization::AllOf(&[permission!(Alter on Topic)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: CreatePartitionsRequest,
) -> CreatePartitionsResponse {
    throttling::within_mutation_quota(context, request, async |request| {
        context.send_to_controller(request).await
    })
    .await
}
