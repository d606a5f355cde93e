//! Schedules the upkeep of one table. A failure never stops the writing: it shows in the status,
//! and is tried again.

use super::{
    compaction, expiry,
    plan::{Plan, UPKEEP},
    spec::{metadata::MAX_SNAPSHOT_AGE, sort_order::SortOrder},
    table::Table,
};
use connect_api::{Error, Result};
use file_io::settings::now_ms;
use std::time::Instant;

const ORPHAN_INTERVAL_MS: i64 = 24 * 3_600_000;
const BACKOFF_MS: i64 = 60_000;
/// With more snapshots than this, probably nobody maintains the table.
const MAX_KEPT_SNAPSHOTS: usize = 5000;

#[derive(Default)]
pub(super) struct Upkeep {
    pub(super) failure: Option<String>,
    pub(super) due_ms: i64,
    orphans_due_ms: i64,
    /// The last sequence number before the last compaction.
    compacted: i64,
}

impl Upkeep {
    pub(super) fn run(&mut self, table: &mut Table, plan: &Plan, deadline: Instant) {
        let now_ms = now_ms();
        let sequence = table.metadata().counter("last-sequence-number");
        if now_ms < self.due_ms {
            return;
        }

        let mut outcome = Ok(());
        if sequence != self.compacted {
            outcome = compact(table, plan, deadline).map(|()| self.compacted = sequence);
        }

        outcome = outcome.and(expire(table, plan, now_ms));
        if self.orphans_due_ms <= now_ms {
            self.orphans_due_ms = now_ms + ORPHAN_INTERVAL_MS;
            outcome = outcome.and(
                table
                    .refresh()
                    .and_then(|()| expiry::delete_orphans(table, now_ms)),
            );
        }

        self.due_ms = if outcome.is_ok() {
            now_ms
        } else {
            now_ms + BACKOFF_MS
        };
        self.failure = outcome
            .err()
            .map(|error| format!("the upkeep of {} is incomplete: {error}", table.name));
    }
}

fn compact(table: &mut Table, plan: &Plan, deadline: Instant) -> Result<()> {
    let is_sorted = table.metadata().counter("default-sort-order-id") != 0;
    if is_sorted && SortOrder::of(table.metadata()).is_none() && !plan.is_upkeep_requested {
        return Err(Error::new(format!(
            "it is sorted in a way that the sink lacks; set {UPKEEP}=false if a query engine \
             compacts it, or {UPKEEP}=true to give up the order"
        )));
    }
    compaction::run(table, &plan.write_properties, deadline)
}

/// Iceberg's default retention applies only when somebody asks for an expiry. So the history of a
/// table stays, unless the table states a maximum age, as those do that the sink creates.
fn expire(table: &mut Table, plan: &Plan, now_ms: i64) -> Result<()> {
    let metadata = table.metadata();
    let has_max_age = metadata.numeric_property(MAX_SNAPSHOT_AGE).is_some();
    let count = metadata.snapshots.len();

    if has_max_age || plan.is_upkeep_requested {
        expiry::expire_snapshots(table, now_ms)
    } else if count > MAX_KEPT_SNAPSHOTS && !plan.catalog_expires_snapshots {
        Err(Error::new(format!(
            "it has {count} snapshots, which the sink keeps because the table has no \
             {MAX_SNAPSHOT_AGE}; expire them with a query engine, or set {UPKEEP}=true"
        )))
    } else {
        Ok(())
    }
}
