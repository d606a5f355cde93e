//! Functions that make several rows of one.
use super::{Body, Call, Form, Function, Signature, Table, function};
use crate::{
    eval::{RowError, cost},
    text::SqlType,
};
use schema::data::Value;

/// Maximum number of columns of a cube. Each doubles the number of rows.
const MAX_CUBE_COLUMNS: usize = 16;

pub(super) fn functions() -> Vec<Function> {
    let mut decimals = form("(array ARRAY<DECIMAL>) -> DECIMAL", |call| {
        Ok(call.values[0].as_array().unwrap_or_default().to_vec())
    });
    decimals[0].rule = Some(|kinds| match &kinds[0] {
        Some(SqlType::Array(item)) => Ok(SqlType::clone(item)),
        _ => Err("EXPLODE needs an array".to_owned()),
    });
    vec![
        function(
            "TABLE",
            "CUBE_EXPLODE",
            "A row for each combination of elements, with NULL in place of the others.",
            vec![form("(array ARRAY<T>) -> ARRAY<T>", cube)],
        ),
        function(
            "TABLE",
            "EXPLODE",
            "A row for each element.",
            vec![
                form("(array ARRAY<T>) -> T", |call| {
                    Ok(call.values[0].as_array().unwrap_or_default().to_vec())
                }),
                decimals,
            ],
        ),
    ]
}

fn form(signature: &str, body: Table) -> Vec<Form> {
    vec![Form {
        signature: Signature::parse(signature),
        body: Body::Table(body),
        lenient: true,
        rule: None,
        origin: super::Origin::Rust,
    }]
}

/// The rows begin with all NULL and end with all elements. An element that is NULL is no choice.
fn cube(call: &mut Call<'_>) -> Result<Vec<Value>, RowError> {
    let Some(items) = call.values[0].as_array() else {
        return Ok(Vec::new());
    };
    let present = items.iter().filter(|item| !item.is_null()).count();
    if present > MAX_CUBE_COLUMNS {
        return Err(format!("a cube of {present} columns is too wide").into());
    }

    call.scratch
        .budget
        .check(1 << present, cost(&call.values[0]))?;
    let row = |choice: u32| {
        let mut left = present;
        Value::array(items.iter().map(|item| {
            if item.is_null() {
                return Value::Null;
            }
            left -= 1;
            if choice >> left & 1 == 1 {
                item.clone()
            } else {
                Value::Null
            }
        }))
    };

    let rows: Vec<Value> = (0..1_u32 << present).map(row).collect();
    // They stay while other table functions run.
    rows.iter()
        .try_for_each(|row| call.scratch.budget.hold(row))?;
    Ok(rows)
}
