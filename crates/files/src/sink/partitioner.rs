//! Confluent's partitioners, which choose the folder of a record.

use super::hive::Level;
use connect_api::{
    config_def::{
        Config, Key,
        keys::{choice, list, optional, text},
    },
    record::Record,
    table_sink::PARTITION_BY,
};
use file_io::settings::{number, refusal, simple_name, zone};
use java::SimpleDateFormat;
use jiff::{Timestamp, tz::TimeZone};
use schema::data::{Value, View};
use std::{fmt::Write, sync::Arc};

const HOUR_MS: i64 = 3_600_000;
const DAILY: &str = "'year'=YYYY/'month'=MM/'day'=dd";
/// The longest name that file systems take, and the longest folder that leaves room for a name in a
/// key of S3.
const MAX_NAME: usize = 255;
const MAX_FOLDER: usize = 600;

pub(super) struct Partitioner {
    scheme: Scheme,
    clock: Clock,
    zone: TimeZone,
    escapes_colons: bool,
    /// The topic, the partition or period, and the folder of the last record.
    last: Option<(Arc<str>, i64, Arc<str>)>,
}

enum Scheme {
    Partition,
    Fields(Vec<String>),
    Hive(Vec<Level>),
    Time {
        period_ms: i64,
        format: SimpleDateFormat,
    },
}

enum Clock {
    Wall,
    Record,
    Field(String),
}

impl Partitioner {
    pub(super) fn keys() -> Vec<Key> {
        vec![
            text(
                "partitioner.class",
                "DefaultPartitioner",
                "The folders below a topic: `DefaultPartitioner` (`partition=N`), \
                 `FieldPartitioner` (`FIELD=VALUE`), `TimeBasedPartitioner`, `HourlyPartitioner` \
                 or `DailyPartitioner`, with or without its package.",
            ),
            list(
                "partition.field.name",
                "",
                "The fields for `FieldPartitioner`.",
            ),
            number(
                "partition.duration.ms",
                -1,
                -1,
                "The period of one folder of `TimeBasedPartitioner`.",
            ),
            optional(
                "path.format",
                "Its folders, such as `'year'=YYYY/'month'=MM/'day'=dd`.",
            ),
            text(
                "timezone",
                "UTC",
                "The zone of those folders, and of `rotate.schedule.interval.ms`.",
            ),
            optional(
                "locale",
                "Names of months and days are always English, so another language is refused \
                 beside them.",
            ),
            choice(
                "timestamp.extractor",
                &["Wallclock", "Record", "RecordField"],
                "The time of a record: `Wallclock`, `Record` or `RecordField`.",
            ),
            text(
                "timestamp.field",
                "timestamp",
                "The field for `RecordField`, with dots for nested ones: a timestamp, \
                 milliseconds or ISO 8601.",
            ),
        ]
    }

    pub(super) fn new(config: &Config, escapes_colons: bool) -> connect_api::Result<Self> {
        let time = |period_ms, pattern: &str| {
            time_format(config, pattern).map(|format| Scheme::Time { period_ms, format })
        };
        let scheme = match simple_name(config.string("partitioner.class")) {
            "DefaultPartitioner" => match config.settings().get(PARTITION_BY) {
                Some(terms) => Scheme::Hive(Level::parse_list(terms)),
                None => Scheme::Partition,
            },
            "FieldPartitioner" => match config.list("partition.field.name") {
                [] => {
                    return Err(refusal(
                        "partition.field.name",
                        "is needed for FieldPartitioner",
                    ));
                }
                fields => Scheme::Fields(fields.to_vec()),
            },
            "HourlyPartitioner" => time(HOUR_MS, &format!("{DAILY}/'hour'=HH"))?,
            "DailyPartitioner" => time(24 * HOUR_MS, DAILY)?,
            "TimeBasedPartitioner" => {
                match (
                    config.int("partition.duration.ms"),
                    config.non_empty_string("path.format"),
                ) {
                    (..1, _) => {
                        return Err(refusal(
                            "partition.duration.ms",
                            "must be positive for TimeBasedPartitioner",
                        ));
                    }
                    (_, None) => {
                        return Err(refusal("path.format", "is needed for TimeBasedPartitioner"));
                    }
                    (period_ms, Some(pattern)) => time(period_ms, pattern)?,
                }
            }
            other => {
                let known = "Default, Field, TimeBased, Hourly or Daily before Partitioner";
                return Err(refusal(
                    "partitioner.class",
                    format!("is {other}, which is not available; use {known}"),
                ));
            }
        };

        let clock = match config.lowercase("timestamp.extractor").as_str() {
            "record" => Clock::Record,
            "recordfield" => Clock::Field(config.string("timestamp.field").to_owned()),
            _ => Clock::Wall,
        };
        Ok(Self {
            scheme,
            clock,
            zone: zone(config, "timezone")?,
            escapes_colons,
            last: None,
        })
    }

