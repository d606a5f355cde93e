//! The loop of a source task: poll, transform, convert, send, and commit the positions of what was
//! delivered.
//!
//! A position is committed only when all records up to it are in Kafka, as themselves or as dead
//! letters. After a crash the source goes on from the last committed position, so records can be
//! repeated but not lost. The module `distributed::transactional` has the loop that repeats none.
pub(crate) mod lost_tails;
pub(crate) mod preparation;
pub(crate) mod restored_topics;
pub(crate) mod restores;

use super::{
    budget::Permit,
    dead_letters::{DeadLetter, DeadLetters, RetainedRecord, is_too_large},
    delivery::Deliveries,
    failures::{Failure, Stage},
    losses::{Losses, worse},
    offsets::{OffsetStore, StoredOffsets, changes},
    task::{Command, Context},
    topics::Topics,
};
use crate::{
    Error, Result,
    connector::SourceTask,
    record::{Document, SourceOffset, SourceOffsets, SourcePartition, SourceRecord, WrittenRecord},
    transactions::ExactlyOnceSupport,
};
use client::{
    Producer,
    producer::{Delivery, Header},
};
use lost_tails::TailCheck;
use preparation::{Preparation, PreparedRecord, letter};
use restores::RestoreCheck;
use std::{sync::Arc, time::Duration};
use tokio::{
    select,
    time::{Instant, sleep, sleep_until, timeout},
};

/// The pause after a poll that returned nothing at once, so that a connector that does not wait
/// does not use a whole processor.
pub(crate) const EMPTY_POLL_BACKOFF: Duration = Duration::from_millis(10);

/// A position without a record is committed this soon. It can be one that the next task would not
/// find again, such as "now".
const POSITION_COMMIT_DELAY: Duration = Duration::from_secs(1);

/// That delay is longer by its own length for so many positions that a commit must write again,
/// which bounds the load on the disk.
const POSITIONS_PER_DELAY: usize = 5000;

/// So many positions are committed at once, because they take memory until then.
const MAX_UNCOMMITTED_POSITIONS: usize = 4000;

/// What a record takes in memory beside its keys and values.
pub(crate) const OVERHEAD: usize = 100;

/// Converted records are sent when they have so many bytes, because transformations can make a poll
/// many times larger.
pub(crate) const MAX_PREPARED_BYTES: usize = 8 << 20;

/// A source task before its start.
pub(crate) struct Source {
    pub(crate) context: Context,
    pub(crate) task: Box<dyn SourceTask>,
    pub(crate) topics: Topics,
    pub(crate) dead_letters: Option<DeadLetters>,
    /// What its connector declares. It is only asked where that matters.
    pub(crate) support: ExactlyOnceSupport,
    pub(crate) restores: RestoreCheck,
    pub(crate) tails: TailCheck,
}

/// A record on its way to Kafka, with the memory of its batch.
struct InFlightRecord {
    delivery: Delivery,
    timestamp: i64,
    /// What becomes a dead letter if the record is refused. `None` if the connector has no topic
    /// for them.
    record: Option<Box<RetainedRecord>>,
    _memory: Arc<Permit>,
}

impl Source {
    pub(crate) async fn run(self, producer: Producer, offsets: Arc<dyn OffsetStore>) -> Result<()> {
        let Self {
            context,
            mut task,
            topics,
            dead_letters,
            restores,
            mut tails,
            ..
        } = self;
        tails.start().await?;
        start(
            context.stall,
            &mut *task,
            offsets.read(&context.id.connector).await?,
        )
        .await?;

        let commit_at = Instant::now() + context.flush_interval;
        if let Some(codecs) = task.topic_codecs() {
            producer.use_topic_codecs(codecs);
        }

        let mut sender = Sender {
            context,
            producer,
            topics,
            offsets,
            dead_letters,
            refused: Vec::new(),
            late: Vec::new(),
            deliveries: Deliveries::default(),
            unsaved: SourceOffsets::new(),
            saved: SourceOffsets::new(),
            written: task.wants_written_records().then(Vec::new),
            commit_at,
            restores,
            tails,
        };

        let outcome = sender.work(&mut *task).await;
        // What was delivered does not come again after a failure.
        let finished = sender.finish(&mut *task).await;
        worse(outcome, finished)
    }
}

