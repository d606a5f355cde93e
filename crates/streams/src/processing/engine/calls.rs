//! The calls of one async operator: each is a task of tokio, which waits for the call before it
//! with the same key.

use super::{Batch, TaskHost};
use crate::model::{
    error::{BoxError, ErrorKind, Failure, guard, is_outage},
    serde::Unavailable,
    sync::BoxFuture,
};
use client::{
    Backoff,
    attempts::{Attempts, RetryPolicy, Timeouts},
};
use std::{
    collections::HashMap,
    future::poll_fn,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
    task::Poll,
    time::{Duration, Instant},
};
use tokio::{
    sync::{Notify, Semaphore, oneshot},
    task::AbortHandle,
};

/// A commit waits for all calls, so the calls that wait behind one key should not take longer than
/// this together.
const MAX_KEY_BACKLOG_MICROS: u64 = 500_000;

/// The records that a call has made, each as a batch.
pub(super) type Results = Vec<Box<dyn Batch>>;

/// Begins one attempt of the call for a record.
pub(super) type Attempt = Box<dyn FnMut() -> BoxFuture<Result<Results, BoxError>> + Send>;

/// How much an async operator may have in progress. The limits hold for each task, that is for each
/// partition.
///
/// ```
/// # use mainstem_streams::Concurrency;
/// # use std::time::Duration;
/// let concurrency = Concurrency::of(256).max_bytes(4 << 20).timeout(Duration::from_secs(5));
/// # let _ = concurrency;
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Concurrency {
    pub(crate) calls: u32,
    pub(crate) max_records: usize,
    pub(crate) max_bytes: usize,
    pub(crate) timeout: Duration,
    pub(crate) is_ordered_by_key: bool,
    retries: RetryPolicy,
}

impl Concurrency {
    /// At most this many calls run at once. Building the topology fails if it is 0.
    pub fn of(calls: usize) -> Self {
        Self {
            calls: u32::try_from(calls).unwrap_or(u32::MAX).min(1 << 24),
            max_records: calls.saturating_mul(16),
            max_bytes: 16 << 20,
            timeout: Duration::from_secs(60),
            is_ordered_by_key: true,
            retries: RetryPolicy::default(),
        }
    }

    /// The task reads no input while this many records wait for their own call or for an earlier
    /// one. The default is 16 for each call.
    #[must_use]
    pub fn max_records(self, max_records: usize) -> Self {
        Self {
            max_records,
            ..self
        }
    }

    /// The same for the bytes that these records had in their topics. The default is 16 MiB.
    #[must_use]
    pub fn max_bytes(self, max_bytes: usize) -> Self {
        Self { max_bytes, ..self }
    }

    /// A call that takes longer is cancelled. That is an [outage](crate::Error::is_outage), and no
    /// failure of its record. The default is a minute.
    #[must_use]
    pub fn timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// Repeats a call after an error, a panic or a timeout. After so many failed attempts, its
    /// record goes to the [`ErrorPolicy`](crate::ErrorPolicy), which can choose a dead letter queue.
    /// Errors that are marked as [`Unavailable`] do not count.
    ///
    /// By default, an error goes to the policy at once, and a timeout is an outage.
    #[must_use]
    pub fn max_attempts(mut self, max_attempts: u32) -> Self {
        self.retries.max_attempts = Some(max_attempts);
        self
    }

    /// Sets the first and the longest pause between attempts. The defaults are 50 milliseconds and
    /// 5 seconds.
    #[must_use]
    pub fn backoff(mut self, initial: Duration, max: Duration) -> Self {
        self.retries.backoff = Backoff {
            initial,
            max: max.min(transport::FOREVER),
        };
        self
    }

    /// Lets calls with the same key run at once. Their results still go on in the order of the
    /// records.
    #[must_use]
    pub fn overlapping_keys(self) -> Self {
        Self {
            is_ordered_by_key: false,
            ..self
        }
    }
}

/// Starts the calls of one operator.
pub(crate) struct Caller {
    pub(super) node: usize,
    pub(super) stage: usize,
    pub(super) limits: Concurrency,
    shared: Arc<Shared>,
    /// By the hash of the key. Keys with the same hash only wait longer than they must.
    keys: HashMap<u64, KeyQueue>,
    /// The key of the latest call.
    last_key: Option<u64>,
}

