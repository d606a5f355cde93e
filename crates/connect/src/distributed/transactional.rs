//! The loop of an exactly-once source task: its records and their source offsets are written in the
//! same transaction (KIP-618).
//!
//! The task reads its offsets only after its producer has fenced the earlier ones. So it resumes
//! behind the last transaction that was committed, and no earlier task can commit another. Any
//! failure ends the task and aborts its transaction.
//!
//! Not in the transaction: dead letters, which are written before the commit and can be repeated.

mod boundaries;

use super::{
    connector_offsets::{self, TransactionalOffsets},
    link::GroupLink,
};
use crate::{
    Error, Result,
    config_def::Config,
    connector::{SourceTask, Step},
    record::{SourceOffset, SourceOffsets, SourcePartition, SourceRecord, WrittenRecord},
    runtime::{
        budget::Permit,
        context::WorkerContext,
        dead_letters::{DeadLetter, DeadLetters},
        offsets::changes,
        source::{
            self, EMPTY_POLL_BACKOFF, MAX_PREPARED_BYTES, OVERHEAD, Source, header, not_sent,
            place,
            preparation::{self, Preparation},
        },
        task::{Command, Context, stop_requested},
        topics::Topics,
        worker::SourceRunner,
    },
    settings::exactly_once::Boundary,
    transactions::ExactlyOnceSupport,
};
use boundaries::Boundaries;
use client::{
    ErrorCode,
    producer::{Delivery, OwnedTransaction, TransactionalProducer},
};
use connect_api::transactions::{TransactionContext, TransactionEnd};
use std::{
    collections::{BTreeMap, VecDeque},
    future::pending,
    sync::Arc,
    time::Instant,
};
use tokio::{
    select,
    time::{sleep, sleep_until},
};

impl SourceRunner for GroupLink {
    fn run<'a>(
        &'a self,
        shared: &'a Arc<WorkerContext>,
        source: Source,
        config: &'a Config,
    ) -> Step<'a, Result<()>> {
        if self.is_exactly_once() {
            return Box::pin(run(shared, self, source, config));
        }
        Box::pin(async move {
            let producer = shared
                .clients
                .source_producer(config.settings(), &source.context.policy)
                .await?;
            let offsets = connector_offsets::store(shared, self, config.settings()).await?;
            source.run(producer, offsets).await
        })
    }
}

async fn run(
    shared: &Arc<WorkerContext>,
    group: &GroupLink,
    source: Source,
    config: &Config,
) -> Result<()> {
    let Source {
        mut context,
        mut task,
        topics,
        dead_letters,
        support,
        ..
    } = source;

    let boundary = Boundary::new(config, context.flush_interval);
    let settings = config.settings();

    // The worker waits for the end of a task that it stops, and does not answer it meanwhile.
    let stop = stop_requested(context.commands.clone());
    let start = async {
        let producer = group
            .start_producer(
                shared,
                &mut context,
                settings,
                boundary.transaction_timeout(),
            )
            .await?;
        context.metrics.waits(Some(
            "the end of open transactions in the topic of source offsets".to_owned(),
        ));
        let offsets =
            TransactionalOffsets::read(shared, group, &context.id.connector, settings).await?;
        context.metrics.waits(None);
        Ok::<_, Error>((producer, offsets))
    };

    let (producer, mut offsets) = select! {
        biased;
        () = stop => return Ok(()),
        started = start => started?,
    };

    // Such a connector has declared that offsets will cover all of its records.
    let waits_for_offsets = support == ExactlyOnceSupport::Supported;
    source::start(context.stall, &mut *task, offsets.take_initial()).await?;
    if let Some(codecs) = task.topic_codecs() {
        producer.use_topic_codecs(codecs);
    }

    let mut sender = Sender {
        context,
        writer: Writer {
            idle: Some(producer),
            open: None,
        },
        topics,
        offsets,
        dead_letters,
        is_defined_by_task: boundary == Boundary::Connector,
        boundaries: Boundaries::new(boundary, waits_for_offsets, Instant::now()),
        refused: Vec::new(),
        in_flight: VecDeque::new(),
        size: 0,
        committed: SourceOffsets::new(),
        sent: task.wants_written_records().then(Vec::new),
        written: Vec::new(),
    };

    let outcome = sender.work(&mut *task).await;
    // Otherwise readers would wait for the transaction's timeout.
    let _ = tokio::time::timeout(sender.context.flush_timeout, sender.writer.abort()).await;
    outcome
}

