//! Tells a member for how long its group certainly counts it.
//!
//! The coordinator removes a member at the earliest one session timeout after its last heartbeat.
//! So a heartbeat that was accepted is a lease, counted from the time at which it was *sent*. A
//! program that was paused or cut off for longer knows by its own clock that others may have its
//! work, before any response says so.
use crate::FOREVER;
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;

/// Whether the group certainly still counts a member. Clones follow the same member.
///
/// See [`Member::session`](super::Member::session) and
/// [`Producer::send_only_during`](crate::Producer::send_only_during).
#[derive(Clone, Debug)]
pub struct Session(watch::Receiver<Option<Expiry>>);

/// The member's side of a [`Session`].
#[derive(Debug)]
pub(super) struct Lease(watch::Sender<Option<Expiry>>);

/// The end of a lease by both clocks. The monotonic one stands still while the machine is
/// suspended.
#[derive(Clone, Copy, Debug)]
struct Expiry {
    monotonic: Instant,
    wall: SystemTime,
}

impl Expiry {
    fn is_after(self, monotonic: Instant, wall: SystemTime) -> bool {
        monotonic < self.monotonic && wall < self.wall
    }

    fn is_ahead(self) -> bool {
        self.is_after(Instant::now(), SystemTime::now())
    }
}

impl Session {
    /// Whether the member has joined, and the coordinator has accepted a heartbeat that was sent
    /// less than a session timeout ago.
    pub fn is_alive(&self) -> bool {
        self.0.borrow().is_some_and(Expiry::is_ahead)
    }

    /// Waits until [`is_alive`](Self::is_alive) is true.
    pub async fn alive(&self) {
        let mut expiry = self.0.clone();
        if expiry
            .wait_for(|expiry| expiry.is_some_and(Expiry::is_ahead))
            .await
            .is_err()
        {
            // The member has left.
            std::future::pending::<()>().await;
        }
    }

    /// Waits until [`is_alive`](Self::is_alive) is false.
    pub async fn lapsed(&self) {
        let mut expiry = self.0.clone();
        loop {
            let Some(end) = expiry.borrow_and_update().filter(|end| end.is_ahead()) else {
                return;
            };
            if let Ok(Err(_)) =
                tokio::time::timeout_at(end.monotonic.into(), expiry.changed()).await
            {
                return;
            }
        }
    }
}

impl Lease {
    pub(super) fn new() -> (Self, Session) {
        let (lease, session) = watch::channel(None);
        (Self(lease), Session(session))
    }

    /// Records that the group counts the member for `length` after `sent`.
    pub(super) fn renew(&self, sent: Instant, length: Duration) {
        let monotonic = sent + length.min(FOREVER);
        let wall = SystemTime::now() + monotonic.saturating_duration_since(Instant::now());
        self.0.send_replace(Some(Expiry { monotonic, wall }));
    }

    pub(super) fn end(&self) {
        self.0.send_replace(None);
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.end();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    #[tokio::test]
    async fn a_session_lasts_from_a_renewal_to_its_end() {
        let (lease, session) = Lease::new();
        assert!(!session.is_alive());
        lease.renew(Instant::now(), HOUR);
        session.alive().await;
        lease.renew(Instant::now(), Duration::from_millis(1));
        session.lapsed().await;
        lease.renew(Instant::now(), HOUR);
        drop(lease);
        assert!(!session.is_alive());
    }

    #[test]
    fn either_clock_ends_a_lease() {
        let monotonic = Instant::now();
        let wall = SystemTime::now();
        let expiry = Expiry {
            monotonic: monotonic + HOUR,
            wall: wall + HOUR,
        };
        assert!(expiry.is_after(monotonic, wall));
        assert!(!expiry.is_after(monotonic + HOUR, wall));
        assert!(!expiry.is_after(monotonic, wall + HOUR));
    }
}
