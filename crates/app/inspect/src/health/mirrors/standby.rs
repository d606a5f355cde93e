//! Checks the mirrors that keep offsets, by what they report about each copy.
use super::{CheckError, Part, Problem, REPAIR_AWAITED, latest_values};
use crate::doctor::{
    Diagnosis,
    Severity::{Broken, Note, Warning},
};
use client::{Cluster, Topic};
use copies::ledger::{Ledger, PROGRESS_INTERVAL_MS, Progress};
use std::{collections::BTreeMap, sync::Arc};
use terminal::counted;

/// Two reports are missing after this time.
const MAX_SILENCE_MS: i64 = PROGRESS_INTERVAL_MS * 5 / 2;
/// An election is over in less time.
const MAX_OUTAGE_MS: i64 = 15_000;
const MAX_DELAY_MS: i64 = 60_000;

pub(super) async fn check(
    cluster: &Cluster,
    ledger_topic: &Topic,
    topics: &[Arc<Topic>],
) -> Result<Vec<Problem>, CheckError> {
    let mut ledger = Ledger::default();
    for value in latest_values(cluster, ledger_topic).await?.values() {
        ledger.apply(value);
    }

    let mut by_source = BTreeMap::<_, Vec<_>>::new();
    for topic in topics {
        let id = topic.id.to_string();
        if let Some((link, progress)) = ledger.links.get(&id).zip(ledger.progress.get(&id))
            && link.promoted_at.is_none()
        {
            by_source
                .entry(link.source_cluster())
                .or_default()
                .push((&*topic.name, progress));
        }
    }

    let now_ms = jiff::Timestamp::now().as_millisecond();
    let findings = by_source.into_iter().flat_map(|(source, copies)| {
        let (orphans, copies): (Vec<_>, Vec<_>) =
            copies.into_iter().partition(|(_, it)| it.is_source_deleted);
        let (replaced, copies): (Vec<_>, Vec<_>) = copies
            .into_iter()
            .partition(|(_, it)| it.is_source_replaced);
        let found = [
            diagnose(&copies, now_ms),
            diagnose_replaced(&replaced),
            diagnose_orphans(&orphans),
        ];
        found
            .into_iter()
            .flatten()
            .map(move |it| it.about(format!("mirror from cluster `{source}`")))
    });
    Ok(findings.map(|it| Problem::of(Part::Mirrors, it)).collect())
}

/// The mirror deletes no copy, because that may have the only records left after a mistake.
fn diagnose_replaced(replaced: &[(&str, &Progress)]) -> Option<Diagnosis> {
    let (first, _) = replaced.first()?;
    let what = format!(
        "has only the old records of {} that the source has created again, such as `{first}`",
        counted(replaced.len() as u64, "topic")
    );
    let next_step =
        "`mainstem mirror status` names each; delete its copy, and the new topic is copied";
    Some(Diagnosis::new(Warning, what, next_step))
}

/// Deleting topics is ordinary work. SQL does it whenever it rebuilds a view.
fn diagnose_orphans(orphans: &[(&str, &Progress)]) -> Option<Diagnosis> {
    let (first, _) = orphans.first()?;
    let what = format!(
        "keeps {} that the source has deleted, such as `{first}`",
        counted(orphans.len() as u64, "topic")
    );
    let next_step = "`mainstem mirror status` names each; delete those that nobody needs";
    Some(Diagnosis::new(Note, what, next_step))
}

/// Returns the most serious problem of the copies from one cluster, or else their delay.
fn diagnose(copies: &[(&str, &Progress)], now_ms: i64) -> Option<Diagnosis> {
    for (topic, progress) in copies {
        if let Some((partition, loss)) = progress.losses.first_key_value() {
            return Some(Diagnosis::new(
                Broken,
                format!("has stopped at {topic}-{partition}: {loss}"),
                loss.next_step(),
            ));
        }
    }

    if let Some((topic, last)) = copies
        .iter()
        .find(|(_, it)| now_ms - it.written_ms > MAX_SILENCE_MS)
    {
        let what = format!(
            "does not copy `{topic}`, which has a delay of {} s",
            (now_ms - last.complete_ms) / 1000
        );
        let next_step = "start it again; if the source's topic is gone, delete or promote the copy";
        return Some(Diagnosis::new(Broken, what, next_step));
    }

    let delay_ms = |progress: &Progress| progress.written_ms - progress.complete_ms;
    let (topic, slowest) = copies.iter().max_by_key(|(_, it)| delay_ms(it))?;
    let lag: i64 = copies.iter().map(|(_, it)| it.lag).sum();
    let state = format!(
        "has a delay of {} s, and a lag of {}",
        delay_ms(slowest) / 1000,
        counted(lag.unsigned_abs(), "offset")
    );

    let failure = slowest
        .failure
        .as_ref()
        .or_else(|| copies.iter().find_map(|(_, it)| it.failure.as_ref()));
    Some(match failure {
        Some(failure) => {
            let severity = if delay_ms(slowest) > MAX_OUTAGE_MS {
                Broken
            } else {
                Warning
            };
            Diagnosis::new(severity, format!("{state}: {failure}"), REPAIR_AWAITED)
        }
        None if delay_ms(slowest) > MAX_DELAY_MS => Diagnosis::new(
            Warning,
            state,
            format!("`mainstem mirror status` says what `{topic}` waits for"),
        ),
        None => Diagnosis::new(Note, state, "`mainstem mirror finish` promotes its copies"),
    })
}