pub(crate) async fn start(
    stall: Option<Duration>,
    task: &mut dyn SourceTask,
    offsets: StoredOffsets,
) -> Result<()> {
    let from = offsets.restore(task)?;
    Context::within(stall, "the start", task.start(&from)).await
}

struct Sender {
    context: Context,
    producer: Producer,
    topics: Topics,
    offsets: Arc<dyn OffsetStore>,
    dead_letters: Option<DeadLetters>,
    /// Dead letters that were not sent yet, of records that do not count as done before.
    refused: Vec<DeadLetter>,
    /// Dead letters of records that Kafka has refused later.
    late: Vec<DeadLetter>,
    deliveries: Deliveries<InFlightRecord>,
    /// Safe positions that are not committed yet.
    unsaved: SourceOffsets,
    /// Committed positions that the task was not told yet.
    saved: SourceOffsets,
    /// Delivered records that the task was not told yet. `None` if it does not ask for them.
    written: Option<Vec<WrittenRecord>>,
    commit_at: Instant,
    restores: RestoreCheck,
    tails: TailCheck,
}

impl Sender {
    /// Polls and sends until the task must stop.
    async fn work(&mut self, task: &mut dyn SourceTask) -> Result<()> {
        self.check_restores().await?;

        let mut attempts = 0;
        while self.may_go_on(task).await? {
            let polled = self.poll(task).await;
            let positions = if let Ok(Some(_)) = polled {
                task.take_positions()
            } else {
                SourceOffsets::new()
            };

            // A task whose polls never wait gives `meanwhile` no turn.
            if self.commit_at <= Instant::now() {
                self.commit().await?;
            }
            if self.tails.next_check() <= Instant::now() {
                self.tails.check().await?;
            }

            self.confirm(task).await?;
            match polled {
                Ok(Some(records)) => {
                    attempts = 0;
                    if records.is_empty() {
                        sleep(EMPTY_POLL_BACKOFF).await;
                    } else {
                        self.restores.check_before_send().await?;
                    }
                    // What came during a pause waits for its end.
                    if !self.may_go_on(task).await? {
                        break;
                    }
                    self.send_all(records, positions).await?;
                }
                Ok(None) => break,
                Err(mut error) => match error.take_record() {
                    Some(record) => self.pass_over(record, error).await?,
                    None if error.is_retriable() => {
                        attempts += 1;
                        self.wait_to_repeat(attempts, &error).await?;
                    }
                    None => return Err(error),
                },
            }
        }
        Ok(())
    }

    /// Waits while the task is paused. Returns `false` when it must stop.
    async fn may_go_on(&mut self, task: &mut dyn SourceTask) -> Result<bool> {
        loop {
            match self.context.command() {
                Command::Run => return Ok(true),
                Command::Stop => return Ok(false),
                Command::Pause => {
                    task.paused();
                    let pause = self.context.sit_out_pause(task);
                    self.meanwhile(pause).await?;
                }
            }
        }
    }

    /// Polls the task. `None` if it must stop first.
    async fn poll(&mut self, task: &mut dyn SourceTask) -> Result<Option<Vec<SourceRecord>>> {
        let budget = self.context.budget.clone();
        let Some(room) = self.meanwhile(budget.room()).await? else {
            return Ok(None);
        };

        let started = Instant::now();
        // A pause does not end the call, because its records would be lost.
        let polled = self.meanwhile(task.poll(room)).await?;
        self.context.note_poll(
            task,
            polled.as_ref().and_then(|polled| polled.as_ref().err()),
        );
        if let Some(Ok(records)) = &polled {
            self.context
                .metrics
                .polled(records.len(), started.elapsed());
        }
        polled.transpose()
    }

