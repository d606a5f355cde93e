//! Pure: the options after `FROM KAFKA` and `FROM WEBHOOK`.
use super::expressions::{compile_check, generated_columns};
use crate::catalog::{
    source::{
        DeclaredSource, Envelope, Proof, ProofMethod, RecordFormat, SecretEncoding, SourceStart,
        SourceWriter, TimestampUnit, TopicSource, Webhook,
    },
    watermark::{
        CLOCK_RULES, DEFAULT_IDLE_TIMEOUT_MICROS, DEFAULT_MAX_AHEAD_MICROS, SourceWatermark,
        UNLIMITED,
    },
};
use incremental::{ClockRule, WatermarkRules};
use query::{
    Error, Result, SqlState, Type, Value, Zone,
    definition::{CreateSource, OptionValue, SourceSystem, WatermarkDefinition},
};
use std::{collections::BTreeMap, fmt::Display};
use table::Description;

const DEFAULT_BODY_BYTES: usize = 1 << 20;

/// The limit of any request to the port.
const MAX_BODY_BYTES: usize = 16 << 20;

pub(crate) const FORMATS: [(&str, RecordFormat); 4] = [
    ("json", RecordFormat::Json),
    ("avro", RecordFormat::Avro),
    ("text", RecordFormat::Text),
    ("protobuf", RecordFormat::Protobuf),
];

/// A source also reads a format that nothing here writes.
pub const SOURCE_FORMATS: [(&str, RecordFormat); 5] = {
    let [json, avro, text, protobuf] = FORMATS;
    [
        json,
        avro,
        text,
        protobuf,
        ("json_schema", RecordFormat::JsonSchema),
    ]
};

const NEW_FIELDS: [(&str, bool); 2] = [("warn", true), ("ignore", false)];

const SECRET_ENCODINGS: [(&str, SecretEncoding); 3] = [
    ("text", SecretEncoding::Text),
    ("base64", SecretEncoding::Base64),
    ("hex", SecretEncoding::Hex),
];

pub const ENVELOPES: [(&str, Envelope); 3] = [
    ("append", Envelope::Append),
    ("upsert", Envelope::Upsert),
    ("debezium", Envelope::Debezium),
];

const TIMESTAMP_UNITS: [(&str, TimestampUnit); 4] = [
    ("seconds", TimestampUnit::Seconds),
    ("milliseconds", TimestampUnit::Milliseconds),
    ("microseconds", TimestampUnit::Microseconds),
    ("nanoseconds", TimestampUnit::Nanoseconds),
];

impl TopicSource {
    /// Returns its options beside topic, formats and envelope that differ from their defaults.
    pub fn further_options(&self) -> Vec<(&'static str, String)> {
        let unit = self.timestamp_unit.map(|it| name_in(&TIMESTAMP_UNITS, &it));
        let mut options = self.watermark_options();
        options.extend(unit.map(|it| ("timestamp_unit", it.to_owned())));

        if let Some(start) = &self.start {
            let text = match start.time_micros {
                Some(micros) => Value::Timestamp(micros).to_text(Type::TimestampTz, &Zone::utc()),
                None => "latest".to_owned(),
            };
            options.push(("start", text));
        }
        if self.warns_of_new_fields {
            options.push(("new_fields", "warn".to_owned()));
        }
        options
    }
}

impl Proof {
    /// Returns its options beside the secret.
    pub fn further_options(&self) -> Vec<(&'static str, String)> {
        let mut options = vec![("header", self.header.clone())];
        if !self.encoding.is_text() {
            let encoding = name_in(&SECRET_ENCODINGS, &self.encoding);
            options.push(("secret_encoding", encoding.to_owned()));
        }
        options
    }
}

/// Returns an option of a statement, and refuses those that no such source has.
pub fn plain_option<'a>(create: &'a CreateSource, name: &str) -> Result<Option<&'a str>> {
    Options::new(create)?.plain(name)
}

