//! Lets worker threads decode the morsels that a scan will need next.
//!
//! The query gets the morsels in the order in which they were fetched. So its rows, and what it
//! hears of bad records, do not depend on the number of threads, and a single partition gains as
//! much as many do. The query never waits for a morsel that no worker has begun: it then does the
//! work itself.
use super::{
    morsel::{MAX_DECODED_BYTES, Morsel},
    record_decoder::RecordDecoder,
};
use parking_lot::{Condvar, Mutex};
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// A worker ends after so long without a morsel, so that another scan can have its permit.
const IDLE_TIMEOUT: Duration = Duration::from_millis(20);

/// The morsels of one scan that are fetched, and that the query has not reached.
#[derive(Default)]
pub(super) struct ReadAhead {
    /// Has the last of the pending morsels, which nobody has begun to decode.
    queue: Arc<Queue>,
    pending: VecDeque<PendingMorsel>,
}

struct PendingMorsel {
    decoded: oneshot::Receiver<Morsel>,
    /// What its batches and its rows can take.
    memory_bytes: usize,
}

#[derive(Default)]
struct Queue {
    state: Mutex<QueueState>,
    has_changed: Condvar,
}

#[derive(Default)]
struct QueueState {
    jobs: VecDeque<Job>,
    is_closed: bool,
}

/// A morsel to decode.
pub(super) struct Job {
    morsel: Morsel,
    reply: oneshot::Sender<Morsel>,
}

/// What the query's thread does next.
pub(super) enum Action {
    /// Go on with this morsel.
    Read(Morsel),
    /// A worker has the next morsel. Decode a later one meanwhile.
    Help(Job),
    /// Take the next morsel from this channel. It is ready, or there is nothing else to do.
    Wait(oneshot::Receiver<Morsel>),
}

impl ReadAhead {
    pub(super) fn morsel_count(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pending.iter().map(|morsel| morsel.memory_bytes).sum()
    }

    /// Adds a morsel. Returns whether a further worker would have something to do.
    pub(super) fn push(&mut self, morsel: Morsel) -> bool {
        let batch_bytes: usize = morsel.batches.iter().map(|batch| batch.memory_bytes).sum();
        let (reply, decoded) = oneshot::channel();
        self.pending.push_back(PendingMorsel {
            decoded,
            memory_bytes: batch_bytes + MAX_DECODED_BYTES,
        });

        self.queue
            .state
            .lock()
            .jobs
            .push_back(Job { morsel, reply });
        let has_idle_worker = self.queue.has_changed.notify_one();
        !has_idle_worker && self.pending.len() > 1
    }

    /// Returns `None` if no morsel is pending.
    pub(super) fn next_action(&mut self) -> Option<Action> {
        let next = self.pending.pop_front()?;
        if !next.decoded.is_empty() {
            return Some(Action::Wait(next.decoded));
        }

        let mut state = self.queue.state.lock();
        let is_begun = state.jobs.len() <= self.pending.len();
        Some(match state.jobs.pop_front() {
            Some(job) if is_begun => {
                self.pending.push_front(next);
                Action::Help(job)
            }
            Some(job) => Action::Read(job.morsel),
            None => Action::Wait(next.decoded),
        })
    }

    /// Returns what a worker thread runs.
    pub(super) fn worker(&self, mut decoder: RecordDecoder) -> impl FnOnce() + Send + use<> {
        let queue = Arc::clone(&self.queue);
        move || {
            while let Some(job) = queue.next_job() {
                job.run(&mut decoder);
            }
        }
    }
}

impl Drop for ReadAhead {
    fn drop(&mut self) {
        self.queue.state.lock().is_closed = true;
        self.queue.has_changed.notify_all();
    }
}

impl Queue {
    fn next_job(&self) -> Option<Job> {
        let mut state = self.state.lock();
        let is_idle = |state: &mut QueueState| state.jobs.is_empty() && !state.is_closed;
        self.has_changed
            .wait_while_for(&mut state, is_idle, IDLE_TIMEOUT);
        if state.is_closed {
            None
        } else {
            state.jobs.pop_front()
        }
    }
}

impl Job {
    pub(super) fn run(mut self, decoder: &mut RecordDecoder) {
        self.morsel.decode(decoder);
        // The query may have ended meanwhile.
        let _ = self.reply.send(self.morsel);
    }
}
