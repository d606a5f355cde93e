//! `JdbcSinkConnector`: writes the records of topics into tables.
//!
//! A call of `put` returns when all rows are committed, so everything that it took is safe. Records
//! that the database refuses for their values are found and rejected. The others are written with
//! `errors.tolerance=all`. Without it the task fails, so nothing after the first rejected record is
//! written: it would come again at each restart.

mod connector;
mod last_rows;
mod planning;
mod tables;

use super::{
    group::Group,
    plan::{InsertMode, KeyMode, Tables},
    settings::{Sink, Vendor},
    source::explain,
    statements::statements,
    stored_row::StoredRow,
};
use crate::database::{
    driver::{self, Database, Error as DatabaseError, ErrorClass},
    names::TableName,
};
use client::TopicPartition;
use connect_api::{
    Error,
    config_def::{Config, tolerates_errors},
    connector::{SinkReply, SinkTask, Step},
    loss::{AcceptedLosses, CommittedPosition},
    payload::Parts,
    progress::Progress,
    record::SinkRecord,
};
pub(super) use connector::SinkConnector;
use last_rows::LastRows;
use planning::Plan;
use std::{
    collections::{BTreeSet, HashMap},
    time::Instant,
};
use tokio::time::sleep;

type Result<T, E = Error> = std::result::Result<T, E>;

/// How often a batch is planned again at once because a table was changed.
const MAX_TABLE_CHANGES: u32 = 3;
const MAX_WARNINGS: usize = 20;

pub(crate) struct Task {
    settings: Sink,
    /// Whether records after a rejected one are written.
    is_tolerant: bool,
    database: Option<Box<dyn Database>>,
    /// The tables that were written to.
    tables: Tables,
    /// Whether somebody else has changed a table while the last plan was made. Its first rows then
    /// rest on the old description.
    has_changed: bool,
    /// Whether rows go as arrays where a table allows it. That ends when a server refuses such a
    /// statement.
    uses_arrays: bool,
    /// Calls that failed in a row because the database was unavailable or busy.
    failures: u32,
    /// When the next attempt may begin.
    pause: Option<Instant>,
    /// Where to go on in each partition if the same records come again, as only some of them were
    /// written.
    written: HashMap<TopicPartition, i64>,
    /// Records that can never be written, by partition and offset, until the worker hears of them.
    refused: HashMap<(TopicPartition, i64), Error>,
    /// The settings because of which records were skipped. Each is logged once.
    skipping: BTreeSet<&'static str>,
    last_rows: LastRows,
    accepted: AcceptedLosses,
    /// With `pk.mode=kafka`: how many more of each partition's first records are compared with the
    /// rows of their offsets.
    comparisons: HashMap<TopicPartition, u32>,
    progress: Progress,
}

/// Why records were not written.
enum Failure {
    Database(DatabaseError),
    Settings(String),
    Loss(Error),
}

impl From<DatabaseError> for Failure {
    fn from(error: DatabaseError) -> Self {
        Self::Database(error)
    }
}

impl Task {
    pub(crate) fn new(config: &Config, vendor: Vendor) -> Result<Self> {
        Ok(Self {
            settings: vendor.sink(config)?,
            is_tolerant: tolerates_errors(config.settings()),
            database: None,
            tables: Tables::new(),
            has_changed: false,
            uses_arrays: true,
            failures: 0,
            pause: None,
            written: HashMap::new(),
            refused: HashMap::new(),
            skipping: BTreeSet::new(),
            last_rows: LastRows::default(),
            accepted: AcceptedLosses::default(),
            comparisons: HashMap::new(),
            progress: Progress::default(),
        })
    }

    /// Returns a connection, after it has looked for the rows of earlier writes.
    async fn connection(&mut self) -> Result<Box<dyn Database>, Failure> {
        let settings = &self.settings;
        let database = match self.database.take() {
            Some(database) if !settings.fails_on_restore => database,
            Some(mut database) => {
                self.last_rows
                    .look_up_newest(&mut *database, settings)
                    .await?;
                database
            }
            None => {
                let mut database =
                    driver::connect(&settings.access.address, settings.auto_create).await?;
                self.last_rows.look_up_all(&mut *database, settings).await?;
                database
            }
        };

        // The plan of the next records would create the table again.
        if self.last_rows.has_dropped_table() {
            self.report_missing_rows()?;
        }
        Ok(database)
    }

    fn report_missing_rows(&mut self) -> Result<(), Failure> {
        let lost = self.last_rows.lost();
        if let Some(first) = lost.first() {
            let hashes = lost.iter().map(|row| row.hash());
            let id = format!("rows {:x}", hashes.fold(0, u64::wrapping_add));
            self.check_loss(&id, &first.table)?;
        }

        for table in self.last_rows.remove_missing() {
            self.warn_of_lost_rows(&table);
        }
        Ok(())
    }

