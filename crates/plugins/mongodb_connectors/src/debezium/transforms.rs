//! `ExtractNewDocumentState`: replaces a change event by its document, as a struct.
//!
//! It parses the JSON texts, and leaves added fields and flattening to the transformations that do
//! that for rows.

use super::{definition::ADJUSTMENTS, iceberg, outbox, partial, structs::Structs};
use crate::{
    bson::{Bson, Document, read_json},
    inference::LastSchema,
};
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef,
        keys::{choice, flag, text},
    },
    connector::Transformation,
    plugin::Plugin,
    record::Record,
};
use database_connectors::cdc::adjustment;
use schema::data::Data;

const MODE: &str = "delete.tombstone.handling.mode";

/// Returns Debezium's transformations for MongoDB. They are built on `ExtractNewRecordState`,
/// `Flatten` and `EventRouter` among the `known` ones.
pub fn transformations(known: &[Plugin<dyn Transformation>]) -> Vec<Plugin<dyn Transformation>> {
    let find = |name: &str| {
        known
            .iter()
            .find(|plugin| plugin.class.ends_with(name))
            .cloned()
    };

    let (Some(extract), Some(flatten), Some(router)) = (
        find(".ExtractNewRecordState"),
        find(".Flatten$Value"),
        find(".EventRouter"),
    ) else {
        return Vec::new();
    };

    let keys = vec![
        choice(
            "array.encoding",
            &["array", "document"],
            "With `document`, an array is a struct with the fields `_0`, `_1` and so on.",
        ),
        flag(
            "flatten.struct",
            false,
            "Whether nested documents become fields of the outermost.",
        ),
        text(
            "flatten.struct.delimiter",
            "_",
            "Stands between the parts of their names.",
        ),
        choice(
            "field.name.adjustment.mode",
            ADJUSTMENTS,
            "How names are made valid for Avro.",
        ),
        flag(
            "delete.tombstone.handling.mode.rewrite-with-id",
            false,
            "Whether a rewritten delete has `_id`.",
        ),
        flag(
            "sanitize.field.names",
            false,
            "The old form of `field.name.adjustment.mode=avro`.",
        ),
    ];

    let definition = keys
        .into_iter()
        .fold(extract.definition.clone(), ConfigDef::define);
    let create = move |config: &Config| -> Result<Box<dyn Transformation>> {
        Ok(Box::new(NewDocumentState::new(config, &extract, &flatten)?))
    };
    vec![
        Plugin::new(
            "io.debezium.connector.mongodb.transforms.ExtractNewDocumentState",
            definition,
            create,
        ),
        outbox::plugin(router),
        iceberg::plugin(),
    ]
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
    structs: Structs,
    last_key: LastSchema,
}

impl NewDocumentState {
    fn new(
        config: &Config,
        extract: &Plugin<dyn Transformation>,
        flatten: &Plugin<dyn Transformation>,
    ) -> Result<Self> {
        let mut settings = config.settings().clone();
        let is_old = settings.remove(MODE).is_none()
            && ["delete.handling.mode", "drop.tombstones"]
                .iter()
                .any(|key| settings.contains_key(*key));
        let mode = config.lowercase(if is_old { "delete.handling.mode" } else { MODE });
        let drops_tombstones = if is_old {
            config.boolean("drop.tombstones")
        } else {
            mode != "rewrite-with-tombstone"
        };
        settings.remove("delete.handling.mode");
        settings.insert("drop.tombstones".to_owned(), drops_tombstones.to_string());

        let delimiter = config.string("flatten.struct.delimiter").to_owned();
        let flatten = flatten.create(&[("delimiter".to_owned(), delimiter.clone())].into())?;
        Ok(Self {
            extract: extract.create(&settings)?,
            flatten: config
                .boolean("flatten.struct")
                .then_some((flatten, delimiter)),
            delete: match mode.as_str() {
                "drop" => Delete::Drop,
                _ if !mode.starts_with("rewrite") => Delete::Tombstone,
                _ if config.boolean("delete.tombstone.handling.mode.rewrite-with-id") => {
                    Delete::RewriteWithId
                }
                _ => Delete::Rewrite,
            },
            structs: Structs {
                names: if config.boolean("sanitize.field.names") {
                    adjustment("avro")
                } else {
                    adjustment(&config.lowercase("field.name.adjustment.mode"))
                },
                has_arrays: config.lowercase("array.encoding") == "array",
                last_event: LastSchema::default(),
            },
            last_key: LastSchema::default(),
        })
    }

    fn document(&self, event: &Data, id: Bson, is_delete: bool) -> Result<Document> {
        let whole = event
            .get(if is_delete { "before" } else { "after" })
            .and_then(|it| it.value.as_str());
        let updated = event
            .get("updateDescription")
            .and_then(|it| it.get("updatedFields")?.value.as_str());
        let mut document = read_json::document(whole.or(updated).unwrap_or("{}"))?;

        if let (None, Some((_, delimiter))) = (whole, &self.flatten) {
            document
                .0
                .iter_mut()
                .for_each(|(name, _)| *name = name.replace('.', delimiter).into());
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
}

impl Transformation for NewDocumentState {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let is_tombstone = record.value.value.is_null();
        let operation = record.value.get("op").and_then(|it| it.value.as_str());
        if !is_tombstone && operation.is_none() {
            return Ok(Some(record));
        }

        let is_delete = operation == Some("d");
        let id = record
            .key
            .get("id")
            .filter(|it| it.schema.is_some())
            .and_then(|it| it.value.as_str());
        let Some(id) = id.filter(|_| is_tombstone || record.value.schema.is_some()) else {
            return Err(connect_api::Error::new(
                "ExtractNewDocumentState needs the key and the value with their schemas",
            ));
        };

        if is_delete && self.delete == Delete::Drop {
            return Ok(None);
        }
        let id = read_json::value(id)?;
        let (schema, key) = self.structs.convert("", Document::of("id", id.clone()))?;
        record.key = Data::new(self.last_key.share(schema), key);
        if is_tombstone {
            return self.extract.apply(record);
        }

        if let Some(update) =
            partial::describe(&record.value, &self.structs, self.flatten.is_some())?
        {
            update.mark(&mut record);
        }

        let document = self.document(&record.value, id, is_delete)?;
        record.value = self.structs.with_after(&record.value, document, None)?;
        match (self.extract.apply(record)?, &mut self.flatten) {
            (Some(record), _) if is_delete && self.delete == Delete::Tombstone => {
                Ok(Some(Record {
                    value: Data::null(),
                    ..record
                }))
            }
            (Some(record), Some((flatten, _))) => flatten.apply(record),
            (record, _) => Ok(record),
        }
    }
}
