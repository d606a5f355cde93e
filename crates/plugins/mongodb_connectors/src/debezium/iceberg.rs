//! Apache Iceberg's `MongoDebeziumTransform`: gives an event structs in `before` and `after`, as
//! that of a table has.

use super::structs::Structs;
use crate::{
    bson::{Bson, Document, read_json},
    inference::LastSchema,
};
use connect_api::{
    Error, Result,
    config_def::{Config, ConfigDef, keys::choice},
    connector::Transformation,
    plugin::Plugin,
    record::Record,
};
use database_connectors::cdc::names::Adjustment;
use schema::data::{Data, Schema, Value};
use std::sync::Arc;

pub(super) fn plugin() -> Plugin<dyn Transformation> {
    let key = choice(
        "array_handling_mode",
        &["array", "document"],
        "With `document`, an array is a struct.",
    );
    let create = |config: &Config| -> Result<Box<dyn Transformation>> {
        let has_arrays = config.lowercase("array_handling_mode") == "array";
        let structs = Structs {
            names: Adjustment::None,
            has_arrays,
            last_event: LastSchema::default(),
        };
        Ok(Box::new(EventExpansion {
            structs,
            has_warned: false,
        }))
    };
    Plugin::new(
        "org.apache.iceberg.connect.transforms.MongoDebeziumTransform",
        ConfigDef::of(vec![key]),
        create,
    )
}

struct EventExpansion {
    structs: Structs,
    has_warned: bool,
}

impl EventExpansion {
    /// Returns the documents before and after an event.
    fn images(&mut self, event: &Data, id: &Bson) -> Result<[Option<Document>; 2]> {
        let parse = |name| {
            event
                .get(name)
                .and_then(|it| it.value.as_str())
                .map(read_json::document)
                .transpose()
        };

        let before = parse("before")?;
        let after = parse("after")?;
        if after.is_some() {
            return Ok([before, after]);
        }

        let mut document = before
            .clone()
            .unwrap_or_else(|| Document::of("_id", id.clone()));
        let Some(update) = event
            .get("updateDescription")
            .filter(|it| !it.value.is_null())
        else {
            return Ok([Some(document), None]);
        };

        // That also happens if the document was deleted before the source looked it up.
        if before.is_none() && !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                "an update has no whole document, so its row has only the changed fields; check \
                 the source's capture.mode"
            );
        }

        let items = |name| {
            if let Some(Value::Array(items)) = update.get(name).map(|it| it.value) {
                &items[..]
            } else {
                &[]
            }
        };

        let updated = read_json::document(
            update
                .get("updatedFields")
                .and_then(|it| it.value.as_str())
                .unwrap_or("{}"),
        )?;
        let removed = items("removedFields").iter().filter_map(Value::as_str);
        let mut paths = removed
            .clone()
            .chain(updated.0.iter().map(|(path, _)| path.as_str()));

        if before.is_some()
            && (paths.any(|path| path.contains('.')) || !items("truncatedArrays").is_empty())
        {
            return Err(Error::new(
                "an update of a nested value has no `after`; give the source a capture.mode with \
                 `update_full`, and post images",
            ));
        }

        for name in removed {
            document.remove(name);
        }
        updated
            .0
            .into_iter()
            .filter(|(path, _)| !path.contains('.'))
            .for_each(|(name, value)| document.set(&name, value));
        Ok([before, Some(document)])
    }
}

impl Transformation for EventExpansion {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if record.value.value.is_null() {
            return Ok(Some(record));
        }

        // A heartbeat.
        if record.key.get("serverName").is_some() {
            return Ok(Some(Record {
                key: Data::null(),
                value: Data::null(),
                ..record
            }));
        }

        let lacks_before = record
            .value
            .get("before")
            .is_none_or(|it| it.value.is_null());
        if lacks_before
            && let Some(update) = super::partial::describe(&record.value, &self.structs, false)?
        {
            update.mark(&mut record);
        }

        let id = record.key.get("id").and_then(|it| it.value.as_str());
        let name = record.value.schema.as_ref().and_then(|it| it.name());
        let (id, name) = id.zip(name).ok_or_else(|| {
            Error::new("MongoDebeziumTransform needs Debezium's events with their keys and schemas")
        })?;
        let id = read_json::value(id)?;
        let mut builder = Schema::structure();
        let mut values = Vec::new();

        for (field, image) in ["before", "after"]
            .into_iter()
            .zip(self.images(&record.value, &id)?)
        {
            if let Some(document) = image {
                let (schema, value) = self.structs.convert("", document)?;
                builder = builder.field(field, schema.optional());
                values.push(value);
            }
        }

        for (field, content) in record.value.view().fields() {
            if let Some(schema) = content
                .schema
                .filter(|_| !matches!(field.as_str(), "before" | "after"))
            {
                builder = builder.field(field.clone(), Arc::clone(schema));
                values.push(content.value.clone());
            }
        }

        let value = Data::new(
            self.structs
                .last_event
                .share(builder.build()?.with_name(name)),
            Value::Struct(values.into()),
        );
        let (schema, key) = self.structs.convert("", Document::of("id", id))?;
        Ok(Some(Record {
            key: Data::new(schema, key),
            value,
            ..record
        }))
    }
}
