//! Gives a value of [`ser`](super::ser) the types of a schema.
use super::{field_name, is_union, names_member, shapes};
use crate::{
    Error,
    data::{Decimal, Field, Fields, Kind, Logical, Schema, Value},
    json::{Dialect, Writer},
};

type Result<T> = std::result::Result<T, Error>;

pub(super) fn conform(value: &Value, schema: &Schema) -> Result<Value> {
    let native = shapes::to_native(value, schema);
    let value = native.as_ref().unwrap_or(value);
    let converted = match (value, schema.kind()) {
        (Value::Null, _) if schema.is_optional() => Some(Value::Null),
        (Value::Null, _) => {
            return Err(Error::data("it has no value, and the schema requires one"));
        }
        _ if schema.is_json() => {
            let mut json = String::new();
            write_json(value, &mut Writer::new(&mut json, &Dialect::STANDARD))?;
            Some(json.into())
        }
        (_, Kind::Struct(members)) if is_union(schema) => Some(union(value, members)?),
        _ if let Some(logical) = schema.logical() => logical_value(value, logical),
        (Value::Map(entries), Kind::Struct(fields)) => Some(record(entries, fields)?),
        (Value::Map(entries), Kind::Map(keys, values)) => {
            let entry =
                |(key, value): &(Value, Value)| Ok((conform(key, keys)?, conform(value, values)?));
            Some(Value::Map(
                entries.iter().map(entry).collect::<Result<_>>()?,
            ))
        }
        (Value::Array(items), Kind::Array(schema)) => Some(Value::Array(
            items
                .iter()
                .map(|item| conform(item, schema))
                .collect::<Result<_>>()?,
        )),
        (_, kind) => primitive(value, kind),
    };
    converted
        .ok_or_else(|| Error::data(format!("{} cannot be written as {schema}", describe(value))))
}

/// Writes a value for a type that contains itself. The format checks the JSON against that type.
fn write_json(value: &Value, json: &mut Writer<'_, String>) -> Result<()> {
    let member = |json: &mut Writer<'_, String>, (name, value): (&Value, &Value)| {
        json.key(
            name.as_str()
                .ok_or_else(|| Error::data("the name of a field is not text"))?,
        );
        write_json(value, json)
    };

    match (value, value.as_struct()) {
        (_, Some([variant, content])) => json.object([(variant, content)], member),
        (Value::Map(entries), _) => {
            json.object(entries.iter().map(|(name, value)| (name, value)), member)
        }
        (Value::Array(items) | Value::Struct(items), _) => {
            json.array(items, |json, item| write_json(item, json))
        }
        (scalar, _) => {
            json.scalar(scalar);
            Ok(())
        }
    }
}

fn primitive(value: &Value, kind: &Kind) -> Option<Value> {
    Some(match (value, kind) {
        (Value::Boolean(_), Kind::Boolean)
        | (Value::Int64(_), Kind::Int64)
        | (Value::Float64(_), Kind::Float64)
        | (Value::String(_), Kind::String)
        | (Value::Bytes(_), Kind::Bytes) => value.clone(),
        (Value::Int64(number), Kind::Int8) => Value::Int8((*number).try_into().ok()?),
        (Value::Int64(number), Kind::Int16) => Value::Int16((*number).try_into().ok()?),
        (Value::Int64(number), Kind::Int32) => Value::Int32((*number).try_into().ok()?),
        (Value::Float64(number), Kind::Float32) => {
            #[expect(
                clippy::cast_possible_truncation,
                reason = "the next line refuses a loss"
            )]
            let narrow = *number as f32;
            (f64::from(narrow).to_bits() == number.to_bits() || number.is_nan())
                .then_some(narrow)?
                .into()
        }
        (Value::Array(items), Kind::Bytes) => {
            let byte = |item: &Value| u8::try_from(item.as_i64()?).ok();
            items.iter().map(byte).collect::<Option<Vec<u8>>>()?.into()
        }
        _ => return None,
    })
}

fn logical_value(value: &Value, logical: Logical) -> Option<Value> {
    Some(match logical {
        Logical::Date => Value::Date(value.as_i64()?.try_into().ok()?),
        Logical::Time => Value::Time(value.as_i64()?.try_into().ok()?),
        Logical::Timestamp => Value::Timestamp(value.as_i64()?),
        Logical::Decimal { scale } => {
            let decimal: Decimal = match value {
                Value::String(text) => text.parse().ok()?,
                Value::Float64(number) => number.to_string().parse().ok()?,
                other => other.to_decimal()?,
            };
            decimal.with_scale(scale)?.into()
        }
    })
}

fn record(entries: &[(Value, Value)], fields: &Fields) -> Result<Value> {
    let mut values: Vec<Option<Value>> = vec![None; fields.len()];
    for (name, value) in entries {
        let name = name
            .as_str()
            .ok_or_else(|| Error::data("the name of a field is not text"))?;
        match fields
            .named(name)
            .or_else(|| fields.iter().find(|field| field_name(field) == name))
        {
            Some(field) => {
                let value = conform(value, &field.schema).map_err(|error| error.in_field(name))?;
                values[field.index] = Some(value);
            }
            None if value.is_null() => {}
            None => {
                return Err(Error::data(format!(
                    "the schema has no field `{name}`; add it to the schema, or mark it with \
                     `#[serde(skip)]`"
                )));
            }
        }
    }

    let complete = |(value, field): (Option<Value>, &Field)| {
        let value = value.or_else(|| field.schema.default().cloned());
        let value = value.or_else(|| field.schema.is_optional().then_some(Value::Null));
        value.ok_or_else(|| {
            Error::data(format!(
                "the field `{}` is missing, and has no default",
                field.name
            ))
        })
    };
    Ok(Value::Struct(
        values
            .into_iter()
            .zip(fields)
            .map(complete)
            .collect::<Result<_>>()?,
    ))
}

/// A variant names its member. Any other value takes the first member that can hold it.
fn union(value: &Value, members: &Fields) -> Result<Value> {
    let chosen = match value.as_struct() {
        Some([Value::String(variant), content]) => {
            let member = members
                .iter()
                .find(|member| names_member(variant, &member.name));
            member
                .map(|member| conform(content, &member.schema).map(|value| (member, value)))
                .transpose()?
        }
        _ => {
            // Text that looks like a time stays text if the union has a member for that.
            let of_same_shape = members
                .iter()
                .filter(|member| shapes::to_native(value, &member.schema).is_none());
            of_same_shape
                .chain(members)
                .find_map(|member| Some((member, conform(value, &member.schema).ok()?)))
        }
    };

    let Some((member, chosen)) = chosen else {
        let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
        return Err(Error::data(format!(
            "{} is none of {}",
            describe(value),
            names.join(", ")
        )));
    };

    let mut values = vec![Value::Null; members.len()];
    values[member.index] = chosen;
    Ok(Value::Struct(values.into()))
}

fn describe(value: &Value) -> String {
    match (value, value.as_struct()) {
        (_, Some([Value::String(variant), _])) => format!("the variant `{variant}`"),
        (Value::Int64(number), _) => number.to_string(),
        (Value::Float64(number), _) => format!("{number:?}"),
        (Value::Decimal(number), _) => number.to_string(),
        (Value::Boolean(value), _) => value.to_string(),
        (Value::String(text), _) => format!("the text `{:.40}`", text.as_str()),
        (Value::Map(_), _) => "a struct or a map".to_owned(),
        _ => "a sequence".to_owned(),
    }
}
