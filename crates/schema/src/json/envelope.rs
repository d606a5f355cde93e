//! What Connect's `JsonConverter` writes with `schemas.enable=true`, its default:
//! `{"schema": …, "payload": …}`.
//!
//! A payload cannot be read without its schema: a decimal is base64, a date is a number, and a map
//! may be a list of pairs. [`Envelope::payload`] turns it into plain JSON. It validates nothing, so
//! a value that does not fit its schema stays as it is.
use super::{Dialect, Json, Writer};
use crate::data::Decimal;
use base64::{Engine, engine::general_purpose::STANDARD};

/// Limits the digits and the scale of a decimal, because printing takes time in proportion to the
/// square of its length.
const MAX_DIGITS: u32 = 1000;
const NANOS_PER_MS: i64 = 1_000_000;
const DAY_MS: i64 = 86_400_000;
/// Debezium's type for a NUMERIC without a scale.
pub const VARIABLE_SCALE: &str = "VariableScaleDecimal";
const NULL: &Json<'static> = &Json::Null;

/// Why a payload has no plain form.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// A decimal cannot be read.
    #[error("a decimal has no scale, is not base64, or is too long")]
    Decimal,
    /// A map is a list, and has an entry that is no list of two values.
    #[error("an entry of a map is not a pair")]
    MapEntry,
    /// The key of a map is nested too deeply.
    #[error(transparent)]
    MapKey(#[from] super::Error),
}

/// The type as which a reader wants a payload, or a part of it.
pub trait Target {
    /// Returns how its decimals and times are written.
    fn form(&self) -> Form;

    /// Returns the type of the elements of an array or the values of a map, and otherwise itself.
    fn items(&self) -> &dyn Target;

    /// Returns the type of a member of an object, or `None` if the reader does not want it.
    fn member(&self, name: &str) -> Option<&dyn Target>;
}

/// How a [`Target`] takes the logical types of Connect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    /// Dates and times are text, with all their digits.
    Text,
    /// Dates and times are milliseconds.
    Milliseconds,
    /// Dates and times are days.
    Days,
    /// A decimal stays base64.
    Bytes,
    /// A decimal with a scale of its own stays an object.
    Struct,
    /// Dates and times keep their numbers.
    Other,
}

/// Takes everything, with dates and times as text.
struct PlainJson;

impl Target for PlainJson {
    fn form(&self) -> Form {
        Form::Text
    }

    fn items(&self) -> &dyn Target {
        self
    }

    fn member(&self, _name: &str) -> Option<&dyn Target> {
        Some(self)
    }
}

/// A key or a value that has its schema with it.
#[derive(Debug)]
pub struct Envelope<'a>(Json<'a>);

impl<'a> Envelope<'a> {
    /// Rules nearly all other data out without parsing it.
    #[inline]
    pub fn may_be(bytes: &[u8]) -> bool {
        let [b'{', rest @ ..] = bytes else {
            return false;
        };
        let rest = rest.trim_ascii_start();
        // A tool that sorts names puts the payload first.
        begins_with_schema(rest) || (rest.starts_with(b"\"payload\"") && ends_with_schema(rest))
    }

    /// Returns `None` unless the bytes are an object of exactly a payload and a schema of Connect,
    /// which may be null.
    pub fn parse(bytes: &'a [u8]) -> Option<Self> {
        Self::may_be(bytes).then_some(())?;
        let json = Json::parse(str::from_utf8(bytes).ok()?).ok()?;
        let schema = json.get("schema")?;
        let is_envelope = matches!(&json, Json::Object(members) if members.len() == 2)
            && json.get("payload").is_some()
            && (matches!(schema, Json::Null) || ConnectSchema(schema).is_valid());
        is_envelope.then_some(Self(json))
    }

    /// Returns the payload as plain JSON, with dates and times as text. It fails if a decimal
    /// cannot be read.
    pub fn payload(&self) -> Result<String, Error> {
        self.payload_as(&PlainJson)
    }

    /// Returns the payload as the format JSON has a value of this type. Fields that the type lacks
    /// are null.
    pub fn payload_as(&self, target: &dyn Target) -> Result<String, Error> {
        plain(member(&self.0, "payload"), self.schema(), target)
    }

    /// Whether the schema is not null.
    pub fn has_schema(&self) -> bool {
        !matches!(self.schema().0, Json::Null)
    }

    /// Returns the schema of the payload, which may be null.
    pub fn schema(&self) -> ConnectSchema<'_> {
        ConnectSchema(member(&self.0, "schema"))
    }

    /// Returns the payload's field of this name, in any case.
    pub fn field(&self, name: &str) -> Option<&Json<'_>> {
        let Json::Object(fields) = member(&self.0, "payload") else {
            return None;
        };
        fields
            .iter()
            .find(|(known, _)| known.eq_ignore_ascii_case(name))
            .map(|(_, value)| value)
    }
}

