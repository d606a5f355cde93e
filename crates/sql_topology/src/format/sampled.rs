//! Checks JSON against columns that were inferred from other records.
//!
//! A declared BIGINT drops a fraction, as in ksqlDB. An inferred one must not, because nobody has chosen it.
use super::json::Json;
use crate::{
    eval::RowError,
    text::{Field, SqlType},
};

/// The property of a format whose columns come from a sample. No stored plan has it.
pub const SAMPLED: &str = "sampled";

pub(super) fn check_fields(json: &Json<'_>, fields: &[Field]) -> Result<(), RowError> {
    let Json::Object(members) = json else { return Ok(()) };
    for (name, value) in members {
        let exact = fields.iter().find(|field| field.name == *name);
        if let Some(field) =
            exact.or_else(|| fields.iter().find(|field| field.name.eq_ignore_ascii_case(name)))
        {
            check(value, &field.kind).map_err(|error| RowError::from(format!("{}: {error}", field.name)))?;
        }
    }
    Ok(())
}

fn check(json: &Json<'_>, kind: &SqlType) -> Result<(), RowError> {
    let digits = match (json, kind) {
        (Json::Number(digits), SqlType::Integer | SqlType::Bigint) => *digits,
        (Json::String(digits), SqlType::Integer | SqlType::Bigint) => &**digits,
        (Json::Array(items), SqlType::Array(kind)) => {
            return items.iter().try_for_each(|item| check(item, kind));
        }
        (_, SqlType::Struct(fields)) => return check_fields(json, fields),
        _ => return Ok(()),
    };
    match digits.trim_end_matches(".0").parse::<i64>() {
        Ok(_) => Ok(()),
        Err(_) => Err(format!(
            "{digits} is no {kind}, as the sampled values were; declare the columns with CREATE STREAM"
        )
        .into()),
    }
}
