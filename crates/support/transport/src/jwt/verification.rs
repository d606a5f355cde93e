//! Pure: validates a JSON Web Token with the public keys of its identity provider.
//!
//! Only signatures with public keys count: a token with `none` or an HMAC is refused. The type of a
//! key must fit the algorithm, and no claim is looked at before the signature. Keys and addresses
//! in a token's header are ignored.
//!
//! Sources: RFC 7515 (JWS), RFC 7517 (JWK), RFC 7519 (JWT), KIP-768.
use super::{has_audience, time_ms};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use ring::signature::{
    self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm,
};
use serde_json::Value;

/// More keys than a provider has. A token without a key id is tried with each.
const MAX_KEYS: usize = 100;

/// Why a token is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// It cannot be parsed.
    #[error("the token is not a signed JWT")]
    Malformed,
    /// It is unsigned, or its algorithm is not supported.
    #[error(
        "the token must be signed with RS256, RS384, RS512, PS256, PS384, PS512, ES256, ES384 or \
         EdDSA"
    )]
    Algorithm,
    /// No key has its id and algorithm.
    #[error("the broker has no key of the identity provider for this token")]
    UnknownKey,
    /// The keys that it names have not signed it.
    #[error("the signature of the token is wrong")]
    Signature,
    /// It has no claim `exp`.
    #[error("the token has no expiry (`exp`)")]
    NoExpiry,
    /// The time in `exp` has passed.
    #[error("the token has expired")]
    Expired,
    /// The time in `nbf` has not come.
    #[error("the token is not valid yet")]
    NotYetValid,
    /// The claim `iss` is not the expected one.
    #[error("the issuer of the token is not `sasl.oauthbearer.expected.issuer`")]
    Issuer,
    /// The claim `aud` has no expected value.
    #[error("the audience of the token is not in `sasl.oauthbearer.expected.audience`")]
    Audience,
    /// It names no user.
    #[error("the token lacks the claim that `sasl.oauthbearer.sub.claim.name` names")]
    NoSubject,
}

/// What the claims of a token must say.
#[derive(Debug)]
pub struct Expectations {
    /// The claim `iss`, or `None` for any.
    pub issuer: Option<String>,
    /// The claim `aud` must have one of these. Empty for any.
    pub audiences: Vec<String>,
    /// The name of the claim that has the user.
    pub subject_claim: String,
    /// How much the provider's clock can differ.
    pub clock_skew_ms: i64,
}

/// A public key of an identity provider.
#[derive(Debug, PartialEq)]
pub struct Key {
    id: Option<String>,
    /// The one algorithm that it is for, if the provider says so.
    algorithm: Option<String>,
    material: Material,
}

#[derive(Debug, PartialEq)]
enum Material {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    Point { curve: String, bytes: Vec<u8> },
}

/// Reads a JWK set. Keys of other types or for other uses are left out.
pub fn read_keys(json: &[u8]) -> Result<Vec<Key>, &'static str> {
    let json = base::text::decode(json).map_err(|_| "it is not JSON in UTF-8")?;
    let set: Value = serde_json::from_str(&json).map_err(|_| "it is not JSON")?;
    let keys = set["keys"].as_array().ok_or("it has no list `keys`")?;
    let keys: Vec<_> = keys.iter().filter_map(Key::read).collect();
    match keys.len() {
        0 => Err("it has no RSA, EC or Ed25519 key for signatures"),
        1..=MAX_KEYS => Ok(keys),
        _ => Err("it has more than 100 keys"),
    }
}

impl Key {
    fn read(key: &Value) -> Option<Self> {
        let text = |name: &str| key[name].as_str().map(str::to_owned);
        let bytes = |name: &str| {
            URL_SAFE_NO_PAD
                .decode(key[name].as_str()?.trim_end_matches('='))
                .ok()
        };

        // Some providers write a sign byte in front.
        let number = |name: &str| {
            Some(
                bytes(name)?
                    .into_iter()
                    .skip_while(|byte| *byte == 0)
                    .collect(),
            )
        };

        let material = match key["kty"].as_str()? {
            "RSA" => Material::Rsa {
                modulus: number("n")?,
                exponent: number("e")?,
            },
            "EC" => Material::Point {
                curve: text("crv")?,
                bytes: [vec![4], bytes("x")?, bytes("y")?].concat(),
            },
            "OKP" => Material::Point {
                curve: text("crv")?,
                bytes: bytes("x")?,
            },
            _ => return None,
        };

        let is_for_signatures = text("use").is_none_or(|purpose| purpose == "sig");
        is_for_signatures.then(|| Self {
            id: text("kid"),
            algorithm: text("alg"),
            material,
        })
    }
}

