//! Reads partitions of the source.
//!
//! Positions are compared with both clusters whenever the task connects. So at each sign of a gap,
//! it connects again.

mod monitor;
mod partitions;

use super::{
    clusters::{self, ClientType, Side},
    logs::LogReader,
    names::ReplicationPolicy,
    offset_syncs::OffsetSyncs,
    position::{History, Position},
    records::source_partition,
};
use base::CollectOrdered;
use client::{
    ByteCount, Consumer, TopicPartition,
    admin::IsolationLevel,
    consumer::{self, End, FetchedBatch, OnOutOfRange, Start},
    producer::{Compression, TopicCodecs},
};
use connect_api::{
    Error, Result,
    config_def::Config,
    connector::{SourceTask, Step},
    loss::AcceptedLosses,
    progress::Progress,
    record::{SourceOffsets, SourceRecord, WrittenRecord},
};
use connector_support::kafka::{self, failure};
use monitor::{Monitor, Snapshot};
use partitions::{Partitions, Verification};
use std::{
    collections::BTreeSet,
    sync::Arc,
    time::{Duration, Instant, SystemTime},
};
use tokio::{sync::watch, task::JoinSet};

/// The setting of a task with its partitions.
pub(super) const ASSIGNED: &str = "task.assigned.partitions";
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
const LAG_REPORT_INTERVAL: Duration = Duration::from_secs(10);
/// After this time without a batch, the source may have been restored.
const PAUSE: Duration = Duration::from_secs(1);
/// A poll takes no further batch beyond this many records.
const MAX_RECORDS: usize = 2000;

pub(super) struct Task {
    config: Config,
    partitions: Partitions,
    accepted: AcceptedLosses,
    connection: Option<Connection>,
    /// What the last poll could not pass on, because it had records to return.
    error: Option<Error>,
    syncs: Option<OffsetSyncs>,
    codecs: TopicCodecs,
    progress: Progress,
    reported_lag: (Instant, Option<u64>),
}

struct Connection {
    consumer: Consumer,
    source: LogReader,
    snapshots: watch::Receiver<Arc<Snapshot>>,
    _monitor: JoinSet<()>,
    last_batch: Instant,
    /// Partitions whose stored offsets lack the ids of their topics.
    unidentified: BTreeSet<TopicPartition>,
}

/// Why a connection is given up.
enum Interruption {
    PossibleGap,
    Failure(Error),
}

impl Task {
    pub(super) fn new(config: &Config) -> Result<Self> {
        let mut progress = Progress::default();
        progress.contact_interval = monitor::INTERVAL;
        Ok(Self {
            config: config.clone(),
            partitions: partitions::assigned(config)?,
            accepted: AcceptedLosses::default(),
            connection: None,
            error: None,
            syncs: config
                .boolean("emit.offset-syncs.enabled")
                .then(|| OffsetSyncs::new(config)),
            codecs: TopicCodecs::default(),
            progress,
            reported_lag: (Instant::now(), None),
        })
    }

    async fn connect(&mut self) -> Result<Connection> {
        let settings = clusters::settings(&self.config, Side::Source, ClientType::Consumer)?;
        // An aborted record would become a visible one in the target.
        let isolation = IsolationLevel::ReadCommitted;
        let on_out_of_range = OnOutOfRange::Fail;
        let (cluster, config) = kafka::consumer(
            &settings,
            consumer::Config {
                isolation,
                on_out_of_range,
                ..<_>::default()
            },
        )
        .await?;
        let source = LogReader::connect(&self.config, Side::Source).await?;
        let target = LogReader::connect(&self.config, Side::Target).await?;
        let monitor = Monitor {
            source: source.clone(),
            target,
            partitions: self.partitions.keys().cloned().collect_set(),
        };
        let now = monitor.snapshot().await?;

        self.require_verification();
        self.verify(&source, &|at| now.source.contains_key(at))
            .await?;
        let reset = config.on_out_of_range;
        self.progress.dropped_records +=
            partitions::pass_gaps(&mut self.partitions, &now, &self.accepted, reset)?;
        let mut consumer = Consumer::new(
            &cluster,
            consumer::Config {
                on_out_of_range,
                ..config
            },
        );
        self.assign(&mut consumer, &now, reset)
            .await
            .map_err(|error| failure("read the source", error))?;

        let unidentified = self.identify(&now);
        let (sender, mut snapshots) = watch::channel(now);
        snapshots.mark_changed();
        Ok(Connection {
            consumer,
            source,
            snapshots,
            _monitor: monitor.spawn(sender),
            last_batch: Instant::now(),
            unidentified,
        })
    }

