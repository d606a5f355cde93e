//! Carries a change out as the leader, or forwards its request to the leader.
//!
//! While there is no leader, the request waits for the election. So clients see no error when a
//! leader dies between requests.

use super::{Call, MEDIA_TYPE, reply};
use crate::{
    decide::{Decider, Decision},
    error::{ApiError, Result, UNKNOWN_LEADER},
    server::{Change, Decide, Leadership},
};
use axum::{http::header, response::Response};
use serde_json::Value;
use std::{sync::Arc, time::Duration};
use tokio::{
    select,
    time::{Instant, timeout},
};
use web::{ErrorKind, Url};

/// Marks a forwarded request, which must not be forwarded again.
const FORWARDED: &str = "x-forward";
const BACKOFF: Duration = Duration::from_millis(200);

pub(super) enum Outcome {
    Written(Change),
    Forwarded(Response),
}

impl Call {
    /// Responds with what the decision says.
    pub(super) async fn respond_to_change(
        &self,
        decide: impl Fn(Decider<'_>) -> Result<Decision<Value>> + Send + Sync + 'static,
    ) -> Result<Response> {
        match self.change(Arc::new(decide)).await? {
            Outcome::Written(change) => reply(&change.response),
            Outcome::Forwarded(response) => Ok(response),
        }
    }

    pub(super) async fn change(&self, decide: Decide) -> Result<Outcome> {
        let shared = &self.shared;
        let settings = &self.shared.settings;
        self.caller.describe_change(self.audit_detail());
        if !self.state.is_loaded {
            // A request that writes nothing does not create the topic.
            let trial = Arc::clone(&decide);
            let Decision { records, response } = shared
                .compute(&self.state, move |decider| trial(decider))
                .await?;
            if records.is_empty() {
                return Ok(Outcome::Written(Change {
                    response,
                    state: Arc::clone(&self.state),
                }));
            }
            shared.catch_up(true).await?;
        }

        let deadline = Instant::now() + settings.election.group.session_timeout + settings.timeout;
        let mut leaders = shared.leadership.subscribe();
        loop {
            let leadership = leaders.borrow_and_update().clone();
            let error = match leadership {
                Leadership::Leader { .. } => match shared.write(Arc::clone(&decide)).await? {
                    Some(change) => return Ok(Outcome::Written(change)),
                    None => ApiError::unknown_leader("this server has lost contact with its group"),
                },
                Leadership::Follower(_) if self.parts.headers.contains_key(FORWARDED) => {
                    return Err(ApiError::unknown_leader(
                        "the request was forwarded to a server that does not lead",
                    ));
                }
                Leadership::Follower(leader) => match Box::pin(self.forward(&leader)).await? {
                    Ok(response) => return Ok(Outcome::Forwarded(response)),
                    Err(not_carried_out) => not_carried_out,
                },
                Leadership::Unknown(reason) => ApiError::unknown_leader(reason),
            };

            if Instant::now() >= deadline {
                return Err(error);
            }
            let _ = timeout(BACKOFF, leaders.changed()).await;
        }
    }

    /// Returns the flags, such as `permanent=true`, and the new values of a config or a mode. Rules
    /// and metadata can have secrets, so only their names are shown.
    fn audit_detail(&self) -> String {
        let flags = ["permanent", "force", "recursive"]
            .into_iter()
            .filter(|name| self.flag(name).unwrap_or(false));
        let mut details: Vec<_> = flags.map(|name| format!("{name}=true")).collect();
        let is_setting = self
            .parts
            .uri
            .path()
            .split('/')
            .any(|part| ["config", "mode"].contains(&part));

        if is_setting && let Ok(Value::Object(mut values)) = serde_json::from_slice(&self.body) {
            // A long detail is cut, so unknown fields must not come before these.
            let first =
                ["mode", "compatibility", "normalize", "alias"].map(|key| values.remove_entry(key));
            details.extend(first.into_iter().flatten().chain(values).map(
                |(key, value)| match value {
                    Value::Object(_) | Value::Array(_) => format!("{key}=[hidden]"),
                    Value::String(text) => format!("{key}={text}"),
                    _ => format!("{key}={value}"),
                },
            ));
        }
        details.join(", ")
    }

    /// The inner error is for a request that the leader has certainly not carried out.
    async fn forward(&self, leader: &str) -> Result<Result<Response>> {
        let failed = |reason: &dyn std::fmt::Display| {
            ApiError::new(
                50003,
                format!("Error while forwarding the request to the leader: {reason}"),
            )
        };
        let url = Url::parse(leader)
            .map_err(|error| failed(&format_args!("{leader} is no URL: {error}")))?;
        let path = self
            .parts
            .uri
            .path_and_query()
            .map_or("/", |path| path.as_str());

        // No URL can have the segment `.`, which is the default context.
        let path = path
            .strip_prefix("/contexts/.")
            .filter(|rest| rest.starts_with('/'))
            .unwrap_or(path);
        let mut request =
            self.shared
                .settings
                .forwarding
                .request(self.parts.method.clone(), &url, path);
        request = request
            .header("content-type", MEDIA_TYPE)
            .header(FORWARDED, "true")
            .body(self.body.clone());

        if let Some(Ok(credentials)) = self
            .parts
            .headers
            .get(header::AUTHORIZATION)
            .map(|value| value.to_str())
        {
            request = request.header("authorization", credentials);
        }

        if let Some(address) = self.caller.address() {
            request = request.header(web::FORWARDED_FOR, &address.to_string());
        }
        let mut leaders = self.shared.leadership.subscribe();
        let is_replaced = |leadership: &Leadership| match leadership {
            Leadership::Follower(other) => **other != *leader,
            Leadership::Leader { .. } => true,
            Leadership::Unknown(_) => false,
        };
        let replaced = async {
            let _ = leaders.wait_for(is_replaced).await;
            // A leader that has handed over in order still sends its response.
            tokio::time::sleep(5 * BACKOFF).await;
        };
        let sent = select! {
            sent = request.send() => sent,
            () = replaced => return Err(failed(&format_args!("{leader} did not respond, and no longer leads"))),
        };
        let response = match sent {
            Ok(response) => response,
            Err(error) if error.kind() == ErrorKind::Connect => return Ok(Err(failed(&error))),
            Err(error) => return Err(failed(&error)),
        };
        let body = || serde_json::from_slice::<Value>(&response.body).unwrap_or_default();
        if response.status.is_server_error() && body()["error_code"] == UNKNOWN_LEADER {
            return Ok(Err(ApiError::unknown_leader(format!(
                "{leader} no longer leads"
            ))));
        }

        if response.status.is_success() {
            // The client's next read here must see its change. The change is made, even if this
            // fails.
            let _ = self.shared.catch_up(false).await;
        }

        let mut forwarded = Response::new(response.body.into());
        *forwarded.status_mut() = response.status;
        Ok(Ok(forwarded))
    }
}
