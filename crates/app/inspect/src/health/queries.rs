//! Pure: turns what a SQL server says about itself and its queries into findings.
use super::{
    Part, Problem,
    report::{REPAIR_AWAITED, severity_of_skips},
    trace_summary,
};
use crate::doctor::{
    Diagnosis,
    Severity::{Broken, Note},
};
use serde_json::Value;

/// Returns what is wrong according to the response of `/healthcheck`.
pub(super) fn server_fault(health: &Value) -> Option<&'static str> {
    (health["isHealthy"] == false).then(|| match health["serverState"].as_str() {
        _ if health["details"]["kafka"]["isHealthy"] == false => "Kafka does not respond to it",
        Some("STARTING") => "it still replays its command topic",
        _ => "its command topic is deleted or cannot be read",
    })
}

/// Returns the problems of one entry of `SHOW QUERIES`.
pub(super) fn problems(query: &Value, now_ms: i64) -> Vec<Problem> {
    let id = query["id"].as_str().unwrap_or_default();
    let subject = format!("query `{id}`");

    [obstacle(query, id), record_errors(query, now_ms)]
        .into_iter()
        .flatten()
        .map(|diagnosis| Problem::of(Part::Queries, diagnosis.about(&subject)))
        .collect()
}

/// Returns the most serious reason why a query writes no results.
fn obstacle(query: &Value, id: &str) -> Option<Diagnosis> {
    if has_state(query, "ERROR") || has_state(query, "UNRESPONSIVE") {
        let reason = query["reason"]
            .as_str()
            .unwrap_or("the server's log says why");
        return Some(Diagnosis::new(
            Broken,
            format!("has failed: {}", trace_summary(reason)),
            "remove the cause; the query then starts again from its last commit",
        ));
    }

    if has_state(query, "PAUSED") {
        let next_step = format!("to go on, run the statement `RESUME {id};`");
        return Some(Diagnosis::new(Note, "is paused", next_step));
    }

    if let Some(awaited) = query["waitsFor"].as_str() {
        let what = format!("gets no work done: waits for {awaited}");
        return Some(Diagnosis::new(Broken, what, REPAIR_AWAITED));
    }

    let holder = query["watermarkHeldBy"].as_str()?;
    Some(Diagnosis::new(
        Note,
        format!("keeps its windows open: its watermark is held by {holder}"),
        format!("if this lasts, see the watermarks in `EXPLAIN {id};`"),
    ))
}

/// Whether the query has this state on any server. `statusCount` counts the servers by state.
fn has_state(query: &Value, state: &str) -> bool {
    query["state"] == state || is_positive(&query["statusCount"][state])
}

fn record_errors(query: &Value, now_ms: i64) -> Option<Diagnosis> {
    let counts: Vec<String> = query["recordErrors"]
        .as_object()?
        .iter()
        .filter(|(_, count)| is_positive(count))
        .map(|(kind, count)| format!("{count} {kind}"))
        .collect();
    if counts.is_empty() {
        return None;
    }

    Some(Diagnosis::new(
        severity_of_skips(query["lastRecordErrorMs"].as_i64(), now_ms),
        format!("could not process some records: {}", counts.join(", ")),
        "see the reasons in the processing log",
    ))
}

fn is_positive(count: &Value) -> bool {
    count.as_u64().is_some_and(|count| count > 0)
}
