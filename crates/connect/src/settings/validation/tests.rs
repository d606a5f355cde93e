use super::*;
use crate::{
    catalogue::ConnectorPlugin,
    connector::{Converter, Predicate, SinkReply, SinkTask, SourceTask, Step, Transformation},
    record::{Record, SinkRecord, SourceRecord},
};
use client::ByteCount;

struct Nothing;

impl SourceTask for Nothing {
    fn poll(&mut self, _: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

impl SinkTask for Nothing {
    fn put<'a>(&'a mut self, _: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async { Ok(SinkReply::default()) })
    }
}

impl Transformation for Nothing {
    fn apply(&mut self, record: Record) -> Result<Option<Record>> {
        Ok(Some(record))
    }
}

impl Predicate for Nothing {
    fn test(&self, _: &Record) -> Result<bool> {
        Ok(true)
    }
}

impl Converter for Nothing {
    fn encode(&self, _: &str, _: &schema::data::Data) -> Result<Option<bytes::Bytes>> {
        Ok(None)
    }

    fn decode(&self, _: &str, _: Option<&bytes::Bytes>) -> Result<schema::data::Data> {
        Ok(schema::data::Data::null())
    }
}

fn catalogue() -> Catalogue {
    let key = |name: &str| ConfigDef::new().define(Key::new(name, Type::String));
    let flag = ConfigDef::new().define(Key::new("schemas.enable", Type::Boolean).default("true"));
    Catalogue {
        connectors: vec![
            ConnectorPlugin::source("org.example.FileSourceConnector", key("topic"), |_| {
                Ok(Nothing)
            }),
            ConnectorPlugin::sink("org.example.FileSinkConnector", key("file"), |_| {
                Ok(Nothing)
            }),
        ],
        converters: vec![Plugin::new("org.example.JsonConverter", flag, |_| {
            Ok(Box::new(Nothing) as Box<dyn Converter>)
        })],
        transformations: vec![Plugin::new("org.example.Hoist", key("field"), |_| {
            Ok(Box::new(Nothing) as Box<dyn Transformation>)
        })],
        predicates: vec![Plugin::new("org.example.Matches", key("pattern"), |_| {
            Ok(Box::new(Nothing) as Box<dyn Predicate>)
        })],
        ..Catalogue::default()
    }
}

/// Checks which errors a configuration has, as `key: part of the text`.
#[track_caller]
fn check(class: &str, pairs: &[(&str, &str)], expected: &[(&str, &str)]) {
    let all = [&[("name", "a"), ("connector.class", class)], pairs].concat();
    let settings: Settings = all
        .iter()
        .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
        .collect();
    let (infos, _) = validate(&catalogue(), &Defaults::default(), &settings).unwrap();
    let found: Vec<_> = infos
        .configs
        .iter()
        .flat_map(|info| {
            info.value
                .errors
                .iter()
                .map(|error| (info.value.name.as_str(), error.as_str()))
        })
        .collect();

    let is_expected = found.len() == expected.len()
        && expected.iter().all(|(key, part)| {
            found
                .iter()
                .any(|found| found.0 == *key && found.1.contains(part))
        });
    assert!(is_expected, "{found:?}");
    assert_eq!(infos.error_count, expected.len());
}

const TOPIC: (&str, &str) = ("topic", "t");

#[test]
fn a_right_configuration_has_no_errors() {
    let more = [
        TOPIC,
        ("some.vendor.setting", "kept"),
        ("topic.creation.default.partitions", "3"),
        ("topic.creation.default.replication.factor", "1"),
        ("topic.creation.default.cleanup.policy", "compact"),
        ("value.converter", "JsonConverter"),
        ("value.converter.schemas.enable", "false"),
        ("producer.override.linger.ms", "5"),
        ("transforms", "a"),
        ("transforms.a.type", "Hoist"),
        ("transforms.a.field", "f"),
        ("transforms.a.predicate", "p"),
        ("predicates", "p"),
        ("predicates.p.type", "org.example.Matches"),
        ("predicates.p.pattern", "x"),
    ];
    check("FileSource", &more, &[]);
}

