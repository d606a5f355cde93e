//! Pure: turns what a SQL server says about its materialized views into findings.
use super::{Part, Problem, report::REPAIR_AWAITED, trace_summary};
use crate::doctor::{
    Diagnosis,
    Severity::{Broken, Note, Warning},
};
use serde_json::Value;

const MAX_DELAY_S: i64 = 30;

/// Returns the problems of one entry of `GET /views`.
pub(super) fn problems(view: &Value) -> Vec<Problem> {
    let name = view["name"].as_str().unwrap_or_default();
    let subject = if view["isReplacement"] == true {
        format!("replacement of materialized view `{name}`")
    } else {
        format!("materialized view `{name}`")
    };

    let read = format!("`SELECT * FROM {name} LIMIT 1` shows the reason");
    let cast = "cast large numbers to a `numeric` with enough precision";
    let mut found = Vec::from_iter(obstacle(view));
    for (field, severity, what, next_step) in [
        (
            "failingRows",
            Warning,
            "rows for which its query fails",
            read.as_str(),
        ),
        (
            "skippedRecords",
            Note,
            "records that it could not read",
            read.as_str(),
        ),
        (
            "unfitValues",
            Warning,
            "values that are NULL in its topic",
            cast,
        ),
    ] {
        if let Some(count @ 1..) = view[field].as_i64() {
            found.push(Diagnosis::new(
                severity,
                format!("has {count} {what}"),
                next_step,
            ));
        }
    }

    found
        .into_iter()
        .map(|diagnosis| Problem::of(Part::Queries, diagnosis.about(&subject)))
        .collect()
}

/// Returns why a view is not up to date.
fn obstacle(view: &Value) -> Option<Diagnosis> {
    let reason = trace_summary(view["error"].as_str().unwrap_or_default());
    let delay_s = view["delayMs"].as_i64().unwrap_or(0) / 1000;
    Some(match view["state"].as_str()? {
        "ERROR" => Diagnosis::new(
            Broken,
            format!("has failed: {reason}"),
            "remove the cause, or build it anew with `CREATE OR REPLACE MATERIALIZED VIEW`",
        ),
        "WAITING" => Diagnosis::new(
            Broken,
            format!("gets no work done: {reason}"),
            REPAIR_AWAITED,
        ),
        "UNKNOWN" => Diagnosis::new(
            Warning,
            format!("cannot be checked: {reason}"),
            "check that the SQL server can reach the brokers",
        ),
        "BUILDING" => Diagnosis::new(
            Note,
            format!("is being built, with {} offsets to go", view["lag"]),
            "wait for its backfill",
        ),
        _ if delay_s >= MAX_DELAY_S => Diagnosis::new(
            Warning,
            format!("is at least {delay_s} seconds behind its sources"),
            "if this lasts, give it more partitions, and the service more servers",
        ),
        _ => return None,
    })
}
