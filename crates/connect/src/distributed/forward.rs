//! Requests from worker to worker: what only the leader can do, or the worker that runs a task.
//!
//! A client can ask any worker. This one passes the request on, as Kafka Connect's do, at most
//! twice.

use super::{part::Part, state::configs::SessionKey};
use crate::{Error, Result, herder::TaskId, settings::group::HMAC};
use base64::{Engine, engine::general_purpose::STANDARD as BASE64};
use bytes::Bytes;
use client::Tls;
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

/// Signature of a body between workers, and the algorithm that it was made with.
pub(crate) const SIGNATURE: &str = "X-Connect-Authorization";
pub(crate) const ALGORITHM: &str = "X-Connect-Request-Signature-Algorithm";

/// A worker gives up its own requests after 90 seconds.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(95);

/// What a worker knows about its group, for requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupView {
    /// Whether the worker has joined, and knows the present configurations.
    pub(crate) is_ready: bool,
    /// Why the worker has not even opened the topics of its group yet.
    pub(crate) problem: Option<String>,
    pub(crate) is_leader: bool,
    pub(crate) leader_url: String,
    /// What this worker has.
    pub(crate) parts: BTreeSet<Part>,
    /// Where everything runs. Only the leader knows.
    pub(crate) owners: BTreeMap<Part, String>,
    /// The addresses of all workers. Only the leader's list is up to date.
    pub(crate) workers: Vec<String>,
    /// The lowest release level of all workers, once this one has joined.
    pub(crate) lowest_level: Option<i16>,
    /// The key that signs requests between workers, if the group does so.
    pub(crate) key: Option<SessionKey>,
    pub(crate) is_sessioned: bool,
    /// The certificates for requests to other workers.
    pub(crate) tls: Tls,
}

/// Who can carry out a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    Here,
    /// The worker with this address.
    Other(String),
    /// Nobody at present: the group has no leader, or the task no worker.
    Nobody,
}

impl GroupView {
    /// Decides who can carry out a request. `path` has the parts of its path.
    pub(crate) fn destination(&self, reads: bool, path: &[&str]) -> Destination {
        let other = |url: &str| match url {
            "" => Destination::Nobody,
            url => Destination::Other(url.to_owned()),
        };
        let worker_of = |connector: &str, task: usize| {
            let part = Part::Task(TaskId {
                connector: connector.to_owned(),
                task,
            });
            match self.owners.get(&part) {
                _ if self.parts.contains(&part) => Destination::Here,
                Some(url) if self.is_leader => other(url),
                // It says that there is no such task.
                None if self.is_leader => Destination::Here,
                _ => other(&self.leader_url),
            }
        };

        match path {
            ["connectors", connector, "tables"] => worker_of(connector, 0),
            _ if reads => Destination::Here,
            ["connectors", _, "pause" | "resume"] | ["connectors", _, "topics", "reset"] => {
                Destination::Here
            }
            ["connectors", connector, "tasks", task, "restart"] => task
                .parse()
                .map_or(Destination::Here, |task| worker_of(connector, task)),
            ["connectors", ..] | ["reassign"] if self.is_leader => Destination::Here,
            ["connectors", ..] | ["reassign"] => other(&self.leader_url),
            _ => Destination::Here,
        }
    }

    /// Checks that a request comes from a worker of this group.
    pub(crate) fn verify(
        &self,
        signature: Option<&str>,
        algorithm: Option<&str>,
        body: &[u8],
    ) -> Result<(), SignatureError> {
        if !self.is_sessioned {
            return Ok(());
        }
        let (Some(signature), Some(algorithm)) = (signature, algorithm) else {
            return Err(SignatureError::Missing);
        };
        let key = self.key.as_ref().ok_or(SignatureError::NoKey)?;
        let signature = BASE64
            .decode(signature)
            .map_err(|_| SignatureError::Missing)?;
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &key.key);
        match ring::hmac::verify(&key, body, &signature) {
            Ok(()) if algorithm == HMAC => Ok(()),
            _ => Err(SignatureError::Wrong),
        }
    }
}

/// Why a request is not taken for one of a worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SignatureError {
    #[error("Internal request missing required signature")]
    Missing,
    #[error(
        "This worker is still starting up and has not been able to read a session key from the \
         config topic yet"
    )]
    NoKey,
    #[error("Internal request contained invalid signature.")]
    Wrong,
}

