//! The threads of a directory that make its logs durable.
//!
//! What is asked of a log gathers while a thread is at work for it, so one flush serves all who
//! wait, and a busy disk makes the groups larger, not the queue longer. Logs take turns. Several
//! are flushed at the same time, because a disk does several flushes in the time of one; the
//! threads for that are started when they are first needed, and stay. On a simulated machine, each
//! flush is a task.
//!
//! Logs with few new bytes share one flush, a *round* of the [write-ahead log](crate::wal). While a
//! round is written, the next one gathers.
//!
//! Background work is three more targets, however many logs it concerns, and each has one thread
//! at most. So those who wait always have threads of their own, and never queue behind it.
use crate::{
    Error, FlushCallback, Log,
    directory::Directory,
    log::{checkpoint_all, flush_together},
    parallel,
    wal::FileSize,
};
use base::Offset;
use host::threads::Threads;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{
    cell::RefCell,
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    fmt, io,
    sync::Arc,
    thread::{self, JoinHandle},
};

/// Four for those who wait, and one for each target in the background.
const THREADS: usize = 4 + 3;

/// Requests for a round, by flusher.
type RoundRequests = Vec<(Arc<Flusher>, Vec<Waiter>)>;

thread_local! {
    /// Set while the thread is in [`batch_flushes`].
    static BATCH: RefCell<Option<RoundRequests>> = const { RefCell::new(None) };
}

/// Holds back the small flushes that `work` requests until it returns, so that they share one sync.
/// Otherwise the first of them would start a round alone. `work` must not wait for a flush.
pub fn batch_flushes<T>(work: impl FnOnce() -> T) -> T {
    let _guard = BatchGuard {
        outer: BATCH.replace(Some(Vec::new())),
    };
    work()
}

/// Submits the batch, also after a panic.
struct BatchGuard {
    outer: Option<RoundRequests>,
}

impl Drop for BatchGuard {
    fn drop(&mut self) {
        for (flusher, waiters) in BATCH.replace(self.outer.take()).unwrap_or_default() {
            flusher.enqueue(FlushTarget::Round, waiters);
        }
    }
}

#[derive(Debug)]
pub(crate) struct Flusher {
    name: String,
    directory: Arc<Directory>,
    host: Threads,
    queue: Mutex<Queue>,
    wake: Condvar,
    threads: Mutex<Vec<JoinHandle<()>>>,
}

#[derive(Debug, Default)]
struct Queue {
    works: HashMap<FlushTarget, Work>,
    /// Those that have work and no thread.
    targets: VecDeque<FlushTarget>,
    busy: HashSet<FlushTarget>,
    /// Also tasks that have not begun.
    threads: usize,
    idle: usize,
    stopped: bool,
}

/// What one thread at a time works on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum FlushTarget {
    /// The log of this number, in its own files.
    Log(u64),
    Round,
    /// In the background: the drain of the write-ahead log.
    Drain,
    /// In the background: the records of logs whose `flush.ms` has passed. They do not wait for a
    /// checkpoint of other logs.
    Overdue,
    /// In the background: the logs whose recovery points are to move.
    Checkpoints,
}

/// All that is requested for one target.
#[derive(Debug, Default)]
struct Work {
    /// The logs of a target in the background, by their numbers.
    logs: BTreeMap<u64, Arc<Log>>,
    waiting: Vec<Waiter>,
}

struct Waiter {
    log: Arc<Log>,
    up_to: Offset,
    done: FlushCallback,
}

impl fmt::Debug for Waiter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Waiter({}, {})", self.log.partition(), self.up_to)
    }
}

impl Flusher {
    pub(crate) fn start(
        name: String,
        directory: Arc<Directory>,
        host: Threads,
    ) -> io::Result<Arc<Self>> {
        let (queue, wake, threads) = Default::default();
        let flusher = Arc::new(Self {
            name,
            directory,
            host,
            queue,
            wake,
            threads,
        });
        if !flusher.host.is_simulated() {
            flusher.queue.lock().threads = 1;
            flusher.add_thread()?;
        }
        Ok(flusher)
    }

    fn add_thread(self: &Arc<Self>) -> io::Result<()> {
        let running = Arc::clone(self);
        if self.host.is_simulated() {
            drop(self.host.blocking(move || running.flush_next()));
            return Ok(());
        }
        let thread = thread::Builder::new()
            .name(self.name.clone())
            .spawn(move || running.run())?;
        self.threads.lock().push(thread);
        Ok(())
    }