/// A producer that begins a transaction when there is something to write. After a failure it can
/// have neither part.
struct Writer {
    idle: Option<TransactionalProducer>,
    open: Option<OwnedTransaction>,
}

impl Writer {
    async fn transaction(&mut self) -> Result<&OwnedTransaction, client::Error> {
        if let Some(producer) = self.idle.take() {
            self.open = Some(producer.begin_owned().await.map_err(|(_, error)| error)?);
        }
        self.open.as_ref().ok_or(client::Error::Closed)
    }

    async fn commit(&mut self) -> Result<(), client::Error> {
        let Some(transaction) = self.open.take() else {
            return Ok(());
        };
        let (producer, outcome) = transaction.commit().await;
        self.idle = Some(producer);
        outcome
    }

    async fn abort(&mut self) -> Result<(), client::Error> {
        let Some(transaction) = self.open.take() else {
            return Ok(());
        };
        let (producer, outcome) = transaction.abort().await;
        self.idle = Some(producer);
        outcome
    }
}

struct Sender {
    context: Context,
    writer: Writer,
    topics: Topics,
    offsets: TransactionalOffsets,
    dead_letters: Option<DeadLetters>,
    is_defined_by_task: bool,
    boundaries: Boundaries,
    /// Dead letters that were not sent yet.
    refused: Vec<DeadLetter>,
    /// The last record of each poll that is not delivered yet, with the memory of the poll.
    in_flight: VecDeque<(Delivery, Permit)>,
    /// The number of records in the open transaction.
    size: u64,
    /// Committed offsets that the task was not told yet.
    committed: SourceOffsets,
    /// The records of the open transaction. `None` if the task does not ask where they are written.
    sent: Option<Vec<(SourcePartition, Option<SourceOffset>, Delivery)>>,
    /// Committed records that the task was not told yet.
    written: Vec<WrittenRecord>,
}

impl Sender {
    async fn work(&mut self, task: &mut dyn SourceTask) -> Result<()> {
        let mut attempts = 0;
        while self.may_go_on(task).await? {
            self.confirm(task).await?;
            let budget = self.context.budget.clone();
            let Some(room) = self.meanwhile(budget.room()).await? else {
                break;
            };

            let started = Instant::now();
            let Some(polled) = self.meanwhile(task.poll(room)).await? else {
                break;
            };

            self.context.note_poll(task, polled.as_ref().err());
            match polled {
                Ok(records) => {
                    attempts = 0;
                    self.context
                        .metrics
                        .polled(records.len(), started.elapsed());
                    let is_empty = records.is_empty();
                    let positions = task.take_positions();
                    let ends = self.requested_ends(task, &records)?;
                    // What came during a pause waits for its end.
                    if !self.may_go_on(task).await? {
                        break;
                    }
                    self.send_all(records, positions, ends).await?;
                    if is_empty {
                        sleep(EMPTY_POLL_BACKOFF).await;
                    }
                }
                Err(mut error) => match error.take_record() {
                    Some(record) => {
                        let letters = self.dead_letters.as_ref();
                        self.refused.extend(preparation::unreadable(
                            &mut self.context,
                            letters,
                            &record,
                            error,
                        )?);
                        self.boundaries.add(&record.partition, record.offset);
                        self.end_poll().await?;
                    }
                    None if error.is_retriable() => {
                        attempts += 1;
                        let delay = self.context.tries_again("cannot poll", &error, attempts);
                        self.meanwhile(sleep(delay)).await?;
                    }
                    // The records before a gap may not be there to be read again.
                    None if error.loss_id().is_some() => {
                        let _ = tokio::time::timeout(
                            self.context.flush_timeout,
                            self.commit_if_possible(),
                        )
                        .await;
                        return Err(error);
                    }
                    None => return Err(error),
                },
            }
        }

        self.commit_if_possible().await?;
        self.confirm(task).await
    }

    fn requested_ends(
        &self,
        task: &mut dyn SourceTask,
        records: &[SourceRecord],
    ) -> Result<BTreeMap<usize, TransactionEnd>> {
        let mut context = TransactionContext::default();
        if self.is_defined_by_task {
            task.define_transactions(records, &mut context);
        }
        context.into_ends(records.len())
    }

