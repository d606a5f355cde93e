//! CreateTopics (key 19, v2-v7).
//!
//! Versions: v4 -1 for the cluster's defaults (KIP-464); v5 flexible, the effective configuration
//! in the answer (KIP-525); v6 quota errors (KIP-599); v7 topic id (KIP-516). Errors, for each
//! topic: TOPIC_ALREADY_EXISTS, INVALID_TOPIC_EXCEPTION, INVALID_PARTITIONS,
//! INVALID_REPLICATION_FACTOR, INVALID_REPLICA_ASSIGNMENT, INVALID_CONFIG, INVALID_REQUEST,
//! POLICY_VIOLATION, REQUEST_TIMED_OUT, THROTTLING_QUOTA_EXCEEDED.
use super::*;
use protocol::{CreateTopicsRequest, CreateTopicsResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::CreateTopics,
    versions: 2..=7,
    authorization: Authorization::ByRequest(&[
        permission!(Create on Cluster),
        permission!(Create on Topic),
        permission!(DescribeConfigs on Topic),
    ]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: CreateTopicsRequest,
) -> CreateTopicsResponse {
    throttling::within_mutation_quota(context, request, async |request| {
        create(context, request).await
    })
    .await
}

async fn create(context: &RequestContext, request: CreateTopicsRequest) -> CreateTopicsResponse {
    let creator = &context.services().topic_creator;
    let version = context.version();
    match request.validate_only {
        true => {
            creator
                .create(Some(context.requester()), request, version, None)
                .await
        }
        false => {
            creator
                .create_for(context.requester(), context.client_id(), request, version)
                .await
        }
    }
}
