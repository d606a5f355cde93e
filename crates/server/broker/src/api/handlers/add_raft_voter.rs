//! AddRaftVoter (key 80, v0-v1): lets a controller vote in the metadata quorum (KIP-853).
//!
//! Versions: v1 `ack_when_committed`; the response always waits for the commit.
//! Errors: INCONSISTENT_CLUSTER_ID, NOT_CONTROLLER, REQUEST_TIMED_OUT, DUPLICATE_VOTER,
//! INVALID_REQUEST.
use super::*;
use crate::api::raft_voters;
use protocol::{AddRaftVoterRequest, AddRaftVoterResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::AddRaftVoter,
    versions: 0..=1,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    let controller = &context.services().controller;
    match controller
        .forward_unless_local(context.requester(), &request, context.version())
        .await
    {
        None => raft_voters::add(context, request).await,
        Some(Ok(response)) => response,
        Some(Err(error)) => AddRaftVoterResponse {
            error_code: error.code().0,
            error_message: Some(Text::from(error.to_string())),
            ..Default::default()
        },
    }
}
