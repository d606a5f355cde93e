//! `ExtractNewDocumentState`: replaces a change event by its document, as a struct.
//!
//! It parses the JSON texts, and leaves added fields and flattening to the transformations that do that for rows.

use super::definition::ADJUSTMENTS;
use crate::{
    cdc::{adjustment, names::Adjustment},
    hex::to_hex,
    mongodb::{
        bson::{Bson, Document, decimal, read_json, write_json::JsonStyle},
        inference::{LastSchema, Naming},
        to_connect,
    },
};
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Policy,
        keys::{choice, flag, text},
    },
    connector::Transformation,
    plugin::Plugin,
    record::Record,
};
use schema::data::{Data, Schema, Value};
use std::{mem, sync::Arc};

const MODE: &str = "delete.tombstone.handling.mode";

/// Returns Debezium's transformations for MongoDB. They are built on `ExtractNewRecordState` and `Flatten` among the `known` ones.
pub fn transformations(known: &[Plugin<dyn Transformation>]) -> Vec<Plugin<dyn Transformation>> {
    let find = |name: &str| known.iter().find(|plugin| plugin.class.ends_with(name)).cloned();
    let (Some(extract), Some(flatten)) = (find(".ExtractNewRecordState"), find(".Flatten$Value")) else {
        return Vec::new();
    };
    let keys = vec![
        choice(
            "array.encoding",
            &["array", "document"],
            "With `document`, an array is a struct with the fields `_0`, `_1` and so on.",
        ),
        flag("flatten.struct", false, "Whether nested documents become fields of the outermost."),
        text("flatten.struct.delimiter", "_", "Stands between the parts of their names."),
        choice("field.name.adjustment.mode", ADJUSTMENTS, "How names are made valid for Avro."),
        flag(
            "delete.tombstone.handling.mode.rewrite-with-id",
            false,
            "Whether a rewritten delete has `_id`.",
        ),
    ];
    let policy = Policy::new().refuse_unless(
        "sanitize.field.names",
        &["false"],
        "set field.name.adjustment.mode=avro",
    );
    let definition = keys.into_iter().fold(extract.definition.clone(), ConfigDef::define).with_policy(policy);
    let create = move |config: &Config| -> Result<Box<dyn Transformation>> {
        Ok(Box::new(NewDocumentState::new(config, &extract, &flatten)?))
    };
    vec![Plugin::new("io.debezium.connector.mongodb.transforms.ExtractNewDocumentState", definition, create)]
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Delete {
    Drop,
    Tombstone,
    Rewrite,
    RewriteWithId,
}

struct NewDocumentState {
    extract: Box<dyn Transformation>,
    /// With its delimiter.
    flatten: Option<(Box<dyn Transformation>, String)>,
    delete: Delete,
    names: Adjustment,
    has_arrays: bool,
    last_key: LastSchema,
    last_event: LastSchema,
}

impl NewDocumentState {
    fn new(
        config: &Config,
        extract: &Plugin<dyn Transformation>,
        flatten: &Plugin<dyn Transformation>,
    ) -> Result<Self> {
        let mut settings = config.settings().clone();
        let is_old = settings.remove(MODE).is_none()
            && ["delete.handling.mode", "drop.tombstones"].iter().any(|key| settings.contains_key(*key));
        let mode = config.lowercase(if is_old { "delete.handling.mode" } else { MODE });
        let drops_tombstones =
            if is_old { config.boolean("drop.tombstones") } else { mode != "rewrite-with-tombstone" };
        settings.remove("delete.handling.mode");
        settings.insert("drop.tombstones".to_owned(), drops_tombstones.to_string());
        let delimiter = config.string("flatten.struct.delimiter").to_owned();
        let flatten = flatten.create(&[("delimiter".to_owned(), delimiter.clone())].into())?;
        Ok(Self {
            extract: extract.create(&settings)?,
            flatten: config.boolean("flatten.struct").then_some((flatten, delimiter)),
            delete: match mode.as_str() {
                "drop" => Delete::Drop,
                _ if !mode.starts_with("rewrite") => Delete::Tombstone,
                _ if config.boolean("delete.tombstone.handling.mode.rewrite-with-id") => {
                    Delete::RewriteWithId
                }
                _ => Delete::Rewrite,
            },
            names: adjustment(&config.lowercase("field.name.adjustment.mode")),
            has_arrays: config.lowercase("array.encoding") == "array",
            last_key: LastSchema::default(),
            last_event: LastSchema::default(),
        })
    }

    fn document(&self, event: &Data, id: Bson, is_delete: bool) -> Result<Document> {
        let whole = event.get(if is_delete { "before" } else { "after" }).and_then(|it| it.value.as_str());
        let updated = event.get("updateDescription").and_then(|it| it.get("updatedFields")?.value.as_str());
        let mut document = read_json::document(whole.or(updated).unwrap_or("{}"))?;
        if let (None, Some((_, delimiter))) = (whole, &self.flatten) {
            document.0.iter_mut().for_each(|(name, _)| *name = name.replace('.', delimiter).into());
        }
        if whole.is_none() && !is_delete {
            document.set("_id", id.clone());
        }
        if matches!(self.delete, Delete::Rewrite | Delete::RewriteWithId) {
            document.set("__deleted", is_delete.into());
        }
        if self.delete == Delete::RewriteWithId && document.get("_id").is_none() {
            document.set("_id", id);
        }
        Ok(document)
    }

    fn convert(&self, name: &str, mut document: Document) -> Result<(Schema, Value)> {
        self.simplify_fields(&mut document);
        let schema = Naming::Debezium.structure(&self.names.schema_name(name), &[&document])?;
        let value = to_connect::structure(&document, &schema, JsonStyle::RELAXED)?;
        Ok((schema, value))
    }

    fn simplify_fields(&self, document: &mut Document) {
        document.0.retain(|(_, value)| !matches!(value, Bson::Undefined));
        for (name, value) in &mut document.0 {
            if self.names != Adjustment::None {
                *name = self.names.field_name(name).into();
            }
            self.simplify(value);
        }
    }

    /// Replaces the types that Kafka Connect lacks.
    fn simplify(&self, value: &mut Bson) {
        match value {
            Bson::ObjectId(id) => *value = to_hex(&id[..]).into(),
            Bson::Decimal(bits) => *value = decimal::to_text(*bits).into(),
            Bson::Code(text) | Bson::Symbol(text) => *value = Bson::String(mem::take(text)),
            Bson::Regex(parts) => {
                *value = Document::of("regex", &*parts[0]).with("options", &*parts[1]).into()
            }
            Bson::Document(document) => self.simplify_fields(document),
            Bson::Array(items) => {
                items.iter_mut().for_each(|item| self.simplify(item));
                if !self.has_arrays {
                    let fields = mem::take(items)
                        .into_iter()
                        .enumerate()
                        .map(|(index, item)| (format!("_{index}").into(), item));
                    *value = Document(fields.collect()).into();
                }
            }
            _ => {}
        }
    }

    /// Returns the event with a struct as its field `after`.
    fn with_after(&mut self, event: &Data, document: Document) -> Result<Data> {
        let name = event.schema.as_ref().and_then(|schema| schema.name()).unwrap_or(".Envelope");
        let (schema, after) = self.convert(name.trim_end_matches(".Envelope"), document)?;
        let (mut builder, mut values) = (Schema::structure().field("after", schema), vec![after]);
        for (name, field) in event.view().fields() {
            if let Some(schema) = field.schema.filter(|_| name.as_str() != "after") {
                builder = builder.field(name.clone(), Arc::clone(schema));
                values.push(field.value.clone());
            }
        }
        Ok(Data::new(self.last_event.share(builder.build()?.with_name(name)), Value::Struct(values.into())))
    }
}

impl Transformation for NewDocumentState {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let (is_tombstone, operation) =
            (record.value.value.is_null(), record.value.get("op").and_then(|it| it.value.as_str()));
        if !is_tombstone && operation.is_none() {
            return Ok(Some(record));
        }
        let is_delete = operation == Some("d");
        let id = record.key.get("id").filter(|it| it.schema.is_some()).and_then(|it| it.value.as_str());
        let Some(id) = id.filter(|_| is_tombstone || record.value.schema.is_some()) else {
            return Err(connect_api::Error::new(
                "ExtractNewDocumentState needs the key and the value with their schemas",
            ));
        };
        if is_delete && self.delete == Delete::Drop {
            return Ok(None);
        }
        let id = read_json::value(id)?;
        let (schema, key) = self.convert("", Document::of("id", id.clone()))?;
        record.key = Data::new(self.last_key.share(schema), key);
        if is_tombstone {
            return self.extract.apply(record);
        }
        let document = self.document(&record.value, id, is_delete)?;
        record.value = self.with_after(&record.value, document)?;
        match (self.extract.apply(record)?, &mut self.flatten) {
            (Some(record), _) if is_delete && self.delete == Delete::Tombstone => {
                Ok(Some(Record { value: Data::null(), ..record }))
            }
            (Some(record), Some((flatten, _))) => flatten.apply(record),
            (record, _) => Ok(record),
        }
    }
}
