//! Collects what the status of a task shows although the task goes on: warnings, and the number of
//! dropped changes.

use super::{migrated::Migrated, names::TableId, shape::Cascade, table_set::MAX_LISTED};
use connect_api::{connector::Finding, progress::Progress};
use std::sync::{Mutex, MutexGuard, PoisonError};

const MAX_WARNINGS: usize = 20;

#[derive(Debug, Default)]
pub(super) struct Report {
    connector: String,
    /// Whether the connector is a source, which copies its tables again after a divergence.
    repairs: bool,
    state: Mutex<State>,
    migrated: Mutex<Migrated>,
    cascades: Mutex<Vec<Cascade>>,
}

#[derive(Debug, Default)]
struct State {
    /// What has happened since the task began.
    incidents: Vec<String>,
    /// What the last review of the database has found.
    findings: Vec<String>,
    divergence: Option<String>,
    dropped: u64,
    /// What a source, or one of its tables, waits for.
    wait: Option<String>,
}

impl Report {
    pub(super) fn new(connector: String) -> Self {
        Self {
            connector,
            repairs: false,
            state: Mutex::default(),
            migrated: Mutex::default(),
            cascades: Mutex::default(),
        }
    }

    pub(super) fn of_source(connector: String) -> Self {
        Self {
            repairs: true,
            ..Self::new(connector)
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Logs a message, unless the status has it already. It stays there until newer ones replace
    /// it.
    pub(super) fn warn(&self, message: String) {
        let incidents = &mut self.state().incidents;
        if !incidents.contains(&message) {
            tracing::warn!(connector = self.connector, "{message}");
            if incidents.len() == MAX_WARNINGS {
                incidents.remove(0);
            }
            incidents.push(message);
        }
    }

    /// Warns that a copy may differ from its table although the events are Debezium's.
    pub(super) fn note_divergence(&self, reason: String) {
        self.state()
            .divergence
            .get_or_insert_with(|| reason.clone());
        if !self.repairs {
            self.warn(reason);
        }
    }

    pub(super) fn note_moved_rows(&self, table: &TableId) {
        self.note_divergence(format!(
            "`{table}` has lost or got rows by a statement such as DROP, RENAME or ATTACH, which \
             gives no events for them"
        ));
    }

    pub(super) fn note_skipped_before_gap(&self, table: &TableId) {
        self.count_dropped();
        self.warn(format!(
            "inserts and updates of `{table}` from before the loss are skipped; the snapshot has \
             the rows that are left"
        ));
    }

    /// Returns the first divergence since the previous call.
    pub(super) fn take_divergence(&self) -> Option<String> {
        self.state().divergence.take()
    }

    /// Replaces the findings of the last review, and logs the new ones.
    pub(super) fn set_findings(&self, findings: &[Finding]) {
        let texts: Vec<_> = findings
            .iter()
            .take(MAX_WARNINGS)
            .map(|it| format!("{} {}", it.key, it.message))
            .collect();
        let mut state = self.state();
        for text in texts.iter().filter(|text| !state.findings.contains(text)) {
            tracing::warn!(connector = self.connector, "{text}");
        }
        state.findings = texts;
    }

    pub(super) fn set_wait(&self, wait: Option<String>) {
        self.state().wait = wait;
    }

    pub(super) fn wait(&self) -> Option<String> {
        self.state().wait.clone()
    }

    pub(super) fn migrated(&self) -> MutexGuard<'_, Migrated> {
        self.migrated.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the foreign keys that change the captured tables of a plain connector.
    pub(super) fn cascades(&self) -> MutexGuard<'_, Vec<Cascade>> {
        self.cascades.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn count_dropped(&self) {
        self.state().dropped += 1;
    }

    pub(super) fn add_to(&self, progress: &mut Progress) {
        // SQL finds the warning of a table by its name, so these have a higher limit.
        progress
            .warnings
            .extend(self.migrated().warnings().take(MAX_LISTED));

        let state = self.state();
        progress.dropped_records = state.dropped;
        progress
            .warnings
            .extend(state.findings.iter().chain(&state.incidents).cloned());
    }
}
