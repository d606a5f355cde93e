//! UnregisterBroker (key 64, v0): forgets a broker that is gone for good (KIP-500). One that still
//! runs cannot come back before it is started again.
//!
//! Errors: BROKER_ID_NOT_REGISTERED.
use super::*;
use protocol::{UnregisterBrokerRequest, UnregisterBrokerResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::UnregisterBroker,
    versions: 0..=0,
    authorization: Authorization::AllOf(&[permission!(Alter on Cluster)]),
};

pub(crate) async fn handle(
    context: &RequestContext,
    request: UnregisterBrokerRequest,
) -> UnregisterBrokerResponse {
    context.send_to_controller(request).await
}
