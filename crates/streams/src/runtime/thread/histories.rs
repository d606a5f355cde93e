//! Keeps the tasks of an ordered unit on one stream thread until they have read the history that they found.

use super::tasks::TaskSet;
use crate::{
    instance::barriers::{Mark, Marks},
    planning::{assign::Tasks, dataflow::Flow},
};
use client::Consumer;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Instant,
};

/// The histories that are being read, by unit.
#[derive(Default)]
pub(super) struct Histories(BTreeMap<i32, History>);

/// The records that the tasks of a unit found when they all came to this stream thread.
struct History {
    since: Instant,
    /// Where it ends, as soon as that is known.
    end: Option<Arc<Mark>>,
}

impl Histories {
    /// Notes the ordered units whose tasks have all come here at once, and forgets those that are not all here.
    pub(super) fn begin(&mut self, flow: &Flow, tasks: &TaskSet, before: &Tasks) {
        for unit in &flow.ordered {
            let parts = flow.parts(*unit);
            let ids = || tasks.layout.tasks.keys().filter(|id| parts.contains(&id.subtopology));
            if ids().count() < 2 || !ids().all(|id| tasks.runnable.contains_key(id)) {
                self.0.remove(unit);
            } else if !ids().any(|id| before.contains_key(id)) {
                self.0.insert(*unit, History { since: Instant::now(), end: None });
            }
        }
    }

    /// Finds out where the histories end, and forgets those that are read. Returns whether there was such a one.
    pub(super) fn update(&mut self, marks: &Marks, tasks: &TaskSet, consumer: &Consumer) -> bool {
        let count = self.0.len();
        self.0.retain(|unit, history| {
            let ids = tasks.runnable.keys().filter(|id| tasks.unit(**id) == *unit);
            let mut tasks = ids.map(|id| tasks.active.get(id));
            if history.end.is_none() && tasks.clone().all(|running| running.is_some()) {
                history.end = marks.last(*unit).filter(|mark| mark.began >= history.since);
                if history.end.is_none() {
                    marks.request(*unit);
                }
            }
            let Some(end) = &history.end else { return true };
            !tasks.all(|running| running.is_some_and(|running| running.has_passed(end, consumer)))
        });
        self.0.len() < count
    }

    pub(super) fn units(&self) -> BTreeSet<i32> {
        self.0.keys().copied().collect()
    }

    pub(super) fn has_unknown_end(&self) -> bool {
        self.0.values().any(|history| history.end.is_none())
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
