//! The keys with which Connect and SQL encrypt the records of their own topics.
//!
//! A key file has a line `STATE ID SECRET` for each key. All keys decrypt, and the active one
//! encrypts. A new key is staged first, so that all servers can have it before one of them uses it.
//!
//! An encrypted value is `{"mainstem.encrypted":"ID:BASE64"}`. The Base64 holds the nonce and the
//! output of AES-256-GCM. The record's key is authenticated too, so nobody can move the password of
//! one connector to another. The value is JSON because Kafka Connect counts only such records.

use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use ring::{
    aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey},
    digest::{SHA256, digest},
};
use std::fmt;

const START: &str = "{\"mainstem.encrypted\":\"";
const END: &str = "\"}";

/// The random bytes of a key.
pub type Secret = [u8; 32];

/// Why a key file or a value cannot be used. It never quotes either.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A line of the file is no key, or its id is not that of its secret.
    #[error("line {0} is damaged; copy the file from another server or a backup")]
    DamagedLine(usize),
    /// The file is empty.
    #[error("it has no key; copy the file from another server or a backup")]
    NoKey,
    /// The file has several active keys.
    #[error("it has several active keys; change all but one to `old`")]
    SeveralActive,
    /// A value needs a key that the file lacks.
    #[error("it lacks the key {0}; copy the file from a server that has this key")]
    UnknownKey(KeyId),
    /// A value fails its authentication.
    #[error("the encrypted value was changed, or belongs to another record")]
    DamagedValue,
}

/// The public name of a key: the beginning of its digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyId(u32);

impl KeyId {
    /// Returns the key with which a value is encrypted, or `None` for a plain value.
    pub fn of_value(value: &[u8]) -> Option<Self> {
        split_value(value).map(|(id, _)| id)
    }

    fn of_secret(secret: &Secret) -> Self {
        let hash = digest(&SHA256, secret);
        let start = hash.as_ref().first_chunk().expect("a digest has 32 bytes");
        Self(u32::from_be_bytes(*start))
    }

    fn parse(text: &str) -> Option<Self> {
        u32::from_str_radix(text, 16).ok().map(Self)
    }
}

impl fmt::Display for KeyId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:08x}", self.0)
    }
}

/// The content of a key file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keyring(Vec<Key>);

impl Keyring {
    /// Reads a key file.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut keys = Vec::new();
        for (index, line) in text.lines().map(str::trim).enumerate() {
            if !line.is_empty() && !line.starts_with('#') {
                keys.push(Key::parse(line).ok_or(Error::DamagedLine(index + 1))?);
            }
        }

        if keys.is_empty() {
            return Err(Error::NoKey);
        }
        if keys.iter().filter(|key| key.state == State::Active).count() > 1 {
            return Err(Error::SeveralActive);
        }
        Ok(Self(keys))
    }

    /// Returns the text of the key file, with all secrets.
    pub fn to_text(&self) -> String {
        let mut text =
            "# Keep a copy. Connect, SQL and restore points need these keys.\n".to_owned();
        for Key { state, id, secret } in &self.0 {
            text += &format!("{} {id} {}\n", state.name(), BASE64.encode(secret));
        }
        text
    }

    /// Returns the key that encrypts.
    pub fn active(&self) -> Option<KeyId> {
        self.find(State::Active).map(|key| key.id)
    }

    /// Whether this decrypts all that another does.
    pub fn includes(&self, other: &Self) -> bool {
        let has = |wanted: &Key| self.0.iter().any(|key| key.secret == wanted.secret);
        other.0.iter().all(has)
    }

    /// Adds a key that does not encrypt yet, unless there is one. Returns the staged key.
    pub fn stage(&mut self, secret: Secret) -> KeyId {
        if let Some(staged) = self.find(State::Staged) {
            return staged.id;
        }
        let id = KeyId::of_secret(&secret);
        self.0.push(Key {
            state: State::Staged,
            id,
            secret,
        });
        id
    }

    /// Lets this key encrypt in place of the active one.
    pub fn activate(&mut self, id: KeyId) {
        for key in &mut self.0 {
            if key.id == id {
                key.state = State::Active;
            } else if key.state == State::Active {
                key.state = State::Old;
            }
        }
    }

    /// Encrypts the value of a record with a random nonce. Without an active key, it stays plain.
    pub fn encrypt(
        &self,
        record_key: &[u8],
        mut value: Vec<u8>,
        nonce: [u8; NONCE_LEN],
    ) -> Vec<u8> {
        let Some(key) = self.find(State::Active) else {
            return value;
        };
        key.cipher()
            .seal_in_place_append_tag(
                Nonce::assume_unique_for_key(nonce),
                Aad::from(record_key),
                &mut value,
            )
            .expect("a record is far below the limit of 64 GiB");

        let payload = BASE64.encode([&nonce[..], &value[..]].concat());
        format!("{START}{}:{payload}{END}", key.id).into_bytes()
    }

    /// Decrypts the value of a record. A plain value stays as it is.
    pub fn decrypt(&self, record_key: &[u8], value: &[u8]) -> Result<Vec<u8>, Error> {
        let Some((id, payload)) = split_value(value) else {
            return Ok(value.to_vec());
        };
        let key = self.0.iter().find(|key| key.id == id);
        key.ok_or(Error::UnknownKey(id))?
            .decrypt(record_key, payload)
            .ok_or(Error::DamagedValue)
    }

    fn find(&self, state: State) -> Option<&Key> {
        self.0.iter().find(|key| key.state == state)
    }
}

