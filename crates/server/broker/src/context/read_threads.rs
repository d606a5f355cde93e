//! Threads of a shard that may wait for a disk.
use std::{future, panic};

/// Does what may have to wait for a disk, on a thread of the shard where nobody else waits for it.
pub(crate) async fn on_read_thread<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    match tokio::task::spawn_blocking(work).await {
        Ok(done) => done,
        Err(error) => match error.try_into_panic() {
            Ok(panic) => panic::resume_unwind(panic),
            // The shard is stopping, and with it whoever waits here.
            Err(_) => future::pending().await,
        },
    }
}