    async fn assign(
        &self,
        consumer: &mut Consumer,
        now: &Snapshot,
        reset: OnOutOfRange,
    ) -> Result<(), client::Error> {
        let first = reset.start(SystemTime::now()).unwrap_or(Start::Earliest);
        // Only a seek takes a leader epoch.
        let start = |at| self.partitions[at].next.map_or(first, |_| Start::Latest);
        let starts: Vec<_> = now
            .source
            .keys()
            .map(|at| (at.clone(), start(at)))
            .collect();
        consumer.assign(&starts, End::Never).await?;

        for at in now.source.keys() {
            if let Some(Position { next, history }) = self.partitions[at].position() {
                consumer.seek(
                    at,
                    consumer::Position {
                        offset: next,
                        leader_epoch: history.leader_epoch,
                    },
                )?;
            }
        }
        Ok(())
    }

    /// Notes the ids of the topics, and returns the partitions for which they are new.
    fn identify(&mut self, now: &Snapshot) -> BTreeSet<TopicPartition> {
        let mut changed = BTreeSet::new();
        let mut missing = BTreeSet::new();
        for (at, partition) in &mut self.partitions {
            let Some(log) = now.source.get(at) else {
                missing.insert(&at.topic);
                continue;
            };

            let old = partition.history;
            let target_id = now
                .target_ids
                .get(&partition.remote.topic)
                .copied()
                .or(old.target_id);
            partition.history = History {
                source_id: log.topic_id,
                target_id,
                ..old
            };
            changed.extend((partition.history != old).then(|| at.clone()));
        }

        // The connector takes such a topic away when it next looks at the source. Until then the
        // others go on.
        self.progress.warnings = missing
            .iter()
            .map(|topic| format!("the source no longer has the topic {topic}"))
            .collect();
        self.progress
            .warnings
            .iter()
            .for_each(|warning| tracing::warn!("{warning}"));
        changed
    }

    fn require_verification(&mut self) {
        for partition in self
            .partitions
            .values_mut()
            .filter(|it| it.verification == Verification::Passed)
        {
            partition.verification = Verification::Due;
        }
    }

    /// Reads the samples of some partitions again, if that is due. Returns whether all are
    /// unchanged.
    async fn verify(
        &mut self,
        source: &LogReader,
        is_wanted: &(dyn Fn(&TopicPartition) -> bool + Sync),
    ) -> Result<bool> {
        let due: Vec<_> = self
            .partitions
            .iter_mut()
            .filter(|(at, it)| it.verification == Verification::Due && is_wanted(at))
            .collect();
        let samples = due
            .iter()
            .filter_map(|(at, it)| Some(((*at).clone(), it.history.sample?)))
            .collect_map();
        let diverged = Box::pin(source.diverged(&samples)).await?;

        for (at, partition) in due {
            partition.verification = if diverged.contains(at) {
                Verification::Failed
            } else {
                Verification::Passed
            };
        }
        Ok(diverged.is_empty())
    }

