//! Kafka's predicates: to which records a transformation applies.

use crate::{
    Result,
    config_def::{Config, ConfigDef, Key, Policy, Type},
    connector::Predicate,
    payload::Parts,
    record::Record,
    transform::is_pattern,
};
use client::TopicPattern;
use connect_api::plugin::Plugin;
use schema::data::Text;

/// Returns all predicates, for a worker's catalogue.
pub fn all() -> Vec<Plugin<dyn Predicate>> {
    vec![
        plugin(
            "HasHeaderKey",
            ConfigDef::new().define(
                Key::new("name", Type::String)
                    .non_empty()
                    .doc("Name of the header."),
            ),
            |config| Ok(HasHeader(config.string("name").into())),
        ),
        plugin("RecordIsTombstone", ConfigDef::new(), |_| Ok(IsTombstone)),
        plugin(
            "TopicNameMatches",
            ConfigDef::new().define(
                Key::new("pattern", Type::String)
                    .non_empty()
                    .check(is_pattern)
                    .doc("Regular expression that the whole name of the topic must match."),
            ),
            |config| Ok(TopicMatches(TopicPattern::new(config.string("pattern"))?)),
        ),
    ]
}

fn plugin<T: Predicate + 'static>(
    name: &str,
    definition: ConfigDef,
    create: fn(&Config) -> Result<T>,
) -> Plugin<dyn Predicate> {
    let class = format!("org.apache.kafka.connect.transforms.predicates.{name}");
    Plugin::new(
        class,
        definition.with_policy(Policy::new()),
        move |config| {
            let predicate: Box<dyn Predicate> = Box::new(create(config)?);
            Ok(predicate)
        },
    )
}

struct HasHeader(Text);

impl Predicate for HasHeader {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn test(&self, record: &Record) -> Result<bool> {
        Ok(record.headers.iter().any(|header| header.key == self.0))
    }
}

struct IsTombstone;

impl Predicate for IsTombstone {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn test(&self, record: &Record) -> Result<bool> {
        Ok(record.value.value.is_null())
    }
}

struct TopicMatches(TopicPattern);

impl Predicate for TopicMatches {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn test(&self, record: &Record) -> Result<bool> {
        Ok(self.0.is_match(&record.topic)?)
    }
}
