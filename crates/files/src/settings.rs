//! Short forms for declaring and reading settings.

use connect_api::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Notice, Policy, Type, Value, Verdict},
    connector::Finding,
};
use jiff::tz::TimeZone;
use std::fmt::Display;

pub(crate) fn define(keys: Vec<Key>, policy: Policy) -> ConfigDef {
    keys.into_iter().fold(ConfigDef::new(), ConfigDef::define).with_policy(policy)
}

/// Settings with these prefixes have an effect only if the setting with this key has one of these values.
pub(crate) type Condition = (&'static [&'static str], &'static str, &'static [&'static str]);

/// Names the settings that have no effect beside the others.
pub(crate) fn with_conditions(definition: ConfigDef, conditions: &'static [Condition]) -> ConfigDef {
    let default = |key: &str| match &definition.get(key)?.default {
        connect_api::config_def::Default::Text(text) => Some(text.clone()),
        _ => None,
    };
    let defaults: Vec<_> = conditions.iter().map(|(_, key, _)| default(key)).collect();
    definition.with_review(move |settings| {
        let mut verdicts = Vec::new();
        for ((prefixes, key, values), default) in conditions.iter().zip(&defaults) {
            let Some(value) = settings.get(*key).or(default.as_ref()).map(|value| simple_name(value.trim()))
            else {
                continue;
            };
            if values.iter().any(|it| it.eq_ignore_ascii_case(value)) {
                continue;
            }
            let unused =
                settings.keys().filter(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)));
            verdicts
                .extend(unused.map(|name| Verdict::NoEffect(Notice::new(name, format!("{key} is {value}")))));
        }
        verdicts
    })
}

pub(crate) fn required(name: &str, doc: &str) -> Key {
    Key::new(name, Type::String).non_empty().importance(Importance::High).doc(doc)
}

pub(crate) fn optional(name: &str, doc: &str) -> Key {
    Key::new(name, Type::String).optional().doc(doc)
}

pub(crate) fn secret(name: &str, doc: &str) -> Key {
    Key::new(name, Type::Password).optional().doc(doc)
}

pub(crate) fn text(name: &str, default: &str, doc: &str) -> Key {
    Key::new(name, Type::String).default(default).doc(doc)
}

pub(crate) fn list(name: &str, default: &str, doc: &str) -> Key {
    Key::new(name, Type::List).default(default).doc(doc)
}

pub(crate) fn flag(name: &str, default: bool, doc: &str) -> Key {
    Key::new(name, Type::Boolean).default(default.to_string()).importance(Importance::Low).doc(doc)
}

pub(crate) fn number(name: &str, default: i64, min: i64, doc: &str) -> Key {
    Key::new(name, Type::Long).default(default.to_string()).at_least(min).doc(doc)
}

/// Declares a setting whose value is one of `allowed`, in any case. The first is the default.
pub(crate) fn choice(name: &str, allowed: &'static [&'static str], doc: &str) -> Key {
    text(name, allowed[0], doc).check(move |value| match value {
        Value::String(text) if !allowed.iter().any(|it| it.eq_ignore_ascii_case(text)) => {
            Err(format!("String must be one of: {}", allowed.join(", ")))
        }
        _ => Ok(()),
    })
}

/// Returns the value of a [`choice`] in lower case.
pub(crate) fn chosen(config: &Config, key: &str) -> String {
    config.string(key).to_ascii_lowercase()
}

/// Returns a text that is there and not empty.
pub(crate) fn given<'a>(config: &'a Config, key: &str) -> Option<&'a str> {
    config.optional_string(key).filter(|text| !text.is_empty())
}

/// Returns a number that cannot be negative. Zero stands for one that is.
pub(crate) fn count(config: &Config, key: &str) -> usize {
    usize::try_from(config.int(key)).unwrap_or(0)
}

/// Returns the name of a Java class without its package.
pub(crate) fn simple_name(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

/// Returns an error about a setting. `message` is the rest of a sentence that begins with its key.
pub(crate) fn refusal(key: &str, message: impl Display) -> Error {
    Finding { key: key.to_owned(), message: message.to_string() }.into()
}

pub(crate) fn zone(config: &Config, key: &str) -> Result<TimeZone> {
    let Some(name) = given(config, key) else { return Ok(TimeZone::UTC) };
    java::time::zone(name).map_err(|error| refusal(key, format!("is no time zone: {error}")))
}

/// Returns whether the worker skips bad records of this connector.
pub(crate) fn tolerates_errors(config: &Config) -> bool {
    config.settings().get("errors.tolerance").is_some_and(|value| value.trim().eq_ignore_ascii_case("all"))
}

pub(crate) fn now_ms() -> i64 {
    jiff::Timestamp::now().as_millisecond()
}
