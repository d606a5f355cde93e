//! Builds `json` and `jsonb` from SQL values. The result type of the call tells which.
//!
//! A `json` is its text, so its spaces must be exactly those that PostgreSQL writes.
use super::{
    Call, Entries,
    adapter::{Typed, Variadic, called_on_null, strict},
};
use crate::{
    Json, Result, Type, Value,
    data::json::{Container, JsonBuilder, JsonView, encode, members, quote},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    ("to_T(any) T for json jsonb", strict!(to_json)),
    (
        "row_to_json(record) json; array_to_json(anyarray) json",
        strict!(to_json),
    ),
    (
        "T_build_array(any...?) T for json jsonb",
        called_on_null!(build_array),
    ),
    (
        "T_build_object(any...?) T for json jsonb",
        called_on_null!(build_object),
    ),
    ("json_strip_nulls(json) json", strict!(strip_nulls)),
];

fn to_json(call: &Call<'_>, argument: Typed<'_>) -> Result<Value> {
    if call.result_kind() == Type::Jsonb {
        return checked_document(call, to_document(call, argument.value, argument.kind)?);
    }
    checked_text(call, &to_text(call, argument))
}

fn build_array(call: &Call<'_>, items: Variadic<'_>) -> Result<Value> {
    array_of(call, items, ", ")
}

fn build_object(call: &Call<'_>, keys_and_values: Variadic<'_>) -> Result<Value> {
    object_of(call, keys_and_values, "")
}

/// Builds an array. In a `json`, `container_separator` goes before nested arrays and records.
pub(super) fn array_of(
    call: &Call<'_>,
    items: Variadic<'_>,
    container_separator: &str,
) -> Result<Value> {
    if call.result_kind() == Type::Jsonb {
        return checked_document(call, Json::array(to_documents(call, items)?));
    }

    let mut out = String::from('[');
    for (index, item) in items.iter().enumerate() {
        let separator = match item.value {
            _ if index == 0 => "",
            Value::Array(_) | Value::Record(_) => container_separator,
            _ => ", ",
        };
        out.push_str(separator);
        call.append(&mut out, &to_text(call, item))?;
    }
    out.push(']');

    checked_text(call, &out)
}

/// Builds an object from alternating keys and values. In a `json`, `margin` goes inside both
/// braces.
pub(super) fn object_of(call: &Call<'_>, arguments: Variadic<'_>, margin: &str) -> Result<Value> {
    check_keys(arguments)?;
    let key_indexes = (0..arguments.values.len()).step_by(2);

    if call.result_kind() == Type::Jsonb {
        let documents = to_documents(call, arguments)?;
        let entries = key_indexes.map(|index| {
            let key = match documents[index].view() {
                JsonView::String(name) => name.to_owned(),
                // The text of the argument is used, so that a float keeps its exponent.
                _ => to_text(call, arguments.at(index)),
            };
            (key, &documents[index + 1])
        });
        return checked_document(call, Json::object(entries));
    }

    let mut entries = key_indexes.map(|index| {
        let mut key = to_text(call, arguments.at(index));
        if !key.starts_with('"') {
            key = quote(&key);
        }
        let value = to_text(call, arguments.at(index + 1));
        format!("{key} : {value}")
    });
    let entries = call.join(&mut entries, ", ")?;
    checked_text(call, &format!("{{{margin}{entries}{margin}}}"))
}

fn check_keys(arguments: Variadic<'_>) -> Result<()> {
    if !arguments.values.len().is_multiple_of(2) {
        fail!(
            INVALID_PARAMETER_VALUE,
            "argument list must have even number of elements"
        );
    }

    for key in arguments.iter().step_by(2) {
        let is_container = matches!(
            key.value,
            Value::Array(_) | Value::Record(_) | Value::Jsonb(_)
        );
        if key.value.is_null() || is_container || key.kind == Type::Json {
            fail!(
                INVALID_PARAMETER_VALUE,
                "an object key must be a scalar that is not null"
            );
        }
    }
    Ok(())
}

fn to_text(call: &Call<'_>, argument: Typed<'_>) -> String {
    encode(argument.value, argument.kind, call.zone())
}

/// Returns a `json`, after the same checks as for a literal.
fn checked_text(call: &Call<'_>, text: &str) -> Result<Value> {
    Value::parse(text, call.result_kind(), call.zone())
}

/// Returns a `jsonb` after checking its size and depth, which nested calls could otherwise raise
/// without limit.
pub(super) fn checked_document(call: &Call<'_>, json: Json) -> Result<Value> {
    json.check_limits()?;
    call.check_size(json.heap_bytes())?;
    Ok(Value::Jsonb(json))
}

/// Converts all arguments to `jsonb`.
fn to_documents(call: &Call<'_>, arguments: Variadic<'_>) -> Result<Vec<Json>> {
    let mut all = Vec::new();
    let mut bytes = 0;
    for argument in arguments.iter() {
        let json = to_document(call, argument.value, argument.kind)?;
        bytes += json.heap_bytes();
        call.session.memory.check(bytes)?;
        all.push(json);
    }
    Ok(all)
}

fn to_document(call: &Call<'_>, value: &Value, kind: Type) -> Result<Json> {
    if let Value::Array(_) | Value::Record(_) = value {
        let mut builder = JsonBuilder::default();
        add_value(call, value, kind, &mut builder)?;
        return Ok(builder.finish());
    }

    call.session.step()?;
    match value {
        Value::Jsonb(json) => Ok(json.clone()),
        _ => Json::parse(&encode(value, kind, call.zone())),
    }
}

/// Containers do not go through their text, in which a struct would become a plain object.
fn add_value(call: &Call<'_>, value: &Value, kind: Type, builder: &mut JsonBuilder) -> Result<()> {
    match value {
        Value::Array(items) => {
            call.session.step()?;
            let element = kind.element().unwrap_or(Type::Text);
            let open = builder.open();
            for item in items.iter() {
                add_value(call, item, element, builder)?;
            }
            builder.close(open, Container::Array);
        }
        Value::Record(fields) => {
            call.session.step()?;
            let open = builder.open();
            for field in fields.iter() {
                builder.key(&field.name);
                add_value(call, &field.value, field.kind, builder)?;
            }
            builder.close(open, Container::Object);
        }
        _ => builder.document(&to_document(call, value, kind)?),
    }
    Ok(())
}

/// Removes the null members of all objects in the text of a `json`.
fn strip_nulls(call: &Call<'_>, text: &str) -> Result<String> {
    let text = text.trim_ascii();
    call.check_size(text.len())?;

    let is_object = match text.bytes().next() {
        Some(b'"') => return Ok(Json::parse(text)?.to_string()),
        Some(first @ (b'{' | b'[')) => first == b'{',
        _ => return Ok(text.to_owned()),
    };
    let mut parts = Vec::new();

    for (key, value) in members(text)?
        .into_iter()
        .filter(|(_, value)| !is_object || *value != "null")
    {
        let label = if is_object {
            quote(&key) + ":"
        } else {
            String::new()
        };
        parts.push(label + &strip_nulls(call, value)?);
    }

    let opening = &text[..1];
    let closing = &text[text.len() - 1..];
    Ok([opening, &parts.join(","), closing].concat())
}
