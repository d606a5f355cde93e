//! Keeps a view up to date with its topic.
//!
//! Rows and the offsets after them are one write, so a server goes on after a restart where it was.
//! The view is built anew if these offsets cannot be trusted: the topic is another one, has been
//! truncated, or may have lost deletions meanwhile.
use super::layout;
use crate::runtime::{observer::Observer, processing_log::Problem};
use bytes::Bytes;
use client::{
    Consumer, TopicPartition,
    admin::OffsetSpec,
    consumer::{End, Start},
    partition_for_key,
};
use ksql_plan::catalogue::Source;
use ksql_topology::topology::{RecordError, SourceReader, TableChange};
use serde::{Deserialize, Serialize};
use sql_catalog::catalog::errors::explain;
use sql_runtime::{
    cluster::{
        interface::{Cluster, ClusterError, Replay, TopicRecord},
        kafka::{committed_reader, high_watermarks, offsets, partitions_of, received},
        tombstones::tombstone_retention_ms,
        topic_settings::visible_settings,
    },
    context::blocking::blocking,
    runtime::{outage::RegistryWait, storage::Storage},
};
use std::{
    collections::BTreeMap,
    iter::zip,
    sync::Arc,
    time::{Duration, Instant},
};
use streams::{
    ChangeBudget, ErrorKind, FailedRecord, InputRecord, State,
    backend::{Order, WriteBatch},
};

/// How often the id, the partitions and the log start offsets of the topic are looked up, at most.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// How often rows are deleted that the topic no longer has, at most. Until then they are hidden.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3600);
/// Markers of transactions move a position without a record, so it is looked at so often.
const POLL_TIMEOUT: Duration = Duration::from_millis(10);
/// How long a query waits for the schema registry.
const REGISTRY_TIMEOUT: Duration = Duration::from_secs(10);
/// Kafka's default of `delete.retention.ms`.
const DELETIONS_KEPT_MS: u64 = 24 * 3600 * 1000;
/// What a change takes in memory besides its key and value.
const CHANGE_OVERHEAD: usize = 160;
const SWEEP_BATCH: usize = 10_000;

/// The table of a view, and where the view lies.
pub(super) struct Table {
    pub cluster: Arc<dyn Cluster>,
    pub storage: Arc<Storage>,
    pub source: Arc<Source>,
    pub namespace: String,
    pub observer: Arc<Observer>,
}

/// A view that has caught up.
#[derive(Clone)]
pub(super) struct Snapshot {
    pub state: State,
    /// The log start offset of each partition.
    starts: Arc<[i64]>,
}

impl Snapshot {
    /// Whether the topic still has a record.
    pub(super) fn has(&self, partition: i32, offset: i64) -> bool {
        let start = usize::try_from(partition)
            .ok()
            .and_then(|partition| self.starts.get(partition));
        start.is_none_or(|start| offset >= *start)
    }
}

/// How far a view has read. It is stored with the rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Checkpoint {
    topic_id: String,
    /// The next offset of each partition.
    positions: Vec<i64>,
    /// The view has missed no deletion from before this time.
    complete_ms: u64,
    /// Whether a key was in another partition than Java's producers choose, so that it can be in
    /// two.
    has_strays: bool,
    /// Whether the view notes the records that later ones in other partitions hide. Those of
    /// earlier versions do not.
    #[serde(default)]
    notes_hidden: bool,
    /// Dates the tombstones of a table with strays. Their timestamps cannot, as producers choose
    /// them.
    #[serde(default)]
    earlier: Option<DatedEnds>,
}

/// The high watermarks of a table's partitions at some time.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct DatedEnds {
    time_ms: u64,
    offsets: Vec<i64>,
}

impl Checkpoint {
    /// Whether a view can continue from here, in a topic with this id and these end offsets.
    fn fits(&self, topic_id: &str, ends: &[i64]) -> bool {
        self.topic_id == topic_id
            && (self.notes_hidden || !self.has_strays)
            && self.positions.len() <= ends.len()
            && !self.is_ahead_of(ends)
    }

    fn is_ahead_of(&self, ends: &[i64]) -> bool {
        zip(&self.positions, ends).any(|(position, end)| position > end)
    }

    fn lags(&self, ends: &[i64]) -> bool {
        zip(&self.positions, ends).any(|(position, end)| position < end)
    }

