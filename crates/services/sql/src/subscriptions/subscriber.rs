//! The client of a subscription: its rights, the columns that it expects, and the way to it.
use crate::{
    adhoc::{
        control::{Control, skipped_warning},
        execution::Execution,
        queries::AdHocQueries,
    },
    catalog::relation::Relation,
    cluster::brokers::system_error,
    connectors::upstream::HIDDEN_WARNING,
    relations::sources::{
        copy::row_definition,
        decoder::{BadRecords, SourceDecoder},
    },
    request::reply::Warnings,
    rights::access::Access,
    runtime::results::LARGE_ROW_BYTES,
};
use postgres_wire::codes;
use query::{Column, Error, Result, SqlState, Value, algebra::row_bytes};
use std::{
    cell::Cell,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::timeout};

/// How soon a subscription notices a lost right.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A wait of this length gets a warning.
const STALL_TIME: Duration = Duration::from_secs(10);

/// Its methods block the thread of `control`.
pub(super) struct Subscriber {
    pub adhoc: Arc<AdHocQueries>,
    pub access: Access,
    pub control: Arc<Control>,
    /// As it was at the start.
    pub view: Arc<Relation>,
    pub rows: mpsc::Sender<Result<Vec<Value>>>,
    pub warnings: Warnings,
    pub last_check: Cell<Instant>,
}

impl Subscriber {
    /// Returns the relation as it is now, unless its definition has changed.
    pub(super) fn current_view(&self) -> Result<Arc<Relation>> {
        let engine = self.adhoc.engine.current();
        let known = &self.view;
        let decoding = |view: &Relation| view.source().map(|it| row_definition(&it.rows));
        match engine.objects().relations.get(&known.id) {
            None => Err(dropped(known)),
            Some(view)
                if Arc::ptr_eq(view, known)
                    || (visible_columns(view) == visible_columns(known)
                        && view.query.text == known.query.text
                        && decoding(view) == decoding(known)) =>
            {
                Ok(Arc::clone(view))
            }
            Some(view) => Err(changed(view)),
        }
    }

    /// Returns the catalog and the rights as a new query would see them.
    pub(super) fn execution(&self) -> Result<Execution> {
        self.control.start_statement(None);
        Execution::new(
            Arc::clone(&self.adhoc),
            self.access.clone(),
            Arc::default(),
            Arc::clone(&self.control),
        )
    }

    /// Fails unless a query of the client could read the relation.
    pub(super) fn check_rights(&self) -> Result<()> {
        self.last_check.set(Instant::now());
        if self.access.caller.is_unrestricted() {
            return Ok(());
        }

        let execution = self.execution()?;
        let view = execution
            .engine
            .objects()
            .relations
            .get(&self.view.id)
            .ok_or_else(|| dropped(&self.view))?;
        execution.require(execution.rights_to_read_view(view)?)
    }

    /// Fails if the subscription must end.
    pub(super) fn check(&self) -> Result<()> {
        // This also fails on a server that has outlived a restore of its cluster.
        let catalog = self.adhoc.commands.check_command_reader();
        catalog.map_err(|failure| system_error(failure.message))?;

        if self.last_check.get().elapsed() >= CHECK_INTERVAL {
            self.check_rights()?;
        }
        self.control.take_turn(&|| self.control.check())
    }

    /// Waits for the cluster. A silent subscription must not pass for an unchanged relation.
    pub(super) fn wait<T>(&self, future: impl Future<Output = Result<T>>) -> Result<T> {
        let mut future = Box::pin(future);
        let mut has_warned = false;
        loop {
            // A server that stops closes its clients first. After that, a timer must not be polled.
            let step = async {
                tokio::select! {
                    biased;
                    () = self.rows.closed() => Ok(Err(client_has_left())),
                    outcome = timeout(STALL_TIME, &mut future) => outcome,
                }
            };
            if let Ok(outcome) = self.control.wait(step)? {
                if has_warned && outcome.is_ok() {
                    self.warnings.push("the subscription goes on".to_owned());
                }
                return outcome;
            }

            self.current_view()?;
            if !has_warned {
                has_warned = true;
                self.warnings.push(
                    "the rows may be out of date, because the subscription waits for its topic"
                        .to_owned(),
                );
            }
        }
    }

    pub(super) fn send(&self, row: Vec<Value>) -> Result<()> {
        self.check()?;
        if row_bytes(&row) > LARGE_ROW_BYTES {
            // The channel counts rows and not bytes, so a large row waits until it is empty.
            drop(
                self.control
                    .wait(self.rows.reserve_many(self.rows.max_capacity()))?,
            );
        }

        let sent = self.control.wait(self.rows.send(Ok(row)))?;
        sent.map_err(|_| client_has_left())
    }

    /// Says why the rows may differ from the databases that they come from.
    pub(super) fn upstream_warnings(&self) -> Vec<String> {
        let engine = self.adhoc.engine.current();
        let objects = engine.objects();
        let view = objects.relations.get(&self.view.id).unwrap_or(&self.view);

        let warnings = self.adhoc.connectors.upstream_warnings(objects, view);
        if !warnings.is_empty() && self.control.hides_records.load(Relaxed) {
            return vec![HIDDEN_WARNING.to_owned()];
        }
        Vec::from_iter(warnings)
    }

    /// Returns the warnings about the records that a decoder has read so far.
    pub(super) fn findings_of(&self, decoder: &SourceDecoder) -> Vec<String> {
        let is_hidden = self.control.hides_records.load(Relaxed);
        decoder
            .findings()
            .get()
            .warnings(&decoder.source().topic, is_hidden)
    }

    /// A grant gives the rows of a source, and not its bad records.
    pub(super) fn warning_of(&self, bad: &BadRecords) -> Option<String> {
        let is_hidden = self.control.hides_records.load(Relaxed);
        (bad.count > 0)
            .then(|| skipped_warning(bad.count, if is_hidden { "[hidden]" } else { &bad.first }))
    }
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

pub(super) fn dropped(view: &Relation) -> Error {
    Error::new(
        SqlState::UNDEFINED_TABLE,
        format!("the {} {} has been dropped", view.noun(), view.full_name()),
    )
}

pub(super) fn changed(view: &Relation) -> Error {
    let message = format!("the definition of {} has changed", view.full_name());
    Error::new(codes::SERIALIZATION_FAILURE, message).with_hint("Subscribe again.")
}

fn client_has_left() -> Error {
    Error::new(codes::CONNECTION_FAILURE, "the client has left")
}
