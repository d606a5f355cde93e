//! Pure: the options after `WITH` in `CREATE MATERIALIZED VIEW`.
use crate::{
    catalog::{
        sink::ValueEncoding,
        source::{Envelope, RecordFormat},
        watermark::UNLIMITED,
    },
    sources::options::duration,
};
use query::{Error, Result, SqlState};
use sql_plan::catalogue::{Format, FormatInfo, Formats};
use std::{collections::BTreeMap, ops::RangeInclusive, time::Duration};

/// Each stage of an epoch costs a message from every worker to every other one.
pub const MAX_PARTITIONS: i64 = 64;
pub const LOOKUP_TIMEOUT: &str = "lookup_timeout";
pub const DEFAULT_LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);
const SECOND_MICROS: i64 = 1_000_000;
const NAMES: &str = "kafka_topic, partitions, replicas, format, key_format, value_format, \
    on_error, dead_letter_topic, skip_records, keep_history, accept_loss, family, retention, \
    clock_interval, lookup_timeout and max_state_bytes";

#[derive(Clone, Debug)]
pub struct ViewOptions {
    pub topic: Option<String>,
    /// The number of workers, and that of the partitions of a new topic.
    pub partitions: u32,
    pub replicas: Option<i16>,
    format: Format,
    key_format: Option<Format>,
    value_format: Option<Format>,
    pub skips_errors: bool,
    pub skipped_records: Vec<String>,
    pub accepts_loss: bool,
    /// `None` leaves it to the session.
    pub keeps_history: Option<bool>,
    /// Whether it must share a trunk, or must not. `None` leaves that to the server.
    pub family: Option<bool>,
    pub max_state_bytes: Option<i64>,
    pub retention_ms: Option<i64>,
    /// How often `now()` changes where it is a value.
    pub clock_interval_micros: Option<i64>,
    pub dead_letter_topic: Option<String>,
    /// If set, the topic gets the records of a sink.
    pub sink: Option<SinkOptions>,
    /// The connector that delivers its rows, if it is a part of a sink.
    pub connector: Option<String>,
}

impl Default for ViewOptions {
    fn default() -> Self {
        Self {
            topic: None,
            partitions: 1,
            replicas: None,
            format: Format::Json,
            key_format: None,
            value_format: None,
            skips_errors: false,
            skipped_records: Vec::new(),
            accepts_loss: false,
            keeps_history: None,
            family: None,
            max_state_bytes: None,
            retention_ms: None,
            clock_interval_micros: None,
            dead_letter_topic: None,
            sink: None,
            connector: None,
        }
    }
}

/// What a sink has beyond the options of a view.
#[derive(Clone, Debug)]
pub struct SinkOptions {
    /// `None` leaves it to the plan.
    pub(crate) envelope: Option<Envelope>,
    pub(crate) encoding: ValueEncoding,
    pub(crate) key_format: Option<RecordFormat>,
    pub(crate) key: Vec<String>,
    pub timestamp: Option<String>,
    pub(crate) headers: Option<String>,
    /// Those of a new topic.
    pub partitions: Option<i32>,
    pub workers: Option<u32>,
    /// The settings of a new topic of events.
    pub topic_settings: BTreeMap<String, String>,
}

impl Default for SinkOptions {
    fn default() -> Self {
        Self {
            envelope: None,
            encoding: ValueEncoding::Format(RecordFormat::Json),
            key_format: None,
            key: Vec::new(),
            timestamp: None,
            headers: None,
            partitions: None,
            workers: None,
            topic_settings: BTreeMap::new(),
        }
    }
}

