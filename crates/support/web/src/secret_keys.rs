//! The key file with which a server encrypts the records of its own topics.
//!
//! The file is read again for each write and for each unknown key, so a rotation needs no restart.

use parking_lot::Mutex;
use ring::rand::{SecureRandom, SystemRandom};
pub use security::keyring::KeyId;
use security::keyring::{self, Keyring};
use std::{collections::BTreeMap, io, sync::Arc};

/// Why a record cannot be encrypted or decrypted.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum SecretKeyError {
    /// A record is encrypted, and the server has no key file.
    #[error(
        "it is encrypted with the key {0}; set `mainstem.secrets.key.file` to the file with that key"
    )]
    NoFile(KeyId),
    /// The file at this path cannot be read.
    #[error(
        "cannot read the key file {0}: {1}; restore it, or correct `mainstem.secrets.key.file`"
    )]
    Unreadable(String, io::Error),
    /// The file at this path is damaged, or does not fit the record.
    #[error("cannot use the key file {0}: {1}")]
    Unusable(String, keyring::Error),
    /// There is no nonce.
    #[error("the operating system gives no random numbers")]
    NoRandomness,
}

/// The keys of a server. Without a key file, records stay plain.
#[derive(Clone, Debug, Default)]
pub struct SecretKeys {
    path: Option<String>,
    last_read: Arc<Mutex<Keyring>>,
}

impl SecretKeys {
    /// The setting with the path of the key file.
    pub const SETTING: &str = "mainstem.secrets.key.file";

    /// Takes the path from a server's settings. It reads no file yet.
    pub fn new(settings: &BTreeMap<String, String>) -> Self {
        let path = settings
            .get(Self::SETTING)
            .map(|path| path.trim().to_owned());
        Self {
            path: path.filter(|path| !path.is_empty()),
            last_read: Arc::default(),
        }
    }

    /// Reads the file, and returns the key that encrypts.
    pub fn active(&self) -> Result<Option<KeyId>, SecretKeyError> {
        Ok(self.read()?.active())
    }

    /// Encrypts the value of a record, if there is an active key.
    pub fn encrypt(&self, record_key: &[u8], value: Vec<u8>) -> Result<Vec<u8>, SecretKeyError> {
        let mut nonce = [0; ring::aead::NONCE_LEN];
        SystemRandom::new()
            .fill(&mut nonce)
            .map_err(|_| SecretKeyError::NoRandomness)?;
        Ok(self.read()?.encrypt(record_key, value, nonce))
    }

    /// Decrypts the value of a record. A plain value stays as it is.
    pub fn decrypt(&self, record_key: &[u8], value: &[u8]) -> Result<Vec<u8>, SecretKeyError> {
        let Some(id) = KeyId::of_value(value) else {
            return Ok(value.to_vec());
        };
        let path = self.path.as_ref().ok_or(SecretKeyError::NoFile(id))?;

        let mut plain = self.last_read.lock().decrypt(record_key, value);
        if matches!(plain, Err(keyring::Error::UnknownKey(_))) {
            plain = self.read()?.decrypt(record_key, value);
        }
        plain.map_err(|error| SecretKeyError::Unusable(path.clone(), error))
    }

    fn read(&self) -> Result<Keyring, SecretKeyError> {
        let Some(path) = &self.path else {
            return Ok(Keyring::default());
        };
        let text = base::text::read_file(path)
            .map_err(|error| SecretKeyError::Unreadable(path.clone(), error))?;
        let keys =
            Keyring::parse(&text).map_err(|error| SecretKeyError::Unusable(path.clone(), error))?;
        *self.last_read.lock() = keys.clone();
        Ok(keys)
    }
}