    /// Takes the lag from a new snapshot, unless a topic has been deleted or created.
    fn observe(&mut self, connection: &mut Connection) -> Result<(), Interruption> {
        if !connection.snapshots.has_changed().unwrap_or(false) {
            return Ok(());
        }
        let now = Arc::clone(&connection.snapshots.borrow_and_update());
        if now.source.len() != connection.consumer.assignment().len() {
            return Err(Interruption::PossibleGap);
        }

        let mut lag = 0;
        for (at, log) in &now.source {
            let partition = &self.partitions[at];
            let History {
                source_id,
                target_id,
                ..
            } = partition.history;
            if log.topic_id != source_id
                || now
                    .target_ids
                    .get(&partition.remote.topic)
                    .is_some_and(|id| Some(*id) != target_id)
            {
                return Err(Interruption::PossibleGap);
            }
            lag += u64::try_from(log.end - partition.committed.max(log.start)).unwrap_or(0);
        }

        (self.progress.last_contact, self.progress.lag_records) = (Some(now.taken), Some(lag));
        Ok(())
    }

    async fn fetch(
        &mut self,
        connection: &mut Connection,
        timeout: Duration,
    ) -> Result<Option<FetchedBatch>, Interruption> {
        let Some(batch) = connection
            .consumer
            .poll(timeout)
            .await
            .map_err(|error| self.interruption(error))?
        else {
            return Ok(None);
        };

        if connection.last_batch.elapsed() >= PAUSE {
            self.require_verification();
        }
        if self.partitions[&batch.at].verification == Verification::Due {
            // Those whose batches are about to come need no request of their own.
            let has_records = |at: &&TopicPartition| {
                **at == batch.at || connection.consumer.current_lag(at) > Some(0)
            };
            let wanted = self
                .partitions
                .keys()
                .filter(has_records)
                .cloned()
                .collect_set();

            if !self
                .verify(&connection.source, &|at| wanted.contains(at))
                .await
                .map_err(Interruption::Failure)?
            {
                return Err(Interruption::PossibleGap);
            }
        }

        connection.last_batch = Instant::now();
        Ok(Some(batch))
    }

    fn interruption(&mut self, error: client::Error) -> Interruption {
        let diverged = match error {
            client::Error::LogTruncated { partition, .. } => partition,
            client::Error::OffsetOutOfRange {
                partition,
                offset,
                latest,
                ..
            } if offset > latest => partition,
            client::Error::OffsetOutOfRange { .. } | client::Error::UnknownTopic(_) => {
                return Interruption::PossibleGap;
            }
            error => return Interruption::Failure(failure("read the source", error)),
        };

        if let Some((_, partition)) = self
            .partitions
            .iter_mut()
            .find(|(at, it)| it.next > Some(0) && at.to_string() == diverged)
        {
            partition.verification = Verification::Failed;
        }
        Interruption::PossibleGap
    }

    async fn read(
        &mut self,
        connection: &mut Connection,
        room: ByteCount,
        records: &mut Vec<SourceRecord>,
    ) -> Result<(), Interruption> {
        self.observe(connection)?;
        let mut timeout = POLL_TIMEOUT;
        let mut bytes = 0;
        while let Some(batch) = self.fetch(connection, timeout).await? {
            let partition = self
                .partitions
                .get_mut(&batch.at)
                .expect("the consumer has no other partitions");

            // Some producers leave small batches uncompressed, so those change nothing.
            if let Ok(compression) = batch.batch().header().compression()
                && compression != Compression::None
            {
                self.codecs.set(partition.remote.topic.clone(), compression);
            }

            bytes += partition
                .copy(batch, records)
                .map_err(Interruption::Failure)?;
            timeout = Duration::ZERO;
            if bytes >= room.0 || records.len() >= MAX_RECORDS {
                break;
            }
        }
        Ok(())
    }

    fn lag(&self) -> Option<u64> {
        let is_fresh = self
            .progress
            .last_contact
            .is_some_and(|at| at.elapsed() < 2 * monitor::INTERVAL);
        self.progress.lag_records.filter(|_| is_fresh)
    }