    /// Fails because a table has lost rows, unless that is accepted or the settings allow it.
    fn check_loss(&self, id: &str, table: &TableName) -> Result<(), Failure> {
        if !self.settings.fails_on_restore {
            return Ok(());
        }

        let message = format!(
            "rows that were written to `{table}` are gone, as if it was dropped, emptied or \
             restored. Reset the offsets to write them again. If the loss is accepted, the sink \
             goes on without them; with mainstem.fail.on.restore=false it always does"
        );
        self.accepted.check(id, &message).map_err(Failure::Loss)
    }

    fn warn(&mut self, message: String) {
        if !self.progress.warnings.contains(&message) && self.progress.warnings.len() < MAX_WARNINGS
        {
            tracing::warn!("{message}");
            self.progress.warnings.push(message);
        }
    }

    fn warn_of_lost_rows(&mut self, table: &TableName) {
        self.warn(format!(
            "rows that were written to `{table}` are gone; if it was restored or dropped, reset \
             the offsets to write them again"
        ));
    }

    async fn write(&mut self, records: &[SinkRecord]) -> Result<SinkReply, Failure> {
        let mut database = self.connection().await?;
        let is_new = |record: &&SinkRecord| {
            self.written
                .get(&record.at)
                .is_none_or(|next| record.offset >= *next)
        };
        let new: Vec<&SinkRecord> = records.iter().filter(is_new).collect();

        for batch in new.chunks(self.settings.batch_rows) {
            self.write_batch(&mut *database, batch).await?;
            if self.ends_here() {
                break;
            }
        }

        self.database = Some(database);
        self.written.clear();
        let mut rejected = Vec::new();
        if !self.refused.is_empty() {
            for (index, record) in records.iter().enumerate() {
                let refused = self.refused.remove(&(record.at.clone(), record.offset));
                rejected.extend(refused.map(|error| (index, error)));
            }
        }

        Ok(SinkReply {
            rejected,
            ..SinkReply::default()
        })
    }

    /// Writes records in one transaction. If some cannot be written, it finds them by halves.
    ///
    /// Neither a value nor a refusal may rest on an old description of a table. So the first
    /// transaction on each table compares it, and refusals count only after that.
    async fn write_batch(
        &mut self,
        database: &mut dyn Database,
        batch: &[&SinkRecord],
    ) -> Result<(), Failure> {
        let mut parts = vec![batch];
        let mut compared = BTreeSet::new();
        let mut changes = 0;
        while let Some(part) = parts.pop() {
            let Plan {
                mut groups,
                tables,
                refused,
                skipped,
                last_partition,
            } = self.plan(database, part).await?;
            if std::mem::take(&mut self.has_changed) {
                parts.push(part);
                continue;
            }

            // A plan ends at a record that will make the task fail.
            if self.is_tolerant || refused.is_empty() {
                self.last_rows.note_plan(part, &groups);
                self.report_missing_rows()?;
            }

            let mut tables: Vec<_> = tables
                .iter()
                .filter_map(|name| self.tables.get_key_value(name))
                .collect();

            // What a failed attempt has written would stay, and be written again.
            if part.len() > 1 && tables.iter().any(|(_, table)| table.cannot_roll_back) {
                parts.extend(part.chunks(1).rev());
                continue;
            }

            tables.retain(|(name, _)| compared.insert((*name).clone()));
            if self.settings.reduces_upserts {
                groups.iter_mut().for_each(Group::keep_last);
            }

            let last_row = groups.last().and_then(|group| {
                // Without an index, the lookup would read the whole table.
                self.tables
                    .get(&group.shape.table)
                    .filter(|table| table.is_unique(&group.shape.keys))?;
                StoredRow::new(
                    self.settings.access.quoting,
                    &group.shape,
                    group.rows.last()?,
                )
            });

            let writes = statements(
                groups,
                self.settings.access.quoting,
                self.uses_arrays.then_some(&self.tables),
            );
            let written = database.write(&tables, &writes).await;
            let refused = match (written, part) {
                (Ok(()), _) => {
                    self.last_rows
                        .note_write(part, last_partition.cloned().zip(last_row));
                    self.progress.dropped_records += skipped;
                    refused
                }
                (Err(error), _)
                    if matches!(error.class, ErrorClass::Changed | ErrorClass::NoTable)
                        && changes < MAX_TABLE_CHANGES =>
                {
                    changes += 1;
                    if let (ErrorClass::NoTable, [(table, _)]) = (error.class, &tables[..]) {
                        let table = (*table).clone();
                        let id = format!("{table} before {} {}", part[0].at, part[0].offset);
                        self.check_loss(&id, &table)?;
                        self.warn_of_lost_rows(&table);
                    }
                    compared.clear();
                    self.tables.clear();
                    parts.push(part);
                    continue;
                }
                // Not every server with PostgreSQL's protocol has `unnest`, or lets this user call
                // it.
                (Err(error), _)
                    if error.class == ErrorClass::Statement
                        && writes.iter().any(|write| !write.arrays.is_empty()) =>
                {
                    tracing::info!("{error}; writing rows as lists of values instead of arrays");
                    self.uses_arrays = false;
                    compared.clear();
                    parts.push(part);
                    continue;
                }
                (Err(error), _)
                    if !matches!(error.class, ErrorClass::Data | ErrorClass::Duplicate) =>
                {
                    return Err(error.into());
                }
                (Err(error), [record]) => {
                    if Box::pin(self.evolve(database, record)).await? {
                        parts.push(part);
                        continue;
                    }

                    let is_repeated = error.class == ErrorClass::Duplicate
                        && self.settings.rules.insert_mode == InsertMode::Insert;
                    let advice = if is_repeated {
                        "; insert.mode=upsert replaces rows that are there"
                    } else {
                        ""
                    };
                    vec![(*record, format!("{error}{advice}"))]
                }
                (Err(_), _) => {
                    let (first, second) = part.split_at(part.len() / 2);
                    parts.extend([second, first]);
                    continue;
                }
            };
            refused
                .iter()
                .for_each(|(record, reason)| self.refuse(record, reason));
            if self.ends_here() {
                break;
            }

            let last = part.chunk_by(|a, b| a.at == b.at).filter_map(<[_]>::last);
            self.written
                .extend(last.map(|record| (record.at.clone(), record.offset + 1)));
        }
        Ok(())
    }

