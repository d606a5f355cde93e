//! Pure: turns what a SQL server says about itself and its queries into findings.
use super::{Part, Problem, report::severity_of_skips, trace_summary};
use crate::doctor::Severity::{Broken, Note};
use serde_json::Value;

/// Returns what is wrong according to the response of `/healthcheck`.
pub(super) fn server_fault(health: &Value) -> Option<&'static str> {
    (health["isHealthy"] == false).then(|| match health["serverState"].as_str() {
        _ if health["details"]["kafka"]["isHealthy"] == false => "Kafka does not respond to it",
        Some("STARTING") => "it still replays its command topic",
        _ => "its command topic is deleted or cannot be read",
    })
}

/// `query` is an entry of `SHOW QUERIES`.
pub(super) fn problems(query: &Value, now_ms: i64) -> Vec<Problem> {
    let id = query["id"].as_str().unwrap_or_default();
    let subject = format!("query `{id}`");
    let mut problems = Vec::new();
    let mut add = |severity, what: &str, next_step: &str| {
        problems.push(Problem::new(
            Part::Queries,
            severity,
            &subject,
            what,
            next_step,
        ));
    };

    let is =
        |state: &str| query["state"] == state || query["statusCount"][state].as_u64() > Some(0);
    if is("ERROR") || is("UNRESPONSIVE") {
        let reason = trace_summary(
            query["reason"]
                .as_str()
                .unwrap_or("the server's log says why"),
        );
        add(
            Broken,
            &format!("has failed: {reason}"),
            "remove the cause; the query then starts again from its last commit",
        );
    } else if is("PAUSED") {
        add(
            Note,
            "is paused",
            &format!("to go on, run the statement `RESUME {id};`"),
        );
    } else if let Some(what) = query["waitsFor"].as_str() {
        add(
            Broken,
            &format!("gets no work done: waits for {what}"),
            "repair what it waits for; it then goes on by itself",
        );
    } else if let Some(what) = query["watermarkHeldBy"].as_str() {
        add(
            Note,
            &format!("keeps its windows open: its watermark is held by {what}"),
            &format!("if this lasts, see the watermarks in `EXPLAIN {id};`"),
        );
    }

    let counts = query["recordErrors"].as_object().into_iter().flatten();
    let counts = counts.filter(|(_, count)| count.as_u64() > Some(0));
    let counts = Vec::from_iter(counts.map(|(kind, count)| format!("{count} {kind}")));
    if !counts.is_empty() {
        add(
            severity_of_skips(query["lastRecordErrorMs"].as_i64(), now_ms),
            &format!("could not process some records: {}", counts.join(", ")),
            "see the reasons in the processing log",
        );
    }
    problems
}
