//! Reads Debezium's change events as the rows of a table.
//!
//! Units and scales come from the event's schema, or else from the table's ENCODINGS. They are
//! never guessed.
use super::{
    Codec, Topic, exact, first_json, from_json, json::Json, registered::position, time_of_day,
};
use crate::{
    catalogue::{ColumnEncoding, ENVELOPE, Format, FormatInfo},
    eval::RowError,
    text::{Error, Field, SqlType},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use ksql_plan::envelope::{Envelope, column_of};
use schema::data::{Decimal, Kind, Schema, Value};
use std::sync::Arc;

const YEAR_10000_MS: u64 = 253_402_300_800_000;
/// Limits the bytes and the scale of a decimal, because rescaling takes quadratic time.
const MAX_DECIMAL_SIZE: usize = 1000;

#[derive(Debug)]
pub(super) struct Events {
    /// Reads the fields `op` and `after`. In Protobuf, a time with an encoding is a number there.
    codec: Codec,
    columns: Vec<Field>,
    encodings: Vec<Option<ColumnEncoding>>,
}

/// Returns a codec that finds these columns in the field `after`.
pub(super) fn codec(
    info: &FormatInfo,
    columns: Vec<Field>,
    topic: Topic<'_>,
) -> Result<Codec, Error> {
    let encodings = info.encodings(&columns)?;
    let mut info = info.clone();
    let mut written = columns.clone();
    info.properties.remove(ENVELOPE);
    for (column, encoding) in written.iter_mut().zip(&encodings) {
        if let (Format::Protobuf, Some(ColumnEncoding::TimeUnits(_))) = (info.format, encoding) {
            column.kind = as_numbers(&column.kind);
        }
    }

    let fields = [
        ("OP", SqlType::String),
        ("AFTER", SqlType::Struct(written.into())),
    ];
    let fields = fields.map(|(name, kind)| Field {
        name: name.to_owned(),
        kind,
    });
    let events = Events {
        codec: Codec::for_topic(&info, &[], fields.into(), topic)?,
        columns: columns.clone(),
        encodings,
    };
    Ok(Codec {
        format: info.format,
        columns,
        events: Some(Arc::new(events)),
        ..Codec::internal(Vec::new())
    })
}

fn as_numbers(kind: &SqlType) -> SqlType {
    if let SqlType::Array(element) = kind {
        SqlType::array(as_numbers(element))
    } else {
        SqlType::Bigint
    }
}

impl Events {
    /// Returns the row after a change, and `None` for a deletion.
    pub(super) fn read(&self, bytes: &[u8]) -> Result<Option<Vec<Value>>, RowError> {
        let Some(mut event) = self.event(bytes)? else {
            return Ok(None);
        };
        match (event.pop(), event[0].as_str()) {
            (_, Some("d")) => Ok(None),
            (Some(Value::Struct(row)), Some("c" | "r" | "u")) => {
                for (column, value) in self.columns.iter().zip(&row) {
                    check(value).map_err(|error| format!("{}: {error}", column.name))?;
                }
                Ok(Some(row.into()))
            }
            (_, Some("t")) => Err(
                "the source table was truncated, which deletes no rows here; to drop them, \
                 capture it into a new topic"
                    .into(),
            ),
            (_, Some(op)) => Err(format!(
                "the change event with op '{op}' has no row in its field `after`"
            )
            .into()),
            (_, None) => Err("this is no change event of Debezium: it has no field `op`".into()),
        }
    }

    /// Returns the fields `op` and `after`.
    fn event(&self, bytes: &[u8]) -> Result<Option<Vec<Value>>, RowError> {
        let Some(registered) = &self.codec.registered else {
            return self.json_event(bytes);
        };
        let mut event = registered.read(bytes, &self.codec.columns, false)?;
        if let (Format::Protobuf, Some([_, Value::Struct(row)])) =
            (self.codec.format, event.as_deref_mut())
        {
            let schema = registered
                .decode(bytes)
                .map_err(|error| error.to_string())?
                .schema;
            schema.map_or(Ok(()), |schema| check_units(&schema, &self.codec.columns))?;
            for ((value, column), encoding) in
                row.iter_mut().zip(&self.columns).zip(&self.encodings)
            {
                if let Some(ColumnEncoding::TimeUnits(units)) = encoding {
                    *value = time(value, &column.kind, *units)?;
                }
            }
        }
        Ok(event)
    }

    fn json_event(&self, bytes: &[u8]) -> Result<Option<Vec<Value>>, RowError> {
        let envelope = Envelope::parse(bytes);
        if let (Some(envelope), Some(kind)) = (
            envelope.as_ref().filter(|it| it.has_schema()),
            &self.codec.payload,
        ) {
            return self
                .codec
                .read_json(Json::parse(&envelope.payload_as(kind)?)?);
        }

        let json = first_json(str::from_utf8(bytes).map_err(|_| "this is not UTF-8")?)?;
        let members = match json
            .get("payload")
            .filter(|_| envelope.is_some())
            .unwrap_or(&json)
        {
            Json::Null => return Ok(None),
            Json::Object(members) => members,
            other => return Err(format!("{other} is not an object").into()),
        };

        let field = |name: &str| {
            members
                .iter()
                .find(|it| it.0.eq_ignore_ascii_case(name))
                .map(|it| &it.1)
        };
        let op = field("op")
            .map(|op| from_json(op, &SqlType::String))
            .transpose()?;
        let after = field("after")
            .map(|after| decode_row(after, &self.columns, &self.encodings))
            .transpose()?;
        Ok(Some(vec![
            op.unwrap_or_default(),
            after.unwrap_or_default(),
        ]))
    }
}

fn unknown_unit(name: &str) -> RowError {
    format!(
        "the event does not tell the unit of this time; declare ENCODINGS='{name}=micros', or \
         millis or nanos"
    )
    .into()
}

/// Refuses a time that a schema of Protobuf has as a plain number.
fn check_units(schema: &Schema, columns: &[Field]) -> Result<(), RowError> {
    for Field { name, kind } in columns {
        let Some((fields, index)) = schema.fields().zip(position(schema, name)) else {
            continue;
        };
        let (mut schema, mut kind): (&Schema, &SqlType) = (&fields[index].schema, kind);
        while let (Kind::Array(items), SqlType::Array(element)) = (schema.kind(), kind) {
            (schema, kind) = (&**items, &**element);
        }
        let has_unit = schema.name().is_some_and(|name| name.contains("Time"));
        match (schema.kind(), kind) {
            (_, SqlType::Struct(columns)) => check_units(schema, columns)?,
            (Kind::Int64, SqlType::Time | SqlType::Timestamp) if !has_unit => {
                return Err(unknown_unit(name));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Turns numbers into times.
fn time(value: &Value, kind: &SqlType, units: i64) -> Result<Value, RowError> {
    Ok(match (value, kind) {
        (Value::Array(items), SqlType::Array(kind)) => Value::Array(
            items
                .iter()
                .map(|item| time(item, kind, units))
                .collect::<Result<_, _>>()?,
        ),
        (Value::Int64(number), SqlType::Time) => {
            time_of_day(number.div_euclid(units).try_into().unwrap_or(-1))?
        }
        (Value::Int64(number), _) => Value::Timestamp(number.div_euclid(units)),
        _ => value.clone(),
    })
}

fn decode_row(
    json: &Json<'_>,
    columns: &[Field],
    encodings: &[Option<ColumnEncoding>],
) -> Result<Value, RowError> {
    let Json::Object(members) = json else {
        return from_json(json, &SqlType::Struct(columns.into()));
    };
    let mut row = vec![Value::Null; columns.len()];
    for (index, column @ Field { name, kind }) in columns.iter().enumerate() {
        let is_own = |member: &str| {
            member.eq_ignore_ascii_case(name) && column_of(member, columns) == Some(column)
        };
        let exact = members.iter().rfind(|it| it.0 == *name);
        if let Some((_, json)) = exact.or_else(|| members.iter().rfind(|it| is_own(&it.0))) {
            let value = decode(json, (name, kind), encodings.get(index).copied().flatten());
            row[index] = value.map_err(|error| format!("{name}: {error}"))?;
        }
    }
    Ok(Value::Struct(row.into()))
}

/// Reads a value of JSON without a schema.
fn decode(
    json: &Json<'_>,
    (name, kind): (&str, &SqlType),
    encoding: Option<ColumnEncoding>,
) -> Result<Value, RowError> {
    use SqlType::{Bigint, Double, Integer, Time, Timestamp};
    match (json, kind, encoding) {
        (Json::Object(_), SqlType::Struct(columns), _) => decode_row(json, columns, &[]),
        (Json::Array(items), SqlType::Array(kind), _) => Ok(Value::Array(
            items
                .iter()
                .map(|item| decode(item, (name, kind), encoding))
                .collect::<Result<_, _>>()?,
        )),
        (Json::Number(_), _, Some(ColumnEncoding::TimeUnits(units))) => {
            time(&from_json(json, &Bigint)?, kind, units)
        }
        (Json::Number(_), Time | Timestamp, _) => Err(unknown_unit(name)),
        (
            Json::String(text),
            SqlType::Decimal { precision, scale },
            Some(ColumnEncoding::Base64(own)),
        ) => exact(&base64_decimal(text, own.into())?, *precision, *scale),
        (Json::Object(_), SqlType::Decimal { precision, scale }, _)
            if let (Some(Json::String(text)), Some(Json::Number(own))) =
                (json.get("value"), json.get("scale")) =>
        {
            exact(
                &base64_decimal(text, own.parse().unwrap_or(i32::MAX))?,
                *precision,
                *scale,
            )
        }
        // Some numbers, such as 1234, are base64 too. JSON has no number for an infinite double.
        (Json::String(text), Integer | Bigint | Double | SqlType::Decimal { .. }, None)
            if STANDARD.decode(&**text).is_ok() && !(*kind == Double && text == "Infinity") =>
        {
            let advice = format!(
                "declare a DECIMAL with ENCODINGS='{name}=base64(scale)', or '{name}=string'"
            );
            Err(format!("the event does not tell which number {json} is; {advice}").into())
        }
        _ => from_json(json, kind),
    }
}

fn base64_decimal(text: &str, scale: i32) -> Result<Decimal, RowError> {
    let found = STANDARD
        .decode(text)
        .ok()
        .and_then(|bytes| decimal(&bytes, scale));
    found.ok_or_else(|| format!("'{text}' is no decimal in base64 with the scale {scale}").into())
}

/// Returns the decimal with these unscaled digits, unless it is too large.
pub(super) fn decimal(bytes: &[u8], scale: i32) -> Option<Decimal> {
    let fits = (1..=MAX_DECIMAL_SIZE).contains(&bytes.len())
        && scale.unsigned_abs() as usize <= MAX_DECIMAL_SIZE;
    fits.then(|| Decimal::from_signed_bytes(bytes, scale))
}

/// Refuses an infinite time, and the placeholder for a value in PostgreSQL's TOAST storage.
fn check(value: &Value) -> Result<(), RowError> {
    const NO_TIME: &str = "is no time before the year 10000; check its unit, or declare a BIGINT";
    const NO_VALUE: &str = "the event lacks a long value that has not changed; set REPLICA IDENTITY FULL on the \
         source table";
    match value {
        Value::Timestamp(time) if time.unsigned_abs() >= YEAR_10000_MS => {
            Err(format!("{time} {NO_TIME}").into())
        }
        _ if is_placeholder(value) => Err(NO_VALUE.into()),
        Value::Array(items) | Value::Struct(items) => items.iter().try_for_each(check),
        Value::Map(entries) => entries.iter().try_for_each(|(_, value)| check(value)),
        _ => Ok(()),
    }
}

fn is_placeholder(value: &Value) -> bool {
    const PLACEHOLDER: &[u8] = b"__debezium_unavailable_value";
    /// Its forms for `bytea`, `hstore` and arrays as text, and the element of `uuid[]`.
    const TEXTS: [&str; 5] = [
        "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
        r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#,
        r#"["__debezium_unavailable_value"]"#,
        r#"["b68a35a7-17ad-35b3-af2a-ae46edb4545a"]"#,
        "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
    ];

    match value {
        // An array of integers gets one element for each byte.
        Value::Array(items) => items
            .iter()
            .map(Value::as_i64)
            .eq(PLACEHOLDER.iter().map(|byte| Some(i64::from(*byte)))),
        _ if value.as_str().is_some_and(|text| TEXTS.contains(&text)) => true,
        _ => value.as_bytes().or(value.as_str().map(str::as_bytes)) == Some(PLACEHOLDER),
    }
}
