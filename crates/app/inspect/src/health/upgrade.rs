//! Asks each SQL server and Connect worker whether it may store the formats of this release.
use super::{CheckError, Part, Platform, Server, server::json_of};
use serde::Serialize;
use serde_json::Value;
use transport::http::StatusCode;

/// What one server says about new stored formats.
#[derive(Clone, Debug, Serialize)]
#[non_exhaustive]
pub struct NewFormats {
    /// Its kind and its name.
    pub server: String,
    /// Whether it would store one now. `None` if it could not be asked.
    pub is_allowed: Option<bool>,
    /// Why not, or why it could not be asked.
    pub reason: Option<String>,
}

/// Returns an entry for each SQL server and Connect worker of this platform that is in use.
pub async fn new_formats(platform: &Platform) -> Result<Vec<NewFormats>, client::Error> {
    let mut all = Vec::new();
    for server in &platform.servers {
        let has_formats = matches!(server.part, Part::Queries | Part::Connectors);
        if !has_formats || platform.is_dormant(server).await? {
            continue;
        }

        let (is_allowed, reason) = match Box::pin(refusal_of(server)).await {
            Ok(refusal) => (Some(refusal.is_none()), refusal),
            Err(error) => (None, Some(format!("it {error}"))),
        };
        all.push(NewFormats {
            server: server.subject(),
            is_allowed,
            reason,
        });
    }
    Ok(all)
}

async fn refusal_of(server: &Server) -> Result<Option<String>, CheckError> {
    let response = server.get("/upgrade").await?;
    let body = match response.status {
        StatusCode::NOT_FOUND => Value::Null,
        _ => json_of(&response)?,
    };

    Ok(match body.get("refusal") {
        Some(refusal) => refusal.as_str().map(str::to_owned),
        None => Some("it has an earlier release".to_owned()),
    })
}
