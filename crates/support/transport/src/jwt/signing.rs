//! Signs tokens with RS256.
use crate::tls::Pem;
use base64::{
    Engine,
    engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD},
};
use ring::{
    digest::{SHA256, digest},
    rand::SystemRandom,
    signature::{RSA_PKCS1_SHA256, RsaKeyPair},
};
use rustls::{pki_types::alg_id::RSA_ENCRYPTION, sign::public_key_to_spki};
use serde_json::Value;
use std::time::Duration;

/// A private RSA key. `Debug` shows only its public half.
#[derive(Debug)]
pub struct SigningKey(RsaKeyPair);

/// Why a key cannot be used. The message is the rest of a sentence that begins with the key's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum KeyError {
    /// It cannot be parsed or decrypted.
    #[error("is not a private key in PEM, or its passphrase is missing or wrong")]
    Unreadable,
    /// It has another type or size.
    #[error(
        "is not an RSA key with 2048 to 4096 bits, or it is encrypted and its passphrase is \
         missing"
    )]
    Unsupported,
    /// Its numbers do not fit together.
    #[error("cannot sign a token")]
    Inconsistent,
}

impl SigningKey {
    /// Reads an RSA key in PEM. The lines with `BEGIN` and `END` may be missing, and line breaks
    /// may be blanks or `\n`.
    pub fn parse(text: &str, passphrase: Option<&str>) -> Result<Self, KeyError> {
        let text = text.trim_start_matches('\u{feff}').replace("\\n", "\n");
        let (label, content) = match text.split("-----").collect::<Vec<_>>()[..] {
            [_, begin, content, _, _] => (begin.trim_start_matches("BEGIN "), content),
            _ if passphrase.is_some() => ("ENCRYPTED PRIVATE KEY", &text[..]),
            _ => ("PRIVATE KEY", &text[..]),
        };
        let content: String = content.split_whitespace().collect();
        let pem = Pem::Text(format!(
            "-----BEGIN {label}-----\n{content}\n-----END {label}-----\n"
        ));

        // The messages of `Pem` name the settings of Kafka's clients.
        let key = pem
            .private_key(passphrase)
            .map_err(|_| KeyError::Unreadable)?;
        let pair = RsaKeyPair::from_pkcs8(key.secret_der())
            .or_else(|_| RsaKeyPair::from_der(key.secret_der()));
        pair.map(Self).map_err(|_| KeyError::Unsupported)
    }

    /// Returns the SHA-256 of the public key's `SubjectPublicKeyInfo`, in Base64.
    pub fn fingerprint(&self) -> String {
        STANDARD.encode(digest(
            &SHA256,
            &public_key_to_spki(&RSA_ENCRYPTION, self.0.public()),
        ))
    }

    /// Adds `iat` and `exp` to the claims, which must be an object, and signs them. The token is
    /// valid from now on.
    pub fn sign(&self, mut claims: Value, lifetime: Duration) -> Result<String, KeyError> {
        let now = crate::oauth::now_ms() / 1000;
        claims["iat"] = now.into();
        claims["exp"] = now.saturating_add_unsigned(lifetime.as_secs()).into();
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"RS256","typ":"JWT"}"#);
        let message = format!("{header}.{}", URL_SAFE_NO_PAD.encode(claims.to_string()));
        let signature = self.sign_bytes(message.as_bytes())?;
        Ok(format!("{message}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// Returns the signature of a message, with PKCS #1 v1.5 and SHA-256.
    pub fn sign_bytes(&self, message: &[u8]) -> Result<Vec<u8>, KeyError> {
        let mut signature = vec![0; self.0.public().modulus_len()];
        // This padding takes no random bytes.
        let signed = self.0.sign(
            &RSA_PKCS1_SHA256,
            &SystemRandom::new(),
            message,
            &mut signature,
        );
        signed.map_err(|_| KeyError::Inconsistent)?;
        Ok(signature)
    }
}
