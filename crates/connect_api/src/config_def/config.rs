//! Parsed values of settings.

use super::{Default, Error, Key, Settings, Type, with_prefix};
use crate::clients::ClientSettings;
use std::{collections::BTreeMap, fmt, time::Duration};

/// A secret text. It is printed as `[hidden]`.
#[derive(Clone, PartialEq, Eq)]
pub struct Password(String);

impl Password {
    /// What stands in place of a secret wherever settings are shown.
    pub const HIDDEN: &'static str = "[hidden]";

    /// Wraps a secret.
    pub fn new(secret: impl Into<String>) -> Self {
        Self(secret.into())
    }

    /// Returns the secret itself. Do not put it into an error or a log.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::HIDDEN)
    }
}

impl fmt::Display for Password {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(Self::HIDDEN)
    }
}

/// The parsed value of a setting.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// An optional setting that is absent.
    Null,
    /// The value of a `BOOLEAN`.
    Boolean(bool),
    /// The value of an `INT`, `SHORT` or `LONG`.
    Int(i64),
    /// The value of a `DOUBLE`.
    Double(f64),
    /// The value of a `STRING` or `CLASS`.
    String(String),
    /// The items of a `LIST`.
    List(Vec<String>),
    /// The value of a `PASSWORD`.
    Password(Password),
}

impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => value.fmt(f),
            Self::Int(value) => value.fmt(f),
            // As Java prints them: a whole number keeps its `.0`.
            Self::Double(value) => write!(f, "{value:?}"),
            Self::String(value) => f.write_str(value),
            Self::List(items) => f.write_str(&items.join(",")),
            Self::Password(value) => value.fmt(f),
        }
    }
}

/// Returns the value that the settings give to a key, or its default.
pub(super) fn value_of(key: &Key, settings: &Settings) -> Result<Value, Error> {
    match (settings.get(&key.name), &key.default) {
        (Some(text), _) | (None, Default::Text(text)) => parse(key, text),
        (None, Default::Null) => Ok(Value::Null),
        (None, Default::Required) => Err(Error::Missing(key.name.clone())),
    }
}

/// Returns the value of a key as it was understood, also if a check refuses it.
pub(super) fn understood(key: &Key, settings: &Settings) -> Option<String> {
    let text = match (settings.get(&key.name), &key.default) {
        (Some(text), _) | (None, Default::Text(text)) => text,
        (None, Default::Null | Default::Required) => return None,
    };
    parse_as(key.kind, text.trim())
        .ok()
        .map(|value| value.to_string())
}

pub(super) fn parse(key: &Key, text: &str) -> Result<Value, Error> {
    let value = parse_as(key.kind, text.trim());
    let value = value.and_then(|value| {
        key.validators.iter().try_for_each(|check| check(&value))?;
        Ok(value)
    });
    value.map_err(|reason| {
        let value = if key.kind == Type::Password {
            Password::HIDDEN
        } else {
            text
        };
        Error::Invalid {
            key: key.name.clone(),
            value: value.to_owned(),
            reason,
        }
    })
}

fn parse_as(kind: Type, text: &str) -> Result<Value, String> {
    let integer = |min: i64, max: i64, name: &str| {
        let number = text
            .parse()
            .ok()
            .filter(|number| (min..=max).contains(number));
        number
            .map(Value::Int)
            .ok_or_else(|| format!("Not a number of type {name}"))
    };
    Ok(match kind {
        Type::Boolean if text.eq_ignore_ascii_case("true") => Value::Boolean(true),
        Type::Boolean if text.eq_ignore_ascii_case("false") => Value::Boolean(false),
        Type::Boolean => return Err("Expected value to be either true or false".to_owned()),
        Type::Short => integer(i16::MIN.into(), i16::MAX.into(), "SHORT")?,
        Type::Int => integer(i32::MIN.into(), i32::MAX.into(), "INT")?,
        Type::Long => integer(i64::MIN, i64::MAX, "LONG")?,
        Type::Double => Value::Double(
            text.parse()
                .map_err(|_| "Not a number of type DOUBLE".to_owned())?,
        ),
        Type::String | Type::Class => Value::String(text.to_owned()),
        Type::List if text.is_empty() => Value::List(Vec::new()),
        Type::List => Value::List(text.split(',').map(|item| item.trim().to_owned()).collect()),
        Type::Password => Value::Password(Password::new(text)),
    })
}

