//! Finds the value behind `SECRET 'reference'`.
//!
//! Any user can write a reference. So it reaches only what the operator has set aside for that, and
//! not the server's own passwords.
use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use client::{Properties, TopicPattern};
use sql_catalog::{
    catalog::source::Proof, engine::find_setting, options::declared::SecretEncoding,
};
use sql_runtime::context::environment::Environment;
use std::{fs, io, path::Path};

const VARIABLE_PREFIX: &str = "SQL_SECRET_";
const VARIABLES_SETTING: &str = "mainstem.sql.secret.variables";
const DIRECTORY_SETTING: &str = "mainstem.sql.secrets.dir";

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// It does not quote the text, which may be the secret itself.
    #[error("a SECRET is 'env:NAME', 'file:PATH:KEY' or 'file:NAME'")]
    NoReference,
    #[error(
        "the variable must begin with {VARIABLE_PREFIX}, or match the server's {VARIABLES_SETTING}"
    )]
    ForbiddenVariable,
    #[error("the server's {VARIABLES_SETTING} is no regular expression")]
    InvalidPattern,
    /// It does not tell whether a file outside that directory exists.
    #[error("{0} is no properties file in UTF-8 in the server's {DIRECTORY_SETTING}")]
    ForbiddenFile(String),
    #[error("a secret in a file needs the server's setting {DIRECTORY_SETTING}")]
    NoDirectory,
    #[error("the server cannot read the secret {0}: {1}")]
    Unreadable(String, io::ErrorKind),
    #[error("the secret {0} is not set on this server, or is empty")]
    Empty(String),
    #[error("the secret {0} does not have this secret_encoding")]
    Undecodable(String),
}

/// Returns the token or the key of a webhook.
pub fn key_of(environment: &Environment, proof: &Proof) -> Result<Vec<u8>, Error> {
    let secret = resolve(environment, &proof.secret)?;

    // Senders put a label before their keys, as in `whsec_...`. Neither encoding has an underscore.
    let text = String::from_utf8_lossy(&secret);
    let digits = match text.split_once('_') {
        Some((label, digits)) if label.bytes().all(|it| it.is_ascii_lowercase()) => digits,
        _ => &text,
    };

    let key = match proof.encoding {
        SecretEncoding::Text => return Ok(secret),
        SecretEncoding::Base64 => BASE64_STANDARD_NO_PAD
            .decode(digits.trim_end_matches('='))
            .ok(),
        SecretEncoding::Hex => base::hex::from_hex(digits),
    };
    key.filter(|it| !it.is_empty())
        .ok_or_else(|| Error::Undecodable(proof.secret.clone()))
}

/// Reads a file at each call, so that a new secret needs no restart.
fn resolve(environment: &Environment, reference: &str) -> Result<Vec<u8>, Error> {
    let is_plain = |name: &str| {
        name.bytes()
            .all(|it| it.is_ascii_alphanumeric() || b"-_.".contains(&it))
    };

    let setting = |name| find_setting(&environment.settings, name).filter(|it| !it.is_empty());
    let directory = || {
        setting(DIRECTORY_SETTING)
            .map(Path::new)
            .ok_or(Error::NoDirectory)
    };

    let value = match reference.split_once(':') {
        Some(("env", name)) if is_plain(name) => {
            if !name.starts_with(VARIABLE_PREFIX) {
                let pattern = setting(VARIABLES_SETTING).ok_or(Error::ForbiddenVariable)?;
                check_variable(name, pattern)?;
            }
            std::env::var(name).unwrap_or_default().into_bytes()
        }
        Some(("file", name)) if is_plain(name) => fs::read(directory()?.join(name))
            .map_err(|error| Error::Unreadable(reference.to_owned(), error.kind()))?,
        Some(("file", place)) => {
            let (path, key) = place.rsplit_once(':').ok_or(Error::NoReference)?;
            let properties = read_properties(directory()?, path)
                .ok_or_else(|| Error::ForbiddenFile(path.to_owned()))?;
            properties.get(key).unwrap_or_default().into()
        }
        _ => return Err(Error::NoReference),
    };

    match value.trim_ascii_end() {
        [] => Err(Error::Empty(reference.to_owned())),
        secret => Ok(secret.to_vec()),
    }
}

fn check_variable(name: &str, pattern: &str) -> Result<(), Error> {
    match TopicPattern::new(pattern).and_then(|it| it.is_match(name)) {
        Ok(true) => Ok(()),
        Ok(false) => Err(Error::ForbiddenVariable),
        Err(_) => Err(Error::InvalidPattern),
    }
}

/// Reads a file below the directory. Neither `..` nor a link leads out of it.
fn read_properties(directory: &Path, path: &str) -> Option<Properties> {
    let directory = fs::canonicalize(directory).ok()?;
    let path = fs::canonicalize(directory.join(path))
        .ok()
        .filter(|it| it.starts_with(&directory))?;
    Properties::read(&fs::read(path).ok()?).ok()
}
