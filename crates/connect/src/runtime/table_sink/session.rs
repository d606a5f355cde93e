//! What the tables of one sink share: its settings and its status.

use super::records::RecordKind;
use crate::{
    Error, Result,
    config_def::Settings,
    progress::Progress,
    runtime::{
        health::Call,
        metrics::TaskMetrics,
        task::{Command, Context},
    },
};
use client::Cluster;
use connect_api::{
    managed::{self, TablePhase, TableStatus},
    table_sink::INTERVAL,
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};
use table::manifest::Relation;
use tokio::sync::watch;

/// How often a long step renews the status.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);
/// A table names the one that it waits for only after this delay, because most waits are short.
const MIN_SHOWN_WAIT_MS: u64 = 1000;

/// Its clones share the status.
#[derive(Clone)]
pub(super) struct Session {
    shared: Arc<Mutex<Shared>>,
    last_step: Arc<Mutex<Instant>>,
    pub cluster: Cluster,
    pub metrics: Arc<TaskMetrics>,
    /// How long one call of the target may take.
    pub stall: Option<Duration>,
    /// The sink's name in statements.
    pub name: String,
    /// `None` if the target keeps tables.
    pub record_kind: Option<RecordKind>,
    /// The minimum time between two rounds of a table.
    pub interval: Duration,
}

struct Shared {
    context: Context,
    tables: BTreeMap<String, TableProgress>,
    /// Says that a job gets no answer.
    silence: Option<String>,
    /// The table that all others wait for.
    awaited: Option<String>,
    last_report: Instant,
    /// Whether a table was updated since then.
    has_news: bool,
}

#[derive(Default)]
pub(super) struct TableProgress {
    pub status: TableStatus,
    /// Since when the target lacks a change, in milliseconds since 1970.
    pub behind_since_ms: Option<i64>,
    /// Why the last round has failed, if that can pass by itself.
    pub outage: Option<String>,
    /// The same, if it concerns only this table.
    pub obstacle: Option<String>,
    pub upstream: Upstream,
    /// Says that an option has rounded a value, since the task began or the table was copied.
    pub rounding: Option<String>,
}

/// What is wrong with a relation before it reaches the sink.
#[derive(Clone, Default)]
pub(super) struct Upstream {
    /// Why it gets no more changes.
    pub error: Option<String>,
    pub warnings: Vec<String>,
}

impl TableProgress {
    fn shown(&self, now_ms: i64, awaited: Option<&str>) -> TableStatus {
        let mut status = self.status.clone();
        status
            .warnings
            .extend(self.upstream.warnings.iter().chain(&self.rounding).cloned());
        if let Some(obstacle) = &self.obstacle {
            status.warnings.insert(0, obstacle.clone());
        }
        if let Some(error) = &self.upstream.error {
            status.phase = TablePhase::Stopped;
            status.error.get_or_insert_with(|| error.clone());
        }

        // A table that fails may not even have looked for changes.
        let is_working = status.error.is_none() && self.outage.is_none();
        let delay_ms = self
            .behind_since_ms
            .map(|since| u64::try_from(now_ms - since).unwrap_or(0));
        status.delay_ms = delay_ms.or(is_working.then_some(0));

        let is_waiting = is_working && delay_ms.is_some_and(|it| it >= MIN_SHOWN_WAIT_MS);
        if let Some(table) = awaited.filter(|it| is_waiting && *it != status.name) {
            status.warnings.insert(0, wait_for(table));
        }
        status
    }
}

impl Session {
    pub(super) fn new(context: Context, cluster: &Cluster, settings: &Settings) -> Self {
        let setting = |key: &str| settings.get(key).map_or("", String::as_str);
        Self {
            last_step: Arc::new(Mutex::new(Instant::now())),
            cluster: cluster.clone(),
            metrics: Arc::clone(&context.metrics),
            stall: context.stall,
            name: setting(managed::NAME).to_owned(),
            record_kind: RecordKind::of(settings),
            interval: Duration::from_millis(setting(INTERVAL).parse().unwrap_or(0)),
            shared: Arc::new(Mutex::new(Shared {
                context,
                tables: BTreeMap::new(),
                silence: None,
                awaited: None,
                last_report: Instant::now(),
                has_news: false,
            })),
        }
    }

    /// Returns a clone that counts its own steps.
    pub(super) fn for_job(&self) -> Self {
        Self {
            last_step: Arc::new(Mutex::new(Instant::now())),
            ..self.clone()
        }
    }

    pub(super) fn since_last_step(&self) -> Duration {
        lock(&self.last_step).elapsed()
    }

