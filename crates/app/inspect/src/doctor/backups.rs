//! Pure: turns what Mainstem brokers report about restore points into findings.
use super::{ClusterState, Finding, Severity};
use terminal::counted;

/// Returns one finding for each kind of problem, because all brokers look at the same bucket.
pub(super) fn findings(state: &ClusterState) -> impl Iterator<Item = Finding> {
    let detail = |prefix: &str| {
        state
            .broker_problems
            .iter()
            .find_map(|(_, line)| line.strip_prefix(prefix))
    };
    let count = |prefix: &str| detail(prefix)?.parse::<u64>().ok();
    let all = [
        (
            detail("backup failed ").map(|reason| format!("cannot make a restore point: {reason}")),
            "remove the cause; the brokers keep trying, and clients are not affected",
        ),
        (
            count("backup late ").map(|seconds| {
                format!(
                    "has made no restore point for {}",
                    counted(seconds, "second")
                )
            }),
            "check that the bucket responds, and that all brokers have mainstem.backup.url; a first upload can take this long",
        ),
        (
            detail("backup unexpired ")
                .map(|reason| format!("cannot delete old restore points: {reason}")),
            "check that the brokers may list and delete objects",
        ),
        (
            count("backup damaged ").map(|objects| {
                format!(
                    "has {} in its bucket",
                    counted(objects, "damaged or missing object")
                )
            }),
            "the brokers upload those records again; check the next point with `mainstem backup verify`, and the bucket's lifecycle rules",
        ),
    ];
    all.into_iter().filter_map(|(what, next_step)| {
        Some(Finding {
            severity: Severity::Warning,
            subject: "backup".to_owned(),
            what: what?,
            next_step: next_step.to_owned(),
        })
    })
}
