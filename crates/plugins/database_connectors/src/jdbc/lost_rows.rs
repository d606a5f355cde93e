//! Tells whether a row that the sink has written is gone because its table was dropped, emptied or
//! restored.
//!
//! One row can also be gone because somebody has deleted it. After a crash, that can be the sink
//! itself, whose last commit names a row that a later record has removed.

use super::{
    settings::Sink,
    stored_row::{Comparison, StoredRow},
};
use crate::database::driver::{Database, Error, ErrorClass, Statement};

/// When the sink looks for a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    /// A restore ends all connections, so it shows only here.
    NewConnection,
    NextWrite,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The row is there, or the user may not read it.
    Kept,
    /// The row is gone, which its deletion can explain.
    Deleted,
    Lost,
}

pub(super) async fn look_for(
    row: &StoredRow,
    occasion: Occasion,
    settings: &Sink,
    database: &mut dyn Database,
) -> Result<Verdict, Error> {
    if row.compare(database, &[]).await? != Comparison::Missing {
        return Ok(Verdict::Kept);
    }

    let table = settings.access.quoting.table(&row.table);
    let any_row = Statement {
        sql: format!("SELECT 1 FROM {table} LIMIT 1"),
        parameters: Vec::new(),
    };
    let is_empty = match database.query(&any_row).await {
        Err(error) if error.class == ErrorClass::NoTable => return Ok(Verdict::Lost),
        rows => rows?.is_empty(),
    };

    let rules = &settings.rules;
    let is_lost = if rules.truncate {
        // The event of another partition may have emptied the table.
        false
    } else {
        is_empty || occasion == Occasion::NewConnection && !rules.delete
    };
    Ok(if is_lost {
        Verdict::Lost
    } else {
        Verdict::Deleted
    })
}
