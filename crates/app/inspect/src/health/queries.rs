//! Pure: turns what a SQL server says about itself and its queries into findings.
use super::{
    Part, Problem,
    report::{REPAIR_AWAITED, severity_of_skips},
    trace_summary,
};
use crate::doctor::{
    Diagnosis,
    Severity::{Broken, Note, Warning},
};
use serde_json::Value;

/// The counts among `recordErrors` that have a finding of their own.
const LOST: &str = "lost";
const LOST_POSITIONS: &str = "lostPositions";
const OLDER_THAN_TABLE: &str = "olderThanTable";

/// Returns what is wrong according to the response of `/healthcheck`.
pub(super) fn server_fault(health: &Value) -> Option<&'static str> {
    (health["isHealthy"] == false).then(|| match health["serverState"].as_str() {
        _ if health["details"]["kafka"]["isHealthy"] == false => {
            "Kafka does not respond to it, or refuses its login"
        }
        _ if health["details"]["queriesFile"]["isHealthy"] == false => {
            "it cannot apply its file of statements"
        }
        Some("STARTING") => "it still replays its command topic",
        _ => "its command topic is deleted or cannot be read",
    })
}

/// Returns the problems of one entry of `SHOW QUERIES`.
pub(super) fn problems(query: &Value, now_ms: i64) -> Vec<Problem> {
    let id = query["id"].as_str().unwrap_or_default();
    let subject = format!("query `{id}`");

    [
        obstacle(query, id),
        record_errors(query, now_ms),
        loss(query, id),
        lost_position(query, id),
        missed_rows(query),
        rebuild(query, id),
    ]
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
        .filter(|(kind, count)| {
            is_positive(count) && ![LOST, LOST_POSITIONS, OLDER_THAN_TABLE].contains(&kind.as_str())
        })
        .map(|(kind, count)| format!("{count} {kind}"))
        .collect();
    if counts.is_empty() {
        return None;
    }

    Some(Diagnosis::new(
        severity_of_skips(query["lastRecordErrorMs"].as_i64(), now_ms),
        format!("could not process some records: {}", counts.join(", ")),
        "EXPLAIN of the query shows the latest reason, and the processing log has all failures",
    ))
}

/// A loss stays a finding until somebody accepts it, however old it is.
fn loss(query: &Value, id: &str) -> Option<Diagnosis> {
    let count = Some(&query["recordErrors"][LOST]).filter(|count| is_positive(count))?;
    Some(Diagnosis::new(
        Broken,
        format!("lacks up to {count} records, which were deleted before it had read them"),
        format!("produce them again if you can; `ALTER QUERY {id} ACCEPT LOSS;` ends this report"),
    ))
}

fn lost_position(query: &Value, id: &str) -> Option<Diagnosis> {
    is_positive(&query["recordErrors"][LOST_POSITIONS]).then(|| {
        Diagnosis::new(
            Broken,
            "has lost its position in its input, or one of its topics was restored: its results can count records twice or lack some",
            format!(
                "`ALTER QUERY {id} REBUILD;` computes a table again; `ALTER QUERY {id} ACCEPT \
                 LOSS;` ends this report"
            ),
        )
    })
}

fn missed_rows(query: &Value) -> Option<Diagnosis> {
    let count =
        Some(&query["recordErrors"][OLDER_THAN_TABLE]).filter(|count| is_positive(count))?;
    let rows = if *count == 1 { "row" } else { "rows" };
    Some(Diagnosis::new(
        Note,
        format!("has found no partner for {count} {rows}, because the table's row is newer"),
        "to join with the current rows, write FOR SYSTEM_TIME AS OF PROCTIME() behind the table",
    ))
}

fn rebuild(query: &Value, id: &str) -> Option<Diagnosis> {
    let phase = query["rebuild"]["phase"].as_str()?.to_lowercase();
    let next_step = format!("to keep the old query, run `ALTER QUERY {id} CANCEL REBUILD;`");
    Some(match query["rebuild"]["error"].as_str() {
        Some(reason) => {
            let what = format!("cannot go on with its rebuild: {}", trace_summary(reason));
            Diagnosis::new(Warning, what, next_step)
        }
        None => Diagnosis::new(Note, format!("is being rebuilt: {phase}"), next_step),
    })
}

fn is_positive(count: &Value) -> bool {
    count.as_u64().is_some_and(|count| count > 0)
}
