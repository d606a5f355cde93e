//! Reads the snapshot and the log through one connection. After any error it is dropped, and the
//! next one begins at the last offset.

use super::{
    cascades,
    database::{self, Change, Database, Entry, GAP, Operation, Review, rows},
    drift,
    events::Events,
    hiding,
    incremental::{Incremental, is_watermark},
    migrated::Migrated,
    settings::{Settings, SnapshotMode},
    shared_keys::WrittenRows,
    signals::{Signal, SignalChannel, SignalTopic},
    snapshot::{Progress, Snapshot},
    table::{Table, size},
};
use connect_api::{Error, Result, loss::AcceptedLosses, progress, record::Document};
use futures_util::FutureExt;
use std::{collections::HashMap, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep_until, timeout_at};

pub(super) const GENERATION: &str = "mainstem_generation";
/// How long a poll waits for a change.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// A poll ends after so many entries, also if none of them is captured.
const MAX_ENTRIES: usize = 50_000;

const REVIEW_INTERVAL: Duration = Duration::from_secs(10);
/// A large catalog is reviewed less often: the pause is so many times as long as the review.
const REVIEW_PAUSE_FACTOR: u32 = 20;

/// Why a reader is opened.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Occasion {
    /// `snapshot.mode=always` takes its snapshot only then.
    Start,
    Reconnect,
    /// A loss was accepted, so the position in the offset no longer counts.
    Recovery {
        skips_log: bool,
    },
}

pub(super) struct Reader {
    settings: Arc<Settings>,
    pub(super) database: Box<dyn Database>,
    pub(super) events: Events,
    pub(super) snapshot: Option<Snapshot>,
    incremental: Incremental,
    signals: Option<SignalTopic>,
    /// The tables of the log, by its numbers.
    tables: HashMap<u32, Table>,
    written_rows: WrittenRows,
    heartbeat_at: Option<Instant>,
    /// The size of the rows in `events`.
    bytes: usize,
    pub(super) generation: String,
    review: Review,
    review_at: Instant,
    /// How long the log was awaited since its last message.
    pub(super) silence: Duration,
    lag: Option<Duration>,
    snapshot_rows: u64,
}

impl Reader {
    pub(super) async fn open(
        settings: &Arc<Settings>,
        mut offset: Option<&Document>,
        occasion: Occasion,
    ) -> Result<Self> {
        let mode = settings.snapshot_mode;
        let mut database = database::connect(settings).await?;
        let topic = settings
            .signal_topic
            .as_ref()
            .filter(|_| settings.follows_log());
        let signals = topic.map(|topic| {
            SignalTopic::open(
                SignalChannel::new(&settings.config, &settings.prefix, topic),
                offset,
            )
        });

        if let Occasion::Recovery { skips_log } = occasion {
            offset = None;
            if skips_log {
                database.skip_log().await?;
            }
        }

        if let Some(stored) = offset.filter(|_| settings.follows_log())
            && let Some(gap) = database.gap(stored).await?
        {
            return Err(Error::loss(GAP, gap));
        }

        let progress = match (mode, offset) {
            (SnapshotMode::NoData, _) => None,
            (_, None) if matches!(occasion, Occasion::Recovery { .. }) => {
                Some(Progress::after_loss())
            }
            (_, None) => Some(Progress::default()),
            (SnapshotMode::Always, Some(offset)) if occasion == Occasion::Start => {
                Some(Progress::of(offset).unwrap_or_default())
            }
            (_, Some(offset)) => Progress::of(offset),
        };
        if progress.as_ref().is_some_and(Progress::is_at_beginning) && settings.snapshots_all() {
            *settings.report.migrated() = Migrated::default();
        }
        if settings.follows_log() {
            drift::begin(&mut *database, settings).await?;
        }
        database.start(offset, progress.is_some()).await?;
        hiding::check_rules(settings).await?;

        let tables = database.tables().await?;
        if tables.is_empty() {
            tracing::warn!(
                connector = settings.name,
                "no table is captured so far; check table.include.list"
            );
        }

        let names: Vec<_> = tables.iter().map(ToString::to_string).collect();
        for pattern in settings.tables.include.unmatched(&names) {
            tracing::warn!(
                connector = settings.name,
                "`{pattern}` in table.include.list matches no captured table"
            );
        }

        Ok(Self {
            snapshot: progress.map(|progress| Snapshot::new(settings, tables, progress)),
            database,
            events: Events::new(settings),
            incremental: Incremental::new(settings, offset),
            signals,
            tables: HashMap::new(),
            written_rows: WrittenRows::default(),
            heartbeat_at: settings.heartbeat_interval.map(|_| Instant::now()),
            bytes: 0,
            generation: String::new(),
            review: Review::default(),
            review_at: Instant::now(),
            silence: Duration::ZERO,
            lag: None,
            snapshot_rows: 0,
            settings: Arc::clone(settings),
        })
    }

