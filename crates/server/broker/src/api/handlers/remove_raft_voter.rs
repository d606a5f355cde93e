//! RemoveRaftVoter (key 81, v0): takes the vote of a controller away (KIP-853).
//!
//! Errors: INCONSISTENT_CLUSTER_ID, NOT_CONTROLLER, REQUEST_TIMED_OUT, VOTER_NOT_FOUND,
//! INVALID_REQUEST for the last voter.
use super::*;
use crate::api::raft_voters;
use protocol::{RemoveRaftVoterRequest, RemoveRaftVoterResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::RemoveRaftVoter,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let controller = &context.services().controller;
    match controller
        .forward_unless_local(context.requester(), &request, context.version())
        .await
    {
        None => raft_voters::remove(context, request).await,
        Some(Ok(response)) => response,
        Some(Err(error)) => RemoveRaftVoterResponse {
            error_code: error.code().0,
            error_message: Some(Text::from(error.to_string())),
            ..Default::default()
        },
    }
}
