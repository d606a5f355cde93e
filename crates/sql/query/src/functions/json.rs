//! Reads parts of `json` and `jsonb` documents.
//!
//! A document is a [`Value::Jsonb`], or for `json` a [`Value::Text`], which keeps its spaces and
//! duplicate keys.
use super::{
    Call, Entries,
    adapter::{Typed, Variadic, strict},
};
use crate::{
    Json, Result, Type, Value, Zone,
    data::json::{JsonKind, JsonView, members},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "->(T, text) T; ->(T, int4) T for json jsonb",
        strict!(member),
    ),
    (
        "->>(T, text) text; ->>(T, int4) text for json jsonb",
        strict!(member_as_text),
    ),
    ("#>(T, text[]) T for json jsonb", strict!(at_path)),
    (
        "#>>(T, text[]) text for json jsonb",
        strict!(at_path_as_text),
    ),
    ("[](jsonb, T) jsonb for text int4", strict!(subscript)),
    (
        "T_extract_path(T, text...) T for json jsonb",
        strict!(extract_path),
    ),
    (
        "T_extract_path_text(T, text...) text for json jsonb",
        strict!(extract_path_text),
    ),
    ("T_typeof(T) text for json jsonb", strict!(type_name)),
    (
        "T_array_length(T) int4 for json jsonb",
        strict!(array_length),
    ),
    (
        "T_array_elements(T) setof value T for json jsonb",
        strict!(array_elements),
    ),
    (
        "T_array_elements_text(T) setof value text for json jsonb",
        strict!(array_elements_text),
    ),
    (
        "T_object_keys(T) setof text for json jsonb",
        strict!(object_keys),
    ),
    (
        "T_each(T) setof key text, value T for json jsonb",
        strict!(each),
    ),
    (
        "T_each_text(T) setof key text, value text for json jsonb",
        strict!(each_text),
    ),
];

/// Returns the type of a document. For a `json`, its first character tells.
pub(super) fn kind_of(document: &Value) -> JsonKind {
    match document.as_bytes().trim_ascii().first() {
        None => document.as_json().kind(),
        Some(b'{') => JsonKind::Object,
        Some(b'[') => JsonKind::Array,
        Some(b'"') => JsonKind::String,
        Some(b't' | b'f') => JsonKind::Boolean,
        Some(b'n') => JsonKind::Null,
        Some(_) => JsonKind::Number,
    }
}

fn type_name(document: &Value) -> &'static str {
    kind_of(document).name()
}

/// Converts a document to `text`. A string loses its quotes, and JSON's null becomes NULL.
pub(super) fn as_text(document: Value) -> Result<Value> {
    Ok(match (kind_of(&document), document) {
        (JsonKind::Null, _) => Value::Null,
        (_, Value::Jsonb(json)) => match json.view() {
            JsonView::String(text) => Value::text(text),
            JsonView::Number(number) => Value::text(number.digits()),
            _ => json.to_string().into(),
        },
        (JsonKind::String, text) => as_text(Value::Jsonb(Json::parse(text.as_str())?))?,
        (_, text) => text,
    })
}

/// Resolves an index into an array of this length. A negative index counts from the end.
pub(super) fn position(index: i64, length: usize) -> Option<usize> {
    let from_start = if index < 0 {
        index + length as i64
    } else {
        index
    };
    usize::try_from(from_start)
        .ok()
        .filter(|index| *index < length)
}

/// The elements of an array. Anything else counts as an array of itself.
pub(super) fn as_items(json: &Json) -> impl Iterator<Item = Json> {
    let itself = (json.kind() != JsonKind::Array).then(|| json.clone());
    json.items().chain(itself)
}

/// Returns the number of [`as_items`].
pub(super) fn item_count(json: &Json) -> usize {
    match json.kind() {
        JsonKind::Array => json.member_count(),
        _ => 1,
    }
}

/// Returns one of [`as_items`], in constant time.
pub(super) fn item_at(json: &Json, position: usize) -> Option<Json> {
    match json.kind() {
        JsonKind::Array => json.item(position),
        _ => (position == 0).then(|| json.clone()),
    }
}

