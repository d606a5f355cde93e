//! The connector and its one task.

use super::{
    database,
    events::Events,
    flavor::Flavor,
    names::TableId,
    reader::Reader,
    settings::{Settings, SnapshotMode},
    table::{Raw, Table},
};
use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::{self, Config},
    connector::{Connector, Finding, SourceTask, Step},
    record::{Document, Record, SourceOffsets, SourceRecord},
    transactions::ExactlyOnceSupport,
};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// A poll ends at this size of its rows.
const MAX_POLL_BYTES: u64 = 4 << 20;

pub(super) struct CaptureConnector {
    settings: Arc<Settings>,
    written: config_def::Settings,
}

impl CaptureConnector {
    pub(super) fn new(config: &Config, flavor: Flavor) -> Result<Self> {
        Ok(Self { settings: Arc::new(Settings::new(config, flavor)?), written: config.settings().clone() })
    }
}

impl Connector for CaptureConnector {
    fn tasks(&mut self, _: usize) -> Step<'_, Result<Vec<config_def::Settings>>> {
        Box::pin(async { Ok(vec![self.written.clone()]) })
    }

    fn check(&mut self) -> Step<'_, Vec<Finding>> {
        Box::pin(async {
            let checked = async { database::connect(&self.settings).await?.check().await };
            checked.await.unwrap_or_else(|error| vec![error.into_finding()])
        })
    }

    fn check_offset(&self, partition: &Document, offset: Option<&Document>) -> Result<()> {
        let Some(offset) = offset else { return Ok(()) };
        if *partition != *self.settings.partition() {
            let prefix = &self.settings.prefix;
            return Err(Error::new(format!(
                "the partition of this connector is {{\"server\": \"{prefix}\"}}"
            )));
        }
        let is_number = |key: &str| offset.get(key).is_some_and(serde_json::Value::is_u64);
        match self.settings.flavor {
            Flavor::Postgres if is_number("lsn") => Ok(()),
            Flavor::Postgres => Err(Error::new("the offset needs a number in `lsn`")),
            _ if is_number("pos") && offset.contains_key("file") => Ok(()),
            _ => Err(Error::new("the offset needs `file`, and a number in `pos`")),
        }
    }

    fn exactly_once_support(&self) -> ExactlyOnceSupport {
        ExactlyOnceSupport::Supported
    }

    fn removed(&mut self) -> Step<'_, Vec<String>> {
        Box::pin(async {
            let removed = async { database::connect(&self.settings).await?.remove().await };
            removed.await.unwrap_or_else(|error| {
                vec![format!("the database may keep its log for the connector: {error}")]
            })
        })
    }
}

pub(super) struct Task {
    settings: Arc<Settings>,
    reader: Option<Reader>,
    /// The offset behind the records that were read. A new connection goes on there.
    offset: Option<Document>,
    /// The last offset that the worker was given, and when.
    reported: Option<(Document, Instant)>,
    /// The last offset that the worker has committed.
    committed: Option<Document>,
    /// Whether rows must wait until the worker has committed where the log begins for this connector.
    awaits_commit: bool,
    /// The table without an order of which rows were returned, and no offset yet.
    uncovered: Option<TableId>,
    is_restart: bool,
    is_shown: bool,
    /// How often reading has failed in a row.
    failures: u64,
}

impl Task {
    pub(super) fn new(config: &Config, flavor: Flavor) -> Result<Self> {
        Ok(Self {
            settings: Arc::new(Settings::new(config, flavor)?),
            reader: None,
            offset: None,
            reported: None,
            committed: None,
            awaits_commit: false,
            uncovered: None,
            is_restart: true,
            is_shown: false,
            failures: 0,
        })
    }

    async fn read(&mut self, room: ByteCount) -> Result<()> {
        let reader = match &mut self.reader {
            Some(reader) => reader,
            None => {
                let mut reader = Reader::open(&self.settings, self.offset.as_ref(), self.is_restart).await?;
                self.committed.iter().for_each(|offset| reader.database.confirm(offset));
                // After a crash without an offset, nobody would delete the rows that the first snapshot has sent.
                self.awaits_commit |= self.offset.is_none()
                    && reader.snapshot.is_some()
                    && self.settings.follows_log()
                    && !reader.database.remembers_start();
                (self.offset, self.is_restart) = (reader.offset(), false);
                self.reader = Some(reader);
                return Ok(());
            }
        };
        if self.awaits_commit {
            sleep(Duration::from_millis(20)).await;
            return Ok(());
        }
        reader.fill(usize::try_from(room.0.min(MAX_POLL_BYTES)).unwrap_or(usize::MAX)).await?;
        self.uncovered = reader.snapshot.as_ref().and_then(|snapshot| snapshot.indivisible_table().cloned());
        let Some(offset) = reader.offset() else { return Ok(()) };
        if let Some(last) = reader.events.ready.back_mut() {
            last.record.offset = Some(offset.clone());
            self.reported = Some((offset.clone(), Instant::now()));
        }
        self.offset = Some(offset);
        Ok(())
    }

