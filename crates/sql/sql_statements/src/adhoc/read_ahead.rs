//! Lets worker threads decode the chunks that a scan will need next.
//!
//! The query gets the chunks in the order in which they were fetched. So its rows, and what it
//! hears of bad records, do not depend on the number of threads, and a single partition gains as
//! much as many do. The query never waits for a chunk that no worker has begun: it then does the
//! work itself.
use super::{
    chunk::{Chunk, MAX_DECODED_BYTES},
    record_decoder::RecordDecoder,
};
use parking_lot::{Condvar, Mutex};
use std::{collections::VecDeque, sync::Arc, time::Duration};
use tokio::sync::oneshot;

/// A worker ends after so long without a chunk, so that another scan can have its permit.
const IDLE_TIMEOUT: Duration = Duration::from_millis(20);

/// The chunks of one scan that are fetched, and that the query has not reached.
#[derive(Default)]
pub(super) struct ReadAhead {
    /// Has the last of the pending chunks, which nobody has begun to decode.
    queue: Arc<Queue>,
    pending: VecDeque<PendingChunk>,
}

struct PendingChunk {
    decoded: oneshot::Receiver<Chunk>,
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

/// A chunk to decode.
pub(super) struct Job {
    chunk: Chunk,
    reply: oneshot::Sender<Chunk>,
}

/// What the query's thread does next.
pub(super) enum Action {
    /// Go on with this chunk.
    Read(Chunk),
    /// A worker has the next chunk. Decode a later one meanwhile.
    Help(Job),
    /// Take the next chunk from this channel. It is ready, or there is nothing else to do.
    Wait(oneshot::Receiver<Chunk>),
}

impl ReadAhead {
    pub(super) fn chunk_count(&self) -> usize {
        self.pending.len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pending.iter().map(|chunk| chunk.memory_bytes).sum()
    }

    /// Adds a chunk. Returns whether a further worker would have something to do.
    pub(super) fn push(&mut self, chunk: Chunk) -> bool {
        let batch_bytes: usize = chunk.batches.iter().map(|batch| batch.memory_bytes).sum();
        let (reply, decoded) = oneshot::channel();
        self.pending.push_back(PendingChunk {
            decoded,
            memory_bytes: batch_bytes + MAX_DECODED_BYTES,
        });

        self.queue.state.lock().jobs.push_back(Job { chunk, reply });
        let has_idle_worker = self.queue.has_changed.notify_one();
        !has_idle_worker && self.pending.len() > 1
    }

    /// Returns `None` if no chunk is pending.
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
            Some(job) => Action::Read(job.chunk),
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
        self.chunk.decode(decoder);
        // The query may have ended meanwhile.
        let _ = self.reply.send(self.chunk);
    }
}
