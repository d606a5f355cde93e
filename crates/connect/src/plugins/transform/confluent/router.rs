//! MessageTimestampRouter: puts a time from the value of a record into the name of its topic.

use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Importance, Key, Type, Value as Setting, keys},
    connector::Transformation,
    payload::Parts,
    record::Record,
};
use java::{SimpleDateFormat, time::DateTimeFormatter};
use jiff::{Timestamp, civil::DateTime, tz::TimeZone};
use schema::data::Value;

pub(super) fn definition() -> ConfigDef {
    let is_format = |value: &Setting| match value {
        Setting::String(text) => Format::new(text)
            .map(drop)
            .map_err(|error| error.to_string()),
        _ => Ok(()),
    };
    ConfigDef::of(vec![
        Key::new("message.timestamp.keys", Type::List)
            .non_empty()
            .importance(Importance::High)
            .doc("Fields of the value. The first that is not null has the time."),
        keys::text(
            "message.timestamp.format",
            "",
            "How that field is read, as a pattern of Java's `DateTimeFormatter`. Empty means ISO \
             8601, with or without a time of day.",
        )
        .check(is_format),
        keys::text(
            "topic.format",
            "${topic}-${timestamp}",
            "The new name. `${topic}` stands for the old one, and `${timestamp}` for the time.",
        ),
        keys::text(
            "topic.timestamp.format",
            "yyyy.MM.dd",
            "How the time is written. The time zone is UTC.",
        )
        .check(is_format),
    ])
}

pub(super) struct Router {
    fields: Vec<String>,
    input: Option<Format>,
    topic: String,
    output: Format,
}

impl Router {
    pub(super) fn new(config: &Config) -> Result<Self> {
        Ok(Self {
            fields: config.list("message.timestamp.keys").to_vec(),
            input: config
                .non_empty_string("message.timestamp.format")
                .map(Format::new)
                .transpose()?,
            topic: config.string("topic.format").to_owned(),
            output: Format::new(config.string("topic.timestamp.format"))?,
        })
    }

    fn millis(&self, value: &Value) -> Option<i64> {
        match (value, &self.input) {
            (Value::Timestamp(millis), _) => Some(*millis),
            (Value::Date(days), _) => Some(i64::from(*days) * 86_400_000),
            (_, Some(format)) => format.parse(&value.to_string()),
            (_, None) => {
                let text = value.as_str()?;
                let without_zone = || {
                    TimeZone::UTC
                        .to_timestamp(text.parse::<DateTime>().ok()?)
                        .ok()
                };
                Some(
                    text.parse::<Timestamp>()
                        .ok()
                        .or_else(without_zone)?
                        .as_millisecond(),
                )
            }
        }
    }
}

impl Transformation for Router {
    fn looks_at(&self) -> Parts {
        Parts::VALUE
    }

    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        let found = self
            .fields
            .iter()
            .filter_map(|name| record.value.get(name))
            .find(|field| !field.value.is_null());
        let field = found.ok_or_else(|| {
            Error::new(format!(
                "the value has none of the fields in message.timestamp.keys: {}",
                self.fields.join(", ")
            ))
        })?;
        let time = self
            .millis(field.value)
            .and_then(|millis| self.output.format(millis))
            .ok_or_else(|| {
                Error::new(format!(
                    "`{field}` is no time in message.timestamp.format; correct that, or put \
                 TimestampConverter before this transformation"
                ))
            })?;
        record.topic = self
            .topic
            .replace("${topic}", &record.topic)
            .replace("${timestamp}", &time)
            .into();
        Ok(Some(record))
    }
}

enum Format {
    Standard(DateTimeFormatter),
    /// Only this has the letters for weeks, such as `YYYY`.
    WithWeeks(SimpleDateFormat),
}

impl Format {
    fn new(pattern: &str) -> Result<Self> {
        let format = DateTimeFormatter::new(pattern).map(Self::Standard);
        let format = format.or_else(|_| SimpleDateFormat::new(pattern).map(Self::WithWeeks));
        format.map_err(|error| Error::new(format!("`{pattern}` is no pattern for a time: {error}")))
    }

    fn parse(&self, text: &str) -> Option<i64> {
        match self {
            Self::Standard(format) => format.parse_timestamp(text, &TimeZone::UTC).ok(),
            Self::WithWeeks(format) => format.parse(text),
        }
    }

    fn format(&self, millis: i64) -> Option<String> {
        match self {
            Self::Standard(format) => format.format_timestamp(millis, &TimeZone::UTC).ok(),
            Self::WithWeeks(format) => Some(format.format(millis)),
        }
    }
}
