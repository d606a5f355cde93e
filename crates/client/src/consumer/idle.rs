//! Lets the fetches of a consumer without records wait longer, so that it sends few requests.
//!
//! A broker answers a waiting fetch as soon as it has records, so the wait delays none of them. But
//! it holds back all other requests of its connection. So a long fetch is given up, with its
//! connection, when anything else is wanted.
use base::NodeId;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use tokio::sync::oneshot;

/// A consumer is idle after this time without records, errors and changes.
const IDLE_AFTER: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub(super) struct IdleFetches {
    /// `None` if all fetches wait for `fetch.max.wait.ms`.
    pub(super) max_wait: Option<Duration>,
    active_at: Instant,
    /// Dropping a sender ends the long fetch from its broker.
    waiting: BTreeMap<NodeId, oneshot::Sender<()>>,
}

/// How long a fetch waits, and what ends it earlier.
pub(super) type LongWait = (Duration, oneshot::Receiver<()>);

impl IdleFetches {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            max_wait: None,
            active_at: now,
            waiting: BTreeMap::new(),
        }
    }

    /// Returns the wait for the next fetch from a broker, if the consumer is idle.
    pub(super) fn begin(&mut self, now: Instant, node: NodeId) -> Option<LongWait> {
        let max_wait = self
            .max_wait
            .filter(|_| now.saturating_duration_since(self.active_at) >= IDLE_AFTER)?;
        let (sender, ended) = oneshot::channel();
        self.waiting.insert(node, sender);
        Some((max_wait, ended))
    }

    pub(super) fn on_response(&mut self, now: Instant, node: NodeId, is_empty: bool) {
        self.waiting.remove(&node);
        if !is_empty {
            self.active_at = now;
        }
    }

    /// Ends the long fetches. Returns their brokers, whose connections the caller must close.
    pub(super) fn interrupt(&mut self, now: Instant) -> Vec<NodeId> {
        self.active_at = now;
        std::mem::take(&mut self.waiting).into_keys().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::sync::oneshot::error::TryRecvError;

    #[test]
    fn fetches_wait_long_only_while_nothing_happens() {
        let start = Instant::now();
        let long = Duration::from_secs(10);
        let at = |seconds| start + Duration::from_secs(seconds);
        let mut idle = IdleFetches::new(start);
        assert!(idle.begin(at(5), NodeId(1)).is_none());
        idle.max_wait = Some(long);
        assert!(idle.begin(at(2), NodeId(1)).is_none());

        let [_, (wait, mut ended)] = [1, 2].map(|node| idle.begin(at(3), NodeId(node)).unwrap());
        idle.on_response(at(4), NodeId(1), false);
        assert!(idle.begin(at(6), NodeId(1)).is_none());
        assert_eq!((wait, ended.try_recv()), (long, Err(TryRecvError::Empty)));
        assert_eq!(
            (idle.interrupt(at(8)), ended.try_recv()),
            (vec![NodeId(2)], Err(TryRecvError::Closed))
        );
        assert!(idle.begin(at(10), NodeId(2)).is_none());
        assert!(idle.begin(at(11), NodeId(2)).is_some());
    }
}
