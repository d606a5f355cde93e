//! Functions that make one value of many rows.
//!
//! The state of an aggregation is a value with a type, so that stores and changelogs can keep it like a column.
use super::{Body, Form, Function, Signature, function};
use crate::{
    eval::{RowError, fit, printed, too_large},
    text::{Field, SqlType},
};
use schema::data::{Decimal, Value};
use std::{cmp::Ordering, fmt};

type Result<T> = std::result::Result<T, RowError>;
type Step = Box<dyn Fn(Value, &[Value], i64) -> Result<Value> + Send + Sync>;
type Merge = Box<dyn Fn(Value, Value) -> Result<Value> + Send + Sync>;
type Finish = Box<dyn Fn(&Value) -> Result<Value> + Send + Sync>;

/// Makes an aggregation for arguments of these types. The constants are the literals behind them.
pub type MakeAggregation = fn(&[SqlType], &[Value]) -> std::result::Result<Aggregation, String>;

/// One call of an aggregate function.
pub struct Aggregation {
    /// The type of the intermediate state.
    pub state: SqlType,
    /// The type of the result.
    pub result: SqlType,
    start: Value,
    add: Step,
    /// Takes a row away again. Without it, the function cannot be used on tables.
    undo: Option<Step>,
    merge: Merge,
    finish: Finish,
}

impl fmt::Debug for Aggregation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Aggregation")
            .field("state", &self.state)
            .field("result", &self.result)
            .finish_non_exhaustive()
    }
}

impl Aggregation {
    /// The state before the first row.
    pub fn start(&self) -> Value {
        self.start.clone()
    }

    /// Adds a row. `sequence` must grow from row to row, as offsets do.
    pub fn add(&self, state: Value, arguments: &[Value], sequence: i64) -> Result<Value> {
        (self.add)(state, arguments, sequence)
    }

    /// Whether rows can be taken away again, as tables need it.
    pub fn can_undo(&self) -> bool {
        self.undo.is_some()
    }

    /// Takes away a row that was added before.
    pub fn undo(&self, state: Value, arguments: &[Value]) -> Result<Value> {
        match &self.undo {
            Some(undo) => undo(state, arguments, 0),
            None => Err("this function cannot be applied to a table".into()),
        }
    }

    /// The state of two groups of rows that have become one.
    pub fn merge(&self, left: Value, right: Value) -> Result<Value> {
        (self.merge)(left, right)
    }

    /// Computes the result from a state.
    pub fn finish(&self, state: &Value) -> Result<Value> {
        (self.finish)(state)
    }
}

