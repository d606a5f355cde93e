//! Pure: the settings that a plug-in has, with their types, defaults and bounds, and what is wrong
//! with given values.
//!
//! A connector, converter, transformation or predicate returns a [`ConfigDef`]. The worker uses it
//! to check what people post, to answer `PUT /connector-plugins/{plugin}/config/validate` as Kafka
//! Connect does, and to parse the values into a [`Config`] before the plug-in sees them.
//! [`ConfigDef::with_policy`] says what happens to all other settings.
//!
//! ```
//! use mainstem_connect_api::config_def::{ConfigDef, Importance, Key, Type};
//!
//! let definition = ConfigDef::new()
//!     .define(Key::new("field", Type::String).importance(Importance::High).doc("Field name to extract."))
//!     .define(Key::new("batch.size", Type::Int).default("2000").at_least(1));
//!
//! let config = definition.parse(&[("field".to_owned(), "id".to_owned())].into())?;
//! assert_eq!((config.string("field"), config.int("batch.size")), ("id", 2000));
//! # Ok::<(), mainstem_connect_api::config_def::Error>(())
//! ```
mod config;
pub mod keys;
mod markdown;
mod review;
#[cfg(test)]
mod tests;
mod validation;

pub use self::config::{Config, Password, Value};
pub use ::config::policy::{Notice, Policy, Refusal, Refusals, Verdict};
use base::{ColdSort, CollectOrdered};
pub use review::summarize;
use serde::Serialize;
use std::{collections::BTreeMap, fmt, sync::Arc};
pub use validation::{ConfigInfo, ConfigInfos, ConfigKeyInfo, ConfigValueInfo};

/// Settings as people write them, by key.
pub type Settings = BTreeMap<String, String>;

/// What a value must look like.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Type {
    /// `true` or `false`, in any case.
    Boolean,
    /// A text, without the white space around it.
    String,
    /// A 32-bit integer.
    Int,
    /// A 16-bit integer.
    Short,
    /// A 64-bit integer.
    Long,
    /// A 64-bit floating-point number.
    Double,
    /// Texts with commas between them.
    List,
    /// The name of a plug-in.
    Class,
    /// A text that no response, error or log shows.
    Password,
}

/// How prominently a form or a reference shows a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Importance {
    /// Most users must set it.
    High,
    /// Some users change it.
    Medium,
    /// The default is almost always right.
    Low,
}

/// How wide a form shows the field of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Width {
    /// The form decides.
    None,
    /// A number or a word.
    Short,
    /// A name.
    Medium,
    /// A list, a URL or a query.
    Long,
}

/// The value that a setting has when nobody gives one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Default {
    /// There is none: the setting must be given.
    Required,
    /// The setting is absent.
    Null,
    /// This value, written as people write values.
    Text(String),
}

/// Returns the reason why a parsed value cannot be used.
type Validator = Arc<dyn Fn(&Value) -> Result<(), String> + Send + Sync>;

/// What a form may offer for a setting, given all others.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recommendation {
    /// The values to offer.
    pub values: Vec<String>,
    /// `false` if the setting means nothing beside the others.
    pub visible: bool,
}

type Recommender = Arc<dyn Fn(&Settings) -> Recommendation + Send + Sync>;

/// A setting. It is required until it gets a default.
#[derive(Clone)]
pub struct Key {
    /// The key, such as `batch.size`.
    pub name: String,
    /// The type of its value.
    pub kind: Type,
    /// Its value when none is given.
    pub default: Default,
    /// How prominently it is shown.
    pub importance: Importance,
    /// What it does, for people.
    pub documentation: String,
    /// The heading under which forms show it, and its place there.
    pub group: Option<(String, i32)>,
    /// The width of its field in a form.
    pub width: Width,
    /// Its label in a form.
    pub display_name: String,
    /// Settings whose recommended values depend on this one.
    pub dependents: Vec<String>,
    validators: Vec<Validator>,
    recommender: Option<Recommender>,
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Key")
            .field("name", &self.name)
            .field("kind", &self.kind)
            .field("default", &self.default)
            .finish_non_exhaustive()
    }
}

// Definitions call the generic methods hundreds of times. Inlined, they would cost much compile
// time and gain nothing.
impl Key {
    /// Creates a required setting of medium importance.
    #[inline(never)]
    pub fn new(name: impl Into<String>, kind: Type) -> Self {
        let name = name.into();
        Self {
            display_name: name.clone(),
            name,
            kind,
            default: Default::Required,
            importance: Importance::Medium,
            documentation: String::new(),
            group: None,
            width: Width::None,
            dependents: Vec::new(),
            validators: Vec::new(),
            recommender: None,
        }
    }

