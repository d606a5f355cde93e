//! Pure: walks the values of records, for services that take JSON.

use connect_api::{Error, Result};
use jiff::{SignedDuration, civil};
use schema::{
    data::{Kind, Value, View},
    json::{Dialect, Writer},
};
use std::borrow::Cow;

pub type Json<'a> = Writer<'a, String>;

/// A named value of a struct or a map.
pub type Member<'a> = (Cow<'a, str>, View<'a>);

/// Returns the JSON that `write` writes.
pub fn text(write: impl FnOnce(&mut Json<'_>) -> Result<()>) -> Result<String> {
    let mut text = String::new();
    write(&mut Writer::new(&mut text, &Dialect::SQL))?;
    Ok(text)
}

/// Returns the members of a struct or a map, and `None` for every other value.
pub fn members(view: View<'_>) -> Option<Vec<Member<'_>>> {
    match view.value {
        Value::Struct(_) => Some(
            view.fields()
                .map(|(name, field)| (name.as_str().into(), field))
                .collect(),
        ),
        Value::Map(entries) => {
            let (keys, schema) = match view.schema.map(|schema| schema.kind()) {
                Some(Kind::Map(keys, values)) => (Some(keys), Some(values)),
                _ => (None, None),
            };
            let members = entries.iter().map(|(key, value)| {
                (
                    name(View {
                        schema: keys,
                        value: key,
                    }),
                    View { schema, value },
                )
            });
            Some(members.collect())
        }
        _ => None,
    }
}

/// Returns the members of a record's value, which must have some to be a document or a row.
pub fn top_members(view: View<'_>) -> Result<Vec<Member<'_>>> {
    members(view).ok_or_else(|| {
        Error::new(format!(
            "the value is a {}, but it must be a struct or a map; read it with JsonConverter, or \
             wrap it with HoistField",
            view.value.java_class()
        ))
    })
}

/// Returns the elements of an array.
pub fn elements(view: View<'_>) -> impl Iterator<Item = View<'_>> {
    let schema = match view.schema.map(|schema| schema.kind()) {
        Some(Kind::Array(elements)) => Some(elements),
        _ => None,
    };
    view.value
        .as_array()
        .unwrap_or_default()
        .iter()
        .map(move |value| View { schema, value })
}

/// Returns a value as a name: a text as it is, and everything else as JSON.
pub fn name(view: View<'_>) -> Cow<'_, str> {
    match view.value {
        Value::String(text) => text.as_str().into(),
        Value::Decimal(number) => number.to_plain_string().into(),
        _ => text(|json| write_plain(json, view))
            .unwrap_or_default()
            .into(),
    }
}

/// Writes a value, with numbers for decimals, dates and times, and Base64 for bytes.
pub fn write_plain(json: &mut Json<'_>, view: View<'_>) -> Result<()> {
    write(json, view, &|json, value| {
        json.scalar(value);
        Ok(())
    })
}

/// Writes structs and maps as objects, and arrays as arrays. `scalar` writes all other values.
pub fn write(
    json: &mut Json<'_>,
    view: View<'_>,
    scalar: &dyn Fn(&mut Json<'_>, &Value) -> Result<()>,
) -> Result<()> {
    match members(view) {
        Some(members) => json.object(members, |json, (name, member)| {
            json.key(&name);
            write(json, member, scalar)
        }),
        None if view.value.as_array().is_some() => {
            json.array(elements(view), |json, element| write(json, element, scalar))
        }
        None => scalar(json, view.value),
    }
}

/// Returns a date, a time or a timestamp in ISO 8601, in UTC. Other values give `None`.
pub fn iso_text(value: &Value) -> Result<Option<String>> {
    let (millis, format) = match *value {
        Value::Date(days) => (i64::from(days) * 86_400_000, "%Y-%m-%d"),
        Value::Time(millis) => (millis.into(), "%H:%M:%S%.3f"),
        Value::Timestamp(millis) => (millis, "%Y-%m-%dT%H:%M:%S%.3fZ"),
        _ => return Ok(None),
    };
    let time = civil::date(1970, 1, 1)
        .at(0, 0, 0, 0)
        .checked_add(SignedDuration::from_millis(millis));
    match time {
        Ok(time) if time.year() > 0 => Ok(Some(time.strftime(format).to_string())),
        _ => Err(Error::new(format!(
            "the time {millis} ms after 1970 is not in the years 1 to 9999"
        ))),
    }
}
