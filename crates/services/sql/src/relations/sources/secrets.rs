//! Finds the value behind `SECRET 'reference'`.
//!
//! Any user can write a reference. So it reaches only what the operator has set aside for that, and
//! not the server's own passwords.
use crate::{context::environment::Environment, engine::find_setting};
use std::{io, path::Path};

const VARIABLE_PREFIX: &str = "SQL_SECRET_";
const DIRECTORY_SETTING: &str = "mainstem.sql.secrets.dir";

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    /// It does not quote the text, which may be the secret itself.
    #[error("a SECRET is 'env:{VARIABLE_PREFIX}NAME' or 'file:NAME'")]
    NoReference,
    #[error("a secret in a file needs the server's setting {DIRECTORY_SETTING}")]
    NoDirectory,
    #[error("the server cannot read the secret {0}: {1}")]
    Unreadable(String, io::ErrorKind),
    #[error("the secret {0} is not set on this server, or is empty")]
    Empty(String),
}

/// Reads a file at each call, so that a new secret needs no restart.
pub(crate) fn resolve(environment: &Environment, reference: &str) -> Result<Vec<u8>, Error> {
    let is_plain = |name: &str| {
        name.bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it))
    };

    let value = match reference.split_once(':').filter(|(_, name)| is_plain(name)) {
        Some(("env", name)) if name.starts_with(VARIABLE_PREFIX) => {
            std::env::var(name).unwrap_or_default().into_bytes()
        }
        Some(("file", name)) => {
            let directory = find_setting(&environment.settings, DIRECTORY_SETTING)
                .filter(|it| !it.is_empty())
                .ok_or(Error::NoDirectory)?;
            std::fs::read(Path::new(directory).join(name))
                .map_err(|error| Error::Unreadable(reference.to_owned(), error.kind()))?
        }
        _ => return Err(Error::NoReference),
    };

    match value.trim_ascii_end() {
        [] => Err(Error::Empty(reference.to_owned())),
        secret => Ok(secret.to_vec()),
    }
}
