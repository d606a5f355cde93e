//! Reads and builds `json` and `jsonb`. A `json` is its text, and keeps its spaces and duplicate keys.
use super::{
    Body::{CalledOnNull, Strict},
    Call, Entries,
    session::count,
};
use crate::{
    Json, Result, Type, Value,
    data::json::{encode, members, quote},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    (
        "->(T, text) T; ->(T, int4) T for json jsonb",
        Strict(|c| member(&c[0], &c[1])),
    ),
    (
        "->>(T, text) text; ->>(T, int4) text for json jsonb",
        Strict(|c| as_text(member(&c[0], &c[1])?)),
    ),
    (
        "#>(T, text[]) T for json jsonb",
        Strict(|c| follow(&c[0], c[1].items())),
    ),
    (
        "#>>(T, text[]) text for json jsonb",
        Strict(|c| as_text(follow(&c[0], c[1].items())?)),
    ),
    (
        "[](jsonb, T) jsonb for text int4",
        Strict(|c| follow(&c[0], &[c.output(1).into()])),
    ),
    (
        "T_extract_path(T, text...) T for json jsonb",
        Strict(|c| follow(&c[0], &c[1..])),
    ),
    (
        "T_extract_path_text(T, text...) text for json jsonb",
        Strict(|c| as_text(follow(&c[0], &c[1..])?)),
    ),
    (
        "T_typeof(T) text for json jsonb",
        Strict(|c| Ok(type_name(&c[0]).into())),
    ),
    (
        "T_array_length(T) int4 for json jsonb",
        Strict(|c| count(each(c, "array", |_, _| Ok(Value::Null))?.items().len())),
    ),
    (
        "T_array_elements(T) setof value T for json jsonb",
        Strict(|c| each(c, "array", |_, value| Ok(value))),
    ),
    (
        "T_array_elements_text(T) setof value text for json jsonb",
        Strict(|c| each(c, "array", |_, value| as_text(value))),
    ),
    (
        "T_object_keys(T) setof text for json jsonb",
        Strict(|c| each(c, "object", |key, _| Ok(key.into()))),
    ),
    (
        "T_each(T) setof key text, value T for json jsonb",
        Strict(|c| each(c, "object", pair)),
    ),
    (
        "T_each_text(T) setof key text, value text for json jsonb",
        Strict(|c| each(c, "object", |key, value| pair(key, as_text(value)?))),
    ),
    ("to_T(any) T for json jsonb", Strict(to_json)),
    (
        "row_to_json(record) json; array_to_json(anyarray) json",
        Strict(to_json),
    ),
    (
        "T_build_array(any...?) T for json jsonb",
        CalledOnNull(|c| build_array(c, ", ")),
    ),
    (
        "T_build_object(any...?) T for json jsonb",
        CalledOnNull(|c| build_object(c, "")),
    ),
    (
        "json_strip_nulls(json) json",
        Strict(|c| strip_nulls(c, c.text(0).trim_ascii()).map(Value::from)),
    ),
    (
        "@> jsonb_contains(jsonb, jsonb) bool",
        Strict(|c| document_contains(c, &c[0], &c[1])),
    ),
    (
        "<@(jsonb, jsonb) bool",
        Strict(|c| document_contains(c, &c[1], &c[0])),
    ),
    (
        "? jsonb_exists(jsonb, text) bool",
        Strict(|c| Ok(has_key(&c[0], &c[1]).into())),
    ),
    (
        "?|(jsonb, text[]) bool",
        Strict(|c| Ok(any_key(c, true)?.into())),
    ),
    (
        "?&(jsonb, text[]) bool",
        Strict(|c| Ok((!any_key(c, false)?).into())),
    ),
];

pub(super) fn type_name(document: &Value) -> &'static str {
    match document.as_bytes().trim_ascii().first() {
        None => document.as_json().type_name(),
        Some(b'{') => "object",
        Some(b'[') => "array",
        Some(b'"') => "string",
        Some(b't' | b'f') => "boolean",
        Some(b'n') => "null",
        Some(_) => "number",
    }
}

pub(super) fn as_text(document: Value) -> Result<Value> {
    Ok(match (type_name(&document), document) {
        ("null", _) => Value::Null,
        (_, Value::Jsonb(Json::String(text))) => Value::text(&text),
        (_, Value::Jsonb(json)) => json.to_string().into(),
        ("string", text) => as_text(Value::Jsonb(Json::parse(text.as_str())?))?,
        (_, text) => text,
    })
}

