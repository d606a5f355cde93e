//! Pure: reads and writes the keys and values of records.
//!
//! A [`Codec`] knows the columns that a key or a value consists of. What cannot be read is an error
//! of the record.
mod debezium;
mod delimited;
mod envelopes;
mod examples;
mod fields;
mod fractions;
mod objects;
mod postgres_values;
mod registered;
mod resolution;
mod sampled;

pub use envelopes::may_mean_payload;
pub use examples::parse_exactly;
pub use fractions::{CUT_FRACTION, FractionLog};
pub use ksql_plan::json;
pub use postgres_values::POSTGRES_VALUES;
pub use registered::{Topic, for_shared_topic, format_of, schema_codec};
pub use sampled::SAMPLED;

use crate::{
    catalogue::{Feature, Format, FormatInfo},
    eval::{Rounding, RowError, parse_date, parse_time, parse_timestamp},
    text::{Error, Field, SqlType},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use fields::Fields;
use json::{Dates, Json};
use ksql_plan::envelope::Envelope;
use objects::Objects;
use registered::RegistryCodec;
use schema::data::{Decimal, Value};
use std::{borrow::Cow, sync::Arc};

/// Serializes and deserializes the key columns or the value columns of a record.
#[derive(Clone, Debug)]
pub struct Codec {
    format: Format,
    columns: Vec<Field>,
    /// Whether the only column is written without a record around it.
    bare: bool,
    delimiter: char,
    /// The type of all columns together, if they may mean the payload of Connect's envelope.
    payload: Option<SqlType>,
    /// Whether the columns of JSON were inferred from a sample.
    is_sampled: bool,
    /// Whether some columns need the conversions of [`POSTGRES_VALUES`].
    has_postgres_values: bool,
    trims_decimals: bool,
    /// For formats of the registry.
    registered: Option<Arc<RegistryCodec>>,
    /// For the formats whose records are JSON objects.
    objects: Option<Arc<Objects>>,
    /// For records of Avro and Protobuf.
    fields: Option<Arc<Fields>>,
    /// Reads Debezium's change events, if the columns are in those.
    events: Option<Arc<debezium::Events>>,
    fractions: Option<fractions::FractionWatch>,
}

impl Codec {
    /// For formats without a registry.
    pub fn new(
        info: &FormatInfo,
        features: &[Feature],
        columns: Vec<Field>,
    ) -> Result<Self, Error> {
        Self::for_topic(
            info,
            features,
            columns,
            Topic {
                registry: None,
                name: "",
                is_key: false,
            },
        )
    }

    /// For the keys or the values of a topic.
    pub fn for_topic(
        info: &FormatInfo,
        features: &[Feature],
        columns: Vec<Field>,
        topic: Topic<'_>,
    ) -> Result<Self, Error> {
        if info.is_debezium() {
            return debezium::codec(info, columns, topic);
        }
        let delimiter = match info.properties.get("delimiter").map(String::as_str) {
            None => ',',
            Some("TAB") => '\t',
            Some("SPACE") => ' ',
            Some(other) => other.chars().next().unwrap_or(','),
        };
        let bare = columns.len() == 1 && features.contains(&Feature::UnwrapSingles);

        // What has no columns is not looked at.
        let format = if columns.is_empty() {
            Format::None
        } else {
            info.format
        };
        let registered = if columns.is_empty() {
            None
        } else {
            RegistryCodec::new(info, topic, &columns, bare)?
        };
        let registered = registered.map(Arc::new);
        let whole = if bare {
            columns[0].kind.clone()
        } else {
            SqlType::Struct(columns.clone().into())
        };
        let payload = Some(whole).filter(|whole| format == Format::Json && may_mean_payload(whole));
        let is_sampled = format == Format::Json && info.properties.contains_key(SAMPLED);
        let has_postgres_values = info.properties.contains_key(POSTGRES_VALUES)
            && columns
                .iter()
                .any(|it| postgres_values::needs_conversion(&it.kind));
        Ok(Self {
            format,
            columns,
            bare,
            delimiter,
            payload,
            is_sampled,
            has_postgres_values,
            trims_decimals: false,
            registered,
            objects: None,
            fields: None,
            events: None,
            fractions: None,
        }
        .with_readers(&|_| true))
    }

    fn with_readers(self, wanted: &dyn Fn(&Field) -> bool) -> Self {
        if self.events.is_some() {
            return self;
        }
        let is_json = self.format == Format::Json
            || self.registered.as_ref().is_some_and(|it| it.is_plain_json);
        let checks = objects::Checks {
            is_sampled: self.is_sampled,
            trims_decimals: self.trims_decimals,
            watches_fractions: self.fractions.is_some(),
        };
        let has_objects = is_json && !self.bare;
        let has_fields = matches!(
            self.format,
            Format::Avro | Format::Protobuf | Format::ProtobufNosr
        ) && !self.bare
            && !self.has_postgres_values;
        Self {
            objects: has_objects.then(|| Arc::new(Objects::new(&self.columns, wanted, checks))),
            fields: has_fields.then(|| Arc::new(Fields::new(&self.columns, wanted))),
            ..self
        }
    }

    /// Returns a codec that may read the other columns as NULL. It refuses the same records.
    pub(crate) fn reading_only(&self, wanted: &dyn Fn(&Field) -> bool) -> Self {
        let mut codec = self.clone().with_readers(wanted);
        if let Some(watch) = &mut codec.fractions {
            watch.columns.retain(wanted);
        }
        codec
    }

    /// Like [`Self::reading_only`], for a reader that trims decimals without a declared scale. They
    /// may come without their more than a hundred zeros.
    pub(crate) fn for_scan(mut self, wanted: &dyn Fn(&Field) -> bool) -> Self {
        self.trims_decimals = true;
        self.reading_only(wanted)
    }

    /// Reports each record of JSON whose fraction an integer column cuts off.
    pub(crate) fn watch_fractions(&mut self, log: FractionLog) {
        let columns = self.columns.clone();
        self.fractions = (!self.is_sampled).then_some(fractions::FractionWatch { log, columns });
        *self = self.reading_only(&|_| true);
    }

    /// Whether the bytes begin with the id of a schema, which a producer may have put into a header
    /// instead.
    pub(crate) fn has_schema_id(&self) -> bool {
        format_of(self.format).is_some()
    }

    /// Registers the schema of the columns, if the format has one.
    pub fn register(&self) -> Result<(), Error> {
        Ok(self
            .registered
            .as_ref()
            .map_or(Ok(()), |registered| registered.register())?)
    }

    /// JSON, which holds every type, for stores and internal topics.
    pub fn internal(columns: Vec<Field>) -> Self {
        let format = if columns.is_empty() {
            Format::None
        } else {
            Format::Json
        };
        Self {
            format,
            columns,
            bare: false,
            delimiter: ',',
            payload: None,
            is_sampled: false,
            has_postgres_values: false,
            trims_decimals: false,
            registered: None,
            objects: None,
            fields: None,
            events: None,
            fractions: None,
        }
        .with_readers(&|_| true)
    }

    /// Keys in stores and internal topics. Kafka's own serializers keep them in ksqlDB's order
    /// where they can.
    pub fn internal_key(columns: Vec<Field>) -> Self {
        let as_kafka = columns.iter().map(|it| &it.kind).all(|kind| {
            matches!(
                kind,
                SqlType::Integer
                    | SqlType::Bigint
                    | SqlType::Double
                    | SqlType::String
                    | SqlType::Bytes
            )
        });

        if columns.len() == 1 && as_kafka {
            Self {
                format: Format::Kafka,
                columns,
                bare: true,
                ..Self::internal(Vec::new())
            }
        } else {
            Self::internal(columns)
        }
    }

    /// The columns of a key or value; `None` for a record that has none.
    pub fn read(&self, bytes: Option<&[u8]>) -> Result<Option<Vec<Value>>, RowError> {
        let Some(bytes) = bytes else { return Ok(None) };
        if self.objects.is_some() || self.fields.is_some() {
            let mut row = vec![Value::Null; self.columns.len()];
            if self.read_quickly(bytes, &mut row) {
                return Ok(Some(row));
            }
        }
        self.read_slowly(bytes)
    }

    /// As [`read`](Self::read), with so many NULLs behind the columns.
    pub(crate) fn read_row(
        &self,
        bytes: &[u8],
        extra: usize,
    ) -> Result<Option<Arc<[Value]>>, RowError> {
        let mut row = null_row(self.columns.len() + extra);
        let slots = Arc::get_mut(&mut row).expect("the row is new");
        if let (Format::Kafka, [column]) = (self.format, &self.columns[..]) {
            read_kafka(bytes, &column.kind, &mut slots[0])?;
        } else if !self.read_quickly(bytes, slots) {
            let Some(values) = self.read_slowly(bytes)? else {
                return Ok(None);
            };
            slots
                .iter_mut()
                .zip(values)
                .for_each(|(slot, value)| *slot = value);
        }
        Ok(Some(row))
    }

    /// As [`read`](Self::read), into a row that exists. Returns whether the record has columns.
    pub(crate) fn read_into(
        &self,
        bytes: Option<&[u8]>,
        row: &mut [Value],
    ) -> Result<bool, RowError> {
        row.iter_mut()
            .for_each(|value| value.set_with(|| Value::Null));
        let Some(bytes) = bytes else { return Ok(false) };
        if let (Format::Kafka, [column]) = (self.format, &self.columns[..]) {
            read_kafka(bytes, &column.kind, &mut row[0])?;
        } else if !self.read_quickly(bytes, row) {
            let Some(values) = self.read_slowly(bytes)? else {
                return Ok(false);
            };
            row.iter_mut()
                .zip(values)
                .for_each(|(slot, value)| *slot = value);
        }
        Ok(true)
    }

    /// Reads a DELIMITED record that lacks some of the columns right before the index `end`.
    pub(crate) fn read_shorter(&self, bytes: &[u8], end: usize) -> Option<Vec<Value>> {
        let text = std::str::from_utf8(bytes)
            .ok()
            .filter(|_| self.format == Format::Delimited)?;
        delimited::read_shorter(text, &self.columns, self.delimiter, end)
    }

    /// The number of columns.
    pub(crate) fn width(&self) -> usize {
        self.columns.len()
    }

    /// Whether [`read_quickly`](Self::read_quickly) takes the usual records of this format.
    pub(crate) fn can_read_quickly(&self) -> bool {
        self.objects.is_some() || self.fields.is_some()
    }

    /// Fills a row of NULLs. Returns `false` if it gives up.
    pub(crate) fn read_quickly(&self, bytes: &[u8], row: &mut [Value]) -> bool {
        if let (Some(fields), Some(registered)) = (&self.fields, &self.registered) {
            return fields.read(registered, bytes, &self.columns, row);
        }
        let Some(objects) = self.objects.as_ref().filter(|_| !self.has_postgres_values) else {
            return false;
        };
        if self.payload.is_some() && Envelope::may_be(bytes) {
            return false;
        }
        let json = if self.format == Format::JsonSr {
            registered::without_id(bytes).ok()
        } else {
            Some(bytes)
        };
        json.is_some_and(|json| objects.read(json, row))
    }

    fn read_slowly(&self, bytes: &[u8]) -> Result<Option<Vec<Value>>, RowError> {
        if let Some(events) = &self.events {
            return events.read(bytes);
        }
        let text = || std::str::from_utf8(bytes).map_err(|_| RowError::from("this is not UTF-8"));
        match (&self.registered, self.format) {
            (Some(registered), _) if registered.is_plain_json => {
                let text = std::str::from_utf8(registered::without_id(bytes)?);
                return self.read_json(first_json(text.map_err(|_| "this is not UTF-8")?)?);
            }
            (Some(registered), _) => return registered.read(bytes, &self.columns, self.bare),
            (None, _) => {}
        }

        match self.format {
            Format::Kafka => self
                .columns
                .first()
                .map(|column| Ok(vec![from_kafka(bytes, &column.kind)?]))
                .transpose(),
            Format::Delimited => delimited::read(
                &String::from_utf8_lossy(bytes),
                &self.columns,
                self.delimiter,
            )
            .map(Some),
            // The blank lines of a file do not end a query.
            Format::Json if self.is_sampled && bytes.trim_ascii().is_empty() => Ok(None),
            Format::Json => {
                match self
                    .payload
                    .as_ref()
                    .and_then(|kind| Some((envelopes::to_unwrap(bytes, kind)?, kind)))
                {
                    Some((envelope, kind)) => {
                        self.read_json(Json::parse(&envelope.payload_as(kind)?)?)
                    }
                    None => self.read_json(first_json(text()?)?),
                }
            }
            _ => Ok(Some(Vec::new())),
        }
    }

    fn read_json(&self, mut json: Json<'_>) -> Result<Option<Vec<Value>>, RowError> {
        if let Some(watch) = &self.fractions {
            watch.check(&json, self.bare);
        }

        if self.bare {
            if self.is_sampled {
                sampled::fit(&mut json, &self.columns[0].kind)?;
            }
            return Ok(Some(vec![from_json(&json, &self.columns[0].kind)?]));
        }
        if self.is_sampled {
            sampled::fit_fields(&mut json, &self.columns)?;
        }
        match &json {
            Json::Null => Ok(None),
            Json::Object(fields) if self.has_postgres_values => {
                read_fields(fields, &self.columns, postgres_values::nearest).map(Some)
            }
            Json::Object(fields) => fields_from_json(fields, &self.columns).map(Some),
            other => Err(format!("{other} is not an object").into()),
        }
    }

    /// Appends what [`write`](Self::write) returns, for the most frequent formats and values.
    /// Returns `false` if it gives up.
    #[inline]
    pub(crate) fn try_append(&self, values: &[Value], buffer: &mut Vec<u8>) -> bool {
        match (self.format, values, &self.objects) {
            _ if self.registered.is_some() => return false,
            (Format::Kafka, [Value::Int32(number)], _) => buffer.extend(number.to_be_bytes()),
            (Format::Kafka, [Value::Int64(number)], _) => buffer.extend(number.to_be_bytes()),
            (Format::Kafka, [Value::String(text)], _) => buffer.extend_from_slice(text.as_utf8()),
            (Format::Json, _, Some(objects)) => return objects.try_append(values, buffer),
            _ => return false,
        }
        true
    }

    /// Serializes the columns of a key or value. `None` stands for a null key or value.
    pub fn write(&self, values: Option<&[Value]>) -> Result<Option<Vec<u8>>, RowError> {
        let Some(values) = values else {
            return Ok(None);
        };
        if let Some(registered) = &self.registered {
            let is_null = self.bare && values[0].is_null();
            return (!is_null)
                .then(|| registered.write(values, self.bare))
                .transpose();
        }

        match self.format {
            Format::Kafka => match values.first() {
                Some(value) => to_kafka(value),
                None => Ok(None),
            },
            Format::Delimited => {
                if self.columns.len() == 1 && values[0].is_null() {
                    return Ok(None);
                }
                delimited::write(values, self.delimiter).map(|text| Some(text.into_bytes()))
            }
            Format::Json => match &self.objects {
                Some(objects) => objects.write(values, &self.columns).map(Some),
                None if values[0].is_null() => Ok(None),
                None => {
                    let mut text = String::new();
                    json::write(&mut text, &values[0], &self.columns[0].kind, Dates::Numbers)?;
                    Ok(Some(text.into_bytes()))
                }
            },
            _ => Ok(None),
        }
    }
}

/// Returns a row of NULLs. Most keys have one column.
pub(crate) fn null_row(width: usize) -> Arc<[Value]> {
    if width == 1 {
        return Arc::new([Value::Null]);
    }
    (0..width).map(|_| Value::Null).collect()
}

/// Reads JSON as Jackson does: without a byte order mark, and up to the end of the first object,
/// array or string.
fn first_json(text: &str) -> Result<Json<'_>, RowError> {
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    if text.trim_start().starts_with(['{', '[', '"']) {
        Ok(Json::parse_start(text)?)
    } else {
        Ok(Json::parse(text)?)
    }
}

