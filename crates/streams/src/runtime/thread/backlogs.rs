//! Keeps the tasks of an ordered component on one stream thread until they have read the backlog
//! that they found.

use super::tasks::TaskSet;
use crate::{
    instance::barriers::{Barrier, Barriers},
    planning::{assign::Tasks, dataflow::Dataflow},
};
use client::Consumer;
use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
    time::Instant,
};

/// The backlogs that are being read, by component.
#[derive(Default)]
pub(super) struct Backlogs(HashMap<i32, Backlog>);

/// The records that the tasks of a component found when they all came to this stream thread.
struct Backlog {
    since: Instant,
    /// Where it ends, as soon as that is known.
    end: Option<Arc<Barrier>>,
}

impl Backlogs {
    /// Notes the ordered components whose tasks have all come here at once, and forgets those that
    /// are not all here.
    pub(super) fn begin(&mut self, dataflow: &Dataflow, tasks: &TaskSet, before: &Tasks) {
        for component in &dataflow.ordered {
            let parts = dataflow.parts(*component);
            let ids = || {
                tasks
                    .layout
                    .tasks
                    .keys()
                    .filter(|id| parts.contains(&id.subtopology))
            };

            if ids().count() < 2 || !ids().all(|id| tasks.runnable.contains_key(id)) {
                self.0.remove(component);
            } else if !ids().any(|id| before.contains_key(id)) {
                self.0.insert(
                    *component,
                    Backlog {
                        since: Instant::now(),
                        end: None,
                    },
                );
            }
        }
    }

    /// Finds out where the backlogs end, and forgets those that are read. Returns whether there was
    /// such a one.
    pub(super) fn update(
        &mut self,
        barriers: &Barriers,
        tasks: &TaskSet,
        consumer: &Consumer,
    ) -> bool {
        let count = self.0.len();
        self.0.retain(|component, backlog| {
            let ids = tasks
                .runnable
                .keys()
                .filter(|id| tasks.component(**id) == *component);
            let mut tasks = ids.map(|id| tasks.active.get(id));
            if backlog.end.is_none() && tasks.clone().all(|running| running.is_some()) {
                backlog.end = barriers
                    .last(*component)
                    .filter(|barrier| barrier.began >= backlog.since);
                if backlog.end.is_none() {
                    barriers.request(*component);
                }
            }
            let Some(end) = &backlog.end else { return true };
            !tasks.all(|running| running.is_some_and(|running| running.has_passed(end, consumer)))
        });
        self.0.len() < count
    }

    pub(super) fn components(&self) -> BTreeSet<i32> {
        self.0.keys().copied().collect()
    }

    pub(super) fn has_unknown_end(&self) -> bool {
        self.0.values().any(|backlog| backlog.end.is_none())
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }
}
