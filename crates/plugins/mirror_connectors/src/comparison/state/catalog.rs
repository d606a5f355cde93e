//! Pure: finds the names of a SQL service's tables, views and sinks in its command topic.
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// A property with this prefix has the new state of each object that a command changes.
const CHANGES: &str = "mainstem.objects.v";

/// An object's name, and its kind.
type Object = (String, &'static str);

/// The objects with positions, by their section of the catalog and their id.
#[derive(Default)]
pub(super) struct Catalog(BTreeMap<(&'static str, String), Object>);

impl Catalog {
    /// Applies the next command. Those of ksqlDB's dialect change nothing here.
    pub(super) fn apply(&mut self, command: &[u8]) {
        let changes = changes_in(command).unwrap_or_default();
        for section in ["views", "connectors"] {
            for (id, stored) in changes[section].as_object().into_iter().flatten() {
                let key = (section, id.clone());
                match object(stored) {
                    Some(object) => self.0.insert(key, object),
                    None => self.0.remove(&key),
                };
            }
        }
    }

    /// Returns each object once, although a sink can be both a view and a connector.
    pub(super) fn objects(&self) -> BTreeSet<&Object> {
        self.0.values().collect()
    }
}

fn changes_in(command: &[u8]) -> Option<Value> {
    let command: Value = serde_json::from_slice(command).ok()?;
    let properties = command["originalProperties"].as_object()?;
    let (_, changes) = properties
        .iter()
        .find(|(key, _)| key.starts_with(CHANGES))?;
    serde_json::from_str(changes.as_str()?).ok()
}

/// Returns `None` for a dropped object, a plain view, and the source of a topic or a webhook.
fn object(stored: &Value) -> Option<Object> {
    let name = stored["name"].as_str()?;
    if stored["role"] == "source" {
        return Some((name.to_owned(), "database source"));
    }

    let kind = match stored["kind"].as_str() {
        Some("table") => "table",
        Some("materializedView") => "materialized view",
        Some("sink") | None => "sink",
        Some(_) => return None,
    };
    Some((format!("{}.{name}", stored["schema"].as_str()?), kind))
}
