//! The data, settings and keys of the servers in this process.
//!
//! A worker whose port is open to a network keeps its connectors away from them. It knows its own.
//! A program that runs other servers beside it, or reads settings from a file, adds theirs here.

use std::{
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

static PATHS: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());

/// The last words of the settings whose values are files or folders.
const PATH_WORDS: [&str; 7] = [
    "dir", "dirs", "file", "filename", "keytab", "location", "path",
];

/// Adds a file, or a folder with all that is below it.
pub fn add(path: &Path) {
    let mut paths = PATHS.lock().unwrap_or_else(PoisonError::into_inner);
    if !paths.iter().any(|known| known == path) {
        paths.push(path.to_owned());
    }
}

/// Adds the files and folders that the settings of a server name.
pub fn add_named_in<'a>(settings: impl IntoIterator<Item = (&'a String, &'a String)>) {
    for (key, value) in settings {
        named_paths(key, value).into_iter().for_each(add);
    }
}

pub(crate) fn all() -> Vec<PathBuf> {
    PATHS.lock().unwrap_or_else(PoisonError::into_inner).clone()
}

fn named_paths<'a>(key: &str, value: &'a str) -> Vec<&'a Path> {
    if let Some(bucket) = value.trim().strip_prefix("file://") {
        return vec![Path::new(bucket)];
    }

    // Issuers are public, and connectors need them too.
    let last_word = key.rsplit('.').next().unwrap_or_default();
    if !PATH_WORDS.contains(&last_word) || key.contains("truststore") {
        return Vec::new();
    }
    let entries = value.split(',').map(str::trim);
    entries.filter(|it| !it.is_empty()).map(Path::new).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_name_data_keys_and_buckets() {
        for (key, value, expected) in [
            ("log.dirs", "/a, /b", &["/a", "/b"][..]),
            ("ssl.keystore.location", "node.pem", &["node.pem"]),
            ("mainstem.backup.url", "file:///backups", &["/backups"]),
            ("ssl.truststore.location", "ca.pem", &[]),
            ("mainstem.team.shop.paths", "/shop", &[]),
            ("plugin.path", "", &[]),
        ] {
            let expected: Vec<_> = expected.iter().map(Path::new).collect();
            assert_eq!(named_paths(key, value), expected, "{key}");
        }
    }
}
