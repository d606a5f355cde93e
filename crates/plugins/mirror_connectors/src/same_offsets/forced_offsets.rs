//! Tells Streams and SQL's queries that a forced promotion has parted their offsets from their
//! results.
//!
//! Changelogs and outputs are copied before the offsets that were committed with them. So a task
//! would process some records again, and could not notice that. The mark is in the metadata of its
//! offsets, where the task needs no further rights to find it.
use super::groups::read_groups;
use crate::{Area, Finding, Severity, comparison::Report};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use client::Admin;
use connect_api::Result;
use std::collections::BTreeSet;

/// The entry with which `mainstem-streams` names an offset's topic, after its length.
const LOG_ENTRY: &[u8; 9] = b"\0\0\0\x05@~log";
/// What replaces it. With the same length, the metadata cannot outgrow a broker's limit.
const FORCED_ENTRY: &[u8; 9] = b"\0\0\0\x05@~frc";

/// Marks the offsets in these topics. Returns a note for each group that could not be marked.
pub(super) async fn mark(admin: &Admin, topics: &BTreeSet<&str>) -> Vec<Finding> {
    let mut report = Report::new(Area::State);

    // Nothing may keep a standby from being promoted after a disaster.
    if let Err(error) = mark_groups(admin, topics, &mut report).await {
        let message = format!(
            "cannot be marked, so no query will report its loss: {}",
            error.trace()
        );
        report.add(Severity::Note, "groups", &message);
    }
    report.findings
}

async fn mark_groups(admin: &Admin, topics: &BTreeSet<&str>, report: &mut Report) -> Result<()> {
    for (name, group) in read_groups(admin, "target", &|_| true).await? {
        let mut offsets = group.offsets;
        offsets.retain(|at, offset| topics.contains(&*at.topic) && add_mark(&mut offset.metadata));
        if offsets.is_empty() {
            continue;
        }

        if let Err(error) = admin
            .alter_group_offsets(&name, &offsets)
            .await
            .all::<Vec<_>>()
        {
            let message =
                format!("cannot be marked, so its query will not report its loss: {error}");
            report.add(Severity::Note, &name, &message);
        }
    }
    Ok(())
}

/// Returns `false` for the metadata of other programs, and for one that has the mark.
fn add_mark(metadata: &mut String) -> bool {
    let mut bytes = STANDARD.decode(&*metadata).unwrap_or_default();
    let Some(start) = bytes
        .windows(LOG_ENTRY.len())
        .position(|it| it == LOG_ENTRY)
    else {
        return false;
    };

    bytes[start..start + LOG_ENTRY.len()].copy_from_slice(FORCED_ENTRY);
    *metadata = STANDARD.encode(bytes);
    true
}
