//! Schedules the upkeep of one table. A failure never stops the writing: it shows in the status,
//! and is tried again.

use super::{compaction, expiry, table::Table};
use connect_api::config_def::Settings;
use file_io::settings::now_ms;
use std::time::Instant;

const ORPHAN_INTERVAL_MS: i64 = 24 * 3_600_000;
const BACKOFF_MS: i64 = 60_000;

#[derive(Default)]
pub(super) struct Upkeep {
    pub(super) failure: Option<String>,
    pub(super) due_ms: i64,
    orphans_due_ms: i64,
    /// The last sequence number before the last compaction.
    compacted: i64,
}

impl Upkeep {
    pub(super) fn run(&mut self, table: &mut Table, overrides: &Settings, deadline: Instant) {
        let now_ms = now_ms();
        let sequence = table.metadata().counter("last-sequence-number");
        if now_ms < self.due_ms {
            return;
        }

        let mut outcome = Ok(());
        if sequence != self.compacted {
            outcome =
                compaction::run(table, overrides, deadline).map(|()| self.compacted = sequence);
        }

        outcome = outcome.and(expiry::expire_snapshots(table, now_ms));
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
