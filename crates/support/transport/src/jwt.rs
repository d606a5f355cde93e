//! JSON Web Tokens (RFC 7519): reads their claims, verifies them, and signs them.
mod signing;
mod verification;

use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD_INDIFFERENT};
use serde_json::Value;
pub use signing::{KeyError, SigningKey};
pub use verification::{Error, Expectations, Key, Token, read_keys};

/// Returns the claims without a look at the signature. This is only for tokens that the caller has
/// fetched itself.
pub fn unverified_claims(token: &str) -> Option<Value> {
    decode(token.split('.').nth(1)?)
}

/// Converts a claim such as `exp` to milliseconds since 1970.
pub fn time_ms(seconds: &Value) -> Option<i64> {
    seconds.as_f64().map(|seconds| (seconds * 1000.0) as i64)
}

/// Whether the claim `aud` is this audience, or a list with it.
pub fn has_audience(claims: &Value, audience: &str) -> bool {
    match &claims["aud"] {
        Value::Array(all) => all.iter().any(|named| named == audience),
        named => named == audience,
    }
}

fn decode(part: &str) -> Option<Value> {
    let json = URL_SAFE_NO_PAD_INDIFFERENT.decode(part).ok()?;
    serde_json::from_slice(&json).ok().filter(Value::is_object)
}