    /// Returns where to go on after all events so far. `None` in the middle of a table that has no
    /// order.
    pub(super) fn offset(&self) -> Option<Document> {
        let mut offset = self.database.offset();
        offset.insert(GENERATION.to_owned(), self.generation.as_str().into());
        if let Some(snapshot) = &self.snapshot {
            if snapshot.indivisible_table().is_some() {
                return None;
            }
            snapshot.store(&mut offset);
        }
        self.incremental.store(&mut offset);
        self.settings.report.migrated().store(&mut offset);
        self.settings.known_columns.store(&mut offset);
        self.signals
            .iter()
            .for_each(|signals| signals.store(&mut offset));
        Some(offset)
    }

    /// Whether a snapshot runs, whose queries may take long.
    pub(super) fn reads_tables(&self) -> bool {
        self.snapshot.is_some() || self.incremental.remaining_tables() > 0
    }

    pub(super) fn add_to(&self, progress: &mut progress::Progress) {
        (progress.lag_time, progress.lag_bytes) = (self.lag, self.review.lag_bytes);
        progress.urgent.extend(self.review.blocked_writes.clone());
        progress.gauges.extend([
            (
                "snapshot_remaining_tables",
                self.snapshot.as_ref().map_or(0, Snapshot::remaining_tables) as u64,
            ),
            ("snapshot_rows", self.snapshot_rows),
            (
                "incremental_snapshot_remaining_tables",
                self.incremental.remaining_tables() as u64,
            ),
        ]);
        progress.gauges.extend(
            self.review
                .retained_bytes
                .map(|bytes| ("retained_log_bytes", bytes)),
        );
    }

    async fn review_if_due(&mut self) -> Result<()> {
        let began = Instant::now();
        if self.snapshot.is_none() && self.review_at <= began {
            self.review = self.database.review().await?;
            self.settings.report.set_findings(&self.review.findings);
            self.incremental.add_tables(&self.review.new_tables);
            if !self.review.unlogged_tables.is_empty() {
                self.settings.report.warn(self.describe_unlogged_tables());
            }
            drift::note_cascades(&mut *self.database, &self.settings).await?;
            drift::note_migrations(&mut *self.database, &self.settings).await?;
            hiding::check_column_numbers(&mut *self.database, None, &self.settings).await?;
            self.review_at =
                Instant::now() + REVIEW_INTERVAL.max(began.elapsed() * REVIEW_PAUSE_FACTOR);
        }
        Ok(())
    }

    /// Fails while the settings ask for an unlogged table, unless somebody has accepted that for it.
    /// No snapshot would help, so this loss does not end the generation.
    pub(super) fn check_unlogged_tables(&self, accepted: &AcceptedLosses) -> Result<()> {
        if self.settings.tolerates_divergence {
            return Ok(());
        }

        for table in &self.review.unlogged_tables {
            let id = format!("unlogged-{table}");
            if !accepted.contains(&id) {
                let problem = self.describe_unlogged_tables();
                let message =
                    format!("{problem}. If that is accepted, the task goes on without `{table}`");
                return Err(Error::loss(&id, message));
            }
        }
        Ok(())
    }

    fn describe_unlogged_tables(&self) -> String {
        let tables = &self.review.unlogged_tables;
        let names = Vec::from_iter(tables.iter().map(|id| format!("`{id}`"))).join(", ");
        format!(
            "the changes of unlogged tables are not captured; exclude them, or set them LOGGED and \
             take an incremental snapshot: {names:.500}"
        )
    }