    /// Returns the offsets before which tombstones are older than their retention, once in each
    /// such period. The view must have read up to them, because an open transaction can hold an
    /// older row.
    fn take_expired(&mut self, present: DatedEnds, retention_ms: u64) -> Option<Vec<i64>> {
        let age_ms = |earlier: &DatedEnds| self.complete_ms.saturating_sub(earlier.time_ms);
        if self
            .earlier
            .as_ref()
            .is_some_and(|it| age_ms(it) < retention_ms || self.lags(&it.offsets))
        {
            return None;
        }

        self.earlier.replace(present).map(|it| it.offsets)
    }
}

/// The last time that rows were deleted which the topic no longer has.
struct LastSweep {
    at: Instant,
    /// The log start offsets at that time.
    starts: Arc<[i64]>,
}

enum Input {
    Kafka(client::Cluster, Consumer),
    /// Any other cluster is read from its beginning after each start.
    Replay(Box<dyn Replay>),
}

pub(super) struct Follower {
    input: Input,
    rows: Rows,
    partitions: Vec<TopicPartition>,
    /// When the id and the partitions of the topic were last looked up.
    checked: Instant,
    swept: LastSweep,
}

/// Why a view has not caught up.
enum Stop {
    /// It must be compared with its topic again.
    Outdated,
    Failed(String),
}

impl From<client::Error> for Stop {
    fn from(error: client::Error) -> Self {
        ClusterError::from(error).into()
    }
}

impl From<ClusterError> for Stop {
    fn from(error: ClusterError) -> Self {
        Self::Failed(error.0)
    }
}

impl From<streams::BoxError> for Stop {
    fn from(error: streams::BoxError) -> Self {
        Self::Failed(explain(&*error))
    }
}

impl Follower {
    /// Reads all that the topic has now. After a failure, the next call begins at the checkpoint.
    pub(super) async fn catch_up(
        follower: &mut Option<Self>,
        table: &Table,
    ) -> Result<Snapshot, String> {
        loop {
            let caught_up = async {
                let mut own = match follower.take() {
                    Some(own) => own,
                    None => Self::open(table).await?,
                };
                own.read(table).await?;
                Ok(follower.insert(own).rows.view.clone())
            };
            match caught_up.await {
                Ok(snapshot) => return Ok(snapshot),
                Err(Stop::Failed(reason)) => return Err(reason),
                Err(Stop::Outdated) => tokio::time::sleep(POLL_TIMEOUT).await,
            }
        }
    }

    /// Continues from the stored checkpoint if it still fits the topic, and otherwise starts empty.
    async fn open(table: &Table) -> Result<Self, Stop> {
        let namespace = || {
            table
                .storage
                .namespace(&table.namespace)
                .map_err(Stop::Failed)
        };
        let empty = || {
            table.storage.remove(&table.namespace);
            namespace()
        };
        let topic = &table.source.topic;
        let checked = Instant::now();

        let Some(client) = table.cluster.client() else {
            let input = Input::Replay(table.cluster.replay(topic).await?);
            let rows = Rows::new(
                table,
                Snapshot {
                    state: empty()?,
                    starts: [].into(),
                },
                Checkpoint::default(),
            )?;
            return Ok(Self {
                input,
                rows,
                partitions: Vec::new(),
                checked,
                swept: LastSweep {
                    at: checked,
                    starts: [].into(),
                },
            });
        };

        let (topic_id, partitions) = partitions_of(client, topic).await?;
        let starts = list(client, &partitions, OffsetSpec::Earliest).await?;
        let ends = list(client, &partitions, OffsetSpec::Latest).await?;
        let mut state = namespace()?;
        let stored = state.backend().get(&layout::CHECKPOINT)?;
        let checkpoint = stored
            .as_ref()
            .and_then(|stored| serde_json::from_slice::<Checkpoint>(stored).ok());
        let mut checkpoint = checkpoint.filter(|it| it.fits(&topic_id, &ends));

        // Compaction may have removed tombstones that the view has never read.
        if let Some(known) = checkpoint.as_ref().filter(|known| known.positions != ends)
            && may_have_lost_tombstones(client, topic, now_ms().abs_diff(known.complete_ms)).await
        {
            checkpoint = None;
        }

        if checkpoint.is_none() && stored.is_some() {
            tracing::info!(
                "the view of the table {} no longer fits its topic, and is built anew",
                table.source.name
            );
            state = empty()?;
        }

        let mut checkpoint = checkpoint.unwrap_or_else(|| Checkpoint {
            topic_id,
            complete_ms: now_ms(),
            ..Checkpoint::default()
        });

        // With more partitions, a key goes to another one than before.
        checkpoint.has_strays |= (1..starts.len()).contains(&checkpoint.positions.len());
        checkpoint.notes_hidden = true;
        checkpoint.positions.resize(starts.len(), 0);

        let mut assigned = Vec::new();
        for ((at, position), start) in partitions
            .iter()
            .zip(&mut checkpoint.positions)
            .zip(&starts)
        {
            *position = (*position).max(*start);
            assigned.push((at.clone(), Start::Offset(*position)));
        }

        let mut consumer = committed_reader(client);
        consumer.assign(&assigned, End::Never).await?;
        let rows = Rows::new(
            table,
            Snapshot {
                state,
                starts: starts.into(),
            },
            checkpoint,
        )?;
        Ok(Self {
            input: Input::Kafka(client.clone(), consumer),
            rows,
            partitions,
            checked,
            swept: LastSweep {
                at: checked,
                starts: [].into(),
            },
        })
    }

