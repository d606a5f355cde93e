//! `JdbcSourceConnector`: copies the rows of tables, or of a query, into topics.
//!
//! The connector looks for tables and divides them among tasks. A task reads its tables in turn
//! over one connection. A table that cannot be read is named in the status and tried again, while
//! the others go on. The task fails if it can read none, or at a row that it may not skip.
mod clock;
mod connector;
mod history;
mod innodb;
mod reader;
mod sequence;

use super::{
    select::{Order, Rows, Select},
    settings::Source,
};
use crate::database::{
    column::RowSchema,
    driver::{self, Database, Error as DatabaseError, ErrorClass},
};
use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::Config,
    connector::{Finding, SourceTask, Step},
    loss::AcceptedLosses,
    progress::Progress,
    record::{Record, SourceOffsets, SourceRecord},
    status::WaitKind,
};
pub(crate) use connector::SourceConnector;
use reader::Reader;
use schema::data::Data;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::time::sleep;

pub(crate) fn explain(error: DatabaseError) -> Error {
    if error.is_retriable() {
        Error::retriable(error.message)
    } else {
        Error::new(error.message)
    }
}

/// The setting to blame for an error while connecting.
pub(crate) fn finding(error: &DatabaseError) -> Finding {
    let key = if error.class == ErrorClass::Authentication {
        "connection.user"
    } else {
        "connection.url"
    };
    Finding::new(key, error.message.clone())
}

fn select(settings: &Source, rows: Rows, order: Order) -> Select {
    Select {
        quoting: settings.access.quoting,
        rows,
        order,
        suffix: settings.suffix.clone(),
    }
}

/// Reads some of the tables.
pub(crate) struct Task {
    settings: Source,
    database: Option<Box<dyn Database>>,
    /// Attempts to reach the database that failed in a row.
    failures: u32,
    /// Why the database cannot be used now, and when to try again.
    outage: Option<(DatabaseError, Instant)>,
    readers: Vec<Reader>,
    /// Records that were read and not handed over yet.
    ready: Vec<SourceRecord>,
    /// The error that follows them.
    failure: Option<Error>,
    /// Whether records are only shown. Then nothing is read twice.
    is_preview: bool,
    accepted: AcceptedLosses,
    last_contact: Option<Instant>,
}

/// Why a table brought no more records.
enum Stop {
    /// It has none now, and knows when it is due.
    Later,
    Database(DatabaseError),
    /// The table does not fit the settings.
    Unreadable(String),
    /// A bad row, or a loss.
    Failure(Error),
}

impl From<DatabaseError> for Stop {
    fn from(error: DatabaseError) -> Self {
        Self::Database(error)
    }
}

impl Task {
    pub(crate) fn new(config: &Config) -> Result<Self> {
        let settings = Source::new(config)?;
        Ok(Self {
            settings,
            database: None,
            failures: 0,
            outage: None,
            readers: Vec::new(),
            ready: Vec::new(),
            failure: None,
            is_preview: false,
            accepted: AcceptedLosses::default(),
            last_contact: None,
        })
    }

    /// Makes a step with the table whose turn it is. Returns when the next one is due.
    async fn step(&mut self, room: usize) -> Result<Instant> {
        let now = Instant::now();
        if let Some((_, until)) = self.outage.as_ref().filter(|(_, until)| *until > now) {
            return Ok(*until);
        }

        // A response is read to its end before the connection does anything else.
        let reading = self.readers.iter().position(Reader::is_reading);
        let next = || (0..self.readers.len()).min_by_key(|&index| self.readers[index].due);
        let Some(index) = reading.or_else(next) else {
            return Ok(now + self.settings.poll_interval);
        };
        if reading.is_none() && self.readers[index].due > now {
            return Ok(self.readers[index].due);
        }

        let was_idle = reading.is_none() && self.database.is_some();
        let database = match &mut self.database {
            Some(database) => &mut **database,
            None => match driver::connect(&self.settings.access.address, false).await {
                Ok(database) => &mut **self.database.insert(database),
                Err(error) => return self.lost(error),
            },
        };

        let reader = &mut self.readers[index];
        let mut outcome = if reading.is_none() {
            reader.open(database, &self.settings).await
        } else {
            Ok(())
        };
        if outcome.is_ok() {
            outcome = reader.take(&self.settings, room, &mut self.ready).await;
        }

        let (reason, is_permanent) = match outcome {
            Ok(()) | Err(Stop::Later) => {
                (self.failures, self.outage, self.last_contact) = (0, None, Some(Instant::now()));
                return Ok(now);
            }
            Err(Stop::Failure(error)) => return Err(error),
            Err(Stop::Unreadable(reason)) => (reason, true),
            Err(Stop::Database(error)) if error.class != ErrorClass::Unavailable => {
                (error.to_string(), !error.is_retriable())
            }
            // The table itself may be what breaks the connection, so it lets the others go first.
            Err(Stop::Database(error)) if reader.is_reading() => (error.message, false),
            // Servers and firewalls close idle connections.
            Err(Stop::Database(_)) if was_idle => {
                self.database = None;
                return Ok(now);
            }
            Err(Stop::Database(error)) => {
                reader.due = Instant::now();
                return self.lost(error);
            }
        };
        reader.failed(reason, is_permanent, &self.settings);
        (self.database, self.outage) = (None, None);

        let is_stuck = |reader: &Reader| {
            reader
                .retry
                .as_ref()
                .is_some_and(|retry| retry.is_permanent)
        };

        match &self.readers[index] {
            Reader {
                name,
                retry: Some(retry),
                ..
            } if self.is_preview || self.readers.iter().all(is_stuck) => Err(Error::new(format!(
                "{name} cannot be read: {}",
                retry.reason
            ))),
            _ => Ok(now),
        }
    }

