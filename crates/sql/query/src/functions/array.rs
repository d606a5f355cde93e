//! Functions of arrays, and `generate_series`.
use super::{
    Body::{CalledOnNull, Generator, Strict},
    Call, Entries, Series,
    session::count,
};
use crate::{Result, Value, data::numeric, error::fail};
use base::ColdSort;
use std::ops::Range;

pub(super) const FUNCTIONS: Entries = &[
    (
        "[](anyarray, int4) anyelement",
        Strict(|c| {
            Ok(c[0]
                .items()
                .get((c.int(1) - subscripts(c).start) as usize)
                .cloned()
                .into())
        }),
    ),
    ("[](anyarray, int4, int4) anyarray", Strict(slice)),
    (
        "|| array_cat(anyarray, anyarray) anyarray",
        CalledOnNull(|c| {
            if c.iter().all(Value::is_null) {
                Ok(Value::Null)
            } else {
                chain(c[0].items(), c[1].items())
            }
        }),
    ),
    (
        "|| array_append(anyarray, anyelement) anyarray",
        CalledOnNull(|c| chain(c[0].items(), &c[1..])),
    ),
    (
        "|| array_prepend(anyelement, anyarray) anyarray",
        CalledOnNull(|c| chain(&c[..1], c[1].items())),
    ),
    (
        "@>(anyarray, anyarray) bool",
        Strict(|c| Ok((shared(&c[1], &c[0]) == c[1].items().len()).into())),
    ),
    (
        "<@(anyarray, anyarray) bool",
        Strict(|c| Ok((shared(&c[0], &c[1]) == c[0].items().len()).into())),
    ),
    (
        "&&(anyarray, anyarray) bool",
        Strict(|c| Ok((shared(&c[0], &c[1]) > 0).into())),
    ),
    (
        "cardinality(anyarray) int4",
        Strict(|c| count(c[0].items().len())),
    ),
    (
        "array_ndims(anyarray) int4",
        Strict(|c| dimension(c, |_| Value::Int(1))),
    ),
    (
        "array_dims(anyarray) text",
        Strict(|c| {
            dimension(c, |range| {
                format!("[{}:{}]", range.start, range.end - 1).into()
            })
        }),
    ),
    (
        "array_length(anyarray, int4) int4",
        Strict(|c| dimension(c, |range| (range.end - range.start).into())),
    ),
    (
        "array_lower(anyarray, int4) int4",
        Strict(|c| dimension(c, |range| range.start.into())),
    ),
    (
        "array_upper(anyarray, int4) int4",
        Strict(|c| dimension(c, |range| (range.end - 1).into())),
    ),
    (
        "array_position(anyarray, anyelement, int4?) int4",
        CalledOnNull(first_position),
    ),
    (
        "array_positions(anyarray, anyelement) int4[]",
        CalledOnNull(|c| derived(c, &mut positions(c).map(Value::Int))),
    ),
    (
        "array_remove(anyarray, anyelement) anyarray",
        CalledOnNull(|c| {
            derived(
                c,
                &mut c[0].items().iter().filter(|item| **item != c[1]).cloned(),
            )
        }),
    ),
    (
        "array_replace(anyarray, anyelement, anyelement) anyarray",
        CalledOnNull(replace),
    ),
    (
        "array_to_string(anyarray, text, text?) text",
        CalledOnNull(to_string),
    ),
    (
        "unnest(anyarray) setof anyelement",
        Strict(|c| Ok(c[0].clone())),
    ),
    (
        "generate_subscripts(anyarray, int4) setof int4",
        Strict(|c| dimension(c, |range| Value::array(range.map(Value::Int).collect()))),
    ),
    (
        "_pg_expandarray(anyarray) setof x anyelement, n int4",
        Strict(numbered),
    ),
    (
        "generate_series(T, T, T?) setof T for int4 int8 numeric",
        Generator(series),
    ),
    (
        "generate_series(T, T, interval) setof T for timestamp timestamptz",
        Generator(series),
    ),
];

fn subscripts(call: &Call<'_>) -> Range<i64> {
    let first = call.kind(0).lower_bound();
    first..first + call[0].items().len() as i64
}

