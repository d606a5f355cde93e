//! The page about transformations has every setting, as the code declares it.
//!
//! `MAINSTEM_WRITE_DOCS=1 cargo test -p mainstem-connect --test integration transforms_page` writes
//! it again.

use mainstem_connect::{
    config_def::{ConfigDef, Default},
    predicate, transform,
};
use std::{collections::BTreeMap, fmt::Write, fs, path::Path};

const INTRODUCTION: &str = r#"# Single message transforms

A single message transform (SMT), or transformation, makes a small change to each record between a connector and a topic. Name it in the connector's settings. This adds a field
and masks another:

```json
{
  "transforms": "source,mask",
  "transforms.source.type": "org.apache.kafka.connect.transforms.InsertField$Value",
  "transforms.source.static.field": "source",
  "transforms.source.static.value": "shop",
  "transforms.mask.type": "org.apache.kafka.connect.transforms.MaskField$Value",
  "transforms.mask.fields": "email,phone",
  "transforms.mask.replacement": "***"
}
```

| before | after |
|---|---|
| `{"id": 7, "email": "ada@example.com", "phone": null}` | `{"id": 7, "email": "***", "phone": null, "source": "shop"}` |

They run in the order of `transforms`. The names `source` and `mask` are your choice. A class that ends in `$Value` changes the value of a record, and
the same class with `$Key` changes its key. Without the package, `InsertField$Value` is enough.

## Predicates: only for some records

A predicate decides to which records a transformation applies. This drops tombstones, which are records without a value:

```json
{
  "transforms": "drop",
  "transforms.drop.type": "Filter",
  "transforms.drop.predicate": "deleted",
  "predicates": "deleted",
  "predicates.deleted.type": "RecordIsTombstone"
}
```

With `"transforms.drop.negate": "true"` it drops all others.

## Records with and without a schema

With a schema, a new field gets a type and the schema changes with the record. Without one, as in plain JSON, records are maps. A field that should be
masked and is not there is added as null in a map, and ignored in a struct, as in Kafka Connect. The worker logs a warning when the first record does
not have a field that a transformation names.

## Settings that are not listed

A setting that a transformation does not have is named in the log and has no effect. It is refused if ignoring it could let a field through:

| setting | why it is refused |
|---|---|
| `field.syntax.version=V2`, except for `ExtractField` and `ValueToKey` | The others have no paths to nested fields. Put `Flatten` before them. |
| `excludes`, `include.fields` and similar names in `ReplaceField` | They are misspellings of `exclude` and `include`. |
| `blacklist` beside a different `exclude`, or `whitelist` beside a different `include` | Each pair is one setting under its old and its new name. |
| an unknown name with a word such as `denylist` or `encrypt` | The name says that it protects data. |

## Regular expressions

Patterns have Java's syntax, with look-around and back references. Unlike in Java, `\Q...\E` is an error, and a match that needs more than 100,000
backtracking steps fails.

## All transformations
"#;