/// The milliseconds of a day as a TIME.
fn time_of_day(milliseconds: i32) -> Result<Value, RowError> {
    if (0..86_400_000).contains(&milliseconds) {
        return Ok(Value::Time(milliseconds));
    }
    Err("Time values must use number of milliseconds greater than 0 and less than 86400000.".into())
}

/// Fields by name; if there is none, by name in any case.
fn fields_from_json(
    fields: &[(Cow<'_, str>, Json<'_>)],
    columns: &[Field],
) -> Result<Vec<Value>, RowError> {
    read_fields(fields, columns, from_json)
}

fn read_fields(
    fields: &[(Cow<'_, str>, Json<'_>)],
    columns: &[Field],
    read: fn(&Json<'_>, &SqlType) -> Result<Value, RowError>,
) -> Result<Vec<Value>, RowError> {
    let column = |column: &Field| {
        let exact = fields.iter().rev().find(|(name, _)| *name == column.name);
        let found = exact.or_else(|| {
            fields
                .iter()
                .rev()
                .find(|(name, _)| name.eq_ignore_ascii_case(&column.name))
        });
        found.map_or(Ok(Value::Null), |(_, json)| {
            read(json, &column.kind)
                .map_err(|error| RowError::from(format!("{}: {error}", column.name)))
        })
    };
    columns.iter().map(column).collect()
}

/// Reads JSON as a value of a type, as leniently as ksqlDB does.
pub fn from_json(json: &Json<'_>, kind: &SqlType) -> Result<Value, RowError> {
    let wrong = || {
        RowError::from(format!(
            "Can't convert type. sourceType: {}, requiredType: {kind}",
            name(json)
        ))
    };
    let scalar = match json {
        Json::Null => return Ok(Value::Null),
        Json::Number(digits) => Some(*digits),
        Json::String(text) => Some(&**text),
        _ => None,
    };
    let number = || scalar.ok_or_else(wrong);

    // ksqlDB drops the upper digits of a number that is too large, and nobody notices.
    let small = || {
        let digits = number()?;
        let number = whole(digits).ok_or_else(wrong)?;
        i32::try_from(number)
            .map_err(|_| RowError::from(format!("{digits} is too large for {kind}")))
    };
    Ok(match kind {
        SqlType::Boolean => match json {
            Json::Boolean(value) => Value::Boolean(*value),
            _ => return Err(wrong()),
        },
        SqlType::Integer => Value::Int32(small()?),
        SqlType::Bigint => Value::Int64(whole(number()?).ok_or_else(wrong)?),
        SqlType::Double => Value::Float64(number()?.parse().map_err(|_| wrong())?),
        SqlType::Decimal { precision, scale } => {
            let decimal: Decimal = number()?.trim().parse().map_err(|_| wrong())?;
            exact(&decimal, *precision, *scale)?
        }
        SqlType::String => match json {
            Json::String(text) => Value::from(&**text),
            other => other.to_string().into(),
        },
        SqlType::Bytes => match json {
            Json::String(text) => STANDARD.decode(&**text).map_err(|_| wrong())?.into(),
            _ => return Err(wrong()),
        },
        SqlType::Date => match json {
            Json::String(text) if text.contains('-') => Value::Date(parse_date(text)?),
            _ => Value::Date(small()?),
        },
        SqlType::Time => match json {
            Json::String(text) if text.contains(':') => Value::Time(parse_time(text)?),
            _ => time_of_day(small()?)?,
        },
        SqlType::Timestamp => match json {
            Json::String(text) if text.contains('-') && text.len() > 4 => {
                Value::Timestamp(parse_timestamp(text)?)
            }
            _ => Value::Timestamp(whole(number()?).ok_or_else(wrong)?),
        },
        SqlType::Array(item) => match json {
            Json::Array(items) => Value::Array(
                items
                    .iter()
                    .map(|json| from_json(json, item))
                    .collect::<Result<_, _>>()?,
            ),
            _ => return Err(wrong()),
        },
        SqlType::Map(key_kind, value_kind) => match json {
            Json::Object(fields) => {
                let entry = |(name, json): &(Cow<'_, str>, Json<'_>)| {
                    Ok((map_key(name, key_kind)?, from_json(json, value_kind)?))
                };
                Value::unique_map(fields.iter().map(entry).collect::<Result<_, RowError>>()?)
            }
            // JSON_SR has a list of entries, unless the keys are strings.
            Json::Array(entries) if **key_kind != SqlType::String => {
                let entry = |json: &Json<'_>| {
                    let key = from_json(json.get("key").ok_or_else(wrong)?, key_kind)?;
                    Ok((
                        key,
                        from_json(json.get("value").unwrap_or(&Json::Null), value_kind)?,
                    ))
                };
                Value::unique_map(entries.iter().map(entry).collect::<Result<_, RowError>>()?)
            }
            _ => return Err(wrong()),
        },
        SqlType::Struct(columns) => match json {
            Json::Object(fields) => Value::Struct(fields_from_json(fields, columns)?.into()),
            _ => return Err(wrong()),
        },
        SqlType::Named(_) => return Err(wrong()),
    })
}

