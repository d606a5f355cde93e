//! Debezium's change events for MongoDB. Documents are JSON texts in them.

use super::{
    OVERSIZED,
    fields::FieldRule,
    selection::{self, Selection},
};
use crate::{
    bson::{
        Bson, Document, read_json,
        write_json::{Dialect, JsonStyle},
    },
    capture::{Effect, Format},
    client::Namespace,
};
use connect_api::{
    Error, Result,
    config_def::Config,
    record::{Header, Record},
};
use database_connectors::cdc::{
    adjustment, common_source_fields, context_headers, named, names, now, structure, times,
    tolerates_divergence, transaction_block,
};
use schema::data::{Data, Schema, Value};
use std::{collections::BTreeMap, sync::Arc};

const MAX_CACHED_COLLECTIONS: usize = 10_000;

struct Collection {
    namespace: Namespace,
    topic: Arc<str>,
    key: Arc<Schema>,
    envelope: Arc<Schema>,
    rules: Vec<FieldRule>,
}

impl Collection {
    fn json(&self, document: Option<&mut Document>, style: JsonStyle) -> Result<Value> {
        let Some(document) = document else {
            return Ok(Value::Null);
        };
        self.rules
            .iter()
            .try_for_each(|rule| rule.apply(document))?;
        Ok(style.document(document).into())
    }

    fn update(&self, description: Option<Document>, style: JsonStyle) -> Result<Value> {
        let Some(mut description) = description else {
            return Ok(Value::Null);
        };
        let updated = self.json(description.take_document("updatedFields").as_mut(), style)?;
        let path = |path: &Bson| {
            self.rules
                .iter()
                .try_fold(path.as_str()?.to_owned(), |path, rule| rule.rewrite(&path))
                .map(Value::from)
        };
        let truncation = |item: &Bson| {
            let item = item.as_document()?;
            Some(Value::Struct(
                [
                    path(item.get("field")?)?,
                    Value::Int32(item.int("newSize")?.try_into().ok()?),
                ]
                .into(),
            ))
        };

        let array = |items: Vec<Value>| {
            if items.is_empty() {
                Value::Null
            } else {
                Value::array(items)
            }
        };

        let truncated = array(
            description
                .items("truncatedArrays")
                .iter()
                .filter_map(truncation)
                .collect(),
        );

        let removed = array(
            description
                .items("removedFields")
                .iter()
                .filter_map(path)
                .collect(),
        );
        Ok(Value::Struct([removed, updated, truncated].into()))
    }
}

pub(super) struct Events {
    config: Config,
    prefix: String,
    selection: Selection,
    rules: Vec<FieldRule>,
    headers: Vec<Header>,
    document_style: JsonStyle,
    update_style: JsonStyle,
    skipped: Vec<String>,
    /// Whether the last snapshot is that of a signal for an incremental one.
    is_incremental: bool,
    envelope: Schema,
    /// `None` for one that is not captured.
    collections: BTreeMap<Namespace, Option<Arc<Collection>>>,
}

impl Events {
    pub(super) fn new(config: &Config, prefix: &str, selection: Selection) -> Result<Self> {
        let mode = config.lowercase("json.serialization.mode");
        let document_style = JsonStyle::compact(match mode.as_str() {
            "extended" => Dialect::Canonical,
            "relaxed" => Dialect::Relaxed,
            _ => Dialect::Strict,
        });
        Ok(Self {
            config: config.clone(),
            prefix: prefix.to_owned(),
            selection,
            rules: FieldRule::all(config)?,
            headers: if config.boolean("extended.headers.enabled") {
                context_headers("mongodb", prefix)
            } else {
                Vec::new()
            },
            document_style,
            update_style: if mode == "legacy" {
                JsonStyle::RELAXED
            } else {
                document_style
            },
            skipped: config.list("skipped.operations").to_vec(),
            is_incremental: false,
            envelope: envelope(),
            collections: BTreeMap::new(),
        })
    }

    fn collection(&mut self, namespace: &Namespace) -> Option<Arc<Collection>> {
        if let Some(known) = self.collections.get(namespace) {
            return known.clone();
        }
        let topic = names::topic(
            &[&self.prefix, &namespace.database, &namespace.collection],
            self.config.string("topic.delimiter"),
        );
        let adjustment = adjustment(&self.config.lowercase("schema.name.adjustment.mode"));
        let name = |suffix: &str| adjustment.schema_name(&format!("{topic}.{suffix}"));
        let collection = Collection {
            namespace: namespace.clone(),
            topic: topic.as_str().into(),
            key: structure([("id", Schema::string())])
                .with_name(name("Key"))
                .into(),
            envelope: self.envelope.clone().with_name(name("Envelope")).into(),
            rules: self
                .rules
                .iter()
                .filter(|rule| rule.collections.matches(&namespace.to_string()))
                .cloned()
                .collect(),
        };

        if self.collections.len() == MAX_CACHED_COLLECTIONS {
            self.collections.clear();
        }
        let captured = self
            .selection
            .allows(namespace)
            .then(|| Arc::new(collection));
        self.collections.insert(namespace.clone(), captured.clone());
        captured
    }

