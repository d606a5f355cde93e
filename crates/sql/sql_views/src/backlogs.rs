//! Pure: lets the workers of a server take turns with their backlogs.
//!
//! A worker with a backlog fills megabytes of buffers, and more of them than there are cores finish
//! no sooner. So it needs a *permit* to read one, and fetches only a little ahead without. It returns
//! the permit when it waits. A permit also expires, so a slow or blocked view stops no other.
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
    task::Waker,
};

/// So many fetched bytes are a backlog.
pub(crate) const BACKLOG_BYTES: usize = 512 << 10;
/// After this time, a worker that still needs its permit goes to the end of the queue.
pub(crate) const PERMIT_MS: i64 = 1000;
const MIN_PERMITS: usize = 2;

/// The permits of one server.
#[derive(Debug)]
pub struct BacklogQueue(Mutex<Queue>);

#[derive(Debug, Default)]
struct Queue {
    permits: usize,
    workers: usize,
    next_number: u64,
    /// Since when each has had its permit, in milliseconds since 1970.
    holders: BTreeMap<u64, i64>,
    waiting: VecDeque<(u64, Waker)>,
}

impl BacklogQueue {
    /// Returns one with a permit for each core.
    pub fn new(cores: usize) -> Self {
        Self(Mutex::new(Queue {
            permits: cores.max(MIN_PERMITS),
            ..Queue::default()
        }))
    }

    /// Adds a worker, which is woken when it gets a permit.
    pub(crate) fn join(self: &Arc<Self>, waker: Waker) -> BacklogTicket {
        let mut queue = self.0.lock();
        queue.workers += 1;
        queue.next_number += 1;
        BacklogTicket {
            queue: Arc::clone(self),
            number: queue.next_number,
            waker,
        }
    }
}

impl Queue {
    /// The clock may have gone back.
    fn expire(&mut self, now_ms: i64) {
        self.holders
            .retain(|_, since_ms| (now_ms - *since_ms).abs() < PERMIT_MS);
    }

    fn grant(&mut self, now_ms: i64) {
        while self.holders.len() < self.permits
            && let Some((number, waker)) = self.waiting.pop_front()
        {
            debug_assert!(
                !self.holders.contains_key(&number),
                "a worker that has a permit does not wait for one"
            );
            self.holders.insert(number, now_ms);
            waker.wake();
        }
    }

    fn remove(&mut self, number: u64) {
        self.holders.remove(&number);
        self.waiting.retain(|(other, _)| *other != number);
    }
}

/// A worker's place in a [`BacklogQueue`], until it is dropped.
pub(crate) struct BacklogTicket {
    queue: Arc<BacklogQueue>,
    number: u64,
    waker: Waker,
}

impl BacklogTicket {
    /// Returns whether it has a permit. If not, it is queued, and must ask again within [`PERMIT_MS`].
    pub(crate) fn acquire(&self, now_ms: i64) -> bool {
        let mut queue = self.queue.0.lock();
        queue.expire(now_ms);

        let is_known = queue.holders.contains_key(&self.number)
            || queue.waiting.iter().any(|(it, _)| *it == self.number);
        if !is_known {
            queue.waiting.push_back((self.number, self.waker.clone()));
        }
        queue.grant(now_ms);
        queue.holders.contains_key(&self.number)
    }

    pub(crate) fn release(&self, now_ms: i64) {
        let mut queue = self.queue.0.lock();
        queue.remove(self.number);
        queue.grant(now_ms);
    }

    /// Returns how far the worker may fetch ahead in a partition, if that is less than usual.
    pub(crate) fn max_waiting_bytes(&self) -> Option<usize> {
        let queue = self.queue.0.lock();
        let is_limited = queue.workers > queue.permits && !queue.holders.contains_key(&self.number);
        is_limited.then_some(BACKLOG_BYTES)
    }
}

impl Drop for BacklogTicket {
    fn drop(&mut self) {
        let mut queue = self.queue.0.lock();
        queue.workers -= 1;
        queue.remove(self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permits_go_round_when_they_are_returned_or_expire() {
        let queue = Arc::new(BacklogQueue::new(1));
        let tickets = [(); 4].map(|()| queue.join(Waker::noop().clone()));
        let holders = |now_ms| tickets.each_ref().map(|it| it.acquire(now_ms));
        assert_eq!(holders(0), [true, true, false, false]);
        assert_eq!(tickets[1].max_waiting_bytes(), None);
        assert_eq!(tickets[2].max_waiting_bytes(), Some(BACKLOG_BYTES));

        tickets[0].release(10);
        assert_eq!(holders(10), [false, true, true, false]);
        assert_eq!(holders(PERMIT_MS), [false, false, true, true]);
        assert_eq!(holders(2 * PERMIT_MS), [true, true, false, false]);
    }
}