/// What each does, in the order of the page.
const TRANSFORMATIONS: &[(&str, &str)] = &[
    (
        "InsertField",
        "Adds fields: a fixed string, or the record's topic, partition, offset or timestamp.",
    ),
    (
        "MaskField",
        "Replaces the values of fields by a neutral value. Nulls stay null.",
    ),
    ("ReplaceField", "Removes and renames fields."),
    (
        "Cast",
        "Gives fields, or the whole key or value, another type. A number that does not fit loses \
         its highest bits.",
    ),
    (
        "ExtractField",
        "Puts one field in place of the whole key or value.",
    ),
    (
        "HoistField",
        "Wraps the whole key or value into a struct or map with one field.",
    ),
    (
        "Flatten",
        "Brings nested fields to the top: `address.city`.",
    ),
    (
        "TimestampConverter",
        "Turns points in time into strings, numbers, dates or times, and back.",
    ),
    ("ValueToKey", "Makes the key out of fields of the value."),
    ("HeaderFrom", "Moves or copies fields into headers."),
    ("InsertHeader", "Adds a header with a fixed value."),
    ("DropHeaders", "Removes headers."),
    ("RegexRouter", "Renames the topic by a regular expression."),
    (
        "TimestampRouter",
        "Puts the record's timestamp into the name of the topic.",
    ),
    (
        "SetSchemaMetadata",
        "Changes the name or version of the schema.",
    ),
    ("Filter", "Drops every record. Use it with a predicate."),
    (
        "Filter by content",
        "`io.confluent.connect.transforms.Filter$Value` and `$Key` keep or drop the records in which a JSONPath finds something. \
         A path has `.name`, `['name']`, `[0]`, `*`, one `..`, and conditions in `[?( )]`. Those have `&&`, `||`, `!`, `==`, `!=`, `===`, `!==`, `<`, `<=`, `>`, `>=`, \
         `=~ /regex/i`, `in`, `nin`, `subsetof`, `all`, `anyof`, `noneof`, `contains`, `size`, `empty` and `.length()`. `@.name` alone asks whether a field exists. \
         Dates count as days since 1970, and times as milliseconds.\n\n\
         Results are compared with Jayway's JsonPath, not with Confluent's jar. As there, a missing field inside a condition is unequal to everything, and `missing.or.null.behavior` does not apply to it.",
    ),
    (
        "MessageTimestampRouter",
        "`io.confluent.connect.transforms.MessageTimestampRouter` puts a time from the value \
         into the name of the topic. It also reads structs, dates and timestamps.",
    ),
    (
        "ExtractNewRecordState",
        "`io.debezium.transforms.ExtractNewRecordState` replaces a [change \
         event](../connect/change-data-capture.md) by its row. It drops truncate events.",
    ),
    (
        "EventRouter",
        "`io.debezium.transforms.outbox.EventRouter` makes a record of each new row in an outbox \
         table. It drops deletes.",
    ),
    (
        "ByLogicalTableRouter",
        "`io.debezium.transforms.ByLogicalTableRouter` sends the change events of several tables \
         to one topic.",
    ),
    (
        "ToLogicalTopicRouter",
        "`io.debezium.transforms.ToLogicalTopicRouter` is its successor, whose field in the key \
         has another name.",
    ),
    (
        "ExtractChangedRecordState",
        "`io.debezium.transforms.ExtractChangedRecordState` names in headers the fields that an \
         update has changed. The event must have `before`.",
    ),
    (
        "HeaderToValue",
        "`io.debezium.transforms.HeaderToValue` moves or copies headers into fields.",
    ),
    (
        "TimezoneConverter",
        "`io.debezium.transforms.TimezoneConverter` gives the times in a change event another \
         zone.",
    ),
    (
        "ReadToInsertEvent",
        "`io.debezium.connector.mysql.transforms.ReadToInsertEvent` gives the rows of a snapshot \
         the operation `c`.",
    ),
    (
        "UnwrapFromEnvelope",
        "`io.debezium.transforms.UnwrapFromEnvelope` is the first version of \
         `ExtractNewRecordState`.",
    ),
    (
        "DebeziumTransform",
        "`org.apache.iceberg.connect.transforms.DebeziumTransform` replaces a change event by \
         its row, for the [Iceberg sink](../connect/iceberg.md). It adds `_cdc` with `op` (`I`, \
         `U`, `D`, or `T` for a truncate), `ts`, `offset`, `source`, `target` and `key`.",
    ),
    (
        "DmsTransform",
        "`org.apache.iceberg.connect.transforms.DmsTransform` does that for AWS's Database \
         Migration Service, with `op`, `ts` and `source`. It drops control records, but a \
         truncated or dropped table is an error.",
    ),
    (
        "CopyValue",
        "`org.apache.iceberg.connect.transforms.CopyValue` adds a copy of a field of the value, \
         under another name.",
    ),
    (
        "KafkaMetadataTransform",
        "`org.apache.iceberg.connect.transforms.KafkaMetadataTransform` adds the record's topic, \
         partition, offset and timestamp.",
    ),
    (
        "JsonToMapTransform",
        "`org.apache.iceberg.connect.transforms.JsonToMapTransform` parses a string with a JSON \
         object. Nested objects become maps of strings, and fractions doubles.",
    ),
];

const PREDICATES: &[(&str, &str)] = &[
    (
        "TopicNameMatches",
        "Is true for records whose topic matches a regular expression.",
    ),
    (
        "HasHeaderKey",
        "Is true for records with at least one header of this name.",
    ),
    ("RecordIsTombstone", "Is true for records without a value."),
];

fn section(page: &mut String, (name, what): (&str, &str), definition: &ConfigDef) {
    write!(page, "\n### {name}\n\n{what}\n").unwrap();
    if definition.keys().is_empty() {
        return;
    }

    page.push_str("\n| setting | default | what it does |\n|---|---|---|\n");
    for key in definition.keys() {
        let default = match &key.default {
            Default::Required => "must be given".to_owned(),
            Default::Null => String::new(),
            Default::Text(text) if text.is_empty() => "empty".to_owned(),
            Default::Text(text) => format!("`{text}`"),
        };
        writeln!(
            page,
            "| `{}` | {default} | {} |",
            key.name,
            key.documentation.replace('|', "\\|")
        )
        .unwrap();
    }
}

#[test]
fn the_page_is_fresh() {
    let transformations: BTreeMap<String, ConfigDef> = transform::all()
        .into_iter()
        .map(|plugin| {
            let name = plugin.class.rsplit('.').next().unwrap();
            let name = if name.starts_with("Filter$") {
                "Filter by content"
            } else {
                name
            };
            (
                name.split('$').next().unwrap().to_owned(),
                plugin.definition,
            )
        })
        .collect();
    assert_eq!(
        transformations.len(),
        TRANSFORMATIONS.len(),
        "{:?}",
        transformations.keys()
    );
    let mut page = INTRODUCTION.to_owned();
    for described in TRANSFORMATIONS {
        section(&mut page, *described, &transformations[described.0]);
    }
    page.push_str("\n## All predicates\n");
    let predicates = predicate::all();
    assert_eq!(predicates.len(), PREDICATES.len());
    for described in PREDICATES {
        let plugin = predicates
            .iter()
            .find(|plugin| plugin.class.ends_with(described.0))
            .unwrap();
        section(&mut page, *described, &plugin.definition);
    }

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/transforms.md");
    if std::env::var_os("MAINSTEM_WRITE_DOCS").is_some() {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, &page).unwrap();
    }
    let committed = fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == page,
        "docs/reference/transforms.md is stale: run this test with MAINSTEM_WRITE_DOCS=1"
    );
}
