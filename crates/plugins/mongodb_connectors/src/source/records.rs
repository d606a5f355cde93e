//! Pure: the records of MongoDB's source.

use super::{copy_key, schemas, topics::Topics};
use crate::{
    bson::{
        Bson, Document,
        write_json::{Dialect, JsonStyle},
    },
    capture::{Effect, Format},
    client::Namespace,
    inference::{LastSchema, Naming, ROOT},
    settings::{class, invalid, object, objects},
    to_connect,
};
use connect_api::{Error, Result, config_def::Config, record::Record};
use java::regex::Pattern;
use schema::data::{Data, Schema, Value};
use std::sync::Arc;

/// The form of a key or a value.
enum Output {
    Json(Arc<Schema>),
    Bson(Arc<Schema>),
    Struct(Arc<Schema>),
    Inferred(LastSchema),
}

impl Output {
    fn new(
        config: &Config,
        format_key: &str,
        schema_key: &str,
        default: fn() -> Schema,
    ) -> Result<Self> {
        Ok(match config.lowercase(format_key).as_str() {
            "json" => Self::Json(Schema::string().into()),
            "bson" => Self::Bson(Schema::bytes().into()),
            _ => {
                let given = object(config, schema_key)?
                    .as_ref()
                    .map(schemas::parse)
                    .transpose();
                Self::Struct(
                    given
                        .map_err(|error| invalid(schema_key, &error))?
                        .unwrap_or_else(default)
                        .into(),
                )
            }
        })
    }

    fn data(&mut self, document: &Document, style: JsonStyle) -> Result<Data> {
        let schema = match self {
            Self::Json(schema) => {
                return Ok(Data::new(Arc::clone(schema), style.document(document)));
            }
            Self::Bson(schema) => return Ok(Data::new(Arc::clone(schema), document.encode()?)),
            Self::Struct(schema) => Arc::clone(schema),
            Self::Inferred(last) => last.share(Naming::MongoDb.structure(ROOT, &[document])?),
        };
        let value = to_connect::structure(document, &schema, style)?;
        Ok(Data::new(schema, value))
    }
}

pub(super) struct Records {
    config: Config,
    topics: Topics,
    key: Output,
    value: Output,
    style: JsonStyle,
    uses_document_key: bool,
    is_document_only: bool,
    has_tombstones: bool,
    copied_names: Pattern,
    /// The stages of a copy, before and after its documents become events.
    copy_stages: [Vec<Bson>; 2],
}

impl Records {
    pub(super) fn new(config: &Config) -> Result<Self> {
        const FORMATTER: &str = "output.json.formatter";
        let dialects = [
            ("DefaultJson", Dialect::Strict),
            ("ExtendedJson", Dialect::Canonical),
            ("SimplifiedJson", Dialect::Simplified),
        ];
        let names = copy_key(
            config,
            "startup.mode.copy.existing.namespace.regex",
            "copy.existing.namespace.regex",
        );
        let stages = copy_key(
            config,
            "startup.mode.copy.existing.pipeline",
            "copy.existing.pipeline",
        );
        Ok(Self {
            config: config.clone(),
            topics: Topics::new(config)?,
            key: Output::new(
                config,
                "output.format.key",
                "output.schema.key",
                schemas::default_key,
            )?,
            value: match Output::new(
                config,
                "output.format.value",
                "output.schema.value",
                schemas::default_value,
            )? {
                Output::Struct(_) if config.boolean("output.schema.infer.value") => {
                    Output::Inferred(LastSchema::default())
                }
                other => other,
            },
            style: JsonStyle::spaced(class(
                FORMATTER,
                config.string(FORMATTER),
                "source.json.formatter",
                &dialects,
            )?),
            uses_document_key: config.boolean("change.stream.document.key.as.key"),
            is_document_only: config.boolean("publish.full.document.only"),
            has_tombstones: config.boolean("publish.full.document.only.tombstone.on.delete"),
            copied_names: Pattern::new(config.string(names))
                .map_err(|error| invalid(names, &error))?,
            copy_stages: [objects(config, stages)?, objects(config, "pipeline")?],
        })
    }

