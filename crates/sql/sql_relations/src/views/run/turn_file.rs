//! Keeps a view from ending its process at every start.
//!
//! A view has a file for as long as it computes large values. If a start finds that file, the last
//! process has ended meanwhile, perhaps for lack of memory. The view gets a second try, beside no
//! other large value. If that ends the process too, it stays stopped until something has changed.
use crate::views::context::ViewContext;
use host::memory::Pool;
use parking_lot::Mutex;
use query::{Error, Result};
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::definition::Definition;
use sql_runtime::cluster::brokers::NOT_READY;
use sql_views::TurnLog;
use std::{
    fs, io,
    path::PathBuf,
    sync::OnceLock,
    time::{Duration, Instant},
};

const MAX_DEATHS: u32 = 2;
/// A view that has outlived its first large value for so long has not ended the last process.
const PROBATION: Duration = Duration::from_secs(600);

/// The content of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Attempt {
    /// How many processes in a row have ended during a turn of the view, before this one.
    deaths: u32,
    revision: u64,
    memory_limit: usize,
}

impl Attempt {
    /// An edit of the view, or more memory, is a new beginning.
    fn following(self, unfinished: Option<Self>) -> Self {
        let same = unfinished
            .filter(|it| it.revision == self.revision && it.memory_limit >= self.memory_limit);
        Self {
            deaths: same.map_or(0, |it| it.deaths.saturating_add(1)),
            ..self
        }
    }
}

pub(super) struct TurnFile {
    /// A server that keeps its state in memory has none.
    path: Option<PathBuf>,
    attempt: Attempt,
    turn_count: Mutex<usize>,
    first_turn: OnceLock<Instant>,
}

impl TurnFile {
    /// Returns one that records nothing, for work outside of a view's workers.
    pub(super) fn detached(view: &Definition) -> Self {
        Self {
            path: None,
            attempt: Attempt {
                deaths: 0,
                revision: view.marker_generation(),
                memory_limit: Pool::process().budget().limit(),
            },
            turn_count: Mutex::new(0),
            first_turn: OnceLock::new(),
        }
    }

    /// Fails if the view must stay stopped. The state must be open.
    pub(super) fn open(context: &ViewContext, view: &Definition) -> Result<Self> {
        let mut file = Self::detached(view);
        file.path = path_of(context, view);
        let content = file.path.as_ref().and_then(|it| fs::read(it).ok());
        let unfinished = content.and_then(|it| serde_json::from_slice(&it).ok());
        file.attempt = file.attempt.following(unfinished);

        if file.attempt.deaths >= MAX_DEATHS {
            let message = format!(
                "the server has ended {MAX_DEATHS} times in a row while this computed a large \
                 value; replace it with a query that needs less, or give the process more than {} \
                 bytes of memory",
                file.attempt.memory_limit
            );
            return Err(Error::new(NOT_READY, message));
        }
        remove(context, view);
        Ok(file)
    }

    /// Returns the ends of earlier processes that still count against the view.
    fn deaths(&self) -> u32 {
        match self.first_turn.get() {
            Some(time) if time.elapsed() > PROBATION => 0,
            _ => self.attempt.deaths,
        }
    }

    /// The file needs no sync, because the end of a process leaves the page cache.
    fn write(&self) -> io::Result<()> {
        let Some(path) = &self.path else {
            return Ok(());
        };
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let attempt = Attempt {
            deaths: self.deaths(),
            ..self.attempt
        };
        fs::write(path, serde_json::to_vec(&attempt)?)
    }
}

impl TurnLog for TurnFile {
    fn is_suspect(&self) -> bool {
        self.deaths() > 0
    }

    fn begin_turn(&self) {
        self.first_turn.get_or_init(Instant::now);
        let mut turn_count = self.turn_count.lock();
        *turn_count += 1;
        if *turn_count == 1
            && let Err(error) = self.write()
        {
            tracing::debug!("cannot note that a view computes a large value: {error}");
        }
    }

    fn end_turn(&self) {
        let mut turn_count = self.turn_count.lock();
        *turn_count -= 1;
        if *turn_count == 0
            && let Some(path) = &self.path
        {
            let _ = fs::remove_file(path);
        }
    }
}

/// Deletes the file of a generation, if it has one.
pub(super) fn remove(context: &ViewContext, view: &Definition) {
    if let Some(path) = path_of(context, view) {
        let _ = fs::remove_file(path);
    }
}

fn path_of(context: &ViewContext, view: &Definition) -> Option<PathBuf> {
    let folder = context.services.storage.folder()?.with_extension("turns");
    Some(folder.join(format!("{}-{}", view.id, view.generation)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deaths_count_until_something_changes() {
        let attempt = |deaths, revision, memory_limit| Attempt {
            deaths,
            revision,
            memory_limit,
        };
        for (unfinished, expected) in [
            (None, 0),
            (Some(attempt(0, 7, 100)), 1),
            (Some(attempt(1, 7, 100)), 2),
            (Some(attempt(1, 7, 200)), 2),
            (Some(attempt(1, 7, 50)), 0),
            (Some(attempt(1, 6, 100)), 0),
        ] {
            let next = attempt(0, 7, 100).following(unfinished);
            assert_eq!(next.deaths, expected, "{unfinished:?}");
        }
    }
}
