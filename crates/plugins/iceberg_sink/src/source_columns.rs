//! Pure: follows the columns of a captured table, to notice an `ALTER TABLE` that has changed rows
//! without sending them.
//!
//! The sink cannot work out those values. A field's default is the column's present one, and a
//! function such as `now()` shows as zero.

use super::{rows::change::LogPosition, spec::items};
use connect_api::Result;
use schema::data::Schema;
use serde_json::{Value as Json, json};
use std::sync::Arc;

/// The state is a property of the table, with this prefix.
pub(super) const PREFIX: &str = "mainstem.columns/";

#[derive(Default)]
pub(super) struct SourceColumns {
    /// The newest columns. Each has `name`, `type`, and `filled` if adding it gives all rows a
    /// value.
    columns: Vec<Json>,
    /// Of an event with these columns. Other partitions can still bring older ones.
    position: Option<LogPosition>,
    /// A name is here once for each time that it was dropped.
    dropped: Vec<Json>,
    key: Vec<Json>,
    last_schema: Option<Arc<Schema>>,
}

impl SourceColumns {
    pub(super) fn parse(text: &str) -> Self {
        let json: Json = serde_json::from_str(text).unwrap_or_default();
        Self {
            columns: items(&json["columns"]).to_vec(),
            position: json["position"][0]
                .as_i64()
                .zip(json["position"][1].as_i64())
                .map(Into::into),
            dropped: items(&json["dropped"]).to_vec(),
            key: items(&json["key"]).to_vec(),
            last_schema: None,
        }
    }

    pub(super) fn to_text(&self) -> String {
        json!({ "columns": self.columns, "position": self.position, "dropped": self.dropped, "key": self.key }).to_string()
    }

    pub(super) fn knows(&self, schema: &Arc<Schema>) -> bool {
        self.last_schema
            .as_ref()
            .is_some_and(|last| Schema::same(last, schema))
    }

    /// Takes the schema of a key. If it differs from the last, this returns both types in a fixed
    /// order.
    pub(super) fn observe_key(&mut self, schema: &Schema) -> Option<String> {
        let types = Vec::from_iter(describe(schema).iter().map(|column| column["type"].clone()));
        let old = std::mem::replace(&mut self.key, types);
        let [a, b] = [&old, &self.key]
            .map(|key| Vec::from_iter(key.iter().filter_map(Json::as_str)).join(","));
        (!a.is_empty() && a != b)
            .then(|| format!("{} and {}", a.as_str().min(&b), a.as_str().max(&b)))
    }

    /// Takes the schema of a row. Calls `report` with each column that is wrong in earlier rows,
    /// and with the cause.
    pub(super) fn observe(
        &mut self,
        schema: &Arc<Schema>,
        position: Option<LogPosition>,
        report: &dyn Fn(&str, &str) -> Result<()>,
    ) -> Result<()> {
        let columns = describe(schema);
        let is_late = position.is_some() && position < self.position;
        let (old, new) = if is_late {
            (&columns, &self.columns)
        } else {
            (&self.columns, &columns)
        };
        let added = difference(new, old);
        let removed = difference(old, new);

        for column in added.iter().filter(|_| !old.is_empty()) {
            let drops = self
                .dropped
                .iter()
                .filter(|name| **name == column["name"])
                .count();
            let again = format!("was dropped and added again (drop {drops})");
            let cause = match drops > 0 {
                // Without a position, this may be an old event.
                true if position.is_none() => continue,
                true => again.as_str(),
                false if removed.iter().any(|other| other["type"] == column["type"]) => {
                    "seems to be a renamed one"
                }
                false if column["filled"] == true => "was added with a default",
                false => continue,
            };
            report(column["name"].as_str().unwrap_or_default(), cause)?;
        }

        for column in &removed {
            if position > self.position || !self.dropped.contains(&column["name"]) {
                self.dropped.push(column["name"].clone());
            }
        }

        if !is_late && added.len() + removed.len() > 0 {
            (self.columns, self.position) = (columns, position);
        }
        self.last_schema = Some(Arc::clone(schema));
        Ok(())
    }
}

fn describe(schema: &Schema) -> Vec<Json> {
    let mut columns = Vec::new();
    for field in schema.fields().into_iter().flatten() {
        let name = field.name.as_str();
        let schema = &*field.schema;
        let kind = schema.name().unwrap_or(schema.kind().name());
        columns.push(json!({ "name": name, "type": kind, "filled": !schema.is_optional() || schema.default().is_some() }));
    }
    columns
}

fn difference(columns: &[Json], others: &[Json]) -> Vec<Json> {
    columns
        .iter()
        .filter(|column| others.iter().all(|other| other["name"] != column["name"]))
        .cloned()
        .collect()
}
