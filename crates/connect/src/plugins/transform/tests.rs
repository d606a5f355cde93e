use super::{FIELD_SYNTAX, REPLACE_NULL, all};
use crate::{
    catalogue::Plugin, config_def::Settings, connector::Transformation, plugins::predicate,
    record::Record,
};
use schema::data::{Data, Schema, Value};
use std::path::Path;

/// Returns a plug-in, and settings from `key=value` pairs with spaces between them.
fn plugin(class: &str, settings: &str) -> (Plugin<dyn Transformation>, Settings) {
    let plugin = all()
        .into_iter()
        .find(|plugin| plugin.class.ends_with(&format!(".{class}")))
        .unwrap();
    let pairs = settings
        .split(' ')
        .map(|pair| pair.split_once('=').unwrap());
    (
        plugin,
        pairs
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect(),
    )
}

/// Applies a transformation whose settings must all be obeyed.
fn apply(class: &str, settings: &str, value: Data) -> Result<Record, String> {
    let (plugin, settings) = plugin(class, settings);
    assert_eq!(plugin.definition.review(&settings), Ok(Vec::new()));
    let mut record = Record::new("t", value);
    record = plugin
        .create(&settings)
        .unwrap()
        .apply(record)
        .map_err(|error| error.to_string())?
        .unwrap();
    Ok(record)
}

#[test]
fn replace_field_obeys_its_old_names() {
    for (settings, expected) in [
        ("blacklist=card", "{id=7, name=Ada}"),
        ("blacklist=card,name exclude=", "{id=7}"),
        ("blacklist=card exclude=card", "{id=7, name=Ada}"),
        ("whitelist=id", "{id=7}"),
        ("whitelist=id,card exclude=card", "{id=7}"),
        ("whitelist= blacklist=", "{id=7, name=Ada, card=4111}"),
    ] {
        let value = Data::schemaless(Value::map([("id", "7"), ("name", "Ada"), ("card", "4111")]));
        assert_eq!(
            apply("ReplaceField$Value", settings, value)
                .unwrap()
                .value
                .to_string(),
            expected,
            "{settings}"
        );
    }
}

#[test]
fn settings_that_would_let_a_field_through_are_refused() {
    for (class, settings, advice) in [
        (
            "ReplaceField$Value",
            "blacklist=card exclude=name",
            "put them all into `exclude`",
        ),
        (
            "ReplaceField$Key",
            "whitelist=id include=card",
            "put them all into `include`",
        ),
        (
            "ReplaceField$Value",
            "excludes=card",
            "the fields to remove are in `exclude`",
        ),
        (
            "ReplaceField$Value",
            "include.fields=id",
            "the fields to keep are in `include`",
        ),
        ("ReplaceField$Value", "denylist=card", "protects data"),
        (
            "MaskField$Value",
            "fields=payment.card field.syntax.version=V2",
            "`Flatten`",
        ),
    ] {
        let (plugin, settings) = plugin(class, settings);
        let refusals = plugin.definition.review(&settings).unwrap_err().to_string();
        assert!(refusals.contains(advice), "{refusals}");
    }
}

#[test]
fn value_to_key_follows_paths() {
    let key = |fields: &str, value| {
        let settings = format!("fields={fields} field.syntax.version=V2");
        apply("ValueToKey", &settings, value).map(|record| record.key.to_string())
    };
    let plain = || {
        Data::schemaless(Value::map([
            ("after", Value::map([("id", 7)])),
            ("a.b", 8.into()),
        ]))
    };
    assert_eq!(
        key("after.id,`a.b`,before.id", plain()).unwrap(),
        "{after.id=7, `a.b`=8, before.id=null}"
    );
    assert!(
        key("after.id.more", plain())
            .unwrap_err()
            .contains("nested field access")
    );

    let row = Schema::structure()
        .field("id", Schema::int32())
        .field("note", Schema::string().optional());
    let schema = Schema::structure()
        .field("after", row.build().unwrap().optional())
        .build()
        .unwrap();
    let change = |after| Data::new(schema.clone(), Value::Struct([after].into()));
    let present = || change(Value::Struct([7.into(), Value::Null].into()));
    assert_eq!(key("after.id", present()).unwrap(), "Struct{after.id=7}");
    assert_eq!(
        key("after.name", present()).unwrap_err(),
        "Field does not exist: after.name"
    );
    assert_eq!(key("after.note", change(Value::Null)).unwrap(), "Struct{}");
    assert!(
        key("after.id", change(Value::Null))
            .unwrap_err()
            .contains("null used for required")
    );
}