    /// Returns the command to follow. A pause begins only between two transactions, because an open
    /// one would time out.
    fn command(&mut self) -> Command {
        if self.is_pause_requested() && !self.boundaries.is_empty() {
            Command::Run
        } else {
            self.context.command()
        }
    }

    fn is_pause_requested(&self) -> bool {
        let commands = &self.context.commands;
        *commands.borrow() == Command::Pause && commands.has_changed().is_ok()
    }

    /// Waits while the task is paused. Returns `false` when it must stop.
    async fn may_go_on(&mut self, task: &mut dyn SourceTask) -> Result<bool> {
        loop {
            if self.is_pause_requested() {
                self.commit_if_possible().await?;
            }
            match self.command() {
                Command::Run => return Ok(true),
                Command::Stop => return Ok(false),
                Command::Pause => {
                    task.paused();
                    self.context.sit_out_pause(task).await;
                }
            }
        }
    }

    /// Waits for something, and commits meanwhile if the interval ends. `None` if the task must
    /// stop first.
    async fn meanwhile<T>(&mut self, wait: impl Future<Output = T>) -> Result<Option<T>> {
        let mut wait = std::pin::pin!(wait);
        let mut commands = self.context.commands.clone();
        loop {
            let deadline = self.boundaries.deadline();
            let first = self.in_flight.front().map(|(last, _)| last.clone());
            let interval = async {
                match deadline {
                    Some(deadline) => sleep_until(deadline.into()).await,
                    None => pending().await,
                }
            };
            let delivered = async {
                match &first {
                    Some(delivery) => delivery.wait().await,
                    None => pending().await,
                }
            };
            select! {
                biased;
                () = Context::next_command(&mut commands) => {
                    if self.command() == Command::Stop {
                        return Ok(None);
                    }
                }
                delivered = delivered => {
                    delivered.map_err(failed)?;
                    self.in_flight.pop_front();
                }
                done = &mut wait => return Ok(Some(done)),
                () = interval => self.commit_if_possible().await?,
            }
        }
    }

    async fn send_all(
        &mut self,
        records: Vec<SourceRecord>,
        positions: SourceOffsets,
        mut ends: BTreeMap<usize, TransactionEnd>,
    ) -> Result<()> {
        // The positions belong to the transaction that ends with the poll.
        let last_end = ends.remove(&records.len());
        if let Some(end) = ends.get(&0) {
            self.end_transaction(*end).await?;
        }

        let mut last = None;
        let mut bytes = 0;
        for (count, record) in (1..).zip(records) {
            if let Some((delivery, size)) = self.send(record).await? {
                (last, bytes) = (Some(delivery), bytes + OVERHEAD + size);
            }
            let due = self
                .boundaries
                .must_commit()
                .then_some(TransactionEnd::Commit);
            if let Some(end) = ends.get(&count).copied().or(due) {
                self.end_transaction(end).await?;
                (last, bytes) = (None, 0);
            }
        }

        self.in_flight
            .extend(last.map(|last| (last, self.context.budget.take(bytes as u64))));
        self.context.metrics.active.set(self.size);

        // Between two transactions of the connector, nothing else would commit them.
        let alone = (self.is_defined_by_task && self.boundaries.is_empty())
            .then_some(TransactionEnd::Commit);
        for (partition, offset) in positions {
            self.boundaries.add(&partition, Some(offset));
        }
        if let Some(end) = last_end.or(alone) {
            self.end_transaction(end).await?;
        }
        self.end_poll().await
    }