    /// Waits for something, and goes on with deliveries and commits meanwhile. `None` if the task
    /// must stop first.
    async fn meanwhile<T>(&mut self, wait: impl Future<Output = T>) -> Result<Option<T>> {
        let mut wait = std::pin::pin!(wait);
        let mut commands = self.context.commands.clone();
        loop {
            let first = self.deliveries.first().map(|sent| sent.delivery.clone());
            let delivered = async {
                match &first {
                    Some(delivery) => drop(delivery.wait().await),
                    None => std::future::pending().await,
                }
            };
            select! {
                biased;
                () = Context::next_command(&mut commands) => {
                    if self.context.command() == Command::Stop {
                        return Ok(None);
                    }
                }
                done = &mut wait => return Ok(Some(done)),
                () = sleep_until(self.commit_at) => self.commit().await?,
                () = sleep_until(self.tails.next_check()) => self.tails.check().await?,
                () = delivered => self.advance()?,
            }
        }
    }

    async fn wait_to_repeat(&mut self, attempts: u32, error: &Error) -> Result<()> {
        let delay = self.context.tries_again("cannot poll", error, attempts);
        self.meanwhile(sleep(delay)).await.map(drop)
    }

    async fn pass_over(&mut self, record: SourceRecord, error: Error) -> Result<()> {
        self.refused.extend(preparation::unreadable(
            &mut self.context,
            self.dead_letters.as_ref(),
            &record,
            error,
        )?);
        self.pass(&mut vec![(record.partition, record.offset)])
            .await?;
        self.advance()
    }

    /// Notes that records will not come, once their dead letters are there.
    async fn pass(
        &mut self,
        passed: &mut Vec<(SourcePartition, Option<SourceOffset>)>,
    ) -> Result<()> {
        self.send_dead_letters().await?;
        for (partition, offset) in passed.drain(..) {
            self.deliveries.push(&partition, offset, None);
        }
        Ok(())
    }

    /// Converts and sends the next records of a poll. The producer takes them only when it has room.
    async fn send_part(&mut self, records: &mut std::vec::IntoIter<SourceRecord>) -> Result<()> {
        let mut prepared = Vec::new();
        let mut size = 0;
        for SourceRecord {
            record,
            partition,
            offset,
        } in records
        {
            let letters = self.dead_letters.as_ref();
            let from = (&partition, offset.as_ref());
            let done = preparation::prepare(&mut self.context, letters, record, from).await?;
            size += OVERHEAD
                + match &done {
                    Preparation::Ready(record) => record.encoded.size(),
                    Preparation::Refused(Some(letter)) => letter.size(),
                    Preparation::Refused(None) | Preparation::Dropped => 0,
                };
            prepared.push((done, partition, offset));
            if size >= MAX_PREPARED_BYTES {
                break;
            }
        }

        let memory = Arc::new(self.context.budget.take(size as u64));
        let mut passed = Vec::new();
        for (done, partition, offset) in prepared {
            let delivery = match done {
                Preparation::Ready(record) => {
                    self.pass(&mut passed).await?;
                    self.send(record, (&partition, offset.as_ref()), &memory)
                        .await?
                }
                Preparation::Dropped => {
                    self.context.note_processed();
                    None
                }
                Preparation::Refused(letter) => {
                    self.refused.extend(letter);
                    None
                }
            };

            match delivery {
                Some(_) => self.deliveries.push(&partition, offset, delivery),
                None => passed.push((partition, offset)),
            }
        }

        self.pass(&mut passed).await?;
        self.advance()
    }

    async fn send_all(
        &mut self,
        records: Vec<SourceRecord>,
        positions: SourceOffsets,
    ) -> Result<()> {
        let mut records = records.into_iter();
        while !records.as_slice().is_empty() {
            self.send_part(&mut records).await?;
        }

        if !positions.is_empty() {
            let delay = position_commit_delay(
                self.deliveries.finished(),
                self.offsets.rewritten_positions(),
            );
            self.commit_at = self.commit_at.min(Instant::now() + delay);
        }

        let mut passed = positions
            .into_iter()
            .map(|(partition, offset)| (partition, Some(offset)))
            .collect();
        self.pass(&mut passed).await?;
        self.advance()
    }