/// Returns the headers that sign a body.
pub(crate) fn signed(key: Option<&SessionKey>, body: &[u8]) -> Vec<(&'static str, String)> {
    let Some(key) = key else { return Vec::new() };
    let signature = ring::hmac::sign(
        &ring::hmac::Key::new(ring::hmac::HMAC_SHA256, &key.key),
        body,
    );
    vec![
        (SIGNATURE, BASE64.encode(signature)),
        (ALGORITHM, HMAC.to_owned()),
    ]
}

/// Sends a request to the worker with this URL. `path` includes the query.
pub(crate) async fn send(
    (url, tls): (&str, Tls),
    method: web::Method,
    path: &str,
    headers: Vec<(&'static str, String)>,
    body: Bytes,
) -> Result<web::Response> {
    let url = web::Url::parse(url).map_err(|error| {
        Error::retriable(format!("the worker at {url} has a wrong URL: {error}"))
    })?;
    let mut client = web::Client::new();
    (client.timeout, client.tls) = (Some(RESPONSE_TIMEOUT), tls);
    let request = client.request(method, &url, path).body(body);
    let request = headers.iter().fold(request, |request, (name, value)| {
        request.header(name, value)
    });
    request
        .send()
        .await
        .map_err(|error| Error::retriable(format!("the worker at {error}")))
}

/// Sends a signed request of this worker to the leader, which does not pass it on.
pub(super) async fn send_to_leader(
    group_view: &GroupView,
    method: web::Method,
    path: &str,
    body: Vec<u8>,
) -> Result<()> {
    if group_view.leader_url.is_empty() {
        return Err(Error::retriable("the group has no leader"));
    }
    let mut headers = vec![("Content-Type", "application/json".to_owned())];
    headers.extend(signed(
        group_view.key.as_ref().filter(|_| group_view.is_sessioned),
        &body,
    ));

    let path = format!("{path}?forward=false");
    let response = send(
        (&group_view.leader_url, group_view.tls.clone()),
        method,
        &path,
        headers,
        body.into(),
    )
    .await?;

    if response.status.is_success() {
        return Ok(());
    }
    let text = response.text();
    Err(Error::retriable(format!(
        "the leader has responded with {}: {text}",
        response.status
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_go_to_who_can_carry_them_out() {
        let task = |task| {
            Part::Task(TaskId {
                connector: "a".to_owned(),
                task,
            })
        };
        let leader = "http://leader:1/";
        let other = "http://other:1/";
        let follower = GroupView {
            leader_url: leader.to_owned(),
            parts: [task(0)].into(),
            ..GroupView::default()
        };
        let owners = [(task(0), other.to_owned())].into();
        let leads = GroupView {
            is_leader: true,
            leader_url: leader.to_owned(),
            owners,
            ..GroupView::default()
        };
        let to = |url: &str| Destination::Other(url.to_owned());
        let path = |text: &'static str| text.split('/').collect::<Vec<_>>();

        for (text, from_follower, from_leader) in [
            ("connectors", to(leader), Destination::Here),
            ("connectors/a/pause", Destination::Here, Destination::Here),
            ("connectors/a/tasks/0/restart", Destination::Here, to(other)),
            (
                "connectors/a/tasks/1/restart",
                to(leader),
                Destination::Here,
            ),
            (
                "connector-plugins/x/config/validate",
                Destination::Here,
                Destination::Here,
            ),
        ] {
            assert_eq!(
                follower.destination(false, &path(text)),
                from_follower,
                "{text}"
            );
            assert_eq!(leads.destination(false, &path(text)), from_leader, "{text}");
            assert_eq!(
                follower.destination(true, &path(text)),
                Destination::Here,
                "{text}"
            );
        }

        assert_eq!(
            GroupView::default().destination(false, &["connectors"]),
            Destination::Nobody
        );
    }

    #[test]
    fn only_workers_of_the_group_can_sign() {
        let key = |byte| SessionKey {
            key: vec![byte; 32],
            algorithm: HMAC.to_owned(),
            created: 0,
        };
        let group_view = GroupView {
            key: Some(key(1)),
            is_sessioned: true,
            ..GroupView::default()
        };
        let check = |headers: &[(&str, String)], body: &[u8]| {
            let header = |place: usize| headers.get(place).map(|(_, value)| value.as_str());
            group_view.verify(header(0), header(1), body)
        };
        assert_eq!(check(&signed(Some(&key(1)), b"[]"), b"[]"), Ok(()));
        assert_eq!(
            check(&signed(Some(&key(1)), b"[]"), b"[1]"),
            Err(SignatureError::Wrong)
        );
        assert_eq!(
            check(&signed(Some(&key(2)), b"[]"), b"[]"),
            Err(SignatureError::Wrong)
        );
        assert_eq!(check(&[], b"[]"), Err(SignatureError::Missing));
    }
}