/// Reads the name of an object's member as the key of a map.
fn map_key(name: &str, kind: &SqlType) -> Result<Value, RowError> {
    match kind {
        SqlType::String => Ok(name.into()),
        SqlType::Boolean | SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_) => {
            from_json(&Json::parse(name)?, kind)
        }
        _ => from_json(&Json::String(name.into()), kind),
    }
}

fn name(json: &Json<'_>) -> &'static str {
    match json {
        Json::Null => "null",
        Json::Boolean(_) => "BooleanNode",
        Json::Number(_) => "NumericNode",
        Json::String(_) => "TextNode",
        Json::Array(_) => "ArrayNode",
        Json::Object(_) => "ObjectNode",
    }
}

/// The whole part of a number in text.
fn whole(text: &str) -> Option<i64> {
    let text = text.trim();
    text.parse().ok().or_else(|| {
        let number: f64 = text.parse().ok()?;
        if !text.starts_with(|c: char| c.is_ascii_digit() || c == '-')
            || number.abs() > i64::MAX as f64
        {
            return None;
        }

        if number.abs() < 0.5 {
            return Some(0);
        }

        // The double has only bounded the exponent. It lacks the last digits of a large number.
        text.parse::<Decimal>()
            .ok()?
            .round(0, Rounding::Down)?
            .unscaled_i128()?
            .try_into()
            .ok()
    })
}

/// A decimal that fits its column without rounding.
fn exact(decimal: &Decimal, precision: u32, scale: u32) -> Result<Value, RowError> {
    let fitted = crate::eval::fit(decimal, precision, scale)?;
    if fitted.compare(decimal).is_ne() {
        let digits = decimal.to_plain_string();
        return Err(format!(
            "Cannot fit decimal '{digits}' into DECIMAL({precision}, {scale}) without rounding."
        )
        .into());
    }
    Ok(fitted.into())
}

/// As [`from_kafka`], into a row.
#[inline]
fn read_kafka(bytes: &[u8], kind: &SqlType, slot: &mut Value) -> Result<(), RowError> {
    match (kind, <[u8; 8]>::try_from(bytes)) {
        (SqlType::Bigint, Ok(bytes)) => slot.set_with(|| Value::Int64(i64::from_be_bytes(bytes))),
        (SqlType::String, _) if slot.set_text(bytes) => {}
        _ => *slot = from_kafka(bytes, kind)?,
    }
    Ok(())
}

fn from_kafka(bytes: &[u8], kind: &SqlType) -> Result<Value, RowError> {
    let size = |expected: usize| RowError::from(format!("Size of data received is not {expected}"));
    Ok(match kind {
        SqlType::Integer => {
            Value::Int32(i32::from_be_bytes(bytes.try_into().map_err(|_| size(4))?))
        }
        SqlType::Bigint => Value::Int64(i64::from_be_bytes(bytes.try_into().map_err(|_| size(8))?)),
        SqlType::Double => {
            Value::Float64(f64::from_be_bytes(bytes.try_into().map_err(|_| size(8))?))
        }
        SqlType::String => match std::str::from_utf8(bytes) {
            Ok(text) => text.into(),
            Err(_) => Value::string(String::from_utf8_lossy(bytes)),
        },
        SqlType::Bytes => Value::from(bytes),
        other => {
            return Err(format!(
                "The 'KAFKA' format does not support type '{}'",
                other.base_name()
            )
            .into());
        }
    })
}

fn to_kafka(value: &Value) -> Result<Option<Vec<u8>>, RowError> {
    Ok(match value {
        Value::Null => None,
        Value::Int32(number) => Some(number.to_be_bytes().into()),
        Value::Int64(number) => Some(number.to_be_bytes().into()),
        Value::Float64(number) => Some(number.to_be_bytes().into()),
        Value::String(text) => Some(text.as_utf8().into()),
        Value::Bytes(bytes) => Some(bytes.to_vec()),
        other => return Err(format!("The 'KAFKA' format does not support {other:?}").into()),
    })
}

#[cfg(test)]
mod tests;
