//! Lends a worker the cores that no other view of this process uses just now.
use super::job::ViewJob;
use std::{
    io,
    panic::resume_unwind,
    sync::atomic::{AtomicUsize, Ordering::Relaxed},
    thread,
};

/// The threads that work for views. Two workers can take the same free core, which only slows them.
static BUSY_THREADS: AtomicUsize = AtomicUsize::new(0);

/// Counts as one busy thread until it is dropped.
pub(super) struct BusyThread(());

impl BusyThread {
    pub(super) fn begin() -> Self {
        BUSY_THREADS.fetch_add(1, Relaxed);
        Self(())
    }
}

impl Drop for BusyThread {
    fn drop(&mut self) {
        BUSY_THREADS.fetch_sub(1, Relaxed);
    }
}

/// Returns how many threads a busy worker may use, with its own.
pub(super) fn threads(job: &ViewJob) -> usize {
    1 + job
        .max_threads
        .saturating_sub(BUSY_THREADS.load(Relaxed).max(1))
}

/// Returns the result for each share. This thread takes the first one, and a new one each other.
pub(super) fn map<S: Send, R: Send>(
    mut shares: impl Iterator<Item = S>,
    work: &(impl Fn(S) -> R + Sync),
) -> io::Result<Vec<R>> {
    let first = shares.next();
    thread::scope(|scope| {
        let mut others = Vec::new();
        for share in shares {
            let builder = thread::Builder::new().name("view-helper".to_owned());
            others.push((
                BusyThread::begin(),
                builder.spawn_scoped(scope, move || work(share))?,
            ));
        }

        let mut results = Vec::from_iter(first.map(work));
        for (_busy, other) in others {
            results.push(other.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
        Ok(results)
    })
}