    /// Notes that the database cannot be used. Returns when to try again.
    fn lost(&mut self, error: DatabaseError) -> Result<Instant> {
        self.database = None;
        self.readers.iter_mut().for_each(Reader::abandon);
        if !error.is_retriable() {
            return Err(explain(error));
        }
        self.failures += 1;
        let pause = self.settings.access.backoff;
        tracing::warn!("{error}; trying again in {pause:?}");
        let (_, until) = self.outage.insert((error.clone(), Instant::now() + pause));
        if self.failures.is_multiple_of(self.settings.access.attempts) {
            Err(explain(error))
        } else {
            Ok(*until)
        }
    }
}

impl SourceTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        progress.last_contact = self.last_contact;
        progress.contact_interval = self.settings.poll_interval.max(self.settings.delay);
        progress.lag_records =
            (self.outage.is_none() && self.readers.iter().all(Reader::is_caught_up)).then_some(0);
        progress.warnings.extend(
            self.readers
                .iter()
                .filter_map(|reader| reader.history.as_ref()?.warning.clone()),
        );
        progress
    }

    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        let rows = match &self.settings.query {
            Some(query) => vec![Rows::Query(query.clone())],
            None => self
                .settings
                .tables
                .iter()
                .cloned()
                .map(Rows::Table)
                .collect(),
        };
        self.readers = rows
            .into_iter()
            .map(|rows| Reader::new(&self.settings, rows, from, &self.accepted))
            .collect();
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        /// The worker gets its turn at least this often.
        const MAX_WAIT: Duration = Duration::from_secs(1);
        Box::pin(async move {
            if let Some(error) = self.failure.take() {
                return Err(error);
            }
            let begun = Instant::now();
            loop {
                let step = self.step(room.as_usize()).await;
                if !self.ready.is_empty() {
                    // The error comes with the next call, so that the rows before it are not lost.
                    self.failure = step.err();
                    return Ok(std::mem::take(&mut self.ready));
                }

                let due = step?.min(begun + MAX_WAIT);
                if self.is_at_end() {
                    return Ok(Vec::new());
                }
                if let Some(pause) = due.checked_duration_since(Instant::now()) {
                    sleep(pause).await;
                }
                if begun.elapsed() >= MAX_WAIT {
                    return Ok(Vec::new());
                }
            }
        })
    }

    fn take_positions(&mut self) -> SourceOffsets {
        let positions = self.readers.iter_mut().filter_map(Reader::take_position);
        positions.collect()
    }

    /// An open query holds locks, and keeps the database from removing old rows.
    fn paused(&mut self) {
        if let Some(reader) = self.readers.iter_mut().find(|reader| reader.is_reading()) {
            reader.abandon();
            self.database = None;
        }
    }

    fn will_be_shown(&mut self) {
        self.settings.delay = Duration::ZERO;
        self.settings.waits_for_others = false;
        self.is_preview = true;
    }

    fn examples(&mut self) -> Step<'_, Result<Vec<Record>>> {
        Box::pin(async {
            let Self {
                settings, readers, ..
            } = self;
            let mut database = driver::connect(&settings.access.address, false)
                .await
                .map_err(explain)?;
            let mut examples = Vec::new();

            for Reader { rows, topic, .. } in readers {
                let select = select(settings, rows.clone(), Order::default());
                // The status names a table that cannot be read.
                let Ok(mut stream) = database.read(&select.columns()).await else {
                    continue;
                };

                stream.next().await.map_err(explain)?;
                let wrong = |error: &dyn std::fmt::Display| Error::new(error.to_string());
                let schema = RowSchema::new(rows.schema_name(), &stream.columns, &settings.mapping);
                let schema = schema.map_err(|error| wrong(&error))?;
                let value = schema
                    .value(&[], &settings.mapping)
                    .map_err(|error| wrong(&error))?;
                examples.push(Record::new(
                    Arc::clone(topic),
                    Data {
                        schema: Some(schema.schema),
                        value,
                    },
                ));
            }
            Ok(examples)
        })
    }

    fn is_at_end(&self) -> bool {
        self.is_preview
            && self.ready.is_empty()
            && self.failure.is_none()
            && self.readers.iter().all(|reader| reader.is_read)
    }

    fn wait_kind(&self) -> Option<WaitKind> {
        let lacks_table =
            self.settings.awaited.is_some() || self.readers.iter().any(Reader::is_retrying);
        Some(if self.outage.is_some() {
            WaitKind::Retry
        } else if lacks_table {
            WaitKind::MissingInput
        } else if self.readers.iter().any(Reader::is_held_back) {
            WaitKind::HeldBack
        } else {
            WaitKind::Normal
        })
    }

    fn waits_for(&self) -> Option<String> {
        if let Some((error, _)) = &self.outage {
            return Some(format!("the database: {error}"));
        }
        let awaited: Vec<_> = self
            .readers
            .iter()
            .flat_map(Reader::waits_for)
            .chain(self.settings.awaited.clone())
            .collect();
        (!awaited.is_empty()).then(|| awaited.join("; "))
    }
}
