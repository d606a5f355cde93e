//! Pure: the names and types with which a stream is declared for data that has no schema.

use crate::{
    catalogue::is_system_column,
    text::{Field, SqlType},
};
use schema::infer::{Numbers, Shape, Texts};

/// An object with more names is most likely a map.
pub const MAX_FIELDS: usize = 500;
/// Deeper values stay JSON.
pub const MAX_DEPTH: usize = 16;
const USUAL_PRECISION: i32 = 38;
/// A sum has the type of its column, so the type has so many more digits than any value.
const DIGITS_FOR_SUMS: i32 = 10;
/// The places of a number whose later values are unknown.
const OPEN_SCALE: i32 = 6;
/// Integers with so many digits are times or ids.
const TIME_DIGITS: i32 = 10;

/// How much of the data was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Coverage {
    /// All of it.
    Whole,
    /// More will come, so `10` may be followed by `10.5`.
    Sample,
}

/// Returns the type for the values of a field.
pub fn sql_type(name: &str, shape: &Shape, coverage: Coverage) -> SqlType {
    nested_type(name, shape, coverage, 0)
}

fn nested_type(name: &str, shape: &Shape, coverage: Coverage, depth: usize) -> SqlType {
    match shape {
        Shape::Boolean => SqlType::Boolean,
        Shape::Number(numbers) => number_type(name, *numbers, coverage),
        Shape::String(Texts::Dates) => SqlType::Date,
        Shape::String(Texts::Timestamps) => SqlType::Timestamp,
        Shape::Array(items) if depth < MAX_DEPTH => {
            SqlType::array(nested_type(name, items, coverage, depth + 1))
        }
        Shape::Object(members)
            if depth < MAX_DEPTH
                && (1..=MAX_FIELDS).contains(&members.len())
                && members.iter().all(|(name, _)| is_usable_name(name)) =>
        {
            let fields = members.iter().map(|(name, shape)| Field {
                name: column_name(name, members.iter().map(|(name, _)| name.as_str())),
                kind: nested_type(name, shape, coverage, depth + 1),
            });
            SqlType::Struct(fields.collect())
        }
        _ => SqlType::String,
    }
}

/// Returns the type that holds these numbers without changing one.
pub fn number_type(name: &str, numbers: Numbers, coverage: Coverage) -> SqlType {
    let is_id = name == "id" || ["_id", "Id", "ID"].iter().any(|end| name.ends_with(end));
    let stays_whole = coverage == Coverage::Whole || is_id || numbers.whole_digits >= TIME_DIGITS;
    if numbers.are_longs && stays_whole {
        return SqlType::Bigint;
    } else if numbers.has_floats && numbers.are_doubles {
        return SqlType::Double;
    }

    let scale = match coverage {
        Coverage::Whole => numbers.scale,
        Coverage::Sample => numbers.scale.max(OPEN_SCALE),
    };
    let precision = USUAL_PRECISION.max(numbers.whole_digits + DIGITS_FOR_SUMS + scale);
    SqlType::Decimal {
        precision: precision.unsigned_abs(),
        scale: scale.unsigned_abs(),
    }
}

/// Whether a column can have this name.
pub fn is_usable_name(name: &str) -> bool {
    !name.is_empty() && !name.contains(char::is_control)
}

/// Returns a name in upper case, so that it needs no quotes, unless it needs them anyway or would
/// be the name of another column.
pub fn column_name<'a>(name: &str, mut all: impl Iterator<Item = &'a str>) -> String {
    let upper = name.to_ascii_uppercase();
    if upper == "ROWKEY" || is_system_column(&upper) {
        return name.to_ascii_lowercase();
    }

    let has_twin = all.any(|other| other != name && other.eq_ignore_ascii_case(name));
    let needs_quotes = name
        .contains(|letter: char| !letter.is_ascii_alphanumeric() && !matches!(letter, '_' | '@'));
    if has_twin || needs_quotes {
        name.to_owned()
    } else {
        upper
    }
}