/// Returns what a statement declares. `usual_topic` counts if it names none. A start still lacks
/// its offsets.
pub fn declare(
    create: &CreateSource,
    description: Description,
    usual_topic: &str,
) -> Result<DeclaredSource> {
    let options = Options::new(create)?;
    let usual_format = if create.table.columns.is_empty() {
        RecordFormat::Text
    } else {
        RecordFormat::Json
    };
    let usual_envelope = if description.key.is_empty() {
        Envelope::Append
    } else {
        Envelope::Upsert
    };

    let format = options
        .one_of("format", &SOURCE_FORMATS)?
        .unwrap_or(usual_format);
    let mut rows = TopicSource {
        topic: options.plain("topic")?.unwrap_or(usual_topic).to_owned(),
        description,
        format,
        key_format: options
            .one_of("key_format", &SOURCE_FORMATS)?
            .unwrap_or(format),
        envelope: options
            .one_of("envelope", &ENVELOPES)?
            .unwrap_or(usual_envelope),
        watermark: options.watermark(create.table.watermark.as_ref())?,
        timestamp_unit: options.one_of("timestamp_unit", &TIMESTAMP_UNITS)?,
        start: options.start()?,
        generated: Vec::new(),
        warns_of_new_fields: options.one_of("new_fields", &NEW_FIELDS)?.unwrap_or(false),
    };
    rows.generated = generated_columns(create, &rows)?;
    check_columns(&rows)?;
    check_watermark(&rows)?;

    let writer = match create.system {
        SourceSystem::Kafka => SourceWriter::Kafka,
        SourceSystem::Webhook => SourceWriter::Webhook(Webhook {
            proof: options.proof(create.check.as_deref())?,
            max_body_bytes: options.max_body_bytes()?,
        }),
    };
    Ok(DeclaredSource { rows, writer })
}

