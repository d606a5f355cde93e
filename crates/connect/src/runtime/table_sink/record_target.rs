//! Delivers tables through a sink that takes only records, with one of its tasks for each table.
//!
//! Such sinks skip or refuse an offset that they have seen. But a round has no order of offsets,
//! and a copy repeats them. So records are numbered anew, from the clock's microseconds on, and a
//! round that is repeated after a crash arrives again. The bookmarks are in the worker's store of
//! offsets.

use super::{
    inputs::have_same_log,
    records::{RecordFormat, RecordKind},
    session::one_line,
};
use crate::{
    Error, Result,
    config_def::Settings,
    connector::{Durable, SinkTask, Step},
    loss::{AcceptedLosses, CommittedPosition},
    record::{SinkRecord, SourcePartition, document},
    runtime::{
        context::WorkerContext, health::Call, metrics::TaskMetrics, sql_types::cut_warning,
        task::Context,
    },
};
use client::TopicPartition;
use connect_api::{
    managed,
    plugin::Task,
    secrets::Secrets,
    table_sink::{CopyMode, CopyReason, RowOperation, TableLayout, TableTarget, TargetRow},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time::sleep};

const MIN_BACKOFF: Duration = Duration::from_millis(250);
const MAX_BACKOFF: Duration = Duration::from_secs(30);

pub(super) struct RecordTarget {
    shared: Arc<WorkerContext>,
    connector: String,
    settings: Settings,
    task_settings: Settings,
    kind: RecordKind,
    outages: Outages,
    stored: BTreeMap<String, Stored>,
    /// The tables that an earlier sink of this name has delivered.
    inherited: BTreeSet<String>,
    /// A channel is taken out during a call, so none outlives an error or a call that is dropped.
    channels: BTreeMap<String, Channel>,
}

/// What the worker's store has about one table.
#[derive(Clone, Default, Serialize, Deserialize)]
struct Stored {
    /// The id of the sink. An earlier one of its name may have had another target.
    sink: String,
    layout: TableLayout,
    /// `None` during a copy.
    bookmark: Option<String>,
    next_sequence: i64,
    /// What [`SinkTask::bookmark`] has returned.
    task_bookmark: Option<String>,
    /// What the task has found missing in its target, until a person asks for a copy.
    loss: Option<String>,
    loss_ids: Vec<String>,
}

struct Channel {
    task: Box<dyn SinkTask>,
    format: RecordFormat,
    partition: TopicPartition,
    next_sequence: i64,
    has_unflushed: bool,
}

/// Shows in the status why a call is repeated.
struct Outages {
    metrics: Arc<TaskMetrics>,
    secrets: Secrets,
}

pub(super) fn unreadable() -> Error {
    Error::new(
        "only sinks INTO JDBC and INTO ICEBERG can be checked; REFRESH SINK sends all rows again",
    )
}

fn partition_of(table: &str) -> SourcePartition {
    document([("table", table.into())]).into()
}

