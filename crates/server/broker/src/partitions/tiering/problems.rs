//! What is wrong with the remote tier, for the log, the metrics and `doctor`.
use super::{RemoteLog, Role, Tiering};
use base::{Offset, TopicId};
use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};
use tier::{Block, Entry, Error};

/// How long a failed or slow request counts, unless a read succeeds.
const REMEMBERED: Duration = Duration::from_secs(30);
/// Conflicts are usual for a moment after an election.
const USUAL_CONFLICTS: Duration = Duration::from_secs(5);
const MAX_DAMAGED: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Problems {
    /// Why the task's last step has failed.
    pub step: Option<Error>,
    request: Option<(Instant, String)>,
    /// Offsets that cannot be read, with the key of their object.
    damaged: Vec<(Range<Offset>, String)>,
}

impl RemoteLog {
    pub(super) fn note_step(&self, error: Option<&Error>, failing_for: Duration) {
        if error.is_some() && matches!(self.role, Role::Leader(_)) {
            self.counters.copy_errors.fetch_add(1, Relaxed);
        }
        let is_usual = |error: &Error| {
            matches!(error, Error::Conflict | Error::Fenced(_) | Error::Log(_))
                && failing_for <= USUAL_CONFLICTS
        };
        let error = error.filter(|error| !is_usual(error));
        let partition = self.log.partition();
        let before = std::mem::replace(&mut self.problems.lock().step, error.cloned());

        // Readers that wait for the manifest get the error.
        self.manifest.send_if_modified(|_| error.is_some());
        match (before, error) {
            (None, Some(error)) => {
                tracing::warn!(%partition, %error, "the remote tier fails, so the local segments stay");
            }
            (Some(_), None) => tracing::info!(%partition, "the remote tier works again"),
            _ => {}
        }
    }

    pub(super) fn note_request(&self, problem: String) {
        self.problems.lock().request = Some((Instant::now(), problem));
    }

    pub(super) fn note_read(&self, entry: &Entry, block: Option<&Block>, error: Option<&Error>) {
        let offsets = block.map_or(entry.start..entry.end, |block| {
            block.start..block.end.min(entry.end)
        });
        let (mut problems, start) = (self.problems.lock(), self.log.earliest_offset());
        problems
            .damaged
            .retain(|(other, _)| other.end > start && (error.is_some() || *other != offsets));

        let is_new = problems.damaged.len() < MAX_DAMAGED
            && problems.damaged.iter().all(|(other, _)| *other != offsets);
        match error {
            Some(Error::Damaged(key)) if is_new => {
                tracing::error!(partition = %self.log.partition(), from = %offsets.start, to = %offsets.end, key, "a remote object is damaged or missing");
                problems.damaged.push((offsets, key.clone()));
            }
            Some(Error::Damaged(_) | Error::Conflict) => {}
            error => problems.request = error.map(|error| (Instant::now(), error.to_string())),
        }
    }
}

/// Returns the lines of the broker's report:
///
/// ```text
/// tier-waiting BROKER                          tier-fenced TOPIC PARTITION EPOCH
/// tier-failing PARTITIONS REASON               tier-missing TOPIC PARTITION FROM TO
/// tier-unled PARTITIONS REASON                 tier-damaged TOPIC PARTITION FROM TO URL
/// tier-stuck TOPIC PARTITION URL               tier-lost TOPIC PARTITION FROM
/// ```
pub(crate) fn lines(
    tiering: &Tiering,
    remotes: &[&Arc<RemoteLog>],
    exists: &dyn Fn(TopicId) -> bool,
) -> Vec<String> {
    let mut lines = Vec::new();
    let mut failing = Vec::new();
    let mut is_in_use = false;
    for remote in remotes {
        is_in_use |= remote.log.is_tiered();
        let name = format!(
            "{} {}",
            remote.log.partition().topic,
            remote.log.partition().partition
        );
        let start = remote.log.earliest_offset();
        let holes = remote
            .manifest()
            .map(|manifest| manifest.holes.clone())
            .unwrap_or_default();

        for hole in holes.iter().filter(|hole| hole.end > start) {
            lines.push(format!(
                "tier-missing {name} {} {}",
                hole.start.max(start),
                hole.end
            ));
        }

        let problems = remote.problems.lock();
        for (offsets, key) in problems
            .damaged
            .iter()
            .filter(|(offsets, _)| offsets.end > start)
        {
            lines.push(format!(
                "tier-damaged {name} {} {} {}/{key}",
                offsets.start, offsets.end, tiering.store
            ));
        }

        match (&problems.step, &problems.request) {
            (Some(Error::Fenced(epoch)), _) => lines.push(format!("tier-fenced {name} {epoch}")),
            (Some(Error::Damaged(key)), _) => {
                lines.push(format!("tier-stuck {name} {}/{key}", tiering.store));
            }
            (Some(Error::Missing(offsets)), _) => {
                lines.push(format!("tier-lost {name} {}", offsets.start));
            }
            (Some(error), _) => failing.push(error.to_string()),
            (None, Some((at, problem))) if at.elapsed() < REMEMBERED => {
                failing.push(problem.clone())
            }
            _ => {}
        }
    }

    let lookups = tiering.empty_leaders.lock();
    let unled = lookups
        .iter()
        .filter(|((id, _), _)| exists(*id))
        .filter_map(|(_, lookup)| lookup.failure.clone());
    for (kind, reasons) in [("tier-failing", failing), ("tier-unled", unled.collect())] {
        lines.extend(
            reasons
                .first()
                .map(|reason| format!("{kind} {} {}", reasons.len(), reason.replace('\n', " "))),
        );
    }

    lines.extend(
        tiering
            .unprepared_broker()
            .filter(|_| is_in_use)
            .map(|broker| format!("tier-waiting {broker}")),
    );
    lines
}
