//! The general aggregates.
use super::{Body, Call, Entries, json, time};
use crate::{
    Result, Value,
    data::{cast, numeric, row_bytes},
};
use schema::data::Decimal;

type Transition = fn(&mut State, &Call<'_>) -> Result<()>;
type Final = fn(&State, &Call<'_>) -> Result<Value>;

#[derive(Clone, Copy)]
pub(crate) struct Aggregate {
    transition: Transition,
    result: Final,
    /// Whether a row with a NULL argument is left out.
    skips_nulls: bool,
}

pub(super) const fn strict(transition: Transition, result: Final) -> Body {
    Body::Aggregate(Aggregate {
        transition,
        result,
        skips_nulls: true,
    })
}

const fn called_on_null(transition: Transition, result: Final) -> Body {
    Body::Aggregate(Aggregate {
        transition,
        result,
        skips_nulls: false,
    })
}

/// The rows of one group so far. Each aggregate uses the fields that it needs.
#[derive(Default)]
pub(crate) struct State {
    pub(super) count: i64,
    integer_sum: i128,
    pub(super) value: Value,
    pub(super) items: Vec<Value>,
}

fn definition<'a>(call: &Call<'a>) -> &'a Aggregate {
    let Body::Aggregate(aggregate) = &call.expr.function().body else {
        unreachable!("only an aggregate has a state")
    };
    aggregate
}

impl State {
    /// Adds a row, and returns by how many bytes the state has grown.
    pub(crate) fn add(&mut self, call: &Call<'_>) -> Result<usize> {
        let aggregate = definition(call);
        if aggregate.skips_nulls && call.has_null() {
            return Ok(0);
        }

        let size = |value: &Value| {
            if value.is_null() {
                0
            } else {
                value.heap_bytes()
            }
        };

        let items = self.items.len();
        let bytes = size(&self.value);
        self.count += 1;
        (aggregate.transition)(self, call)?;

        let added = if self.items.len() > items {
            row_bytes(&self.items[items..])
        } else {
            0
        };
        Ok(added + size(&self.value).saturating_sub(bytes))
    }

    pub(crate) fn result(&self, call: &Call<'_>) -> Result<Value> {
        if self.count == 0 && !call.expr.function().name.ends_with("count") {
            return Ok(Value::Null);
        }
        call.session.steps(self.items.len())?;
        (definition(call).result)(
            self,
            &Call {
                arguments: &self.items,
                ..*call
            },
        )
    }
}

pub(super) const FUNCTIONS: Entries = &[
    (
        "count(any?) int8; regr_count(float8, float8) int8",
        strict(|_, _| Ok(()), |state, _| Ok(state.count.into())),
    ),
    (
        "sum(int2) int8; sum(int4) int8",
        strict(add, |state, c| c.integer(state.integer_sum.try_into().ok())),
    ),
    (
        "sum(int8) numeric",
        strict(add, |state, _| {
            Ok(Value::numeric(Decimal::new(state.integer_sum, 0)))
        }),
    ),
    (
        "sum(T) T for numeric float4 float8 interval",
        strict(add, value),
    ),
    (
        "avg(T) numeric for int2 int4 int8 numeric",
        strict(add, average),
    ),
    ("avg(T) T for float8 interval", strict(add, average)),
    (
        "min(T) T for int2 int4 int8 numeric float4 float8 oid text bpchar",
        strict(min, value),
    ),
    (
        "min(T) T for date time timestamp timestamptz interval anyarray",
        strict(min, value),
    ),
    (
        "max(T) T for int2 int4 int8 numeric float4 float8 oid text bpchar",
        strict(max, value),
    ),
    (
        "max(T) T for date time timestamp timestamptz interval anyarray",
        strict(max, value),
    ),
    ("bool_and every(bool) bool", strict(min, value)),
    ("bool_or(bool) bool", strict(max, value)),
    (
        "bit_and(T) T for int2 int4 int8",
        strict(|state, c| bits(state, c, |old, new| old & new), value),
    ),
    (
        "bit_or(T) T for int2 int4 int8",
        strict(|state, c| bits(state, c, |old, new| old | new), value),
    ),
    (
        "bit_xor(T) T for int2 int4 int8",
        strict(|state, c| bits(state, c, |old, new| old ^ new), value),
    ),
    (
        "array_agg(anyelement) anyarray",
        called_on_null(collect, |_, c| Ok(Value::array(c.to_vec()))),
    ),
    ("string_agg(text, text) text", called_on_null(collect, join)),
    (
        "T_agg(any) T for json jsonb",
        called_on_null(collect, |_, c| json::build_array(c, ", \n ")),
    ),
    (
        "T_object_agg(any, any) T for json jsonb",
        called_on_null(collect, |_, c| json::build_object(c, " ")),
    ),
];

fn value(state: &State, _: &Call<'_>) -> Result<Value> {
    Ok(state.value.clone())
}

/// Keeps the arguments. The final function gets those of all rows.
pub(super) fn collect(state: &mut State, call: &Call<'_>) -> Result<()> {
    state.items.extend(call.iter().map(Value::detached));
    Ok(())
}

fn add(state: &mut State, call: &Call<'_>) -> Result<()> {
    match (&mut state.value, &call[0]) {
        (_, Value::Int(number)) => state.integer_sum += i128::from(*number),
        (Value::Float(sum), Value::Float(number)) => {
            state.value = cast::float(
                *sum + number,
                call.expr.kind,
                sum.is_infinite() || number.is_infinite(),
                true,
            )?;
        }
        (Value::Numeric(sum), Value::Numeric(number)) => {
            *std::sync::Arc::make_mut(sum) = numeric::add(sum, number);
        }
        (Value::Interval(sum), Value::Interval(interval)) => *sum = sum.plus(*interval)?,
        (sum, first) => *sum = first.clone(),
    }
    Ok(())
}

fn average(state: &State, _: &Call<'_>) -> Result<Value> {
    match &state.value {
        Value::Float(sum) => Ok(((sum + 0.0) / state.count as f64).into()),
        Value::Interval(_) => time::divide(&state.value, state.count as f64),
        Value::Numeric(sum) => numeric::divide(sum, &state.count.into()).map(Value::numeric),
        _ => numeric::divide(&Decimal::new(state.integer_sum, 0), &state.count.into())
            .map(Value::numeric),
    }
}

fn min(state: &mut State, call: &Call<'_>) -> Result<()> {
    if call[0] <= state.value {
        state.value = call[0].detached();
    }
    Ok(())
}

fn max(state: &mut State, call: &Call<'_>) -> Result<()> {
    if state.value.is_null() || call[0] >= state.value {
        state.value = call[0].detached();
    }
    Ok(())
}

fn bits(state: &mut State, call: &Call<'_>, combine: fn(i64, i64) -> i64) -> Result<()> {
    state.value = Value::Int(if state.value.is_null() {
        call.int(0)
    } else {
        combine(state.value.as_int(), call.int(0))
    });
    Ok(())
}

fn join(_: &State, call: &Call<'_>) -> Result<Value> {
    let mut parts = call
        .chunks(2)
        .filter(|row| !row[0].is_null())
        .flat_map(|row| [row[1].as_str(), row[0].as_str()]);
    // The first value has no separator.
    Ok(parts.next().map(|_| parts.collect::<String>()).into())
}
