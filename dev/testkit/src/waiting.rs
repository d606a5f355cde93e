//! Waits for a condition. Each function panics with its `what` if the condition never holds.

use std::time::{Duration, Instant};

/// The limit of asynchronous waits. Only a test that fails reaches it, so it is generous.
const LIMIT: Duration = Duration::from_secs(120);

/// Blocks the thread until `look` returns a value.
#[track_caller]
pub fn eventually<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        assert!(started.elapsed() < crate::TIMEOUT, "never seen: {what}");
        std::thread::park_timeout(Duration::from_millis(2));
    }
}

/// Waits until an asynchronous `look` returns a value.
pub async fn eventually_async<T>(what: &str, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(seen) = look().await {
            return seen;
        }
        pause(what, started).await;
    }
}

/// Waits until an asynchronous condition holds.
pub async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let started = Instant::now();
    while !holds().await {
        pause(what, started).await;
    }
}

/// Like [`eventually`], but other tasks run meanwhile.
pub async fn wait_for<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(seen) = look() {
            return seen;
        }
        pause(what, started).await;
    }
}

/// The pauses grow, so that a short wait ends soon and a long one costs little.
async fn pause(what: &str, started: Instant) {
    let waited = started.elapsed();
    assert!(waited < LIMIT, "never seen: {what}");

    let pause = (waited / 10).clamp(Duration::from_millis(5), Duration::from_millis(50));
    tokio::time::sleep(pause).await;
}
