//! What a statement reads of a materialized view.
use crate::{cluster::brokers::system_error, runtime::indexed_rows::RowSnapshot};
use query::{Error, Result, SqlState};
use sql_topology::view::results::{FAILURE, Failure};
use std::collections::BTreeMap;
use streams::backend::{Order, Snapshot};

const MAX_WARNINGS: usize = 5;

/// The rows of a materialized view at the end of one epoch.
#[derive(Clone)]
pub(crate) struct ViewSnapshot {
    pub rows: RowSnapshot,
    /// The offset after its marker in the result log.
    pub end: i64,
    /// What the rows lack.
    pub warnings: Vec<String>,
}

impl ViewSnapshot {
    /// Fails if the view's query fails in this epoch.
    pub(super) fn new(rows: RowSnapshot, end: i64) -> Result<Self> {
        let warnings = check_failures(rows.entries())?;
        Ok(Self {
            rows,
            end,
            warnings,
        })
    }
}

/// Returns the first error of an epoch, or else some of its warnings.
fn check_failures(entries: &dyn Snapshot) -> Result<Vec<String>> {
    // Several workers can report the same message.
    let mut counts = BTreeMap::<String, i64>::new();
    for entry in entries.scan(
        vec![FAILURE].into(),
        vec![FAILURE + 1].into(),
        Order::Ascending,
    ) {
        let (_, json) = entry.map_err(system_error)?;
        let failure: Failure = serde_json::from_slice(&json).map_err(system_error)?;
        if !failure.is_warning {
            let hint = "Correct the rows that the materialized view reads, or replace it \
                WITH (on_error = 'skip').";
            return Err(
                Error::new(SqlState::from_code(&failure.code), failure.message).with_hint(hint),
            );
        }

        let is_named = counts.len() < MAX_WARNINGS || counts.contains_key(&failure.message);
        let reason = if is_named {
            failure.message
        } else {
            "other reasons".to_owned()
        };
        *counts.entry(reason).or_default() += failure.count;
    }

    let warnings = counts.iter().map(|(reason, count)| {
        format!("rows that the materialized view lacks, wholly or in part: {count} ({reason})")
    });
    Ok(warnings.collect())
}
