//! What the owner of a task provides for async calls, partitioners and a quick stop.

use crate::model::error::Error;
use std::{
    fmt,
    pin::pin,
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
    thread::{self, Thread},
    time::Duration,
};
use tokio::{
    runtime::{Builder, Handle, Runtime},
    sync::Notify,
};

type PartitionCounts = Arc<dyn Fn(&str) -> Option<u32> + Send + Sync>;

/// Connects a task with its owner. See [`Task::attach`](crate::Task::attach).
#[derive(Clone)]
pub struct TaskHost {
    runtime: Option<Handle>,
    pub(crate) wake: Arc<Notify>,
    partition_counts: Option<PartitionCounts>,
    interrupt: Option<Arc<AtomicBool>>,
    /// How long a call is repeated in an outage before the task fails.
    pub(crate) max_outage: Duration,
}

impl TaskHost {
    /// Async calls are spawned on `runtime`, which needs timers. `wake` is notified whenever one
    /// ends.
    pub fn new(runtime: Handle, wake: Arc<Notify>) -> Self {
        Self {
            runtime: Some(runtime),
            wake,
            ..Self::detached()
        }
    }

    /// Tells partitioners how many partitions the [topics](crate::Topology::partitioned_topics)
    /// have. Without this call every topic has one.
    #[must_use]
    pub fn partition_counts(
        self,
        count: impl Fn(&str) -> Option<u32> + Send + Sync + 'static,
    ) -> Self {
        Self {
            partition_counts: Some(Arc::new(count)),
            ..self
        }
    }

    /// Once the flag is set, the task fails before it calls the next function. It must be dropped
    /// without a commit then.
    #[must_use]
    pub fn interrupt(self, flag: Arc<AtomicBool>) -> Self {
        Self {
            interrupt: Some(flag),
            ..self
        }
    }

    /// The host of a task whose owner has attached none.
    pub(crate) fn detached() -> Self {
        Self {
            runtime: None,
            wake: Arc::default(),
            partition_counts: None,
            interrupt: None,
            max_outage: Duration::ZERO,
        }
    }

    /// `None` also if the owner has not told the numbers.
    pub(super) fn known_partition_count(&self, topic: &str) -> Option<u32> {
        self.partition_counts.as_ref()?(topic)
    }

    pub(crate) fn partition_count(&self, topic: &str) -> Option<u32> {
        self.partition_counts
            .as_ref()
            .map_or(Some(1), |count| count(topic))
    }

    #[inline]
    pub(super) fn is_interrupted(&self) -> bool {
        self.interrupt
            .as_ref()
            .is_some_and(|flag| flag.load(Ordering::Relaxed))
    }

    /// An owner that has named no runtime blocks its thread while it waits, so its calls need a
    /// thread of their own.
    pub(super) fn runtime(&self) -> Result<&Handle, Error> {
        static FALLBACK: OnceLock<std::io::Result<Runtime>> = OnceLock::new();
        if let Some(runtime) = &self.runtime {
            return Ok(runtime);
        }
        let build = || {
            Builder::new_multi_thread()
                .worker_threads(1)
                .thread_name("streams-calls")
                .enable_all()
                .build()
        };
        let runtime = FALLBACK.get_or_init(build).as_ref();
        runtime
            .map(Runtime::handle)
            .map_err(|error| Error::Thread(error.into()))
    }

    /// Blocks the thread until a call has ended, or has ended since the previous wait.
    pub(crate) fn wait(&self) {
        let waker = Waker::from(Arc::new(Unpark(thread::current())));
        let mut notified = pin!(self.wake.notified());
        while notified
            .as_mut()
            .poll(&mut Context::from_waker(&waker))
            .is_pending()
        {
            thread::park();
        }
    }
}

impl fmt::Debug for TaskHost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TaskHost")
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}
