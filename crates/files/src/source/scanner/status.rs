//! What a source task reports about itself.

use super::{MAX_SHOWN, Scanner};
use crate::source::progress::Progress;
use connect_api::progress::Progress as Report;

impl Scanner {
    pub(crate) fn waits_for(&self) -> Option<String> {
        let problems = self.problems.iter().chain(
            self.set_aside
                .iter()
                .map(|(_, path, reason)| (path, reason)),
        );
        let shown: Vec<_> = problems
            .take(MAX_SHOWN)
            .map(|(name, reason)| format!("{name}: {reason}"))
            .collect();
        let more = self.problems.len() + self.set_aside.len() - shown.len();
        let more = if more > 0 {
            format!("; and {more} more, which the log names")
        } else {
            String::new()
        };
        (!shown.is_empty())
            .then(|| format!("files that cannot be read: {}{more}", shown.join("; ")))
    }

    pub(crate) fn report(&self) -> Report {
        let mut report = Report::default();
        report.warnings = self.notes.warnings();
        let stuck = self.problems.len();
        if stuck > 0 {
            report
                .warnings
                .push(format!("files or folders that cannot be read: {stuck}"));
        }

        if let Some(last_contact) = self.last_contact {
            let open = self
                .open
                .as_ref()
                .map_or(0, |(_, file)| file.progress.unread_bytes(&file.entry));
            report.last_contact = Some(last_contact);
            report.contact_interval = self.scan_at.saturating_duration_since(last_contact);
            // The rest of a file that cannot be read is in neither number.
            report.lag_bytes = (stuck == 0).then_some(self.queued_bytes + open);
        }
        report
    }
}

/// Says why a file that was read to its end is not deleted.
pub(super) fn kept(progress: &Progress) -> String {
    format!(
        "{} of its {} records were bad and skipped, so the file is not deleted",
        progress.bad_records, progress.records
    )
}
