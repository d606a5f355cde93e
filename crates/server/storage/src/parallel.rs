//! Doing the same with many things on several threads, of which the caller's is one.
use crate::Error;
use parking_lot::Mutex;
use std::thread;

/// Runs `work` with each item, on so many threads. Where the system has no more of them, fewer do.
pub(crate) fn for_each<T: Send>(items: Vec<T>, threads: usize, work: impl Fn(T) + Sync) {
    for_each_with(items, threads, thread::Builder::new, work);
}

/// Works on all items, and returns the first error.
pub(crate) fn try_each<T: Send>(
    items: Vec<T>,
    threads: usize,
    work: impl Fn(T) -> Result<(), Error> + Sync,
) -> Result<(), Error> {
    let failure = Mutex::new(None);
    for_each(items, threads, |item| {
        if let Err(error) = work(item) {
            failure.lock().get_or_insert(error);
        }
    });
    failure.into_inner().map_or(Ok(()), Err)
}

fn for_each_with<T: Send>(
    items: Vec<T>,
    threads: usize,
    builder: impl Fn() -> thread::Builder,
    work: impl Fn(T) + Sync,
) {
    let helpers = threads.min(items.len()).saturating_sub(1);
    let items = Mutex::new(items.into_iter());
    let next = || items.lock().next();
    let run = || {
        while let Some(item) = next() {
            work(item);
        }
    };
    thread::scope(|scope| {
        for _ in 0..helpers {
            if let Err(error) = builder().spawn_scoped(scope, run) {
                tracing::debug!(%error, "there is no further thread; the others do the work");
                break;
            }
        }
        run();
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    #[test]
    fn everything_is_done_once_also_without_further_threads() {
        // No machine has room for such a stack, so that no thread can be started.
        let without_threads = || thread::Builder::new().stack_size(1 << 60);
        assert!(without_threads().spawn(|| ()).is_err());
        for threads in [0, 1, 2, 9] {
            let sum = AtomicUsize::new(0);
            let add = |item| {
                sum.fetch_add(item, SeqCst);
            };
            for_each((1..=100).collect(), threads, add);
            assert_eq!(sum.swap(0, SeqCst), 5050);
            for_each_with((1..=100).collect(), threads, without_threads, add);
            assert_eq!(sum.load(SeqCst), 5050);
        }
    }
}
