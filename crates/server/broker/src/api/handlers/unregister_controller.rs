//! UnregisterController (key 94, v0): forgets the registration of a controller that is gone for
//! good.
//!
//! Errors: CONTROLLER_ID_NOT_REGISTERED, INVALID_REQUEST for the leading controller,
//! UNSUPPORTED_VERSION below `metadata.version` 4.4-IV2.
use super::*;
use protocol::{UnregisterControllerRequest, UnregisterControllerResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::UnregisterController,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: UnregisterControllerRequest,
) -> UnregisterControllerResponse {
    context.send_to_controller(request).await
}
