//! Reads the topics of global tables: up to their ends before any task begins, and then for as long
//! as the instance runs.
//!
//! A table on disk goes on from its checkpoints by the rules of a changelog. If a running instance
//! finds that a topic was replaced or has lost records that it never read, it fails, because tasks
//! would join with a table that is being rebuilt.

use super::{logs, outputs};
use crate::{
    instance::{
        failures,
        serde_link::link_serdes,
        shared::{Shared, now_ms},
    },
    model::{error::Error, record::OutputRecord},
    planning::restore::{self, Log, Verdict},
    processing::task::GlobalTables,
    state::store::{Checkpoint, MetaRow, StoreKind, StoreSpec, Stores},
};
use base::CollectOrdered;
use client::{
    Consumer, OnUnknownTopic, Producer, TopicPartition,
    consumer::{self, End, FetchedBatch, OnOutOfRange, Start},
};
use std::{
    collections::{BTreeMap, BTreeSet, HashMap},
    pin::Pin,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::sleep};

/// How often the topics are looked up, for new partitions, another id and their ends.
const LOOKUP_INTERVAL: Duration = Duration::from_secs(5);
/// How often checkpoints are written.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// How soon a position is seen that has moved without a record, while tasks wait for the tables.
const FILL_POLL_TIMEOUT: Duration = Duration::from_millis(25);
/// Pause after the cluster could not be reached.
const PAUSE: Duration = Duration::from_secs(1);
/// So many dead letters are sent without waiting for the next checkpoint.
const MAX_DEAD_LETTERS: usize = 100;
const KIND: StoreKind = StoreKind::KeyValue;

/// The partitions of the topics, and the time before they were looked up.
type Logs = (BTreeMap<TopicPartition, Log>, i64);

/// Keeps the global tables of an instance up to date.
pub(crate) struct GlobalReader {
    shared: Arc<Shared>,
    tables: GlobalTables,
    /// They are delivered before a checkpoint passes their records.
    dead_letters: Vec<OutputRecord>,
    consumer: Consumer,
    partitions: HashMap<TopicPartition, Progress>,
    lookup: Pin<Box<dyn Future<Output = Result<Logs, client::Error>> + Send>>,
    saved: Instant,
    /// When the first error came since the tables last made progress.
    failing_since: Option<Instant>,
}

struct Progress {
    /// Its end is one that the partition had at the time `looked_up`. It stays until it is reached.
    log: Log,
    looked_up: i64,
    checkpoint: Checkpoint,
    is_saved: bool,
}

impl GlobalReader {
    /// Reads what the tables lack of their topics.
    pub(crate) async fn fill(shared: &Arc<Shared>) -> Result<Self, Error> {
        let (logs, now) = Box::pin(look_up(Arc::clone(shared), Duration::ZERO)).await?;
        let config = consumer::Config {
            on_out_of_range: OnOutOfRange::Fail,
            ..shared.global.config.clone()
        };
        let mut reader = Self {
            shared: Arc::clone(shared),
            tables: GlobalTables::open(&shared.topology, &shared.config.state)?
                .with_errors(shared.config.errors.clone()),
            dead_letters: Vec::new(),
            consumer: Consumer::new(&shared.global.cluster, config),
            partitions: HashMap::new(),
            lookup: Box::pin(look_up(Arc::clone(shared), LOOKUP_INTERVAL)),
            saved: Instant::now(),
            failing_since: None,
        };

        let mut resumed = HashMap::new();
        for topic in topics(shared) {
            resumed.extend(resume_or_clear(shared, &topic, &logs, now)?);
        }

        reader.add_partitions(&logs, &resumed, now).await?;
        // Later ends are only lower if a log was truncated.
        let lacks = |(at, progress): (&TopicPartition, &Progress)| {
            logs.get(at)
                .is_some_and(|log| progress.checkpoint.offset < log.end.min(progress.log.end))
        };
        while reader.partitions.iter().any(lacks) {
            reader.advance(FILL_POLL_TIMEOUT).await?;
            reader.note_positions();
        }

        reader.save().await?;
        Ok(reader)
    }

    /// Reads on until `stop` changes.
    pub(crate) async fn follow(mut self, mut stop: watch::Receiver<bool>) -> Result<(), Error> {
        loop {
            let work = async {
                match self.advance(SAVE_INTERVAL).await {
                    Err(error) if self.may_pass(&error) => {
                        tracing::warn!(
                            "cannot update the global tables at present: {}",
                            transport::Chain(&error)
                        );
                        sleep(PAUSE).await;
                        Ok(())
                    }
                    outcome => outcome,
                }
            };
            tokio::select! {
                biased;
                _ = stop.changed() => break,
                outcome = work => outcome?,
            }
        }
        self.save().await
    }

    /// Whether an error is an outage that has not lasted too long. Meanwhile tasks join with what
    /// the tables have.
    fn may_pass(&mut self, error: &Error) -> bool {
        let is_outage = error.is_outage()
            || matches!(error, Error::Client(error) if failures::is_outage(error));
        is_outage
            && self
                .failing_since
                .get_or_insert_with(Instant::now)
                .elapsed()
                < self.shared.config.patience
    }

