//! What the work of a source tells its task, for the status and the metrics.

use crate::cdc::database::{Review, now};
use connect_api::{
    managed::{TablePhase, TableStatus},
    progress::Progress,
};
use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

#[derive(Clone, Debug, Default)]
pub(super) struct SharedStatus(Arc<Mutex<Status>>);

#[derive(Debug, Default)]
pub(super) struct Status {
    pub(super) tables: Vec<TableStatus>,
    pub(super) last_contact: Option<Instant>,
    pub(super) failure: Option<Failure>,
    /// The time of the oldest commit that readers lack, in microseconds since 1970.
    pub(super) behind_since: Option<i64>,
    pub(super) review: Review,
    pub(super) snapshot_rows: u64,
}

/// Why the source does not work.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) message: String,
    /// When it is no longer a hiccup.
    pub(super) urgent_at: Instant,
}

impl SharedStatus {
    pub(super) fn lock(&self) -> MutexGuard<'_, Status> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Status {
    pub(super) fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        progress.last_contact = self.last_contact;
        progress.tables.clone_from(&self.tables);
        progress.urgent.extend(self.review.blocked_writes.clone());

        let copying = self
            .tables
            .iter()
            .filter(|it| it.phase == TablePhase::Copying)
            .count();
        progress.gauges.extend([
            ("snapshot_remaining_tables", copying as u64),
            ("snapshot_rows", self.snapshot_rows),
        ]);
        progress.gauges.extend(
            self.review
                .retained_bytes
                .map(|it| ("retained_log_bytes", it)),
        );

        // A source that does not work does not know its delay.
        if let Some(failure) = &self.failure {
            progress
                .urgent
                .extend((failure.urgent_at <= Instant::now()).then(|| failure.message.clone()));
            return progress;
        }

        let micros = self
            .behind_since
            .map_or(0, |it| u64::try_from(now() - it).unwrap_or(0));
        progress.lag_time = Some(Duration::from_micros(micros));
        progress.lag_bytes = self.review.lag_bytes;
        for table in progress
            .tables
            .iter_mut()
            .filter(|it| it.phase == TablePhase::Following)
        {
            table.delay_ms = Some(micros / 1000);
        }
        progress
    }
}
