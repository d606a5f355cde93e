//! AddRaftVoter (key 80, v0-v1) and RemoveRaftVoter (key 81, v0): who votes in the metadata quorum
//! (KIP-853).
//!
//! Errors: INCONSISTENT_CLUSTER_ID, NOT_CONTROLLER, REQUEST_TIMED_OUT, DUPLICATE_VOTER,
//! VOTER_NOT_FOUND, INVALID_REQUEST.
use crate::api::request::RequestContext;
use base::NodeId;
use protocol::{
    AddRaftVoterRequest, AddRaftVoterResponse, ErrorCode, RemoveRaftVoterRequest,
    RemoveRaftVoterResponse, add_raft_voter::request::Listener,
};
use quorum::{Quorum, VoterEndpoint, VoterKey};
use std::time::Duration;
use wire::Text;

pub(crate) async fn add(
    context: &RequestContext,
    request: AddRaftVoterRequest,
) -> AddRaftVoterResponse {
    let key = VoterKey {
        id: NodeId(request.voter_id),
        directory: request.voter_directory_id,
    };
    let endpoint = |Listener { name, host, port }: Listener| VoterEndpoint {
        listener: name.detached(),
        host: host.detached(),
        port,
    };
    let at_most = Duration::from_millis(request.timeout_ms.max(0).unsigned_abs().into());
    let endpoints: Vec<_> = request.listeners.into_iter().map(endpoint).collect();
    let added = async {
        check_cluster(context, request.cluster_id.as_ref())?;
        if key.id.0 < 0 || endpoints.is_empty() {
            let text = format!(
                "controller {} needs a node id of at least 0 and a listener",
                key.id
            );
            return Err((ErrorCode::INVALID_REQUEST, text));
        }

        let adding = tokio::time::timeout(at_most, voter(context).add_voter(key, endpoints)).await;
        let late = |_| {
            (
                ErrorCode::REQUEST_TIMED_OUT,
                format!("controller {key} has not caught up in time"),
            )
        };
        adding.map_err(late)?.map_err(refusal)
    };

    let (code, error_message) = outcome(added.await);
    AddRaftVoterResponse {
        error_code: code.0,
        error_message,
        ..Default::default()
    }
}

pub(crate) async fn remove(
    context: &RequestContext,
    request: RemoveRaftVoterRequest,
) -> RemoveRaftVoterResponse {
    let key = VoterKey {
        id: NodeId(request.voter_id),
        directory: request.voter_directory_id,
    };
    let removed = async {
        check_cluster(context, request.cluster_id.as_ref())?;
        voter(context).remove_voter(key).await.map_err(refusal)
    };
    let (code, error_message) = outcome(removed.await);
    RemoveRaftVoterResponse {
        error_code: code.0,
        error_message,
        ..Default::default()
    }
}

type Refusal = (ErrorCode, String);

fn check_cluster(context: &RequestContext, sent: Option<&Text>) -> Result<(), Refusal> {
    match sent {
        Some(sent) if **sent != *context.node().cluster_id => Err((
            ErrorCode::INCONSISTENT_CLUSTER_ID,
            format!("this is not cluster `{sent}`"),
        )),
        _ => Ok(()),
    }
}

#[expect(
    clippy::needless_pass_by_value,
    reason = "it is what an error is mapped with"
)]
fn refusal(error: quorum::Error) -> Refusal {
    let advice = match &error {
        quorum::Error::DuplicateVoter(_) => {
            "; to replace its disk, first remove that voter (remove-controller)"
        }
        _ => "",
    };
    (error.code(), format!("{error}{advice}"))
}

fn outcome(result: Result<(), Refusal>) -> (ErrorCode, Option<Text>) {
    result.map_or_else(
        |(code, message)| (code, Some(Text::from(message))),
        |()| (ErrorCode::NONE, None),
    )
}

fn voter(context: &RequestContext) -> &Quorum {
    context
        .services()
        .controller
        .voter()
        .expect("a node without a voter forwards these requests")
}