    /// Takes a batch or the result of a lookup.
    async fn advance(&mut self, timeout: Duration) -> Result<(), Error> {
        tokio::select! {
            biased;
            found = &mut self.lookup => {
                self.lookup = Box::pin(look_up(Arc::clone(&self.shared), LOOKUP_INTERVAL));
                let (logs, time) = found.map_err(explain)?;
                self.check(&logs, time)?;
                self.add_partitions(&logs, &HashMap::new(), time).await?;
            }
            polled = self.consumer.poll(timeout) => match polled {
                Ok(Some(batch)) => self.apply(&batch)?,
                Ok(None) => {}
                Err(error) => return Err(self.give_up_position(error)),
            },
        }

        if self.saved.elapsed() >= SAVE_INTERVAL || self.dead_letters.len() >= MAX_DEAD_LETTERS {
            self.save().await?;
        }
        Ok(())
    }

    fn apply(&mut self, batch: &FetchedBatch) -> Result<(), Error> {
        link_serdes(Arc::downgrade(&self.shared));
        let at = batch.at.clone();
        let now = now_ms();
        let applied = batch.records().try_for_each(|record| {
            let record = logs::input(batch, record?);
            if let Err(error) = self
                .tables
                .update_from(&at, &record, now, &mut self.dead_letters)
            {
                // After an outage the record is read again.
                self.consumer.seek(&at, record.offset)?;
                return Err(error);
            }
            Ok(())
        });
        self.shared.metrics.count_drops(self.tables.take_drops());
        applied
    }

    /// Each instance sends its own, outside of any transaction.
    async fn send_dead_letters(&mut self) -> Result<(), client::Error> {
        let producer = Producer::new(
            &self.shared.producer.cluster,
            self.shared.producer.config.clone(),
        );
        let mut deliveries = Vec::new();
        for letter in &self.dead_letters {
            deliveries.push(
                producer
                    .send(outputs::to_send(letter, &outputs::headers(letter), None))
                    .await?,
            );
        }

        producer.flush().await?;
        for delivery in deliveries {
            delivery.wait().await?;
        }

        self.dead_letters.clear();
        Ok(())
    }

    /// Fails if a topic is another one now.
    fn check(&mut self, logs: &BTreeMap<TopicPartition, Log>, time: i64) -> Result<(), Error> {
        for (at, progress) in &mut self.partitions {
            let Some(log) = logs.get(at) else { continue };
            if log.topic_id != progress.log.topic_id {
                return Err(needs_restart(&format!(
                    "`{}` was deleted and created again",
                    at.topic
                )));
            }
            if progress.checkpoint.offset >= progress.log.end || log.end < progress.log.end {
                (progress.log, progress.looked_up) = (*log, time);
            }
        }
        Ok(())
    }

    /// Begins to read the partitions that are not read yet.
    async fn add_partitions(
        &mut self,
        logs: &BTreeMap<TopicPartition, Log>,
        resumed: &HashMap<TopicPartition, Checkpoint>,
        time: i64,
    ) -> Result<(), Error> {
        let mut added = Vec::new();
        let mut starts = Vec::new();
        let mut rows = Vec::new();
        for (at, log) in logs
            .iter()
            .filter(|(at, _)| !self.partitions.contains_key(at))
        {
            let checkpoint = resumed.get(at).copied().unwrap_or(Checkpoint {
                offset: log.first,
                written: time,
            });
            for store in stores(&self.shared, &at.topic) {
                rows.extend([
                    checkpoint.row(store, at.partition),
                    log.identity(KIND).row(store, at.partition),
                ]);
            }

            starts.push((at.clone(), Start::Offset(checkpoint.offset)));
            added.push((
                at.clone(),
                Progress {
                    log: *log,
                    looked_up: time,
                    checkpoint,
                    is_saved: true,
                },
            ));
        }

        if !added.is_empty() {
            self.shared.config.state.write_rows(rows)?;
            self.consumer.assign(&starts, End::Never).await?;
            self.partitions.extend(added);
        }
        Ok(())
    }

    fn note_positions(&mut self) {
        let mut has_advanced = false;
        let mut is_up_to_date = true;
        for (at, progress) in &mut self.partitions {
            let Some(position) = self.consumer.position(at) else {
                continue;
            };
            let is_complete = position.offset >= progress.log.end;
            let written = if is_complete {
                progress.looked_up
            } else {
                progress.checkpoint.written
            };
            let checkpoint = Checkpoint {
                offset: position.offset,
                written,
            };
            has_advanced |= position.offset > progress.checkpoint.offset;
            is_up_to_date &= is_complete;
            progress.is_saved &=
                std::mem::replace(&mut progress.checkpoint, checkpoint) == checkpoint;
        }

        if has_advanced || is_up_to_date {
            self.failing_since = None;
        }
    }