impl RecordTarget {
    pub(super) fn open<'a>(
        shared: &'a Arc<WorkerContext>,
        context: &Context,
        settings: &'a Settings,
        own: &'a Settings,
    ) -> Step<'a, Result<Self>> {
        let connector = context.id.connector.clone();
        let outages = Outages {
            metrics: Arc::clone(&context.metrics),
            secrets: context.secrets.clone(),
        };
        Box::pin(async move {
            let mut stored = BTreeMap::new();
            let mut inherited = BTreeSet::new();
            for mut offset in shared
                .offsets
                .read(&connector)
                .await?
                .parse()?
                .into_values()
            {
                // Kafka Connect's offsets have only plain values.
                let json = offset.remove("state").unwrap_or_default();
                let Ok(table) = serde_json::from_str::<Stored>(json.as_str().unwrap_or_default())
                else {
                    continue;
                };
                if settings.get(managed::ID) == Some(&table.sink) {
                    stored.insert(table.layout.name.clone(), table);
                } else {
                    inherited.insert(table.layout.name);
                }
            }

            Ok(Self {
                shared: Arc::clone(shared),
                connector,
                settings: settings.clone(),
                task_settings: own.clone(),
                kind: RecordKind::of(settings).unwrap_or(RecordKind::Events),
                outages,
                stored,
                inherited,
                channels: BTreeMap::new(),
            })
        })
    }

    fn state(&self, table: &TableLayout) -> Stored {
        self.stored
            .get(&table.name)
            .cloned()
            .unwrap_or_else(|| Stored {
                sink: self.settings.get(managed::ID).cloned().unwrap_or_default(),
                layout: table.clone(),
                ..Stored::default()
            })
    }

    /// Deletions are left out only where no earlier delivery can have left their rows.
    fn copy_mode(&self, name: &str) -> Result<CopyMode> {
        if self.stored.contains_key(name) {
            return Ok(CopyMode::Merge);
        }
        // Search indexes, Snowflake and some file systems ignore the case of names.
        if let Some(other) = self.stored.keys().find(|it| it.eq_ignore_ascii_case(name)) {
            return Err(Error::new(format!(
                "its name differs from {other} only in case, so the target may mix both; rename it"
            )));
        }

        let may_have_rows = self.kind == RecordKind::Documents || self.inherited.contains(name);
        Ok(if may_have_rows {
            CopyMode::Merge
        } else {
            CopyMode::Replace
        })
    }

    /// Nothing can move or empty what was delivered under a former name. So the table stops until a
    /// person asks for its copy.
    async fn leave_former_names(&mut self, table: &TableLayout, reason: CopyReason) -> Result<()> {
        for former in &table.former_names {
            // Alerts leave no copy behind.
            if !self.stored.contains_key(former) || self.kind == RecordKind::Alerts {
                continue;
            }
            if reason != CopyReason::Refresh {
                let message = format!(
                    "its database has renamed it, so {former} in the target gets no more changes, \
                     and keeps deleted rows; remove that from the target"
                );
                return Err(Error::new(message).without_restart());
            }

            let removal = vec![(partition_of(former), None)];
            self.shared.offsets.write(&self.connector, removal).await?;
            self.stored.remove(former);
            self.channels.remove(former);
            self.inherited.insert(former.clone());
        }
        Ok(())
    }

    async fn store(&mut self, state: Stored) -> Result<()> {
        let partition = partition_of(&state.layout.name);
        let offset = document([("state", serde_json::json!(state).to_string().into())]);
        self.shared
            .offsets
            .write(&self.connector, vec![(partition, Some(offset))])
            .await?;
        self.stored.insert(state.layout.name.clone(), state);
        Ok(())
    }

    async fn take_channel(&mut self, table: &TableLayout) -> Result<Channel> {
        if let Some(known) = self
            .channels
            .remove(&table.name)
            .filter(|it| it.format.layout == *table)
        {
            return Ok(known);
        }

        let format = RecordFormat::new(table, self.kind, &self.settings)?;
        let Task::Sink(mut task) = self.shared.task(&self.settings, &self.task_settings)? else {
            return Err(Error::new("the connector is no sink"));
        };
        let state = self.state(table);
        let mut accepted = AcceptedLosses::default();
        state.loss_ids.iter().for_each(|id| accepted.insert(id));
        task.accept_losses(&accepted);
        task.start().await?;

        let partition = TopicPartition::new(table.name.as_str(), 0);
        let mut committed = CommittedPosition::default();
        committed.offset = state.next_sequence;
        committed.bookmark = state.task_bookmark;
        task.restore(&partition, &committed);
        task.assigned(std::slice::from_ref(&partition)).await?;

        let next_sequence = state.next_sequence.max(host::clock::now_ms() * 1000);
        Ok(Channel {
            task,
            format,
            partition,
            next_sequence,
            has_unflushed: false,
        })
    }

    /// Puts a channel back after a call, or stores the loss that the call has found.
    async fn settle(&mut self, table: &TableLayout, outcome: Result<Channel>) -> Result<()> {
        let error = match outcome {
            Ok(channel) => {
                self.channels.insert(table.name.clone(), channel);
                return Ok(());
            }
            Err(error) => error,
        };

        if let Some(id) = error.loss_id() {
            let mut state = self.state(table);
            state.loss = Some(self.outages.secrets.hide(&one_line(&error)));
            state.loss_ids.push(id.to_owned());
            self.store(state).await?;
        }
        Err(error)
    }

    /// Gives a task the call that its timer asks for, in which it may look at its target.
    async fn wake(&mut self, table: &TableLayout) -> Result<Channel> {
        let mut channel = self.take_channel(table).await?;
        if channel
            .task
            .call_again_at()
            .is_some_and(|at| at <= Instant::now())
        {
            channel.put(&[], &self.outages).await?;
        }
        Ok(channel)
    }

    async fn send(
        &mut self,
        table: &TableLayout,
        operation: RowOperation,
        rows: &[TargetRow],
    ) -> Result<Channel> {
        let mut channel = self.take_channel(table).await?;
        for batch in rows.chunks(channel.task.max_batch_records().max(1)) {
            let records = channel.records(operation, batch)?;
            channel.put(&records, &self.outages).await?;
        }
        Ok(channel)
    }

    async fn finish(&mut self, table: &TableLayout, bookmark: &str) -> Result<Channel> {
        let mut channel = self.take_channel(table).await?;
        channel.flush(&self.outages).await?;

        let state = Stored {
            layout: table.clone(),
            bookmark: Some(bookmark.to_owned()),
            next_sequence: channel.next_sequence,
            task_bookmark: channel.task.bookmark(&channel.partition),
            loss_ids: Vec::new(),
            ..self.state(table)
        };
        self.store(state).await?;
        Ok(channel)
    }
}

