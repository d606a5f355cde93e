//! Lends a worker the cores that no other view of this process uses just now.
use super::{
    job::ViewJob,
    turns::{self, StepScope},
};
use std::{
    io,
    panic::resume_unwind,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    thread,
    time::Duration,
};

/// The threads that work for views. Two workers can take the same free core, which only slows them.
static BUSY_THREADS: AtomicUsize = AtomicUsize::new(0);

/// Counts as one busy thread until it is dropped.
pub(crate) struct BusyThread(());

impl BusyThread {
    pub(crate) fn begin() -> Self {
        BUSY_THREADS.fetch_add(1, Relaxed);
        Self(())
    }
}

impl Drop for BusyThread {
    fn drop(&mut self) {
        BUSY_THREADS.fetch_sub(1, Relaxed);
    }
}

/// Tells from a worker's latest steps whether its time goes into computing, or into moving rows.
#[derive(Default)]
pub(crate) struct RecordCost {
    time: Duration,
    records: u32,
}

impl RecordCost {
    /// Decoding, storing and joining a plain record takes a fraction of this.
    const HIGH: Duration = Duration::from_micros(25);
    const MIN_RECORDS: u32 = 200;
    const WINDOW: Duration = Duration::from_secs(2);

    pub(crate) fn add_records(&mut self, count: usize) {
        self.records = self.records.saturating_add(count as u32);
    }

    pub(crate) fn add_time(&mut self, time: Duration) {
        self.time += time;
        if self.time > Self::WINDOW {
            self.time /= 2;
            self.records /= 2;
        }
    }

    /// Keeps a core free unless records are costly. Cheap ones come so fast that the network and the
    /// disk need it, and a single helper hardly saves what moving them between cores costs.
    pub(crate) fn reserve_core(&self) -> Option<BusyThread> {
        (self.time < Self::HIGH * self.records.max(Self::MIN_RECORDS)).then(BusyThread::begin)
    }
}

/// Returns how many threads a busy worker may use, with its own.
pub(crate) fn threads(job: &ViewJob) -> usize {
    1 + job
        .max_threads
        .saturating_sub(BUSY_THREADS.load(Relaxed).max(1))
}

/// Returns the result for each share. This thread takes the first one, and a new one each other.
pub(crate) fn map<S: Send, R: Send>(
    mut shares: impl Iterator<Item = S>,
    work: &(impl Fn(S) -> R + Sync),
) -> io::Result<Vec<R>> {
    let first = shares.next();
    thread::scope(|scope| {
        let mut others = Vec::new();
        for share in shares {
            let builder = thread::Builder::new().name("view-helper".to_owned());
            let log = turns::current_log();
            let help = move || {
                let _scope = log.map(StepScope::begin);
                work(share)
            };
            others.push((BusyThread::begin(), builder.spawn_scoped(scope, help)?));
        }

        let mut results = Vec::from_iter(first.map(work));
        if !others.is_empty() {
            turns::end_turn();
        }
        for (_busy, other) in others {
            results.push(other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        Ok(results)
    })
}