    pub(super) fn is_by_time(&self) -> bool {
        matches!(self.scheme, Scheme::Time { .. })
    }

    pub(super) fn uses_wall_clock(&self) -> bool {
        matches!(self.clock, Clock::Wall)
    }

    /// Returns the folder of a record below `topics.dir`, and its time.
    pub(super) fn folder(
        &mut self,
        record: &Record,
        now_ms: i64,
    ) -> Result<(Arc<str>, i64), String> {
        let time_ms = self.time_ms(record, now_ms)?;
        let key = match &self.scheme {
            Scheme::Partition => record.partition.unwrap_or(0).into(),
            Scheme::Time { period_ms, .. } => {
                let local_ms = self
                    .local_ms(time_ms)
                    .ok_or_else(|| format!("the time {time_ms} is not milliseconds since 1970"))?;
                local_ms - local_ms.rem_euclid(*period_ms)
            }
            Scheme::Fields(_) | Scheme::Hive(_) => {
                self.last = None;
                0
            }
        };

        if let Some((_, _, folder)) = self
            .last
            .as_ref()
            .filter(|(topic, last, _)| *last == key && *topic == record.topic)
        {
            return Ok((folder.clone(), time_ms));
        }

        let mut folder = escape(&record.topic, self.escapes_colons);
        match &self.scheme {
            Scheme::Partition => folder += &format!("/partition={key}"),
            Scheme::Time { format, .. } => folder += &format!("/{}", format.format(key)),
            Scheme::Hive(levels) => {
                for level in levels {
                    let value = level.value(field(record, &level.column)?);
                    let name = escape(&level.name, self.escapes_colons);
                    let value = escape(&value, self.escapes_colons).replace('=', "%3D");
                    folder += &format!("/{name}={value}");
                }
            }
            Scheme::Fields(names) => {
                for name in names {
                    let text = match field(record, name)?.value {
                        Value::Date(days) => java::time::date(*days)
                            .map_err(|error| error.to_string())?
                            .to_string(),
                        Value::Timestamp(millis) => millis.to_string(),
                        Value::Struct(_) | Value::Map(_) | Value::Array(_) | Value::Bytes(_) => {
                            return Err(format!(
                                "the field {name} is no string, number or boolean, so it names \
                                 no folder"
                            ));
                        }
                        value => value.to_string(),
                    };
                    folder += &format!(
                        "/{}",
                        escape(&format!("{name}={text}"), self.escapes_colons)
                    );
                }
            }
        }

        if folder.len() > MAX_FOLDER
            || folder
                .split('/')
                .any(|name| name.len() > MAX_NAME || name == "..")
        {
            return Err(format!(
                "the folder {}… is too long, or no valid path",
                folder.chars().take(80).collect::<String>()
            ));
        }

        Ok((
            self.last
                .insert((record.topic.clone(), key, folder.into()))
                .2
                .clone(),
            time_ms,
        ))
    }