    /// Writes the checkpoints. The entries are in the state already, and applying a record twice
    /// does no harm.
    async fn save(&mut self) -> Result<(), Error> {
        if !self.dead_letters.is_empty() {
            Box::pin(self.send_dead_letters()).await?;
        }
        self.note_positions();
        self.saved = Instant::now();

        let mut rows = Vec::new();
        for (at, progress) in self
            .partitions
            .iter_mut()
            .filter(|(_, progress)| !progress.is_saved)
        {
            rows.extend(
                stores(&self.shared, &at.topic)
                    .map(|store| progress.checkpoint.row(store, at.partition)),
            );
            progress.is_saved = true;
        }

        if rows.is_empty() {
            Ok(())
        } else {
            self.shared.config.state.write_rows(rows)
        }
    }

    /// If the error says that a log has lost the position, makes the next start rebuild the tables.
    fn give_up_position(&self, error: client::Error) -> Error {
        let Some(at) = self
            .partitions
            .keys()
            .find(|at| failures::has_lost_position(&error, at))
        else {
            return explain(error);
        };

        let row = |name| {
            (
                MetaRow::Changelog {
                    name,
                    partition: at.partition,
                }
                .key(),
                None,
            )
        };

        let forgotten = self
            .shared
            .config
            .state
            .write_rows(stores(&self.shared, &at.topic).map(row).collect());
        forgotten
            .err()
            .unwrap_or_else(|| needs_restart(&error.to_string()))
    }
}

fn needs_restart(problem: &str) -> Error {
    Error::Topics(vec![format!(
        "a global table has lost its topic: {problem}; start the instance again to rebuild it"
    )])
}

fn explain(error: client::Error) -> Error {
    match error {
        client::Error::UnknownTopic(topic) => Error::Topics(vec![format!(
            "the topic `{topic}` of a global table was deleted"
        )]),
        error => error.into(),
    }
}

fn topics(shared: &Shared) -> BTreeSet<Arc<str>> {
    shared
        .topology
        .0
        .globals
        .iter()
        .map(|table| Arc::clone(&table.topic))
        .collect_set()
}

/// The names of the tables that are made from a topic.
fn stores<'a>(shared: &'a Shared, topic: &'a str) -> impl Iterator<Item = &'a str> {
    shared
        .topology
        .0
        .globals
        .iter()
        .filter(move |table| *table.topic == *topic)
        .map(|table| &*table.store)
}

async fn look_up(shared: Arc<Shared>, delay: Duration) -> Result<Logs, client::Error> {
    sleep(delay).await;
    let now = now_ms();
    let mut partitions = Vec::new();
    for name in topics(&shared) {
        let topic = shared
            .global
            .cluster
            .fresh_topic(&name, OnUnknownTopic::Fail)
            .await?;
        partitions.extend(
            topic
                .partitions
                .iter()
                .map(|partition| TopicPartition::new(Arc::clone(&name), partition.index)),
        );
    }

    Ok((
        logs::describe(&shared, &partitions, shared.global.config.isolation).await?,
        now,
    ))
}

/// Returns the checkpoints from which the tables of a topic go on. If one of them cannot, all are
/// cleared: a table does not know from which partition an entry came. So a partition that was added
/// since the last run clears them, too.
fn resume_or_clear(
    shared: &Shared,
    topic: &str,
    logs: &BTreeMap<TopicPartition, Log>,
    now: i64,
) -> Result<HashMap<TopicPartition, Checkpoint>, Error> {
    let state = &shared.config.state;
    let logs = || logs.iter().filter(|(at, _)| *at.topic == *topic);
    let mut resumed = HashMap::<TopicPartition, Checkpoint>::new();
    let mut rebuild = None;
    for (at, log) in logs() {
        for store in stores(shared, topic) {
            match restore::judge(state, (store, at.partition), KIND, log, now)? {
                Verdict::Resume(checkpoint) => {
                    let earliest = resumed.entry(at.clone()).or_insert(checkpoint);
                    *earliest =
                        std::cmp::min_by_key(*earliest, checkpoint, |checkpoint| checkpoint.offset);
                }
                Verdict::Rebuild(reason) => rebuild = Some((at, reason)),
            }
        }
    }

    let Some((at, reason)) = rebuild else {
        return Ok(resumed);
    };
    for name in stores(shared, topic) {
        // The checkpoints go first, so that a crash leaves none beside an empty table.
        let row = |(at, _): (&TopicPartition, _)| {
            (
                MetaRow::Changelog {
                    name,
                    partition: at.partition,
                }
                .key(),
                None,
            )
        };
        state.write_rows(logs().map(row).collect())?;

        let spec = StoreSpec::global(name);
        let mut table = Stores::open(state.clone(), "", -1, &[spec], false)?;
        let store = table.find(name)?;
        if !table.is_empty(store) {
            tracing::warn!(
                "clearing the global table `{name}` to rebuild it, because of {at}: {reason}"
            );
            table.clear(store)?;
        }
    }
    Ok(HashMap::new())
}