    /// Sets the default, written as people write values.
    #[inline(never)]
    pub fn default(mut self, text: impl Into<String>) -> Self {
        self.default = Default::Text(text.into());
        self
    }

    /// Lets the setting be absent.
    pub fn optional(mut self) -> Self {
        self.default = Default::Null;
        self
    }

    /// Sets how prominently the setting is shown.
    pub fn importance(mut self, importance: Importance) -> Self {
        self.importance = importance;
        self
    }

    /// Sets the text that explains the setting.
    #[inline(never)]
    pub fn doc(mut self, documentation: impl Into<String>) -> Self {
        self.documentation = documentation.into();
        self
    }

    /// Sets the heading under which forms show the setting, and its order there.
    #[inline(never)]
    pub fn group(mut self, name: impl Into<String>, order: i32) -> Self {
        self.group = Some((name.into(), order));
        self
    }

    /// Sets the width of its field in a form.
    pub fn width(mut self, width: Width) -> Self {
        self.width = width;
        self
    }

    /// Sets its label in a form. The default is its key.
    #[inline(never)]
    pub fn display_name(mut self, name: impl Into<String>) -> Self {
        self.display_name = name.into();
        self
    }

    /// Names the settings whose recommended values depend on this one.
    pub fn dependents(mut self, names: &[&str]) -> Self {
        self.dependents = names.iter().map(|name| (*name).to_owned()).collect();
        self
    }

    /// Adds a check of the parsed value. It returns the reason why a value cannot be used.
    #[inline(never)]
    pub fn check(
        mut self,
        check: impl Fn(&Value) -> Result<(), String> + Send + Sync + 'static,
    ) -> Self {
        self.validators.push(Arc::new(check));
        self
    }

    /// Rejects smaller numbers.
    pub fn at_least(self, min: i64) -> Self {
        self.check(move |value| match value {
            Value::Int(number) if *number < min => Err(format!("Value must be at least {min}")),
            _ => Ok(()),
        })
    }

    /// Rejects larger numbers.
    pub fn at_most(self, max: i64) -> Self {
        self.check(move |value| match value {
            Value::Int(number) if *number > max => Err(format!("Value must be no more than {max}")),
            _ => Ok(()),
        })
    }

    /// Rejects a text, or an item of a list, that is not one of these.
    pub fn one_of(self, allowed: &'static [&'static str]) -> Self {
        self.check(move |value| {
            let fits = |text: &String| allowed.contains(&text.as_str());
            let all_fit = match value {
                Value::String(text) => fits(text),
                Value::List(items) => items.iter().all(fits),
                _ => true,
            };
            if all_fit {
                Ok(())
            } else {
                Err(format!("String must be one of: {}", allowed.join(", ")))
            }
        })
    }

    /// Rejects a text that is not one of these words, in any case.
    pub fn one_of_any_case(self, allowed: &'static [&'static str]) -> Self {
        self.check(move |value| match value {
            Value::String(text) if !allowed.iter().any(|word| word.eq_ignore_ascii_case(text)) => {
                Err(format!(
                    "String must be one of (case insensitive): {}",
                    allowed.join(", ")
                ))
            }
            _ => Ok(()),
        })
    }

    /// Rejects a text without any character, and an empty list.
    pub fn non_empty(self) -> Self {
        self.check(|value| match value {
            Value::String(text) if text.is_empty() => Err("String must be non-empty".to_owned()),
            Value::List(items) if items.is_empty() => Err("List must be non-empty".to_owned()),
            _ => Ok(()),
        })
    }

    /// Says which values a form should offer.
    pub fn recommend(
        mut self,
        recommend: impl Fn(&Settings) -> Recommendation + Send + Sync + 'static,
    ) -> Self {
        self.recommender = Some(Arc::new(recommend));
        self
    }
}

/// Why settings cannot be used. It never has the value of a password.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A required setting is not given.
    #[error("Missing required configuration \"{0}\" which has no default value.")]
    Missing(String),
    /// A value has the wrong type, or fails a check.
    #[error("Invalid value {value} for configuration {key}: {reason}")]
    Invalid {
        /// The setting.
        key: String,
        /// The value as it was given, or `[hidden]` for a password.
        value: String,
        /// What is wrong with it.
        reason: String,
    },
}

