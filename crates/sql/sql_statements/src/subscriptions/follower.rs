//! What a thread needs to read a relation, for one subscriber or for all. It checks no rights.
use crate::adhoc::{control::Control, runner::QueryRunner};
use postgres_wire::codes;
use query::{Column, Error, Result, SqlState};
use row_formats::decoding::decoder::SourceDecoder;
use sql_catalog::catalog::{errors::system_error, relation::Relation};
use sql_relations::relations::sources::{copy::row_definition, service::Sources};
use sql_runtime::context::environment::Environment;
use std::{
    future::poll_fn,
    sync::{Arc, OnceLock},
    task::Poll,
    thread,
    time::{Duration, Instant},
};
use table::TableColumn;

/// The pause between two snapshots grows while nothing changes.
const MIN_PAUSE: Duration = Duration::from_millis(20);
const MAX_PAUSE: Duration = Duration::from_millis(250);

/// A wait of this length gets a warning.
const STALL_TIME: Duration = Duration::from_secs(10);

/// Those for whom a thread reads.
pub(super) trait Audience: Send + Sync {
    fn has_left(&self) -> bool;

    fn warn(&self, message: &str);
}

/// Its methods block the thread of `control`.
pub(super) struct Follower {
    pub runner: Arc<QueryRunner>,
    pub environment: Arc<Environment>,
    pub sources: Arc<Sources>,
    pub control: Arc<Control>,
    /// As it was at the start.
    pub view: Arc<Relation>,
    /// The number of its visible columns.
    pub width: usize,
    /// If it is set, a table may gain and lose all other columns than these.
    pub needed_columns: OnceLock<Vec<usize>>,
    /// Set for a source.
    pub decoder: Option<Arc<SourceDecoder>>,
    audience: Arc<dyn Audience>,
}

impl Follower {
    pub(super) fn new(
        runner: &Arc<QueryRunner>,
        view: &Arc<Relation>,
        audience: Arc<dyn Audience>,
    ) -> Result<Self> {
        let sources = Arc::clone(&runner.relations().sources);
        let decoder = view.source().map(|it| sources.decoder(&it.rows));
        let watched = Arc::clone(&audience);
        Ok(Self {
            runner: Arc::clone(runner),
            environment: Arc::clone(&runner.service().environment),
            sources,
            control: Control::new(runner.limits(), Box::new(move || watched.has_left())),
            view: Arc::clone(view),
            width: visible_columns(view).len(),
            needed_columns: OnceLock::new(),
            decoder: decoder.transpose()?.map(Arc::new),
            audience,
        })
    }

    /// Returns the relation as it is now, unless its definition has changed.
    pub(super) fn current_view(&self) -> Result<Arc<Relation>> {
        let engine = self.runner.service().engine.current();
        match engine.objects().relations.get(&self.view.id) {
            None => Err(dropped(&self.view)),
            Some(view) if has_same_rows(view, &self.view) || self.has_needed_columns(view) => {
                Ok(Arc::clone(view))
            }
            Some(view) => Err(changed(view)),
        }
    }

    /// Returns where a later version of a table has each column that was visible at the start.
    pub(super) fn positions_in(&self, later: &Relation) -> Option<Vec<Option<usize>>> {
        let known = &self.view.stored()?.versions.current().columns[..self.width];
        let present = &later.stored()?.versions.current().columns;
        let position = |column: &TableColumn| {
            let is_same = |it: &TableColumn| it.id == column.id && it.column() == column.column();
            present.iter().position(is_same)
        };
        Some(known.iter().map(position).collect())
    }

    fn has_needed_columns(&self, later: &Relation) -> bool {
        let found = self.needed_columns.get().zip(self.positions_in(later));
        found.is_some_and(|(needed, positions)| needed.iter().all(|it| positions[*it].is_some()))
    }

    /// Fails if the thread must end, and lets others compute.
    pub(super) fn check(&self) -> Result<()> {
        // This also fails on a server that has outlived a restore of its cluster.
        let catalog = self.runner.service().commands.check_command_reader();
        catalog.map_err(|failure| system_error(failure.message))?;

        self.control.take_turn(&|| self.control.check())
    }

    /// Sleeps until the next snapshot is due.
    pub(super) fn pause(&self, unchanged_for: Duration) -> Result<()> {
        self.control.end_turn();
        self.control.release_memory();
        thread::sleep((unchanged_for / 4).clamp(MIN_PAUSE, MAX_PAUSE));
        self.check()
    }

    /// Waits for the cluster. A silent subscription must not pass for an unchanged relation.
    pub(super) fn wait<T>(&self, future: impl Future<Output = Result<T>>) -> Result<T> {
        let mut future = Box::pin(future);
        let mut has_warned = false;
        loop {
            // `Control::wait` also polls it without being woken.
            let began = Instant::now();
            let step = poll_fn(|context| {
                // A server that stops closes its clients first. After that, no timer may be polled.
                if self.audience.has_left() {
                    return Poll::Ready(Some(Err(client_has_left())));
                }
                match future.as_mut().poll(context) {
                    Poll::Pending if began.elapsed() >= STALL_TIME => Poll::Ready(None),
                    polled => polled.map(Some),
                }
            });
            if let Some(outcome) = self.control.wait(step)? {
                if has_warned && outcome.is_ok() {
                    self.audience.warn("the subscription goes on");
                }
                return outcome;
            }

            self.current_view()?;
            if !has_warned {
                has_warned = true;
                self.audience.warn(
                    "the rows may be out of date, because the subscription waits for its topic",
                );
            }
        }
    }
}

/// Whether two entries of the catalog are one relation with one definition.
pub(super) fn has_same_rows(one: &Arc<Relation>, other: &Arc<Relation>) -> bool {
    let decoding = |view: &Relation| view.source().map(|it| row_definition(&it.rows));
    Arc::ptr_eq(one, other)
        || (one.id == other.id
            && visible_columns(one) == visible_columns(other)
            && one.query.text == other.query.text
            && decoding(one) == decoding(other))
}

/// Returns the columns of `SELECT *`, each with its position among all.
pub(super) fn visible_columns(view: &Relation) -> Vec<(usize, Column)> {
    view.table()
        .columns
        .into_iter()
        .enumerate()
        .filter(|(_, it)| !it.is_hidden)
        .collect()
}

pub fn dropped(view: &Relation) -> Error {
    Error::new(
        SqlState::UNDEFINED_TABLE,
        format!("the {} {} has been dropped", view.noun(), view.full_name()),
    )
}

pub fn changed(view: &Relation) -> Error {
    let message = format!("the definition of {} has changed", view.full_name());
    Error::new(codes::SERIALIZATION_FAILURE, message).with_hint("Subscribe again.")
}

pub(super) fn client_has_left() -> Error {
    Error::new(codes::CONNECTION_FAILURE, "the client has left")
}
