//! Makes changed copies of `jsonb` documents.
use super::{
    Call, Entries,
    adapter::strict,
    json::{as_items, position},
    json_build::checked_document,
    json_search::is_string,
};
use crate::{
    Json, Result, Value,
    data::json::{JsonKind, quote},
    error::fail,
};

pub(super) const FUNCTIONS: Entries = &[
    ("||(jsonb, jsonb) jsonb", strict!(concatenate)),
    ("-(jsonb, text) jsonb", strict!(remove_key)),
    ("-(jsonb, text[]) jsonb", strict!(remove_keys)),
    ("-(jsonb, int4) jsonb", strict!(remove_index)),
    ("#-(jsonb, text[]) jsonb", strict!(remove_path)),
    ("jsonb_set(jsonb, text[], jsonb, bool?) jsonb", strict!(set)),
    (
        "jsonb_insert(jsonb, text[], jsonb, bool?) jsonb",
        strict!(insert),
    ),
    ("jsonb_strip_nulls(jsonb) jsonb", strict!(strip_nulls)),
    ("jsonb_pretty(jsonb) text", strict!(pretty)),
];

/// What happens to the member at the end of a path.
#[derive(Clone, Copy)]
enum Change<'a> {
    Remove,
    Replace(&'a Json),
    ReplaceOrAdd(&'a Json),
    /// Adds a key that is missing, or an element beside another.
    Insert {
        new: &'a Json,
        is_after: bool,
    },
}

fn require_container(json: &Json) -> Result<()> {
    if json.is_scalar() {
        fail!(
            INVALID_PARAMETER_VALUE,
            "cannot change a part of the scalar {json}"
        );
    }
    Ok(())
}

fn concatenate(call: &Call<'_>, left: &Json, right: &Json) -> Result<Json> {
    if left.kind() == JsonKind::Object && right.kind() == JsonKind::Object {
        return merge(call, left, right);
    }

    Ok(Json::array(as_items(left).chain(as_items(right))))
}

/// Merges two objects. A key on the right replaces the same key on the left. If either side is a
/// struct, keys are compared without regard to case.
fn merge(call: &Call<'_>, left: &Json, right: &Json) -> Result<Json> {
    if !left.is_struct() && !right.is_struct() {
        return Ok(Json::object(left.entries().chain(right.entries())));
    }

    let mut entries = Vec::from_iter(right.entries());
    let right_count = entries.len();
    for (key, value) in left.entries() {
        call.session.steps(right_count)?;
        let is_replaced = entries[..right_count]
            .iter()
            .any(|(other, _)| other.eq_ignore_ascii_case(key));
        if !is_replaced {
            entries.push((key, value));
        }
    }

    let model = if left.is_struct() { left } else { right };
    Ok(model.with_entries(entries))
}

fn remove_key(call: &Call<'_>, json: &Json, key: &Value) -> Result<Json> {
    remove_keys(call, json, std::slice::from_ref(key))
}

/// Removes keys from an object, or equal strings from an array.
fn remove_keys(call: &Call<'_>, json: &Json, keys: &[Value]) -> Result<Json> {
    require_container(json)?;

    let mut items = Vec::from_iter(json.items());
    let mut entries = Vec::from_iter(json.entries());
    for key in keys.iter().filter(|key| !key.is_null()).map(Value::as_str) {
        call.session.steps(items.len() + entries.len())?;
        items.retain(|item| !is_string(item, key));
        let removed = stored_key(json, key);
        entries.retain(|(name, _)| Some(*name) != removed);
    }

    match json.kind() {
        JsonKind::Array => Ok(Json::array(items)),
        _ => Ok(json.with_entries(entries)),
    }
}

/// Returns a key as the object spells it, which in a struct can be in another case.
fn stored_key<'a>(object: &'a Json, key: &str) -> Option<&'a str> {
    object.entry(key).map(|(name, _)| name)
}

fn remove_index(json: &Json, index: i64) -> Result<Json> {
    require_container(json)?;
    if json.kind() != JsonKind::Array {
        fail!(
            INVALID_PARAMETER_VALUE,
            "cannot delete from object using integer index"
        );
    }

    edit(json, &[index.to_string().into()], Change::Remove)
}

fn remove_path(json: &Json, path: &[Value]) -> Result<Json> {
    require_container(json)?;
    edit(json, path, Change::Remove)
}