    /// Whether a record was rejected that will make the task fail.
    fn ends_here(&self) -> bool {
        !self.is_tolerant && !self.refused.is_empty()
    }

    fn refuse(&mut self, record: &SinkRecord, reason: &str) {
        let SinkRecord { at, offset, .. } = record;
        let error = Error::new(format!(
            "record {offset} of {}-{}: {reason}",
            at.topic, at.partition
        ));
        self.refused.insert((at.clone(), *offset), error);
    }
}

impl SinkTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn progress(&self) -> Progress {
        self.progress.clone()
    }

    fn restore(&mut self, at: &TopicPartition, committed: &CommittedPosition) {
        self.last_rows.restore(at, committed, &self.settings);
    }

    fn bookmark(&self, at: &TopicPartition) -> Option<String> {
        self.last_rows.bookmark(at)
    }

    fn looks_at(&self) -> Parts {
        let has_key = self.settings.rules.key_mode == KeyMode::RecordKey;
        Parts {
            key: has_key,
            value: true,
            headers: false,
        }
    }

    fn wants_exact_numbers(&self) -> bool {
        true
    }

    fn max_batch_records(&self) -> usize {
        self.settings.batch_rows
    }

    fn put<'a>(&'a mut self, records: &'a [SinkRecord]) -> Step<'a, Result<SinkReply>> {
        Box::pin(async move {
            if let Some(until) = self.pause.take() {
                sleep(until.saturating_duration_since(Instant::now())).await;
            }
            let was_idle = self.database.is_some();
            let mut written = self.write(records).await;

            // Servers and firewalls close idle connections. That costs no attempt.
            if was_idle
                && matches!(&written, Err(Failure::Database(error)) if error.class == ErrorClass::Unavailable)
            {
                written = self.write(records).await;
            }

            let error = match written {
                Ok(reply) => {
                    self.failures = 0;
                    return Ok(reply);
                }
                Err(Failure::Settings(message)) => return Err(Error::new(message)),
                Err(Failure::Loss(loss)) => return Err(loss),
                Err(Failure::Database(error)) => error,
            };

            if !error.is_retriable() {
                return Err(explain(error));
            }
            self.failures += 1;
            if self.failures > self.settings.retries {
                let attempts = std::mem::take(&mut self.failures);
                return Err(Error::new(format!(
                    "{error}; gave up after {attempts} attempts (max.retries)"
                )));
            }

            self.pause = Some(Instant::now() + self.settings.retry_backoff);
            Err(explain(error))
        })
    }

    fn revoked<'a>(&'a mut self, partitions: &'a [TopicPartition]) -> Step<'a, Result<()>> {
        self.last_rows.forget(partitions);
        self.comparisons
            .retain(|partition, _| !partitions.contains(partition));
        self.written
            .retain(|partition, _| !partitions.contains(partition));
        self.refused
            .retain(|(partition, _), _| !partitions.contains(partition));
        Box::pin(async { Ok(()) })
    }
}
