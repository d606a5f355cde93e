//! Reads ahead from the disk for a connection's next fetches, while the last response is sent.
use host::threads::Threads;
use parking_lot::Mutex;
use storage::{FileRecords, ReadAhead, ReadAheadStep};
use tokio::task::JoinHandle;

/// Maximum bytes that are read ahead for all partitions of a fetch together. They must stay in the
/// page cache until they are fetched.
const MAX_BYTES: usize = 128 << 20;

/// The read-ahead of one connection. It takes one thread at a time.
#[derive(Debug, Default)]
pub(crate) struct ColdReads(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    read_ahead: ReadAhead,
    running: Option<JoinHandle<()>>,
}

impl ColdReads {
    /// Waits for the steps that are running, if a fetch would otherwise overtake them.
    pub(crate) async fn catch_up(&self) {
        let running = {
            let State {
                read_ahead,
                running,
            } = &mut *self.0.lock();
            running.take_if(|_| read_ahead.is_behind())
        };
        if let Some(running) = running {
            // After a failure the fetch reads for itself.
            let _ = running.await;
        }
    }

    /// Starts to read what follows the records of a response. `partitions` is the number of
    /// partitions that share the budget.
    pub(crate) fn advance<'a>(
        &self,
        response: impl Iterator<Item = &'a FileRecords>,
        partitions: usize,
        threads: &Threads,
    ) {
        let State {
            read_ahead,
            running,
        } = &mut *self.0.lock();
        // Before the steps are planned, so that they begin where the last ones have ended.
        let is_idle = running.as_ref().is_none_or(JoinHandle::is_finished);
        let steps = read_ahead.advance(response, MAX_BYTES / partitions.max(1));
        if is_idle && !steps.is_empty() {
            *running =
                Some(threads.blocking(move || steps.into_iter().for_each(ReadAheadStep::run)));
        }
    }
}