/// Returns the word for a format or an envelope.
pub fn name_in<T: PartialEq>(choices: &[(&'static str, T)], chosen: &T) -> &'static str {
    choices
        .iter()
        .find(|(_, it)| it == chosen)
        .map_or("", |(name, _)| name)
}

fn check_columns(source: &TopicSource) -> Result<()> {
    let Description {
        columns,
        key,
        checks,
    } = &source.description;
    let has_default = columns
        .iter()
        .any(|it| it.rules.default.is_some() || it.rules.identity.is_some());
    let is_text = source.format == RecordFormat::Text;

    let mistake = if has_default || !checks.is_empty() {
        "a source has no defaults, checks or identity columns; put those rules into a view"
    } else if source.is_keyed() && key.is_empty() {
        "this envelope needs a PRIMARY KEY, with the fields of the records' keys"
    } else if !source.is_keyed() && !key.is_empty() {
        "a source with a PRIMARY KEY has the envelope upsert or debezium"
    } else if source.is_keyed() && source.start.is_some() {
        "a source with a PRIMARY KEY has no start, because it needs the last record of every key"
    } else if (is_text || source.format == RecordFormat::Protobuf)
        && source.envelope == Envelope::Debezium
    {
        "the envelope debezium needs the format json or avro"
    } else if is_text && columns.len() != key.len() + source.generated.len() + 1 {
        "the format text needs exactly one column besides the key"
    } else if source.key_format == RecordFormat::Text && key.len() > 1 {
        "the key format text needs a key of one column"
    } else {
        return Ok(());
    };
    Err(invalid(mistake))
}

fn check_watermark(source: &TopicSource) -> Result<()> {
    let Some(SourceWatermark { column, .. }) = &source.watermark else {
        return Ok(());
    };

    if source.is_keyed() {
        return Err(invalid(
            "a source with a PRIMARY KEY has no watermark, because its rows can change",
        )
        .with_hint("Without the key, it has a row for each record."));
    }
    if source.event_time().is_none() {
        return Err(Error::new(
            SqlState::UNDEFINED_COLUMN,
            format!("column \"{column}\" of the watermark does not exist"),
        ));
    }

    match source.time_type() {
        Type::Timestamp | Type::TimestampTz => Ok(()),
        kind => Err(Error::new(
            SqlState::DATATYPE_MISMATCH,
            format!("a watermark needs a timestamp, and \"{column}\" has the type {kind}"),
        )
        .with_hint(
            "For a number since 1970, declare a timestamp and the option timestamp_unit. \
             WATERMARK FOR rowtime takes the timestamps of the records.",
        )),
    }
}

/// Reads an interval as microseconds.
pub(crate) fn duration(name: &str, text: &str) -> Result<i64> {
    const MAX_MICROS: i64 = 100_000 * 86_400_000_000;

    if let Ok(Value::Interval(interval)) = Value::parse(text, Type::Interval, &Zone::utc())
        && let Some(micros @ 0..=MAX_MICROS) = interval.fixed_micros()
    {
        return Ok(micros);
    }
    Err(invalid(format!("invalid value for {name}: {text}"))
        .with_hint("Give an interval from 0 to 100000 days, without months or years."))
}

struct Options<'a>(BTreeMap<&'a str, &'a OptionValue>);

impl<'a> Options<'a> {
    fn new(create: &'a CreateSource) -> Result<Self> {
        let known: &[&str] = match create.system {
            SourceSystem::Kafka => &[
                "topic",
                "format",
                "key_format",
                "envelope",
                "start",
                "new_fields",
                "idle_timeout",
                "max_ahead",
                "clock",
                "timestamp_unit",
            ],
            SourceSystem::Webhook => &[
                "topic",
                "token",
                "hmac",
                "header",
                "secret_encoding",
                "new_fields",
                "max_body_bytes",
                "idle_timeout",
                "max_ahead",
                "clock",
                "timestamp_unit",
            ],
        };

        let mut given = BTreeMap::new();
        for (name, value) in &create.options {
            if !known.contains(&name.as_str()) {
                return Err(invalid(format!("unrecognized parameter \"{name}\""))
                    .with_hint(format!("This source has: {}.", known.join(", "))));
            }
            if given.insert(name.as_str(), value).is_some() {
                return Err(invalid(format!(
                    "parameter \"{name}\" specified more than once"
                )));
            }
        }
        Ok(Self(given))
    }

    fn watermark(
        &self,
        definition: Option<&WatermarkDefinition>,
    ) -> Result<Option<SourceWatermark>> {
        let limit = |name: &str, default: i64| match self.plain(name)? {
            None => Ok(Some(default)),
            Some(_) if definition.is_none() => Err(invalid(format!(
                "{name} needs a WATERMARK FOR among the columns"
            ))),
            Some(text) if text.eq_ignore_ascii_case(UNLIMITED) => Ok(None),
            Some(text) => duration(name, text).map(Some),
        };
        let idle_timeout_micros = limit("idle_timeout", DEFAULT_IDLE_TIMEOUT_MICROS)?;
        let max_ahead_micros = limit("max_ahead", DEFAULT_MAX_AHEAD_MICROS)?;

        let clock = self.one_of("clock", &CLOCK_RULES)?;
        if clock.is_some() && definition.is_none() {
            return Err(invalid("clock needs a WATERMARK FOR among the columns"));
        }
        if clock == Some(ClockRule::Follow) && idle_timeout_micros.is_none() {
            return Err(
                invalid("a source that is never idle cannot follow the clock")
                    .with_hint("Give idle_timeout an interval, or use clock = 'limit'."),
            );
        }

        let Some(WatermarkDefinition { column, lateness }) = definition else {
            return Ok(None);
        };
        Ok(Some(SourceWatermark {
            column: column.clone(),
            rules: WatermarkRules {
                lateness_micros: duration("the watermark", lateness)?,
                idle_timeout_micros,
                max_ahead_micros,
                clock,
            },
        }))
    }

    fn start(&self) -> Result<Option<SourceStart>> {
        let text = self.plain("start")?.unwrap_or("earliest");
        let time_micros = match text.to_ascii_lowercase().as_str() {
            "earliest" => return Ok(None),
            "latest" => None,
            _ if let Ok(time) = Value::parse(text, Type::TimestampTz, &Zone::utc()) => {
                Some(time.as_int())
            }
            _ => {
                return Err(
                    invalid(format!("invalid value for parameter \"start\": {text}")).with_hint(
                        "Give 'earliest', 'latest', or a time such as '2026-01-31 10:00+01'.",
                    ),
                );
            }
        };
        Ok(Some(SourceStart {
            time_micros,
            topic_id: None,
            offsets: Vec::new(),
        }))
    }

    fn proof(&self, check: Option<&str>) -> Result<Option<Proof>> {
        let encoding = self.one_of("secret_encoding", &SECRET_ENCODINGS)?;
        if (check.is_some() || encoding.is_some()) && self.secret("hmac")?.is_none() {
            return Err(invalid(
                "CHECK and secret_encoding need the option hmac = SECRET '...'",
            ));
        }

        let header = self.plain("header")?;
        let (method, secret, usual_header) = match (self.secret("token")?, self.secret("hmac")?) {
            (Some(secret), None) => (ProofMethod::Token, secret, "Authorization"),
            (None, Some(secret)) => (ProofMethod::Hmac, secret, "X-Hub-Signature-256"),
            (None, None) if header.is_none() => return Ok(None),
            _ => return Err(invalid("give either token or hmac")),
        };

        let header = header.unwrap_or(usual_header);
        if header.is_empty()
            || !header
                .bytes()
                .all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it))
        {
            return Err(invalid(format!("'{header}' is no name of a header")));
        }
        Ok(Some(Proof {
            method,
            header: header.to_owned(),
            secret: secret.to_owned(),
            encoding: encoding.unwrap_or_default(),
            check: check.map(compile_check).transpose()?.map(Box::new),
        }))
    }

    fn max_body_bytes(&self) -> Result<usize> {
        let Some(text) = self.plain("max_body_bytes")? else {
            return Ok(DEFAULT_BODY_BYTES);
        };
        match text.parse() {
            Ok(bytes @ 1..=MAX_BODY_BYTES) => Ok(bytes),
            _ => Err(invalid(format!(
                "max_body_bytes is a number from 1 to {MAX_BODY_BYTES}, and not {text}"
            ))),
        }
    }

    fn one_of<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<Option<T>> {
        let Some(given) = self.plain(name)? else {
            return Ok(None);
        };
        if let Some((_, chosen)) = choices
            .iter()
            .find(|(word, _)| word.eq_ignore_ascii_case(given))
        {
            return Ok(Some(*chosen));
        }

        let words = Vec::from_iter(choices.iter().map(|(word, _)| *word));
        Err(
            invalid(format!("invalid value for parameter \"{name}\": {given}"))
                .with_hint(format!("The values are: {}.", words.join(", "))),
        )
    }

    fn plain(&self, name: &str) -> Result<Option<&'a str>> {
        match self.0.get(name) {
            None => Ok(None),
            Some(OptionValue::Plain(text)) => Ok(Some(text)),
            Some(OptionValue::Secret(_)) => Err(invalid(format!("{name} takes no SECRET"))),
        }
    }

    fn secret(&self, name: &str) -> Result<Option<&'a str>> {
        match self.0.get(name) {
            None => Ok(None),
            Some(OptionValue::Secret(reference)) => Ok(Some(reference)),
            Some(OptionValue::Plain(_)) => Err(invalid(
                "a statement is stored, so it must not have a secret in it",
            )
            .with_hint(format!(
                "Write {name} = SECRET 'env:SQL_SECRET_NAME' or SECRET 'file:PATH:KEY'."
            ))),
        }
    }
}

fn invalid(message: impl Display) -> Error {
    Error::new(SqlState::INVALID_PARAMETER_VALUE, message)
}
