//! Pure: reads the response of the bulk API, which has the status 200 also when actions have
//! failed.

use connect_api::{Error, Result};
use serde_json::Value;

/// Leaves out of a response what only says that an action succeeded.
pub(super) const PATH: &str = "/_bulk?filter_path=items.*.status,items.*.error";

/// Errors that say something about the index, although their status is that of a bad request.
const OUTAGES: [&str; 3] = [
    "cluster_block_exception",
    "index_closed_exception",
    "index_not_found_exception",
];
const MAX_REASON: usize = 500;

/// What became of one action.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Written,
    /// The index has this version or a higher one.
    Superseded,
    /// The index will never take this document.
    Refused(String),
}

/// Returns the outcome of each of `count` actions. A problem that is not the fault of a document is
/// an error.
pub(super) fn outcomes(response: &Value, count: usize) -> Result<Vec<Outcome>> {
    let items = response["items"]
        .as_array()
        .filter(|items| items.len() == count);
    let items =
        items.ok_or_else(|| Error::new("connection.url does not answer as Elasticsearch does"))?;
    items.iter().map(outcome).collect()
}

fn outcome(item: &Value) -> Result<Outcome> {
    let action = item.as_object().and_then(|item| item.iter().next());
    let (operation, result) =
        action.map_or(("", &Value::Null), |(name, result)| (name.as_str(), result));
    let status = result["status"].as_u64().unwrap_or(0);
    let error = &result["error"];
    let kind = error["type"].as_str().unwrap_or_default();
    let reason = || {
        let reasons = [error, &error["caused_by"]].map(|error| error["reason"].as_str());
        let reasons: Vec<&str> = reasons.into_iter().flatten().collect();
        format!(
            "{kind}: {}",
            reasons
                .join("; ")
                .chars()
                .take(MAX_REASON)
                .collect::<String>()
        )
    };

    match status {
        200..300 => Ok(Outcome::Written),
        404 if operation == "delete" => Ok(Outcome::Written),
        409 if operation != "update" => Ok(Outcome::Superseded),
        _ if OUTAGES.contains(&kind) || matches!(status, 408 | 409 | 429 | 500..) => Err(
            Error::retriable(format!("the index cannot be written now: {}", reason())),
        ),
        // An alias without a write index gets the same status as a document with a wrong field.
        400 if !reason().contains("no write index") => Ok(Outcome::Refused(reason())),
        _ => Err(Error::new(format!(
            "the index refuses writes with the status {status}: {}",
            reason()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn only_a_fault_of_the_document_makes_a_bad_record() {
        let refused = || Ok(Outcome::Refused("mapper_parsing_exception: why".to_owned()));
        for (operation, status, kind, expected) in [
            ("index", 201, "", Ok(Outcome::Written)),
            ("delete", 404, "", Ok(Outcome::Written)),
            (
                "index",
                409,
                "version_conflict_engine_exception",
                Ok(Outcome::Superseded),
            ),
            ("index", 400, "mapper_parsing_exception", refused()),
            (
                "update",
                409,
                "version_conflict_engine_exception",
                Err(true),
            ),
            ("index", 429, "es_rejected_execution_exception", Err(true)),
            ("index", 503, "unavailable_shards_exception", Err(true)),
            ("index", 403, "cluster_block_exception", Err(true)),
            ("index", 400, "index_closed_exception", Err(true)),
            ("index", 403, "security_exception", Err(false)),
        ] {
            let item =
                json!({operation: {"status": status, "error": {"type": kind, "reason": "why"}}});
            assert_eq!(
                outcome(&item).map_err(|error| error.is_retriable()),
                expected,
                "{item}"
            );
        }
        assert!(outcomes(&json!({"items": []}), 1).is_err());
    }
}
