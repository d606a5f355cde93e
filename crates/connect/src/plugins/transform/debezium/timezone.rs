//! TimezoneConverter: gives the times in change events another time zone.

use super::is_envelope;
use crate::{
    Error, Result,
    config_def::{Config, ConfigDef, Key, Policy, Type, keys},
    connector::Transformation,
    record::Record,
};
use jiff::{
    Timestamp,
    fmt::temporal::DateTimeParser,
    tz::{Offset, TimeZone},
};
use schema::data::{Field, Value};

pub(super) fn definition() -> ConfigDef {
    let keys = [
        Key::new("converted.timezone", Type::String)
            .non_empty()
            .doc(
                "A zone such as `Asia/Tokyo` or `+09:00`. A time with a zone is written in it. \
                 One without is taken as a time there, and becomes UTC.",
            ),
        keys::list(
            "include.list",
            "",
            "What to convert: `source:TABLE`, `topic:TOPIC` or either name alone, each with an \
             optional `:FIELD`. Empty for all.",
        ),
        keys::list(
            "exclude.list",
            "",
            "What to leave as it is, in the same form.",
        ),
    ];
    keys.into_iter()
        .fold(ConfigDef::new(), ConfigDef::define)
        .with_policy(Policy::new())
}

struct Rule {
    /// `source`, `topic`, or empty for both.
    scope: String,
    name: String,
    /// It may begin with `before.`, `after.` or `source.`.
    field: Option<String>,
}

pub(super) struct TimezoneConverter {
    zone: TimeZone,
    rules: Vec<Rule>,
    includes: bool,
}

impl TimezoneConverter {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let name = config.string("converted.timezone");
        let included = config.list("include.list");
        let excluded = config.list("exclude.list");
        let zone = DateTimeParser::new().parse_time_zone(name).map_err(|_| {
            Error::new(format!(
                "converted.timezone is `{name}`; write a zone as in Asia/Tokyo or +09:00"
            ))
        })?;
        if !included.is_empty() && !excluded.is_empty() {
            return Err(Error::new(
                "include.list and exclude.list are both set; remove one",
            ));
        }

        // A scope also holds for the items behind it.
        let mut scope = "";
        let mut rules = Vec::new();
        for item in included.iter().chain(excluded) {
            let mut rest = item.as_str();
            if let Some(scoped @ ("source" | "topic", _)) = item.split_once(':') {
                (scope, rest) = scoped;
            }
            let (name, field) = rest
                .split_once(':')
                .map_or((rest, None), |(name, field)| (name, Some(field.to_owned())));
            rules.push(Rule {
                scope: scope.to_owned(),
                name: name.to_owned(),
                field,
            });
        }

        Ok(Self {
            zone,
            rules,
            includes: !included.is_empty(),
        })
    }

    /// Returns `None` for a value that stays as it is, such as `infinity`.
    fn convert(&self, field: &Field, value: &Value) -> Option<Value> {
        let to_utc = |number: i64, per_second: i64| {
            let clock = TimeZone::UTC
                .to_datetime(Timestamp::from_second(number.div_euclid(per_second)).ok()?);
            let instant = self.zone.to_ambiguous_timestamp(clock).compatible().ok()?;
            instant
                .as_second()
                .checked_mul(per_second)?
                .checked_add(number.rem_euclid(per_second))
        };

        let shown = |instant: Timestamp, offset: Offset| {
            instant
                .display_with_offset(offset)
                .to_string()
                .replace("+00:00", "Z")
        };
        Some(
            match (
                field.schema.name()?.strip_prefix("io.debezium.time."),
                value,
            ) {
                (_, Value::Timestamp(millis)) => Value::Timestamp(to_utc(*millis, 1000)?),
                (Some("Timestamp"), Value::Int64(millis)) => to_utc(*millis, 1000)?.into(),
                (Some("MicroTimestamp"), Value::Int64(micros)) => {
                    to_utc(*micros, 1_000_000)?.into()
                }
                (Some("NanoTimestamp"), Value::Int64(nanos)) => {
                    to_utc(*nanos, 1_000_000_000)?.into()
                }
                (Some("ZonedTimestamp"), Value::String(text)) => {
                    let instant = text.parse().ok()?;
                    Value::string(shown(instant, self.zone.to_offset(instant)))
                }
                (Some("ZonedTime"), Value::String(text)) => {
                    let instant = format!("2000-01-01T{text}").parse().ok()?;
                    Value::string(
                        shown(instant, self.zone.to_offset(Timestamp::now()))
                            .split_once('T')?
                            .1,
                    )
                }
                _ => return None,
            },
        )
    }

    /// Makes a time of `source` show the zone's clock.
    fn shift(&self, field: &Field, value: &Value) -> Option<Value> {
        let units = [
            ("ts_ms", 1000),
            ("ts_us", 1_000_000),
            ("ts_ns", 1_000_000_000),
        ];
        let (number, (_, per_second)) = (
            value.as_i64()?,
            units.into_iter().find(|(name, _)| field.name == *name)?,
        );
        let offset = self
            .zone
            .to_offset(Timestamp::from_second(number / per_second).ok()?);
        Some(
            number
                .checked_add(i64::from(offset.seconds()) * per_second)?
                .into(),
        )
    }
}

impl Transformation for TimezoneConverter {
    fn apply(&mut self, mut record: Record) -> Result<Option<Record>> {
        if record.value.value.is_null() || !is_envelope(&record.value) {
            return Ok(Some(record));
        }
        let table = record
            .value
            .get("source")
            .and_then(|source| source.get("table")?.value.as_str());
        let applies = |rule: &&Rule| {
            rule.scope != "source" && rule.name == *record.topic
                || rule.scope != "topic" && Some(&*rule.name) == table
        };
        let rules: Vec<_> = self.rules.iter().filter(applies).collect();

        let (Some(parts), Value::Struct(values)) = (
            record.value.schema.as_ref().and_then(|it| it.fields()),
            &mut record.value.value,
        ) else {
            return Err(Error::new(
                "only its schema says which fields of an event are times; use a converter that \
                 has schemas",
            ));
        };

        for (part, values) in parts.iter().zip(values) {
            let (Some(fields), Value::Struct(values)) = (part.schema.fields(), values) else {
                continue;
            };
            let is_row = part.name == "before" || part.name == "after";
            for (field, value) in fields.iter().zip(values) {
                let is_named = rules.iter().any(|rule| match rule.field.as_deref() {
                    Some(name) => {
                        is_row && field.name == name
                            || name.split_once('.') == Some((&part.name, &field.name))
                    }
                    None => is_row,
                });
                let converted = match is_row {
                    true if is_named == self.includes => self.convert(field, value),
                    false if is_named && self.includes => self.shift(field, value),
                    _ => None,
                };
                converted
                    .into_iter()
                    .for_each(|converted| *value = converted);
            }
        }
        Ok(Some(record))
    }
}
