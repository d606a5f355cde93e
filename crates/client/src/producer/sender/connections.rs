//! The sender's connections, and the backoff between attempts to open one.
use crate::{Backoff, Connection};
use base::NodeId;
use std::{collections::HashMap, time::Instant};

pub(super) struct Connections {
    backoff: Backoff,
    open: HashMap<NodeId, Connection>,
    /// Running attempts, with the time from which each counts as slow.
    connecting: HashMap<NodeId, Instant>,
    /// Brokers whose last attempt has failed.
    unreachable: HashMap<NodeId, RetryState>,
}

struct RetryState {
    failures_in_a_row: u32,
    retry_at: Instant,
}

impl Connections {
    pub(super) fn new(backoff: Backoff) -> Self {
        Self {
            backoff,
            open: HashMap::new(),
            connecting: HashMap::new(),
            unreachable: HashMap::new(),
        }
    }

    pub(super) fn get(&self, node: NodeId) -> Option<&Connection> {
        self.open.get(&node)
    }

    /// Closes the connection to a broker, which fails the requests that wait on it.
    pub(super) fn close(&mut self, node: NodeId) {
        if let Some(connection) = self.open.remove(&node) {
            connection.hang_up();
        }
    }

    /// Forgets the connections that have ended, and returns their number.
    pub(super) fn remove_closed(&mut self) -> usize {
        let before = self.open.len();
        self.open.retain(|_, connection| connection.is_open());
        before - self.open.len()
    }

    /// Whether the last attempt to connect has failed, or the running one is slow.
    pub(super) fn may_be_down(&self, now: Instant, node: NodeId) -> bool {
        let is_slow = self.connecting.get(&node).is_some_and(|at| *at <= now);
        is_slow || self.unreachable.contains_key(&node)
    }

    /// Returns whether the caller should connect now. If so, it must report how the attempt ends.
    pub(super) fn try_begin_attempt(&mut self, now: Instant, node: NodeId) -> bool {
        let is_backing_off = self
            .unreachable
            .get(&node)
            .is_some_and(|state| state.retry_at > now);
        if is_backing_off || self.connecting.contains_key(&node) {
            return false;
        }

        self.connecting.insert(node, now + self.backoff.initial);
        true
    }

    pub(super) fn attempt_succeeded(&mut self, node: NodeId, connection: Connection) {
        self.connecting.remove(&node);
        self.unreachable.remove(&node);
        self.open.insert(node, connection);
    }

    pub(super) fn attempt_failed(&mut self, now: Instant, node: NodeId) {
        self.connecting.remove(&node);

        let state = self.unreachable.entry(node).or_insert(RetryState {
            failures_in_a_row: 0,
            retry_at: now,
        });
        state.failures_in_a_row += 1;
        state.retry_at = now + self.backoff.wait(state.failures_in_a_row, rand::random());
    }

    /// Returns the next time at which a backoff ends or an attempt becomes slow.
    pub(super) fn next_deadline(&self, now: Instant) -> Option<Instant> {
        let retries = self.unreachable.values().map(|state| state.retry_at);
        let slow_attempts = self.connecting.values().copied();
        retries.chain(slow_attempts).filter(|at| *at > now).min()
    }
}