impl ViewOptions {
    pub(super) fn check_unique(with: &[(String, String)]) -> Result<()> {
        for (index, (name, _)) in with.iter().enumerate() {
            if with[..index]
                .iter()
                .any(|(earlier, _)| earlier.eq_ignore_ascii_case(name))
            {
                let message = format!("parameter \"{name}\" specified more than once");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message));
            }
        }
        Ok(())
    }

    pub(super) fn set(&mut self, given: Given<'_>) -> Result<()> {
        match given.name.to_ascii_lowercase().as_str() {
            "kafka_topic" => self.topic = Some(given.value.to_owned()),
            "partitions" => self.partitions = given.number(1..=MAX_PARTITIONS)? as u32,
            "replicas" => self.replicas = Some(given.number(1..=i16::MAX.into())? as i16),
            "format" => self.format = given.format()?,
            "key_format" => self.key_format = Some(given.format()?),
            "value_format" => self.value_format = Some(given.format()?),
            "on_error" => self.skips_errors = given.one_of(&[("fail", false), ("skip", true)])?,
            "dead_letter_topic" => self.dead_letter_topic = Some(given.value.to_owned()),
            "skip_records" => self.skipped_records = given.records()?,
            "keep_history" => {
                self.keeps_history = Some(given.one_of(&[("false", false), ("true", true)])?);
            }
            "accept_loss" => {
                self.accepts_loss = given.one_of(&[("false", false), ("true", true)])?;
            }
            "retention" => self.retention_ms = Some(parse_retention_ms(given.value)?),
            "clock_interval" => self.clock_interval_micros = Some(given.long_duration()?),
            // A running view reads it from the catalog.
            LOOKUP_TIMEOUT => {
                parse_lookup_timeout(given.value)?;
            }
            "family" => self.family = Some(given.one_of(&[("false", false), ("true", true)])?),
            "max_state_bytes" => self.max_state_bytes = Some(given.number(1..=i64::MAX)?),
            name => {
                let message = format!("unrecognized parameter \"{name}\"");
                return Err(Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
                    .with_hint(format!("A materialized view has {NAMES}.")));
            }
        }
        Ok(())
    }

    pub fn formats(&self) -> Formats {
        Formats {
            key_format: FormatInfo::plain(self.key_format.unwrap_or(self.format)),
            value_format: FormatInfo::plain(self.value_format.unwrap_or(self.format)),
            key_features: Vec::new(),
            value_features: Vec::new(),
        }
    }
}

#[derive(Clone, Copy)]
pub(super) struct Given<'a> {
    pub name: &'a str,
    pub value: &'a str,
}

impl Given<'_> {
    pub(super) fn number(self, range: RangeInclusive<i64>) -> Result<i64> {
        let (min, max) = range.into_inner();
        match self.value.parse::<i64>() {
            Ok(number) if (min..=max).contains(&number) => Ok(number),
            _ => Err(self.invalid(format!("Give a number from {min} to {max}."))),
        }
    }

    /// Reads an interval of at least a second, as microseconds.
    fn long_duration(self) -> Result<i64> {
        match duration(self.name, self.value)? {
            ..SECOND_MICROS => Err(self.invalid("Give at least one second.".to_owned())),
            micros => Ok(micros),
        }
    }

    fn records(self) -> Result<Vec<String>> {
        let parse = |record: &str| {
            if let Some(hash) = record.trim().strip_prefix(incremental::ROW_ID_PREFIX) {
                return u64::from_str_radix(hash, 16)
                    .is_ok()
                    .then(|| record.trim().to_owned());
            }

            let (place, offset) = record.trim().split_once('@')?;
            let (topic, partition) = place.rsplit_once('-')?;
            Some(format!(
                "{topic}-{}@{}",
                partition.parse::<u32>().ok()?,
                offset.parse::<u64>().ok()?
            ))
        };

        let records: Option<_> = self
            .value
            .split(',')
            .filter(|it| !it.is_empty())
            .map(parse)
            .collect();
        records.ok_or_else(|| {
            self.invalid(
                "Name each record as its error does: TOPIC-PARTITION@OFFSET, or row:ID.".to_owned(),
            )
        })
    }

    /// The other formats cannot tell NULL from an empty value, or hold only one column.
    fn format(self) -> Result<Format> {
        self.one_of(&[
            ("json", Format::Json),
            ("json_sr", Format::JsonSr),
            ("avro", Format::Avro),
        ])
    }

    pub(super) fn one_of<T: Copy>(self, choices: &[(&str, T)]) -> Result<T> {
        let found = choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(self.value));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let names = Vec::from_iter(choices.iter().map(|(name, _)| *name));
            self.invalid(format!("The values are: {}.", names.join(", ")))
        })
    }

    pub(super) fn invalid(self, hint: String) -> Error {
        let message = format!(
            "invalid value for parameter \"{}\": {}",
            self.name, self.value
        );
        Error::new(SqlState::INVALID_PARAMETER_VALUE, message).with_hint(hint)
    }
}

pub fn parse_retention_ms(value: &str) -> Result<i64> {
    let name = "retention";
    Ok(Given { name, value }.long_duration()? / 1000)
}

/// Returns `None` for no limit.
pub fn parse_lookup_timeout(value: &str) -> Result<Option<Duration>> {
    if value.eq_ignore_ascii_case(UNLIMITED) {
        return Ok(None);
    }
    let name = LOOKUP_TIMEOUT;
    let micros = Given { name, value }.long_duration()?;
    Ok(Some(Duration::from_micros(micros.unsigned_abs())))
}

/// Whether an option decides about the history in one edit. No view stores such an option.
pub fn is_history_choice(name: &str) -> bool {
    name.eq_ignore_ascii_case("accept_loss") || name.eq_ignore_ascii_case("keep_history")
}
