//! What the WITH clause of a source says.
use super::{Feature, Format, FormatInfo, formats::UNWRAP_PRIMITIVES};
use crate::text::{Error, Expression, Property, Span, TimeUnit, nearest};
use serde::{Deserialize, Serialize};
use std::str::FromStr;

/// The type of a window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum WindowKind {
    /// Windows of a fixed size that do not overlap.
    Tumbling,
    /// Windows of a fixed size that overlap.
    Hopping,
    /// Windows that end after a gap without records.
    Session,
}

/// The window that is part of a source's keys.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct WindowInfo {
    /// The type of the window.
    #[serde(rename = "type")]
    pub kind: WindowKind,
    /// In seconds, as Jackson writes durations. Sessions have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub size: Option<f64>,
}

impl WindowInfo {
    /// The size in milliseconds; 0 for a session.
    #[inline]
    pub fn size_ms(self) -> i64 {
        (self.size.unwrap_or_default() * 1000.0).round() as i64
    }

    /// How many bytes the window takes at the end of a key: its start, and before that the end of a
    /// session.
    #[inline]
    pub fn key_bytes(self) -> usize {
        if self.kind == WindowKind::Session {
            16
        } else {
            8
        }
    }
}

const COMMON_PROPERTIES: [&str; 21] = [
    "CLEANUP_POLICY",
    "FORMAT",
    "KAFKA_TOPIC",
    "KEY_DELIMITER",
    "KEY_FORMAT",
    "KEY_PROTOBUF_NULLABLE_REPRESENTATION",
    "KEY_SCHEMA_FULL_NAME",
    "KEY_SCHEMA_ID",
    "PARTITIONS",
    "REPLICAS",
    "RETENTION_MS",
    "SOURCED_BY_CONNECTOR",
    "TIMESTAMP",
    "TIMESTAMP_FORMAT",
    "VALUE_AVRO_SCHEMA_FULL_NAME",
    "VALUE_DELIMITER",
    "VALUE_FORMAT",
    "VALUE_PROTOBUF_NULLABLE_REPRESENTATION",
    "VALUE_SCHEMA_FULL_NAME",
    "VALUE_SCHEMA_ID",
    "WRAP_SINGLE_VALUE",
];
/// Those that describe a topic which somebody else writes.
const SOURCE_PROPERTIES: [&str; 6] = [
    "ENCODINGS",
    "ENVELOPE",
    "IDLE_TIMEOUT",
    "LATENESS",
    "WINDOW_SIZE",
    "WINDOW_TYPE",
];

/// The properties of CREATE STREAM and CREATE TABLE, with a query or without.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct SourceProperties {
    /// `KAFKA_TOPIC`.
    pub topic: Option<String>,
    /// `KEY_FORMAT` or `FORMAT`, with its settings.
    pub key_format: Option<FormatInfo>,
    /// `VALUE_FORMAT` or `FORMAT`, with its settings.
    pub value_format: Option<FormatInfo>,
    /// `KEY_DELIMITER`.
    pub key_delimiter: Option<String>,
    /// `VALUE_DELIMITER`.
    pub value_delimiter: Option<String>,
    /// Whether a single value column is written in a record of its own.
    pub value_feature: Option<Feature>,
    /// The number of partitions.
    pub partitions: Option<i32>,
    /// The replication factor.
    pub replicas: Option<i32>,
    /// `RETENTION_MS`, the retention of a topic that the statement creates.
    pub retention_ms: Option<i64>,
    /// `TIMESTAMP`, the column that has the time of each row.
    pub timestamp: Option<String>,
    /// `TIMESTAMP_FORMAT`, the date pattern of that column.
    pub timestamp_format: Option<String>,
    /// `WINDOW_TYPE` and `WINDOW_SIZE`.
    pub window: Option<super::WindowInfo>,
    /// `KEY_SCHEMA_ID`, an id in the schema registry.
    pub key_schema_id: Option<i32>,
    /// `VALUE_SCHEMA_ID`, an id in the schema registry.
    pub value_schema_id: Option<i32>,
}