    /// Adds a record to the transaction. Returns its delivery and size, unless it was dropped or
    /// skipped.
    async fn send(&mut self, record: SourceRecord) -> Result<Option<(Delivery, usize)>> {
        let SourceRecord {
            record,
            partition,
            offset,
        } = record;
        let letters = self.dead_letters.as_ref();
        let from = (&partition, offset.as_ref());
        let sent = match preparation::prepare(&mut self.context, letters, record, from).await? {
            Preparation::Ready(record) => {
                if *record.topic == *self.offsets.topic() {
                    return Err(Error::new(
                        "Source tasks may not produce to their own offsets topics when \
                         exactly-once support is enabled",
                    ));
                }

                if self.topics.prepare(&record.topic).await? {
                    self.context.report_topic(&record.topic);
                }
                let headers: Vec<_> = record.encoded.headers.iter().map(header).collect();
                let sent = self
                    .writer
                    .transaction()
                    .await
                    .map_err(failed)?
                    .send(record.for_producer(&headers));
                let refused = |error| {
                    let what = place(&partition, offset.as_ref());
                    Error::new(format!("cannot send {what}, so its transaction is aborted"))
                        .because(failed(error))
                };
                let delivery = sent.await.map_err(refused)?;
                self.context.sent(offset.is_some());
                self.context.note_processed();
                self.size += 1;
                if let Some(sent) = &mut self.sent {
                    sent.push((partition.clone(), offset.clone(), delivery.clone()));
                }
                Some((delivery, record.encoded.size()))
            }
            Preparation::Dropped => None,
            Preparation::Refused(letter) => {
                self.refused.extend(letter);
                if self.refused.iter().map(DeadLetter::size).sum::<usize>() >= MAX_PREPARED_BYTES {
                    self.send_dead_letters().await?;
                }
                None
            }
        };
        self.boundaries.add(&partition, offset);
        Ok(sent)
    }

    async fn end_poll(&mut self) -> Result<()> {
        self.send_dead_letters().await?;
        self.boundaries.end_poll(Instant::now());
        self.commit_if_due().await
    }

    async fn send_dead_letters(&mut self) -> Result<()> {
        let Some(dead_letters) = &self.dead_letters else {
            return Ok(());
        };
        dead_letters
            .send(std::mem::take(&mut self.refused), &self.context.metrics)
            .await
    }

    async fn commit_if_possible(&mut self) -> Result<()> {
        self.boundaries.request_commit();
        self.commit_if_due().await
    }

    async fn commit_if_due(&mut self) -> Result<()> {
        if self.boundaries.must_commit() {
            self.end_transaction(TransactionEnd::Commit).await
        } else {
            Ok(())
        }
    }

    async fn end_transaction(&mut self, end: TransactionEnd) -> Result<()> {
        if self.boundaries.is_empty() {
            return Ok(());
        }
        self.send_dead_letters().await?;

        let started = Instant::now();
        let positions = self.boundaries.take(started);
        let changes = changes(&positions);
        let Self {
            context,
            writer,
            offsets,
            ..
        } = self;
        let write = async {
            if end == TransactionEnd::Abort {
                writer.abort().await?;
            }
            for (partition, offset) in &changes {
                offsets
                    .send(writer.transaction().await?, partition, offset.as_ref())
                    .await?;
            }
            writer.commit().await
        };

        let written = Context::within(context.stall, "the commit", async {
            write.await.map_err(failed)
        })
        .await;
        context
            .metrics
            .committed(written.is_ok(), started.elapsed());
        written?;

        let size = std::mem::take(&mut self.size);
        let sent = self.sent.as_mut().map(std::mem::take).unwrap_or_default();
        if end == TransactionEnd::Commit {
            self.context.metrics.transaction_committed(size);
            for (partition, offset, delivery) in sent {
                self.written.push(WrittenRecord::new(
                    partition,
                    offset,
                    delivery.wait().await.map_err(failed)?,
                ));
            }
        }

        self.context.metrics.active.set(0);
        self.in_flight.clear();
        self.offsets
            .copy_to_worker(changes, self.context.flush_timeout)
            .await;
        self.committed.extend(positions);
        Ok(())
    }

    /// Tells the task where its records are, and which offsets were committed.
    async fn confirm(&mut self, task: &mut dyn SourceTask) -> Result<()> {
        self.context
            .confirm(
                task,
                &std::mem::take(&mut self.written),
                &std::mem::take(&mut self.committed),
            )
            .await
    }
}

fn failed(error: client::Error) -> Error {
    match error {
        client::Error::TransactionAborted { cause: Some(cause) } => failed(*cause),
        error
            if matches!(
                error.code(),
                Some(ErrorCode::PRODUCER_FENCED | ErrorCode::INVALID_PRODUCER_EPOCH)
            ) =>
        {
            Error::new(
                "the task's producer was fenced; if its transactions take long, raise \
             `producer.override.transaction.timeout.ms`",
            )
            .because(error)
        }
        error => not_sent(&error).error,
    }
}
