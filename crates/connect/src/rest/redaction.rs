//! Keeps records out of a status. Any error or warning can quote one, also that of another system,
//! so all are hidden alike.

use super::api::{ApiResult, Call};
use crate::{
    catalogue::Kind,
    config_def::Settings,
    plugins::lookup,
    runtime::{
        failures::without_record,
        guard::{DENIAL, owner_of},
    },
};
use serde_json::Value;
use web::Operation;

const HIDDEN: &str = "[hidden: this can quote a record, so it needs Read on the topics of a sink, or else the \
     owner or an administrator]";

impl Call {
    /// Returns a response about a connector as the caller may see it.
    pub(super) async fn redacted(
        &self,
        kind: Kind,
        config: &Settings,
        response: Value,
    ) -> ApiResult<Value> {
        let mut redacted = response.clone();
        redact(&mut redacted);
        Ok(
            if redacted == response || self.may_see_records(kind, config).await? {
                response
            } else {
                redacted
            },
        )
    }

    /// Whether the caller may see the records that a connector moves.
    async fn may_see_records(&self, kind: Kind, config: &Settings) -> ApiResult<bool> {
        let topics = lookup::list(config, "topics");
        if kind == Kind::Sink
            && !topics.is_empty()
            && !topics.iter().any(|topic| topic.contains("${"))
        {
            let rights: Vec<_> = topics
                .into_iter()
                .map(|topic| Operation::Read.on_topic(topic))
                .collect();
            return Ok(!self.caller.has(&rights).await?.contains(&false));
        }

        // The topic of a bad record is not known here, and may have got no record yet.
        if self.is_administrator().await? {
            return Ok(true);
        }

        let Some((owner, caller)) = owner_of(config).zip(self.caller.owner().await?) else {
            return Ok(false);
        };
        let authorizer = &self.api.connect.shared.authorizer;
        Ok(authorizer.refresh().await.is_ok()
            && authorizer
                .principals(&caller)
                .iter()
                .any(|principal| principal == owner.principal()))
    }
}

/// Hides the free texts in a status, or in the response to an accepted loss.
fn redact(response: &mut Value) {
    match response {
        Value::Array(items) => items.iter_mut().for_each(redact),
        Value::Object(fields) => {
            for (name, value) in fields {
                match name.as_str() {
                    "trace" | "waits_for" | "warnings" | "accepted" | "urgent" | "error"
                    | "examples" => hide(value),
                    _ => redact(value),
                }
            }
        }
        _ => {}
    }
}

fn hide(value: &mut Value) {
    match value {
        Value::Array(items) => items.iter_mut().for_each(hide),
        Value::String(text) if !text.starts_with(DENIAL) => {
            *text = without_record(text)
                .map_or_else(|| HIDDEN.to_owned(), |stage| format!("{stage}\n{HIDDEN}"));
        }
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_status_keeps_the_stage_and_loses_the_record() {
        let trace = "Tolerance exceeded in error handler: TRANSFORMATION in Cast failed for the key salary\nCaused by: salary";
        let mut status = serde_json::json!({
            "connector": { "trace": "salary" },
            "tasks": [{ "state": "FAILED", "trace": trace, "waits_for": "salary", "warnings": ["salary"] }],
        });
        redact(&mut status);
        let text = status.to_string();
        assert!(
            !text.contains("salary")
                && text.contains("FAILED")
                && text.contains("TRANSFORMATION in Cast"),
            "{text}"
        );
    }
}