    async fn read(&mut self, table: &Table) -> Result<(), Stop> {
        let Self {
            input,
            rows,
            partitions,
            checked,
            ..
        } = self;

        let (client, consumer) = match input {
            Input::Kafka(client, consumer) => (&*client, consumer),
            Input::Replay(replay) => {
                let mut outcome = Ok(());
                let mut take = |record| {
                    outcome = std::mem::replace(&mut outcome, Ok(()))
                        .and_then(|()| rows.apply(table, &record));
                };
                replay.catch_up(&mut take).await?;
                return outcome.and_then(|()| rows.save());
            }
        };

        let began_ms = now_ms();
        let is_due = checked.elapsed() >= CHECK_INTERVAL;
        if is_due {
            *checked = Instant::now();
            let (topic_id, present) = partitions_of(client, &table.source.topic).await?;
            if topic_id != rows.checkpoint.topic_id || present != *partitions {
                return Err(Stop::Outdated);
            }
            rows.view.starts = list(client, partitions, OffsetSpec::Earliest).await?.into();
        }

        let mut ends = list(client, partitions, OffsetSpec::Latest).await?;
        let mut has_read = false;
        let mut asked = Instant::now();
        while rows.checkpoint.lags(&ends) {
            has_read = true;
            let Some(batch) = consumer.poll(POLL_TIMEOUT).await? else {
                for (at, position) in partitions.iter().zip(&mut rows.checkpoint.positions) {
                    *position = consumer.position(at).map_or(*position, |it| it.offset);
                }
                // A log that was truncated may never reach its earlier end.
                if asked.elapsed() >= CHECK_INTERVAL {
                    let present = list(client, partitions, OffsetSpec::Latest).await?;
                    ends.iter_mut()
                        .zip(present)
                        .for_each(|(end, present)| *end = present.min(*end));
                    asked = Instant::now();
                }
                continue;
            };

            for record in batch.into_records() {
                rows.apply(table, &received(record?))?;
            }
            tokio::task::yield_now().await;
        }

        if !has_read && rows.checkpoint.positions != ends {
            // The view has read more than the log has, or the last stable offset was listed a
            // moment too early.
            let present = list(client, partitions, OffsetSpec::Latest).await?;
            if rows.checkpoint.is_ahead_of(&present) {
                return Err(Stop::Outdated);
            }
        }

        if has_read || is_due {
            rows.checkpoint.complete_ms = began_ms;
            rows.save()?;
        }

        self.sweep_if_due(&table.source.topic).await
    }

    /// Deletes the rows that retention has removed from the topic, and tombstones that are no
    /// longer needed. All partitions must have been read to their ends.
    async fn sweep_if_due(&mut self, topic: &str) -> Result<(), Stop> {
        if self.swept.at.elapsed() < SWEEP_INTERVAL {
            return Ok(());
        }

        let rows = &mut self.rows;
        let checkpoint = &mut rows.checkpoint;
        let expired = match &mut self.input {
            Input::Kafka(client, _) if checkpoint.has_strays => {
                let ends = high_watermarks(client, &self.partitions).await?;
                let present = DatedEnds {
                    time_ms: now_ms(),
                    offsets: ends.into_values().collect(),
                };
                tombstone_retention_ms(client, topic)
                    .await
                    .and_then(|retention_ms| {
                        checkpoint.take_expired(present, retention_ms.unsigned_abs())
                    })
            }
            // If no key is in two partitions, tombstones hide nothing.
            _ => rows.has_tombstones.then(|| checkpoint.positions.clone()),
        };

        let starts = &rows.view.starts;
        let has_lost_rows = self.swept.starts != *starts && starts.iter().any(|start| *start > 0);
        self.swept = LastSweep {
            at: Instant::now(),
            starts: Arc::clone(starts),
        };
        if has_lost_rows || expired.is_some() {
            blocking(|| sweep(&rows.view, expired.as_deref().unwrap_or_default()))?;
            rows.has_tombstones = false;
        }
        rows.save()
    }
}

