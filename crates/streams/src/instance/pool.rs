//! Threads that several applications of one program share.
//!
//! The network runs in one tokio runtime for all of them. The loop of a stream thread is a future,
//! which borrows a thread of the runtime's blocking pool whenever it has been woken. So it may
//! compute or block without holding up anybody else, and has no thread while it waits.

use crate::model::{
    error::Error,
    sync::{BoxFuture, lock},
};
use std::{
    fmt,
    sync::{
        Arc, Mutex,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Wake, Waker},
    time::Duration,
};
use tokio::runtime::{self, Builder, Runtime};

/// How long a borrowed thread waits for more work. Threads take turns, so a longer time would keep
/// all those of a burst.
const KEEP_ALIVE: Duration = Duration::from_millis(200);
/// Each stream thread that blocks needs a thread, or it would stop the others.
const MAX_THREADS: usize = 1 << 16;

/// Threads for many applications in one program. Clones share them.
///
/// An application that is given the pool with
/// [`Settings::share_threads`](crate::Settings::share_threads) has no thread while it waits for
/// records, and sends fewer requests meanwhile. Its functions are called on changing threads.
///
/// ```no_run
/// use mainstem_streams::{Application, Config, Settings, ThreadPool, Topology};
///
/// # async fn start(topologies: Vec<(String, Topology)>) -> Result<(), Box<dyn std::error::Error>> {
/// let (pool, mut applications) = (ThreadPool::new()?, Vec::new());
/// for (id, topology) in topologies {
///     let mut settings = Settings::new(Config::new(&id, "localhost:9092")?);
///     settings.share_threads(&pool);
///     applications.push(Application::start_with(&topology, settings).await?);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct ThreadPool(pub(crate) Arc<Workers>);

impl ThreadPool {
    /// Starts the threads for the network. They end when the pool and all its applications are
    /// dropped.
    pub fn new() -> Result<Self, Error> {
        // Two more, so that the network does not wait for restores.
        let threads = std::thread::available_parallelism().map_or(1, usize::from) + 2;
        let mut builder = Builder::new_multi_thread();
        builder
            .thread_keep_alive(KEEP_ALIVE)
            .max_blocking_threads(MAX_THREADS);
        Ok(Self(Arc::new(Workers::start(builder, threads)?)))
    }
}

impl fmt::Debug for ThreadPool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ThreadPool")
    }
}

/// A runtime that ends when it is dropped, without waiting for its tasks.
pub(crate) struct Workers {
    runtime: Option<Runtime>,
    /// The monitor of each instance holds a clone, so that they can be counted.
    pub(crate) monitors: Arc<()>,
}

impl Workers {
    /// Returns a runtime for one instance.
    pub(crate) fn new(stream_threads: usize) -> Result<Self, Error> {
        // One more, so that the network does not wait for a restore.
        Self::start(
            Builder::new_multi_thread(),
            stream_threads.max(1).saturating_add(1),
        )
    }

    fn start(mut builder: Builder, threads: usize) -> Result<Self, Error> {
        let runtime = builder
            .worker_threads(threads)
            .thread_name("streams-io")
            .enable_all()
            .build();
        Ok(Self {
            runtime: Some(runtime.map_err(|error| Error::Thread(error.into()))?),
            monitors: Arc::default(),
        })
    }

    pub(crate) fn handle(&self) -> &runtime::Handle {
        self.runtime
            .as_ref()
            .expect("it is there until it is dropped")
            .handle()
    }

    /// Runs a future that may block, on a borrowed thread each time that it is woken.
    pub(crate) fn run_on_demand(&self, future: BoxFuture<()>) {
        let future = Mutex::new(Some(future));
        let runtime = self.handle().clone();
        Arc::new(OnDemand {
            future,
            wakes: AtomicUsize::new(0),
            runtime,
        })
        .wake();
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

struct OnDemand {
    /// Absent while it is polled, and after its end or its panic.
    future: Mutex<Option<BoxFuture<()>>>,
    /// The wakes that no poll has followed yet. Whoever makes the first one starts the polling.
    wakes: AtomicUsize,
    runtime: runtime::Handle,
}

impl OnDemand {
    fn poll(self: Arc<Self>) {
        let waker = Waker::from(Arc::clone(&self));
        let slot = || lock(&self.future);
        loop {
            let wakes = self.wakes.load(Ordering::Acquire);
            let Some(mut future) = slot().take() else {
                return;
            };
            if future
                .as_mut()
                .poll(&mut Context::from_waker(&waker))
                .is_ready()
            {
                return;
            }
            *slot() = Some(future);
            if self.wakes.fetch_sub(wakes, Ordering::AcqRel) == wakes {
                return;
            }
        }
    }
}

impl Wake for OnDemand {
    fn wake(self: Arc<Self>) {
        if self.wakes.fetch_add(1, Ordering::AcqRel) == 0 {
            self.runtime.clone().spawn_blocking(move || self.poll());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Barrier, mpsc};

    #[test]
    fn loops_that_block_do_not_hold_each_other_up() {
        const LOOPS: usize = 40;
        let pool = ThreadPool::new().unwrap();
        let barrier = Arc::new(Barrier::new(LOOPS));
        let (done, results) = mpsc::channel();
        for number in 0..LOOPS {
            let barrier = Arc::clone(&barrier);
            let done = done.clone();
            pool.0.run_on_demand(Box::pin(async move {
                for _ in 0..3 {
                    tokio::task::yield_now().await;
                    tokio::time::sleep(Duration::from_millis(1)).await;
                    barrier.wait();
                }
                assert!(number > 0, "a loop that panics is dropped");
                done.send(()).unwrap();
            }));
        }

        drop(done);
        assert_eq!(results.iter().count(), LOOPS - 1);
    }
}