struct Shared {
    permits: Semaphore,
    unfinished: AtomicUsize,
    /// How long the slower calls have taken lately; 0 before the first has ended.
    micros: AtomicU64,
    /// How many attempts were repeated.
    retries: AtomicU64,
    timeouts: Timeouts,
}

#[derive(Default)]
struct KeyQueue {
    /// Tells when the next call may begin.
    turn: Option<oneshot::Receiver<()>>,
    /// Calls whose results have not gone on.
    calls: u64,
}

/// A call that has been started. Dropping it cancels the call.
pub(super) struct Call {
    pub(super) caller: usize,
    key: Option<u64>,
    receiver: oneshot::Receiver<Outcome>,
    outcome: Option<Outcome>,
    task: AbortHandle,
}

/// What a call has come to.
pub(super) struct Outcome {
    pub(super) result: Result<Results, Failure>,
    /// After a failure, the next call of the key waits until the policy has decided to go on.
    pub(super) next: Option<oneshot::Sender<()>>,
}

/// Wakes the task's owner when a call ends in any way.
struct Ending {
    sender: Option<oneshot::Sender<Outcome>>,
    shared: Arc<Shared>,
    wake: Arc<Notify>,
}

impl Ending {
    fn send(mut self, outcome: Outcome) {
        if let Some(sender) = self.sender.take() {
            // Nobody listens if the task has ended.
            let _ = sender.send(outcome);
        }
    }
}

impl Drop for Ending {
    fn drop(&mut self) {
        self.sender = None;
        self.shared.unfinished.fetch_sub(1, Ordering::Relaxed);
        self.wake.notify_one();
    }
}

impl Caller {
    pub(super) fn new(node: usize, stage: usize, limits: Concurrency) -> Self {
        let permits = Semaphore::new(limits.calls as usize);
        let shared = Arc::new(Shared {
            permits,
            unfinished: 0.into(),
            micros: 0.into(),
            retries: 0.into(),
            timeouts: Timeouts::default(),
        });
        Self {
            node,
            stage,
            limits,
            shared,
            keys: HashMap::new(),
            last_key: None,
        }
    }

    /// Whether another record should come.
    pub(super) fn has_room(&self) -> bool {
        let backlog =
            MAX_KEY_BACKLOG_MICROS.checked_div(self.shared.micros.load(Ordering::Relaxed));
        let queue = self.last_key.and_then(|key| self.keys.get(&key));
        self.shared.unfinished.load(Ordering::Relaxed) < self.limits.calls as usize
            && queue.is_none_or(|queue| queue.calls <= backlog.unwrap_or(0).max(1))
    }

    /// `caller` is the index of `self` in its task.
    pub(super) fn start(
        &mut self,
        caller: usize,
        host: &TaskHost,
        key: Option<u64>,
        attempt: Attempt,
    ) -> Result<Call, Failure> {
        let runtime = host.runtime()?;
        let key = key.filter(|_| self.limits.is_ordered_by_key);
        self.last_key = key;
        let (next, turn) = oneshot::channel();
        let turn = key.and_then(|key| {
            let queue = self.keys.entry(key).or_default();
            queue.calls += 1;
            queue.turn.replace(turn)
        });
        self.shared.unfinished.fetch_add(1, Ordering::Relaxed);

        let (sender, receiver) = oneshot::channel();
        let shared = Arc::clone(&self.shared);
        let wake = Arc::clone(&host.wake);
        let ending = Ending {
            sender: Some(sender),
            shared,
            wake,
        };
        let limits = self.limits;
        let max_outage = host.max_outage;
        let task = runtime.spawn(async move {
            if let Some(turn) = turn
                && turn.await.is_err()
            {
                return;
            }
            let result = ending.shared.retry(attempt, limits, max_outage).await;
            let next = match result {
                Ok(_) => {
                    let _ = next.send(());
                    None
                }
                Err(_) => Some(next),
            };
            ending.send(Outcome { result, next });
        });
        Ok(Call {
            caller,
            key,
            receiver,
            outcome: None,
            task: task.abort_handle(),
        })
    }