    /// Adds the next events. It waits for a while if there are none.
    pub(super) async fn fill(&mut self, max_bytes: usize) -> Result<()> {
        self.bytes = 0;
        if self.snapshot.is_some() && !self.database.is_before_snapshot() {
            return self.read_snapshot(max_bytes).await;
        }

        let deadline = Instant::now() + MAX_WAIT;
        if !self.settings.follows_log() {
            sleep_until(deadline).await;
            return Ok(());
        }

        self.database.follow().await?;
        self.review_if_due().await?;
        self.beat().await?;
        while let Some(signal) = self.signals.as_mut().and_then(SignalTopic::try_next) {
            self.incremental
                .signal(&mut *self.database, &mut self.events, signal)
                .await?;
        }

        let deadline = self
            .heartbeat_at
            .filter(|_| self.snapshot.is_none())
            .map_or(deadline, |at| at.min(deadline));
        let mut has_changes = false;
        for _ in 0..MAX_ENTRIES {
            if self.is_full(max_bytes)
                || self.snapshot.is_some() && !self.database.is_before_snapshot()
            {
                break;
            }

            if self.snapshot.is_none() && self.incremental.wants_chunk() {
                self.incremental.select_chunk(&mut *self.database).await?;
            }
            if self
                .incremental
                .send_if_due(&mut *self.database, &mut self.events)?
            {
                break;
            }

            let arrived = match self.database.wait().now_or_never() {
                None if self.events.ready.is_empty() => {
                    let began = Instant::now();
                    let arrived = timeout_at(deadline, self.database.wait()).await.ok();
                    self.silence += began.elapsed().min(MAX_WAIT);
                    arrived
                }
                arrived => arrived,
            };

            let Some(arrived) = arrived else { break };
            arrived?;
            self.silence = Duration::ZERO;
            let entry = self.database.next().await?;
            has_changes |= !matches!(entry, Entry::Nothing);
            self.read_entry(entry).await?;
        }

        let age = database::now().saturating_sub(self.database.commit_time());
        self.lag = match has_changes {
            true => Some(Duration::from_micros(age.try_into().unwrap_or(0))),
            false => (self.review.lag_bytes == Some(0)).then_some(Duration::ZERO),
        };
        Ok(())
    }

    fn is_full(&self, max_bytes: usize) -> bool {
        self.events.ready.len() >= self.settings.batch_records || self.bytes > max_bytes
    }

    async fn read_snapshot(&mut self, max_bytes: usize) -> Result<()> {
        while !self.is_full(max_bytes)
            && let Some(snapshot) = &mut self.snapshot
        {
            let count = self.events.ready.len();
            let (bytes, successor) = snapshot.read(&mut *self.database, &mut self.events).await?;
            self.bytes += bytes;
            self.snapshot_rows += u64::from(bytes > 0);
            self.cover_before_failure(count);
            if let Some(snapshot) = &mut self.snapshot {
                snapshot.advance(successor);
            }

            if self
                .snapshot
                .take_if(|snapshot| snapshot.is_finished())
                .is_some()
            {
                tracing::info!(connector = self.settings.name, "the snapshot is complete");
                self.database.end_snapshot().await?;
            }
        }
        Ok(())
    }

    /// Gives the first `count` events an offset if a failure follows them. Otherwise each restart
    /// would send them again.
    fn cover_before_failure(&mut self, count: usize) {
        if count > 0
            && self
                .events
                .ready
                .get(count)
                .is_some_and(|event| event.failure.is_some())
        {
            self.events.ready[count - 1].record.offset = self.offset();
        }
    }

    async fn beat(&mut self) -> Result<()> {
        if self.snapshot.is_none() && self.heartbeat_at.is_some_and(|at| at <= Instant::now()) {
            self.heartbeat_at = self
                .settings
                .heartbeat_interval
                .map(|interval| Instant::now() + interval);
            if let Some(sql) = &self.settings.heartbeat_query {
                rows(&mut *self.database, sql).await.map_err(|error| {
                    match error.is_retriable() {
                        true => error,
                        false => Error::new(format!("heartbeat.action.query has failed: {error}")),
                    }
                })?;
            }
            self.events.heartbeat();
        }
        Ok(())
    }