impl TableTarget for RecordTarget {
    fn open<'a>(&'a mut self, table: &'a TableLayout) -> Step<'a, Result<Option<String>>> {
        Box::pin(async move {
            if self.state(table).loss.is_none() {
                let outcome = self.wake(table).await;
                match self.settle(table, outcome).await {
                    Err(error) if error.loss_id().is_none() => return Err(error),
                    // `begin_copy` reports a loss, unless this round is its repair.
                    _ => {}
                }
            }

            // After a migration all rows are sent with their new columns, but none of them is new.
            let mut state = self.state(table);
            state.layout.former_names.clone_from(&table.former_names);
            let has_columns = state.layout == *table || self.kind == RecordKind::Alerts;
            Ok(state
                .bookmark
                .filter(|_| has_columns && state.loss.is_none()))
        })
    }

    fn begin_copy<'a>(
        &'a mut self,
        table: &'a TableLayout,
        reason: CopyReason,
    ) -> Step<'a, Result<CopyMode>> {
        Box::pin(async move {
            self.leave_former_names(table, reason).await?;

            let mode = self.copy_mode(&table.name)?;
            let mut state = self.state(table);
            let loss = state.loss.take();

            if reason == CopyReason::Refresh {
                state.task_bookmark = None;
                self.channels.remove(&table.name);
            } else if let Some(loss) = loss {
                return Err(Error::new(loss).without_restart());
            } else if reason == CopyReason::LostPosition || !have_same_log(&state.layout, table) {
                let message = "the changes since its last delivery are no longer known, so the \
                     target may keep rows that the table lacks; empty the target";
                return Err(Error::new(message).without_restart());
            }

            state.layout = table.clone();
            state.bookmark = None;
            self.store(state).await?;
            Ok(mode)
        })
    }

    fn write<'a>(
        &'a mut self,
        table: &'a TableLayout,
        operation: RowOperation,
        rows: Vec<TargetRow>,
    ) -> Step<'a, Result<()>> {
        Box::pin(async move {
            let outcome = self.send(table, operation, &rows).await;
            match self.settle(table, outcome).await {
                // Each further attempt would send the events before the refused one again.
                Err(error) if !error.is_retriable() && self.kind != RecordKind::Documents => {
                    Err(error.without_restart())
                }
                settled => settled,
            }
        })
    }

    fn commit<'a>(&'a mut self, table: &'a TableLayout, bookmark: &'a str) -> Step<'a, Result<()>> {
        Box::pin(async move {
            let outcome = self.finish(table, bookmark).await;
            self.settle(table, outcome).await
        })
    }

    fn read_back<'a>(
        &'a mut self,
        _: &'a TableLayout,
        _: mpsc::Sender<Vec<TargetRow>>,
    ) -> Step<'a, Result<()>> {
        Box::pin(async { Err(unreadable()) })
    }

    fn warnings(&self, table: &str) -> Vec<String> {
        let Some(channel) = self.channels.get(table) else {
            return Vec::new();
        };
        let mut warnings = channel.task.progress().warnings;
        let cut_column = channel.format.cut_column.as_deref();
        warnings.extend(cut_column.map(cut_warning));
        warnings
    }
}

