//! The settings of Confluent's converters that are not obeyed, and what happens instead.
//!
//! Sources: `AvroDataConfig`, `ProtobufDataConfig`, `JsonSchemaDataConfig`,
//! `AbstractKafkaSchemaSerDeConfig`, and the configurations of the three serializers and
//! deserializers.

use crate::config_def::{Notice, Policy, Settings, Verdict};
use schema::registry;

const TRUE: &[&str] = &["true"];
const FALSE: &[&str] = &["false"];

const NO_JAVA_CLASSES: &str = "records are not mapped to Java classes";
const SINGLETON_UNIONS: &str = "a union with one member is always read as that member; remove it";

pub(super) fn common() -> Policy {
    registry::Config::policy()
        .without_effect(
            ["schemas.cache.config", "latest.cache.size"],
            "the caches have a fixed size",
        )
        .without_effect(["schema.reflection"], NO_JAVA_CLASSES)
        .without_effect(
            ["id.compatibility.strict", "latest.compatibility.strict"],
            "each record is converted to the registered schema, and fails if it does not fit",
        )
        .without_effect(
            ["schema.format"],
            "schemas are sent to the registry as they are generated",
        )
        .without_effect(
            [
                "execution.environment",
                "rule.metrics.enable",
                "validation.rules.*",
            ],
            "the rules of a schema are not executed",
        )
        .refuse_unless(
            "validation.rules.execution",
            &["DISABLED"],
            "validation rules are not executed; remove it",
        )
        .refuse_unless(
            "latest.cache.ttl.sec",
            &["-1"],
            "the latest version is cached until the task restarts; remove it",
        )
        .refuse(
            ["use.schema.guid", "use.latest.with.metadata"],
            "set `use.schema.id` or `use.latest.version` instead",
        )
        .refuse_unless(
            "propagate.schema.tags",
            FALSE,
            "tags are not copied from earlier versions; remove it",
        )
        .refuse_unless(
            "context.name.strategy",
            &["io.confluent.kafka.serializers.context.NullContextNameStrategy"],
            "Java classes cannot be loaded; put the context into `schema.registry.url`, as in \
             `/contexts/NAME`",
        )
        .refuse_unless(
            "generalized.sum.type.support",
            FALSE,
            "enums and unions keep the representation of their format; remove it",
        )
}

pub(super) fn avro() -> Policy {
    Policy::new()
        .without_effect(
            [
                "specific.avro.reader",
                "specific.avro.key.type",
                "specific.avro.value.type",
                "avro.reflection.allow.null",
                "avro.use.logical.type.converters",
            ],
            NO_JAVA_CLASSES,
        )
        .refuse_unless(
            "avro.remove.java.properties",
            FALSE,
            "the properties of a schema are kept; remove it",
        )
        .refuse_unless(
            "avro.fail.on.trailing.data",
            FALSE,
            "bytes after a value are ignored; remove it",
        )
        .refuse_unless(
            "discard.type.doc.default",
            FALSE,
            "the docs and defaults of types are kept; remove it",
        )
        .refuse_unless("flatten.singleton.unions", TRUE, SINGLETON_UNIONS)
}

pub(super) fn json_schema() -> Policy {
    Policy::new()
        .without_effect(
            [
                "json.key.type",
                "json.value.type",
                "type.property",
                "json.type.allowed.packages",
                "json.fail.unknown.properties",
                "json.write.dates.iso8601",
                "json.schema.spec.version",
                "json.schema.scan.packages",
                "json.oneof.for.nullables",
                "json.default.property.inclusion",
            ],
            NO_JAVA_CLASSES,
        )
        .without_effect(
            ["json.envelope.detection"],
            "the schema is always that of the Connect record",
        )
        .without_effect(
            ["json.validate.before.domain.rules"],
            "the rules of a schema are not executed",
        )
        .without_effect(
            ["ignore.modern.dialects"],
            "a schema is always read by the draft that it names",
        )
        .without_effect(["scrub.invalid.names"], "JSON allows every name")
        .refuse_unless(
            "json.indent.output",
            FALSE,
            "JSON is written without white space; remove it",
        )
        .refuse_unless(
            "preserve.additional.properties",
            FALSE,
            "properties that the schema does not name are dropped; add them to the schema",
        )
        .refuse_unless("flatten.singleton.unions", TRUE, SINGLETON_UNIONS)
}

pub(super) fn protobuf() -> Policy {
    Policy::new()
        .without_effect(
            [
                "specific.protobuf.key.type",
                "specific.protobuf.value.type",
                "derive.type",
            ],
            NO_JAVA_CLASSES,
        )
        .without_effect(
            ["reference.lookup.only", "reference.subject.name.strategy"],
            "generated schemas import only well-known types, which are not registered",
        )
        .refuse_unless(
            "skip.known.types",
            TRUE,
            "well-known types are never registered; remove it",
        )
        .refuse_unless(
            "optional.for.proto2",
            TRUE,
            "an absent optional field of proto2 is read as null; remove it",
        )
        .refuse_unless(
            "generate.struct.for.nulls",
            FALSE,
            "an absent message is read as null; remove it",
        )
}

/// Names the settings that others override.
pub(super) fn review(settings: &Settings) -> Vec<Verdict> {
    let has_id = settings
        .get("use.schema.id")
        .is_some_and(|id| id.trim().parse::<i32>().is_ok_and(|id| id >= 0));
    let mut notices = Vec::new();
    if !is(settings, "auto.register.schemas", "false") {
        let reason =
            "it chooses the schema for writing, and only with `auto.register.schemas=false`";
        notices.extend(has_id.then(|| Notice::new("use.schema.id", reason)));
    }

    // If the client's settings are invalid, creating the converter reports that.
    let client = registry::Config::read(
        settings
            .iter()
            .map(|(key, value)| (key.as_str(), value.as_str())),
    );
    if let Ok(Some(client)) = client {
        notices.extend_from_slice(client.notices());
    }
    notices.into_iter().map(Verdict::NoEffect).collect()
}

/// Protobuf has two ways to express null, and a field can use only one.
pub(super) fn review_nullables(settings: &Settings) -> Vec<Verdict> {
    let has_both = is(settings, "wrapper.for.nullables", "true")
        && is(settings, "optional.for.nullables", "true");
    let notice = Notice::new(
        "optional.for.nullables",
        "`wrapper.for.nullables` overrides it",
    );
    has_both
        .then_some(Verdict::NoEffect(notice))
        .into_iter()
        .collect()
}

fn is(settings: &Settings, key: &str, value: &str) -> bool {
    settings
        .get(key)
        .is_some_and(|given| given.trim().eq_ignore_ascii_case(value))
}
