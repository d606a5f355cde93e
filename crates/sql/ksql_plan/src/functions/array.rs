//! Functions of arrays.
use super::{Call, Function, each, form, function, lenient, math::extreme_of};
use crate::{
    eval::{RowError, VALUE_BYTES, printed},
    text::SqlType,
};
use schema::data::Value;
use std::{cmp::Ordering, collections::HashSet};

type Result = std::result::Result<Value, RowError>;

pub(super) fn functions() -> Vec<Function> {
    let define = |name, about, forms| function("ARRAY", name, about, forms);
    let both = "(left ARRAY<T>, right ARRAY<T>) -> ARRAY<T>";
    vec![
        define(
            "ARRAY_CONCAT",
            "The elements of both arrays. A NULL counts as empty.",
            vec![lenient(both, |call| {
                Ok(
                    match (call.values[0].as_array(), call.values[1].as_array()) {
                        (Some(left), Some(right)) => {
                            Value::array(left.iter().chain(right).cloned())
                        }
                        (Some(_), None) => call.values[0].clone(),
                        _ => call.values[1].clone(),
                    },
                )
            })],
        ),
        define(
            "ARRAY_CONTAINS",
            "Whether an array contains an element.",
            vec![lenient("(array ARRAY<T>, element T) -> BOOLEAN", |call| {
                Ok(Value::Boolean(
                    call.values[0]
                        .as_array()
                        .is_some_and(|items| items.contains(&call.values[1])),
                ))
            })],
        ),
        define(
            "ARRAY_DISTINCT",
            "The distinct elements.",
            vec![form("(array ARRAY<T>) -> ARRAY<T>", |call| {
                Ok(distinct(call.items(0)?.iter()))
            })],
        ),
        define(
            "ARRAY_EXCEPT",
            "The distinct elements of the first array that are not in the second.",
            vec![form(both, |call| {
                let others: HashSet<&Value> = call.items(1)?.iter().collect();
                Ok(distinct(
                    call.items(0)?.iter().filter(|item| !others.contains(item)),
                ))
            })],
        ),
        define(
            "ARRAY_INTERSECT",
            "The distinct elements that are in both arrays.",
            vec![form(both, |call| {
                let others: HashSet<&Value> = call.items(1)?.iter().collect();
                Ok(distinct(
                    call.items(0)?.iter().filter(|item| others.contains(item)),
                ))
            })],
        ),
        define(
            "ARRAY_JOIN",
            "Joins the elements with a separator, by default a comma.",
            vec![
                form("(array ARRAY<T>) -> STRING", joined),
                lenient("(array ARRAY<T>, separator STRING) -> STRING", joined),
            ],
        ),
        define(
            "ARRAY_LENGTH",
            "The number of elements.",
            vec![form("(array ARRAY<T>) -> INTEGER", |call| {
                Ok(Value::Int32(call.items(0)?.len() as i32))
            })],
        ),
        define(
            "ARRAY_MAX",
            "The largest element.",
            vec![form("(array ARRAY<T>) -> T", |call| {
                Ok(extreme_of(call.items(0)?, Ordering::Greater))
            })],
        ),
        define(
            "ARRAY_MIN",
            "The smallest element.",
            vec![form("(array ARRAY<T>) -> T", |call| {
                Ok(extreme_of(call.items(0)?, Ordering::Less))
            })],
        ),
        define(
            "ARRAY_REMOVE",
            "The array without the elements that equal a value.",
            vec![lenient("(array ARRAY<T>, element T) -> ARRAY<T>", |call| {
                let Some(items) = call.values[0].as_array() else {
                    return Ok(Value::Null);
                };
                Ok(Value::array(
                    items
                        .iter()
                        .filter(|item| **item != call.values[1])
                        .cloned(),
                ))
            })],
        ),
        define(
            "ARRAY_SORT",
            "Sorts the elements, ASC or DESC. NULLs are last.",
            vec![
                form("(array ARRAY<T>) -> ARRAY<T>", sorted),
                form("(array ARRAY<T>, direction STRING) -> ARRAY<T>", sorted),
            ],
        ),
        define(
            "ARRAY_UNION",
            "The distinct elements of both arrays.",
            vec![form(both, |call| {
                Ok(distinct(call.items(0)?.iter().chain(call.items(1)?)))
            })],
        ),
        define(
            "GENERATE_SERIES",
            "The numbers from a first to a last, with a step between them.",
            vec![
                each("INTEGER BIGINT", "(first #, last #) -> ARRAY<#>", series),
                each(
                    "INTEGER BIGINT",
                    "(first #, last #, step INTEGER) -> ARRAY<#>",
                    series,
                ),
            ],
        ),
        define(
            "SLICE",
            "The elements between two indexes, inclusive. NULL stands for the first or last index.",
            vec![lenient(
                "(array ARRAY<T>, from INTEGER, to INTEGER) -> ARRAY<T>",
                slice,
            )],
        ),
    ]
}

