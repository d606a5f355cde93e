//! The two halves of `jsonb_to_recordset` and its kin: one finds the objects, and one converts a member to its column's type.
use super::{
    Body::Strict,
    Call, Entries, Function,
    json::{as_text, each, member, type_name},
};
use crate::{Result, Type, Value, error::fail};
use std::sync::Arc;

const OBJECTS: Entries = &[
    (
        "T_to_record(T) T for json jsonb",
        Strict(|c| object(c[0].clone())),
    ),
    (
        "T_to_recordset(T) setof T for json jsonb",
        Strict(|c| each(c, "array", |_, item| object(item))),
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
    let body = Strict(|c| convert(c, member(&c[0], &c[1])?, c.expr.kind));
    Function::parse("json_field(any, text) any", &body).remove(0)
}

fn object(document: Value) -> Result<Value> {
    match type_name(&document) {
        "object" => Ok(document),
        other => fail!(
            INVALID_PARAMETER_VALUE,
            "a record needs a JSON object, not a JSON {other}"
        ),
    }
}

fn convert(call: &Call<'_>, document: Value, kind: Type) -> Result<Value> {
    match (type_name(&document), kind) {
        ("null", _) => Ok(Value::Null),
        (_, Type::Json | Type::Jsonb) if kind == call.kind(0) => Ok(document),
        (_, Type::Json | Type::Jsonb) => call.session.cast(&document, call.kind(0), kind, -1),
        ("array", Type::Array(element)) => {
            let array = each(
                &Call {
                    arguments: &[document],
                    ..*call
                },
                "array",
                |_, item| Ok(item),
            )?;

            if array
                .items()
                .first()
                .is_some_and(|first| type_name(first) == "array")
            {
                fail!(
                    FEATURE_NOT_SUPPORTED,
                    "arrays with several dimensions are not supported"
                );
            }

            call.session.collect(
                &mut array
                    .items()
                    .iter()
                    .map(|item| convert(call, item.clone(), *element)),
            )
        }
        ("object", Type::Array(_)) => {
            fail!(
                INVALID_TEXT_REPRESENTATION,
                "the value of \"{}\" is no JSON array",
                call.text(1)
            )
        }
        _ => {
            let text = as_text(document)?;
            let modifier = call.expr.modifier;
            let value = call.session.cast(&text, Type::Text, kind, modifier)?;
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
    }
}