#[test]
fn every_obeyed_setting_is_read() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/plugins");
    for plugin in all() {
        let file = match plugin
            .class
            .rsplit('.')
            .next()
            .unwrap()
            .split('$')
            .next()
            .unwrap()
        {
            "Filter" if plugin.class.contains('$') => "confluent/filter",
            "MessageTimestampRouter" => "confluent/router",
            "DmsTransform" | "Filter" | "ReadToInsertEvent" => continue,
            "CopyValue" | "KafkaMetadataTransform" => "iceberg/fields",
            "DebeziumTransform" => "iceberg/events",
            "JsonToMapTransform" => "iceberg/json_to_map",
            "Cast" => "cast",
            "DropHeaders" | "HeaderFrom" | "InsertHeader" => "headers",
            "ByLogicalTableRouter" | "ToLogicalTopicRouter" => "debezium/table_router",
            "EventRouter" => "debezium/outbox",
            "ExtractNewRecordState" | "UnwrapFromEnvelope" => "debezium/new_record_state",
            "ExtractChangedRecordState" => "debezium/changed_fields",
            "HeaderToValue" => "debezium/header_to_value",
            "TimezoneConverter" => "debezium/timezone",
            "ExtractField" => "extract",
            "Flatten" => "flatten",
            "HoistField" => "hoist",
            "InsertField" => "insert",
            "MaskField" => "mask",
            "RegexRouter" | "TimestampRouter" => "route",
            "ReplaceField" => "replace",
            "SetSchemaMetadata" => "metadata",
            "TimestampConverter" => "convert_timestamp",
            "ValueToKey" => "value_to_key",
            other => panic!("name the file of {other}"),
        };

        let file = folder.join(format!("transform/{file}.rs"));
        let policy = plugin.definition.policy();

        // These are declared and read through one constant or table.
        let source = std::fs::read_to_string(&file).unwrap();
        let is_read_indirectly = |key: &str| match key {
            REPLACE_NULL => source.contains("config.boolean(REPLACE_NULL)"),
            FIELD_SYNTAX => source.contains("path_syntax(config)"),
            _ => source
                .split_whitespace()
                .collect::<String>()
                .contains(&format!("(\"{key}\",Source::")),
        };
        testkit::check_settings_are_read(
            policy.obeyed().filter(|key| !is_read_indirectly(key)),
            &file,
        );
    }

    let policies: Vec<_> = predicate::all()
        .iter()
        .map(|plugin| plugin.definition.policy())
        .collect();
    testkit::check_settings_are_read(
        policies.iter().flat_map(|it| it.obeyed()),
        folder.join("predicate.rs"),
    );
}

/// Returns a change event with a header `h`, with or without a schema.
fn event(operation: &str, has_schema: bool) -> Record {
    let row = Schema::structure()
        .field("id", Schema::int32())
        .build()
        .unwrap()
        .optional();
    let schema = Schema::structure()
        .field("before", row.clone())
        .field("after", row)
        .field("source", Schema::string());
    let schema = schema
        .field("op", Schema::string())
        .build()
        .unwrap()
        .with_name("t.Envelope");
    let row = if has_schema {
        Value::Struct([7.into()].into())
    } else {
        Value::map([("id", 7)])
    };
    let [before, after] = if operation == "d" {
        [row, Value::Null]
    } else {
        [Value::Null, row]
    };
    let values = [before, after, "s".into(), operation.into()];
    let value = match has_schema {
        true => Data::new(schema, Value::Struct(values.into())),
        false => Data::schemaless(Value::map(
            ["before", "after", "source", "op"].into_iter().zip(values),
        )),
    };
    let header = crate::record::Header {
        key: "h".into(),
        value: Data::new(Schema::string(), "x"),
    };
    Record {
        headers: vec![header],
        ..Record::new("t", value)
    }
}

#[test]
fn change_events_are_reshaped() {
    let to_value = "headers=h,h,none fields=after.a,new.b,c operation=move";
    for (class, settings, record, expected) in [
        (
            "HeaderToValue",
            to_value,
            event("c", true),
            "Struct{after=Struct{id=7,a=x},source=s,op=c,new=Struct{b=x}} 0",
        ),
        (
            "HeaderToValue",
            to_value,
            event("d", true),
            "Struct{before=Struct{id=7},source=s,op=d,new=Struct{b=x}} 0",
        ),
        (
            "HeaderToValue",
            "headers=h fields=after.id operation=copy",
            event("c", false),
            "{before=null, after={id=x}, source=s, op=c} 1",
        ),
        (
            "ReadToInsertEvent",
            "type=",
            event("r", true),
            "Struct{after=Struct{id=7},source=s,op=c} 1",
        ),
        (
            "UnwrapFromEnvelope",
            "drop.tombstones=false",
            event("c", true),
            "Struct{id=7} 1",
        ),
        (
            "UnwrapFromEnvelope",
            "drop.tombstones=false",
            event("d", true),
            "dropped",
        ),
        (
            "UnwrapFromEnvelope",
            "drop.deletes=false",
            event("d", false),
            "null 1",
        ),
    ] {
        let (plugin, settings) = plugin(class, settings);
        let changed = plugin.create(&settings).unwrap().apply(record).unwrap();
        for Data { schema, value } in changed.iter().map(|record| &record.value) {
            schema
                .iter()
                .for_each(|schema| schema.validate(value).unwrap());
        }
        let shown = changed.map_or("dropped".to_owned(), |it| {
            format!("{} {}", it.value, it.headers.len())
        });
        assert_eq!(shown, expected, "{class} {settings:?}");
    }
}