impl SourceProperties {
    /// Parses a WITH clause, and rejects unknown properties. `has_query` is true for CREATE ... AS
    /// SELECT.
    pub fn read(properties: &[Property], has_query: bool) -> Result<Self, Error> {
        let known = || {
            COMMON_PROPERTIES
                .iter()
                .chain(SOURCE_PROPERTIES.iter().filter(|_| !has_query))
                .copied()
        };
        let unknown: Vec<&str> = properties
            .iter()
            .map(|it| it.name.as_str())
            .filter(|name| known().all(|known| known != *name))
            .collect();

        if let Some(first) = unknown.first() {
            let near = nearest(first, known());
            let message = format!(
                "Failed to prepare statement: Invalid config variable(s) in the WITH clause: {}",
                unknown.join(",")
            );
            return Err(Error::new(message).suggest(near));
        }

        let is_repeated = |(index, property): &(usize, &Property)| {
            properties[..*index]
                .iter()
                .any(|it| it.name == property.name && it.value != property.value)
        };
        if let Some((_, property)) = properties.iter().enumerate().find(is_repeated) {
            return Err(Error::new(format!(
                "{} has two different values in the WITH clause.",
                property.name
            )));
        }

        Self::cleanup_policy(properties)?;
        super::DeclaredTiming::read(properties)?;
        let reader = Reader(properties);
        let mut read = Self {
            topic: reader.text("KAFKA_TOPIC"),
            partitions: reader.number("PARTITIONS")?,
            replicas: reader.number("REPLICAS")?,
            retention_ms: reader.parsed("RETENTION_MS", "LONG")?,
            timestamp: reader.text("TIMESTAMP").map(|column| column_name(&column)),
            timestamp_format: reader.text("TIMESTAMP_FORMAT"),
            key_delimiter: reader.delimiter("KEY")?,
            value_delimiter: reader.delimiter("VALUE")?,
            key_schema_id: reader.number("KEY_SCHEMA_ID")?,
            value_schema_id: reader.number("VALUE_SCHEMA_ID")?,
            window: reader.window()?,
            ..Self::default()
        };

        let both = reader.text("FORMAT");
        for name in ["KEY_FORMAT", "VALUE_FORMAT"] {
            if both.is_some() && reader.text(name).is_some() {
                let message = format!(
                    "Cannot supply both '{name}' and 'FORMAT' properties, as 'FORMAT' sets both \
                     key and value formats. Either use just 'FORMAT', or use 'KEY_FORMAT' and \
                     'VALUE_FORMAT'."
                );
                return Err(Error::new(message));
            }
        }

        let full_names = reader
            .text("VALUE_AVRO_SCHEMA_FULL_NAME")
            .zip(reader.text("VALUE_SCHEMA_FULL_NAME"));
        if full_names.is_some_and(|(old, new)| old != new) {
            return Err(Error::new(
                "VALUE_AVRO_SCHEMA_FULL_NAME and VALUE_SCHEMA_FULL_NAME differ. Keep only the \
                 second.",
            ));
        }

        read.key_format = reader.format("KEY", both.as_deref())?;
        read.value_format = reader.format("VALUE", both.as_deref())?;
        if read.key_format.is_none()
            && let Some(value) = read.value_format.as_ref().filter(|it| it.is_debezium())
        {
            // Debezium's keys are records, so Kafka's own format cannot be meant.
            read.key_format = Some(reader.with_options("KEY", FormatInfo::plain(value.format))?);
        }

        read.value_feature = match reader.value("WRAP_SINGLE_VALUE") {
            None => None,
            Some(Expression::Boolean(wrap)) => Some(feature(*wrap)),
            Some(Expression::String(text)) if text.eq_ignore_ascii_case("true") => {
                Some(feature(true))
            }
            Some(Expression::String(text)) if text.eq_ignore_ascii_case("false") => {
                Some(feature(false))
            }
            Some(other) => {
                return Err(Error::new(format!(
                    "WRAP_SINGLE_VALUE must be true or false, and not {other}"
                )));
            }
        };
        Ok(read)
    }

