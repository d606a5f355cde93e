//! Finds the keys that the condition of DELETE names.
use super::Result;
use ksql_plan::{
    catalogue::Source,
    text::{Comparison, Error, Expression},
};

/// Maximum number of keys of one DELETE.
const MAX_KEYS: usize = 50_000;

/// The value of each key column, as far as the condition has named it.
type PartialKey<'a> = Vec<Option<&'a Expression>>;

/// Returns the values of the key columns for each row that is deleted.
pub(super) fn named_by(condition: &Expression, table: &Source) -> Result<Vec<Vec<Expression>>> {
    let whole = |key: PartialKey<'_>| {
        key.into_iter()
            .map(Option::<&Expression>::cloned)
            .collect::<Option<Vec<_>>>()
    };
    let keys: Option<Vec<_>> = partial_keys(condition, table)?
        .into_iter()
        .map(whole)
        .collect();
    keys.ok_or_else(|| not_a_key(condition, table))
}

fn partial_keys<'a>(condition: &'a Expression, table: &Source) -> Result<Vec<PartialKey<'a>>> {
    let one_of = |column: &Expression, values: &'a [Expression]| {
        let Expression::Column { name, .. } = column else {
            return None;
        };
        let index = table.schema.key().position(|key| key.name == *name)?;
        let key = |value| {
            table
                .schema
                .key()
                .enumerate()
                .map(|(at, _)| (at == index).then_some(value))
                .collect()
        };

        let is_constant = |value: &Expression| !value.has_column();
        values
            .iter()
            .all(is_constant)
            .then(|| values.iter().map(key).collect())
    };

    let keys = match condition {
        Expression::Comparison {
            operator: Comparison::Equal,
            left,
            right,
            ..
        } => one_of(left, std::slice::from_ref(right))
            .or_else(|| one_of(right, std::slice::from_ref(left))),
        Expression::In { value, list } => one_of(value, list),
        Expression::Logical {
            or, left, right, ..
        } => {
            let mut left = partial_keys(left, table)?;
            let right = partial_keys(right, table)?;
            if (if *or {
                left.len() + right.len()
            } else {
                left.len() * right.len()
            }) > MAX_KEYS
            {
                return Err(Error::new(format!(
                    "One DELETE can name at most {MAX_KEYS} keys."
                )));
            }

            if *or {
                left.extend(right);
                return Ok(left);
            }

            left.iter()
                .flat_map(|left| right.iter().map(move |right| both(left, right)))
                .collect()
        }
        _ => None,
    };
    keys.ok_or_else(|| not_a_key(condition, table))
}

/// Returns `None` if both name the same column.
fn both<'a>(left: &PartialKey<'a>, right: &PartialKey<'a>) -> Option<PartialKey<'a>> {
    left.iter()
        .zip(right)
        .map(|(left, right)| left.and(*right).is_none().then_some(left.or(*right)))
        .collect()
}

fn not_a_key(condition: &Expression, table: &Source) -> Error {
    let keys = table
        .schema
        .key()
        .map(|key| key.name.as_str())
        .collect::<Vec<_>>()
        .join(", ");
    Error::new(format!(
        "DELETE supports only conditions that give each key column ({keys}) one value, with =, IN, AND and OR. Got {condition}."
    ))
    .advise("Find the keys with a SELECT first.")
}
