//! Searches the audit log, and adds the changes that people make here. The brokers log those, too,
//! but see the console's address.
use super::Reply;
use crate::{
    access::Access,
    error::{Error, Result},
};
use axum::{
    Json,
    body::to_bytes,
    extract::{Query, Request},
    http::StatusCode,
    middleware::Next,
    response::Response,
};
use inspect::audit::{self, Search};
use serde::Deserialize;
use serde_json::{Value, json};
use std::time::Duration;
use web::Caller;

const MAX_ENTRIES: usize = 500;
const TIMEOUT: Duration = Duration::from_secs(60);
/// A larger body is not parsed for the audit log, which would cut its text anyway.
const MAX_DESCRIBED_BYTES: usize = 64 << 10;

#[derive(Deserialize)]
pub(super) struct Parameters {
    since: Option<i64>,
    user: Option<String>,
    event: Option<String>,
    text: Option<String>,
}

/// The brokers decide whether the caller may read the topic.
pub(super) async fn search(access: Access, Query(parameters): Query<Parameters>) -> Reply {
    let Parameters {
        since,
        user,
        event,
        text,
    } = parameters;
    let mut search = Search::latest(MAX_ENTRIES);
    search.since_ms = since;
    [search.user, search.event, search.text] =
        [user, event, text].map(|value| value.filter(|text| !text.is_empty()));

    match tokio::time::timeout(TIMEOUT, search.run(&access.cluster)).await {
        Ok(Ok(report)) => Ok(Json(json!(report))),
        Ok(Err(audit::Error::Client(error))) => Err(error.into()),
        Ok(Err(error)) => Err(Error::new(StatusCode::NOT_FOUND, error.to_string())),
        Err(_) => Err(Error::bad_request(
            "the search takes too long; choose a shorter period, or use `mainstem audit`",
        )),
    }
}

/// A layer around all routes of the API, so that none can forget its entry.
pub(super) async fn describe_change(
    caller: Caller,
    request: Request,
    next: Next,
) -> Result<Response> {
    if caller.is_unrestricted()
        || request.method().is_safe()
        || request.uri().path().ends_with("/api/group/plan")
    {
        return Ok(next.run(request).await);
    }

    let (parts, body) = request.into_parts();
    // `web` has read the whole body, within its limit.
    let body = to_bytes(body, usize::MAX)
        .await
        .map_err(|error| Error::bad_request(error.to_string()))?;
    let details = parts
        .uri
        .query()
        .map(str::to_owned)
        .into_iter()
        .chain(without_secrets(parts.uri.path(), &body));
    caller.describe_change(details.collect::<Vec<_>>().join(", "));
    Ok(next.run(Request::from_parts(parts, body.into())).await)
}

/// Returns what is known to have no password and no record.
fn without_secrets(path: &str, body: &[u8]) -> Option<String> {
    let mut body: Value =
        serde_json::from_slice(body.get(..MAX_DESCRIBED_BYTES).unwrap_or(body)).ok()?;
    let shown = [
        "acls",
        "configs",
        "offsets",
        "partitions",
        "quotas",
        "topics",
    ];
    if !shown.contains(&path.rsplit('/').next()?) {
        body.as_object_mut()?
            .retain(|key, _| ["isDryRun", "mechanisms", "name"].contains(&key.as_str()));
    }
    Some(body.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_change_is_described_without_passwords_and_records() {
        for (path, body, expected) in [
            (
                "/api/users",
                r#"{"name":"a","password":"b"}"#,
                r#"{"name":"a"}"#,
            ),
            (
                "/api/topics/acls/records",
                r#"{"key":"a","value":"b"}"#,
                "{}",
            ),
            (
                "/api/acls",
                r#"[{"principal":"User:a"}]"#,
                r#"[{"principal":"User:a"}]"#,
            ),
        ] {
            assert_eq!(
                without_secrets(path, body.as_bytes()).as_deref(),
                Some(expected)
            );
        }
    }
}