const NUMBERS: &str = "INTEGER BIGINT DOUBLE";
const ORDERED: &str = "INTEGER BIGINT DOUBLE DECIMAL STRING BYTES DATE TIME TIMESTAMP";
/// Maximum size of the results of COLLECT_LIST, COLLECT_SET and HISTOGRAM.
const MAX_COLLECTED: usize = 1000;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("AGGREGATE", name, about, forms);
    let by_offset = |name, about, make: MakeAggregation| {
        let forms =
            ["", ", ignore_nulls BOOLEAN", ", count INTEGER", ", count INTEGER, ignore_nulls BOOLEAN"];
        let form = |more: &&str| {
            let returns = if more.contains("count") { "ARRAY<T>" } else { "T" };
            form(&format!("(value T{more}) -> {returns}"), make)
        };
        define(name, about, forms.iter().map(form).collect())
    };
    vec![
        define(
            "ATTR",
            "The value that all rows have in common; NULL if they differ.",
            vec![form("(value T) -> T", attr)],
        ),
        define("AVG", "The mean of the values.", vec![each(NUMBERS, "(value #) -> DOUBLE", average)]),
        define(
            "COLLECT_LIST",
            "The values as an array, up to 1,000.",
            vec![form("(value T) -> ARRAY<T>", |kinds, _| Ok(collect(&kinds[0], false)))],
        ),
        define(
            "COLLECT_SET",
            "The distinct values as an array, up to 1,000.",
            vec![form("(value T) -> ARRAY<T>", |kinds, _| Ok(collect(&kinds[0], true)))],
        ),
        define(
            "CORRELATION",
            "The Pearson correlation coefficient of two columns, from -1 to 1.",
            vec![each(NUMBERS, "(x #, y #) -> DOUBLE", correlation)],
        ),
        define(
            "COUNT",
            "The number of rows, or of values that are not NULL.",
            vec![form("(value T) -> BIGINT", |kinds, _| Ok(count(kinds.is_empty())))],
        ),
        define(
            "COUNT_DISTINCT",
            "The approximate number of distinct values.",
            vec![form("(value T) -> BIGINT", |kinds, _| Ok(count_distinct(&kinds[0])))],
        ),
        define(
            "COUNT_DISTINCT_EXACT",
            "The exact number of distinct values, also written `COUNT(DISTINCT value)`. It keeps each value.",
            vec![form("(value T) -> BIGINT", count_distinct_exact)],
        ),
        by_offset(
            "EARLIEST_BY_OFFSET",
            "The value with the lowest offset, or the first values.",
            |kinds, constants| by_order(&kinds[0], constants, true),
        ),
        define(
            "HISTOGRAM",
            "A map from each string to its number of occurrences.",
            vec![form("(value STRING) -> MAP<STRING, BIGINT>", |_, _| Ok(histogram()))],
        ),
        by_offset(
            "LATEST_BY_OFFSET",
            "The value with the highest offset, or the last values.",
            |kinds, constants| by_order(&kinds[0], constants, false),
        ),
        define(
            "MAX",
            "The largest value.",
            vec![each(ORDERED, "(value #) -> #", |kinds, _| Ok(extreme(&kinds[0], Ordering::Greater)))],
        ),
        define(
            "MIN",
            "The smallest value.",
            vec![each(ORDERED, "(value #) -> #", |kinds, _| Ok(extreme(&kinds[0], Ordering::Less)))],
        ),
        define(
            "STDDEV_SAMP",
            "The variance of a sample. STDDEV_SAMPLE is its square root.",
            vec![each(NUMBERS, "(value #) -> DOUBLE", |_, _| Ok(deviation(false)))],
        ),
        define(
            "STDDEV_SAMPLE",
            "The standard deviation of a sample.",
            vec![each(NUMBERS, "(value #) -> DOUBLE", |_, _| Ok(deviation(true)))],
        ),
        define(
            "SUM",
            "The sum of the values.",
            vec![each("INTEGER BIGINT DOUBLE DECIMAL", "(value #) -> #", |kinds, _| {
                Ok(sum(&kinds[0], false))
            })],
        ),
        define(
            "SUM_LIST",
            "The sum of all elements of all arrays.",
            vec![each(NUMBERS, "(values ARRAY<#>) -> #", |kinds, _| match &kinds[0] {
                SqlType::Array(item) => Ok(sum(item, true)),
                other => Err(format!("SUM_LIST needs an array, and not {other}")),
            })],
        ),
        define(
            "TOPK",
            "The largest values; with more columns, structs that have them too.",
            vec![each(
                "INTEGER BIGINT DOUBLE STRING",
                "(value #, others ANY..., k INTEGER) -> ARRAY<#>",
                |kinds, constants| top(kinds, constants, false),
            )],
        ),
        define(
            "TOPKDISTINCT",
            "The largest values, each once.",
            vec![each(ORDERED, "(value #, k INTEGER) -> ARRAY<#>", |kinds, constants| {
                top(kinds, constants, true)
            })],
        ),
    ]
}

fn each(types: &str, signature: &str, make: MakeAggregation) -> Vec<Form> {
    types.split(' ').flat_map(|kind| form(&signature.replace('#', kind), make)).collect()
}

fn form(signature: &str, make: MakeAggregation) -> Vec<Form> {
    vec![Form {
        signature: Signature::parse(signature),
        body: Body::Aggregate(make),
        lenient: true,
        rule: None,
    }]
}

fn field(name: &str, kind: SqlType) -> Field {
    Field { name: name.to_owned(), kind }
}