    /// Returns `CLEANUP_POLICY` of a WITH clause, as the topic setting `cleanup.policy` has it.
    pub fn cleanup_policy(properties: &[Property]) -> Result<Option<String>, Error> {
        let Some(text) = Reader(properties).text("CLEANUP_POLICY") else {
            return Ok(None);
        };
        let policy = text.to_lowercase().replace(' ', "");
        if policy
            .split(',')
            .all(|part| matches!(part, "compact" | "delete"))
        {
            return Ok(Some(policy));
        }
        Err(Error::new(format!(
            "CLEANUP_POLICY must be 'compact', 'delete' or 'compact,delete', and not '{text}'"
        )))
    }

    /// Adds the format options of a WITH clause to a format that the clause does not name: a
    /// default, or that of a query's source. `part` is `key` or `value`.
    pub fn with_options(
        properties: &[Property],
        part: &str,
        format: FormatInfo,
    ) -> Result<FormatInfo, Error> {
        Reader(properties).with_options(&part.to_uppercase(), format)
    }
}

pub(crate) fn feature(wrap: bool) -> Feature {
    if wrap {
        Feature::WrapSingles
    } else {
        Feature::UnwrapSingles
    }
}

/// A column's name in text: in upper case unless it is quoted.
fn column_name(text: &str) -> String {
    let quoted = ['`', '"']
        .iter()
        .find_map(|quote| text.strip_prefix(*quote)?.strip_suffix(*quote));
    quoted.map_or_else(|| text.to_uppercase(), str::to_owned)
}

struct Reader<'a>(&'a [Property]);

