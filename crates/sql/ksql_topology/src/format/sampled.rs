//! Checks JSON against columns that were inferred from other records.
//!
//! A declared BIGINT drops a fraction, as in ksqlDB. An inferred one must not, because nobody has
//! chosen it.
use super::{from_json, json::Json};
use crate::{
    eval::RowError,
    text::{Field, SqlType},
};
use ksql_plan::envelope::column_of;

/// The property of a format whose columns come from a sample. No stored plan has it.
pub const SAMPLED: &str = "sampled";

pub(super) fn fit_fields(json: &mut Json<'_>, columns: &[Field]) -> Result<(), RowError> {
    let Json::Object(members) = json else {
        return Ok(());
    };
    let mut twins = Vec::new();
    for (name, value) in &mut *members {
        let Some(column) = column_of(name, columns) else {
            continue;
        };
        fit(value, &column.kind)
            .map_err(|error| RowError::from(format!("{}: {error}", column.name)))?;
        let is_twin =
            |other: &&Field| other.name.eq_ignore_ascii_case(name) && other.name != column.name;
        twins.extend(columns.iter().filter(is_twin));
    }

    // Otherwise the member `id` would also fill the column of a missing `ID`.
    for twin in twins {
        if members.iter().all(|(name, _)| *name != twin.name) {
            members.push((twin.name.clone().into(), Json::Null));
        }
    }
    Ok(())
}

/// Refuses a value that the type would change.
pub(super) fn fit(json: &mut Json<'_>, kind: &SqlType) -> Result<(), RowError> {
    if let SqlType::Struct(columns) = kind {
        return fit_fields(json, columns);
    }
    if let (Json::Array(items), SqlType::Array(kind)) = (&mut *json, kind) {
        return items.iter_mut().try_for_each(|item| fit(item, kind));
    }

    let fits = match (&*json, kind) {
        (Json::Number(digits), SqlType::Integer | SqlType::Bigint) => {
            let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
            whole.parse::<i64>().is_ok() && fraction.bytes().all(|digit| digit == b'0')
        }
        (Json::Number(digits), SqlType::Double) => fits_double(digits),
        (Json::String(text), SqlType::Double) => {
            ["NaN", "Infinity", "-Infinity"].contains(&&**text)
        }
        (Json::String(_), _) => !kind.is_numeric(),
        (_, SqlType::String) => true,
        _ => from_json(json, kind).is_ok(),
    };

    if fits {
        return Ok(());
    }
    Err(format!(
        "{:.80} is no {kind}, as the sampled values were; declare the columns with CREATE SOURCE, \
         or ksqlDB's CREATE STREAM",
        json.to_string()
    )
    .into())
}

fn fits_double(digits: &str) -> bool {
    let is_same =
        |double: f64| digits.contains(['.', 'e', 'E']) || format!("{double:.0}") == digits;
    digits
        .parse()
        .is_ok_and(|double: f64| double.is_finite() && is_same(double))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_fits_only_if_it_stays_the_same() {
        for (text, kind, fits) in [
            ("5.00", SqlType::Bigint, true),
            ("5.01", SqlType::Bigint, false),
            ("\"007\"", SqlType::Bigint, false),
            ("null", SqlType::Bigint, true),
            ("9007199254740992", SqlType::Double, true),
            ("9007199254740993", SqlType::Double, false),
            ("1e999", SqlType::Double, false),
            (
                "1.234",
                SqlType::Decimal {
                    precision: 9,
                    scale: 2,
                },
                false,
            ),
        ] {
            assert_eq!(
                fit(&mut Json::parse(text).unwrap(), &kind).is_ok(),
                fits,
                "{text} as {kind}"
            );
        }
    }
}
