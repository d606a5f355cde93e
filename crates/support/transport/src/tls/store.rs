//! Reads Java's key stores. Entries are decrypted only when they are needed.
mod decrypt;
mod ec;
mod jks;
mod pkcs12;

use super::der;
pub(super) use decrypt::Decryptor;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use std::fmt;

/// Why a store or an encrypted key cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The store is encrypted, and no password was given.
    #[error("needs a password")]
    NoPassword,
    /// The password does not open the store.
    #[error("has another password, or is damaged")]
    WrongPassword,
    /// The store cannot be parsed.
    #[error("is damaged: {0}")]
    Damaged(&'static str),
    /// The store has an entry of a type that is not supported.
    #[error("has an entry of type {0}, but only keys (1) and certificates (2) are supported")]
    EntryType(u32),
    /// The store uses an algorithm or a structure that is not supported.
    #[error(
        "uses {0}, which is not supported; convert it with `keytool -importkeystore` or `openssl \
         pkcs12`"
    )]
    Unknown(&'static str),
    /// The number of iterations for hashing the password is outside the limits.
    #[error("needs more than {max} iterations to derive its keys, which is not allowed", max = decrypt::MAX_ITERATIONS)]
    Iterations,
}

/// The format of a key store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Java's own format of key stores.
    Jks,
    /// PKCS#12 (RFC 7292), the default since Java 9.
    Pkcs12,
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Jks => "JKS",
            Self::Pkcs12 => "PKCS12",
        })
    }
}

impl Kind {
    /// Recognises a store by its first bytes. A PEM file begins with neither.
    pub(super) fn of(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0xfe, 0xed, 0xfe, 0xed, ..] | [0xce, 0xce, 0xce, 0xce, ..] => Some(Self::Jks),
            [der::SEQUENCE, 0x80..=0xff, ..] => Some(Self::Pkcs12),
            _ => None,
        }
    }
}

pub(super) struct Store {
    keys: Vec<KeyEntry>,
    trusted: Vec<Certificate>,
}

type Certificate = CertificateDer<'static>;

struct KeyEntry {
    key: Key,
    /// The certificate of the key comes first.
    chain: Vec<Certificate>,
}

enum Key {
    Plain(Vec<u8>),
    Encrypted(Vec<u8>),
}

impl Store {
    pub(super) fn parse(
        kind: Kind,
        bytes: &[u8],
        decryptor: &mut Decryptor<'_>,
    ) -> Result<Self, Error> {
        match kind {
            Kind::Jks => jks::parse(bytes, decryptor.password()),
            Kind::Pkcs12 => pkcs12::parse(bytes, decryptor),
        }
    }

    /// Returns the issuers that Java would trust: all trusted certificates, and the certificate of
    /// each key.
    pub(super) fn issuers(self) -> Vec<Certificate> {
        let own = self
            .keys
            .into_iter()
            .filter_map(|entry| entry.chain.into_iter().next());
        self.trusted.into_iter().chain(own).collect()
    }

    /// Returns the certificates of the first key.
    pub(super) fn chain(self) -> Option<Vec<Certificate>> {
        self.keys.into_iter().next().map(|entry| entry.chain)
    }

    pub(super) fn key(
        self,
        decryptor: &mut Decryptor<'_>,
    ) -> Result<Option<PrivateKeyDer<'static>>, Error> {
        let Some(entry) = self.keys.into_iter().next() else {
            return Ok(None);
        };
        let key = match entry.key {
            Key::Plain(key) => key,
            Key::Encrypted(key) => decryptor.key(&key)?,
        };
        let key = match entry.chain.first() {
            Some(own) => ec::with_public_half(key, own),
            None => key,
        };
        Ok(Some(PrivatePkcs8KeyDer::from(key).into()))
    }
}

#[cfg(test)]
mod tests;
