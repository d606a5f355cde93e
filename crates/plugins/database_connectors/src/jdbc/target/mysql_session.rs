//! Pure: keeps a session of MySQL from changing the values that somebody else's table gets.
//!
//! A `TIMESTAMP` takes and shows the time of the session's clock, and the sink has instants in UTC.
//! The session is in UTC only while it needs that, because defaults and triggers read its clock too.

use super::{definitions::plain, options::Options};
use crate::database::{driver::Write, table::Table};
use connect_api::table_sink::{TableLayout, Type};

/// Prepares a session. Without this mode, an `AUTO_INCREMENT` column takes 0 for its next number.
pub(super) const SETUP: &str = "SET @mainstem_own_zone = @@time_zone, \
    sql_mode = CONCAT(@@sql_mode, ',NO_AUTO_VALUE_ON_ZERO')";

/// Whether a table has a `TIMESTAMP` for a column whose times are in UTC.
pub(super) fn needs_utc(options: &Options, layout: &TableLayout, table: &Table) -> bool {
    layout.columns.iter().any(|column| {
        let is_in_utc = column.kind() == Type::TimestampTz || options.assumes_utc();
        is_in_utc && table.instants.contains(&column.name)
    })
}

pub(super) fn enter_utc() -> Write {
    plain("SET time_zone = '+00:00'".to_owned())
}

pub(super) fn leave_utc() -> Write {
    plain("SET time_zone = @mainstem_own_zone".to_owned())
}
