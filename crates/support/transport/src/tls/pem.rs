//! Reads certificates and keys from PEM, or from the key store that a file turns out to be.
use super::{
    Error, Form, Kind, Pem, StoreOptions,
    store::{Decryptor, Store},
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer, pem::PemObject};
use std::{borrow::Cow, fs, sync::Arc};

/// The kind of a file or text, by its content.
enum Content<'a> {
    Pem(Cow<'a, [u8]>),
    Store(Kind, Vec<u8>),
}

impl Pem {
    /// Reads a private key that is used without a certificate, and decrypts it with `password`.
    pub fn private_key(&self, password: Option<&str>) -> Result<PrivateKeyDer<'static>, Error> {
        self.key(&StoreOptions {
            key_password: password.map(str::to_owned),
            ..StoreOptions::default()
        })
    }

    pub(super) fn issuers(
        &self,
        opening: &StoreOptions,
    ) -> Result<Vec<CertificateDer<'static>>, Error> {
        match self.read(opening, "certificate")? {
            Content::Pem(text) => self.certificates(&text),
            Content::Store(kind, bytes) => {
                let store = self.store(
                    kind,
                    &bytes,
                    &mut Decryptor::new(opening.password.as_deref()),
                )?;
                let issuers = store.issuers();
                let what = "trusted certificate";
                if issuers.is_empty() {
                    Err(Error::NotInStore {
                        place: self.to_string(),
                        what,
                    })
                } else {
                    Ok(issuers)
                }
            }
        }
    }

    pub(super) fn chain(
        &self,
        opening: &StoreOptions,
    ) -> Result<Vec<CertificateDer<'static>>, Error> {
        match self.read(opening, "certificate")? {
            Content::Pem(text) => self.certificates(&text),
            Content::Store(kind, bytes) => {
                let store = self.store(
                    kind,
                    &bytes,
                    &mut Decryptor::new(opening.password.as_deref()),
                )?;
                store.chain().ok_or_else(|| Error::NotInStore {
                    place: self.to_string(),
                    what: "private key",
                })
            }
        }
    }

    pub(super) fn key(&self, opening: &StoreOptions) -> Result<PrivateKeyDer<'static>, Error> {
        let password = opening.password.as_deref();
        match self.read(opening, "private key")? {
            Content::Pem(text) => self.key_of_text(&text, opening.key_password.as_deref()),
            Content::Store(kind, bytes) => {
                let mut decryptor = Decryptor::new(password);
                let store = self.store(kind, &bytes, &mut decryptor)?;
                if let (Kind::Jks, Some(own)) = (kind, &opening.key_password) {
                    decryptor = Decryptor::new(Some(own));
                }
                let key = store.key(&mut decryptor);
                let key = key.map_err(|reason| Error::Key {
                    place: self.to_string(),
                    reason,
                })?;
                key.ok_or_else(|| Error::NotInStore {
                    place: self.to_string(),
                    what: "private key",
                })
            }
        }
    }

    fn store(
        &self,
        kind: Kind,
        bytes: &[u8],
        decryptor: &mut Decryptor<'_>,
    ) -> Result<Store, Error> {
        Store::parse(kind, bytes, decryptor).map_err(|reason| Error::Store {
            place: self.to_string(),
            reason,
        })
    }

    fn certificates(&self, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, Error> {
        let list: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
        let list = list.map_err(|error| self.broken(&error))?;
        if list.is_empty() {
            return Err(Error::Nothing {
                place: self.to_string(),
                what: "certificate",
            });
        }
        Ok(list)
    }

    fn key_of_text(
        &self,
        text: &[u8],
        password: Option<&str>,
    ) -> Result<PrivateKeyDer<'static>, Error> {
        if let Some(key) = PrivateKeyDer::pem_slice_iter(text).next() {
            return key.map_err(|error| self.broken(&error));
        }
        let text = String::from_utf8_lossy(text);

        // The PEM reader knows the same content under this name.
        let renamed = text.replace(" ENCRYPTED PRIVATE KEY-----", " PRIVATE KEY-----");
        if let Some(info) = PrivatePkcs8KeyDer::pem_slice_iter(renamed.as_bytes()).next() {
            let info = info.map_err(|error| self.broken(&error))?;
            let key = Decryptor::new(password).key(info.secret_pkcs8_der());
            let key = key.map_err(|reason| Error::Key {
                place: self.to_string(),
                reason,
            })?;
            return Ok(PrivatePkcs8KeyDer::from(key).into());
        }

        if text.contains("ENCRYPTED") {
            return Err(Error::EncryptedKey(self.to_string()));
        }
        Err(Error::Nothing {
            place: self.to_string(),
            what: "private key",
        })
    }

    fn read(&self, opening: &StoreOptions, what: &'static str) -> Result<Content<'_>, Error> {
        let path = match self {
            Self::Text(text) => return Ok(Content::Pem(Cow::Borrowed(text.as_bytes()))),
            Self::File(path) => path,
        };
        let place = self.to_string();
        let bytes = fs::read(path).map_err(|source| Error::File {
            path: place.clone(),
            source: Arc::new(source),
        })?;

        match (Kind::of(&bytes), opening.form) {
            (Some(kind), Some(Form::Pem)) => Err(Error::NotPem { place, kind }),
            (Some(kind), _) => Ok(Content::Store(kind, bytes)),
            (None, _) if !bytes.windows(11).any(|part| part == b"-----BEGIN ") => {
                Err(Error::Nothing { place, what })
            }
            (None, Some(Form::Java)) => Err(Error::NotStore(place)),
            (None, _) => Ok(Content::Pem(Cow::Owned(bytes))),
        }
    }

    fn broken(&self, error: &rustls::pki_types::pem::Error) -> Error {
        Error::Broken {
            place: self.to_string(),
            reason: error.to_string(),
        }
    }
}