    fn record(
        &self,
        collection: &Collection,
        event: &mut Document,
        operation: &str,
    ) -> Result<Record> {
        let id = event.find("documentKey._id");
        let id = id.map(|id| JsonStyle::compact(Dialect::Relaxed).value(id));

        // They leave the event first, so that a dead letter has no excluded field.
        let [mut before, mut after, update] = [
            "fullDocumentBeforeChange",
            "fullDocument",
            "updateDescription",
        ]
        .map(|name| event.take_document(name));
        let id = id.ok_or_else(|| {
            Error::new(format!(
                "a document of `{}` has no `_id`",
                collection.namespace
            ))
        })?;
        let fields = [
            collection.json(before.as_mut(), self.document_style)?,
            collection.json(after.as_mut(), self.document_style)?,
            collection.update(update, self.update_style)?,
            self.source(&collection.namespace, event, operation == "r"),
            operation.into(),
            Value::Int64(now() / 1000),
            Value::Null,
        ];

        let key = Data::new(
            Arc::clone(&collection.key),
            Value::Struct([Value::from(id)].into()),
        );
        let value = Data::new(
            Arc::clone(&collection.envelope),
            Value::Struct(fields.into()),
        );
        Ok(Record {
            key,
            headers: self.headers.clone(),
            ..Record::new(Arc::clone(&collection.topic), value)
        })
    }

    fn divergence(&self, reason: String) -> Effect {
        if tolerates_divergence(&self.config) {
            Effect::Dropped(reason)
        } else {
            Effect::Diverged(reason)
        }
    }

    fn source(&self, namespace: &Namespace, event: &Document, is_snapshot: bool) -> Value {
        let time = event.timestamp("clusterTime");
        let wall_time = if let Some(Bson::Date(millis)) = event.get("wallTime") {
            Some(*millis)
        } else {
            None
        };
        let millis = wall_time.or(time.map(|time| (time >> 32) as i64 * 1000));
        let [millis, micros, nanos] =
            times(millis.map_or_else(now, |millis| millis.saturating_mul(1000)));
        let fields = [
            Value::from(concat!("mainstem-", env!("CARGO_PKG_VERSION"))),
            "mongodb".into(),
            self.prefix.as_str().into(),
            millis,
            match (is_snapshot, self.is_incremental) {
                (false, _) => "false".into(),
                (true, false) => "true".into(),
                (true, true) => "incremental".into(),
            },
            namespace.database.as_str().into(),
            Value::Null,
            micros,
            nanos,
            namespace.collection.as_str().into(),
            Value::Int32(time.map_or(-1, |time| time as i32)),
            event
                .get("lsid")
                .map(|id| JsonStyle::compact(Dialect::Strict).value(id))
                .into(),
            event.int("txnNumber").into(),
            wall_time.into(),
        ];
        Value::Struct(fields.into())
    }
}

impl Format for Events {
    fn copy_pipeline(&self, namespace: &Namespace, signal: &str) -> Option<Vec<Bson>> {
        self.selection.copy_pipeline(namespace, signal)
    }

