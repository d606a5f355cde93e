//! The warnings and the dropped records of a task.

use connect_api::progress::Progress;

const MAX_WARNINGS: usize = 10;

/// Logs a warning and shows it in the status, unless it is there already.
pub(super) fn warn(progress: &mut Progress, warning: String) {
    if !progress.warnings.contains(&warning) {
        tracing::warn!("{warning}");
        progress.warnings.insert(0, warning);
        progress.warnings.truncate(MAX_WARNINGS);
    }
}

pub(super) fn count_dropped(progress: &mut Progress, reason: String) {
    progress.dropped_records += 1;
    warn(progress, reason);
}
