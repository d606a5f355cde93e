//! SaslHandshake (key 17, v0-v1), where no authentication is under way. The connection answers the
//! others itself.
//!
//! Errors: always ILLEGAL_SASL_STATE.
use super::*;
use protocol::{SaslHandshakeRequest, SaslHandshakeResponse};

pub(crate) const SPEC: ApiSpec = ApiSpec {
    key: ApiKey::SaslHandshake,
    versions: 0..=1,
    authorization: Authorization::Anyone,
};

pub(crate) async fn handle(_: &RequestContext, _: SaslHandshakeRequest) -> SaslHandshakeResponse {
    SaslHandshakeResponse {
        error_code: ErrorCode::ILLEGAL_SASL_STATE.0,
        mechanisms: Vec::new(),
    }
}