    fn convert(
        &mut self,
        event: &mut Document,
        copied: Option<&Namespace>,
        out: &mut Vec<Record>,
    ) -> Result<Effect> {
        if copied.is_some() {
            let key = Document::of("_id", event.get("_id").cloned().unwrap_or(Bson::Null));
            *event = Document::of("documentKey", key).with("fullDocument", std::mem::take(event));
        }

        let [database, name, kind] =
            ["ns.db", "ns.coll", "operationType"].map(|path| event.text(path).unwrap_or_default());
        let namespace = copied
            .cloned()
            .unwrap_or_else(|| Namespace::new(database, name));
        let effect = match event.document("fullDocument") {
            _ if matches!(kind, "invalidate" | "dropDatabase") => return Ok(Effect::None),
            _ if namespace.collection.is_empty() => {
                return Err(Error::new("cursor.pipeline must keep `ns`").unrelated_to_record());
            }
            Some(signal)
                if kind == "insert" && self.selection.signals.as_ref() == Some(&namespace) =>
            {
                selection::signal(signal)
            }
            _ => Effect::None,
        };

        if kind == "rename" {
            let [database, name] =
                ["to.db", "to.coll"].map(|path| event.text(path).unwrap_or_default());
            let target = Namespace::new(database, name);
            if self.selection.allows(&target) {
                return Ok(self.divergence(format!(
                    "`{target}` was replaced by `$out` or a `rename`, which gives no event, so its \
                     topic differs from it; take a snapshot with a signal"
                )));
            }
        }

        let Some(collection) = self.collection(&namespace) else {
            return Ok(effect);
        };
        let operation = match kind {
            _ if copied.is_some() => "r",
            "insert" => "c",
            "update" | "replace" => "u",
            "delete" => "d",
            OVERSIZED => {
                return Ok(Effect::Dropped(format!(
                    "`{namespace}` has documents above cursor.oversize.skip.threshold"
                )));
            }
            other => {
                return Ok(self.divergence(format!(
                    "the operation `{other}` on `{namespace}` gives no event, so its topic \
                     differs from it"
                )));
            }
        };

        if !self.skipped.iter().any(|skipped| skipped == operation) {
            let record = self.record(&collection, event, operation)?;
            let has_tombstone = operation == "d" && self.config.boolean("tombstones.on.delete");
            let tombstone = has_tombstone.then(|| Record {
                value: Data::null(),
                ..record.clone()
            });
            out.push(record);
            out.extend(tombstone);
        }
        Ok(effect)
    }

    fn captures(&self, namespace: &Namespace) -> bool {
        self.selection.allows(namespace)
    }

    fn check_patterns(&self) -> Result<()> {
        self.selection.check()
    }

    fn signal(&self, kind: &str, data: String) -> Effect {
        selection::effect(kind, data)
    }

    fn begin_copy(&mut self, signal: &str) {
        self.is_incremental = read_json::document(signal).is_ok_and(|data| {
            data.text("type")
                .is_none_or(|kind| !kind.eq_ignore_ascii_case("blocking"))
        });
    }

    fn end_copy(&self, last: &mut Record) {
        const SOURCE: usize = 3;
        const SNAPSHOT: usize = 4;
        if !self.is_incremental
            && let Value::Struct(event) = &mut last.value.value
            && let Value::Struct(source) = &mut event[SOURCE]
        {
            source[SNAPSHOT] = "last".into();
        }
    }

    fn heartbeat(&self, _: &Document) -> Record {
        let data = |name: &str, field, value: Value| {
            Data::new(
                named(structure([field]), name),
                Value::Struct([value].into()),
            )
        };
        let key = data(
            "connector.common.ServerNameKey",
            ("serverName", Schema::string()),
            self.prefix.as_str().into(),
        );
        let value = data(
            "connector.common.Heartbeat",
            ("ts_ms", Schema::int64()),
            Value::Int64(now() / 1000),
        );
        let topic = names::topic(
            &[self.config.string("topic.heartbeat.prefix"), &self.prefix],
            self.config.string("topic.delimiter"),
        );
        Record {
            key,
            ..Record::new(
                self.config
                    .non_empty_string("topic.heartbeat.name")
                    .unwrap_or(&topic),
                value,
            )
        }
    }
}

fn envelope() -> Schema {
    let json = |name: &'static str| (name, named(Schema::string(), "data.Json").optional());
    let number = |name: &'static str| (name, Schema::int64().optional());
    let part = |name: &str, fields: Vec<_>| {
        named(
            structure(fields),
            &format!("connector.mongodb.changestream.{name}"),
        )
    };
    let truncated = part(
        "truncatedarray",
        vec![("field", Schema::string()), ("size", Schema::int32())],
    );
    let update = vec![
        ("removedFields", Schema::array(Schema::string()).optional()),
        json("updatedFields"),
        ("truncatedArrays", Schema::array(truncated).optional()),
    ];
    let mut source = common_source_fields();
    source.extend([
        ("collection", Schema::string()),
        ("ord", Schema::int32()),
        ("lsid", Schema::string().optional()),
        number("txnNumber"),
        number("wallTime"),
    ]);
    structure(vec![
        json("before"),
        json("after"),
        (
            "updateDescription",
            part("updatedescription", update).optional(),
        ),
        ("source", named(structure(source), "connector.mongo.Source")),
        ("op", Schema::string().optional()),
        number("ts_ms"),
        ("transaction", transaction_block()),
    ])
}
