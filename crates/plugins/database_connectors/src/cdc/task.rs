//! The one task of a connector: it connects, hands out the events of its reader, and connects again
//! after an outage.
//!
//! Each offset has a generation, which names the unbroken series of changes that it belongs to. A
//! loss ends the generation, and is named after it. So accepting a loss counts wherever the last
//! commit was, and covers no later loss.

use super::{
    database::{self, DIVERGENCE, GAP, IMPASSABLE_GAP},
    events::Events,
    flavor::Flavor,
    hiding,
    migrated::Migrated,
    names::TableId,
    reader::{GENERATION, Occasion, Reader},
    settings::{Settings, SnapshotMode},
    table::{Raw, Table},
};
use client::ByteCount;
use connect_api::{
    Error, Result,
    config_def::Config,
    connector::{SourceTask, Step},
    loss::AcceptedLosses,
    progress::{Progress, SILENCE_TIMEOUT},
    record::{Document, Record, SourceOffsets, SourceRecord},
};
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use std::{sync::Arc, time::Duration};
use tokio::time::{Instant, sleep, timeout};

/// A poll ends at this size of its rows.
const MAX_POLL_BYTES: usize = 4 << 20;
const COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The query of a snapshot may have to sort, or to wait for a lock.
const SNAPSHOT_TIMEOUT_FACTOR: u32 = 6;
const MAX_SILENCE_TIMEOUT: Duration = Duration::from_secs(3600);

pub(super) struct Task {
    settings: Arc<Settings>,
    phase: Phase,
    /// The offset behind the records that were read. A new connection goes on there.
    offset: Option<Document>,
    /// The last offset that the worker was given, and when.
    reported: Option<(Document, Instant)>,
    /// The last offset that the worker has committed.
    committed: Option<Document>,
    is_preview: bool,
    /// How many polls have failed in a row. A connection that only opens does not end the series.
    failures: u64,
    generation: String,
    accepted: AcceptedLosses,
    last_contact: Option<Instant>,
    /// It doubles after each timeout until records come, because a server is also silent while it
    /// skips much log.
    silence_timeout: Duration,
}

enum Phase {
    Connecting(Occasion),
    /// Rows wait until the worker has committed where the log begins for this connector. After a
    /// crash without that offset, nobody would delete the rows that the first snapshot has sent.
    AwaitingFirstCommit(Reader),
    Reading {
        reader: Reader,
        /// The table without an order of which rows were returned, and no offset yet.
        uncovered: Option<TableId>,
    },
}

impl Task {
    pub(super) fn new(config: &Config, flavor: Flavor) -> Result<Self> {
        Ok(Self {
            settings: Arc::new(Settings::new(config, flavor)?),
            phase: Phase::Connecting(Occasion::Start),
            generation: new_generation(),
            accepted: AcceptedLosses::default(),
            last_contact: None,
            silence_timeout: SILENCE_TIMEOUT,
            offset: None,
            reported: None,
            committed: None,
            is_preview: false,
            failures: 0,
        })
    }

    /// Does the next step of the present phase.
    async fn step(&mut self, room: ByteCount) -> Result<()> {
        match &mut self.phase {
            &mut Phase::Connecting(occasion) => return self.connect(occasion).await,
            Phase::AwaitingFirstCommit(_) => sleep(COMMIT_POLL_INTERVAL).await,
            Phase::Reading { reader, .. } if !reader.events.ready.is_empty() => {}
            Phase::Reading { reader, uncovered } => {
                let limit = self.silence_timeout;
                let left = match (reader.reads_tables(), &uncovered) {
                    (false, _) => limit.saturating_sub(reader.silence),
                    (true, None) => limit * SNAPSHOT_TIMEOUT_FACTOR,
                    // A new connection could not go on there.
                    (true, Some(_)) => Duration::MAX,
                };
                let filled = timeout(left, reader.fill(room.as_usize().min(MAX_POLL_BYTES))).await;

                if filled.ok().transpose()?.is_none() || reader.silence >= limit {
                    self.silence_timeout = MAX_SILENCE_TIMEOUT.min(limit * 2);
                    return Err(Error::retriable(format!(
                        "the database has sent nothing for at least {} s",
                        limit.as_secs()
                    )));
                }

                check_divergence(&self.settings)?;
                self.last_contact = Instant::now().checked_sub(reader.silence);
                *uncovered = reader
                    .snapshot
                    .as_ref()
                    .and_then(|snapshot| snapshot.indivisible_table().cloned());

                if let Some(offset) = reader.offset() {
                    if let Some(last) = reader.events.ready.back_mut() {
                        last.record.offset = Some(offset.clone());
                        self.reported = Some((offset.clone(), Instant::now()));
                        self.silence_timeout = SILENCE_TIMEOUT;
                    }
                    self.offset = Some(offset);
                }
            }
        }

        self.failures = 0;
        Ok(())
    }

