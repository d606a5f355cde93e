//! Pure: values of one schema as values of another, as far as nothing is lost.
use crate::{
    Error,
    data::{Field, Fields, Kind, Logical, Schema, Value},
    mapping::Defaults,
    protobuf::{ENUM, TAG, UNION},
};

/// Whether all values of one schema are values of the other as they are.
pub(crate) fn fits(from: &Schema, to: &Schema) -> bool {
    let same = from.logical() == to.logical()
        && std::mem::discriminant(from.kind()) == std::mem::discriminant(to.kind());
    same && match (from.kind(), to.kind()) {
        (Kind::Array(from), Kind::Array(to)) => fits(from, to),
        (Kind::Map(keys, values), Kind::Map(to_keys, to_values)) => {
            fits(keys, to_keys) && fits(values, to_values)
        }
        (Kind::Struct(from), Kind::Struct(to)) => {
            let same = |(from, to): (&Field, &Field)| {
                from.name == to.name && fits(&from.schema, &to.schema)
            };
            from.len() == to.len() && from.iter().zip(to).all(same)
        }
        _ => true,
    }
}

/// Returns the field of `known` whose value goes into `field` of `wanted`.
///
/// That is the one with its name. Otherwise it is one that has no place of its own in `wanted`, and
/// whose name differs only in case or, for a `oneof`, in the index behind it.
fn source_of<'a>(field: &Field, wanted: &Fields, known: &'a Fields) -> Option<&'a Field> {
    known.named(&field.name).or_else(|| {
        let is_alike = |it: &&Field| {
            it.name.eq_ignore_ascii_case(&field.name)
                || is_oneof(&it.schema)
                    && is_oneof(&field.schema)
                    && (oneof_name(&it.name) == oneof_name(&field.name)
                        || declared_name(&it.schema) == declared_name(&field.schema))
        };
        known
            .iter()
            .filter(is_alike)
            .find(|it| wanted.named(&it.name).is_none())
    })
}

pub(crate) fn is_oneof(schema: &Schema) -> bool {
    schema.name().is_some_and(|name| name.starts_with(UNION))
}

fn declared_name(oneof: &Schema) -> Option<&str> {
    oneof.name()?.rsplit('.').next()
}

/// Returns the name of a `oneof` without the index that Connect's field has behind it.
pub(crate) fn oneof_name(field: &str) -> &str {
    field
        .rsplit_once('_')
        .filter(|(_, index)| index.parse::<u32>().is_ok())
        .map_or(field, |(name, _)| name)
}

/// Returns each field of `known` with the field of `wanted` that gets its value.
fn places<'a>(
    known: &'a Fields,
    wanted: &'a Fields,
) -> impl Iterator<Item = (&'a Field, Option<&'a Field>)> {
    let mut places = vec![None; known.len()];
    let mut open = vec![wanted];
    while let Some(fields) = open.pop() {
        for field in fields {
            match source_of(field, fields, known) {
                Some(source) => places[source.index] = Some(field),
                None => open.extend(field.schema.fields().filter(|_| is_oneof(&field.schema))),
            }
        }
    }
    known.iter().zip(places)
}

/// Returns the paths of the fields that [`fit`] leaves out, because `to` has no place for them.
pub(crate) fn left_out(from: &Schema, to: &Schema) -> Vec<String> {
    match (from.kind(), to.kind()) {
        (Kind::Array(from), Kind::Array(to)) | (Kind::Map(_, from), Kind::Map(_, to)) => {
            left_out(from, to)
        }
        (Kind::Struct(known), Kind::Struct(wanted)) => {
            let paths = places(known, wanted).flat_map(|(field, place)| match place {
                None => vec![field.name.to_string()],
                Some(place) => {
                    let inner = left_out(&field.schema, &place.schema);
                    inner
                        .iter()
                        .map(|path| format!("{}.{path}", field.name))
                        .collect()
                }
            });
            paths.collect()
        }
        _ => Vec::new(),
    }
}

/// Whether `to` has a place for each field of `from`, with its type. A 32-bit integer stands for
/// any integer, and a double for a float too, as the columns of SQL do.
pub(crate) fn has_place_for(to: &Schema, from: &Schema) -> bool {
    match (from.kind(), to.kind()) {
        _ if from.logical() != to.logical() => false,
        (Kind::Array(from), Kind::Array(to)) => has_place_for(to, from),
        (Kind::Map(keys, values), Kind::Map(to_keys, to_values)) => {
            has_place_for(to_keys, keys) && has_place_for(to_values, values)
        }
        (Kind::Struct(known), Kind::Struct(wanted)) => {
            places(known, wanted).all(|(field, place)| {
                place.is_some_and(|place| has_place_for(&place.schema, &field.schema))
            })
        }
        (Kind::Int32, Kind::Int8 | Kind::Int16 | Kind::Int64) | (Kind::Float64, Kind::Float32) => {
            true
        }
        (from, to) => from == to,
    }
}

