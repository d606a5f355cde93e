//! Keeps records out of a status. Any error or warning can quote one, also that of another system,
//! so all are hidden alike.

use super::api::{ApiResult, Call};
use crate::{
    catalogue::Kind,
    config_def::Settings,
    plugins::lookup,
    runtime::{denial::DENIAL, failures::without_record, guard::owner_of},
};
use connect_api::status::replace_free_texts;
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
        replace_free_texts(&mut redacted, hidden);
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

/// Returns what anybody may see of a free text: a denial, or the stage of a failure.
fn hidden(text: &str) -> String {
    if text.starts_with(DENIAL) {
        return text.to_owned();
    }
    without_record(text).map_or_else(|| HIDDEN.to_owned(), |stage| format!("{stage}\n{HIDDEN}"))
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
        replace_free_texts(&mut status, hidden);
        let text = status.to_string();
        assert!(
            !text.contains("salary")
                && text.contains("FAILED")
                && text.contains("TRANSFORMATION in Cast"),
            "{text}"
        );
    }
}
