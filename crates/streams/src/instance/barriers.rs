//! Finds out when an empty repartition topic is really idle, and not only waiting for its writers.
//!
//! A task that joins a source with a repartition topic must not run ahead in the source while older records are still on
//! their way. The writers may be in any instance, so their committed offsets tell how far they are. A *mark* is taken so:
//!
//! 1. Look up the end offsets of the reader's inputs.
//! 2. Look up the end offsets of all inputs upstream, and wait until they are committed. Repeat that for each
//!    repartition topic on the way.
//! 3. Look up the end offsets of the reader's inputs again.
//!
//! Whoever has read a repartition topic up to (3) has everything that comes from records which existed at (1). So it may
//! process its other inputs up to (1). Writers never wait for readers, and marks are taken only while a task needs one.

use crate::{model::sync::lock, planning::dataflow::Flow};
use client::TopicPartition;
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Instant,
};
use tokio::sync::Notify;

pub(crate) type Offsets = BTreeMap<TopicPartition, i64>;

#[derive(Debug)]
pub(crate) struct Mark {
    pub(crate) began: Instant,
    /// The end offsets of the inputs before the writers were awaited.
    pub(crate) before: Offsets,
    /// The same afterwards.
    pub(crate) after: Offsets,
}

/// The last mark of each unit that needs marks.
pub(crate) struct Marks(BTreeMap<i32, Slot>);

#[derive(Default)]
struct Slot {
    last: Mutex<Option<Arc<Mark>>>,
    wanted: Notify,
}

impl Marks {
    pub(crate) fn new(flow: &Flow) -> Self {
        Self(flow.readers.keys().chain(&flow.ordered).map(|part| (*part, Slot::default())).collect())
    }

    pub(crate) fn units(&self) -> impl Iterator<Item = i32> {
        self.0.keys().copied()
    }

    pub(crate) fn last(&self, unit: i32) -> Option<Arc<Mark>> {
        lock(&self.0[&unit].last).clone()
    }

    /// Asks for a new mark. The stream threads are woken when it is there.
    pub(crate) fn request(&self, unit: i32) {
        self.0[&unit].wanted.notify_one();
    }

    pub(crate) async fn wait_for_request(&self, unit: i32) {
        self.0[&unit].wanted.notified().await;
    }

    pub(crate) fn publish(&self, unit: i32, mark: Mark) {
        *lock(&self.0[&unit].last) = Some(Arc::new(mark));
    }
}