/// Rounds a double to a float. Returns `None` if that would make it infinite.
pub(crate) fn to_float32(number: f64) -> Option<Value> {
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the schema has the smaller type"
    )]
    let float = number as f32;
    (float.is_finite() == number.is_finite()).then_some(Value::Float32(float))
}

/// Fields find each other [by name](source_of). Numbers become wider, and decimals get the other
/// scale.
pub(crate) fn fit(
    value: &Value,
    from: &Schema,
    to: &Schema,
    defaults: Defaults,
) -> Result<Value, Error> {
    if value.is_null() {
        // Each format knows what a missing value means.
        return Ok(defaults.apply(to, value).clone());
    }

    let wrong = || {
        Error::data(format!(
            "a {} cannot be written as {to}",
            value.java_class()
        ))
    };
    Ok(match (value, from.kind(), to.kind()) {
        (Value::Struct(values), Kind::Struct(known), Kind::Struct(wanted)) => {
            let field = |field: &Field| {
                let found = source_of(field, wanted, known)
                    .and_then(|it| Some((&it.schema, values.get(it.index)?)));
                let fitted = match found {
                    Some((schema, value)) => fit(value, schema, &field.schema, defaults),
                    // Its members can be fields of the struct itself.
                    None if is_oneof(&field.schema) => fit(value, from, &field.schema, defaults),
                    None => Ok(field.schema.default().cloned().unwrap_or_default()),
                };
                fitted.map_err(|error| error.in_field(&field.name))
            };
            Value::Struct(wanted.iter().map(field).collect::<Result<_, _>>()?)
        }
        (Value::Array(values), Kind::Array(known), Kind::Array(wanted)) => Value::Array(
            values
                .iter()
                .map(|value| fit(value, known, wanted, defaults))
                .collect::<Result<_, _>>()?,
        ),
        (Value::Map(entries), Kind::Map(keys, values), Kind::Map(wanted_keys, wanted_values)) => {
            let entry = |(key, value): &(Value, Value)| {
                Ok((
                    fit(key, keys, wanted_keys, defaults)?,
                    fit(value, values, wanted_values, defaults)?,
                ))
            };
            Value::Map(entries.iter().map(entry).collect::<Result<_, Error>>()?)
        }
        // A map of lists is a list of entries in Protobuf.
        (Value::Map(entries), Kind::Map(keys, values), Kind::Array(entry))
            if let Some([to_key, to_value]) = entry.fields().map(|fields| &**fields)
                && to_key.name == "key"
                && to_value.name == "value" =>
        {
            let entry = |(key, value): &(Value, Value)| {
                Ok(Value::Struct(
                    [
                        fit(key, keys, &to_key.schema, defaults)?,
                        fit(value, values, &to_value.schema, defaults)?,
                    ]
                    .into(),
                ))
            };
            Value::Array(entries.iter().map(entry).collect::<Result<_, Error>>()?)
        }
        // A wrapper of Protobuf that was read as a struct.
        (Value::Struct(values), Kind::Struct(known), _)
            if let ([value], [field]) = (&**values, &**known)
                && field.name == "value"
                && to.parameter(TAG).is_some() =>
        {
            fit(value, &field.schema, to, defaults)?
        }
        (Value::Decimal(decimal), ..) if let Some(Logical::Decimal { scale }) = to.logical() => {
            decimal.with_scale(scale).ok_or_else(wrong)?.into()
        }
        (_, known, Kind::Struct(wanted))
            if let [field] = &**wanted
                && known.is_primitive()
                && field.name == "value"
                && field.schema.parameter(TAG).is_some() =>
        {
            Value::Struct([fit(value, from, &field.schema, defaults)?].into())
        }
        _ if to.validate(value).is_ok() => value.clone(),
        // An enum of Protobuf takes a name or a number.
        (Value::String(_) | Value::Int32(_), ..) if to.parameter(ENUM).is_some() => value.clone(),
        (_, _, kind) => {
            let number = value.as_i64().filter(|_| to.logical().is_none());
            match kind {
                Kind::Int8 => {
                    Value::Int8(number.and_then(|it| it.try_into().ok()).ok_or_else(wrong)?)
                }
                Kind::Int16 => {
                    Value::Int16(number.and_then(|it| it.try_into().ok()).ok_or_else(wrong)?)
                }
                Kind::Int32 => {
                    Value::Int32(number.and_then(|it| it.try_into().ok()).ok_or_else(wrong)?)
                }
                Kind::Int64 => Value::Int64(number.ok_or_else(wrong)?),
                Kind::Float64 => Value::Float64(value.as_f64().ok_or_else(wrong)?),
                Kind::Float32 => value.as_f64().and_then(to_float32).ok_or_else(wrong)?,
                _ => return Err(wrong()),
            }
        }
    })
}
