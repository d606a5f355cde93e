//! The two halves of `jsonb_to_recordset` and similar functions: one finds the objects, and one
//! converts a member to its column's type.
use super::{
    Call, Entries, Function,
    adapter::strict,
    json::{array_elements, as_text, kind_of, map_members, member},
};
use crate::{
    Result, Type, Value,
    data::{NO_MODIFIER, json::JsonKind},
    error::fail,
};
use std::sync::Arc;

const OBJECTS: Entries = &[
    ("T_to_record(T) T for json jsonb", strict!(to_record)),
    (
        "T_to_recordset(T) setof T for json jsonb",
        strict!(to_recordset),
    ),
];

/// Returns the function of this name, whose rows are still JSON objects.
pub(crate) fn objects(name: &str) -> Option<Arc<Function>> {
    OBJECTS
        .iter()
        .flat_map(|(signature, body)| Function::parse(signature, body))
        .find(|it| it.name == name)
}

/// Returns a function of an object and a key, whose result has the type of its expression.
pub(crate) fn field() -> Arc<Function> {
    Function::parse("json_field(any, text) any", &strict!(column_value)).remove(0)
}

fn to_record(document: &Value) -> Result<Value> {
    require_object(document.clone())
}

fn to_recordset(call: &Call<'_>, array: &Value) -> Result<Value> {
    map_members(call, array, JsonKind::Array, |_, item| require_object(item))
}

fn require_object(document: Value) -> Result<Value> {
    match kind_of(&document) {
        JsonKind::Object => Ok(document),
        other => fail!(
            INVALID_PARAMETER_VALUE,
            "a record needs a JSON object, not a JSON {}",
            other.name()
        ),
    }
}

fn column_value(call: &Call<'_>, object: &Value, key: &Value) -> Result<Value> {
    convert(call, key.as_str(), member(object, key)?, call.result_kind())
}

/// Converts the member `key`, or an element of it, to a SQL type.
fn convert(call: &Call<'_>, key: &str, document: Value, kind: Type) -> Result<Value> {
    let json_or_jsonb = call.kind(0);

    match (kind_of(&document), kind) {
        (JsonKind::Null, _) => Ok(Value::Null),
        (_, Type::Json | Type::Jsonb) if kind == json_or_jsonb => Ok(document),
        (_, Type::Json | Type::Jsonb) => {
            call.session
                .cast(&document, json_or_jsonb, kind, NO_MODIFIER)
        }
        (JsonKind::Array, Type::Array(element)) => convert_array(call, key, &document, *element),
        (JsonKind::Object, Type::Array(_)) => fail!(
            INVALID_TEXT_REPRESENTATION,
            "the value of \"{key}\" is no JSON array"
        ),
        _ => convert_text(call, &as_text(document)?, kind),
    }
}

fn convert_array(call: &Call<'_>, key: &str, document: &Value, element: Type) -> Result<Value> {
    let array = array_elements(call, document)?;
    if array.items().first().map(kind_of) == Some(JsonKind::Array) {
        fail!(
            FEATURE_NOT_SUPPORTED,
            "arrays with several dimensions are not supported"
        );
    }

    let mut items = array
        .items()
        .iter()
        .map(|item| convert(call, key, item.clone(), element));
    call.session.collect(&mut items)
}

fn convert_text(call: &Call<'_>, text: &Value, kind: Type) -> Result<Value> {
    let modifier = call.expr.modifier;
    let value = call.session.cast(text, Type::Text, kind, modifier)?;

    // Only an explicit cast may cut a string.
    if matches!(kind, Type::Varchar | Type::Bpchar)
        && value.as_str().len() < text.as_str().trim_end_matches(' ').len()
    {
        fail!(
            STRING_DATA_RIGHT_TRUNCATION,
            "value too long for type {}",
            kind.format(modifier)
        );
    }
    Ok(value)
}
