//! ExtractNewRecordState: replaces a change event by its row.

use super::{
    super::{PerSchema, REPLACE_NULL, put, replace_with_default},
    is_envelope, take_field,
};
use crate::{
    Result,
    config_def::{
        Config, ConfigDef, Policy,
        keys::{self, choice, flag, text},
    },
    connector::Transformation,
    record::{Header, Record},
};
use schema::data::{Data, Schema, Text, Value};
use std::sync::Arc;

const DELETED: &str = "__deleted";

pub(super) fn definition() -> ConfigDef {
    let keys = [
        choice(
            "delete.tombstone.handling.mode",
            &[
                "tombstone",
                "delete-to-tombstone",
                "drop",
                "rewrite",
                "rewrite-with-tombstone",
            ],
            "What a delete becomes. `tombstone`: a null with the row's schema. \
             `delete-to-tombstone`: a record without a value. `drop`: nothing. `rewrite`: the old \
             row with `__deleted` set to `true`. Only `rewrite-with-tombstone` also keeps the \
             tombstone that follows.",
        ),
        choice(
            "delete.handling.mode",
            &["drop", "none", "rewrite"],
            "The old setting for deletes: `drop`, `none` (a null) or `rewrite`. It counts if it \
             or `drop.tombstones` is set, and `delete.tombstone.handling.mode` is not.",
        ),
        flag("drop.tombstones", true, "The old setting for tombstones."),
        keys::list(
            "add.fields",
            "",
            "Fields of the event to add to the row, such as `op,table,source.ts_ms`. \
             `NAME:OTHER` gives one another name.",
        ),
        text(
            "add.fields.prefix",
            "__",
            "Begins the names of those fields.",
        ),
        keys::list(
            "add.headers",
            "",
            "Fields of the event to add as headers, in the same form.",
        ),
        text(
            "add.headers.prefix",
            "__",
            "Begins the names of those headers.",
        ),
        text(
            "route.by.field",
            "",
            "A field of the row whose value becomes the topic.",
        ),
        flag(
            REPLACE_NULL,
            false,
            "Whether a null field that has a default value gets that value when deletes are \
             rewritten.",
        ),
    ];

    let policy = Policy::new()
        .refuse(
            ["drop.fields.header.name"],
            "remove fields with `ReplaceField` in its place",
        )
        .without_effect(["drop.fields.*"], "it belongs to `drop.fields.header.name`")
        .refuse_unless(
            "operation.header",
            &["false"],
            "use `add.headers=op` in its place",
        )
        .refuse(["add.source.fields"], "its name is now `add.fields`");
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(policy)
}

