//! The settings of the sink.

use crate::settings::{self, NO_CLASSES};
use connect_api::config_def::{
    ConfigDef, Key, Policy,
    keys::{choice, flag, int, list, long, optional, required, text},
};

const PROJECTIONS: &[&str] = &[
    "",
    "none",
    "allowlist",
    "blocklist",
    "whitelist",
    "blacklist",
];

pub(crate) fn definition() -> ConfigDef {
    let policy = Policy::new()
        .obey(["topic.override.*"])
        .without_effect(
            ["max.num.retries", "retries.defer.timeout"],
            "the worker retries an outage",
        )
        .refuse_unless(
            "field.renamer.regex",
            &["[]"],
            "its name is `field.renamer.regexp`",
        )
        .refuse_unless(
            "csfle.enabled",
            &["false"],
            "the connector does not encrypt fields",
        )
        .refuse_unless(
            "timeseries.timefield.auto.convert.locale.language.tag",
            &["en", "en-US"],
            "dates are read in English",
        )
        .refuse(["field.value.transformer"], NO_CLASSES);

    let restore = flag(
        "mainstem.fail.on.restore",
        true,
        "Whether a dropped collection or a restored server is a loss. Otherwise it is a warning.",
    );
    settings::connection("mongodb://localhost:27017")
        .define_group("Losses", vec![restore])
        .define_group("Writes", topic_keys())
        .with_policy(policy)
}

/// The settings that `topic.override.TOPIC.` can replace.
pub(super) fn topic_keys() -> Vec<Key> {
    let class = |key: &str, name: &str, doc: &str| {
        text(key, &format!("com.mongodb.kafka.connect.sink.{name}"), doc)
    };
    vec![
        required("database", "The database to write to."),
        optional(
            "collection",
            "The collection. By default it has the name of the topic.",
        ),
        class(
            "namespace.mapper",
            "namespace.mapping.DefaultNamespaceMapper",
            "`FieldPathNamespaceMapper` takes both from the record.",
        ),
        optional(
            "namespace.mapper.key.database.field",
            "The field of the key that names the database.",
        ),
        optional(
            "namespace.mapper.key.collection.field",
            "The field of the key that names the collection.",
        ),
        optional(
            "namespace.mapper.value.database.field",
            "The field of the value that names the database.",
        ),
        optional(
            "namespace.mapper.value.collection.field",
            "The field of the value that names the collection.",
        ),
        flag(
            "namespace.mapper.error.if.invalid",
            false,
            "Whether a record without such a field is bad.",
        ),
        class(
            "document.id.strategy",
            "processor.id.strategy.BsonOidStrategy",
            "Where the `_id` of a document comes from.",
        ),
        flag(
            "document.id.strategy.overwrite.existing",
            false,
            "Whether that replaces an `_id` in the value.",
        ),
        choice(
            "document.id.strategy.uuid.format",
            &["string", "binary"],
            "The type of the ids of `UuidStrategy`.",
        ),
        choice(
            "document.id.strategy.partial.key.projection.type",
            PROJECTIONS,
            "Whether `PartialKeyStrategy` keeps or removes the listed fields.",
        ),
        list(
            "document.id.strategy.partial.key.projection.list",
            "",
            "Those fields.",
        ),
        choice(
            "document.id.strategy.partial.value.projection.type",
            PROJECTIONS,
            "The same for `PartialValueStrategy`.",
        ),
        list(
            "document.id.strategy.partial.value.projection.list",
            "",
            "Those fields.",
        ),
        list(
            "post.processor.chain",
            "com.mongodb.kafka.connect.sink.processor.DocumentIdAdder",
            "The steps that change a document.",
        ),
        choice(
            "key.projection.type",
            PROJECTIONS,
            "The default of the type for `PartialKeyStrategy`.",
        ),
        list(
            "key.projection.list",
            "",
            "The paths for a projector of keys. They can have `*` and `**`.",
        ),
        choice(
            "value.projection.type",
            PROJECTIONS,
            "The default of the type for `PartialValueStrategy`.",
        ),
        list(
            "value.projection.list",
            "",
            "The paths for a projector of values.",
        ),
        text(
            "field.renamer.mapping",
            "[]",
            "For `RenameByMapping`: objects with `oldName`, such as `value.a.b`, and `newName`.",
        ),
        text(
            "field.renamer.regexp",
            "[]",
            "For `RenameByRegExp`: objects with `regexp` for the path, `pattern` and `replace`.",
        ),
        class(
            "writemodel.strategy",
            "writemodel.strategy.DefaultWriteModelStrategy",
            "The write for a record.",
        ),
        flag(
            "delete.on.null.values",
            false,
            "Whether a tombstone deletes. Otherwise it is a bad record.",
        ),
        class(
            "delete.writemodel.strategy",
            "writemodel.strategy.DeleteOneDefaultStrategy",
            "The write for a tombstone.",
        ),
        optional(
            "change.data.capture.handler",
            "The class that applies change events, in place of strategies and post processors.",
        ),
        flag(
            "change.data.capture.handler.remove.null.values",
            false,
            "Whether it leaves out null fields.",
        ),
        int(
            "max.batch.size",
            0,
            "The most writes in one request. 0 for no limit.",
        )
        .at_least(0),
        flag(
            "bulk.write.ordered",
            true,
            "Whether the server keeps the order of the writes in a request.",
        ),
        int(
            "rate.limiting.every.n",
            0,
            "After so many requests, the task pauses.",
        )
        .at_least(0),
        int("rate.limiting.timeout", 0, "That pause, in milliseconds.").at_least(0),
        choice(
            "mongo.errors.tolerance",
            &["", "none", "all", "data"],
            "Replaces `errors.tolerance` for records that cannot be written. An outage never \
             skips one.",
        ),
        optional(
            "timeseries.timefield",
            "The field with the time. With it, collections are created as time series.",
        ),
        optional("timeseries.metafield", "The field that names a series."),
        choice(
            "timeseries.granularity",
            &["", "seconds", "minutes", "hours"],
            "The usual time between two measurements.",
        ),
        long(
            "timeseries.expire.after.seconds",
            0,
            "The age at which measurements are deleted. 0 for never.",
        )
        .at_least(0),
        flag(
            "timeseries.timefield.auto.convert",
            false,
            "Whether milliseconds and texts in the time field become dates.",
        ),
        optional(
            "timeseries.timefield.auto.convert.date.format",
            "Java's pattern for such texts. By default ISO 8601.",
        ),
    ]
}
