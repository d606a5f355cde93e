//! Makes changed copies of `jsonb` documents.
use super::{
    Body::Strict,
    Call, Entries,
    json::{as_items, checked_document, is_string, position},
};
use crate::{Json, Result, Value, data::json::quote, error::fail};

pub(super) const FUNCTIONS: Entries = &[
    ("||(jsonb, jsonb) jsonb", Strict(concatenate)),
    ("-(jsonb, text) jsonb", Strict(|c| remove_keys(c, &c[1..]))),
    (
        "-(jsonb, text[]) jsonb",
        Strict(|c| remove_keys(c, c[1].items())),
    ),
    ("-(jsonb, int4) jsonb", Strict(remove_index)),
    (
        "#-(jsonb, text[]) jsonb",
        Strict(|c| edit(container(c)?, c[1].items(), Change::Remove).map(Value::Jsonb)),
    ),
    ("jsonb_set(jsonb, text[], jsonb, bool?) jsonb", Strict(set)),
    (
        "jsonb_strip_nulls(jsonb) jsonb",
        Strict(|c| Ok(Value::Jsonb(strip_nulls(c[0].as_json())))),
    ),
    (
        "jsonb_pretty(jsonb) text",
        Strict(|c| pretty(c, c[0].as_json(), "\n").map(Value::from)),
    ),
];

#[derive(Clone, Copy)]
enum Change<'a> {
    Remove,
    Replace(&'a Json),
    ReplaceOrAdd(&'a Json),
}

fn container<'a>(call: &Call<'a>) -> Result<&'a Json> {
    match call.arguments[0].as_json() {
        json if json.is_scalar() => {
            fail!(
                INVALID_PARAMETER_VALUE,
                "cannot change a part of the scalar {json}"
            )
        }
        json => Ok(json),
    }
}

fn concatenate(call: &Call<'_>) -> Result<Value> {
    Ok(Value::Jsonb(match (call[0].as_json(), call[1].as_json()) {
        (left @ Json::Object { .. }, right @ Json::Object { .. }) => merge(call, left, right)?,
        (left, right) => Json::Array([as_items(left), as_items(right)].concat().into()),
    }))
}

/// A key of the right side replaces the one that it matches, also in another case if either side is a struct.
fn merge(call: &Call<'_>, left: &Json, right: &Json) -> Result<Json> {
    if !left.is_struct() && !right.is_struct() {
        return Ok(Json::object([left.entries(), right.entries()].concat()));
    }
    let mut entries = right.entries().to_vec();
    for entry in left.entries() {
        call.session.steps(right.entries().len())?;
        if !right
            .entries()
            .iter()
            .any(|(key, _)| key.eq_ignore_ascii_case(&entry.0))
        {
            entries.push(entry.clone());
        }
    }

    let model = if left.is_struct() { left } else { right };
    Ok(model.with_entries(entries))
}

fn remove_keys(call: &Call<'_>, keys: &[Value]) -> Result<Value> {
    let json = container(call)?;
    let mut items = json.items().to_vec();
    let mut entries = json.entries().to_vec();
    for key in keys.iter().filter(|key| !key.is_null()).map(Value::as_str) {
        call.session.steps(items.len() + entries.len())?;
        items.retain(|item| !is_string(item, key));
        entries.retain(|entry| Some(&entry.0) != json.entry(key).map(|found| &found.0));
    }
    Ok(Value::Jsonb(if let Json::Array(_) = json {
        Json::Array(items.into())
    } else {
        json.with_entries(entries)
    }))
}

fn remove_index(call: &Call<'_>) -> Result<Value> {
    let array @ Json::Array(_) = container(call)? else {
        fail!(
            INVALID_PARAMETER_VALUE,
            "cannot delete from object using integer index"
        )
    };
    edit(array, &[call.output(1).into()], Change::Remove).map(Value::Jsonb)
}

fn set(call: &Call<'_>) -> Result<Value> {
    let change = if call.get(3).is_none_or(Value::is_true) {
        Change::ReplaceOrAdd
    } else {
        Change::Replace
    };
    checked_document(
        call,
        edit(container(call)?, call[1].items(), change(call[2].as_json()))?,
    )
}

fn edit(json: &Json, path: &[Value], change: Change<'_>) -> Result<Json> {
    let Some((key, rest)) = path.split_first() else {
        return Ok(json.clone());
    };
    let changed = |old: Option<&Json>| match (old, change) {
        _ if !rest.is_empty() => old.map(|old| edit(old, rest, change)).transpose(),
        (_, Change::Remove) | (None, Change::Replace(_)) => Ok(None),
        (_, Change::Replace(new) | Change::ReplaceOrAdd(new)) => Ok(Some(new.clone())),
    };
    let Value::Text(key) = key else {
        fail!(NULL_VALUE_NOT_ALLOWED, "a path element is null")
    };

    Ok(match json {
        Json::Object { entries, .. } => {
            let mut entries = entries.to_vec();
            entries.retain(|entry| Some(&entry.0) != json.entry(key).map(|found| &found.0));
            entries.extend(changed(json.get(key))?.map(|value| (key.as_str().into(), value)));
            json.with_entries(entries)
        }
        Json::Array(items) if !items.is_empty() || matches!(change, Change::ReplaceOrAdd(_)) => {
            let Ok(index) = key.parse() else {
                fail!(
                    INVALID_TEXT_REPRESENTATION,
                    "the path element \"{key}\" is not an integer"
                )
            };
            let found = position(index, items.len());
            let (before, after) =
                items.split_at(found.unwrap_or(if index < 0 { 0 } else { items.len() }));
            let (old, after) = after.split_at(found.is_some().into());
            Json::Array(
                [before, changed(old.first())?.as_slice(), after]
                    .concat()
                    .into(),
            )
        }
        _ => json.clone(),
    })
}

fn strip_nulls(json: &Json) -> Json {
    match json {
        Json::Array(items) => Json::Array(items.iter().map(strip_nulls).collect()),
        Json::Object { entries, .. } => {
            let kept = entries
                .iter()
                .filter(|entry| !matches!(entry.1, Json::Null));
            json.with_entries(
                kept.map(|(key, value)| (key.clone(), strip_nulls(value)))
                    .collect(),
            )
        }
        _ => json.clone(),
    }
}

fn pretty(call: &Call<'_>, json: &Json, new_line: &str) -> Result<String> {
    let (mut out, close) = match json {
        Json::Array(_) => (String::from('['), "]"),
        Json::Object { .. } => (String::from('{'), "}"),
        _ => return Ok(json.to_string()),
    };
    let inner = format!("{new_line}    ");
    let entries = json
        .entries()
        .iter()
        .map(|(key, value)| (quote(key) + ": ", value));

    for (index, (label, value)) in json
        .items()
        .iter()
        .map(|item| (String::new(), item))
        .chain(entries)
        .enumerate()
    {
        call.append(
            &mut out,
            &[
                if index > 0 { "," } else { "" },
                &inner,
                &label,
                &pretty(call, value, &inner)?,
            ]
            .concat(),
        )?;
    }
    Ok(out + new_line + close)
}
