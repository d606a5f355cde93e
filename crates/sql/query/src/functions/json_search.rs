//! Tests whether a `jsonb` contains another one, or has certain keys.
use super::{Call, Entries, adapter::strict, json::as_items};
use crate::{Json, JsonKind, JsonView, Result, Value};
use std::iter;

pub(super) const FUNCTIONS: Entries = &[
    ("@> jsonb_contains(jsonb, jsonb) bool", strict!(contains)),
    ("<@(jsonb, jsonb) bool", strict!(is_contained_by)),
    ("? jsonb_exists(jsonb, text) bool", strict!(has_key)),
    ("?|(jsonb, text[]) bool", strict!(has_any_key)),
    ("?&(jsonb, text[]) bool", strict!(has_all_keys)),
];

fn contains(call: &Call<'_>, whole: &Json, part: &Json) -> Result<bool> {
    // Only at the top level does an array contain a bare scalar.
    if part.is_scalar() && whole.kind() == JsonKind::Array {
        return any_contains(call, whole.items(), part);
    }
    any_contains(call, iter::once(whole.clone()), part)
}

fn is_contained_by(call: &Call<'_>, part: &Json, whole: &Json) -> Result<bool> {
    contains(call, whole, part)
}

fn any_contains(
    call: &Call<'_>,
    candidates: impl ExactSizeIterator<Item = Json>,
    part: &Json,
) -> Result<bool> {
    call.session.steps(candidates.len())?;

    for whole in candidates {
        if whole.kind() == part.kind() && contains_same_kind(call, &whole, part)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Scalars must be equal. Of a container, each member must be contained in a member of `whole`.
fn contains_same_kind(call: &Call<'_>, whole: &Json, part: &Json) -> Result<bool> {
    if part.is_scalar() {
        return Ok(whole.compare_documents(part).is_eq());
    }

    for item in part.items() {
        if !any_contains(call, whole.items(), &item)? {
            return Ok(false);
        }
    }

    for (key, value) in part.entries() {
        let candidates = whole.get(key).into_iter();
        if !any_contains(call, candidates, &value)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Whether a text is a key of an object, a string in an array, or the document itself.
fn has_key(document: &Json, key: &str) -> bool {
    document.get(key).is_some() || as_items(document).any(|item| is_string(&item, key))
}

fn has_any_key(call: &Call<'_>, document: &Json, keys: &[Value]) -> Result<bool> {
    for key in keys.iter().filter(|key| !key.is_null()) {
        call.session.steps(document.member_count())?;
        if has_key(document, key.as_str()) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn has_all_keys(call: &Call<'_>, document: &Json, keys: &[Value]) -> Result<bool> {
    for key in keys.iter().filter(|key| !key.is_null()) {
        call.session.steps(document.member_count())?;
        if !has_key(document, key.as_str()) {
            return Ok(false);
        }
    }
    Ok(true)
}

pub(super) fn is_string(json: &Json, wanted: &str) -> bool {
    matches!(json.view(), JsonView::String(text) if text == wanted)
}