fn distinct<'a>(items: impl Iterator<Item = &'a Value>) -> Value {
    let mut seen = HashSet::new();
    Value::array(items.filter(|item| seen.insert(*item)).cloned())
}

fn joined(call: &mut Call<'_>) -> Result {
    let Some(items) = call.values[0].as_array() else {
        return Ok(Value::Null);
    };
    let separator = match call.values.get(1) {
        None => ",",
        Some(separator) => separator.as_str().unwrap_or_default(),
    };
    let Some(SqlType::Array(kind)) = &call.site.kinds[0] else {
        return Ok(Value::Null);
    };

    if matches!(
        **kind,
        SqlType::Array(_) | SqlType::Map(..) | SqlType::Struct(_)
    ) {
        return Err("ARRAY_JOIN is for arrays of simple values".into());
    }

    let mut text = String::new();
    for (index, item) in items.iter().enumerate() {
        text.push_str(if index == 0 { "" } else { separator });
        text.push_str(&printed(item, kind)?);
        call.check_text(1, text.len())?;
    }
    Ok(text.into())
}

fn sorted(call: &mut Call<'_>) -> Result {
    let descending = match call
        .values
        .get(1)
        .and_then(Value::as_str)
        .map(str::to_uppercase)
        .as_deref()
    {
        None | Some("ASC" | "ASCENDING") => false,
        Some("DESC" | "DESCENDING") => true,
        Some(_) => return Ok(Value::Null),
    };

    let (mut items, nulls): (Vec<Value>, Vec<Value>) = call
        .items(0)?
        .iter()
        .cloned()
        .partition(|item| !item.is_null());
    items.sort_by(|left, right| {
        // NaN is the largest number, as in Java.
        let is_nan = |value: &Value| value.as_f64().is_some_and(f64::is_nan);
        let order = left
            .compare(right)
            .unwrap_or_else(|| is_nan(left).cmp(&is_nan(right)));
        if descending { order.reverse() } else { order }
    });
    Ok(Value::array(items.into_iter().chain(nulls)))
}

fn series(call: &mut Call<'_>) -> Result {
    let first = i128::from(call.integer(0)?);
    let last = i128::from(call.integer(1)?);
    let default = if last < first { -1 } else { 1 };
    let step = if call.values.len() > 2 {
        i128::from(call.integer(2)?)
    } else {
        default
    };
    if step == 0 {
        return Err("GENERATE_SERIES step cannot be zero".into());
    }
    if (last - first).signum() * step.signum() < 0 {
        return Err("GENERATE_SERIES step has wrong sign".into());
    }

    let count = (last - first) / step + 1;
    call.scratch
        .budget
        .check(usize::try_from(count).unwrap_or(usize::MAX), VALUE_BYTES)?;

    let small = matches!(call.values[0], Value::Int32(_));
    let number = |index: i128| {
        let number = (first + index * step) as i64;
        if small {
            Value::Int32(number as i32)
        } else {
            Value::Int64(number)
        }
    };
    Ok(Value::array((0..count).map(number)))
}

fn slice(call: &mut Call<'_>) -> Result {
    let Some(items) = call.values[0].as_array() else {
        return Ok(Value::Null);
    };
    let index = |value: &Value, default: usize| match value.as_i64() {
        Some(index) => usize::try_from(index).unwrap_or(0),
        None => default,
    };
    let from = index(&call.values[1], 1);
    let to = index(&call.values[2], items.len());
    let part = from.checked_sub(1).and_then(|start| items.get(start..to));
    Ok(part.map_or(Value::Null, |part| Value::array(part.iter().cloned())))
}
