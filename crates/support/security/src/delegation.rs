//! The secret of a delegation token (KIP-48). It is never stored: every node derives it from
//! `delegation.token.secret.key`.
use base64::{Engine, engine::general_purpose::STANDARD};
use ring::hmac::{HMAC_SHA512, Key, sign, verify};

/// Returns the HMAC of a token, which its owner gets.
pub fn hmac(secret: &str, token_id: &str) -> Vec<u8> {
    sign(
        &Key::new(HMAC_SHA512, secret.as_bytes()),
        token_id.as_bytes(),
    )
    .as_ref()
    .to_vec()
}

/// Returns the password with which a client uses the token in SCRAM.
pub fn password(secret: &str, token_id: &str) -> String {
    STANDARD.encode(hmac(secret, token_id))
}

/// Returns a function that tells whether `hmac` is that of a token id. It compares in constant
/// time.
pub fn is_hmac_of<'a>(secret: &str, hmac: &'a [u8]) -> impl Fn(&str) -> bool + use<'a> {
    let key = Key::new(HMAC_SHA512, secret.as_bytes());
    move |token_id| verify(&key, token_id.as_bytes(), hmac).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The second case of RFC 4231.
    #[test]
    fn the_hmac_is_that_of_sha_512() {
        let secret = "Jefe";
        let id = "what do ya want for nothing?";
        let found = hmac(secret, id);
        assert_eq!(found[..8], [0x16, 0x4b, 0x7a, 0x7b, 0xfc, 0xf8, 0x19, 0xe2]);
        assert!(password(secret, id).starts_with("Fkt6e/z4"));
        assert!(is_hmac_of(secret, &found)(id));
        assert!(!is_hmac_of(secret, &found)("other"));
        assert!(!is_hmac_of(secret, &found[..8])(id));
    }
}