    async fn connect(&mut self, occasion: Occasion) -> Result<()> {
        let mut reader = Reader::open(&self.settings, self.offset.as_ref(), occasion).await?;
        if matches!(occasion, Occasion::Recovery { .. }) {
            // The new snapshot covers what was found so far.
            self.settings.report.take_divergence();
            (self.generation, self.offset, self.reported, self.committed) =
                (new_generation(), None, None, None);
        }
        check_divergence(&self.settings)?;

        reader.generation.clone_from(&self.generation);
        // A new connection does not end the silence, because the server can still refuse its log.
        self.last_contact.get_or_insert_with(Instant::now);
        if let Some(committed) = &self.committed {
            reader.database.confirm(committed);
        }

        let is_first_snapshot = self.offset.is_none() && reader.snapshot.is_some();
        self.offset = reader.offset();
        self.phase = if is_first_snapshot
            && self.settings.follows_log()
            && !reader.database.remembers_start()
        {
            Phase::AwaitingFirstCommit(reader)
        } else {
            Phase::Reading {
                reader,
                uncovered: None,
            }
        };
        Ok(())
    }

    fn loss_id(&self, kind: &str) -> String {
        format!("{kind}-{}", self.generation)
    }

    fn recover(&mut self, kind: &str) {
        self.settings.report.take_divergence();
        self.phase = Phase::Connecting(Occasion::Recovery {
            skips_log: kind != GAP,
        });
    }

    /// Fails for good, unless the settings ask for a new snapshot after a gap.
    fn handle_loss(&mut self, kind: &str, reason: &Error) -> Error {
        let sequel = match self.settings.snapshot_mode {
            SnapshotMode::WhenNeeded | SnapshotMode::Always if kind != DIVERGENCE => {
                let message = format!("a new snapshot follows, and deletes are lost: {reason}");
                self.settings.report.warn(message.clone());
                self.recover(kind);
                return Error::retriable(message);
            }
            SnapshotMode::NoData => "the task goes on without them",
            _ => "a new snapshot follows, which deletes no rows from the topics",
        };
        self.phase = Phase::Connecting(Occasion::Reconnect);
        Error::loss(
            &self.loss_id(kind),
            format!("changes would be lost: {reason}. If that is accepted, {sequel}"),
        )
    }

    /// Drops the connection, and decides whether the next poll may connect again.
    fn disconnect(&mut self, error: Error) -> Error {
        if let Some(kind) = error.loss_id() {
            return self.handle_loss(kind, &error);
        }
        let next = Phase::Connecting(if let Phase::Connecting(occasion) = self.phase {
            occasion
        } else {
            Occasion::Reconnect
        });
        self.failures += 1;

        match std::mem::replace(&mut self.phase, next) {
            _ if !error.is_retriable() => error,
            // Only a new task aborts the transaction that has the table's first rows.
            Phase::Reading {
                uncovered: Some(table),
                ..
            } => Error::new(format!(
                "{error}; restart the task, which reads `{table}` from its beginning"
            )),
            _ if self
                .settings
                .max_retries
                .is_some_and(|max| self.failures > max) =>
            {
                Error::new(format!(
                    "{error}; gave up after {} attempts (errors.max.retries)",
                    self.failures
                ))
            }
            _ => error,
        }
    }
}

fn check_divergence(settings: &Settings) -> Result<()> {
    match settings.report.take_divergence() {
        Some(reason) if !settings.tolerates_divergence => Err(Error::loss(
            DIVERGENCE,
            format!(
                "{reason} (for sinks that apply truncates, set skipped.operations=none; with `t`, \
                 the task goes on in such cases, and copies keep their rows)"
            ),
        )),
        _ => Ok(()),
    }
}

fn new_generation() -> String {
    format!("{:x}", rand::random::<u64>())
}

/// An offset of Debezium or of an earlier release gets the same generation at each start.
fn generation_of(offset: &Document) -> String {
    let derived = || {
        format!(
            "{:x}",
            checksum(Crc64Nvme, &serde_json::to_vec(offset).unwrap_or_default())
        )
    };
    offset
        .get(GENERATION)
        .and_then(|it| it.as_str())
        .map_or_else(derived, str::to_owned)
}

