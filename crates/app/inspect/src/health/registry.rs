//! Pure: turns the metrics of a schema registry into findings.
use super::{Origin, Part, Problem};
use crate::doctor::Severity::{Note, Warning};

/// Returns the problems that `metrics`, the response of `/metrics`, shows.
pub(super) fn problems(subject: &str, origin: Origin, metrics: &str) -> Vec<Problem> {
    let value = |name| sample(metrics, name);
    let mut problems = Vec::new();
    let mut add = |severity, what: &str, next_step| {
        problems.push(Problem::new(
            Part::Registry,
            severity,
            subject,
            what,
            next_step,
        ));
    };

    // The registry of `mainstem dev` holds no election before its first write.
    if value("leader_known") == Some(0) && origin != Origin::Dev && value("subjects") > Some(0) {
        add(
            Warning,
            "has no leader, so new schemas have to wait",
            "check that a server with `leader.eligibility=true` runs",
        );
    }

    if value("topic_losses_total") > Some(0) {
        add(
            Warning,
            "has seen its topic deleted or truncated",
            "restore the missing schemas with their ids from a backup; a restart then ends this \
             finding",
        );
    }

    if let Some(count @ 1..) = value("skipped_records_total") {
        add(
            Note,
            &format!("has skipped records of its topic: {count}"),
            "its log names them; check that nothing else writes to the topic",
        );
    }
    problems
}

/// Returns the value of a metric without labels from Prometheus's text format.
fn sample(metrics: &str, name: &str) -> Option<u64> {
    let prefix = format!("mainstem_registry_{name} ");
    metrics
        .lines()
        .find_map(|line| line.strip_prefix(&prefix)?.parse().ok())
}