/// The rows of a view, with the changes that are not written yet.
struct Rows {
    view: Snapshot,
    checkpoint: Checkpoint,
    reader: SourceReader,
    wait: Arc<RegistryWait>,
    changes: BTreeMap<Bytes, Option<Bytes>>,
    changed_bytes: usize,
    budget: ChangeBudget,
    /// Whether a tombstone was stored since the last sweep.
    has_tombstones: bool,
}

impl Rows {
    fn new(table: &Table, view: Snapshot, checkpoint: Checkpoint) -> Result<Self, Stop> {
        let wait = RegistryWait::new(|waited| waited < REGISTRY_TIMEOUT, drop);
        let reader = SourceReader::new(&table.source, &table.observer.host(&wait));
        let reader = reader.map_err(|error| Stop::Failed(error.to_string()))?;
        let budget = view.state.change_budget();
        Ok(Self {
            view,
            checkpoint,
            reader,
            wait,
            changes: BTreeMap::new(),
            changed_bytes: 0,
            budget,
            has_tombstones: false,
        })
    }

    fn apply(&mut self, table: &Table, received: &TopicRecord) -> Result<(), Stop> {
        match self.reader.change(&received.record) {
            Ok(Some(change)) => self.change(&change, received)?,
            Ok(None) => table.observer.count_keyless(),
            Err(error) => match self.wait.failure() {
                Some(failure) => return Err(Stop::Failed(failure)),
                None => report(table, received, error),
            },
        }

        let partition = usize::try_from(received.partition).unwrap_or(usize::MAX);
        if let Some(position) = self.checkpoint.positions.get_mut(partition) {
            *position = received.record.offset + 1;
        }

        if self.budget.set(self.changed_bytes) {
            self.save()
        } else {
            Ok(())
        }
    }

    fn change(
        &mut self,
        change: &TableChange,
        TopicRecord {
            partition, record, ..
        }: &TopicRecord,
    ) -> Result<(), Stop> {
        let window = record
            .key
            .as_ref()
            .map_or(&[][..], |key| &key[change.partition_key.len()..]);
        let key = layout::row_key(&change.key, window);
        let usual = partition_for_key(
            &change.partition_key,
            self.checkpoint.positions.len().max(1),
        );
        self.checkpoint.has_strays |= usize::try_from(*partition) != Ok(usual);

        if self.checkpoint.has_strays {
            // Partitions have no order among each other, so the times decide.
            let known = match self.changes.get(&key) {
                Some(changed) => changed.clone(),
                None => self.view.state.backend().get(&key)?,
            };
            if let Some((other, known)) = known
                .and_then(layout::read_row)
                .filter(|(other, _)| other != partition)
            {
                let is_hidden = known.timestamp > record.timestamp;
                if window.is_empty() {
                    self.note_hidden(&change.key, *partition, is_hidden.then_some(record));
                    self.note_hidden(&change.key, other, (!is_hidden).then_some(&known));
                }
                if is_hidden {
                    return Ok(());
                }
            }
        }

        let row = if change.is_deletion {
            // An older row of the key may yet be read from another partition, so the time of the
            // deletion stays.
            let tombstone = InputRecord {
                offset: record.offset,
                timestamp: record.timestamp,
                ..InputRecord::default()
            };
            self.has_tombstones = true;
            layout::write_row(*partition, &tombstone)
        } else {
            layout::write_row(*partition, record)
        };
        self.changed_bytes += CHANGE_OVERHEAD + key.len() + row.len();
        self.changes.insert(key, Some(row));
        Ok(())
    }

    /// Notes the last record of a key in a partition, if it is hidden and no tombstone.
    fn note_hidden(&mut self, key: &[u8], partition: i32, record: Option<&InputRecord>) {
        let key = layout::hidden_key(key, partition);
        let row = record
            .filter(|record| record.value.is_some())
            .map(|record| {
                let offset = record.offset;
                let key = record.key.clone();
                layout::write_row(
                    partition,
                    &InputRecord {
                        offset,
                        key,
                        ..InputRecord::default()
                    },
                )
            });
        self.changed_bytes += CHANGE_OVERHEAD + key.len() + row.as_ref().map_or(0, Bytes::len);
        self.changes.insert(key, row);
    }