    fn report_lag(&mut self) {
        if self.reported_lag.0.elapsed() < LAG_REPORT_INTERVAL {
            return;
        }
        let partitions = self.partitions.len();
        let lag = self.lag();
        match lag {
            None => {
                tracing::warn!(partitions, lag = "unknown", "a cluster does not respond");
            }
            Some(_) if lag == self.reported_lag.1 => {}
            Some(lag) => tracing::info!(
                partitions,
                lag,
                "offsets of the source that are not copied yet"
            ),
        }
        self.reported_lag = (Instant::now(), lag);
    }
}

impl SourceTask for Task {
    fn accept_losses(&mut self, accepted: &AcceptedLosses) {
        self.accepted = accepted.clone();
    }

    fn start<'a>(&'a mut self, from: &'a SourceOffsets) -> Step<'a, Result<()>> {
        let policy = ReplicationPolicy::new(&self.config);
        for (at, partition) in &mut self.partitions {
            let stored = from.get(&partition.source).and_then(Position::read);
            if let Some(Position { next, history }) =
                stored.filter(|it| it.is_of_copy(&at.topic, &policy))
            {
                (partition.next, partition.history, partition.committed) =
                    (Some(next), history, next);
            }
        }
        Box::pin(async { Ok(()) })
    }

    fn poll(&mut self, room: ByteCount) -> Step<'_, Result<Vec<SourceRecord>>> {
        Box::pin(async move {
            self.report_lag();
            self.error.take().map_or(Ok(()), Err)?;
            if let Some(syncs) = &mut self.syncs {
                syncs.tick(&self.config).await?;
            }

            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => Box::pin(self.connect()).await?,
            };
            let mut records = Vec::new();
            match self.read(&mut connection, room, &mut records).await {
                Ok(()) => self.connection = Some(connection),
                Err(Interruption::PossibleGap) => {}
                Err(Interruption::Failure(error)) => self.error = Some(error),
            }
            Ok(records)
        })
    }

    /// Passes the markers at the end of a partition. Otherwise their deletion would look like a
    /// gap.
    fn take_positions(&mut self) -> SourceOffsets {
        let mut passed = SourceOffsets::new();
        let Some(connection) = &mut self.connection else {
            return passed;
        };
        for (at, position) in connection.consumer.positions() {
            let Some(partition) = self.partitions.get_mut(&at) else {
                continue;
            };
            if connection.unidentified.remove(&at) || partition.next < Some(position.offset) {
                passed.insert(partition.source.clone(), partition.advance(position));
            }
        }
        passed
    }

    fn progress(&self) -> Progress {
        let mut progress = self.progress.clone();
        progress.lag_records = self.lag();
        progress
    }

    fn topic_codecs(&self) -> Option<TopicCodecs> {
        Some(self.codecs.clone())
    }

    fn wants_written_records(&self) -> bool {
        self.syncs.is_some()
    }

    fn written<'a>(&'a mut self, records: &'a [WrittenRecord]) -> Step<'a, Result<()>> {
        Box::pin(async move {
            let Some(syncs) = &mut self.syncs else {
                return Ok(());
            };
            for records in
                records.chunk_by(|a, b| Arc::ptr_eq(&a.source_partition, &b.source_partition))
            {
                let at = source_partition(&records[0].source_partition);
                if let Some((at, partition)) = at.and_then(|at| self.partitions.get_key_value(&at))
                {
                    syncs.note(at, &partition.remote, records).await?;
                }
            }
            Ok(())
        })
    }

    fn delivered<'a>(&'a mut self, offsets: &'a SourceOffsets) -> Step<'a, Result<()>> {
        for (source, offset) in offsets {
            let partition = source_partition(source).and_then(|at| self.partitions.get_mut(&at));
            if let Some((partition, position)) = partition.zip(Position::read(offset)) {
                partition.committed = position.next;
            }
        }
        // Records before a committed position are not read again, so their syncs must not wait.
        Box::pin(async {
            let Some(syncs) = &mut self.syncs else {
                return Ok(());
            };
            syncs.deliver().await
        })
    }
}
