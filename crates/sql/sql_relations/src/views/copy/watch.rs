//! Keeps the epochs that a copy passes, for the statements that wait for a certain one.
use super::{ViewSnapshot, replica::Position};
use parking_lot::Mutex;
use query::Result;
use sql_catalog::catalog::definition::Definition;
use std::{
    collections::VecDeque,
    sync::{Arc, Weak},
};
use table::copy::RowSnapshot;

/// Each keeps replaced rows on the disk. A statement that misses one waits for a later moment.
const MAX_EPOCHS: usize = 256;

/// The epochs since a statement began to watch a copy.
#[derive(Default)]
pub(crate) struct LaterEpochs(Mutex<VecDeque<(RowSnapshot, Position)>>);

impl LaterEpochs {
    /// Takes the first one after a snapshot.
    pub(crate) fn next_after(
        &self,
        current: &ViewSnapshot,
        view: &Definition,
    ) -> Option<Result<ViewSnapshot>> {
        loop {
            let (rows, position) = self.0.lock().pop_front()?;
            if position.end > current.end {
                return ViewSnapshot::at(rows, position, view).transpose();
            }
        }
    }
}

#[derive(Default)]
pub(super) struct Watchers(Mutex<Vec<Weak<LaterEpochs>>>);

impl Watchers {
    pub(super) fn add(&self) -> Arc<LaterEpochs> {
        let epochs = Arc::default();
        let mut watchers = self.0.lock();
        watchers.retain(|it| it.strong_count() > 0);
        watchers.push(Arc::downgrade(&epochs));
        epochs
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.lock().iter().all(|it| it.strong_count() == 0)
    }

    pub(super) fn offer(&self, rows: &RowSnapshot, position: &Position) {
        for watcher in self.0.lock().iter().filter_map(Weak::upgrade) {
            let mut epochs = watcher.0.lock();
            if epochs.len() < MAX_EPOCHS {
                epochs.push_back((rows.clone(), position.clone()));
            }
        }
    }
}
