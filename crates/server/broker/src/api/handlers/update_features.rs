//! UpdateFeatures (key 57, v0-v2): finalizes levels of features, all of them or none (KIP-584).
//!
//! Versions: v1 validate only, upgrade type; v2 one error for the whole request (KIP-1022).
//! Errors: INVALID_UPDATE_VERSION, INVALID_REQUEST.
use super::*;
use protocol::{UpdateFeaturesRequest, UpdateFeaturesResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::UpdateFeatures,
    versions: 0..=2,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: UpdateFeaturesRequest,
) -> UpdateFeaturesResponse {
    context.send_to_controller(request).await
}
