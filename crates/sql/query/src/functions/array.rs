//! Functions of arrays. An empty array has no dimension, and all others have one.
use super::{
    Call, Entries,
    adapter::{Typed, Variadic, called_on_null, strict},
};
use crate::{Result, Type, Value, error::fail};
use base::ColdSort;
use std::{ops::Range, slice::from_ref};

pub(super) const FUNCTIONS: Entries = &[
    ("[](anyarray, int4) anyelement", strict!(element_at)),
    ("[](anyarray, int4, int4) anyarray", strict!(slice)),
    (
        "|| array_cat(anyarray, anyarray) anyarray",
        called_on_null!(concatenate),
    ),
    (
        "|| array_append(anyarray, anyelement) anyarray",
        called_on_null!(append),
    ),
    (
        "|| array_prepend(anyelement, anyarray) anyarray",
        called_on_null!(prepend),
    ),
    ("@>(anyarray, anyarray) bool", strict!(contains)),
    ("<@(anyarray, anyarray) bool", strict!(is_contained_by)),
    ("&&(anyarray, anyarray) bool", strict!(overlaps)),
    ("cardinality(anyarray) int4", strict!(cardinality)),
    ("array_ndims(anyarray) int4", strict!(ndims)),
    ("array_dims(anyarray) text", strict!(dims)),
    ("array_length(anyarray, int4) int4", strict!(length)),
    ("array_lower(anyarray, int4) int4", strict!(lower)),
    ("array_upper(anyarray, int4) int4", strict!(upper)),
    (
        "array_position(anyarray, anyelement, int4?) int4",
        called_on_null!(first_position),
    ),
    (
        "array_positions(anyarray, anyelement) int4[]",
        called_on_null!(all_positions),
    ),
    (
        "array_remove(anyarray, anyelement) anyarray",
        called_on_null!(remove),
    ),
    (
        "array_replace(anyarray, anyelement, anyelement) anyarray",
        called_on_null!(replace),
    ),
    (
        "array_to_string(anyarray, text, text?) text",
        called_on_null!(to_string),
    ),
    ("unnest(anyarray) setof anyelement", strict!(unnest)),
    (
        "generate_subscripts(anyarray, int4) setof int4",
        strict!(generate_subscripts),
    ),
    (
        "_pg_expandarray(anyarray) setof x anyelement, n int4",
        strict!(numbered_elements),
    ),
];

/// Returns the valid subscripts. They start at 1, except in `int2vector` and `oidvector`.
fn subscripts(array: Typed<'_>) -> Range<i64> {
    let first = array.kind.lower_bound();
    first..first + array.value.items().len() as i64
}

/// Returns the subscripts of a dimension, if the array has that dimension.
fn bounds(array: Typed<'_>, dimension: i64) -> Option<Range<i64>> {
    let range = subscripts(array);
    (dimension == 1 && !range.is_empty()).then_some(range)
}

fn element_at(array: Typed<'_>, subscript: i64) -> Option<&Value> {
    let index = usize::try_from(subscript - subscripts(array).start).ok()?;
    array.value.items().get(index)
}

fn slice(array: Typed<'_>, first: i64, last: i64) -> Vec<Value> {
    let valid = subscripts(array);
    let index_of =
        |subscript: i64| (subscript.clamp(valid.start, valid.end) - valid.start) as usize;

    let start = index_of(first);
    let end = index_of(last + 1).max(start);
    array.value.items()[start..end].to_vec()
}

/// NULL counts as an empty array, unless both arrays are NULL.
fn concatenate(left: Option<&[Value]>, right: Option<&[Value]>) -> Option<Vec<Value>> {
    if left.is_none() && right.is_none() {
        return None;
    }
    Some([left.unwrap_or_default(), right.unwrap_or_default()].concat())
}

fn append(array: Option<&[Value]>, element: &Value) -> Vec<Value> {
    [array.unwrap_or_default(), from_ref(element)].concat()
}

fn prepend(element: &Value, array: Option<&[Value]>) -> Vec<Value> {
    [from_ref(element), array.unwrap_or_default()].concat()
}

fn contains(whole: &[Value], part: &[Value]) -> bool {
    count_shared(part, whole) == part.len()
}

fn is_contained_by(part: &[Value], whole: &[Value]) -> bool {
    contains(whole, part)
}

fn overlaps(left: &[Value], right: &[Value]) -> bool {
    count_shared(left, right) > 0
}