/// A negative index counts from the end.
pub(super) fn position(index: i64, length: usize) -> Option<usize> {
    usize::try_from(if index < 0 {
        index + length as i64
    } else {
        index
    })
    .ok()
    .filter(|index| *index < length)
}

/// The elements of an array. Anything else counts as an array of itself.
pub(super) fn as_items(json: &Json) -> &[Json] {
    if let Json::Array(items) = json {
        items
    } else {
        std::slice::from_ref(json)
    }
}

pub(super) fn member(document: &Value, key: &Value) -> Result<Value> {
    Ok(match (document, key, type_name(document)) {
        (_, Value::Int(_), "object") => None,
        (Value::Jsonb(json), Value::Text(key), _) => json.get(key).cloned().map(Value::Jsonb),
        (Value::Jsonb(json), Value::Int(index), _) => position(*index, as_items(json).len())
            .map(|index| Value::Jsonb(as_items(json)[index].clone())),
        (Value::Text(text), Value::Text(key), "object") => members(text)?
            .iter()
            .rfind(|member| member.0 == key.as_str())
            .map(|member| member.1.into()),
        (Value::Text(text), Value::Int(index), _) => {
            let members = members(text)?;
            position(*index, members.len()).map(|index| members[index].1.into())
        }
        _ => None,
    }
    .into())
}

fn follow(document: &Value, path: &[Value]) -> Result<Value> {
    path.iter().try_fold(document.clone(), |document, key| {
        match key.as_str().parse() {
            Ok(index) if type_name(&document) == "array" => member(&document, &Value::Int(index)),
            _ => member(&document, key),
        }
    })
}

fn strip_nulls(call: &Call<'_>, text: &str) -> Result<String> {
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
    Ok([&text[..1], &parts.join(","), &text[text.len() - 1..]].concat())
}

fn pair(key: &str, value: Value) -> Result<Value> {
    Ok(Value::array(vec![key.into(), value]))
}

/// Returns an array with a row for each member of an object or an array.
pub(super) fn each(
    call: &Call<'_>,
    wanted: &str,
    row: fn(&str, Value) -> Result<Value>,
) -> Result<Value> {
    if type_name(&call[0]) != wanted {
        fail!(
            INVALID_PARAMETER_VALUE,
            "{} needs a JSON {wanted}, not a JSON {}",
            call.expr.function().name,
            type_name(&call[0])
        );
    }

    let Value::Jsonb(json) = &call[0] else {
        return call.session.collect(
            &mut members(call.text(0))?
                .iter()
                .map(|(key, text)| row(key, Value::text(text))),
        );
    };

    let members = json
        .items()
        .iter()
        .map(|item| ("", item))
        .chain(json.entries().iter().map(|(key, value)| (&**key, value)));
    call.session
        .collect(&mut members.map(|(key, value)| row(key, Value::Jsonb(value.clone()))))
}

fn result(call: &Call<'_>, text: &str) -> Result<Value> {
    Value::parse(text, call.expr.kind, call.zone())
}

/// An aggregate passes the arguments of all its rows, so their types repeat.
fn argument(call: &Call<'_>, index: usize) -> String {
    encode(
        &call[index],
        call.kind(index % call.expr.operands.len()),
        call.zone(),
    )
}

/// Returns a `jsonb` within the limits, which repeated calls could otherwise pass.
pub(super) fn checked_document(call: &Call<'_>, json: Json) -> Result<Value> {
    json.check_limits()?;
    call.check_size(json.heap_bytes())?;
    Ok(Value::Jsonb(json))
}

/// Converts all arguments to `jsonb`.
fn documents(call: &Call<'_>) -> Result<Vec<Json>> {
    let mut all = Vec::new();
    let mut bytes = 0;
    for (value, operand) in call.iter().zip(call.expr.operands.iter().cycle()) {
        let json = to_document(call, value, operand.kind)?;
        bytes += json.heap_bytes();
        call.session.memory.check(bytes)?;
        all.push(json);
    }
    Ok(all)
}

/// Containers do not go through their text, in which a struct would become a plain object.
fn to_document(call: &Call<'_>, value: &Value, kind: Type) -> Result<Json> {
    call.session.step()?;
    Ok(match value {
        Value::Jsonb(json) => json.clone(),
        Value::Array(items) => {
            let element = kind.element().unwrap_or(Type::Text);
            Json::Array(
                items
                    .iter()
                    .map(|item| to_document(call, item, element))
                    .collect::<Result<_>>()?,
            )
        }
        Value::Record(fields) => {
            let mut entries = Vec::new();
            for field in fields.iter() {
                entries.push((
                    field.name.clone(),
                    to_document(call, &field.value, field.kind)?,
                ));
            }
            Json::object(entries)
        }
        _ => Json::parse(&encode(value, kind, call.zone()))?,
    })
}

