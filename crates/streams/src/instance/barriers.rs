//! Finds out when an empty repartition topic is really idle, and not only waiting for its writers.
//!
//! A task that joins a source with a repartition topic must not run ahead in the source while older
//! records are still on their way. The writers may be in any instance, so their committed offsets
//! tell how far they are. A *barrier* is taken so:
//!
//! 1. Look up the end offsets of the reader's inputs.
//! 2. Look up the end offsets of all inputs upstream, and wait until they are committed. Repeat
//!    that for each repartition topic on the way. A lookup in a table first waits for the other
//!    applications upstream.
//! 3. Look up the end offsets of the reader's inputs again.
//!
//! Whoever has read a repartition topic up to (3) has everything that comes from records which
//! existed at (1). So it may process its other inputs up to (1). Writers never wait for readers,
//! and barriers are taken only while a task needs one.

use crate::{model::sync::lock, planning::dataflow::Dataflow};
use client::TopicPartition;
use std::{
    collections::{BTreeMap, HashMap},
    sync::{Arc, Mutex},
    time::Instant,
};
use tokio::sync::Notify;

pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Debug)]
pub(crate) struct Barrier {
    pub(crate) began: Instant,
    /// The end offsets of the inputs before the writers were awaited.
    pub(crate) before: Offsets,
    /// The same afterwards.
    pub(crate) after: Offsets,
}

/// The last barrier of each component that needs barriers.
pub(crate) struct Barriers(HashMap<i32, Slot>);

#[derive(Default)]
struct Slot {
    last: Mutex<Option<Arc<Barrier>>>,
    wanted: Notify,
    /// The other application that the next barrier waits for.
    held_by: Mutex<Option<String>>,
}

impl Barriers {
    pub(crate) fn new(dataflow: &Dataflow) -> Self {
        Self(
            dataflow
                .readers
                .keys()
                .chain(&dataflow.ordered)
                .chain(dataflow.lookups.keys())
                .map(|part| (*part, Slot::default()))
                .collect(),
        )
    }

    pub(crate) fn components(&self) -> impl Iterator<Item = i32> {
        self.0.keys().copied()
    }

    pub(crate) fn last(&self, component: i32) -> Option<Arc<Barrier>> {
        lock(&self.0[&component].last).clone()
    }

    /// Asks for a new barrier. The stream threads are woken when it is there.
    pub(crate) fn request(&self, component: i32) {
        self.0[&component].wanted.notify_one();
    }

    pub(crate) async fn wait_for_request(&self, component: i32) {
        self.0[&component].wanted.notified().await;
    }

    pub(crate) fn held_by(&self, component: i32) -> Option<String> {
        lock(&self.0.get(&component)?.held_by).clone()
    }

    pub(crate) fn set_held_by(&self, component: i32, cause: Option<String>) {
        *lock(&self.0[&component].held_by) = cause;
    }

    pub(crate) fn publish(&self, component: i32, barrier: Barrier) {
        *lock(&self.0[&component].last) = Some(Arc::new(barrier));
    }
}