fn count(all_rows: bool) -> Aggregation {
    let number = |state: &Value| state.as_i64().unwrap_or_default();
    let step = move |by: i64| -> Step {
        Box::new(move |state, arguments, _| {
            let counts = all_rows || !arguments[0].is_null();
            Ok(Value::Int64(number(&state) + if counts { by } else { 0 }))
        })
    };
    Aggregation {
        state: SqlType::Bigint,
        result: SqlType::Bigint,
        start: Value::Int64(0),
        add: step(1),
        undo: Some(step(-1)),
        merge: Box::new(move |left, right| Ok(Value::Int64(number(&left) + number(&right)))),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

/// Adds a number to a sum or subtracts it. NULL changes nothing. A sum that has become too large is NULL from then on: to
/// leave numbers out would give a total that looks right.
fn combined(kind: &SqlType, sum: &Value, number: &Value, sign: i64) -> Result<Value> {
    let (left, right) = (sum, number);
    if left.is_null() || right.is_null() {
        return Ok(left.clone());
    }
    Ok(match kind {
        SqlType::Bigint => {
            let (left, right) = (left.as_i64().unwrap_or_default(), right.as_i64().unwrap_or_default());
            let sum = if sign < 0 { left.checked_sub(right) } else { left.checked_add(right) };
            sum.map_or(Value::Null, Value::Int64)
        }
        SqlType::Decimal { precision, scale } => {
            let zero = || Decimal::new(0, i32::try_from(*scale).unwrap_or(i32::MAX));
            let (left, right) =
                (left.to_decimal().unwrap_or_else(zero), right.to_decimal().unwrap_or_else(zero));
            let (left, right) = (fit(&left, *precision, *scale)?, fit(&right, *precision, *scale)?);
            let sum = left.unscaled().as_ref() + right.unscaled().as_ref() * sign;
            fit(&Decimal::from_bigint(sum, left.scale()), *precision, *scale)?.into()
        }
        _ => Value::Float64(
            left.as_f64().unwrap_or_default() + sign as f64 * right.as_f64().unwrap_or_default(),
        ),
    })
}

fn zero(kind: &SqlType) -> Value {
    match kind {
        SqlType::Integer => Value::Int32(0),
        SqlType::Bigint => Value::Int64(0),
        SqlType::Decimal { scale, .. } => Decimal::new(0, i32::try_from(*scale).unwrap_or(i32::MAX)).into(),
        _ => Value::Float64(0.0),
    }
}

/// More digits than the count of rows can have.
const DIGITS_OF_COUNTS: u32 = 19;

fn sum(result: &SqlType, of_lists: bool) -> Aggregation {
    // Rows that are taken away or negative can bring a sum back that was too large for its column.
    let kind = match result {
        SqlType::Integer => SqlType::Bigint,
        SqlType::Decimal { precision, scale } => {
            SqlType::Decimal { precision: precision + DIGITS_OF_COUNTS, scale: *scale }
        }
        other => other.clone(),
    };
    let step = |sign: i64| -> Step {
        let kind = kind.clone();
        Box::new(move |state, arguments, _| match &arguments[0] {
            Value::Array(items) if of_lists => {
                items.iter().try_fold(state, |state, item| combined(&kind, &state, item, sign))
            }
            value => combined(&kind, &state, value, sign),
        })
    };
    let (merged, column) = (kind.clone(), result.clone());
    Aggregation {
        start: zero(&kind),
        add: step(1),
        undo: Some(step(-1)),
        merge: Box::new(move |left, right| match right {
            Value::Null => Ok(Value::Null),
            right => combined(&merged, &left, &right, 1),
        }),
        finish: Box::new(move |state| total(state, &column)),
        state: kind,
        result: result.clone(),
    }
}

/// A sum as its column has it.
fn total(sum: &Value, column: &SqlType) -> Result<Value> {
    match (column, sum) {
        (_, Value::Null) => Err(too_large(&"the sum", column)),
        (SqlType::Integer, sum) => {
            let total = sum.as_i64().and_then(|sum| i32::try_from(sum).ok()).map(Value::Int32);
            total.ok_or_else(|| too_large(&"the sum", column))
        }
        (SqlType::Decimal { precision, scale }, Value::Decimal(sum)) => {
            Ok(fit(sum, *precision, *scale)?.into())
        }
        (_, sum) => Ok(sum.clone()),
    }
}

/// An aggregation whose state is a few numbers that are added up.
fn moments(
    names: &[&str],
    of: fn(&[f64]) -> Vec<f64>,
    finish: impl Fn(&[f64]) -> f64 + Send + Sync + 'static,
) -> Aggregation {
    let numbers = |state: &Value| -> Vec<f64> {
        state.as_struct().unwrap_or_default().iter().map(|value| value.as_f64().unwrap_or_default()).collect()
    };
    let structure = |numbers: Vec<f64>| Value::Struct(numbers.into_iter().map(Value::Float64).collect());
    let step = move |sign: f64| -> Step {
        Box::new(move |state, arguments, _| {
            let Some(values) = arguments.iter().map(Value::as_f64).collect::<Option<Vec<f64>>>() else {
                return Ok(state);
            };
            let added = of(&values);
            Ok(structure(
                numbers(&state).iter().zip(added).map(|(left, right)| left + sign * right).collect(),
            ))
        })
    };
    Aggregation {
        state: SqlType::Struct(names.iter().map(|name| field(name, SqlType::Double)).collect()),
        result: SqlType::Double,
        start: structure(vec![0.0; names.len()]),
        add: step(1.0),
        undo: Some(step(-1.0)),
        merge: Box::new(move |left, right| {
            Ok(structure(
                numbers(&left).iter().zip(numbers(&right)).map(|(left, right)| left + right).collect(),
            ))
        }),
        finish: Box::new(move |state| Ok(Value::Float64(finish(&numbers(state))))),
    }
}

fn average(_: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    let mean = |state: &[f64]| if state[1] == 0.0 { 0.0 } else { state[0] / state[1] };
    Ok(moments(&["SUM", "COUNT"], |values| vec![values[0], 1.0], mean))
}

fn correlation(_: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    let names = ["X", "Y", "XX", "YY", "XY", "COUNT"];
    let parts = |values: &[f64]| {
        let (x, y) = (values[0], values[1]);
        vec![x, y, x * x, y * y, x * y, 1.0]
    };
    Ok(moments(&names, parts, |state| {
        let &[x, y, xx, yy, xy, count] = state else { return f64::NAN };
        (count * xy - x * y) / ((count * xx - x * x).sqrt() * (count * yy - y * y).sqrt())
    }))
}

/// Welford's method, which stays exact when values are large and close together.
fn deviation(root: bool) -> Aggregation {
    let numbers = |state: &Value| {
        let parts = state.as_struct().unwrap_or_default();
        let part = |index: usize| parts.get(index).and_then(Value::as_f64).unwrap_or_default();
        (part(0), part(1), part(2))
    };
    let state = |count: f64, mean: f64, squares: f64| {
        Value::Struct([Value::Int64(count as i64), Value::Float64(mean), Value::Float64(squares)].into())
    };
    Aggregation {
        state: SqlType::Struct(
            [
                field("COUNT", SqlType::Bigint),
                field("MEAN", SqlType::Double),
                field("SQUARES", SqlType::Double),
            ]
            .into(),
        ),
        result: SqlType::Double,
        start: state(0.0, 0.0, 0.0),
        add: Box::new(move |old, arguments, _| {
            let Some(value) = arguments[0].as_f64() else { return Ok(old) };
            let (count, mean, squares) = numbers(&old);
            // Youngs and Cramer's update, which rounds as ksqlDB does.
            let sum = mean * count + value;
            let distance = value * (count + 1.0) - sum;
            let added = if count > 0.0 { distance * distance / ((count + 1.0) * count) } else { 0.0 };
            Ok(state(count + 1.0, sum / (count + 1.0), squares + added))
        }),
        undo: Some(Box::new(move |old, arguments, _| {
            let Some(value) = arguments[0].as_f64() else { return Ok(old) };
            let (count, mean, squares) = numbers(&old);
            if count <= 1.0 {
                return Ok(state(0.0, 0.0, 0.0));
            }
            let before = (count * mean - value) / (count - 1.0);
            Ok(state(count - 1.0, before, squares - (value - mean) * (value - before)))
        })),
        merge: Box::new(move |left, right| {
            let ((left_count, left_mean, left_squares), (right_count, right_mean, right_squares)) =
                (numbers(&left), numbers(&right));
            let count = left_count + right_count;
            if count == 0.0 {
                return Ok(left);
            }
            let distance = right_mean - left_mean;
            let mean = left_mean + distance * right_count / count;
            let between = distance * distance * left_count * right_count / count;
            Ok(state(count, mean, left_squares + right_squares + between))
        }),
        finish: Box::new(move |state| {
            let (count, _, squares) = numbers(state);
            let variance = if count < 2.0 { 0.0 } else { squares / (count - 1.0) };
            Ok(Value::Float64(if root { variance.sqrt() } else { variance }))
        }),
    }
}

fn extreme(kind: &SqlType, wanted: Ordering) -> Aggregation {
    let better = move |state: Value, value: &Value| {
        let replaces = !value.is_null() && (state.is_null() || value.compare(&state) == Some(wanted));
        if replaces { value.clone() } else { state }
    };
    Aggregation {
        state: kind.clone(),
        result: kind.clone(),
        start: Value::Null,
        add: Box::new(move |state, arguments, _| Ok(better(state, &arguments[0]))),
        undo: None,
        merge: Box::new(move |left, right| Ok(better(left, &right))),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

/// The elements of a state that is an array.
fn items(state: Value) -> Vec<Value> {
    match state {
        Value::Array(items) => items.into_vec(),
        _ => Vec::new(),
    }
}

fn collect(kind: &SqlType, distinct: bool) -> Aggregation {
    let push = move |items: &mut Vec<Value>, value: Value| {
        if items.len() < MAX_COLLECTED && !(distinct && items.iter().any(|item| is_same(item, &value))) {
            items.push(value);
        }
    };
    let undo: Step = Box::new(|state, arguments, _| {
        let mut items = items(state);
        if let Some(index) = items.iter().rposition(|item| is_same(item, &arguments[0])) {
            items.remove(index);
        }
        Ok(Value::Array(items.into()))
    });
    Aggregation {
        state: SqlType::array(kind.clone()),
        result: SqlType::array(kind.clone()),
        start: Value::Array([].into()),
        add: Box::new(move |state, arguments, _| {
            let mut items = items(state);
            push(&mut items, arguments[0].clone());
            Ok(Value::Array(items.into()))
        }),
        undo: (!distinct).then_some(undo),
        merge: Box::new(move |left, right| {
            let mut all = items(left);
            items(right).into_iter().for_each(|value| push(&mut all, value));
            Ok(Value::Array(all.into()))
        }),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

fn histogram() -> Aggregation {
    fn change(state: Value, key: &Value, by: i64) -> Value {
        let mut entries = match state {
            Value::Map(entries) => entries.into_vec(),
            _ => Vec::new(),
        };
        match entries.iter().position(|(known, _)| known == key) {
            _ if key.is_null() => {}
            Some(index) => {
                let count = entries[index].1.as_i64().unwrap_or_default() + by;
                if count > 0 { entries[index].1 = Value::Int64(count) } else { drop(entries.remove(index)) }
            }
            None if by > 0 && entries.len() < MAX_COLLECTED => entries.push((key.clone(), Value::Int64(by))),
            None => {}
        }
        Value::Map(entries.into())
    }
    let map = SqlType::map(SqlType::String, SqlType::Bigint);
    Aggregation {
        state: map.clone(),
        result: map,
        start: Value::Map([].into()),
        add: Box::new(|state, arguments, _| Ok(change(state, &arguments[0], 1))),
        undo: Some(Box::new(|state, arguments, _| Ok(change(state, &arguments[0], -1)))),
        merge: Box::new(|left, right| {
            let entries = right.as_map().unwrap_or_default().iter();
            Ok(entries
                .fold(left, |state, (key, count)| change(state, key, count.as_i64().unwrap_or_default())))
        }),
        finish: Box::new(|state| Ok(state.clone())),
    }
}

/// Counts how many rows have each value, so that rows can go again.
fn attr(kinds: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    fn change(state: Value, value: &Value, by: i64) -> Value {
        let mut counts = items(state);
        let index =
            counts.iter().position(|count| count.as_struct().is_some_and(|parts| is_same(&parts[0], value)));
        let count = index.and_then(|index| counts[index].as_struct()?[1].as_i64()).unwrap_or_default() + by;
        if let Some(index) = index {
            counts.remove(index);
        }
        if count > 0 {
            counts.push(Value::Struct([value.clone(), Value::Int64(count)].into()));
        }
        Value::Array(counts.into())
    }
    let kind = kinds[0].clone();
    Ok(Aggregation {
        state: SqlType::array(SqlType::Struct(
            [field("VALUE", kind.clone()), field("COUNT", SqlType::Bigint)].into(),
        )),
        result: kind,
        start: Value::Array([].into()),
        add: Box::new(|state, arguments, _| Ok(change(state, &arguments[0], 1))),
        undo: Some(Box::new(|state, arguments, _| Ok(change(state, &arguments[0], -1)))),
        merge: Box::new(|left, right| {
            Ok(items(right)
                .iter()
                .filter_map(Value::as_struct)
                .fold(left, |state, parts| change(state, &parts[0], parts[1].as_i64().unwrap_or_default())))
        }),
        finish: Box::new(|state| {
            Ok(match state.as_array() {
                Some([only]) => only.as_struct().map(|parts| parts[0].clone()).unwrap_or_default(),
                _ => Value::Null,
            })
        }),
    })
}

fn count_distinct_exact(kinds: &[SqlType], _: &[Value]) -> std::result::Result<Aggregation, String> {
    let finish = |state: &Value| {
        let values = state.as_array().unwrap_or_default().iter().filter_map(Value::as_struct);
        Ok(Value::Int64(values.filter(|parts| !parts[0].is_null()).count() as i64))
    };
    Ok(Aggregation { result: SqlType::Bigint, finish: Box::new(finish), ..attr(kinds, &[])? })
}

/// Whether two values are the same, with the entries of maps in any order.
fn is_same(left: &Value, right: &Value) -> bool {
    match (left, right) {
        (Value::Map(left), Value::Map(right)) => {
            let is_in_right = |(key, value): &(Value, Value)| {
                right.iter().any(|it| is_same(&it.0, key) && is_same(&it.1, value))
            };
            left.len() == right.len() && left.iter().all(is_in_right)
        }
        (Value::Array(left), Value::Array(right)) | (Value::Struct(left), Value::Struct(right)) => {
            left.len() == right.len()
                && left.iter().zip(right.iter()).all(|(left, right)| is_same(left, right))
        }
        (Value::Float64(left), Value::Float64(right)) => left == right || (left.is_nan() && right.is_nan()),
        _ => left == right,
    }
}

/// EARLIEST_BY_OFFSET and LATEST_BY_OFFSET: values with the sequence that they came in.
fn by_order(kind: &SqlType, constants: &[Value], earliest: bool) -> std::result::Result<Aggregation, String> {
    let many = constants.first().and_then(Value::as_i64);
    let count = match many.map(usize::try_from) {
        None => 1,
        Some(Ok(count)) if (1..=MAX_COLLECTED).contains(&count) => count,
        Some(_) => {
            let name = if earliest { "earliestN" } else { "latestN" };
            return Err(format!("{name} must be 1 or greater, and at most {MAX_COLLECTED}"));
        }
    };
    let ignore_nulls = constants.last().and_then(Value::as_bool).unwrap_or(true);
    let sequence = |entry: &Value| entry.as_struct().and_then(|parts| parts[0].as_i64()).unwrap_or_default();
    let trimmed = move |mut entries: Vec<Value>| {
        entries.sort_by_key(sequence);
        let surplus = entries.len().saturating_sub(count);
        if earliest {
            entries.truncate(count);
        } else {
            drop(entries.drain(..surplus));
        }
        Value::Array(entries.into())
    };
    let result = if many.is_some() { SqlType::array(kind.clone()) } else { kind.clone() };
    Ok(Aggregation {
        state: SqlType::array(SqlType::Struct(
            [field("SEQ", SqlType::Bigint), field("VAL", kind.clone())].into(),
        )),
        result,
        start: Value::Array([].into()),
        add: Box::new(move |state, arguments, sequence| {
            if ignore_nulls && arguments[0].is_null() {
                return Ok(state);
            }
            let mut entries = items(state);
            entries.push(Value::Struct([Value::Int64(sequence), arguments[0].clone()].into()));
            Ok(trimmed(entries))
        }),
        undo: None,
        merge: Box::new(move |left, right| {
            Ok(trimmed(items(left).into_iter().chain(items(right)).collect()))
        }),
        finish: Box::new(move |state| {
            let values = state.as_array().unwrap_or_default().iter().filter_map(Value::as_struct);
            let mut values = values.map(|parts| parts[1].clone());
            Ok(if many.is_some() { Value::array(values) } else { values.next().unwrap_or_default() })
        }),
    })
}

fn top(kinds: &[SqlType], constants: &[Value], distinct: bool) -> std::result::Result<Aggregation, String> {
    let count = constants.last().and_then(Value::as_i64).and_then(|count| usize::try_from(count).ok());
    let count = count.filter(|count| (1..=MAX_COLLECTED).contains(count));
    let count = count.ok_or_else(|| format!("the number of values must be between 1 and {MAX_COLLECTED}"))?;
    let alone = kinds.len() == 1;
    let item = if alone {
        kinds[0].clone()
    } else {
        let others =
            kinds[1..].iter().enumerate().map(|(index, kind)| field(&format!("col{index}"), kind.clone()));
        SqlType::Struct(std::iter::once(field("sort_col", kinds[0].clone())).chain(others).collect())
    };
    let order = move |left: &Value, right: &Value| {
        let key = |value: &Value| {
            if alone { value.clone() } else { value.as_struct().unwrap_or_default()[0].clone() }
        };
        key(right).compare(&key(left)).unwrap_or(Ordering::Equal)
    };
    let insert = move |entries: &mut Vec<Value>, value: Value| {
        if distinct && entries.contains(&value) {
            return;
        }
        let index = entries.partition_point(|known| order(known, &value) != Ordering::Greater);
        entries.insert(index, value);
        entries.truncate(count);
    };
    Ok(Aggregation {
        state: SqlType::array(item.clone()),
        result: SqlType::array(item),
        start: Value::Array([].into()),
        add: Box::new(move |state, arguments, _| {
            if arguments[0].is_null() {
                return Ok(state);
            }
            let mut entries = items(state);
            let value = if alone { arguments[0].clone() } else { Value::Struct(arguments.into()) };
            insert(&mut entries, value);
            Ok(Value::Array(entries.into()))
        }),
        undo: None,
        merge: Box::new(move |left, right| {
            let mut entries = items(left);
            items(right).into_iter().for_each(|value| insert(&mut entries, value));
            Ok(Value::Array(entries.into()))
        }),
        finish: Box::new(|state| Ok(state.clone())),
    })
}

/// Registers of a HyperLogLog sketch: the error is about 1.6 %.
const REGISTERS: usize = 1 << 12;

fn count_distinct(kind: &SqlType) -> Aggregation {
    let kind = kind.clone();
    let registers = |state: &Value| {
        state.as_bytes().filter(|bytes| bytes.len() == REGISTERS).unwrap_or(&[0; REGISTERS]).to_vec()
    };
    Aggregation {
        state: SqlType::Bytes,
        result: SqlType::Bigint,
        start: Value::from(vec![0; REGISTERS]),
        add: Box::new(move |state, arguments, _| {
            if arguments[0].is_null() {
                return Ok(state);
            }
            let mut text = match &arguments[0] {
                Value::Bytes(bytes) => bytes.to_vec(),
                value => printed(value, &kind)?.into_bytes(),
            };
            text.push(0);
            let hash = hash(&text);
            let mut registers = registers(&state);
            let register = &mut registers[(hash >> 52) as usize];
            let zeros = ((hash << 12) | (1 << 11)).leading_zeros() + 1;
            *register = (*register).max(zeros as u8);
            Ok(registers.into())
        }),
        undo: None,
        merge: Box::new(move |left, right| {
            let pairs = registers(&left).into_iter().zip(registers(&right));
            Ok(pairs.map(|(left, right)| left.max(right)).collect::<Vec<u8>>().into())
        }),
        finish: Box::new(move |state| {
            let (registers, size) = (registers(state), REGISTERS as f64);
            let sum: f64 = registers.iter().map(|register| 0.5_f64.powi(i32::from(*register))).sum();
            let estimate = 0.7213 / (1.0 + 1.079 / size) * size * size / sum;
            let empty = registers.iter().filter(|register| **register == 0).count();
            let small = estimate <= 2.5 * size && empty > 0;
            let estimate = if small { size * (size / empty as f64).ln() } else { estimate };
            Ok(Value::Int64(estimate.round() as i64))
        }),
    }
}

/// FNV-1a with its bits mixed once more. It must stay as it is: states in stores depend on it.
fn hash(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325_u64;
    for byte in bytes {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}