    /// Makes the log's bytes durable, and says so.
    pub(crate) fn flush(self: &Arc<Self>, log: Arc<Log>, up_to: Offset, done: FlushCallback) {
        self.directory.wal.note_flush(log.number());
        let target = if log.fits_round(&self.directory) {
            FlushTarget::Round
        } else {
            FlushTarget::Log(log.number())
        };
        let waiter = Waiter { log, up_to, done };

        if target == FlushTarget::Round
            && let Some(mut batch) = BATCH.take()
        {
            match batch
                .iter_mut()
                .find(|(flusher, _)| Arc::ptr_eq(flusher, self))
            {
                Some((_, waiters)) => waiters.push(waiter),
                None => batch.push((Arc::clone(self), vec![waiter])),
            }
            return BATCH.set(Some(batch));
        }
        self.enqueue(target, [waiter]);
    }

    fn enqueue(self: &Arc<Self>, target: FlushTarget, waiters: impl IntoIterator<Item = Waiter>) {
        let mut queue = self.queue.lock();
        if queue.stopped {
            drop(queue);
            for Waiter { log, done, .. } in waiters {
                done(Err(Error::Closed(log.partition().clone())));
            }
            return;
        }
        let waiting = &mut queue.work_for(target).waiting;
        let is_first = waiting.is_empty();
        waiting.extend(waiters);
        if is_first {
            self.wake_one(queue);
        }
    }

    /// Moves the recovery points of these logs up.
    pub(crate) fn checkpoint(self: &Arc<Self>, logs: impl IntoIterator<Item = Arc<Log>>) {
        self.enqueue_background(FlushTarget::Checkpoints, logs);
    }

    /// Makes the records of these logs durable soon, and then moves their recovery points up.
    pub(crate) fn flush_overdue(self: &Arc<Self>, logs: Vec<Arc<Log>>) {
        self.enqueue_background(FlushTarget::Overdue, logs);
    }

    /// Drains the write-ahead log.
    pub(crate) fn drain(self: &Arc<Self>) {
        self.enqueue_background(FlushTarget::Drain, []);
    }

    fn enqueue_background(
        self: &Arc<Self>,
        target: FlushTarget,
        logs: impl IntoIterator<Item = Arc<Log>>,
    ) {
        let mut queue = self.queue.lock();
        if !queue.stopped {
            let numbered = logs.into_iter().map(|log| (log.number(), log));
            queue.work_for(target).logs.extend(numbered);
            self.wake_one(queue);
        }
    }

    /// Sees to it that somebody comes for the work that was just added.
    fn wake_one(self: &Arc<Self>, mut queue: MutexGuard<'_, Queue>) {
        if queue.targets.is_empty() {
            // A thread is at work for the log and will look again.
            return;
        }
        // A thread counts as idle until it runs, and may then take background work. So each target
        // needs its own.
        if queue.idle >= queue.targets.len() || queue.threads == THREADS {
            drop(queue);
            self.wake.notify_one();
            return;
        }
        queue.threads += 1;
        drop(queue);
        self.wake.notify_one();
        if let Err(error) = self.add_thread() {
            tracing::debug!(%error, "no further thread to flush logs");
            self.queue.lock().threads -= 1;
        }
    }

    /// Lets the threads end after what they have, and waits for them.
    pub(crate) fn stop(self: &Arc<Self>) {
        self.queue.lock().stopped = true;
        self.wake.notify_all();
        // Without the lock while it waits: a thread may just be starting another one.
        let next = || self.threads.lock().pop();
        while let Some(thread) = next() {
            // One that panicked has said so.
            let _ = thread.join();
        }
        self.help();
    }

    /// Serves all logs that have work, before somebody waits for that. On a simulated machine
    /// nobody else could meanwhile.
    pub(crate) fn help(self: &Arc<Self>) {
        if !self.host.is_simulated() {
            return;
        }
        let mut queue = self.queue.lock();
        while let Some(target) = queue.targets.pop_front() {
            self.serve(&mut queue, target);
        }
    }

    /// Serves the next log, as a task.
    fn flush_next(self: &Arc<Self>) {
        let mut queue = self.queue.lock();
        queue.threads -= 1;
        if let Some(target) = queue.targets.pop_front() {
            self.serve(&mut queue, target);
        }
        self.wake_one(queue);
    }

    fn run(self: &Arc<Self>) {
        let mut queue = self.queue.lock();
        loop {
            if let Some(target) = queue.targets.pop_front() {
                self.serve(&mut queue, target);
            } else if queue.stopped {
                return;
            } else {
                queue.idle += 1;
                self.wake.wait(&mut queue);
                queue.idle -= 1;
            }
        }
    }

