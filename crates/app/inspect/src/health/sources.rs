//! Pure: turns what a SQL server says about its sources and webhooks into findings.
use super::{Part, Problem};
use crate::doctor::{
    Diagnosis,
    Severity::{Note, Warning},
};
use serde_json::Value;
use terminal::counted;

/// After so long without a refusal, the sender seems to be corrected.
const RECENT_MS: i64 = 3_600_000;

/// Returns the problems of one of the sources in `GET /views`.
pub(super) fn problems(source: &Value, now_ms: i64) -> Vec<Problem> {
    let name = source["name"].as_str().unwrap_or_default();
    let entries = |field: &str| source[field].as_array().into_iter().flatten();

    let refusals = entries("refusals").map(|it| refusal(it, now_ms));
    let warnings = entries("warnings")
        .filter_map(Value::as_str)
        .map(|warning| {
            let what = format!("does not describe its records: {warning}");
            Diagnosis::new(
                Warning,
                what,
                format!("`DESCRIBE {name} EXTENDED` shows its declaration"),
            )
        });
    refusals
        .chain(warnings)
        .map(|it| Problem::of(Part::Queries, it.about(format!("source `{name}`"))))
        .collect()
}

fn refusal(entry: &Value, now_ms: i64) -> Diagnosis {
    let is_recent = entry["lastMs"]
        .as_i64()
        .is_some_and(|it| now_ms.saturating_sub(it) < RECENT_MS);
    let what = format!(
        "has refused {} with the status {}: {}",
        counted(entry["count"].as_u64().unwrap_or_default(), "request"),
        entry["status"],
        entry["reason"].as_str().unwrap_or_default()
    );

    Diagnosis::new(
        if is_recent { Warning } else { Note },
        what,
        "see the responses in the sender's log, correct the cause, and let it send those requests again",
    )
}