#[inline]
fn begins_with_schema(bytes: &[u8]) -> bool {
    let value = bytes
        .strip_prefix(b"\"schema\"")
        .and_then(|rest| rest.trim_ascii_start().strip_prefix(b":"));
    matches!(value.map(<[u8]>::trim_ascii_start), Some([b'{' | b'n', ..]))
}

fn ends_with_schema(bytes: &[u8]) -> bool {
    let last_value = bytes
        .trim_ascii_end()
        .strip_suffix(b"}")
        .map(<[u8]>::trim_ascii_end);
    matches!(last_value, Some([.., b'}' | b'l']))
        && str::from_utf8(bytes).is_ok_and(|text| text.contains("\"schema\""))
}

/// A schema as the converter writes it. What it lacks is null or empty.
#[derive(Clone, Copy, Debug)]
pub struct ConnectSchema<'j>(&'j Json<'j>);

impl<'j> ConnectSchema<'j> {
    /// Returns its type, such as `int64` or `struct`.
    pub fn type_name(self) -> Option<&'j str> {
        text(self.0, "type")
    }

    /// Returns the name of its logical type of Connect or Debezium, without the package.
    pub fn logical_type(self) -> Option<&'j str> {
        let name = text(self.0, "name")?;
        // Debezium's `Date`, `Time` and `Timestamp` have the units of Connect's.
        [
            "org.apache.kafka.connect.data.",
            "io.debezium.time.",
            "io.debezium.data.",
        ]
        .iter()
        .find_map(|prefix| name.strip_prefix(*prefix))
    }

    /// Whether it is a time of day or a timestamp, in any unit.
    pub fn is_time(self) -> bool {
        self.logical_type().and_then(time_unit).is_some()
    }

    /// Returns a parameter that counts digits, such as `scale`.
    pub fn digit_parameter(self, name: &str) -> Option<i32> {
        digit_count(member(self.0, "parameters"), name)
    }

    /// Returns the schema of the elements of an array.
    #[must_use]
    pub fn items(self) -> Self {
        Self(member(self.0, "items"))
    }

    /// Returns the schema of the values of a map.
    #[must_use]
    pub fn values(self) -> Self {
        Self(member(self.0, "values"))
    }

    /// Returns the schemas of the fields of a struct.
    pub fn fields(self) -> impl Iterator<Item = Self> {
        let fields = match member(self.0, "fields") {
            Json::Array(fields) => &fields[..],
            _ => &[],
        };
        fields.iter().map(Self)
    }

    /// Returns its name, if it is a field of a struct.
    pub fn field_name(self) -> Option<&'j str> {
        text(self.0, "field")
    }

    fn is_valid(self) -> bool {
        match self.type_name() {
            Some(
                "boolean" | "int8" | "int16" | "int32" | "int64" | "float" | "double" | "string"
                | "bytes",
            ) => true,
            Some("array") => self.items().is_valid(),
            Some("map") => self.values().is_valid(),
            Some("struct") => {
                let is_field = |field: Self| field.field_name().is_some() && field.is_valid();
                self.logical_type() == Some(VARIABLE_SCALE) || self.fields().all(is_field)
            }
            _ => false,
        }
    }
}

fn member<'j>(json: &'j Json<'j>, name: &str) -> &'j Json<'j> {
    json.get(name).unwrap_or(NULL)
}

fn text<'j>(json: &'j Json<'j>, name: &str) -> Option<&'j str> {
    match json.get(name)? {
        Json::String(text) => Some(text),
        Json::Number(digits) => Some(digits),
        _ => None,
    }
}

#[derive(Clone, Copy)]
enum TimeKind {
    Date,
    TimeOfDay,
    Timestamp,
}

/// Returns the kind of a time or a timestamp, and how many of its units make a millisecond.
fn time_unit(logical_type: &str) -> Option<(TimeKind, i64)> {
    Some(match logical_type {
        "Time" => (TimeKind::TimeOfDay, 1),
        "MicroTime" => (TimeKind::TimeOfDay, 1000),
        "NanoTime" => (TimeKind::TimeOfDay, NANOS_PER_MS),
        "Timestamp" => (TimeKind::Timestamp, 1),
        "MicroTimestamp" => (TimeKind::Timestamp, 1000),
        "NanoTimestamp" => (TimeKind::Timestamp, NANOS_PER_MS),
        _ => return None,
    })
}

fn digit_count(json: &Json<'_>, name: &str) -> Option<i32> {
    let number: i32 = text(json, name)?.parse().ok()?;
    (number.unsigned_abs() <= MAX_DIGITS).then_some(number)
}