fn to_json(call: &Call<'_>) -> Result<Value> {
    if call.expr.kind == Type::Jsonb {
        return checked_document(call, to_document(call, &call[0], call.kind(0))?);
    }
    result(call, &argument(call, 0))
}

/// `container_separator` goes before arrays and records.
pub(super) fn build_array(call: &Call<'_>, container_separator: &str) -> Result<Value> {
    if call.expr.kind == Type::Jsonb {
        return checked_document(call, Json::Array(documents(call)?.into()));
    }
    let mut out = String::from('[');
    for (index, value) in call.iter().enumerate() {
        if index > 0 {
            out.push_str(if matches!(value, Value::Array(_) | Value::Record(_)) {
                container_separator
            } else {
                ", "
            });
        }
        call.append(&mut out, &argument(call, index))?;
    }
    result(call, &(out + "]"))
}

pub(super) fn build_object(call: &Call<'_>, margin: &str) -> Result<Value> {
    if !call.len().is_multiple_of(2) {
        fail!(
            INVALID_PARAMETER_VALUE,
            "argument list must have even number of elements"
        );
    }

    for (index, key) in call.iter().enumerate().step_by(2) {
        if matches!(
            key,
            Value::Null | Value::Array(_) | Value::Record(_) | Value::Jsonb(_)
        ) || call.kind(index % call.expr.operands.len()) == Type::Json
        {
            fail!(
                INVALID_PARAMETER_VALUE,
                "an object key must be a scalar that is not null"
            );
        }
    }

    if call.expr.kind == Type::Jsonb {
        let entry = |(pair, [key, value]): (usize, &[Json; 2])| match key {
            Json::String(name) => (name.clone(), value.clone()),
            // A float keeps its exponent.
            _ => (argument(call, 2 * pair).into(), value.clone()),
        };
        let entries = documents(call)?
            .as_chunks::<2>()
            .0
            .iter()
            .enumerate()
            .map(entry)
            .collect();
        return checked_document(call, Json::object(entries));
    }

    let entry = |index| {
        let key = argument(call, index);
        format!(
            "{} : {}",
            if key.starts_with('"') {
                key
            } else {
                quote(&key)
            },
            argument(call, index + 1)
        )
    };
    result(
        call,
        &format!(
            "{{{margin}{}{margin}}}",
            call.join(&mut (0..call.len()).step_by(2).map(entry), ", ")?
        ),
    )
}

pub(super) fn is_string(json: &Json, wanted: &str) -> bool {
    matches!(json, Json::String(text) if **text == *wanted)
}

fn has_key(document: &Value, key: &Value) -> bool {
    document.as_json().get(key.as_str()).is_some()
        || as_items(document.as_json())
            .iter()
            .any(|item| is_string(item, key.as_str()))
}

/// Whether any of the keys is present in the document, or whether any is absent.
fn any_key(call: &Call<'_>, is_present: bool) -> Result<bool> {
    let json = call[0].as_json();
    for key in call[1].items().iter().filter(|key| !key.is_null()) {
        call.session
            .steps(json.items().len() + json.entries().len())?;
        if has_key(&call[0], key) == is_present {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Only at the top does an array contain a bare scalar.
fn document_contains(call: &Call<'_>, whole: &Value, part: &Value) -> Result<Value> {
    let whole = whole.as_json();
    let part = part.as_json();
    any_contains(
        call,
        if part.is_scalar() {
            as_items(whole)
        } else {
            std::slice::from_ref(whole)
        },
        part,
    )
    .map(Value::Bool)
}

fn any_contains(call: &Call<'_>, candidates: &[Json], part: &Json) -> Result<bool> {
    call.session.steps(candidates.len())?;
    for whole in candidates
        .iter()
        .filter(|whole| whole.type_name() == part.type_name())
    {
        let mut is_contained = !part.is_scalar() || whole.compare_documents(part).is_eq();
        for item in part.items() {
            is_contained = is_contained && any_contains(call, whole.items(), item)?;
        }
        for (key, value) in part.entries() {
            is_contained = is_contained
                && any_contains(
                    call,
                    whole.get(key).map_or(&[], std::slice::from_ref),
                    value,
                )?;
        }
        if is_contained {
            return Ok(true);
        }
    }
    Ok(false)
}
