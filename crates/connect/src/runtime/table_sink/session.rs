//! What the tables of one sink share: its target, its settings and its status.

use super::records::RecordKind;
use crate::{
    Error, Result,
    progress::Progress,
    runtime::{
        health::Call,
        task::{Command, Context},
    },
};
use client::Cluster;
use connect_api::{
    managed::{TablePhase, TableStatus},
    table_sink::TableTarget,
};
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use table::manifest::Relation;

pub(super) struct Session {
    pub context: Context,
    pub target: Box<dyn TableTarget>,
    pub cluster: Cluster,
    /// The sink's name in statements.
    pub name: String,
    /// `None` if the target keeps tables.
    pub record_kind: Option<RecordKind>,
    /// The minimum time between two rounds of a table.
    pub interval: Duration,
    pub tables: BTreeMap<String, TableProgress>,
}

#[derive(Default)]
pub(super) struct TableProgress {
    pub status: TableStatus,
    /// Since when the target lacks a change, in milliseconds since 1970.
    pub behind_since_ms: Option<i64>,
    /// Why the last round has failed, if that can pass by itself.
    pub outage: Option<String>,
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
    fn shown(&self, now_ms: i64) -> TableStatus {
        let mut status = self.status.clone();
        status
            .warnings
            .extend(self.upstream.warnings.iter().chain(&self.rounding).cloned());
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
        status
    }
}

impl Session {
    pub(super) fn table(&mut self, relation: &Relation) -> &mut TableProgress {
        self.tables
            .entry(relation.name.clone())
            .or_insert_with(|| TableProgress {
                status: TableStatus {
                    name: relation.name.clone(),
                    topic: relation.topic.clone(),
                    ..TableStatus::default()
                },
                behind_since_ms: Some(host::clock::now_ms()),
                ..TableProgress::default()
            })
    }

    /// Shows that a long round gets on, and holds it while the connector is paused.
    pub(super) async fn step(&mut self) -> Result<()> {
        self.report();
        tokio::task::yield_now().await;
        loop {
            match self.context.command() {
                Command::Run => return Ok(()),
                Command::Pause => Context::next_command(&mut self.context.commands).await,
                Command::Stop => return Err(Error::retriable("the task stops")),
            }
        }
    }

    pub(super) fn note_listing(&self, error: Option<&Error>) {
        self.context
            .metrics
            .health()
            .note_call(Instant::now(), Call::Flush, error.map(one_line));
    }

    pub(super) fn report(&self) {
        let now_ms = host::clock::now_ms();
        let mut progress = Progress::default();
        progress
            .tables
            .extend(self.tables.values().map(|it| it.shown(now_ms)));
        progress.lag_time = progress
            .tables
            .iter()
            .filter_map(|it| it.delay_ms)
            .max()
            .map(Duration::from_millis);

        let outage = self
            .tables
            .values()
            .find_map(|it| it.outage.as_ref())
            .map(Error::retriable);
        self.context
            .note_call(Call::Records, progress, outage.as_ref());
    }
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
        table::Error::Dropped => Error::retriable(error.to_string()),
        other => Error::new(other.to_string()),
    }
}