impl Channel {
    fn records(&mut self, operation: RowOperation, rows: &[TargetRow]) -> Result<Vec<SinkRecord>> {
        let now_ms = host::clock::now_ms();
        let mut records = Vec::with_capacity(rows.len());
        for row in rows {
            let offset = self.next_sequence;
            self.next_sequence += 1;

            let mut record = self.format.record(operation, row, offset)?;
            record.partition = Some(0);
            record.offset = Some(offset);
            record.timestamp = Some(now_ms);
            records.push(SinkRecord {
                record,
                at: self.partition.clone(),
                offset,
            });
        }
        self.has_unflushed = true;
        Ok(records)
    }

    /// Waits out an outage with the same records, of which the task knows those that have arrived.
    async fn put(&mut self, records: &[SinkRecord], outages: &Outages) -> Result<()> {
        let mut backoff = MIN_BACKOFF;
        let reply = loop {
            match self.task.put(records).await {
                Err(error) if error.is_retriable() => outages.wait(&error, &mut backoff).await,
                outcome => break outcome?,
            }
        };

        if let Some((index, error)) = reply.rejected.into_iter().next() {
            let key = records
                .get(index)
                .map(|it| it.record.key.to_string())
                .unwrap_or_default();
            return Err(Error::new(format!(
                "the target refuses the row with the key {key:.200}"
            ))
            .because(error));
        }
        if !reply.rewind.is_empty() {
            return Err(Error::retriable(
                "the target is not where the sink has left it; if it \
                 was restored, run REFRESH SINK",
            ));
        }
        if let Some(pause) = reply.pause {
            sleep(pause).await;
        }
        Ok(())
    }

    async fn flush(&mut self, outages: &Outages) -> Result<()> {
        let mut backoff = MIN_BACKOFF;
        while self.has_unflushed {
            self.task.close_batches();
            if self.task.call_again_at().is_some() {
                self.put(&[], outages).await?;
            }

            match self.task.flush().await {
                Ok(Durable::Before(offsets))
                    if offsets.get(&self.partition) < Some(&self.next_sequence) =>
                {
                    sleep(MIN_BACKOFF).await;
                }
                Ok(_) => self.has_unflushed = false,
                Err(error) if error.is_retriable() => outages.wait(&error, &mut backoff).await,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }
}

impl Outages {
    async fn wait(&self, error: &Error, backoff: &mut Duration) {
        let reason = self.secrets.hide(&one_line(error));
        self.metrics.errors.retries.increment();
        self.metrics
            .health()
            .note_call(Instant::now(), Call::Records, Some(reason));

        sleep(error.min_backoff().max(*backoff)).await;
        *backoff = (2 * *backoff).min(MAX_BACKOFF);
    }
}
