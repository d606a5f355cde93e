//! Calls the program's listeners, on a thread of their own and in the order of the events.

use super::health::Health;
use crate::model::{error::Error, ids::TaskId};
use std::{
    fmt,
    panic::{self, AssertUnwindSafe},
    sync::{Arc, mpsc},
};

/// How far the state of a task is restored. See
/// [`Settings::on_restore`](crate::Settings::on_restore).
///
/// The numbers count offsets. A compacted changelog has fewer records than that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestoreEvent {
    /// A task begins to read its changelogs. A task whose state is up to date has no events.
    Started {
        /// The task.
        task: TaskId,
        /// How many records its state lacks.
        records: u64,
    },
    /// More of the changelogs was read.
    Progress {
        /// The task.
        task: TaskId,
        /// How many records were read since the start.
        restored: u64,
        /// How many are still to be read.
        remaining: u64,
    },
    /// The state is up to date. This does not come for a task that moves away before.
    Finished {
        /// The task.
        task: TaskId,
    },
}

type HealthListener = Arc<dyn Fn(Health, Health) + Send + Sync>;

#[derive(Clone, Default)]
pub(crate) struct Listeners {
    pub(crate) health: Vec<HealthListener>,
    pub(crate) restore: Vec<Arc<dyn Fn(RestoreEvent) + Send + Sync>>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Event {
    Health { old: Health, new: Health },
    Restore(RestoreEvent),
}

impl Listeners {
    /// Starts the thread, if there is a listener. It ends when the sender is dropped.
    pub(crate) fn start(self) -> Result<Option<mpsc::Sender<Event>>, Error> {
        if self.health.is_empty() && self.restore.is_empty() {
            return Ok(None);
        }
        let (sender, events) = mpsc::channel();
        let deliver = move || {
            for event in events {
                if panic::catch_unwind(AssertUnwindSafe(|| self.call(event))).is_err() {
                    tracing::warn!("a listener has panicked at {event:?}");
                }
            }
        };

        let started = std::thread::Builder::new()
            .name("streams-listeners".to_owned())
            .spawn(deliver);
        started
            .map(|_| Some(sender))
            .map_err(|error| Error::Thread(error.into()))
    }

    fn call(&self, event: Event) {
        match event {
            Event::Health { old, new } => {
                self.health.iter().for_each(|listener| listener(old, new));
            }
            Event::Restore(event) => self.restore.iter().for_each(|listener| listener(event)),
        }
    }
}

impl fmt::Debug for Listeners {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Listeners({})", self.health.len() + self.restore.len())
    }
}