    /// Hands a record to the producer. `None` if that refused it and it may be skipped.
    async fn send(
        &mut self,
        record: PreparedRecord,
        (partition, offset): (&SourcePartition, Option<&SourceOffset>),
        memory: &Arc<Permit>,
    ) -> Result<Option<InFlightRecord>> {
        if self.topics.prepare(&record.topic).await? {
            self.context.report_topic(&record.topic);
            self.restores.note_topic(&record.topic);
        }
        let headers: Vec<_> = record.encoded.headers.iter().map(header).collect();
        let mut outgoing = record.for_producer(&headers);
        // The producer would set it too, but the check for lost tails must know it.
        let timestamp = *outgoing.timestamp.get_or_insert_with(host::clock::now_ms);
        let sent = self.producer.send(outgoing).await;
        let has_letters = self.dead_letters.is_some();
        let unsent = has_letters.then(|| record.retain((partition, offset)));

        match sent {
            Ok(delivery) => {
                self.context.sent(offset.is_some());
                Ok(Some(InFlightRecord {
                    delivery,
                    timestamp,
                    record: unsent.map(Box::new),
                    _memory: memory.clone(),
                }))
            }
            Err(error) => {
                let failure = not_sent(&error);
                let letter = unsent.and_then(|unsent| {
                    letter(&self.context, self.dead_letters.as_ref(), &unsent, &failure)
                });
                self.context.skip(failure, &place(partition, offset))?;
                self.refused.extend(letter);
                Ok(None)
            }
        }
    }

    async fn send_dead_letters(&mut self) -> Result<()> {
        if let Some(dead_letters) = &self.dead_letters {
            dead_letters
                .send_late(std::mem::take(&mut self.late), &self.context.metrics)
                .await?;
            dead_letters
                .send(std::mem::take(&mut self.refused), &self.context.metrics)
                .await?;
        }
        Ok(())
    }

    /// Notes what was delivered.
    fn advance(&mut self) -> Result<()> {
        let Self {
            context,
            deliveries,
            dead_letters,
            late,
            written,
            tails,
            ..
        } = self;

        let dead_letters = dead_letters.as_ref().filter(|_| context.policy.skips);
        let advanced =
            deliveries.advance(|sent, partition, offset| match sent.delivery.outcome()? {
                Ok(metadata) => {
                    tails.note_delivery(&metadata, sent.timestamp);
                    context.note_processed();
                    if let Some(written) = written {
                        written.push(WrittenRecord::new(
                            partition.clone(),
                            offset.cloned(),
                            metadata,
                        ));
                    }
                    Some(Ok(()))
                }
                Err(error) => {
                    let failure = not_sent(&error);
                    if let (Some(dead_letters), Some(record)) = (dead_letters, &sent.record)
                        && !failure.error.is_unrelated_to_record()
                    {
                        late.push(dead_letters.of_source(&context.id, record, &failure));
                    }
                    Some(context.skip(failure, "a record that was sent"))
                }
            });
        context.metrics.active.set(deliveries.pending() as u64);
        advanced
    }

    /// Commits the positions of what was delivered. If that fails, the next commit tries again.
    async fn commit(&mut self) -> Result<()> {
        self.commit_at = Instant::now() + self.context.flush_interval;
        let advanced = self.advance();
        self.send_dead_letters().await?;
        if let Some(dead_letters) = &self.dead_letters {
            dead_letters.check()?;
        }
        self.save().await.and(advanced)
    }

    /// Fails if the stored positions are ahead of a restored cluster.
    async fn check_restores(&mut self) -> Result<()> {
        if !self.offsets.outlives_restores() {
            return Ok(());
        }

        let losses = Losses::new(&*self.offsets, &self.context.id.connector);
        match Box::pin(self.restores.check(&losses)).await {
            // The commit of the positions reports a store that fails.
            Err(error) if error.is_retriable() => Ok(()),
            outcome => outcome,
        }
    }