/// The settings of `UnwrapFromEnvelope`, as the class was called before Debezium 0.10.
pub(super) fn old_definition() -> ConfigDef {
    let keys = [
        choice(
            "delete.handling.mode",
            &["drop", "none", "rewrite"],
            "What a delete becomes: nothing, a null, or the old row with `__deleted`.",
        ),
        flag(
            "drop.deletes",
            true,
            "`false` is the older form of `delete.handling.mode=none`.",
        ),
        flag("drop.tombstones", true, "Whether tombstones are dropped."),
    ];

    let policy = Policy::new().refuse_unless(
        "operation.header",
        &["false"],
        "use `ExtractNewRecordState` with `add.headers=op`",
    );
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(policy)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Delete {
    Drop,
    Null,
    Tombstone,
    Rewrite,
}

/// A field of the event that is added to the row or the headers.
struct Addition {
    parent: Option<String>,
    field: String,
    name: Text,
}

pub(super) struct NewRecordState {
    delete: Delete,
    keeps_tombstones: bool,
    replaces_null: bool,
    fields: Vec<Addition>,
    headers: Vec<Addition>,
    topic_field: String,
    /// By the schema of the event.
    schemas: PerSchema<Arc<Schema>>,
}

impl NewRecordState {
    pub(super) fn new(config: &Config) -> Result<Self> {
        const MODE: &str = "delete.tombstone.handling.mode";
        let is_set = |key: &str| config.settings().contains_key(key);
        let is_old = !is_set(MODE) && (is_set("delete.handling.mode") || is_set("drop.tombstones"));
        let mode = config
            .string(if is_old { "delete.handling.mode" } else { MODE })
            .to_ascii_lowercase();
        let additions = |key, prefix| {
            config
                .list(key)
                .iter()
                .map(|it| Addition::new(it, config.string(prefix)))
                .collect()
        };
        Ok(Self {
            delete: match mode.as_str() {
                "drop" => Delete::Drop,
                "tombstone" | "none" => Delete::Null,
                "delete-to-tombstone" => Delete::Tombstone,
                _ => Delete::Rewrite,
            },
            keeps_tombstones: if is_old {
                !config.boolean("drop.tombstones")
            } else {
                mode == "rewrite-with-tombstone"
            },
            replaces_null: config.boolean(REPLACE_NULL),
            fields: additions("add.fields", "add.fields.prefix"),
            headers: additions("add.headers", "add.headers.prefix"),
            topic_field: config.string("route.by.field").to_owned(),
            schemas: PerSchema::default(),
        })
    }

    pub(super) fn with_old_defaults(config: &Config) -> Result<Self> {
        let mode = config.string("delete.handling.mode");
        let mode = if mode == "drop" && !config.boolean("drop.deletes") {
            "none"
        } else {
            mode
        };
        let own = [
            ("delete.handling.mode", mode.to_owned()),
            (
                "drop.tombstones",
                config.boolean("drop.tombstones").to_string(),
            ),
        ];
        Self::new(&definition().parse(&own.map(|(key, value)| (key.to_owned(), value)).into())?)
    }

    /// Adds `__deleted` and the fields of `add.fields` to a row.
    fn extend(&mut self, row: &mut Data, event: &Data, is_delete: bool) -> Result<()> {
        let is_marked = self.delete == Delete::Rewrite;
        let deleted = is_marked.then(|| {
            (
                Text::from(DELETED),
                Value::string(if is_delete { "true" } else { "false" }),
            )
        });
        let added = self
            .fields
            .iter()
            .filter_map(|it| Some((it.name.clone(), it.find(event)?.1.clone())));
        let added = deleted.into_iter().chain(added);

        match (
            std::mem::take(&mut row.value),
            row.schema.as_mut().zip(event.schema.as_ref()),
        ) {
            (Value::Struct(values), Some((schema, event_schema))) => {
                let mut values = values.into_vec();
                if is_marked && self.replaces_null {
                    let fields = schema.fields().into_iter().flatten();
                    fields
                        .zip(&mut values)
                        .for_each(|(field, value)| replace_with_default(field, value));
                }

                values.extend(added.map(|(_, value)| value));
                let extended = self.schemas.get(event_schema, || {
                    let mut builder =
                        Schema::structure().fields(schema.fields().into_iter().flatten());
                    if is_marked {
                        builder = builder.field(DELETED, Schema::string().optional());
                    }
                    for addition in &self.fields {
                        if let Some((Some(schema), _)) = addition.find(event) {
                            builder = builder.field(addition.name.clone(), optional(schema));
                        }
                    }
                    Ok(builder.build_like(schema)?.with_optional(false).into())
                })?;
                (*schema, row.value) = (Arc::clone(extended), Value::Struct(values.into()));
            }
            (Value::Map(entries), _) => {
                let mut entries = entries.into_vec();
                added.for_each(|(name, value)| put(&mut entries, &name, value));
                row.value = Value::Map(entries.into());
            }
            (other, _) => row.value = other,
        }
        Ok(())
    }
}

fn optional(schema: &Schema) -> Schema {
    schema.clone().without_default().optional()
}

impl Addition {
    fn new(text: &str, prefix: &str) -> Self {
        let (path, alias) = text
            .split_once(':')
            .map_or((text, None), |(path, alias)| (path, Some(alias)));
        let (parent, field) = match path.split_once('.') {
            Some((parent, field)) => (Some(parent), field),
            None if matches!(path, "op" | "ts_ms" | "ts_us" | "ts_ns") => (None, path),
            None if matches!(path, "id" | "total_order" | "data_collection_order") => {
                (Some("transaction"), path)
            }
            None => (Some("source"), path),
        };

        let name = format!(
            "{prefix}{}",
            alias.map_or_else(|| path.replace('.', "_"), str::to_owned)
        );
        Self {
            parent: parent.map(str::to_owned),
            field: field.to_owned(),
            name: name.into(),
        }
    }

    /// Returns the schema and the value of the field, or `None` if events have no such field.
    fn find<'a>(&self, event: &'a Data) -> Option<(Option<&'a Arc<Schema>>, &'a Value)> {
        let nested = self
            .parent
            .as_ref()
            .and_then(|name| event.get(name))
            .and_then(|parent| match parent.value {
                Value::Null => match parent.schema {
                    Some(schema) => Some((Some(&schema.field(&self.field)?.schema), parent.value)),
                    None => Some((None, parent.value)),
                },
                _ => parent
                    .get(&self.field)
                    .map(|found| (found.schema, found.value)),
            });
        nested.or_else(|| {
            event
                .get(&self.field)
                .map(|found| (found.schema, found.value))
        })
    }
}

impl Transformation for NewRecordState {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if record.value.value.is_null() {
            let operations = self
                .headers
                .iter()
                .filter(|addition| addition.field == "op");
            let header = |addition: &Addition| Header {
                key: addition.name.clone(),
                value: Data::new(Schema::string(), "d"),
            };
            record.headers.extend(operations.map(header));
            return Ok(self.keeps_tombstones.then_some(record));
        }

        if !is_envelope(&record.value) {
            return Ok(Some(record));
        }
        let mut event = std::mem::replace(&mut record.value, Data::null());
        for addition in &self.headers {
            if let Some((schema, value)) = addition.find(&event) {
                let value = Data {
                    schema: schema.map(|schema| optional(schema).into()),
                    value: value.clone(),
                };
                record.headers.push(Header {
                    key: addition.name.clone(),
                    value,
                });
            }
        }

        let is_delete = event.get("after").is_none_or(|after| after.value.is_null());
        let name = if is_delete { "before" } else { "after" };

        // An addition can name a field of the row.
        let is_needed = self
            .fields
            .iter()
            .any(|it| it.parent.as_deref() == Some(name) || it.field == name);
        let copy = event
            .get(name)
            .filter(|_| is_needed)
            .map(|row| row.to_data());
        let mut row = copy.unwrap_or_else(|| take_field(&mut event, name));
        if row.value.is_null() || is_delete && self.delete == Delete::Drop {
            return Ok(None);
        }

        let topic = row
            .get(&self.topic_field)
            .and_then(|field| field.value.as_str());
        if let Some(topic) = topic.filter(|topic| !topic.trim().is_empty()) {
            record.topic = topic.into();
        }

        match self.delete {
            Delete::Null if is_delete => row.value = Value::Null,
            Delete::Tombstone if is_delete => row = Data::null(),
            _ => self.extend(&mut row, &event, is_delete)?,
        }

        Ok(Some(Record {
            value: row,
            ..record
        }))
    }
}