/// Returns the member with a key or an index, or NULL.
pub(super) fn member(document: &Value, key: &Value) -> Result<Value> {
    let found = match (document, key, kind_of(document)) {
        (_, Value::Int(_), JsonKind::Object) => None,
        (Value::Jsonb(json), Value::Text(key), _) => json.get(key).map(Value::Jsonb),
        (Value::Jsonb(json), Value::Int(index), _) => position(*index, item_count(json))
            .and_then(|index| item_at(json, index))
            .map(Value::Jsonb),
        // Of duplicate keys the last one counts.
        (Value::Text(text), Value::Text(key), JsonKind::Object) => members(text)?
            .iter()
            .rfind(|(name, _)| *name == key.as_str())
            .map(|(_, text)| Value::text(text)),
        (Value::Text(text), Value::Int(index), _) => {
            let members = members(text)?;
            position(*index, members.len()).map(|index| members[index].1.into())
        }
        _ => None,
    };

    Ok(found.into())
}

fn member_as_text(document: &Value, key: &Value) -> Result<Value> {
    as_text(member(document, key)?)
}

/// Computes `(document ->> key)::kind` for a type of numbers, without a text in between. Returns
/// `None` unless a `jsonb` has a number for that key.
pub(crate) fn member_as_number(
    document: &Value,
    key: &Value,
    kind: Type,
    zone: &Zone,
) -> Option<Result<Value>> {
    let (Value::Jsonb(json), Value::Text(key)) = (document, key) else {
        return None;
    };
    match json.get(key)?.view() {
        JsonView::Number(number) => Some(Value::parse(number.digits(), kind, zone)),
        _ => None,
    }
}

/// Follows a path of texts. Inside an array, a text that is a number counts as an index.
fn at_path(document: &Value, path: &[Value]) -> Result<Value> {
    let mut current = document.clone();
    for key in path {
        current = match key.as_str().parse() {
            Ok(index) if kind_of(&current) == JsonKind::Array => {
                member(&current, &Value::Int(index))?
            }
            _ => member(&current, key)?,
        };
    }
    Ok(current)
}

fn at_path_as_text(document: &Value, path: &[Value]) -> Result<Value> {
    as_text(at_path(document, path)?)
}

fn subscript(call: &Call<'_>, document: &Value, key: Typed<'_>) -> Result<Value> {
    at_path(document, &[call.output(key).into()])
}

fn extract_path(document: &Value, path: Variadic<'_>) -> Result<Value> {
    at_path(document, path.values)
}

fn extract_path_text(document: &Value, path: Variadic<'_>) -> Result<Value> {
    at_path_as_text(document, path.values)
}

fn array_length(call: &Call<'_>, array: &Value) -> Result<usize> {
    if array.as_json().kind() == JsonKind::Array {
        return Ok(array.as_json().member_count());
    }

    let rows = map_members(call, array, JsonKind::Array, |_, _| Ok(Value::Null))?;
    Ok(rows.items().len())
}

pub(super) fn array_elements(call: &Call<'_>, array: &Value) -> Result<Value> {
    map_members(call, array, JsonKind::Array, |_, value| Ok(value))
}

fn array_elements_text(call: &Call<'_>, array: &Value) -> Result<Value> {
    map_members(call, array, JsonKind::Array, |_, value| as_text(value))
}

fn object_keys(call: &Call<'_>, object: &Value) -> Result<Value> {
    map_members(call, object, JsonKind::Object, |key, _| Ok(key.into()))
}

fn each(call: &Call<'_>, object: &Value) -> Result<Value> {
    map_members(call, object, JsonKind::Object, |key, value| {
        Ok(Value::array(vec![key.into(), value]))
    })
}

fn each_text(call: &Call<'_>, object: &Value) -> Result<Value> {
    map_members(call, object, JsonKind::Object, |key, value| {
        Ok(Value::array(vec![key.into(), as_text(value)?]))
    })
}

/// Returns an array with a row for each member of an object or an array. `row` gets the key, which
/// is empty in an array, and the value.
pub(super) fn map_members(
    call: &Call<'_>,
    document: &Value,
    wanted: JsonKind,
    row: fn(&str, Value) -> Result<Value>,
) -> Result<Value> {
    let found = kind_of(document);
    if found != wanted {
        fail!(
            INVALID_PARAMETER_VALUE,
            "{} needs a JSON {}, not a JSON {}",
            call.expr.function().name,
            wanted.name(),
            found.name()
        );
    }

    let Value::Jsonb(json) = document else {
        let members = members(document.as_str())?;
        let mut rows = members
            .iter()
            .map(|(key, text)| row(key, Value::text(text)));
        return call.session.collect(&mut rows);
    };

    let members = json.items().map(|item| ("", item)).chain(json.entries());
    call.session
        .collect(&mut members.map(|(key, value)| row(key, Value::Jsonb(value))))
}