    /// Drops the connection, and decides whether the next poll may connect again.
    fn give_up(&mut self, error: Error) -> Error {
        self.reader = None;
        self.failures += 1;
        match &self.uncovered {
            _ if !error.is_retriable() => error,
            // Only a new task aborts the transaction that has the table's first rows.
            Some(table) => {
                Error::new(format!("{error}; restart the task, which reads `{table}` from its beginning"))
            }
            None if self.settings.max_retries.is_some_and(|max| self.failures > max) => {
                Error::new(format!("{error}; gave up after {} attempts (errors.max.retries)", self.failures))
            }
            None => error,
        }
    }
}

impl SourceTask for Task {
    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.offset = from.get(&self.settings.partition()).cloned();
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            if self.reader.as_ref().is_none_or(|reader| reader.events.ready.is_empty()) {
                let was_open = self.reader.is_some();
                self.read(room).await.map_err(|error| self.give_up(error))?;
                if was_open {
                    self.failures = 0;
                }
            }
            let Some(Events { ready, .. }) = self.reader.as_mut().map(|reader| &mut reader.events) else {
                return Ok(Vec::new());
            };
            if let Some(bad) = ready.pop_front_if(|event| event.failure.is_some()) {
                return Err(Error::new(bad.failure.unwrap_or_default()).about(bad.record));
            }
            let good = ready.iter().take_while(|event| event.failure.is_none()).count();
            Ok(ready.drain(..good).map(|event| event.record).collect())
        })
    }

    /// The log also moves while no captured table changes. Without these positions, the database would have to keep it.
    fn take_positions(&mut self) -> SourceOffsets {
        let is_idle = self.uncovered.is_none()
            && self.reader.as_ref().is_some_and(|reader| reader.events.ready.is_empty());
        let is_due = |offset: &&Document| {
            let last = self.reported.as_ref();
            last.is_none_or(|(last, at)| at.elapsed() >= self.settings.position_interval && last != *offset)
        };
        let Some(offset) = self.offset.as_ref().filter(|_| is_idle).filter(is_due).cloned() else {
            return SourceOffsets::new();
        };
        self.reported = Some((offset.clone(), Instant::now()));
        [(self.settings.partition(), offset)].into()
    }

    /// Rows of a snapshot are shown. That needs no slot, and takes no lock.
    fn will_be_shown(&mut self) {
        self.is_shown = true;
        Arc::make_mut(&mut self.settings).snapshot_mode = SnapshotMode::InitialOnly;
    }

    fn examples(&mut self) -> Step<'_, Result<Vec<Record>>> {
        Box::pin(async {
            let (mut database, mut events) =
                (database::connect(&self.settings).await?, Events::new(&self.settings));
            for id in database.tables().await? {
                let Some(description) = database.describe(&id).await? else { continue };
                let row =
                    description.columns.iter().map(|column| Raw::Text(column.kind.zero().into())).collect();
                events.read(&mut *database, &mut Table::new(description, &self.settings)?, &row, "true")?;
            }
            Ok(events.ready.into_iter().map(|event| event.record.record).collect())
        })
    }

    fn is_at_end(&self) -> bool {
        let is_done = |reader: &Reader| reader.snapshot.is_none() && reader.events.ready.is_empty();
        self.is_shown && self.reader.as_ref().is_some_and(is_done)
    }

    fn delivered<'a>(&'a mut self, up_to: &'a SourceOffsets) -> Step<'a, Result<()>> {
        if let Some(offset) = up_to.get(&self.settings.partition()) {
            self.reader.iter_mut().for_each(|reader| reader.database.confirm(offset));
            (self.committed, self.awaits_commit) = (Some(offset.clone()), false);
        }
        Box::pin(async { Ok(()) })
    }
}
