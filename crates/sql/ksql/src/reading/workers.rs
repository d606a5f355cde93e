//! The threads on which push queries and scans compute, so that slow ones do not hold up the HTTP
//! port.
use std::{
    sync::LazyLock,
    time::{Duration, Instant},
};
use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

const TIME_SLICE: Duration = Duration::from_millis(2);

/// Returns the runtime for such a query. A program that has chosen to have one thread gets no more.
pub(super) fn runtime() -> Handle {
    static WORKERS: LazyLock<Option<Runtime>> = LazyLock::new(|| {
        let runtime = Builder::new_multi_thread()
            .thread_name("sql-select")
            .enable_all()
            .build();
        runtime
            .inspect_err(|error| {
                tracing::warn!("queries share the threads of the HTTP port: {error}");
            })
            .ok()
    });

    let current = Handle::current();
    if current.runtime_flavor() != RuntimeFlavor::MultiThread {
        return current;
    }

    WORKERS
        .as_ref()
        .map_or(current, |runtime| runtime.handle().clone())
}

/// Lets a query give way to others, and notice that its client has gone.
#[derive(Default)]
pub(super) struct TimeSlice(Option<Instant>);

impl TimeSlice {
    pub(super) async fn yield_if_over(&mut self) {
        if self.0.get_or_insert_with(Instant::now).elapsed() >= TIME_SLICE {
            tokio::task::yield_now().await;
            self.0 = Some(Instant::now());
        }
    }
}