    /// The result of a call goes on.
    pub(super) fn finish(&mut self, call: &Call) {
        let Some((key, queue)) = call
            .key
            .and_then(|key| Some((key, self.keys.get_mut(&key)?)))
        else {
            return;
        };
        queue.calls -= 1;
        if queue.calls == 0 {
            self.keys.remove(&key);
        }
    }

    /// Ends when no call runs any more.
    pub(super) fn idle(&self) -> BoxFuture<()> {
        let shared = Arc::clone(&self.shared);
        let calls = self.limits.calls;
        Box::pin(async move {
            let _all = shared.permits.acquire_many(calls).await;
            shared.permits.close();
        })
    }
}

impl Shared {
    /// Repeats a call until it succeeds, its attempts are used up, or an outage has lasted for
    /// `max_outage`.
    async fn retry(
        &self,
        mut attempt: Attempt,
        limits: Concurrency,
        max_outage: Duration,
    ) -> Result<Results, Failure> {
        let mut policy = limits.retries;
        policy.max_attempts.get_or_insert(1);
        let mut attempts = Attempts::default();
        let mut outage_began = None;

        loop {
            let (kind, error) = match self
                .run(guard(ErrorKind::Process, &mut attempt)?, limits, attempts)
                .await
            {
                Err(Failure::Record(kind, error)) => (kind, error),
                result => return result,
            };
            let Some(pause) = attempts.fail(&policy, &*error, rand::random()) else {
                return Err(Failure::Record(kind, error));
            };
            if is_outage(&*error)
                && outage_began.get_or_insert_with(Instant::now).elapsed() + pause >= max_outage
            {
                return Err(Failure::Record(kind, error));
            }

            // An outage fails many calls at once, so the warnings thin out.
            let retries = self.retries.fetch_add(1, Ordering::Relaxed) + 1;
            if retries.is_power_of_two() || retries.is_multiple_of(1000) {
                tracing::warn!(
                    retries,
                    "repeating an async call: {}",
                    transport::Chain(&*error)
                );
            }
            tokio::time::sleep(pause).await;
        }
    }

    async fn run(
        &self,
        mut work: BoxFuture<Result<Results, BoxError>>,
        limits: Concurrency,
        earlier: Attempts,
    ) -> Result<Results, Failure> {
        let timeout = limits.timeout;
        let _permit = self
            .permits
            .acquire()
            .await
            .map_err(|error| Failure::process(Unavailable::new(error)))?;
        let began = Instant::now();
        let guarded = poll_fn(move |context| {
            match guard(ErrorKind::Process, || work.as_mut().poll(context)) {
                Ok(polled) => polled.map_err(Failure::process),
                Err(panic) => Poll::Ready(Err(panic)),
            }
        });
        let result = tokio::time::timeout(timeout, guarded).await;
        let took = u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        let before = self.micros.load(Ordering::Relaxed);
        self.micros
            .store(took.max(before - before / 8).max(1), Ordering::Relaxed);

        if matches!(result, Ok(Ok(_))) {
            self.timeouts.reset();
        }
        result.unwrap_or_else(|_| {
            let error = format!(
                "the call took longer than {timeout:?}; `Concurrency::timeout` allows more"
            );
            Err(match limits.retries.max_attempts {
                Some(_) => Failure::process(self.timeouts.error(earlier, error)),
                None => Failure::process(Unavailable::new(error)),
            })
        })
    }
}

impl Call {
    pub(super) fn has_ended(&mut self) -> bool {
        self.outcome = self.outcome();
        self.outcome.is_some()
    }

    /// Takes what it has come to. `None` while it runs.
    pub(super) fn outcome(&mut self) -> Option<Outcome> {
        if self.outcome.is_some() {
            return self.outcome.take();
        }
        match self.receiver.try_recv() {
            Ok(outcome) => Some(outcome),
            Err(oneshot::error::TryRecvError::Empty) => None,
            Err(oneshot::error::TryRecvError::Closed) => {
                let error = "an async call was cancelled: its tokio runtime has shut down, or has no \
                     timers";
                Some(Outcome {
                    result: Err(crate::Error::Thread(error.into()).into()),
                    next: None,
                })
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.task.abort();
    }
}
