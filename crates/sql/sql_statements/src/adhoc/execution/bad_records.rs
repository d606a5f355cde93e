//! Decides whether a statement fails at a bad record of a source, or goes on without it.
use super::Execution;
use client::protocol::release::Cause;
use query::{Error, KeyRange, Result, Scan, SqlState};
use sql_catalog::catalog::relation::Relation;
use sql_relations::relations::sources::{bad_rows::BadRow, partial_rows::ReadableRows};
use sql_runtime::runtime::omissions::{FAILS_ON_BAD_RECORD, HOW_TO_SKIP};
use std::{fmt::Display, mem::take, sync::atomic::Ordering::Relaxed};

/// The bad rows of a source with a key, as one statement treats them. Other relations have none.
#[derive(Default)]
pub(super) struct SourceFaults {
    failing: Vec<BadRow>,
    skipped: Vec<BadRow>,
    /// The number of the source's columns.
    width: usize,
}

impl SourceFaults {
    pub(super) fn is_empty(&self) -> bool {
        self.failing.is_empty() && self.skipped.is_empty()
    }
}

/// What a scan of a copy reads.
#[derive(Clone, Copy)]
pub(super) struct CopyRead<'a> {
    pub relation: &'a Relation,
    pub faults: &'a SourceFaults,
    pub columns: &'a [usize],
    /// Set if it reads only this range of the primary key.
    pub keys: Option<&'a KeyRange>,
}

impl Execution {
    /// Whether a person has accepted results without the bad record at a partition and an offset.
    pub(super) fn skips_record(
        &self,
        relation: &Relation,
        topic_id: &str,
        (partition, offset): (i32, i64),
    ) -> bool {
        let Some(source) = relation.source() else {
            return true;
        };

        let session_skips = self.session.properties.contains_key(FAILS_ON_BAD_RECORD)
            && !self.engine.is_enabled(&self.session, FAILS_ON_BAD_RECORD);
        session_skips || source.skips(topic_id, partition, offset) || !self.is_upgrade_confirmed()
    }

    /// Like a materialized view, a query begins to fail at bad records when the upgrade is confirmed.
    pub(super) fn is_upgrade_confirmed(&self) -> bool {
        *self.is_upgrade_confirmed.get_or_init(|| {
            let commands = &self.runner.service.commands;
            if commands.confirmation().load(Relaxed) {
                return true;
            }

            let check = commands.check_new_format("a query that fails at a bad record");
            match self.control.wait(Box::pin(check)) {
                // An outage must not turn the error into a partial result.
                Ok(Err(refused)) => matches!(refused.cause, Cause::Unknown(_)),
                Ok(Ok(())) | Err(_) => true,
            }
        })
    }

    /// `relation` must have a copy.
    pub(super) fn faults_of(&self, relation: &Relation) -> Result<SourceFaults> {
        let Some(source) = relation.source().filter(|_| relation.is_source()) else {
            return Ok(SourceFaults::default());
        };

        let snapshot = self.source_snapshot(relation.id, &source.rows)?;
        let topic_id = &snapshot.extent.topic_id;
        let is_skipped =
            |it: &BadRow| self.skips_record(relation, topic_id, (it.partition, it.offset));
        let (skipped, failing) = snapshot.bad_rows.iter().cloned().partition(is_skipped);
        Ok(SourceFaults {
            failing,
            skipped,
            width: source.rows.description.columns.len(),
        })
    }

    /// Starts a scan, unless it would lack a row unasked. `open` starts one of some columns.
    pub(super) fn scan_copy(
        &self,
        read: CopyRead<'_>,
        open: impl FnOnce(&[usize]) -> Result<Box<dyn Scan>>,
    ) -> Result<Box<dyn Scan>> {
        let is_lacked = |row: &BadRow| {
            row.affects(read.columns) && read.keys.is_none_or(|range| row.may_be_in(range))
        };
        if let Some(row) = read.faults.failing.iter().find(|it| is_lacked(it)) {
            let hides_records = self.control.hides_records.load(Relaxed);
            return Err(bad_record_error(read.relation, &row.reason, hides_records));
        }
        if !read.faults.skipped.iter().any(is_lacked) {
            return open(read.columns);
        }

        self.warn_of_skipped_rows(read.relation);
        let rows = ReadableRows::open(read.columns, read.faults.width, open)?;
        Ok(Box::new(rows))
    }

    /// Only the first call for a source counts its records.
    fn warn_of_skipped_rows(&self, relation: &Relation) {
        let mut snapshots = self.source_snapshots.lock();
        let Some(snapshot) = snapshots.get_mut(&relation.id) else {
            return;
        };

        let bad = take(&mut snapshot.bad_records);
        if bad.count > 0 {
            self.control.count_skipped(bad.count, &|| bad.first.clone());
        }
    }
}

/// Returns the error for a bad record that nobody has skipped. A granted view may hide that record,
/// and the name of its source.
pub(crate) fn bad_record_error(
    source: &Relation,
    reason: &dyn Display,
    hides_records: bool,
) -> Error {
    // A view with `retention` has no source at which a person could skip a record.
    if source.has_retention() {
        let message = if hides_records {
            "a record does not fit its materialized view".to_owned()
        } else {
            let name = source.full_name();
            format!("a record does not fit the materialized view {name}: {reason}")
        };
        return Error::new(SqlState::DATA_EXCEPTION, message).with_hint(HOW_TO_SKIP);
    }

    if hides_records {
        let error = Error::new(SqlState::DATA_EXCEPTION, "a record does not fit its source");
        return error.with_hint(
            "This session has read a granted relation. Its owner sees the reason, and can run \
             ALTER SOURCE ... SKIP BAD RECORDS.",
        );
    }

    let name = source.full_name();
    let message = format!("a record does not fit the source {name}: {reason}");
    let hint = format!(
        "Correct the row, or replace the source with one whose columns hold it. To go on without \
         such records in all its readers, run ALTER SOURCE {name} SKIP BAD RECORDS."
    );
    Error::new(SqlState::DATA_EXCEPTION, message).with_hint(hint)
}
