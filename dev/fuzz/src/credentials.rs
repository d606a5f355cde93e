//! Certificates, key stores and tokens: no bytes cause a panic, and nothing forged is accepted.
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use transport::{
    jwt::{self, Expectations, SigningKey, Token},
    tls::fuzz,
};

macro_rules! store {
    ($name:literal) => {
        include_bytes!(concat!(
            "../../../crates/support/transport/src/tls/stores/",
            $name
        ))
    };
}

const CHAINS: &str = include_str!("../../../crates/support/transport/src/tls/stores/chains.pem");
const HEADER: &[u8] = br#"{"alg":"EdDSA","kid":"a","typ":"JWT"}"#;
const CLAIMS: &[u8] = br#"{"sub":"ann","iss":"me","aud":["kafka"],"exp":2e3,"nbf":1,"iat":1.5}"#;
const NOW_MS: i64 = 1_000_000;

pub fn certificate(data: &[u8]) {
    fuzz::certificate(data, CHAINS);
}

pub(crate) fn certificates() -> Vec<Vec<u8>> {
    fuzz::certificates(CHAINS)
}

pub fn key_store(data: &[u8]) {
    fuzz::key_store(data, "storepass");
}

pub(crate) fn key_stores() -> Vec<Vec<u8>> {
    let stores: [&[u8]; 7] = [
        store!("key.jks"),
        store!("key.p12"),
        store!("old-key.p12"),
        store!("trust.jks"),
        store!("trust.p12"),
        store!("old-trust.p12"),
        store!("empty-password.p12"),
    ];
    stores.map(<[u8]>::to_vec).to_vec()
}

/// Takes the bytes as a token, as a set of keys, and as the header and the claims of a signed token.
pub fn json_web_token(data: &[u8]) {
    let keys = key_set();
    let genuine = signed(HEADER, CLAIMS);
    assert!(is_accepted(&genuine, &keys), "the genuine token is refused");

    let text = String::from_utf8_lossy(data);
    let is_genuine = text.trim_end_matches('=') == genuine;
    assert!(
        is_genuine || !is_accepted(&text, &keys),
        "a forged token is accepted"
    );

    let token = signed(HEADER, data);
    if is_accepted(&token, &keys) {
        let claims = jwt::unverified_claims(&token).expect("an accepted token has claims");
        let is_current = jwt::time_ms(&claims["exp"]).is_some_and(|end| end >= NOW_MS - 1);
        assert!(is_current && claims["iss"] == "me", "{claims} is accepted");
    }

    is_accepted(&signed(data, CLAIMS), &keys);
    is_accepted(&genuine, data);
    let _ = SigningKey::parse(&text, None);
}

pub(crate) fn token_parts() -> Vec<Vec<u8>> {
    let other_keys = br#"{"keys":[{"kty":"RSA","kid":"a","use":"sig","n":"AMRk","e":"AQAB"},
        {"kty":"EC","kid":"a","crv":"P-256","x":"AQ","y":"Ag"}]}"#;
    vec![
        signed(HEADER, CLAIMS).into(),
        HEADER.to_vec(),
        CLAIMS.to_vec(),
        key_set(),
        other_keys.to_vec(),
    ]
}

fn is_accepted(token: &str, key_set: &[u8]) -> bool {
    let expected = Expectations {
        issuer: Some("me".to_owned()),
        audiences: vec!["kafka".to_owned()],
        subject_claim: "sub".to_owned(),
        clock_skew_ms: 1,
    };
    let keys = jwt::read_keys(key_set).unwrap_or_default();
    Token::parse(token).is_ok_and(|token| token.verify(&keys, &expected, NOW_MS).is_ok())
}

fn key() -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[7; 32]).expect("a seed has 32 bytes")
}

fn key_set() -> Vec<u8> {
    let x = BASE64.encode(key().public_key());
    format!(r#"{{"keys":[{{"kty":"OKP","crv":"Ed25519","kid":"a","x":"{x}"}}]}}"#).into()
}

fn signed(header: &[u8], claims: &[u8]) -> String {
    let text = format!("{}.{}", BASE64.encode(header), BASE64.encode(claims));
    format!("{text}.{}", BASE64.encode(key().sign(text.as_bytes())))
}