    fn serve(self: &Arc<Self>, queue: &mut MutexGuard<'_, Queue>, target: FlushTarget) {
        let work = queue
            .works
            .remove(&target)
            .expect("a queued target has work");
        queue.busy.insert(target);
        MutexGuard::unlocked(queue, || {
            let logs: Vec<_> = work.logs.into_values().collect();
            match target {
                FlushTarget::Log(_) => self.flush_log(work.waiting),
                FlushTarget::Round => self.flush_round(work.waiting),
                FlushTarget::Drain => self.drain_now(),
                FlushTarget::Overdue => self.flush_overdue_now(logs),
                FlushTarget::Checkpoints => checkpoint_all(&self.directory, &logs),
            }
        });
        queue.busy.remove(&target);
        if queue.works.contains_key(&target) {
            queue.push(target);
        }

        // This thread takes one of them.
        if queue.targets.len() > 1 {
            self.wake.notify_one();
        }
    }

    fn flush_log(self: &Arc<Self>, waiting: Vec<Waiter>) {
        let Some(log) = waiting.first().map(|waiter| Arc::clone(&waiter.log)) else {
            return;
        };
        log.wait_for_flush_lock();
        let waiting = answer_flushed(waiting);

        // A log that has missed a round because it was busy goes back. Else its own flushes would
        // keep it busy for good.
        if log.fits_round(&self.directory) {
            self.pass_on(waiting, |_| FlushTarget::Round);
        } else if !waiting.is_empty() {
            let outcome = log.flush_data();
            for Waiter { up_to, done, .. } in waiting {
                done(outcome.clone().and_then(|()| log.check_flushed(up_to)));
            }
        }
    }

    fn flush_overdue_now(self: &Arc<Self>, logs: Vec<Arc<Log>>) {
        let threads = self.directory.barrier.threads_for(logs.len());
        parallel::for_each(logs.iter().collect(), threads, |log| {
            // The checkpoint meets the same failure, and reports it.
            let _ = log.write_back(threads).and_then(|_| log.flush_data());
        });
        self.checkpoint(logs);
    }

    fn flush_round(self: &Arc<Self>, mut waiting: Vec<Waiter>) {
        waiting.sort_by_key(|waiter| waiter.log.number());
        let of_each_log = waiting.chunk_by(|a, b| Arc::ptr_eq(&a.log, &b.log));
        let unflushed = of_each_log.filter(|waiters| !waiters.iter().all(Waiter::is_flushed));
        let outcome = flush_together(&self.directory, unflushed.map(|waiters| &*waiters[0].log));
        if outcome.is_err() {
            // Each log syncs its own segments, or reports why it cannot.
            self.directory.wal.pause();
        }
        self.pass_on(answer_flushed(waiting), |log| {
            FlushTarget::Log(log.number())
        });
        if matches!(outcome, Ok(FileSize::ToDrain)) {
            self.drain();
        }
    }

    /// Queues waiters again, also during a stop.
    fn pass_on(self: &Arc<Self>, waiting: Vec<Waiter>, target: impl Fn(&Log) -> FlushTarget) {
        for waiter in waiting {
            let mut queue = self.queue.lock();
            queue.work_for(target(&waiter.log)).waiting.push(waiter);
            // During a stop, this thread does it.
            if !queue.stopped {
                self.wake_one(queue);
            }
        }
    }

    fn drain_now(&self) {
        match self.directory.wal.drain_keeping_spare(&self.directory) {
            // The directory has said what is wrong, and maintenance asks again.
            Ok(()) | Err(Error::NoSpace(_) | Error::DirectoryOffline { .. }) => {}
            Err(error) => tracing::warn!(%error, "the write-ahead log was not drained"),
        }
    }
}

/// Answers those whose records are durable, and returns the others.
fn answer_flushed(mut waiting: Vec<Waiter>) -> Vec<Waiter> {
    waiting
        .extract_if(.., |waiter| waiter.is_flushed())
        .for_each(|waiter| (waiter.done)(Ok(())));
    waiting
}

impl Waiter {
    fn is_flushed(&self) -> bool {
        self.up_to <= self.log.flushed_offset()
    }
}

impl Queue {
    /// Returns the work for a target, and queues the target unless a thread is flushing it.
    fn work_for(&mut self, target: FlushTarget) -> &mut Work {
        if !self.works.contains_key(&target) && !self.busy.contains(&target) {
            self.push(target);
        }
        self.works.entry(target).or_default()
    }

    /// A round serves many logs with one sync, so it does not wait for logs that need their own.
    /// With a single thread, it takes its turn, because it could keep that thread busy for good.
    fn push(&mut self, target: FlushTarget) {
        if target == FlushTarget::Round && self.threads > 1 {
            self.targets.push_front(target);
        } else {
            self.targets.push_back(target);
        }
    }
}