    pub(super) fn add_table(&self, relation: &Relation) {
        let progress = TableProgress {
            status: TableStatus {
                name: relation.name.clone(),
                topic: relation.topic.clone(),
                ..TableStatus::default()
            },
            behind_since_ms: Some(host::clock::now_ms()),
            ..TableProgress::default()
        };
        lock(&self.shared)
            .tables
            .insert(relation.name.clone(), progress);
    }

    pub(super) fn remove_table(&self, name: &str) {
        lock(&self.shared).tables.remove(name);
    }

    /// Reads or changes the status of a table, unless the sink no longer has that.
    pub(super) fn update<T: Default>(
        &self,
        table: &str,
        change: impl FnOnce(&mut TableProgress) -> T,
    ) -> T {
        let mut shared = lock(&self.shared);
        shared.has_news = true;
        shared.tables.get_mut(table).map(change).unwrap_or_default()
    }

    pub(super) fn has_news(&self) -> bool {
        lock(&self.shared).has_news
    }

    pub(super) fn command(&self) -> Command {
        lock(&self.shared).context.command()
    }

    pub(super) fn commands(&self) -> watch::Receiver<Command> {
        lock(&self.shared).context.commands.clone()
    }

    /// Shows that a long round gets on, and holds it while the connector is paused.
    pub(super) async fn step(&self) -> Result<()> {
        self.step_without_pause().await;
        loop {
            let mut commands = self.commands();
            match self.command() {
                Command::Run => return Ok(()),
                Command::Pause => Context::next_command(&mut commands).await,
                Command::Stop => return Err(Error::retriable("the task stops")),
            }
            *lock(&self.last_step) = Instant::now();
        }
    }

    pub(super) async fn step_without_pause(&self) {
        *lock(&self.last_step) = Instant::now();
        self.command();
        if lock(&self.shared).last_report.elapsed() >= REPORT_INTERVAL {
            self.report();
        }
        tokio::task::yield_now().await;
    }

    /// Counts the rows of a write that began at this time.
    pub(super) fn count_rows(&self, count: usize, began: Instant) {
        self.metrics.read.add(count as u64);
        self.metrics.put(count, began.elapsed());
    }

    pub(super) fn note_topic(&self, topic: &str) {
        lock(&self.shared).context.report_topic(topic);
    }

    pub(super) fn note_stop(&self, table: &str) {
        let task = lock(&self.shared).context.id.clone();
        tracing::error!(%task, table, "the table has stopped; SHOW SINK says why");
    }

    pub(super) fn note_silence(&self, silence: Option<String>) {
        lock(&self.shared).silence = silence;
    }

    pub(super) fn note_awaited(&self, table: Option<&str>) {
        let mut shared = lock(&self.shared);
        // The delays of the other tables grow meanwhile.
        shared.has_news |= table.is_some() || shared.awaited.is_some();
        shared.awaited = table.map(str::to_owned);
    }

    pub(super) fn note_listing(&self, error: Option<&Error>) {
        self.metrics
            .health()
            .note_call(Instant::now(), Call::Flush, error.map(one_line));
    }

    pub(super) fn report(&self) {
        let mut shared = lock(&self.shared);
        shared.last_report = Instant::now();
        shared.has_news = false;

        let now_ms = host::clock::now_ms();
        let awaited = shared.awaited.as_deref();
        let mut progress = Progress::default();
        progress
            .tables
            .extend(shared.tables.values().map(|it| it.shown(now_ms, awaited)));
        progress.lag_time = progress
            .tables
            .iter()
            .filter_map(|it| it.delay_ms)
            .max()
            .map(Duration::from_millis);

        let outage = shared.tables.values().find_map(|it| it.outage.as_ref());
        let outage = outage.or(shared.silence.as_ref()).map(Error::retriable);
        shared
            .context
            .note_call(Call::Records, progress, outage.as_ref());
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Says why a table that is well does not go on.
pub(super) fn wait_for(table: &str) -> String {
    format!("it waits for the table `{table}`, so that readers see whole transactions")
}

pub(super) fn one_line(error: &Error) -> String {
    error.trace().replace("\nCaused by", "")
}

/// Tells an outage of Kafka from what is wrong with one table.
pub(super) fn read_error(error: table::Error) -> Error {
    match error {
        table::Error::Cluster(cause) => Error::retriable("cannot read from Kafka").because(cause),
        table::Error::Disk(cause) => {
            Error::new("cannot keep the changes; check the space in TMPDIR").because(cause)
        }
        // The manifest follows the journal a moment later.
        table::Error::Dropped => Error::blocked(error.to_string()),
        other => Error::new(other.to_string()),
    }
}
