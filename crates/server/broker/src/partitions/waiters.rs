//! Wakes those who wait for a partition to change: fetches, and coordinators for their own
//! partition.
//!
//! A waiter is woken at most once per registration, and learns which of its partitions have
//! changed. So a fetch of many partitions need not look at the others again. Repeated
//! registrations, and those of waiters that have gone, are swept when the list grows. So a partition
//! that never changes holds a bounded number.
use parking_lot::Mutex;
use std::{
    collections::HashSet,
    sync::{Arc, Weak},
};
use tokio::sync::Notify;

/// Waits for one or more partitions, which it knows by numbers of its own.
#[derive(Debug, Default)]
pub(crate) struct Waiter {
    woken: Notify,
    changed: Mutex<Vec<usize>>,
    /// Whether a partition's new number replaces its earlier ones.
    renumbers: bool,
}

impl Waiter {
    /// Returns one for a fetch session, which has one number for a partition at a time.
    pub(crate) fn of_session() -> Self {
        Self {
            renumbers: true,
            ..Self::default()
        }
    }

    /// Waits until it is woken. Returns the numbers of the partitions that have changed since the
    /// last call; a number may be there twice.
    pub(crate) async fn changed(&self) -> Vec<usize> {
        self.woken.notified().await;
        self.take_changed()
    }

    /// Waits until it is woken, and leaves the numbers where they are.
    pub(crate) async fn woken(&self) {
        self.woken.notified().await;
    }

    pub(crate) fn take_changed(&self) -> Vec<usize> {
        std::mem::take(&mut *self.changed.lock())
    }

    pub(crate) fn wake(&self) {
        self.woken.notify_one();
    }
}

/// The waiters of one partition, each with its number for it.
#[derive(Debug, Default)]
pub(crate) struct Waiters {
    waiting: Mutex<Vec<Registration>>,
}

type Registration = (Weak<Waiter>, usize);

impl Waiters {
    /// Registers `waiter` for the next change. The caller must look once more after registering, so
    /// that a change in between is not missed.
    pub(crate) fn register(&self, waiter: &Arc<Waiter>, number: usize) {
        let mut waiting = self.waiting.lock();
        if waiting.len() == waiting.capacity() && !waiting.is_empty() {
            sweep(&mut waiting);
        }
        waiting.push((Arc::downgrade(waiter), number));
    }

    /// Marks the partition as changed for all waiters, without waking them. They stay registered.
    pub(crate) fn mark_all(&self) {
        for (waiter, number) in &*self.waiting.lock() {
            if let Some(waiter) = waiter.upgrade() {
                waiter.changed.lock().push(*number);
            }
        }
    }

    /// Marks the partition as changed, wakes all waiters, and ends their registrations.
    pub(crate) fn wake_all(&self) {
        let woken = std::mem::take(&mut *self.waiting.lock());
        for (waiter, number) in woken {
            if let Some(waiter) = waiter.upgrade() {
                waiter.changed.lock().push(number);
                waiter.wake();
            }
        }
    }
}

/// Keeps the newest of equal registrations, and none of a waiter that has gone.
fn sweep(waiting: &mut Vec<Registration>) {
    let mut seen = HashSet::with_capacity(waiting.len());
    waiting.reverse();
    waiting.retain(|(weak, number)| {
        weak.upgrade().is_some_and(|waiter| {
            let number = (!waiter.renumbers).then_some(*number);
            seen.insert((weak.as_ptr(), number))
        })
    });
    waiting.reverse();

    // With as much room again, a sweep costs a constant time for each registration.
    waiting.reserve(waiting.len());
}

/// The followers that wait at one partition.
#[derive(Debug, Default)]
pub(crate) struct FollowerWaiters {
    pub for_appends: Waiters,
    /// These have no use for further records until earlier ones are in the bucket.
    pub for_uploads: Waiters,
}

impl FollowerWaiters {
    pub(crate) fn mark_all(&self) {
        self.for_appends.mark_all();
        self.for_uploads.mark_all();
    }

    pub(crate) fn wake_all(&self) {
        self.for_appends.wake_all();
        self.for_uploads.wake_all();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dead_are_swept() {
        let waiters = Waiters::default();
        for _ in 0..10_000 {
            waiters.register(&Arc::default(), 0);
        }
        assert!(waiters.waiting.lock().len() < 10);
    }

    #[test]
    fn sessions_that_register_again_and_again_take_bounded_room() {
        let waiters = Waiters::default();
        let sessions: [Arc<Waiter>; 100] = std::array::from_fn(|_| Arc::new(Waiter::of_session()));
        // A consumer that pauses and resumes a partition gives it another number each time.
        for number in 0..1000 {
            sessions.iter().for_each(|it| waiters.register(it, number));
        }
        assert!(waiters.waiting.lock().capacity() <= 4 * sessions.len());

        waiters.wake_all();
        assert!(sessions.iter().all(|it| it.take_changed().contains(&999)));
    }

    #[tokio::test]
    async fn a_waiter_learns_what_has_changed() {
        let partitions: [Waiters; 3] = Default::default();
        let waiter = Arc::default();
        for (number, partition) in partitions.iter().enumerate() {
            partition.register(&waiter, number);
        }
        partitions[2].wake_all();
        partitions[0].wake_all();
        // It is not registered there any more.
        partitions[2].wake_all();
        assert_eq!(waiter.changed().await, [2, 0]);
        assert!(partitions[2].waiting.lock().is_empty());
        waiter.wake();
        assert_eq!(waiter.changed().await, Vec::<usize>::new());
    }

    /// A request may name a partition twice.
    #[test]
    fn a_waiter_may_have_two_numbers_for_a_partition() {
        let waiters = Waiters::default();
        let waiter = Arc::default();
        for number in [0, 1].repeat(100) {
            waiters.register(&waiter, number);
        }
        assert!(waiters.waiting.lock().len() < 10);
        waiters.wake_all();
        let mut changed = waiter.changed.lock().clone();
        changed.sort_unstable();
        changed.dedup();
        assert_eq!(changed, [0, 1]);
    }
}