/// Counts the elements of an array that occur in another. NULL never does.
fn count_shared(array: &[Value], other: &[Value]) -> usize {
    let mut sorted = other.to_vec();
    sorted.cold_sort();

    array
        .iter()
        .filter(|item| !item.is_null() && sorted.binary_search(item).is_ok())
        .count()
}

fn cardinality(array: &[Value]) -> usize {
    array.len()
}

fn ndims(array: &[Value]) -> Option<i64> {
    (!array.is_empty()).then_some(1)
}

fn dims(array: Typed<'_>) -> Option<String> {
    bounds(array, 1).map(|range| format!("[{}:{}]", range.start, range.end - 1))
}

fn length(array: Typed<'_>, dimension: i64) -> Option<i64> {
    bounds(array, dimension).map(|range| range.end - range.start)
}

fn lower(array: Typed<'_>, dimension: i64) -> Option<i64> {
    bounds(array, dimension).map(|range| range.start)
}

fn upper(array: Typed<'_>, dimension: i64) -> Option<i64> {
    bounds(array, dimension).map(|range| range.end - 1)
}

/// `start` has at most one value. It is not an `Option`, because a NULL there differs from an
/// omitted argument.
fn first_position(array: Typed<'_>, wanted: &Value, start: Variadic<'_>) -> Result<Option<i64>> {
    let start = start.values.first();

    // PostgreSQL returns NULL before it looks at the start, if it can tell that nothing matches.
    let may_match = array
        .value
        .items()
        .iter()
        .any(|item| item.is_null() || !wanted.is_null());
    if may_match && start.is_some_and(Value::is_null) {
        fail!(NULL_VALUE_NOT_ALLOWED, "initial position must not be null");
    }

    let start = start.map_or(0, Value::as_int);
    Ok(positions(array, wanted).find(|position| *position >= start))
}

fn all_positions(call: &Call<'_>, array: Option<Typed<'_>>, wanted: &Value) -> Result<Value> {
    let Some(array) = array else {
        return Ok(Value::Null);
    };

    let found = positions(array, wanted).map(Value::Int);
    call.session.collect(&mut found.map(Ok))
}

/// Returns the subscripts of the elements that equal `wanted`. Here NULL equals NULL.
fn positions(array: Typed<'_>, wanted: &Value) -> impl Iterator<Item = i64> {
    subscripts(array)
        .zip(array.value.items())
        .filter(move |(_, item)| *item == wanted)
        .map(|(position, _)| position)
}

fn remove(call: &Call<'_>, array: Option<&[Value]>, unwanted: &Value) -> Result<Value> {
    let Some(array) = array else {
        return Ok(Value::Null);
    };

    let kept = array.iter().filter(|item| *item != unwanted);
    call.session.collect(&mut kept.cloned().map(Ok))
}

fn replace(call: &Call<'_>, array: Option<&[Value]>, from: &Value, to: &Value) -> Result<Value> {
    let Some(array) = array else {
        return Ok(Value::Null);
    };

    let replaced = array
        .iter()
        .map(|item| if item == from { to } else { item });
    call.session.collect(&mut replaced.cloned().map(Ok))
}

/// Joins the elements. NULL is written as `null_text`, or left out if there is none.
fn to_string(
    call: &Call<'_>,
    array: Option<Typed<'_>>,
    separator: Option<&str>,
    null_text: Option<&Value>,
) -> Result<Option<String>> {
    let (Some(array), Some(separator)) = (array, separator) else {
        return Ok(None);
    };

    let element_kind = array.kind.element().unwrap_or(Type::Text);
    let mut texts = array.value.items().iter().filter_map(|item| {
        let shown = if item.is_null() { null_text? } else { item };
        Some(shown.to_text(element_kind, call.zone()))
    });
    call.join(&mut texts, separator).map(Some)
}

/// A function with `setof` returns its rows as an array, so there is nothing to do.
fn unnest(array: &Value) -> &Value {
    array
}

fn generate_subscripts(array: Typed<'_>, dimension: i64) -> Option<Vec<Value>> {
    bounds(array, dimension).map(|range| range.map(Value::Int).collect())
}

/// Returns a row for each element, with its number from 1.
fn numbered_elements(call: &Call<'_>, array: &[Value]) -> Result<Value> {
    let rows = array
        .iter()
        .zip(1..)
        .map(|(item, number)| Value::array(vec![item.clone(), Value::Int(number)]));
    call.session.collect(&mut rows.map(Ok))
}
