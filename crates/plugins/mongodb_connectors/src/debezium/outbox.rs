//! `MongoEventRouter`: turns each new document of an outbox collection into a row for
//! `EventRouter`.

use super::structs::Structs;
use crate::{
    bson::{
        Bson, read_json,
        write_json::{Dialect, JsonStyle, indent},
    },
    inference::LastSchema,
};
use base::CollectOrdered;
use connect_api::{
    Result,
    config_def::{
        Config, ConfigDef, Policy,
        keys::{choice, flag, list, text},
    },
    connector::Transformation,
    plugin::Plugin,
    record::Record,
};
use database_connectors::cdc::names::Adjustment;

pub(super) fn plugin(router: Plugin<dyn Transformation>) -> Plugin<dyn Transformation> {
    let keys = vec![
        text(
            "collection.field.event.id",
            "_id",
            "The field that becomes the header `id`.",
        ),
        text(
            "collection.field.event.key",
            "aggregateid",
            "The field that becomes the key.",
        ),
        text(
            "collection.field.event.payload",
            "payload",
            "The field that becomes the value.",
        ),
        text(
            "collection.field.event.timestamp",
            "",
            "The field that becomes the timestamp.",
        ),
        text(
            "collection.field.event.schema.version",
            "",
            "The field with the version of the envelope's schema.",
        ),
        list(
            "collection.fields.additional.placement",
            "",
            "More fields, each as `FIELD:PLACE` or `FIELD:PLACE:NAME`.",
        ),
        choice(
            "collection.field.additional.missing",
            &["error", "ignore"],
            "What a missing one of those fields is.",
        ),
        flag(
            "collection.expand.json.payload",
            false,
            "Whether a document in the payload becomes a struct. Otherwise it is JSON.",
        ),
        choice(
            "collection.op.invalid.behavior",
            &["warn", "error", "fatal"],
            "An update is dropped and logged, or is `fatal`.",
        ),
    ];

    let policy = Policy::new()
        .obey([
            "route.by.field",
            "route.topic.regex",
            "route.topic.replacement",
            "route.tombstone.on.empty.payload",
            "table.op.invalid.behavior",
        ])
        .without_effect(
            ["collection.field.event.type"],
            "add the field with `collection.fields.additional.placement`",
        )
        .without_effect(["tracing.*"], "the worker has no OpenTelemetry");

    let create = move |config: &Config| -> Result<Box<dyn Transformation>> {
        let mut settings = config
            .settings()
            .iter()
            .map(|(key, value)| (key.replace("collection.", "table."), value.clone()))
            .collect_map();
        settings.insert(
            "table.field.event.id".to_owned(),
            config.string("collection.field.event.id").to_owned(),
        );
        settings.remove("table.expand.json.payload");

        let structs = Structs {
            names: Adjustment::None,
            has_arrays: true,
            last_event: LastSchema::default(),
        };
        Ok(Box::new(MongoEventRouter {
            router: router.create(&settings)?,
            config: config.clone(),
            structs,
        }))
    };
    Plugin::new(
        "io.debezium.connector.mongodb.transforms.outbox.MongoEventRouter",
        ConfigDef::of(keys).with_policy(policy),
        create,
    )
}

struct MongoEventRouter {
    router: Box<dyn Transformation>,
    config: Config,
    structs: Structs,
}

impl Transformation for MongoEventRouter {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let after = record
            .value
            .get("after")
            .filter(|after| after.schema.is_some());
        let Some(json) = after.and_then(|after| after.value.as_str()) else {
            return self.router.apply(record);
        };

        let mut document = read_json::document(json)?;
        let [payload, timestamp] = [
            "collection.field.event.payload",
            "collection.field.event.timestamp",
        ]
        .map(|key| self.config.string(key));
        if let Some(millis) = document.int(timestamp) {
            document.set(timestamp, Bson::Date(millis));
        }

        if let Some(inner) = document.document(payload)
            && !self.config.boolean("collection.expand.json.payload")
        {
            let json = indent(&JsonStyle::compact(Dialect::Canonical).document(inner));
            document.set(payload, json.into());
        }

        record.value =
            self.structs
                .with_after(&record.value, document, Some("io.debezium.data.Json"))?;
        self.router.apply(record)
    }
}
