//! JSON Web Tokens with the signature RS256 (RFC 7519), with which Google and Snowflake log a program in.

use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use client::tls::Pem;
use connect_api::{Error, Result};
use ring::{
    digest::{SHA256, digest},
    rand::SystemRandom,
    signature::{RSA_PKCS1_SHA256, RsaKeyPair},
};
use serde_json::Value;
use std::time::Duration;

/// How long a token is valid. Both services allow one hour, by their own clocks.
pub(crate) const LIFETIME: Duration = Duration::from_secs(55 * 60);

/// The identifier of the algorithm `rsaEncryption` in DER (RFC 3279).
const RSA_ALGORITHM: &[u8] = b"\x30\x0d\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01\x05\x00";

pub(crate) struct SigningKey(RsaKeyPair);

impl SigningKey {
    /// Reads an RSA key in PEM. The lines with `BEGIN` and `END` may be missing, and line breaks may be blanks or `\n`.
    pub(crate) fn parse(text: &str, passphrase: Option<&str>) -> Result<Self> {
        let text = text.trim_start_matches('\u{feff}').replace("\\n", "\n");
        let (label, content) = match text.split("-----").collect::<Vec<_>>()[..] {
            [_, begin, content, _, _] => (begin.trim_start_matches("BEGIN "), content),
            _ if passphrase.is_some() => ("ENCRYPTED PRIVATE KEY", &text[..]),
            _ => ("PRIVATE KEY", &text[..]),
        };
        let content: String = content.split_whitespace().collect();
        let pem = Pem::Text(format!("-----BEGIN {label}-----\n{content}\n-----END {label}-----\n"));
        // The messages of `Pem` name the settings of Kafka's clients.
        let key = pem
            .private_key(passphrase)
            .map_err(|_| Error::new("is not a private key in PEM, or its passphrase is missing or wrong"))?;
        let pair =
            RsaKeyPair::from_pkcs8(key.secret_der()).or_else(|_| RsaKeyPair::from_der(key.secret_der()));
        pair.map(Self).map_err(|_| {
            Error::new(
                "is not an RSA key with 2048 to 4096 bits, or it is encrypted and its passphrase is missing",
            )
        })
    }

    /// Returns the SHA-256 of the public key's `SubjectPublicKeyInfo`, in Base64.
    pub(crate) fn fingerprint(&self) -> String {
        let bits = der(0x03, &[&[0], self.0.public().as_ref()].concat());
        STANDARD.encode(digest(&SHA256, &der(0x30, &[RSA_ALGORITHM, &bits].concat())))
    }

    /// Adds `iat` and `exp` to the claims, and signs them. `now` is in seconds since 1970.
    pub(crate) fn sign(&self, mut claims: Value, now: i64) -> Result<String> {
        claims["iat"] = now.into();
        claims["exp"] = now.saturating_add_unsigned(LIFETIME.as_secs()).into();
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"RS256","typ":"JWT"}"#);
        let message = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims.to_string()));
        let mut signature = vec![0; self.0.public().modulus_len()];
        // This padding takes no random bytes.
        let signed = self.0.sign(&RSA_PKCS1_SHA256, &SystemRandom::new(), message.as_bytes(), &mut signature);
        signed.map_err(|_| Error::new("the private key cannot sign a token"))?;
        Ok(format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }
}

/// Encodes an element whose length takes two bytes, as that of every allowed key does.
fn der(tag: u8, content: &[u8]) -> Vec<u8> {
    let length = u16::try_from(content.len()).expect("a key has at most 4096 bits");
    [&[tag, 0x82], &length.to_be_bytes()[..], content].concat()
}