fn plain(
    value: &Json<'_>,
    schema: ConnectSchema<'_>,
    target: &dyn Target,
) -> Result<String, Error> {
    let mut json = String::new();
    write(
        &mut Writer::new(&mut json, &Dialect::SQL),
        value,
        schema,
        target,
    )?;
    Ok(json)
}

fn write(
    out: &mut Writer<'_, String>,
    value: &Json<'_>,
    schema: ConnectSchema<'_>,
    target: &dyn Target,
) -> Result<(), Error> {
    let is_map = schema.type_name() == Some("map");
    let form = target.form();
    match (value, schema.logical_type()) {
        (Json::String(base64), Some("Decimal")) if form != Form::Bytes => {
            out.raw(&decimal(base64, member(schema.0, "parameters"))?);
        }
        (Json::Object(_), Some(VARIABLE_SCALE)) if form != Form::Struct => {
            out.raw(&decimal(text(value, "value").unwrap_or_default(), value)?);
        }
        (Json::Number(digits), Some(name)) => {
            out.raw(time(digits, name, form).as_deref().unwrap_or(digits));
        }
        (Json::Array(entries), _) if is_map => out.object(entries, |out, entry| {
            let pair = if let Json::Array(pair) = entry {
                &pair[..]
            } else {
                &[]
            };
            let [key, value] = pair else {
                return Err(Error::MapEntry);
            };
            let key = plain(key, ConnectSchema(member(schema.0, "keys")), &PlainJson)?;
            match Json::parse(&key)? {
                Json::String(name) => out.key(&name),
                _ => out.key(&key),
            }
            write(out, value, schema.values(), target.items())
        })?,
        (Json::Array(items), _) => {
            out.array(items, |out, item| {
                write(out, item, schema.items(), target.items())
            })?;
        }
        (Json::Object(members), _) => {
            // The converter writes fields in the order of their schema.
            let mut in_order = schema.fields();
            out.object(members, |out, (name, value)| {
                out.key(name);
                let mut candidates = in_order.next().into_iter().chain(schema.fields());
                let field = candidates.find(|field| field.field_name() == Some(&**name));
                let (value, target) = target.member(name).map_or((NULL, target), |it| (value, it));
                write(out, value, field.unwrap_or_else(|| schema.values()), target)
            })?;
        }
        (scalar, _) => out.raw(&scalar.to_string()),
    }
    Ok(())
}

fn decimal(base64: &str, parameters: &Json<'_>) -> Result<String, Error> {
    let bytes = STANDARD
        .decode(base64)
        .ok()
        .filter(|bytes| (1..=MAX_DIGITS as usize).contains(&bytes.len()));
    let (bytes, scale) = bytes
        .zip(digit_count(parameters, "scale"))
        .ok_or(Error::Decimal)?;
    Ok(Decimal::from_signed_bytes(&bytes, scale).to_plain_string())
}

/// Returns the JSON of a date or a time, or `None` if the number stays as it is.
fn time(digits: &str, logical_type: &str, form: Form) -> Option<String> {
    let number: i64 = digits.parse().ok()?;
    let (kind, ms, per_ms) = if logical_type == "Date" {
        (TimeKind::Date, number.checked_mul(DAY_MS)?, 1)
    } else {
        let (kind, per_ms) = time_unit(logical_type)?;
        (kind, number.div_euclid(per_ms), per_ms)
    };
    let text = match (form, kind) {
        (Form::Milliseconds, _) => return Some(ms.to_string()),
        (Form::Days, _) => return Some(ms.div_euclid(DAY_MS).to_string()),
        (Form::Text, TimeKind::Date) => date_text(ms)?,
        (Form::Text, TimeKind::Timestamp) => format!("{}T{}", date_text(ms)?, clock_text(ms)),
        (Form::Text, TimeKind::TimeOfDay) if (0..DAY_MS).contains(&ms) => clock_text(ms),
        _ => return None,
    };

    // The leading 1 keeps the zeros of the digits below a millisecond.
    let fraction = (per_ms + number.rem_euclid(per_ms)).to_string();
    Some(format!("\"{text}{}\"", &fraction[1..]))
}

fn date_text(ms: i64) -> Option<String> {
    let days = i32::try_from(ms.div_euclid(DAY_MS)).ok()?;
    Some(java::time::date(days).ok()?.to_string())
}

/// Returns the time of day, as in `10:15:30.123`.
fn clock_text(ms: i64) -> String {
    let of_day = ms.rem_euclid(DAY_MS);
    let seconds = of_day / 1000;
    format!(
        "{:02}:{:02}:{:02}.{:03}",
        seconds / 3600,
        seconds / 60 % 60,
        seconds % 60,
        of_day % 1000
    )
}
