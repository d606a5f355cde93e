//! Pure: decides whether the sender of a request knows the secret of a webhook.
//!
//! Anybody who may create a webhook can name any of the server's secrets. So a `CHECK` can only hand
//! the secret to `verify_hmac`. With any other function, its answers would spell the secret out.
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;
use query::Value;
use ring::hmac::{self, HMAC_SHA256, Key};
use row_formats::{record_parts, source::expressions::evaluator};
use sql_catalog::catalog::source::{Proof, ProofMethod, SourceExpression};
use std::slice;
use streams::Headers;

/// What a proof is about.
pub struct SignedRequest<'a> {
    /// The value of the proof's header.
    pub signature: &'a str,
    /// All headers but logins and cookies.
    pub headers: &'a Headers,
    /// The body as it was sent.
    pub raw_body: &'a Bytes,
    /// Returns the body without gzip, unless that fails.
    pub content: &'a dyn Fn() -> Option<Bytes>,
    pub now_ms: i64,
}

impl SignedRequest<'_> {
    /// Signatures are compared in constant time.
    pub fn is_proven(&self, proof: &Proof, secret: &[u8]) -> bool {
        match (proof.method, &proof.check) {
            (ProofMethod::Token, _) => self.has_token(secret),
            (ProofMethod::Hmac, None) => self.has_hmac(secret),
            (ProofMethod::Hmac, Some(check)) => self.passes(check, secret),
        }
    }

    fn has_token(&self, secret: &[u8]) -> bool {
        let key = Key::new(HMAC_SHA256, secret);
        let token = self
            .signature
            .strip_prefix("Bearer ")
            .unwrap_or(self.signature);
        hmac::verify(&key, token.as_bytes(), hmac::sign(&key, secret).as_ref()).is_ok()
    }

    /// A sender can sign before it compresses, or afterwards.
    fn has_hmac(&self, secret: &[u8]) -> bool {
        let text = self
            .signature
            .strip_prefix("sha256=")
            .unwrap_or(self.signature);
        let Some(signature) =
            base::hex::from_hex(text).or_else(|| BASE64_STANDARD.decode(text).ok())
        else {
            return false;
        };

        let key = Key::new(HMAC_SHA256, secret);
        let is_signed = |body: &[u8]| hmac::verify(&key, body, &signature).is_ok();
        is_signed(self.raw_body)
            || (self.content)().is_some_and(|it| it != self.raw_body && is_signed(&it))
    }

    fn passes(&self, check: &SourceExpression, secret: &[u8]) -> bool {
        let content = (self.content)();
        let text = content.as_deref().and_then(|it| str::from_utf8(it).ok());
        let mut inputs = vec![
            Value::Bytes(secret.into()),
            Value::text(self.signature),
            record_parts::headers(self.headers),
            text.map_or(Value::Null, Value::text),
            Value::Bytes(self.raw_body.clone().into()),
        ];

        // An error, such as a time that is no number, comes from a header that is wrong.
        evaluator(self.now_ms.saturating_mul(1000))
            .satisfies(slice::from_ref(&check.compiled), &mut inputs)
            .unwrap_or(false)
    }
}
