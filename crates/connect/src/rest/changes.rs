//! Pure: says for the audit log what a request changes in a connector.
//!
//! Almost any value can hold a secret. So an entry has only the values that say which data goes
//! where, and the names of all other settings that have changed.

use crate::{config_def::Settings, runtime::guard::owner_of, settings::teams::OWNER_KEYS};
use std::collections::BTreeSet;

/// The settings that name a class, topics, tables or files.
const NAMES: &[&str] = &[
    "connector.class",
    "topics",
    "topics.regex",
    "topic",
    "kafka.topic",
    "topic.prefix",
    "topic.name.pattern",
    "file",
    "database",
    "database.dbname",
    "database.hostname",
    "table.include.list",
    "table.whitelist",
    "table.name.format",
    "iceberg.tables",
    "s3.bucket.name",
    "gcs.bucket.name",
    "azblob.container.name",
];
/// The endings of the settings that have the address of another system.
const ADDRESSES: &[&str] = &[
    "url",
    "uri",
    "uris",
    "warehouse",
    "bootstrap.servers",
    "mongodb.connection.string",
];

/// Returns the detail of the entry. `known` is empty for a new connector.
pub(super) fn describe(known: &Settings, new: &Settings) -> String {
    let mut parts = Vec::from_iter(owner_of(new).map(|owner| format!("owner={owner}")));
    for (key, value) in new {
        if NAMES.contains(&key.as_str()) {
            parts.push(format!("{key}={value}"));
        } else if ADDRESSES.iter().any(|ending| key.ends_with(ending)) {
            parts.push(format!("{key}={}", host_of(value).unwrap_or("[hidden]")));
        }
    }

    let changed = Vec::from_iter(changed_keys(known, new));
    let summary = if known.is_empty() {
        "created".to_owned()
    } else if changed.is_empty() {
        "no setting changed".to_owned()
    } else {
        format!("changed {}", changed.join(", "))
    };
    format!("{summary}; {}", parts.join(", "))
}

/// Returns the settings that were added, changed or removed, apart from those that the worker adds.
pub(super) fn changed_keys<'a>(known: &'a Settings, new: &'a Settings) -> BTreeSet<&'a str> {
    let mut restored = new.clone();
    connect_api::secrets::restore(&mut restored, known);

    let keys = known.keys().chain(new.keys()).map(String::as_str);
    keys.filter(|key| *key != "name" && !OWNER_KEYS.contains(key))
        .filter(|key| known.get(*key) != restored.get(*key))
        .collect()
}

/// Returns the hosts and ports of an address. `None` if a part of a password could pass for them.
fn host_of(address: &str) -> Option<&str> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || ".-_:,[]".contains(c);
    let rest = match address.split_once("://") {
        Some((scheme, rest)) if scheme.chars().all(|c| is_plain(c) || c == '+') => rest,
        _ => address,
    };

    let (authority, tail) = rest.split_at(rest.find(['/', '?', ';', '#']).unwrap_or(rest.len()));
    let host = authority.rsplit('@').next()?;
    (!host.is_empty() && !tail.contains('@') && host.chars().all(is_plain)).then_some(host)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_shows_only_its_host() {
        for (address, expected) in [
            (
                "jdbc:postgresql://db:5432/shop?password=secret",
                Some("db:5432"),
            ),
            ("mongodb+srv://user:se@cret@db/", Some("db")),
            ("https://hooks.test/secret", Some("hooks.test")),
            ("a:9092,b:9092", Some("a:9092,b:9092")),
            ("https://user:sec/ret@db", None),
            ("jdbc:oracle:thin:user/secret@db", None),
            ("host=db password=a://secret", None),
        ] {
            assert_eq!(host_of(address), expected, "{address}");
        }
    }
}