    /// Returns what clocks in the zone show, as milliseconds since their 1970.
    pub(super) fn local_ms(&self, time_ms: i64) -> Option<i64> {
        Some(
            time_ms
                + i64::from(
                    self.zone
                        .to_offset(Timestamp::from_millisecond(time_ms).ok()?)
                        .seconds(),
                ) * 1000,
        )
    }

    fn time_ms(&self, record: &Record, now_ms: i64) -> Result<i64, String> {
        let name = match &self.clock {
            Clock::Wall => return Ok(now_ms),
            Clock::Record => {
                return record
                    .timestamp
                    .ok_or_else(|| "the record has no timestamp".to_owned());
            }
            Clock::Field(name) => name,
        };

        let View { schema, value } = field(record, name)?;
        let is_named = |name| schema.is_some_and(|it| it.name() == Some(name));
        let time_ms = match value {
            Value::Int64(micros) if is_named("io.debezium.time.MicroTimestamp") => {
                Some(micros.div_euclid(1000))
            }
            Value::Int64(nanos) if is_named("io.debezium.time.NanoTimestamp") => {
                Some(nanos.div_euclid(1_000_000))
            }
            Value::Float64(millis) => millis.is_finite().then_some(*millis as i64),
            Value::Decimal(millis) => millis
                .with_scale(0)
                .and_then(|it| it.unscaled_i128()?.try_into().ok()),
            Value::Timestamp(millis) | Value::Int64(millis) => Some(*millis),
            Value::Int32(millis) => Some((*millis).into()),
            Value::Date(days) => Some(i64::from(*days) * 24 * HOUR_MS),
            Value::String(text) => {
                let local = || self.zone.to_timestamp(text.parse().ok()?).ok();
                let iso = text.parse::<Timestamp>().ok().or_else(local);
                iso.map(Timestamp::as_millisecond)
                    .or_else(|| text.trim().parse().ok())
            }
            _ => None,
        };
        time_ms.ok_or_else(|| format!("the field {name} is no timestamp, milliseconds or ISO 8601"))
    }
}

fn field<'a>(record: &'a Record, name: &str) -> Result<View<'a>, String> {
    let nested = || name.split('.').try_fold(record.value.view(), View::get);
    record
        .value
        .get(name)
        .or_else(nested)
        .ok_or_else(|| format!("the value has no field {name}"))
}

/// Takes a pattern of Joda-Time, in which `Y` is the year of the calendar.
fn time_format(config: &Config, pattern: &str) -> connect_api::Result<SimpleDateFormat> {
    let mut parts: Vec<_> = pattern.split('\'').map(str::to_owned).collect();
    let is_english = config
        .non_empty_string("locale")
        .is_none_or(|locale| locale.to_ascii_lowercase().starts_with("en") || locale == "US");
    for unquoted in parts.iter_mut().step_by(2) {
        if !is_english
            && ["MMM", "E", "a"]
                .iter()
                .any(|letters| unquoted.contains(letters))
        {
            return Err(refusal(
                "locale",
                "must be English beside names of months or days in path.format",
            ));
        }

        if unquoted.contains(['w', 'x', 'z', 'Z']) {
            return Err(refusal(
                "path.format",
                "has weeks or zones, which are not supported; use YYYY, MM, dd, HH and mm",
            ));
        }
        *unquoted = unquoted.replace('Y', "y");
    }

    SimpleDateFormat::new(&parts.join("'")).map_err(|error| {
        refusal(
            "path.format",
            format!("is no pattern: {error}; put text into single quotes"),
        )
    })
}

/// Makes one name of a text, with Hive's escapes for what a name cannot have.
pub(super) fn escape(text: &str, escapes_colons: bool) -> String {
    let mut name = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_ascii_control()
            || matches!(character, '/' | '%')
            || character == ':' && escapes_colons
        {
            write!(name, "%{:02X}", u32::from(character)).expect("writing to a string cannot fail");
        } else {
            name.push(character);
        }
    }
    name
}