fn set(
    call: &Call<'_>,
    json: &Json,
    path: &[Value],
    new_value: &Json,
    create_if_missing: Option<bool>,
) -> Result<Value> {
    require_container(json)?;

    let change = if create_if_missing.unwrap_or(true) {
        Change::ReplaceOrAdd(new_value)
    } else {
        Change::Replace(new_value)
    };
    checked_document(call, edit(json, path, change)?)
}

fn insert(
    call: &Call<'_>,
    json: &Json,
    path: &[Value],
    new: &Json,
    is_after: Option<bool>,
) -> Result<Value> {
    require_container(json)?;
    let is_after = is_after.unwrap_or(false);
    checked_document(call, edit(json, path, Change::Insert { new, is_after })?)
}

/// Returns a copy with a change at the end of a path. A path that leads nowhere changes nothing.
fn edit(json: &Json, path: &[Value], change: Change<'_>) -> Result<Json> {
    let Some((key, rest)) = path.split_first() else {
        return Ok(json.clone());
    };

    // Maps the member at `key` to its new value. `None` is a missing member.
    let changed = |old: Option<&Json>| match (old, change) {
        _ if !rest.is_empty() => old.map(|old| edit(old, rest, change)).transpose(),
        (_, Change::Remove) | (None, Change::Replace(_)) => Ok(None),
        (Some(_), Change::Insert { .. }) => fail!(
            INVALID_PARAMETER_VALUE,
            "cannot replace existing key: use jsonb_set"
        ),
        (_, Change::Replace(new) | Change::ReplaceOrAdd(new) | Change::Insert { new, .. }) => {
            Ok(Some(new.clone()))
        }
    };
    let Value::Text(key) = key else {
        fail!(NULL_VALUE_NOT_ALLOWED, "a path element is null")
    };

    Ok(match json.kind() {
        JsonKind::Object => {
            let replaced = stored_key(json, key);
            let kept = json.entries().filter(|(name, _)| Some(*name) != replaced);
            let new = changed(json.get(key).as_ref())?;
            json.with_entries(kept.chain(new.map(|value| (key.as_str(), value))))
        }
        JsonKind::Array
            if json.member_count() > 0
                || matches!(change, Change::ReplaceOrAdd(_) | Change::Insert { .. }) =>
        {
            let Ok(index) = key.parse() else {
                fail!(
                    INVALID_TEXT_REPRESENTATION,
                    "the path element \"{key}\" is not an integer"
                )
            };

            let items = Vec::from_iter(json.items());

            // An index outside the array adds an element at the nearer end.
            let replaced = match position(index, items.len()) {
                Some(found) if let ([], Change::Insert { is_after, .. }) = (rest, change) => {
                    let gap = found + usize::from(is_after);
                    gap..gap
                }
                Some(found) => found..found + 1,
                None if index < 0 => 0..0,
                None => items.len()..items.len(),
            };
            let before = &items[..replaced.start];
            let after = &items[replaced.end..];
            let new = changed(items[replaced].first())?;

            Json::array(before.iter().chain(&new).chain(after))
        }
        _ => json.clone(),
    })
}

fn strip_nulls(json: &Json) -> Json {
    match json.kind() {
        JsonKind::Array => Json::array(json.items().map(|item| strip_nulls(&item))),
        JsonKind::Object => {
            let kept = json.entries().filter(|(_, value)| !value.is_null());
            json.with_entries(kept.map(|(key, value)| (key, strip_nulls(&value))))
        }
        _ => json.clone(),
    }
}

fn pretty(call: &Call<'_>, json: &Json) -> Result<String> {
    indented(call, json, "\n")
}

/// Writes each member on a line of its own. `new_line` includes the indentation of `json` itself.
fn indented(call: &Call<'_>, json: &Json, new_line: &str) -> Result<String> {
    let (mut out, close) = match json.kind() {
        JsonKind::Array => (String::from('['), "]"),
        JsonKind::Object => (String::from('{'), "}"),
        _ => return Ok(json.to_string()),
    };

    let items = json.items().map(|item| (String::new(), item));
    let inner = format!("{new_line}    ");
    let entries = json
        .entries()
        .map(|(key, value)| (quote(key) + ": ", value));

    for (index, (label, value)) in items.chain(entries).enumerate() {
        let comma = if index > 0 { "," } else { "" };
        let value = indented(call, &value, &inner)?;
        call.append(&mut out, &[comma, &inner, &label, &value].concat())?;
    }
    Ok(out + new_line + close)
}
