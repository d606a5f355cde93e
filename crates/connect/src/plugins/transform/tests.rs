use super::{FIELD_SYNTAX, REPLACE_NULL, all};
use crate::{
    catalogue::Plugin, config_def::Settings, connector::Transformation, plugins::predicate, record::Record,
};
use schema::data::{Data, Schema, Value};
use std::path::Path;

/// Returns a plug-in, and settings from `key=value` pairs with spaces between them.
fn plugin(class: &str, settings: &str) -> (Plugin<dyn Transformation>, Settings) {
    let plugin = all().into_iter().find(|plugin| plugin.class.ends_with(&format!(".{class}"))).unwrap();
    let pairs = settings.split(' ').map(|pair| pair.split_once('=').unwrap());
    (plugin, pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect())
}

/// Applies a transformation whose settings must all be obeyed.
fn apply(class: &str, settings: &str, value: Data) -> Result<Record, String> {
    let (plugin, settings) = plugin(class, settings);
    assert_eq!(plugin.definition.review(&settings), Ok(Vec::new()));
    let mut record = Record::new("t", value);
    record = plugin.create(&settings).unwrap().apply(record).map_err(|error| error.to_string())?.unwrap();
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
            apply("ReplaceField$Value", settings, value).unwrap().value.to_string(),
            expected,
            "{settings}"
        );
    }
}

#[test]
fn settings_that_would_let_a_field_through_are_refused() {
    for (class, settings, advice) in [
        ("ReplaceField$Value", "blacklist=card exclude=name", "put them all into `exclude`"),
        ("ReplaceField$Key", "whitelist=id include=card", "put them all into `include`"),
        ("ReplaceField$Value", "excludes=card", "the fields to remove are in `exclude`"),
        ("ReplaceField$Value", "include.fields=id", "the fields to keep are in `include`"),
        ("ReplaceField$Value", "denylist=card", "protects data"),
        ("MaskField$Value", "fields=payment.card field.syntax.version=V2", "`Flatten`"),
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
    let plain = || Data::schemaless(Value::map([("after", Value::map([("id", 7)])), ("a.b", 8.into())]));
    assert_eq!(key("after.id,`a.b`,before.id", plain()).unwrap(), "{after.id=7, `a.b`=8, before.id=null}");
    assert!(key("after.id.more", plain()).unwrap_err().contains("nested field access"));

    let row = Schema::structure().field("id", Schema::int32()).field("note", Schema::string().optional());
    let schema = Schema::structure().field("after", row.build().unwrap().optional()).build().unwrap();
    let change = |after| Data::new(schema.clone(), Value::Struct([after].into()));
    let present = || change(Value::Struct([7.into(), Value::Null].into()));
    assert_eq!(key("after.id", present()).unwrap(), "Struct{after.id=7}");
    assert_eq!(key("after.name", present()).unwrap_err(), "Field does not exist: after.name");
    assert_eq!(key("after.note", change(Value::Null)).unwrap(), "Struct{}");
    assert!(key("after.id", change(Value::Null)).unwrap_err().contains("null used for required"));
}

#[test]
fn every_obeyed_setting_is_read() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/plugins");
    for plugin in all() {
        let file = match plugin.class.rsplit('.').next().unwrap().split('$').next().unwrap() {
            "Filter" => continue,
            "Cast" => "cast",
            "DropHeaders" | "HeaderFrom" | "InsertHeader" => "headers",
            "ByLogicalTableRouter" => "debezium/table_router",
            "EventRouter" => "debezium/outbox",
            "ExtractNewRecordState" => "debezium/new_record_state",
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
        let (file, policy) = (folder.join(format!("transform/{file}.rs")), plugin.definition.policy());
        // These are declared and read through one constant or table.
        let source = std::fs::read_to_string(&file).unwrap();
        let is_read_indirectly = |key: &str| match key {
            REPLACE_NULL => source.contains("config.boolean(REPLACE_NULL)"),
            FIELD_SYNTAX => source.contains("path_syntax(config)"),
            _ => source.split_whitespace().collect::<String>().contains(&format!("(\"{key}\",Source::")),
        };
        testkit::check_settings_are_read(policy.obeyed().filter(|key| !is_read_indirectly(key)), &file);
    }
    let policies: Vec<_> = predicate::all().iter().map(|plugin| plugin.definition.policy()).collect();
    testkit::check_settings_are_read(policies.iter().flat_map(|it| it.obeyed()), folder.join("predicate.rs"));
}
