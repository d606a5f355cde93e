//! SCRAM-SHA-256 and SCRAM-SHA-512: both sides prove that they know the password, and neither sends
//! it.
//!
//! There are four messages: the client's [`ClientFirst`], the server's challenge, the client's
//! proof and the server's signature. A server stores a [`Credential`], which does not reveal the
//! password.
mod client;
mod messages;
mod server;

pub use client::{AwaitsChallenge, AwaitsSignature};
use ring::{digest, hmac, pbkdf2};
pub use server::{AwaitsProof, ClientFirst};
use std::{fmt, num::NonZeroU32};

/// The lowest number of iterations that either side accepts (RFC 7677).
pub const MIN_ITERATIONS: u32 = 4096;
/// The highest number of iterations that a client accepts. It takes a modern processor about a
/// second.
pub const MAX_ITERATIONS: u32 = 1_000_000;

/// The hash function of SCRAM.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Hash {
    /// SHA-256, for `SCRAM-SHA-256`.
    Sha256,
    /// SHA-512, for `SCRAM-SHA-512`.
    Sha512,
}

impl Hash {
    fn name(self) -> &'static str {
        crate::Mechanism::Scram(self).name()
    }

    fn length(self) -> usize {
        match self {
            Self::Sha256 => digest::SHA256_OUTPUT_LEN,
            Self::Sha512 => digest::SHA512_OUTPUT_LEN,
        }
    }

    /// Returns `H(text)`.
    fn digest(self, text: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => &digest::SHA256,
            Self::Sha512 => &digest::SHA512,
        };
        digest::digest(algorithm, text).as_ref().to_vec()
    }

    /// Returns `HMAC(key, text)`.
    fn sign(self, key: &[u8], text: &[u8]) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => hmac::HMAC_SHA256,
            Self::Sha512 => hmac::HMAC_SHA512,
        };
        hmac::sign(&hmac::Key::new(algorithm, key), text)
            .as_ref()
            .to_vec()
    }

    /// Returns the `SaltedPassword`, from which a server makes its [`Credential`].
    pub fn salted(self, password: &str, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let algorithm = match self {
            Self::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Self::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let mut salted = vec![0; self.length()];
        pbkdf2::derive(
            algorithm,
            iterations,
            salt,
            password.as_bytes(),
            &mut salted,
        );
        salted
    }

    /// Returns the key with which the client proves that it knows the password.
    fn client_key(self, salted: &[u8]) -> Vec<u8> {
        self.sign(salted, b"Client Key")
    }

    /// Returns the key with which the server proves that it knows the password.
    fn server_key(self, salted: &[u8]) -> Vec<u8> {
        self.sign(salted, b"Server Key")
    }
}

/// What a server stores about a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// Random bytes that are hashed with the password.
    pub salt: Vec<u8>,
    /// How often the password is hashed.
    pub iterations: u32,
    /// The hash of the client's key.
    pub stored_key: Vec<u8>,
    /// The key with which the server proves that it knows the credential.
    pub server_key: Vec<u8>,
}

impl Credential {
    /// Makes the credential for a password. The caller provides random bytes as the salt.
    pub fn of(hash: Hash, password: &str, salt: Vec<u8>, iterations: NonZeroU32) -> Self {
        Self::of_salted(
            hash,
            &hash.salted(password, &salt, iterations),
            salt,
            iterations,
        )
    }

    /// Makes the credential for a password that was hashed with this salt and number of iterations.
    pub fn of_salted(hash: Hash, salted: &[u8], salt: Vec<u8>, iterations: NonZeroU32) -> Self {
        let stored_key = hash.digest(&hash.client_key(salted));
        Self {
            salt,
            iterations: iterations.get(),
            stored_key,
            server_key: hash.server_key(salted),
        }
    }

    /// Makes a credential for an unknown user. It leads to a normal challenge, always the same for
    /// a name, but no proof is accepted. `secret` is known only to the server.
    pub fn decoy(hash: Hash, secret: &[u8], username: &str) -> Self {
        let mut salt = hash.sign(secret, username.as_bytes());
        salt.truncate(16);
        // Nobody knows the text of this hash, so there is no proof for it.
        let keys = hash.sign(secret, &salt);
        Self {
            salt,
            iterations: MIN_ITERATIONS,
            stored_key: keys.clone(),
            server_key: keys,
        }
    }
}

/// Does not show the keys.
impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential")
            .field("iterations", &self.iterations)
            .finish_non_exhaustive()
    }
}

fn xor(a: &[u8], b: &[u8]) -> Vec<u8> {
    a.iter().zip(b).map(|(a, b)| a ^ b).collect()
}

#[cfg(test)]
mod tests;