impl SourceTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn progress(&self) -> Progress {
        let mut progress = Progress::default();
        self.settings.report.add_to(&mut progress);
        if !matches!(self.phase, Phase::AwaitingFirstCommit(_)) {
            progress.last_contact = self.last_contact.map(Instant::into_std);
        }
        if let Phase::Reading { reader, .. } = &self.phase {
            reader.add_to(&mut progress);
        }
        progress
    }

    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        self.offset = from.get(&self.settings.partition()).cloned();
        *self.settings.report.migrated() =
            self.offset.as_ref().map(Migrated::of).unwrap_or_default();
        hiding::restore(self.offset.as_ref(), &self.settings);
        self.generation = self
            .offset
            .as_ref()
            .map_or_else(new_generation, generation_of);
        if let Some(kind) = [DIVERGENCE, IMPASSABLE_GAP, GAP]
            .into_iter()
            .find(|kind| self.accepted.contains(&self.loss_id(kind)))
        {
            self.recover(kind);
        }
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            self.step(room)
                .await
                .map_err(|error| self.disconnect(error))?;
            self.settings.check_patterns()?;
            let Phase::Reading { reader, .. } = &mut self.phase else {
                return Ok(Vec::new());
            };
            reader.check_unlogged_tables(&self.accepted)?;

            let ready = &mut reader.events.ready;
            if let Some(bad) = ready.pop_front_if(|event| event.failure.is_some()) {
                return Err(Error::new(bad.failure.unwrap_or_default()).about(bad.record));
            }
            let good = ready
                .iter()
                .take_while(|event| event.failure.is_none())
                .count();
            Ok(ready.drain(..good).map(|event| event.record).collect())
        })
    }

    /// The log also moves while no captured table changes. Without these positions, the database
    /// would have to keep it.
    fn take_positions(&mut self) -> SourceOffsets {
        let is_idle = match &self.phase {
            Phase::Connecting(_) => false,
            Phase::AwaitingFirstCommit(_) => true,
            Phase::Reading { reader, uncovered } => {
                uncovered.is_none() && reader.events.ready.is_empty()
            }
        };

        let is_due = |offset: &&Document| {
            let last = self.reported.as_ref();
            last.is_none_or(|(last, at)| {
                at.elapsed() >= self.settings.position_interval && last != *offset
            })
        };

        let Some(offset) = self
            .offset
            .as_ref()
            .filter(|_| is_idle)
            .filter(is_due)
            .cloned()
        else {
            return SourceOffsets::new();
        };

        self.reported = Some((offset.clone(), Instant::now()));
        [(self.settings.partition(), offset)].into()
    }

    /// Rows of a snapshot are shown. That needs no slot, and takes no lock.
    fn will_be_shown(&mut self) {
        self.is_preview = true;
        Arc::make_mut(&mut self.settings).snapshot_mode = SnapshotMode::InitialOnly;
    }

    fn examples(&mut self) -> Step<'_, Result<Vec<Record>>> {
        Box::pin(async {
            let mut database = database::connect(&self.settings).await?;
            let mut events = Events::new(&self.settings);
            for id in database.tables().await? {
                let Some(description) = database.describe(&id).await? else {
                    continue;
                };
                let row = description
                    .columns
                    .iter()
                    .map(|column| Raw::Text(column.kind.zero().into()))
                    .collect();
                events.read(
                    &mut *database,
                    &mut Table::new(description, &self.settings)?,
                    &row,
                    "true",
                )?;
            }

            Ok(events
                .ready
                .into_iter()
                .map(|event| event.record.record)
                .collect())
        })
    }

    fn is_at_end(&self) -> bool {
        let Phase::Reading { reader, .. } = &self.phase else {
            return false;
        };
        self.is_preview && reader.snapshot.is_none() && reader.events.ready.is_empty()
    }

    fn delivered<'a>(&'a mut self, up_to: &'a SourceOffsets) -> Step<'a, Result<()>> {
        if let Some(offset) = up_to
            .get(&self.settings.partition())
            .filter(|it| generation_of(it) == self.generation)
        {
            self.committed = Some(offset.clone());
            self.phase =
                match std::mem::replace(&mut self.phase, Phase::Connecting(Occasion::Reconnect)) {
                    Phase::AwaitingFirstCommit(reader) => Phase::Reading {
                        reader,
                        uncovered: None,
                    },
                    unchanged => unchanged,
                };
            if let Phase::Reading { reader, .. } = &mut self.phase {
                reader.database.confirm(offset);
            }
        }
        Box::pin(async { Ok(()) })
    }
}