    async fn read_entry(&mut self, entry: Entry) -> Result<()> {
        let count = self.events.ready.len();
        let database = &mut *self.database;
        match entry {
            Entry::Nothing | Entry::Alteration(_) | Entry::Unreadable(_) => {}
            Entry::Table(number, description) => {
                if !self.tables.contains_key(&number)
                    && self
                        .tables
                        .values()
                        .any(|known| *known.id() == description.id)
                {
                    self.settings.report.note_moved_rows(&description.id);
                }

                let table = Table::new(*description, &self.settings)?;
                if hiding::has_hidden_columns(number, &self.settings) {
                    hiding::check_column_numbers(database, Some(table.id()), &self.settings)
                        .await?;
                }
                self.tables.insert(number, table);
                self.written_rows.forget_table(number);
            }
            Entry::Begin => self.events.begin(database),
            Entry::Commit => {
                self.written_rows.clear();
                self.events.commit(database);
            }
            Entry::Change(change) => self.change(change).await?,
            Entry::Truncate(number) => {
                if let Some(table) = self
                    .tables
                    .get(&number)
                    .filter(|table| self.settings.captures(table.id()))
                {
                    self.incremental.truncate(table.id());
                    self.events.truncate(database, table);
                }
            }
            Entry::Message { prefix, content } => self.events.message(database, &prefix, &content),
            Entry::SchemaChange { table, ddl } => self.events.schema_change(database, &table, &ddl),
        }

        // They were made all the same, so that the events of the transaction are counted.
        if self.database.is_repeated() {
            self.events.ready.truncate(count);
        }

        self.database.advance();
        Ok(())
    }

    async fn change(&mut self, mut change: Change) -> Result<()> {
        change.fill_unchanged();
        if let Some(table) = self.tables.get(&change.table) {
            cascades::note_change(&self.settings, &table.description, &change);
            self.written_rows
                .note_change(&self.settings, table, &change);
        }

        let Change {
            table: number,
            operation,
            before,
            after,
            ..
        } = change;
        let unknown = || {
            Error::new(format!(
                "the log has a row of the table {number} without its columns"
            ))
        };
        let table = self.tables.get_mut(&number).ok_or_else(unknown)?;

        if before
            .iter()
            .chain(&after)
            .any(|row| row.len() != table.description.columns.len())
        {
            return Err(unknown());
        }

        let before = before.as_ref();
        let after = after.as_ref();
        let count = self.events.ready.len();
        self.bytes += before.into_iter().chain(after).map(size).sum::<usize>();

        let is_signal = self.settings.signal_table.as_ref() == Some(table.id());
        // Without a key, nobody could tell that the snapshot's row is the same one.
        let is_in_snapshot = !table.has_key()
            && self
                .snapshot
                .as_ref()
                .is_some_and(|it| it.will_read(table.id()));

        // The row may have been deleted in the gap, and would then stay in the copy for good.
        let is_stale = after.is_some()
            && self.snapshot.as_ref().is_some_and(|it| {
                it.follows_loss
                    && self.database.is_before_gap(table.id())
                    && it.will_read_whole(table.id())
            });
        if is_stale && !self.database.is_repeated() {
            self.settings.report.note_skipped_before_gap(table.id());
        }

        let is_hidden = is_signal
            && (!self.settings.captures(table.id()) || after.or(before).is_some_and(is_watermark));
        if !is_hidden && !is_in_snapshot && !is_stale {
            self.events
                .change(&mut *self.database, table, before, after, operation)?;
            self.incremental.replace(
                &table.description,
                before,
                after,
                self.events.ready.len() > count,
            );
            self.cover_before_failure(count);
        }

        if let Some(row) = after
            .filter(|_| is_signal && operation == Operation::Create && !self.database.is_repeated())
        {
            let signal = Signal::of_row(row);
            if self.settings.obeys_signal_table || is_watermark(row) {
                self.incremental
                    .signal(&mut *self.database, &mut self.events, signal)
                    .await?;
            } else {
                let id = signal.id;
                tracing::warn!(
                    connector = self.settings.name,
                    "the signal `{id}` is ignored: signal.enabled.channels lacks `source`"
                );
            }
        }
        Ok(())
    }
}
