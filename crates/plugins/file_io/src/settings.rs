//! Short forms for declaring and reading settings.

use connect_api::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Notice, Verdict, keys},
    connector::Finding,
};
pub use host::clock::now_ms;
use jiff::tz::TimeZone;
use std::fmt::Display;

/// Settings with these prefixes have an effect only if the setting with this key has one of these
/// values.
pub type Condition = (
    &'static [&'static str],
    &'static str,
    &'static [&'static str],
);

/// Names the settings that have no effect beside the others.
pub fn with_conditions(definition: ConfigDef, conditions: &'static [Condition]) -> ConfigDef {
    let default = |key: &str| match &definition.get(key)?.default {
        connect_api::config_def::Default::Text(text) => Some(text.clone()),
        _ => None,
    };
    let defaults: Vec<_> = conditions.iter().map(|(_, key, _)| default(key)).collect();
    definition.with_review(move |settings| {
        let mut verdicts = Vec::new();
        for ((prefixes, key, values), default) in conditions.iter().zip(&defaults) {
            let Some(value) = settings
                .get(*key)
                .or(default.as_ref())
                .map(|value| simple_name(value.trim()))
            else {
                continue;
            };

            if values.iter().any(|it| it.eq_ignore_ascii_case(value)) {
                continue;
            }
            let unused = settings
                .keys()
                .filter(|name| prefixes.iter().any(|prefix| name.starts_with(prefix)));
            verdicts.extend(
                unused
                    .map(|name| Verdict::NoEffect(Notice::new(name, format!("{key} is {value}")))),
            );
        }
        verdicts
    })
}

pub fn flag(name: &str, default: bool, doc: &str) -> Key {
    keys::flag(name, default, doc).importance(Importance::Low)
}

pub fn number(name: &str, default: i64, min: i64, doc: &str) -> Key {
    keys::long(name, default, doc).at_least(min)
}

/// Returns the name of a Java class without its package.
pub fn simple_name(class: &str) -> &str {
    class.rsplit('.').next().unwrap_or(class)
}

/// Returns an error about a setting. `message` is the rest of a sentence that begins with its key.
#[cold]
#[inline(never)]
pub fn refusal(key: &str, message: impl Display) -> Error {
    Finding::new(key, message.to_string()).into()
}

pub fn zone(config: &Config, key: &str) -> Result<TimeZone> {
    let Some(name) = config.non_empty_string(key) else {
        return Ok(TimeZone::UTC);
    };
    java::time::zone(name).map_err(|error| refusal(key, format!("is no time zone: {error}")))
}