/// The settings of one plug-in, parsed. Printing it shows no password.
///
/// The functions that return a value panic if the plug-in's definition has no such key, or one of
/// another type: that is a mistake in the plug-in, not in what people wrote.
#[derive(Clone, PartialEq)]
pub struct Config {
    values: BTreeMap<String, Value>,
    settings: Settings,
    clients: Option<Box<ClientSettings>>,
}

impl fmt::Debug for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(&self.values).finish()
    }
}

impl Config {
    pub(super) fn new(values: BTreeMap<String, Value>, settings: Settings) -> Self {
        Self {
            values,
            settings,
            clients: None,
        }
    }

    pub(crate) fn with_clients(self, clients: ClientSettings) -> Self {
        Self {
            clients: Some(Box::new(clients)),
            ..self
        }
    }

    /// Returns the settings for clients of the worker's Kafka cluster. A worker gives them to each
    /// connector and task that it creates.
    pub fn clients(&self) -> Option<&ClientSettings> {
        self.clients.as_deref()
    }

    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> &Value {
        self.values
            .get(key)
            .unwrap_or_else(|| panic!("the definition has no setting `{key}`"))
    }

    /// Returns a text that is always there: the setting is required or has a default.
    pub fn string(&self, key: &str) -> &str {
        self.optional_string(key)
            .unwrap_or_else(|| panic!("the setting `{key}` can be absent"))
    }

    /// Returns a text, or `None` if the setting is absent.
    pub fn optional_string(&self, key: &str) -> Option<&str> {
        match self.get(key) {
            Value::Null => None,
            Value::String(text) => Some(text),
            other => panic!("the setting `{key}` is not a text but {other:?}"),
        }
    }

    /// Returns a text, or `None` if the setting is absent or empty.
    pub fn non_empty_string(&self, key: &str) -> Option<&str> {
        self.optional_string(key).filter(|text| !text.is_empty())
    }

    /// Returns a text that is always there in lower case, for a setting whose case does not count.
    pub fn lowercase(&self, key: &str) -> String {
        self.string(key).to_ascii_lowercase()
    }

    /// Returns a count or a size that is always there. A negative number becomes 0.
    pub fn count(&self, key: &str) -> usize {
        usize::try_from(self.int(key).max(0)).unwrap_or(usize::MAX)
    }

    /// Returns a boolean that is always there.
    pub fn boolean(&self, key: &str) -> bool {
        match self.get(key) {
            Value::Boolean(value) => *value,
            other => panic!("the setting `{key}` is not a boolean but {other:?}"),
        }
    }

    /// Returns an integer that is always there.
    pub fn int(&self, key: &str) -> i64 {
        self.optional_int(key)
            .unwrap_or_else(|| panic!("the setting `{key}` can be absent"))
    }

    /// Returns an integer, or `None` if the setting is absent.
    pub fn optional_int(&self, key: &str) -> Option<i64> {
        match self.get(key) {
            Value::Null => None,
            Value::Int(value) => Some(*value),
            other => panic!("the setting `{key}` is not an integer but {other:?}"),
        }
    }

    /// Returns a number of milliseconds. A negative one, which usually means "no limit", is `None`.
    pub fn millis(&self, key: &str) -> Option<Duration> {
        u64::try_from(self.int(key)).ok().map(Duration::from_millis)
    }

    /// Returns a floating-point number that is always there.
    pub fn double(&self, key: &str) -> f64 {
        match self.get(key) {
            Value::Double(value) => *value,
            other => panic!("the setting `{key}` is not a floating-point number but {other:?}"),
        }
    }

    /// Returns the items of a list. One that is absent has none.
    pub fn list(&self, key: &str) -> &[String] {
        match self.get(key) {
            Value::Null => &[],
            Value::List(items) => items,
            other => panic!("the setting `{key}` is not a list but {other:?}"),
        }
    }

    /// Returns a password, or `None` if the setting is absent.
    pub fn password(&self, key: &str) -> Option<&Password> {
        match self.get(key) {
            Value::Null => None,
            Value::Password(secret) => Some(secret),
            other => panic!("the setting `{key}` is not a password but {other:?}"),
        }
    }

    /// Returns the text of a password that is set and not empty.
    pub fn non_empty_secret(&self, key: &str) -> Option<&str> {
        self.password(key)
            .map(Password::reveal)
            .filter(|text| !text.is_empty())
    }

    /// Returns all settings as they were written, those that the plug-in does not define too. They
    /// can have secrets.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the settings whose keys begin with `prefix`, without it, for a plug-in inside this
    /// one.
    pub fn with_prefix(&self, prefix: &str) -> Settings {
        with_prefix(&self.settings, prefix)
    }
}
