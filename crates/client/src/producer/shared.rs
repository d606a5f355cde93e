//! The state that a producer's API and its sender share.
use super::{Config, accumulator::Accumulator};
use crate::{Cluster, Error, group::Session};
use std::sync::{Mutex, MutexGuard};
use tokio::sync::Notify;

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) cluster: Cluster,
    pub(super) config: Config,
    accumulator: Mutex<Accumulator>,
    /// Signals that the sender has something to do.
    pub(super) wake: Notify,
    /// Signals that a transaction may have ended.
    pub(super) settled: Notify,
    /// Records are sent only while this is alive.
    session: Mutex<Option<Session>>,
}

impl Shared {
    pub(super) fn new(cluster: &Cluster, config: Config) -> Self {
        let accumulator =
            Accumulator::new(config.clone(), cluster.config().backoff, rand::random());

        // Other clients close a shared connection to a silent broker early. Without idempotence,
        // the retry could then write records twice.
        let cluster = if config.idempotent {
            cluster.clone()
        } else {
            cluster.with_own_connections()
        };

        Self {
            cluster,
            accumulator: Mutex::new(accumulator),
            config,
            wake: Notify::new(),
            settled: Notify::new(),
            session: Mutex::new(None),
        }
    }

    pub(super) fn session(&self) -> MutexGuard<'_, Option<Session>> {
        self.session
            .lock()
            .expect("nothing panics while it holds this lock")
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Accumulator> {
        self.accumulator.lock().unwrap_or_else(|poisoned| {
            // A thread panicked while it held the lock. The state cannot be trusted, so all records
            // fail.
            let mut accumulator = poisoned.into_inner();
            accumulator.abandon(&Error::Closed);
            accumulator
        })
    }
}