/// All settings of a plug-in, in the order in which they were defined.
#[derive(Clone, Debug, std::default::Default)]
pub struct ConfigDef {
    keys: Vec<Key>,
    /// `None` if the plug-in has not stated one.
    policy: Option<Policy>,
    reviews: Vec<review::Review>,
}

impl ConfigDef {
    /// Creates a definition without settings.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a setting.
    ///
    /// # Panics
    /// If there is one of that name, or if its default is not a value that it allows.
    pub fn define(mut self, key: Key) -> Self {
        assert!(
            self.get(&key.name).is_none(),
            "the setting `{}` is defined twice",
            key.name
        );
        if let Default::Text(text) = &key.default {
            let parsed = config::parse(&key, text);
            assert!(
                parsed.is_ok(),
                "the default of `{}` is not valid: {parsed:?}",
                key.name
            );
        }
        self.keys.push(key);
        self
    }

    /// Creates a definition with these settings. It panics as [`ConfigDef::define`] does.
    pub fn of(keys: Vec<Key>) -> Self {
        keys.into_iter().fold(Self::new(), Self::define)
    }

    /// Adds settings under one heading, in their order.
    pub fn define_group(mut self, heading: &str, keys: Vec<Key>) -> Self {
        for (key, order) in keys.into_iter().zip(1..) {
            self = self.define(key.group(heading, order));
        }
        self
    }

    /// Adds all settings of `other` with a prefix, under one heading. Their places there begin at
    /// `order`.
    pub fn embed(mut self, prefix: &str, group: &str, order: i32, other: &Self) -> Self {
        for (place, key) in (order..).zip(&other.keys) {
            let mut key = key.clone();
            key.name = format!("{prefix}{}", key.name);
            key.dependents = key
                .dependents
                .iter()
                .map(|name| format!("{prefix}{name}"))
                .collect();
            key.group = Some((group.to_owned(), place));
            if let Some(recommend) = key.recommender.take() {
                let prefix = prefix.to_owned();
                key.recommender = Some(Arc::new(move |settings: &Settings| {
                    recommend(&with_prefix(settings, &prefix))
                }));
            }
            self = self.define(key);
        }
        self.with_rules_of(prefix, other)
    }

    /// Adds the settings of `other` that this does not have yet.
    pub fn merge(mut self, other: Self) -> Self {
        self = self.with_rules_of("", &other);
        let new: Vec<_> = other
            .keys
            .into_iter()
            .filter(|key| self.get(&key.name).is_none())
            .collect();
        self.keys.extend(new);
        self
    }

    /// Sorts the settings by name.
    pub fn sorted(mut self) -> Self {
        self.keys.cold_sort_by(|a, b| a.name.cmp(&b.name));
        self
    }

    /// Returns all defined settings.
    pub fn keys(&self) -> &[Key] {
        &self.keys
    }

    /// Returns the setting with this key.
    pub fn get(&self, name: &str) -> Option<&Key> {
        self.keys.iter().find(|key| key.name == name)
    }

    /// Parses all values. The error is about the first one that cannot be used. Keys that are not
    /// defined stay in [`Config::settings`].
    pub fn parse(&self, settings: &Settings) -> Result<Config, Error> {
        let values = self
            .keys
            .iter()
            .map(|key| Ok((key.name.clone(), config::value_of(key, settings)?)));
        Ok(Config::new(
            values.collect::<Result<_, Error>>()?,
            settings.clone(),
        ))
    }
}

/// Returns the settings whose keys begin with `prefix`, without it.
pub fn with_prefix(settings: &Settings, prefix: &str) -> Settings {
    let strip = |(key, value): (&String, &String)| {
        Some((key.strip_prefix(prefix)?.to_owned(), value.clone()))
    };
    settings.iter().filter_map(strip).collect_map()
}

/// Returns the candidate that somebody who wrote `name` probably meant.
pub fn nearest<'a>(name: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let similarity = |there: &str| strsim::normalized_damerau_levenshtein(there, name);
    let rated = candidates
        .into_iter()
        .map(|there| (similarity(there), there));
    rated
        .filter(|(rate, _)| *rate >= 0.8)
        .max_by(|a, b| a.0.total_cmp(&b.0))
        .map(|(_, there)| there)
}

/// Returns whether the worker skips the bad records of a connector with these settings
/// (`errors.tolerance=all`).
pub fn tolerates_errors(settings: &Settings) -> bool {
    settings
        .get("errors.tolerance")
        .is_some_and(|value| value.trim().eq_ignore_ascii_case("all"))
}
