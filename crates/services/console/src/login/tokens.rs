//! Pure: reads the responses of a token endpoint, and checks an ID token.
//!
//! The signature of an ID token is not checked, because the console has fetched the token from the
//! provider itself (OpenID Connect Core 3.1.3.7). It only gives the name on the screen. The brokers
//! check the access token, which gives all rights.
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD_INDIFFERENT as BASE64URL};
use serde_json::Value;
use transport::{
    jwt,
    oauth::{self, AccessToken},
};

/// A token is renewed after half its lifetime, or this long before its end if that is later.
const MAX_MARGIN_MS: i64 = 60_000;
const CLOCK_SKEW_MS: i64 = 60_000;

pub(super) struct Tokens {
    pub(super) access: String,
    pub(super) refresh: Option<String>,
    pub(super) id: Option<String>,
    pub(super) renew_at_ms: i64,
    pub(super) expires_at_ms: i64,
}

/// Who has signed in.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) subject: String,
    pub(super) name: String,
}

/// What an ID token must say.
pub(super) struct Expected<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    pub(super) nonce: &'a str,
}

impl Tokens {
    /// `now_ms` is when the request was sent.
    pub(super) fn parse(response: &Value, now_ms: i64) -> Result<Self, oauth::Error> {
        let text = |name: &str| {
            response[name]
                .as_str()
                .filter(|it| !it.is_empty())
                .map(str::to_owned)
        };
        let AccessToken {
            value: access,
            expires_ms: expires_at_ms,
            ..
        } = AccessToken::read(response, "access_token", now_ms)?;
        let lifetime = expires_at_ms - now_ms;
        let renew_at_ms = expires_at_ms - (lifetime / 2).min(MAX_MARGIN_MS);
        Ok(Self {
            access,
            refresh: text("refresh_token"),
            id: text("id_token"),
            renew_at_ms,
            expires_at_ms,
        })
    }

    /// Keeps the tokens that a provider has not replaced.
    pub(super) fn renew(&mut self, new: Self) {
        *self = Self {
            refresh: new.refresh.or(self.refresh.take()),
            id: new.id.or(self.id.take()),
            ..new
        };
    }

    pub(super) fn identity(
        &self,
        expected: &Expected<'_>,
        now_ms: i64,
    ) -> Result<Identity, &'static str> {
        let claims = self
            .id
            .as_deref()
            .and_then(jwt::unverified_claims)
            .ok_or("its response has no ID token")?;
        let is_audience = jwt::has_audience(&claims, expected.client_id);
        if claims["iss"] != expected.issuer {
            return Err("its ID token names another issuer");
        }

        if !is_audience
            || claims
                .get("azp")
                .is_some_and(|party| party != expected.client_id)
        {
            return Err("its ID token is for another client");
        }

        if claims["nonce"] != expected.nonce {
            return Err("its ID token belongs to another sign-in");
        }
        if jwt::time_ms(&claims["exp"]).is_none_or(|expiry| expiry < now_ms - CLOCK_SKEW_MS) {
            return Err("its ID token has expired; compare the clocks");
        }

        let subject = claims["sub"]
            .as_str()
            .ok_or("its ID token has no subject")?;
        let name = ["preferred_username", "email", "name"]
            .iter()
            .find_map(|name| claims[name].as_str());
        Ok(Identity {
            subject: subject.to_owned(),
            name: name.unwrap_or(subject).to_owned(),
        })
    }
}

pub(super) fn base64url(bytes: &[u8]) -> String {
    BASE64URL.encode(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    const NOW_MS: i64 = 1_000_000;

    fn jwt(claims: &Value) -> String {
        format!("e30.{}.x", base64url(claims.to_string().as_bytes()))
    }

    #[test]
    fn a_token_is_renewed_before_it_expires() {
        for (response, renew_after, lifetime) in [
            (
                json!({ "access_token": "a", "expires_in": 3600 }),
                3_540_000,
                3_600_000,
            ),
            (
                json!({ "access_token": "a", "expires_in": "10" }),
                5000,
                10_000,
            ),
            (
                json!({ "access_token": jwt(&json!({ "exp": 1020 })) }),
                10_000,
                20_000,
            ),
            (json!({ "access_token": "a" }), 240_000, 300_000),
            (json!({ "access_token": "a", "expires_in": -1e99 }), 0, 0),
        ] {
            let tokens = Tokens::parse(&response, NOW_MS).unwrap();
            assert_eq!(
                (tokens.renew_at_ms - NOW_MS, tokens.expires_at_ms - NOW_MS),
                (renew_after, lifetime)
            );
        }
        assert!(Tokens::parse(&json!([]), NOW_MS).is_err());
    }

    #[test]
    fn an_id_token_must_fit_the_sign_in() {
        let identity = |claim: &str, value: Value| {
            let mut claims =
                json!({ "iss": "i", "aud": "c", "nonce": "n", "exp": 1000, "sub": "7" });
            claims[claim] = value;
            let tokens = Tokens::parse(
                &json!({ "access_token": "a", "id_token": jwt(&claims) }),
                NOW_MS,
            );
            let expected = Expected {
                issuer: "i",
                client_id: "c",
                nonce: "n",
            };
            tokens
                .unwrap()
                .identity(&expected, NOW_MS)
                .map(|identity| identity.name)
        };
        assert_eq!(identity("aud", json!(["b", "c"])).as_deref(), Ok("7"));
        assert_eq!(identity("email", json!("a@b")).as_deref(), Ok("a@b"));

        for (claim, value) in [
            ("iss", json!("j")),
            ("aud", json!(["b"])),
            ("azp", json!("b")),
            ("nonce", Value::Null),
            ("exp", json!(939)),
            ("sub", Value::Null),
        ] {
            assert!(identity(claim, value).is_err(), "{claim}");
        }
    }
}