#[test]
fn each_part_is_checked() {
    check("FileSource", &[], &[("topic", "Missing required")]);
    check(
        "FileSource",
        &[TOPIC, ("taks.max", "2")],
        &[("taks.max", "did you mean tasks.max?")],
    );

    let wrong = [TOPIC, ("value.converter", "JsonConvertor")];
    check(
        "FileSource",
        &wrong,
        &[("value.converter", "did you mean JsonConverter?")],
    );

    let wrong = [
        TOPIC,
        ("value.converter", "Json"),
        ("value.converter.schema.enable", "false"),
    ];
    check(
        "FileSource",
        &wrong,
        &[(
            "value.converter.schema.enable",
            "did you mean schemas.enable?",
        )],
    );

    let wrong = [TOPIC, ("producer.override.linger", "5")];
    check(
        "FileSource",
        &wrong,
        &[("producer.override.linger", "linger.ms")],
    );

    let wrong = [
        TOPIC,
        ("transforms", "a"),
        ("transforms.a.type", "Hoist"),
        ("transforms.a.negate", "true"),
    ];
    let errors = [
        ("transforms.a.negate", "no config 'transforms.a.predicate'"),
        ("transforms.a.field", "Missing"),
    ];
    check("FileSource", &wrong, &errors);

    let wrong = [TOPIC, ("transforms", "a"), ("transforms.a.type", "Hoits")];
    check("FileSource", &wrong, &[("transforms.a.type", "Hoits")]);
    check(
        "FileSource",
        &[TOPIC, ("exactly.once.support", "needed")],
        &[("exactly.once.support", "requested, required")],
    );
}

#[test]
fn settings_for_the_workers_converter_are_checked() {
    let key = "value.converter.shcemas.enable";
    let settings = |key: &str| {
        let pairs = [
            ("name", "a"),
            ("connector.class", "FileSource"),
            TOPIC,
            (key, "false"),
        ];
        pairs
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()))
            .collect::<Settings>()
    };

    let defaults = Defaults {
        value_converter: Some("org.example.JsonConverter".to_owned()),
        ..Defaults::default()
    };
    let (infos, _) = validate(&catalogue(), &defaults, &settings(key)).unwrap();
    let found = infos
        .configs
        .iter()
        .find(|info| info.value.name == key)
        .unwrap();
    assert!(
        found.value.errors[0].contains("did you mean schemas.enable?"),
        "{found:?}"
    );

    let right = settings("value.converter.schemas.enable");
    let (infos, notices) = validate(&catalogue(), &defaults, &right).unwrap();
    assert_eq!(infos.error_count, 0);
    assert!(
        notices.len() == 1 && notices[0].reason.ends_with("does not set value.converter"),
        "{notices:?}"
    );
}

#[test]
fn keys_of_a_transformation_are_compared_without_their_prefix() {
    let hoist = [
        TOPIC,
        ("transforms", "a_long_alias"),
        ("transforms.a_long_alias.type", "Hoist"),
    ];
    let with = |key| {
        [
            &hoist[..],
            &[("transforms.a_long_alias.field", "f"), (key, "x")],
        ]
        .concat()
    };

    let typo = "transforms.a_long_alias.predicat";
    check(
        "FileSource",
        &with(typo),
        &[(typo, "did you mean predicate?")],
    );
    check("FileSource", &with("transforms.a_long_alias.note"), &[]);
}

#[test]
fn settings_of_what_is_not_listed_are_errors() {
    let mask = [
        ("transforms.mask.type", "Hoist"),
        ("transforms.mask.field", "f"),
    ];
    let needed = [
        ("topic", "t"),
        ("transforms", "other.one"),
        ("transforms.other.one.type", "Hoist"),
    ];
    let rest = [
        ("transforms.other.one.field", "f"),
        ("predicates.p.type", "Matches"),
    ];
    check(
        "FileSource",
        &[&mask[..], &needed, &rest].concat(),
        &[
            ("transforms", "does not have mask"),
            ("predicates", "does not have p"),
        ],
    );
}

#[test]
fn a_sink_needs_topics() {
    let file = ("file", "f");
    let one = "Must configure one of topics or topics.regex";
    check(
        "FileSink",
        &[file],
        &[("topics", one), ("topics.regex", one)],
    );

    let letters = ("errors.deadletterqueue.topic.name", "t");
    check(
        "FileSink",
        &[file, ("topics", "t"), letters],
        &[(letters.0, "cannot also be")],
    );
    check(
        "FileSink",
        &[file, ("topics.regex", "t|u"), letters],
        &[(letters.0, "cannot also be")],
    );
    check(
        "FileSink",
        &[file, ("topics.regex", "t(")],
        &[("topics.regex", "t(")],
    );
}

#[test]
fn an_unknown_class_is_an_error_of_its_own() {
    let validate = |settings: &Settings| {
        validate(&catalogue(), &Defaults::default(), settings)
            .unwrap_err()
            .to_string()
    };
    let class = |class: &str| Settings::from([("connector.class".to_owned(), class.to_owned())]);
    assert!(validate(&class("FileSorce")).contains("did you mean FileSource?"));
    let text = validate(&[("password".to_owned(), "secret".to_owned())].into());
    assert_eq!(
        text,
        "Connector config {password} contains no connector type"
    );
}