/// An empty array has no dimension, and others have one.
fn dimension(call: &Call<'_>, result: fn(Range<i64>) -> Value) -> Result<Value> {
    Ok(Some(subscripts(call))
        .filter(|range| !range.is_empty() && call.int_or(1, 1) == 1)
        .map(result)
        .into())
}

fn slice(call: &Call<'_>) -> Result<Value> {
    let all = subscripts(call);
    let [start, end] = [call.int(1), call.int(2) + 1]
        .map(|bound| (bound.clamp(all.start, all.end) - all.start) as usize);
    chain(&call[0].items()[start..end.max(start)], &[])
}

fn chain(first: &[Value], second: &[Value]) -> Result<Value> {
    Ok(Value::array([first, second].concat()))
}

/// How many elements of an array occur in another. NULL never does.
fn shared(array: &Value, other: &Value) -> usize {
    let mut sorted = other.items().to_vec();
    sorted.cold_sort();
    array
        .items()
        .iter()
        .filter(|item| !item.is_null() && sorted.binary_search(item).is_ok())
        .count()
}

fn first_position(call: &Call<'_>) -> Result<Value> {
    let may_match = call[0]
        .items()
        .iter()
        .any(|item| item.is_null() || !call[1].is_null());
    if may_match && call.get(2).is_some_and(Value::is_null) {
        fail!(NULL_VALUE_NOT_ALLOWED, "initial position must not be null");
    }
    Ok(positions(call)
        .find(|position| *position >= call.int_or(2, 0))
        .into())
}

fn positions(call: &Call<'_>) -> impl Iterator<Item = i64> {
    subscripts(call)
        .zip(call[0].items())
        .filter(|(_, item)| **item == call[1])
        .map(|(position, _)| position)
}

/// An array, or NULL if the first argument is.
fn derived(call: &Call<'_>, items: &mut dyn Iterator<Item = Value>) -> Result<Value> {
    if call[0].is_null() {
        Ok(Value::Null)
    } else {
        call.session.collect(&mut items.map(Ok))
    }
}

fn replace(call: &Call<'_>) -> Result<Value> {
    derived(
        call,
        &mut call[0]
            .items()
            .iter()
            .map(|item| if *item == call[1] { &call[2] } else { item })
            .cloned(),
    )
}

fn numbered(call: &Call<'_>) -> Result<Value> {
    derived(
        call,
        &mut call[0]
            .items()
            .iter()
            .zip(1..)
            .map(|(item, number)| Value::array(vec![item.clone(), Value::Int(number)])),
    )
}

fn to_string(call: &Call<'_>) -> Result<Value> {
    if call[0].is_null() || call[1].is_null() {
        return Ok(Value::Null);
    }
    let items = call[0].items().iter().filter_map(|item| {
        if item.is_null() {
            call.get(2)
        } else {
            Some(item)
        }
    });
    let mut texts = items
        .filter(|item| !item.is_null())
        .map(|item| item.to_text(call.element_kind(0), call.zone()));
    call.join(&mut texts, call.text(1)).map(Value::from)
}

fn series(call: &Call<'_>) -> Result<Series> {
    let step = call.get(2).cloned().unwrap_or(Value::Int(1));
    let end = call[1].clone();
    let zone = call.zone_of(0);
    let direction = match &step {
        Value::Interval(step) => step.span().cmp(&0),
        step => step.as_decimal().compare(&0.into()),
    };
    if direction.is_eq() {
        fail!(INVALID_PARAMETER_VALUE, "step size cannot equal zero");
    }

    let next = move |previous: &Result<Value>| match previous.as_ref().ok()? {
        Value::Timestamp(micros) => Some(
            step.as_interval()
                .add_to(*micros, &zone)
                .map(Value::Timestamp),
        ),
        Value::Numeric(number) => {
            Some(Ok(Value::numeric(numeric::add(number, &step.as_decimal()))))
        }
        value => value
            .as_int()
            .checked_add(step.as_int())
            .map(|number| Ok(Value::Int(number))),
    };
    Ok(Box::new(
        std::iter::successors(Some(Ok(call[0].clone())), next).take_while(move |value| {
            !value
                .as_ref()
                .is_ok_and(|value| value.cmp(&end) == direction)
        }),
    ))
}
