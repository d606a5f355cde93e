//! SaslAuthenticate (key 36, v0-v2), where no authentication is under way. The connection answers
//! the others itself.
//!
//! Errors: always ILLEGAL_SASL_STATE.
use super::*;
use protocol::{SaslAuthenticateRequest, SaslAuthenticateResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::SaslAuthenticate,
    versions: 0..=2,
    authorization: Authorization::Anyone,
};

pub(crate) async fn handle(
    _: &RequestContext,
    _: SaslAuthenticateRequest,
) -> SaslAuthenticateResponse {
    let message =
        Text::from_static("this listener has no SASL, or the connection is authenticated already");
    SaslAuthenticateResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE.0,
        error_message: Some(message),
        ..Default::default()
    }
}
