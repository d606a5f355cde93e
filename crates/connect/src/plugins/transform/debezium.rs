//! Debezium's transformations for change events. The tests of change data capture compare them with Debezium's own classes.

mod json_payload;
mod new_record_state;
mod outbox;
mod table_router;

use super::boxed;
use crate::{
    Error, Result,
    catalogue::Plugin,
    config_def::{Key, Type, Value as Setting},
    connector::Transformation,
};
use java::regex::{AnchoredPattern, Pattern};
use schema::data::{Data, Value};

pub(super) fn all() -> [Plugin<dyn Transformation>; 3] {
    let class = |name| format!("io.debezium.transforms.{name}");
    [
        Plugin::new(class("ExtractNewRecordState"), new_record_state::definition(), |config| {
            boxed(new_record_state::NewRecordState::new(config)?)
        }),
        Plugin::new(class("outbox.EventRouter"), outbox::definition(), |config| {
            boxed(outbox::EventRouter::new(config)?)
        }),
        Plugin::new(class("ByLogicalTableRouter"), table_router::definition(), |config| {
            boxed(table_router::TableRouter::new(config)?)
        }),
    ]
}

fn text(name: &str, default: &str, doc: &str) -> Key {
    Key::new(name, Type::String).default(default).doc(doc)
}

fn flag(name: &str, default: bool, doc: &str) -> Key {
    Key::new(name, Type::Boolean).default(default.to_string()).doc(doc)
}

/// A setting that is one of some words, whatever their case. The first is the default.
fn choice(name: &str, words: &'static [&'static str], doc: &str) -> Key {
    text(name, words[0], doc).check(move |value| match value {
        Setting::String(text) if !words.iter().any(|word| word.eq_ignore_ascii_case(text)) => {
            Err(format!("String must be one of: {}", words.join(", ")))
        }
        _ => Ok(()),
    })
}

/// Whether a value is a change event, with or without a schema.
fn is_envelope(data: &Data) -> bool {
    let has = |name| data.get(name).is_some();
    match data.schema.as_ref().and_then(|schema| schema.name()) {
        Some(name) => name.ends_with(".Envelope") && has("op"),
        None => has("op") && has("source") && (has("after") || has("before")),
    }
}

/// Takes a field out of a struct or map.
fn take_field(data: &mut Data, name: &str) -> Data {
    let field = data.schema.as_ref().and_then(|schema| schema.field(name));
    let value = match &mut data.value {
        Value::Struct(values) => field.and_then(|field| values.get_mut(field.index)),
        Value::Map(entries) => {
            entries.iter_mut().find(|(key, _)| super::is(key, name)).map(|(_, value)| value)
        }
        _ => None,
    };
    Data {
        schema: field.map(|field| field.schema.clone()),
        value: value.map(std::mem::take).unwrap_or_default(),
    }
}

/// A pattern for whole names, and what replaces them.
struct Renaming {
    whole: AnchoredPattern,
    first: Pattern,
    replacement: String,
}

impl Renaming {
    fn new(regex: &str, replacement: &str) -> Result<Self> {
        let invalid = |error| Error::new(format!("`{regex}` cannot be replaced by `{replacement}`: {error}"));
        let (whole, first) =
            (AnchoredPattern::new(regex).map_err(invalid)?, Pattern::new(regex).map_err(invalid)?);
        first.check_replacement(replacement).map_err(invalid)?;
        Ok(Self { whole, first, replacement: replacement.to_owned() })
    }

    /// Returns `None` if the name does not match.
    fn apply(&self, name: &str) -> Result<Option<String>> {
        let failed =
            |error| Error::new(format!("cannot match the pattern `{}`: {error}", self.whole.as_str()));
        let matches = self.whole.matches(name).map_err(failed)?;
        matches.then(|| self.first.replace_first(name, &self.replacement).map_err(failed)).transpose()
    }
}
