//! RegexRouter and TimestampRouter: send records to another topic.

use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, Value as Setting},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use java::{
    SimpleDateFormat,
    regex::{AnchoredPattern, Pattern},
};

pub(super) fn regex_definition() -> ConfigDef {
    let key = |name| Key::new(name, Type::String).importance(Importance::High);
    ConfigDef::new()
        .define(
            key("regex")
                .doc("Regular expression that the whole name of the topic must match.")
                .check(is_pattern),
        )
        .define(
            key("replacement").doc("The new name. `$1` stands for what the first group matched."),
        )
}

/// Validates a setting that is a regular expression.
pub(crate) fn is_pattern(value: &Setting) -> Result<(), String> {
    match value {
        Setting::String(text) => match AnchoredPattern::new(text) {
            Ok(_) => Ok(()),
            Err(error) => Err(format!("Invalid regex: {error}")),
        },
        _ => Ok(()),
    }
}

pub(super) struct ByRegex {
    whole: AnchoredPattern,
    first: Pattern,
    replacement: String,
}

impl ByRegex {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let regex = config.string("regex");
        let replacement = config.string("replacement");
        let invalid = |error| Error::new(format!("Invalid regex: {error}"));
        let whole = AnchoredPattern::new(regex).map_err(invalid)?;
        let first = Pattern::new(regex).map_err(invalid)?;
        first.check_replacement(replacement).map_err(|error| {
            Error::new(format!(
                "Invalid value {replacement} for configuration replacement: {error}"
            ))
        })?;
        Ok(Self {
            whole,
            first,
            replacement: replacement.to_owned(),
        })
    }
}

impl Transformation for ByRegex {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let failed = |error| {
            Error::new(format!(
                "cannot match the pattern `{}`: {error}",
                self.whole.as_str()
            ))
        };
        if self.whole.matches(&record.topic).map_err(failed)? {
            // As in Java, the whole name must match, but the first match inside it is what is
            // replaced.
            record.topic = self
                .first
                .replace_first(&record.topic, &self.replacement)
                .map_err(failed)?
                .into();
        }
        Ok(Some(record))
    }
}

pub(super) fn timestamp_definition() -> ConfigDef {
    let key = |name| Key::new(name, Type::String).importance(Importance::High);
    ConfigDef::new()
        .define(key("topic.format").default("${topic}-${timestamp}").doc(
            "The new name. `${topic}` stands for the old one, and `${timestamp}` for the \
             record's timestamp.",
        ))
        .define(key("timestamp.format").default("yyyyMMdd").doc(
            "How the timestamp is written, as a pattern of Java's `SimpleDateFormat`. The time \
             zone is UTC.",
        ))
}

pub(super) struct ByTimestamp {
    topic: String,
    timestamp: SimpleDateFormat,
}

impl ByTimestamp {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let pattern = config.string("timestamp.format");
        let timestamp = SimpleDateFormat::new(pattern).map_err(|error| {
            Error::new(format!(
                "`{pattern}` is not a pattern of SimpleDateFormat: {error}"
            ))
        })?;
        Ok(Self {
            topic: config.string("topic.format").to_owned(),
            timestamp,
        })
    }
}

impl Transformation for ByTimestamp {
    fn looks_at(&self) -> Parts {
        Parts::NONE
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let timestamp = record.timestamp.ok_or_else(|| {
            Error::new(format!(
                "Timestamp missing on record of topic {}",
                record.topic
            ))
        })?;
        let named = self.topic.replace("${topic}", &record.topic);
        record.topic = named
            .replace("${timestamp}", &self.timestamp.format(timestamp))
            .into();
        Ok(Some(record))
    }
}