    fn tolerate(
        &self,
        error: Error,
        parts: [&Document; 2],
        out: &mut Vec<Record>,
    ) -> Result<Effect> {
        let tolerance = self
            .config
            .non_empty_string("mongo.errors.tolerance")
            .map(str::to_ascii_lowercase);
        let is_tolerant = tolerance.is_some()
            || connect_api::config_def::tolerates_errors(self.config.settings());
        let queue = self
            .config
            .non_empty_string("mongo.errors.deadletterqueue.topic.name");
        let queue = queue.or_else(|| {
            self.config
                .settings()
                .get("errors.deadletterqueue.topic.name")
                .map(String::as_str)
        });
        if tolerance.as_deref() == Some("none") {
            return Err(error.unrelated_to_record());
        }
        if !is_tolerant {
            return Err(error);
        }

        if let Some(topic) = queue.filter(|topic| !topic.is_empty()) {
            let [key, value] =
                parts.map(|part| Data::new(Schema::string(), JsonStyle::RELAXED.document(part)));
            out.push(Record {
                key,
                ..Record::new(topic, value)
            });
        }
        Ok(Effect::Dropped(format!("an event was skipped: {error}")))
    }
}

impl Format for Records {
    fn copy_pipeline(&self, namespace: &Namespace, _: &str) -> Option<Vec<Bson>> {
        self.copied_names.find(&namespace.to_string()).ok()??;
        let key = Document::of("_id", "$_id");
        let event = Document::of("_id", key.clone().with("copyingData", true))
            .with("operationType", "insert")
            .with(
                "ns",
                Document::of("db", namespace.database.as_str())
                    .with("coll", namespace.collection.as_str()),
            )
            .with("documentKey", key)
            .with("fullDocument", "$$ROOT");

        let [before, after] = self.copy_stages.clone();
        let mut stages = [
            before,
            vec![Document::of("$replaceWith", event).into()],
            after,
        ]
        .concat();
        stages.retain(|stage| {
            stage
                .as_document()
                .is_none_or(|it| it.get("$changeStreamSplitLargeEvent").is_none())
        });
        Some(stages)
    }

    fn id_path(&self, pipeline: &[Bson]) -> Option<&'static str> {
        (pipeline.len() == 1).then_some("documentKey._id")
    }

    fn convert(
        &mut self,
        event: &mut Document,
        copied: Option<&Namespace>,
        out: &mut Vec<Record>,
    ) -> Result<Effect> {
        // The original has this field last in a copied event.
        if copied.is_some()
            && let Some(namespace) = event.remove("ns")
        {
            event.set("ns", namespace);
        }

        let event = &*event;
        let Some(database) = event.text("ns.db") else {
            return Ok(match event.text("operationType") {
                Some("invalidate") => Effect::None,
                _ => Effect::Dropped(
                    "events have no topic, because `pipeline` removes their `ns`".to_owned(),
                ),
            });
        };

        let topic = self
            .topics
            .of(database, event.text("ns.coll").unwrap_or_default())?;
        let document = match event.get("fullDocument") {
            _ if !self.is_document_only => Some(event),
            Some(Bson::Document(document)) => Some(document),
            None if self.has_tombstones => None,
            _ => {
                return Ok(Effect::Dropped(
                    "publish.full.document.only skips deletes and other events without a document"
                        .to_owned(),
                ));
            }
        };

        let token;
        let key = match event.document("documentKey") {
            _ if matches!(self.key, Output::Struct(_)) => event,
            Some(key) if self.uses_document_key => key,
            _ => {
                token = Document::of("_id", event.get("_id").cloned().unwrap_or(Bson::Null));
                &token
            }
        };

        let value = document.map_or(Ok(Data::null()), |document| {
            self.value.data(document, self.style)
        });
        match (self.key.data(key, self.style), value) {
            (Ok(key), Ok(value)) => out.push(Record {
                key,
                ..Record::new(topic, value)
            }),
            (Err(error), _) | (_, Err(error)) => {
                return self.tolerate(error, [key, document.unwrap_or(event)], out);
            }
        }
        Ok(Effect::None)
    }

    fn heartbeat(&self, token: &Document) -> Record {
        let key = Data::new(Schema::string(), JsonStyle::RELAXED.document(token));
        Record {
            key,
            ..Record::new(
                self.config.string("heartbeat.topic.name"),
                Data::new(Schema::bytes().optional(), Value::Null),
            )
        }
    }
}