#[derive(Clone, Copy)]
enum Algorithm {
    Rsa(&'static RsaParameters),
    Curve(&'static str, &'static dyn VerificationAlgorithm),
}

impl Algorithm {
    fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA256),
            "RS384" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA384),
            "RS512" => Self::Rsa(&signature::RSA_PKCS1_2048_8192_SHA512),
            "PS256" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA256),
            "PS384" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA384),
            "PS512" => Self::Rsa(&signature::RSA_PSS_2048_8192_SHA512),
            "ES256" => Self::Curve("P-256", &signature::ECDSA_P256_SHA256_FIXED),
            "ES384" => Self::Curve("P-384", &signature::ECDSA_P384_SHA384_FIXED),
            "EdDSA" => Self::Curve("Ed25519", &signature::ED25519),
            _ => return None,
        })
    }
}

/// A token whose signature has not been checked.
pub struct Token<'a> {
    header: Value,
    algorithm: Algorithm,
    /// Header and claims, as they were signed.
    signed: &'a str,
    signature: Vec<u8>,
}

/// Shows only the header.
impl std::fmt::Debug for Token<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Token({})", self.header)
    }
}

impl<'a> Token<'a> {
    /// Reads the header and the signature.
    pub fn parse(text: &'a str) -> Result<Self, Error> {
        let (signed, signature) = text.rsplit_once('.').ok_or(Error::Malformed)?;
        let header = object(signed.split_once('.').ok_or(Error::Malformed)?.0)?;
        let algorithm = header["alg"]
            .as_str()
            .and_then(Algorithm::named)
            .ok_or(Error::Algorithm)?;

        // It names extensions that must be understood, and none is.
        if !header["crit"].is_null() {
            return Err(Error::Malformed);
        }

        let signature = URL_SAFE_NO_PAD
            .decode(signature)
            .map_err(|_| Error::Malformed)?;
        Ok(Self {
            header,
            algorithm,
            signed,
            signature,
        })
    }

    /// Whether the token may have been signed with this key.
    pub fn names(&self, key: &Key) -> bool {
        self.header["kid"]
            .as_str()
            .is_none_or(|id| key.id.as_deref() == Some(id))
            && key
                .algorithm
                .as_deref()
                .is_none_or(|algorithm| self.header["alg"] == algorithm)
    }

    /// Returns the subject, and when its session must end, in milliseconds since 1970.
    pub fn verify(
        &self,
        keys: &[Key],
        expected: &Expectations,
        now_ms: i64,
    ) -> Result<(String, i64), Error> {
        let mut named = keys.iter().filter(|key| self.names(key)).peekable();
        named.peek().ok_or(Error::UnknownKey)?;
        named
            .find(|key| self.is_signed_by(key))
            .ok_or(Error::Signature)?;

        let claims = object(self.signed.split_once('.').ok_or(Error::Malformed)?.1)?;
        let expires_ms = time_ms(&claims["exp"]).ok_or(Error::NoExpiry)?;
        let tolerated_ms = expires_ms.saturating_add(expected.clock_skew_ms);
        if now_ms >= tolerated_ms {
            return Err(Error::Expired);
        }

        let has_begun = |begin_ms| begin_ms <= now_ms + expected.clock_skew_ms;
        if !claims["nbf"].is_null() && !time_ms(&claims["nbf"]).is_some_and(has_begun) {
            return Err(Error::NotYetValid);
        }

        if expected
            .issuer
            .as_ref()
            .is_some_and(|issuer| claims["iss"] != **issuer)
        {
            return Err(Error::Issuer);
        }

        let is_named = |audience: &String| has_audience(&claims, audience);
        if !expected.audiences.is_empty() && !expected.audiences.iter().any(is_named) {
            return Err(Error::Audience);
        }

        let subject = claims[&expected.subject_claim]
            .as_str()
            .map(str::trim)
            .filter(|name| !name.is_empty());
        Ok((
            subject.ok_or(Error::NoSubject)?.to_owned(),
            if expires_ms > now_ms {
                expires_ms
            } else {
                tolerated_ms
            },
        ))
    }

