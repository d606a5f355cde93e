//! ExtractChangedRecordState: names in headers the fields that an update has changed.

use super::is_envelope;
use crate::{
    Result,
    config_def::{Config, ConfigDef, Policy, keys::text},
    connector::Transformation,
    record::{Header, Record},
};
use schema::data::{Data, Schema, Text, Value, View};
use std::sync::Arc;

pub(super) fn definition() -> ConfigDef {
    ConfigDef::new()
        .define(text(
            "header.changed.name",
            "",
            "The header with the names of the fields that have changed.",
        ))
        .define(text(
            "header.unchanged.name",
            "",
            "The header with the names of the others.",
        ))
        .with_policy(Policy::new())
}

/// Each header with its schema, and whether it names the changed fields.
pub(super) struct ChangedFields(Vec<(Text, Arc<Schema>, bool)>);

impl ChangedFields {
    pub(super) fn new(config: &Config) -> Self {
        let names = [
            (config.string("header.changed.name"), true),
            (config.string("header.unchanged.name"), false),
        ];
        let header = |(name, is_changed): (&str, bool)| {
            (
                name.into(),
                Schema::array(Schema::string().optional())
                    .optional()
                    .with_name(name)
                    .into(),
                is_changed,
            )
        };
        Self(
            names
                .into_iter()
                .filter(|(name, _)| !name.is_empty())
                .map(header)
                .collect(),
        )
    }
}

/// Returns the names of a struct's fields, or of a map's entries.
fn names(row: View<'_>) -> Vec<&str> {
    let entries = row
        .value
        .as_map()
        .unwrap_or_default()
        .iter()
        .filter_map(|(key, _)| key.as_str());
    row.fields()
        .map(|(name, _)| name.as_str())
        .chain(entries)
        .collect()
}

impl Transformation for ChangedFields {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if record.value.value.is_null() || !is_envelope(&record.value) {
            return Ok(Some(record));
        }
        let row = |name| record.value.get(name).filter(|row| !row.value.is_null());
        let rows = row("before").zip(row("after"));
        for (key, schema, is_changed) in &self.0 {
            let listed = rows.into_iter().flat_map(|(before, after)| {
                let differs = move |name: &str| {
                    before.get(name).map(|it| it.value) != after.get(name).map(|it| it.value)
                };
                names(after)
                    .into_iter()
                    .filter(move |name| differs(name) == *is_changed)
            });
            let value = Data::new(Arc::clone(schema), Value::array(listed.map(Value::string)));
            record.headers.push(Header {
                key: key.clone(),
                value,
            });
        }
        Ok(Some(record))
    }
}
