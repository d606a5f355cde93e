//! `generate_series`, which makes its rows one at a time and so needs no memory for them.
use super::{
    Call, Entries, Series,
    adapter::{Typed, generator},
};
use crate::{Result, Value, Zone, data::numeric, error::fail};

pub(super) const FUNCTIONS: Entries = &[
    (
        "generate_series(T, T, T?) setof T for int4 int8 numeric",
        generator!(generate_series),
    ),
    (
        "generate_series(T, T, interval) setof T for timestamp timestamptz",
        generator!(generate_series),
    ),
];

/// Counts from `start` up to and including `end`. `step` is `None` only if it was omitted: a NULL
/// argument gives no rows, without a call of this function.
fn generate_series(
    call: &Call<'_>,
    start: Typed<'_>,
    end: &Value,
    step: Option<&Value>,
) -> Result<Series> {
    let step = step.cloned().unwrap_or(Value::Int(1));
    let direction = match &step {
        Value::Interval(step) => step.span().cmp(&0),
        step => step.as_decimal().compare(&0.into()),
    };
    if direction.is_eq() {
        fail!(INVALID_PARAMETER_VALUE, "step size cannot equal zero");
    }

    let zone = call.zone_for(start.kind);
    let first = Ok(start.value.clone());
    let values = std::iter::successors(Some(first), move |previous: &Result<Value>| {
        advance(previous.as_ref().ok()?, &step, &zone)
    });

    let end = end.clone();
    Ok(Box::new(values.take_while(move |value| match value {
        Ok(value) => value.cmp(&end) != direction,
        // The error is the last item.
        Err(_) => true,
    })))
}

/// Adds the step. Returns `None` if an integer overflows, which simply ends the series.
fn advance(value: &Value, step: &Value, zone: &Zone) -> Option<Result<Value>> {
    Some(match value {
        Value::Timestamp(micros) => step
            .as_interval()
            .add_to(*micros, zone)
            .map(Value::Timestamp),
        Value::Numeric(number) => Ok(Value::numeric(numeric::add(number, &step.as_decimal()))),
        _ => Ok(Value::Int(value.as_int().checked_add(step.as_int())?)),
    })
}