    fn is_signed_by(&self, key: &Key) -> bool {
        let message = self.signed.as_bytes();
        let signature = &self.signature;
        match (self.algorithm, &key.material) {
            (Algorithm::Rsa(parameters), Material::Rsa { modulus, exponent }) => {
                RsaPublicKeyComponents {
                    n: modulus,
                    e: exponent,
                }
                .verify(parameters, message, signature)
                .is_ok()
            }
            (Algorithm::Curve(name, algorithm), Material::Point { curve, bytes }) => {
                name == curve
                    && UnparsedPublicKey::new(algorithm, bytes)
                        .verify(message, signature)
                        .is_ok()
            }
            _ => false,
        }
    }
}

fn object(encoded: &str) -> Result<Value, Error> {
    super::decode(encoded).ok_or(Error::Malformed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use ring::signature::{Ed25519KeyPair, KeyPair};
    use serde_json::json;

    const NOW_MS: i64 = 1_000_000;

    fn key_pair(seed: u8) -> Ed25519KeyPair {
        Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
    }

    /// Signs a good token, after `header` and `claims` have replaced members of it.
    fn verify(seed: u8, header: Value, claims: Value) -> Result<(String, i64), Error> {
        let good = [
            json!({"alg": "EdDSA", "kid": "1"}),
            json!({"iss": "i", "aud": "a", "sub": "ann", "exp": 2000}),
        ];
        let parts = good
            .into_iter()
            .zip([header, claims])
            .map(|(mut part, changes)| {
                part.as_object_mut()
                    .unwrap()
                    .extend(changes.as_object().unwrap().clone());
                URL_SAFE_NO_PAD.encode(part.to_string())
            });

        let signed = parts.collect::<Vec<_>>().join(".");
        let token = format!(
            "{signed}.{}",
            URL_SAFE_NO_PAD.encode(key_pair(seed).sign(signed.as_bytes()))
        );
        let public = URL_SAFE_NO_PAD.encode(key_pair(1).public_key());
        let set = json!({"keys": [{"kty": "oct", "k": public}, {"kty": "OKP", "crv": "Ed25519", "kid": "1", "x": public}]});
        let expected = Expectations {
            issuer: Some("i".to_owned()),
            audiences: vec!["a".to_owned(), "b".to_owned()],
            subject_claim: "sub".to_owned(),
            clock_skew_ms: 30_000,
        };
        Token::parse(&token)?.verify(
            &read_keys(set.to_string().as_bytes()).unwrap(),
            &expected,
            NOW_MS,
        )
    }

    #[test]
    fn only_the_providers_signature_counts() {
        assert_eq!(verify(2, json!({}), json!({})), Err(Error::Signature));
        assert!(verify(1, json!({"kid": null}), json!({})).is_ok());
        for (header, expected) in [
            (json!({"alg": "none"}), Error::Algorithm),
            (json!({"alg": "HS256"}), Error::Algorithm),
            (json!({"alg": "ES256"}), Error::Signature),
            (json!({"alg": "RS256"}), Error::Signature),
            (json!({"kid": "2"}), Error::UnknownKey),
            (json!({"crit": ["b64"]}), Error::Malformed),
        ] {
            assert_eq!(verify(1, header, json!({})), Err(expected));
        }
        for text in ["", "a", "a.b", "e30.e30.", "W10.e30.AA", "..."] {
            assert!(Token::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn each_claim_is_checked() {
        for (claims, expected) in [
            (json!({}), Ok(2_000_000)),
            (json!({"aud": ["x", "b"], "nbf": 1029}), Ok(2_000_000)),
            (json!({"exp": 971}), Ok(1_001_000)),
            (json!({"exp": 970}), Err(Error::Expired)),
            (json!({"exp": null}), Err(Error::NoExpiry)),
            (json!({"exp": "2000"}), Err(Error::NoExpiry)),
            (json!({"nbf": 1031}), Err(Error::NotYetValid)),
            (json!({"iss": "other"}), Err(Error::Issuer)),
            (json!({"iss": null}), Err(Error::Issuer)),
            (json!({"aud": ["x"]}), Err(Error::Audience)),
            (json!({"aud": null}), Err(Error::Audience)),
            (json!({"sub": " "}), Err(Error::NoSubject)),
        ] {
            let expected = expected.map(|expires_ms| ("ann".to_owned(), expires_ms));
            assert_eq!(verify(1, json!({}), claims.clone()), expected, "{claims}");
        }
    }
}
