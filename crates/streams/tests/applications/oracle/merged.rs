//! Tombstones that Java loses: those of closed sessions that a record merges into an open one,
//! behind a cache. Their records count twice there. This library deletes such sessions, so the
//! changelog of Java says which tombstones must be added.

use serde_json::Value;
use std::collections::BTreeSet;

/// The keys of the sessions that Java has not deleted.
#[derive(Default)]
pub(crate) struct Sessions(BTreeSet<String>);

/// Splits a key in hexadecimal digits into the record's key, the start and the end.
fn split(key: &str) -> (&str, &str, &str) {
    let (key, times) = key.split_at(key.len() - 32);
    (key, &times[16..], &times[..16])
}

impl Sessions {
    /// `None` unless the topology sends the changes of sessions.
    pub(crate) fn new(statements: &[&str]) -> Option<Self> {
        let has = |operator| {
            statements
                .iter()
                .any(|statement| statement.contains(operator))
        };
        (has(" = session ") && !has(" = onClose ") && !has(" = suppress")).then(Self::default)
    }

    /// Takes the tombstones that Java has lost out of what was found. Each topic must have all of
    /// them.
    pub(crate) fn take(&mut self, found: &mut Value, expected: &Value) -> Result<(), String> {
        let changes = expected
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(topic, _)| topic.ends_with("-changelog"));
        for change in changes.flat_map(|(_, changes)| changes.as_array().into_iter().flatten()) {
            let session = change[0].as_str().ok_or("a change without a key")?;
            self.0.remove(session);
            if change[1].is_null() {
                continue;
            }

            let (key, start, end) = split(session);
            let is_inside = |other: &String| {
                let other = split(other);
                other.0 == key && start <= other.1 && other.2 <= end
            };
            for merged in self.0.extract_if(.., is_inside) {
                for (topic, records) in found.as_object_mut().into_iter().flatten() {
                    let records = records.as_array_mut().ok_or("a topic without records")?;
                    let place = records
                        .iter()
                        .position(|sent| sent[0] == *merged && sent[1].is_null());
                    records
                        .remove(place.ok_or_else(|| format!("{topic} does not delete {merged}"))?);
                }
            }
            self.0.insert(session.to_owned());
        }
        Ok(())
    }
}