    async fn save(&mut self) -> Result<()> {
        self.check_restores().await?;
        self.unsaved.extend(self.deliveries.take_safe());
        if self.unsaved.is_empty() || self.tails.has_failed() {
            return Ok(());
        }

        let started = Instant::now();
        Box::pin(self.tails.commit()).await?;
        let written = self
            .offsets
            .write(&self.context.id.connector, changes(&self.unsaved))
            .await;
        self.context
            .metrics
            .committed(written.is_ok(), started.elapsed());

        match written {
            Ok(()) => self.saved.extend(self.unsaved.drain()),
            Err(error) if error.is_retriable() => {
                tracing::warn!(task = %self.context.id, error = error.trace(), "cannot commit offsets, trying again");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Tells the task where its records are, and which positions were committed.
    async fn confirm(&mut self, task: &mut dyn SourceTask) -> Result<()> {
        let written = self
            .written
            .as_mut()
            .map(std::mem::take)
            .unwrap_or_default();
        self.context
            .confirm(task, &written, &std::mem::take(&mut self.saved))
            .await
    }

    /// Waits for what is under way, and commits for the last time.
    async fn finish(mut self, task: &mut dyn SourceTask) -> Result<()> {
        if timeout(self.context.flush_timeout, self.producer.flush())
            .await
            .is_err()
        {
            tracing::warn!(task = %self.context.id, "some records were not delivered in time and will be sent again");
        }
        self.commit().await?;
        self.confirm(task).await?;
        let _ = self.producer.close(Duration::ZERO).await;
        Ok(())
    }
}

/// Returns how soon a position is committed. The limit grows with what is `rewritten`, so that all
/// commits together take linear time.
fn position_commit_delay(uncommitted: usize, rewritten: usize) -> Duration {
    if uncommitted >= MAX_UNCOMMITTED_POSITIONS.max(rewritten / 16) {
        return Duration::ZERO;
    }
    POSITION_COMMIT_DELAY * u32::try_from(1 + rewritten / POSITIONS_PER_DELAY).unwrap_or(u32::MAX)
}

pub(crate) fn header((key, value): &(schema::data::Text, Option<bytes::Bytes>)) -> Header<'_> {
    Header {
        key: key.as_utf8(),
        value: value.as_deref(),
    }
}

/// Names a record as people look for it.
pub(crate) fn place(partition: &SourcePartition, offset: Option<&SourceOffset>) -> String {
    let json = |document: &Document| {
        serde_json::to_string(document).expect("documents can be written as JSON")
    };
    match offset {
        Some(offset) => format!("the record before {} of {}", json(offset), json(partition)),
        None => format!("a record of {}", json(partition)),
    }
}

/// Whether the producer or Kafka has refused just this record. After any other error, such as a
/// missing right or an outage, skipping would drop good records.
fn is_fault_of_record(error: &client::Error) -> bool {
    use client::ErrorCode;
    const CODES: [ErrorCode; 6] = [
        ErrorCode::MESSAGE_TOO_LARGE,
        ErrorCode::RECORD_LIST_TOO_LARGE,
        ErrorCode::INVALID_RECORD,
        ErrorCode::CORRUPT_MESSAGE,
        ErrorCode::INVALID_TIMESTAMP,
        // A router can take the name from a field.
        ErrorCode::INVALID_TOPIC_EXCEPTION,
    ];
    match error {
        client::Error::RecordTooLarge { .. } | client::Error::UnknownPartition { .. } => true,
        client::Error::Refused { code, .. } => CODES.contains(code),
        _ => false,
    }
}

pub(crate) fn not_sent(error: &client::Error) -> Failure {
    let is_topic_refused = error.code().is_some_and(|code| {
        [
            client::ErrorCode::POLICY_VIOLATION,
            client::ErrorCode::INVALID_REPLICATION_FACTOR,
        ]
        .contains(&code)
    });
    let advice = match error {
        _ if is_topic_refused => "; create the topic yourself to see which rule it breaks",
        client::Error::RecordTooLarge { .. } => {
            "; raise `producer.override.max.request.size` of the connector, and \
             `max.message.bytes` of the topic"
        }
        error if is_too_large(error) => "; raise `max.message.bytes` of the topic",
        _ => "",
    };

    let mut said = Error::new(format!("{error}{advice}"));
    if std::error::Error::source(error).is_some() {
        said = said.because(error.clone());
    }
    if !is_fault_of_record(error) {
        said = said.unrelated_to_record();
    }

    Failure {
        stage: Stage::KafkaProduce,
        class: "the producer".to_owned(),
        error: said,
    }
}
