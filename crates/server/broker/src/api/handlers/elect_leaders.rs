//! ElectLeaders (key 43, v0-v2): gives partitions their preferred leader back, or any leader at all
//! (KIP-183, KIP-460).
//!
//! Versions: v1 election type; v2 flexible. Errors, for each partition: UNKNOWN_TOPIC_OR_PARTITION,
//! ELECTION_NOT_NEEDED, PREFERRED_LEADER_NOT_AVAILABLE, ELIGIBLE_LEADERS_NOT_AVAILABLE;
//! INVALID_REQUEST for an unknown election type.
use super::*;
use protocol::{ElectLeadersRequest, ElectLeadersResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::ElectLeaders,
    versions: 0..=2,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: ElectLeadersRequest,
) -> ElectLeadersResponse {
    context.send_to_controller(request).await
}
