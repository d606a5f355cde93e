//! Lets large requests take turns with the memory in which their handlers decode them.
//!
//! The port's own budget covers only the bytes of a body. A statement or a batch of rows takes many
//! times as much.
use super::{RestResult, STREAMING_PATHS, webhooks};
use axum::{body::HttpBody, extract::Request, middleware::Next, response::Response};
use host::memory::{Lease, Part, Pool};
use sql_runtime::request::failure::{Failure, FailureKind};
use sql_statements::adhoc::limits::PLAN_BYTES_PER_CHARACTER;
use std::{pin::pin, time::Duration};
use tokio::time::timeout;

/// So much needs no lease.
const FREE_BYTES: usize = 2 << 20;
const MAX_WAIT: Duration = Duration::from_secs(60);
/// A handler has parsed its statements after this time.
const PARSING_TIME: Duration = Duration::from_secs(5);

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
    // The port has checked the login, except for webhooks and some GETs. No GET reads its body.
    let path = request.uri().path();
    if request.method().is_safe()
        || STREAMING_PATHS.contains(&path)
        || path.starts_with(webhooks::PATH_PREFIX)
    {
        return Ok(next.run(request).await);
    }

    let length = request.body().size_hint().lower() as usize;
    let lease = reserve(length.saturating_mul(PLAN_BYTES_PER_CHARACTER)).await?;
    Ok(hold_while_parsing(Pool::process(), lease, next.run(request)).await)
}

/// Runs a handler, and gives its lease back early if it takes long. A script or a deployment can
/// wait for minutes for its views, and webhooks must not wait with it.
async fn hold_while_parsing<T>(
    pool: &Pool,
    mut lease: Option<Lease>,
    handler: impl Future<Output = T>,
) -> T {
    let mut handler = pin!(handler);
    while lease.is_some() {
        if let Ok(response) = timeout(PARSING_TIME, handler.as_mut()).await {
            return response;
        }

        // Until a parsed statement has its turn, only this lease covers it.
        lease.take_if(|_| pool.usage(Part::Statements).waiting == 0);
    }
    handler.await
}

#[cfg(test)]
mod tests {
    use super::*;
    use host::memory::Budget;

    #[tokio::test(start_paused = true)]
    async fn a_long_handler_lets_others_have_its_memory() {
        let pool = Pool::new(Budget::with_broker(512 << 20));
        let lease = pool.lease(Part::HttpHandlers, usize::MAX).await;
        let other = timeout(MAX_WAIT, pool.lease(Part::HttpHandlers, usize::MAX));

        assert!(hold_while_parsing(&pool, Some(lease), other).await.is_ok());
    }

    #[tokio::test(start_paused = true)]
    async fn a_handler_keeps_its_memory_while_it_waits_for_a_turn() {
        let pool = Pool::new(Budget::with_broker(512 << 20));
        let _turn = pool.lease(Part::Statements, usize::MAX).await;
        let lease = pool.lease(Part::HttpHandlers, 1 << 20).await;
        let handler = async {
            let turn = timeout(3 * PARSING_TIME / 2, pool.lease(Part::Statements, 1)).await;
            assert!(turn.is_err());
            pool.usage(Part::HttpHandlers).held_bytes
        };

        let held_bytes = hold_while_parsing(&pool, Some(lease), handler).await;
        assert_eq!(held_bytes, 1 << 20);
    }
}
