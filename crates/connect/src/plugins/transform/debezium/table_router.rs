//! ByLogicalTableRouter: sends the events of several tables, such as shards, to one topic.

use super::{
    super::{PerSchema, is_pattern, put},
    Renaming, is_envelope,
};
use crate::{
    Result,
    config_def::{
        Config, ConfigDef, Key, Policy, Type,
        keys::{flag, text},
    },
    connector::Transformation,
    record::Record,
};
use schema::data::{Data, Schema, Text, Value};
use std::{collections::HashMap, sync::Arc};

pub(super) fn definition(key_field: &str) -> ConfigDef {
    let keys = [
        Key::new("topic.regex", Type::String)
            .check(is_pattern)
            .doc("Regular expression that the whole topic must match."),
        Key::new("topic.replacement", Type::String)
            .non_empty()
            .doc("The new topic. `$1` stands for what the first group matched."),
        flag(
            "key.enforce.uniqueness",
            true,
            "Adds a field with the old topic to the key.",
        ),
        text("key.field.name", key_field, "The name of that field."),
        text(
            "key.field.regex",
            "",
            "Regular expression for the old topic, if the field should have only a part of it.",
        ),
        text(
            "key.field.replacement",
            "",
            "The value of the field, with the groups of that expression.",
        ),
    ];

    let policy = Policy::new()
        .without_effect(
            ["logical.table.cache.size"],
            "schemas are cached for each topic",
        )
        .refuse_unless(
            "schema.name.adjustment.mode",
            &["none"],
            "choose a topic whose name Avro allows, and remove it",
        );
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(policy)
}

struct Route {
    topic: Arc<str>,
    /// The value of the key's new field.
    origin: Text,
    keys: PerSchema<Arc<Schema>>,
    values: PerSchema<Arc<Schema>>,
}

pub(super) struct TableRouter {
    topics: Renaming,
    origins: Option<Renaming>,
    key_field: Option<Text>,
    /// By the old topic.
    routes: HashMap<Arc<str>, Option<Route>>,
}

impl TableRouter {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let regex = Some(config.string("key.field.regex")).filter(|regex| !regex.is_empty());
        let replacement = config.string("key.field.replacement");
        if regex.is_some() && replacement.is_empty() {
            return Err(crate::Error::new(
                "key.field.replacement must be set beside key.field.regex",
            ));
        }

        Ok(Self {
            topics: Renaming::new(
                config.string("topic.regex"),
                config.string("topic.replacement"),
            )?,
            origins: regex
                .map(|regex| Renaming::new(regex, replacement))
                .transpose()?,
            key_field: config
                .boolean("key.enforce.uniqueness")
                .then(|| config.string("key.field.name").into()),
            routes: HashMap::new(),
        })
    }

    fn route(&self, old: &str) -> Result<Option<Route>> {
        let Some(topic) = self.topics.apply(old)?.filter(|topic| !topic.is_empty()) else {
            return Ok(None);
        };
        let origin = self
            .origins
            .as_ref()
            .map(|origins| origins.apply(old))
            .transpose()?
            .flatten();
        let origin = origin.as_deref().unwrap_or(old).into();
        Ok(Some(Route {
            topic: topic.into(),
            origin,
            keys: PerSchema::default(),
            values: PerSchema::default(),
        }))
    }
}

impl Route {
    fn change_key(&mut self, key: &mut Data, field: Option<&Text>) -> Result<()> {
        let origin = Value::String(self.origin.clone());
        key.value = match (std::mem::take(&mut key.value), &mut key.schema, field) {
            (Value::Struct(values), Some(schema), _) => {
                *schema = Arc::clone(self.keys.get(schema, || {
                    let builder = Schema::structure().fields(schema.fields().into_iter().flatten());
                    let builder = field
                        .into_iter()
                        .fold(builder, |it, name| it.field(name.clone(), Schema::string()));
                    Ok(builder
                        .build_like(schema)?
                        .with_name(format!("{}.Key", self.topic))
                        .into())
                })?);
                Value::Struct(values.into_iter().chain(field.map(|_| origin)).collect())
            }
            (Value::Map(entries), _, Some(name)) => {
                let mut entries = entries.into_vec();
                put(&mut entries, name, origin);
                Value::Map(entries.into())
            }
            (other, ..) => other,
        };
        Ok(())
    }

    /// Names the schemas of an event after the new topic.
    fn rename(&mut self, schema: &mut Arc<Schema>) -> Result<()> {
        *schema = Arc::clone(self.values.get(schema, || {
            let mut builder = Schema::structure();
            for field in schema.fields().into_iter().flatten() {
                builder = builder.field(
                    field.name.clone(),
                    match field.name.as_str() {
                        "before" | "after" => Schema::clone(&field.schema)
                            .with_name(format!("{}.Value", self.topic))
                            .into(),
                        _ => Arc::clone(&field.schema),
                    },
                );
            }

            Ok(builder
                .build_like(schema)?
                .with_name(format!("{}.Envelope", self.topic))
                .into())
        })?);
        Ok(())
    }
}

impl Transformation for TableRouter {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        const MAX_TOPICS: usize = 10_000;
        if !self.routes.contains_key(&record.topic) {
            if self.routes.len() >= MAX_TOPICS {
                self.routes.clear();
            }
            self.routes
                .insert(Arc::clone(&record.topic), self.route(&record.topic)?);
        }

        let Some(Some(route)) = self.routes.get_mut(&record.topic) else {
            return Ok(Some(record));
        };
        route.change_key(&mut record.key, self.key_field.as_ref())?;

        let is_event = is_envelope(&record.value);
        if let Some(schema) = record.value.schema.as_mut().filter(|_| is_event) {
            route.rename(schema)?;
        }

        Ok(Some(Record {
            topic: Arc::clone(&route.topic),
            ..record
        }))
    }
}