impl<'a> Reader<'a> {
    fn value(&self, name: &str) -> Option<&'a Expression> {
        self.0
            .iter()
            .find(|property| property.name == name)
            .map(|property| &property.value)
    }

    fn text(&self, name: &str) -> Option<String> {
        match self.value(name)? {
            Expression::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        }
    }

    fn number(&self, name: &str) -> Result<Option<i32>, Error> {
        self.parsed(name, "INT")
    }

    fn parsed<T: FromStr>(&self, name: &str, kind: &str) -> Result<Option<T>, Error> {
        let Some(text) = self.text(name) else {
            return Ok(None);
        };
        let message =
            || format!("Invalid value {text} for property {name}: Not a number of type {kind}");
        text.parse().map(Some).map_err(|_| Error::new(message()))
    }

    fn format(&self, part: &str, both: Option<&str>) -> Result<Option<FormatInfo>, Error> {
        let name = self.text(&format!("{part}_FORMAT"));
        let Some(name) = name.as_deref().or(both) else {
            return Ok(None);
        };
        self.with_options(part, FormatInfo::plain(Format::named(name)?))
            .map(Some)
    }

    fn with_options(&self, part: &str, mut info: FormatInfo) -> Result<FormatInfo, Error> {
        if matches!(info.format, Format::Protobuf | Format::ProtobufNosr) {
            info.properties
                .insert(UNWRAP_PRIMITIVES.to_owned(), "true".to_owned());
        }

        if let Some(envelope) = self.text("ENVELOPE").filter(|_| part == "VALUE") {
            if !envelope.eq_ignore_ascii_case("DEBEZIUM")
                || !(info.format == Format::Json || info.format.infers_schema())
            {
                return Err(Error::new(format!(
                    "ENVELOPE cannot be '{envelope}' in the format {}.",
                    info.format
                ))
                .advise("It can be 'DEBEZIUM', in JSON, JSON_SR, AVRO or PROTOBUF."));
            }
            let envelope = self
                .text("ENCODINGS")
                .map_or("debezium".to_owned(), |list| format!("debezium {list}"));
            info.properties.insert(super::ENVELOPE.to_owned(), envelope);
        }

        if part == "VALUE"
            && self.value("ENCODINGS").is_some()
            && !(info.is_debezium() && matches!(info.format, Format::Json | Format::Protobuf))
        {
            return Err(Error::new(
                "ENCODINGS needs ENVELOPE='DEBEZIUM', and the format JSON or PROTOBUF.",
            )
            .advise("In AVRO and JSON_SR, the schema tells the units and scales."));
        }

        if let Some(delimiter) = self.delimiter(part)? {
            info.properties.insert("delimiter".to_owned(), delimiter);
        }
        let old = self
            .text("VALUE_AVRO_SCHEMA_FULL_NAME")
            .filter(|_| part == "VALUE");

        if let Some(name) = self.text(&format!("{part}_SCHEMA_FULL_NAME")).or(old) {
            if name.trim().is_empty() {
                return Err(Error::new(
                    "fullSchemaName cannot be empty. Format configuration: {fullSchemaName=}",
                ));
            }
            info.properties.insert("fullSchemaName".to_owned(), name);
        }

        if let Some(id) = self.number(&format!("{part}_SCHEMA_ID"))? {
            info.properties
                .insert("schemaId".to_owned(), id.to_string());
        }

        if let Some(nulls) = self.text(&format!("{part}_PROTOBUF_NULLABLE_REPRESENTATION")) {
            if !["optional", "wrapper"].contains(&nulls.to_lowercase().as_str()) {
                return Err(Error::new(format!(
                    "Invalid value {nulls} for property {part}_PROTOBUF_NULLABLE_REPRESENTATION: \
                     String must be one of: OPTIONAL, WRAPPER, null"
                )));
            }
            info.properties
                .insert("nullableRepresentation".to_owned(), nulls.to_lowercase());
        }
        Ok(info)
    }

    fn delimiter(&self, part: &str) -> Result<Option<String>, Error> {
        let name = format!("{part}_DELIMITER");
        let delimiter = self.text(&name);
        delimiter
            .as_deref()
            .map_or(Ok(()), |delimiter| check_delimiter(&name, delimiter))?;
        Ok(delimiter)
    }

    fn window(&self) -> Result<Option<WindowInfo>, Error> {
        let size = self
            .text("WINDOW_SIZE")
            .map(|text| seconds(&text))
            .transpose()?;
        let Some(name) = self.text("WINDOW_TYPE") else {
            return Ok(None);
        };

        let kind = match name.to_uppercase().as_str() {
            "SESSION" => WindowKind::Session,
            "TUMBLING" => WindowKind::Tumbling,
            "HOPPING" => WindowKind::Hopping,
            _ => {
                let near = nearest(&name, ["SESSION", "TUMBLING", "HOPPING"]);
                let message = format!(
                    "Invalid value {name} for property WINDOW_TYPE: String must be one of: \
                     SESSION, HOPPING, TUMBLING, null"
                );
                return Err(Error::new(message).suggest(near));
            }
        };

        match (kind, size) {
            (WindowKind::Session, Some(_)) => Err(Error::new(
                "'WINDOW_SIZE' should not be set for SESSION windows.",
            )),
            (WindowKind::Tumbling | WindowKind::Hopping, None) => Err(Error::new(format!(
                "{} windows require 'WINDOW_SIZE' to be provided in the WITH clause. For \
                 example: 'WINDOW_SIZE'='10 SECONDS'",
                name.to_uppercase()
            ))),
            _ => Ok(Some(WindowInfo { kind, size })),
        }
    }
}

/// Reads a length such as `10 SECONDS`.
fn seconds(text: &str) -> Result<f64, Error> {
    let span = text.trim().split_once(' ').and_then(|(count, unit)| {
        Some(Span {
            count: count.parse().ok()?,
            unit: TimeUnit::named(unit.trim())?,
        })
    });
    let invalid = || {
        Error::new(format!(
            "Configuration WINDOW_SIZE is invalid: Invalid duration: '{text}'. Use something \
             like '10 SECONDS'"
        ))
    };
    span.map(|span| span.milliseconds() as f64 / 1000.0)
        .ok_or_else(invalid)
}

fn check_delimiter(name: &str, delimiter: &str) -> Result<(), Error> {
    let problem = if delimiter.trim().is_empty() {
        "Delimiter cannot be empty, if you meant to have a tab or space for delimiter, please \
         use the special values 'TAB' or 'SPACE'"
            .to_owned()
    } else if delimiter.chars().count() == 1 || matches!(delimiter, "TAB" | "SPACE") {
        return Ok(());
    } else {
        format!(
            "Invalid delimiter value: '{delimiter}'. Delimiter must be a single character or \
             TAB,SPACE"
        )
    };
    Err(Error::new(format!(
        "Failed to prepare statement: Configuration {name} is invalid: {problem}\nExample valid value: ';'"
    )))
}
