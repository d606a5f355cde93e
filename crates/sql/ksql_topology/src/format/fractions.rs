//! Finds the fractions that integer columns cut off. ksqlDB reads `4.99` as the BIGINT 4, and so
//! does this server, but it says so.

use super::json::Json;
use crate::{
    eval::LogEntry,
    text::{Field, SqlType},
};
use ksql_plan::envelope::column_of;
use schema::data::Decimal;
use std::{fmt, sync::Arc};

/// The cause of the entry in the processing log.
pub const CUT_FRACTION: &str = "declare the column as DECIMAL or DOUBLE";

/// Takes an entry for each record that loses a fraction.
pub type FractionLog = Arc<dyn Fn(LogEntry) + Send + Sync>;

/// Reports the cut fractions of the columns that a query uses.
#[derive(Clone)]
pub(super) struct FractionWatch {
    pub log: FractionLog,
    pub columns: Vec<Field>,
}

impl fmt::Debug for FractionWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FractionWatch")
    }
}

impl FractionWatch {
    /// Checks an object with all columns, or the bare value of the only one.
    pub(super) fn check(&self, json: &Json<'_>, is_bare: bool) {
        let found = match (json, self.columns.first()) {
            (_, Some(column)) if is_bare => cut_number(json, &column.kind).map(|it| (column, it)),
            _ => cut_member(json, &self.columns),
        };

        if let Some((column, number)) = found {
            (self.log)(LogEntry {
                message: format!(
                    "{} cuts the fraction off '{number:.60}': {CUT_FRACTION}",
                    column.name
                ),
                cause: CUT_FRACTION.to_owned(),
            });
        }
    }
}

/// Returns the first number in a value whose fraction the type cuts off.
pub(super) fn cut_number<'a>(json: &'a Json<'_>, kind: &SqlType) -> Option<&'a str> {
    let digits: &str = match (json, kind) {
        (Json::Number(digits), SqlType::Integer | SqlType::Bigint) => digits,
        (Json::String(digits), SqlType::Integer | SqlType::Bigint) => digits.trim(),
        (Json::Array(items), SqlType::Array(kind)) => {
            return items.iter().find_map(|item| cut_number(item, kind));
        }
        (Json::Object(members), SqlType::Map(_, kind)) => {
            return members
                .iter()
                .find_map(|(_, value)| cut_number(value, kind));
        }
        (_, SqlType::Struct(fields)) => return cut_member(json, fields).map(|(_, number)| number),
        _ => return None,
    };

    let whole = Decimal::from(super::whole(digits)?);
    digits
        .parse::<Decimal>()
        .ok()?
        .compare(&whole)
        .is_ne()
        .then_some(digits)
}

fn cut_member<'a, 'c>(json: &'a Json<'_>, columns: &'c [Field]) -> Option<(&'c Field, &'a str)> {
    let Json::Object(members) = json else {
        return None;
    };
    members.iter().find_map(|(name, value)| {
        let column = column_of(name, columns)?;
        Some((column, cut_number(value, &column.kind)?))
    })
}
