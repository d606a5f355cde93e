//! Finds an instance that serves a page: this one, the one with the active task, or one with a
//! standby.
//!
//! What this instance knows of the others may be outdated. Each instance checks for itself whether
//! it has the partition, and none passes a request on. While none has it, they are asked again
//! until the timeout.

use super::{
    Queries, QueryError, http,
    local::{PageRequest, PageResponse},
};
use crate::{instance::shared::Shared, model::ids::Host, state::store::Page};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{task::spawn_blocking, time::sleep};

/// Pause between two rounds of attempts.
const BACKOFF: Duration = Duration::from_millis(50);
/// How long an instance has for its response if there is another one to ask, or if the timeout has
/// nearly passed.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a page, with the lag of the standby that has served it.
pub(super) async fn fetch(
    queries: &Queries,
    request: &PageRequest,
) -> Result<(Page, Option<u64>), QueryError> {
    let deadline = Instant::now() + queries.timeout;
    loop {
        let mut reasons = match read_here(queries.shared()?, request).await? {
            PageResponse::Page { page, lag } => return Ok((page, lag)),
            PageResponse::NotServed(reason) => vec![format!("this instance {reason}")],
        };
        let (application, hosts) = {
            let shared = queries.shared()?;
            (
                shared.config.application_id.clone(),
                other_hosts(&shared, request),
            )
        };

        if hosts.is_empty() {
            reasons.push(
                "no other is known to have it: the group is rebalancing, or its owner has no \
                 `application.server`"
                    .into(),
            );
        }
        for (number, host) in hosts.iter().enumerate() {
            let left = deadline
                .saturating_duration_since(Instant::now())
                .max(ATTEMPT_TIMEOUT);
            let timeout = if number + 1 < hosts.len() {
                ATTEMPT_TIMEOUT
            } else {
                left
            };
            let response = tokio::select! {
                response = Box::pin(http::request(queries, (host, &application), request, timeout)) => response?,
                () = until_moved(queries, request, &hosts) => PageResponse::NotServed("has not responded yet".into()),
            };
            match response {
                PageResponse::Page { page, lag } => return Ok((page, lag)),
                PageResponse::NotServed(reason) => reasons.push(format!("{host} {reason}")),
            }
        }

        if Instant::now() >= deadline {
            let store = request.store.spec.name.to_string();
            let partition = request.partition;
            return Err(QueryError::Unavailable {
                store,
                partition,
                reason: reasons.join("; "),
            });
        }
        sleep(BACKOFF).await;
    }
}

/// Reads from this instance. Anything but one lookup is done where it cannot hold up other futures.
pub(super) async fn read_here(
    shared: Arc<Shared>,
    request: &PageRequest,
) -> Result<PageResponse, QueryError> {
    if let Err(reason) = request.replica(&shared) {
        return Ok(PageResponse::NotServed(reason));
    }
    let read = if request.is_lookup() {
        request.read(&shared)
    } else {
        let request = request.clone();
        spawn_blocking(move || request.read(&shared))
            .await
            .map_err(|error| QueryError::State(error.into()))?
    };
    read.map_err(|error| QueryError::State(error.into()))
}

/// The other instances that may serve a request, the active one first.
fn other_hosts(shared: &Shared, request: &PageRequest) -> Vec<Host> {
    let Some(task) = request.store.task(request.partition) else {
        return Vec::new();
    };
    let standbys = request
        .max_lag
        .map(|_| shared.standby_hosts_of(task))
        .unwrap_or_default();
    let hosts = shared.host_of(task).into_iter().chain(standbys);
    hosts
        .filter(|host| shared.config.host.as_ref() != Some(host))
        .collect()
}

/// Waits until a partition is no longer where `hosts` says, so that an instance that hangs does not
/// delay a failover.
async fn until_moved(queries: &Queries, request: &PageRequest, hosts: &[Host]) {
    loop {
        sleep(BACKOFF).await;
        let is_unchanged = |shared: Arc<Shared>| {
            request.replica(&shared).is_err() && other_hosts(&shared, request) == hosts
        };
        if !queries.shared().is_ok_and(is_unchanged) {
            return;
        }
    }
}