    fn save(&mut self) -> Result<(), Stop> {
        let checkpoint = serde_json::to_vec(&self.checkpoint).unwrap_or_default();
        let changes = std::mem::take(&mut self.changes);
        let entries = [(layout::CHECKPOINT, Some(checkpoint.into()))]
            .into_iter()
            .chain(changes)
            .collect();
        self.changed_bytes = 0;
        self.budget.set(0);
        Ok(blocking(|| {
            self.view.state.backend().write(WriteBatch {
                cleared: Vec::new(),
                entries,
            })
        })?)
    }
}

/// Logs a record that is skipped. Its key keeps the row that it had, as in a persistent query.
fn report(table: &Table, received: &TopicRecord, error: RecordError) {
    let problem = match &error {
        RecordError::Unreadable(target, _) => Problem::Deserialization {
            target: *target,
            topic: received.topic.to_string(),
        },
        _ => Problem::Processing,
    };

    let partition = TopicPartition::new(Arc::clone(&received.topic), received.partition);
    let kind = ErrorKind::Deserialize;
    let record = Some(&received.record);
    let failed = FailedRecord {
        kind,
        node: "view",
        partition: Some(&partition),
        record,
        error: &error.into(),
    };
    table.observer.report_record(problem, &failed);
}

/// Deletes the rows whose records the topic no longer has, and the tombstones before an offset of
/// each partition.
fn sweep(view: &Snapshot, expired: &[i64]) -> Result<(), streams::BoxError> {
    let backend = view.state.backend();
    let mut from = layout::row_key(&[], &[]);
    loop {
        let rows = backend
            .scan(from, layout::after(None), Order::Ascending)
            .take(SWEEP_BATCH);
        let mut rows = rows.collect::<Result<Vec<_>, _>>()?;
        let next = if rows.len() == SWEEP_BATCH {
            rows.pop()
        } else {
            None
        };
        let is_gone = |row: &Bytes| {
            layout::read_row(row.clone()).is_some_and(|(at, it)| {
                let end = usize::try_from(at).ok().and_then(|at| expired.get(at));
                let is_expired = end.is_some_and(|end| it.offset < *end);
                !view.has(at, it.offset) || (is_expired && it.value.is_none())
            })
        };
        let entries = rows
            .into_iter()
            .filter(|(_, row)| is_gone(row))
            .map(|(key, _)| (key, None))
            .collect();
        backend.write(WriteBatch {
            cleared: Vec::new(),
            entries,
        })?;

        let Some((key, _)) = next else { return Ok(()) };
        from = key;
    }
}

async fn list(
    client: &client::Cluster,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Vec<i64>, Stop> {
    Ok(offsets(client, partitions, spec)
        .await?
        .into_values()
        .collect())
}

/// Whether a topic may have removed tombstones of this age. In doubt it may, because building a
/// view anew costs only time.
async fn may_have_lost_tombstones(client: &client::Cluster, topic: &str, age_ms: u64) -> bool {
    let Ok(settings) = visible_settings(client, topic).await else {
        return true;
    };
    let kept_ms = settings
        .get("delete.retention.ms")
        .and_then(|it| it.parse().ok());
    age_ms >= kept_ms.unwrap_or(DELETIONS_KEPT_MS)
}

/// Returns the time as checkpoints store it.
fn now_ms() -> u64 {
    u64::try_from(host::clock::now_ms()).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tombstones_may_be_lost_after_their_retention_or_if_its_lookup_fails() {
        let broker = testkit::TestBroker::start();
        broker
            .connect()
            .create_with("known", 1, &[("delete.retention.ms", "100")]);
        let client = client::Cluster::connect(broker.address().to_string())
            .await
            .unwrap();

        assert!(!may_have_lost_tombstones(&client, "known", 99).await);
        assert!(may_have_lost_tombstones(&client, "known", 100).await);
        assert!(may_have_lost_tombstones(&client, "unknown", 0).await);
    }

    #[test]
    fn tombstones_expire_one_retention_after_they_were_written() {
        let mut checkpoint = Checkpoint::default();
        let mut expired = |now_ms: u64, position: i64, end: i64| {
            checkpoint.complete_ms = now_ms;
            checkpoint.positions = vec![position];
            let present = DatedEnds {
                time_ms: now_ms,
                offsets: vec![end],
            };
            checkpoint.take_expired(present, 100)
        };

        assert_eq!(expired(1000, 5, 5), None);
        assert_eq!(expired(1099, 6, 6), None);
        assert_eq!(expired(1100, 7, 7), Some(vec![5]));
        assert_eq!(expired(1150, 8, 8), None);

        // A transaction stays open at offset 9.
        assert_eq!(expired(1200, 9, 12), Some(vec![7]));
        assert_eq!(expired(1300, 9, 13), None);
        assert_eq!(expired(1400, 14, 14), Some(vec![12]));
    }
}