/// Returns the key's id in an encrypted value, and all behind it.
fn split_value(value: &[u8]) -> Option<(KeyId, &str)> {
    let rest = str::from_utf8(value.strip_prefix(START.as_bytes())?).ok()?;
    let (id, payload) = rest.split_once(':')?;
    Some((KeyId::parse(id)?, payload))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Staged,
    Active,
    Old,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            Self::Staged => "staged",
            Self::Active => "active",
            Self::Old => "old",
        }
    }
}

#[derive(Clone, PartialEq, Eq)]
struct Key {
    state: State,
    id: KeyId,
    secret: Secret,
}

impl Key {
    fn parse(line: &str) -> Option<Self> {
        let words: Vec<_> = line.split_whitespace().collect();
        let [state, id, secret] = words[..] else {
            return None;
        };

        let states = [State::Staged, State::Active, State::Old];
        let key = Self {
            state: states.into_iter().find(|known| known.name() == state)?,
            id: KeyId::parse(id)?,
            secret: BASE64.decode(secret).ok()?.try_into().ok()?,
        };
        (key.id == KeyId::of_secret(&key.secret)).then_some(key)
    }

    fn cipher(&self) -> LessSafeKey {
        LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &self.secret).expect("it has 256 bits"))
    }

    fn decrypt(&self, record_key: &[u8], payload: &str) -> Option<Vec<u8>> {
        let mut bytes = BASE64.decode(payload.strip_suffix(END)?).ok()?;
        let (nonce, sealed) = bytes.split_first_chunk_mut::<NONCE_LEN>()?;
        let nonce = Nonce::assume_unique_for_key(*nonce);
        let plain = self
            .cipher()
            .open_in_place(nonce, Aad::from(record_key), sealed)
            .ok()?;
        Some(plain.to_vec())
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.state.name(), self.id)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rotated(mut keys: Keyring, seed: u8) -> Keyring {
        let id = keys.stage([seed; 32]);
        keys.activate(id);
        Keyring::parse(&keys.to_text()).unwrap()
    }

    #[test]
    fn old_and_staged_keys_decrypt() {
        let mut first = rotated(Keyring::default(), 1);
        let second = rotated(first.clone(), 2);
        let old = first.encrypt(b"k", b"hush".to_vec(), [0; 12]);
        let new = second.encrypt(b"k", b"hush".to_vec(), [0; 12]);
        assert_eq!(second.decrypt(b"k", &old).unwrap(), b"hush");
        assert_eq!(
            first.decrypt(b"k", &new),
            Err(Error::UnknownKey(second.active().unwrap()))
        );

        first.stage([2; 32]);
        assert_eq!(first.decrypt(b"k", &new).unwrap(), b"hush");
        assert_eq!(first.active(), KeyId::of_value(&old));
    }

    #[test]
    fn a_moved_or_cut_value_is_refused() {
        let keys = rotated(Keyring::default(), 1);
        let value = keys.encrypt(b"k", b"hush".to_vec(), [0; 12]);
        assert_eq!(keys.decrypt(b"other", &value), Err(Error::DamagedValue));
        for length in START.len() + 9..value.len() - END.len() {
            let cut = [&value[..length], END.as_bytes()].concat();
            assert_eq!(keys.decrypt(b"k", &cut), Err(Error::DamagedValue));
        }
    }

    #[test]
    fn a_damaged_file_is_refused() {
        let text = rotated(Keyring::default(), 1).to_text();
        for (text, error) in [
            (String::new(), Error::NoKey),
            (text.replace("AQEB", "AQEC"), Error::DamagedLine(2)),
            (text.repeat(2), Error::SeveralActive),
        ] {
            assert_eq!(Keyring::parse(&text), Err(error));
        }
    }
}
