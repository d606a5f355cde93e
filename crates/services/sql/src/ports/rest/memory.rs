//! Lets large requests take turns with the memory in which their handlers decode them.
//!
//! The port's own budget covers only the bytes of a body. A statement or a batch of rows takes many
//! times as much.
use super::{RestResult, STREAMING_PATHS, webhooks};
use axum::{body::HttpBody, extract::Request, middleware::Next, response::Response};
use host::memory::{Lease, Part, Pool};
use sql_runtime::request::failure::{Failure, FailureKind};
use sql_statements::adhoc::control::PLAN_BYTES_PER_CHARACTER;
use std::time::Duration;
use tokio::time::timeout;

/// So much needs no lease.
const FREE_BYTES: usize = 2 << 20;
const MAX_WAIT: Duration = Duration::from_secs(60);

/// Waits until a handler may use so many bytes.
pub(super) async fn reserve(bytes: usize) -> RestResult<Option<Lease>> {
    if bytes <= FREE_BYTES {
        return Ok(None);
    }

    let lease = timeout(MAX_WAIT, Pool::process().lease(Part::HttpHandlers, bytes));
    lease.await.map(Some).map_err(|_| {
        let message = "Other large requests use all the memory of the server. Try again later.";
        Failure::new(FailureKind::NotReady, message)
    })
}

/// Takes each whole body for statements. Webhooks know better, and reserve their own.
pub(super) async fn reserve_for_statements(request: Request, next: Next) -> RestResult<Response> {
    let path = request.uri().path();
    if STREAMING_PATHS.contains(&path) || path.starts_with(webhooks::PATH_PREFIX) {
        return Ok(next.run(request).await);
    }

    let length = request.body().size_hint().lower() as usize;
    let _lease = reserve(length.saturating_mul(PLAN_BYTES_PER_CHARACTER)).await?;
    Ok(next.run(request).await)
}
