//! Copies what is new in the logs that a broker leads.
//!
//! An upload starts from the copies of the previous point. For each log it drops the chunks that no
//! longer match, and appends the new batches. Last it writes the broker's index of all copies.
mod reader;

use crate::{
    Error, ObjectId, Repository,
    copy::{Chunk, INCOMPLETE, Index, Key, LogCopy, MIN_OWN_BYTES},
    is_required_topic,
    layers::{self, StoredLayer, Update},
};
use base::{LeaderEpoch, NodeId, Offset, TopicId};
use bucket::Pending;
use bytes::Bytes;
use host::threads::Threads;
use planted::StorageBug;
use reader::{BatchRun, read};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};
use storage::LogPin;
use tokio::task::JoinHandle;

/// The target size of an object with batches.
const OBJECT_BYTES: usize = 8 << 20;
const PARALLEL_WRITES: usize = 4;
/// How long a damaged log holds up all points. Another replica usually takes over in that time.
const DAMAGE_TOLERANCE_MS: i64 = 10_000;

/// A log at the moment of a restore point.
#[derive(Debug)]
pub struct LogCut {
    /// The id of the topic, and the index of the partition.
    pub partition: (TopicId, i32),
    /// Keeps the records until they are read.
    pub pin: Arc<LogPin>,
    /// The epoch in which this broker leads.
    pub leader_epoch: LeaderEpoch,
    /// The log start offset.
    pub start: Offset,
    /// The high watermark.
    pub end: Offset,
    /// What tiered storage has of it.
    pub tiered: Option<Arc<tier::Manifest>>,
}

/// Limits the rate of uploads.
pub trait Throttle: std::fmt::Debug + Send + Sync {
    /// Waits until so many bytes may be sent.
    fn admit(&mut self, bytes: u64) -> Pending<'_, ()>;
}

/// Uploads a broker's part of each restore point.
#[derive(Debug)]
pub struct Uploader {
    repository: Repository,
    threads: Threads,
    broker: NodeId,
    /// A random id of this process, for [`LogCopy::writer`].
    process: i64,
    /// The number of the point that is being made.
    point: u64,
    /// What earlier attempts at that point have copied. So a first upload of many hours survives
    /// outages and elections.
    copies: Index,
    /// Objects that chunks refer to, and that the bucket has not confirmed.
    unconfirmed: BTreeSet<ObjectId>,
    writes: VecDeque<JoinHandle<Result<ObjectId, Error>>>,
    /// The shared object that is being filled with the small tails of logs.
    shared: Option<(ObjectId, Vec<u8>)>,
    throttle: Option<Box<dyn Throttle>>,
    /// Since when each log has been unreadable.
    damaged_since_ms: BTreeMap<Key, i64>,
}

/// The outcome of an attempt to add a log's new batches to its copy.
#[derive(PartialEq)]
enum Extension {
    Complete,
    /// The cleaner has compacted the new batches already. It may have removed a tombstone or a
    /// transaction marker whose records the copy has, so the whole log must be copied again.
    OvertakenByCleaner,
}

impl Uploader {
    /// Returns the uploader of a broker.
    pub fn new(repository: Repository, threads: Threads, broker: NodeId) -> Self {
        Self {
            repository,
            threads,
            broker,
            process: rand::random(),
            point: 0,
            copies: Index::new(),
            unconfirmed: BTreeSet::new(),
            writes: VecDeque::new(),
            shared: None,
            throttle: None,
            damaged_since_ms: BTreeMap::new(),
        }
    }

    /// Limits the rate at which it uploads records.
    #[must_use]
    pub fn with_throttle(self, throttle: Box<dyn Throttle>) -> Self {
        Self {
            throttle: Some(throttle),
            ..self
        }
    }

    /// Copies logs for the point with this number, and returns their index. `retained` is the time
    /// from the oldest point that is wanted until now. The future may be dropped at any time.
    pub async fn upload(
        &mut self,
        point: u64,
        cuts: Vec<LogCut>,
        retained: std::ops::Range<i64>,
    ) -> Result<ObjectId, Error> {
        let previous_stack = self.prepare(point, &cuts).await?;

        // Compacted logs go first, because their pins hold up the cleaner.
        let (compacted, others): (Vec<_>, Vec<_>) = cuts
            .into_iter()
            .partition(|cut| cut.pin.log().config().compact);
        let mut index = Index::new();

        for cut in compacted.into_iter().chain(others) {
            let copy = self.copy_unless_damaged(&cut, &retained).await?;
            index.insert(cut.partition, copy);
        }

        self.write_shared();
        let id = match layers::update(&previous_stack, &index) {
            Update::Unchanged(id) => id,
            Update::New(object) => {
                let id = self.new_object();
                if let Some(cache) = &self.repository.cache {
                    cache.insert(id, object.clone());
                }
                self.write(id, object);
                id
            }
        };
        self.wait_for_writes(0).await?;
        Ok(id)
    }

    /// Returns the copy of a log. If the log stays damaged, that is the longest copy there is.
    async fn copy_unless_damaged(
        &mut self,
        cut: &LogCut,
        retained: &std::ops::Range<i64>,
    ) -> Result<LogCopy, Error> {
        let before = self.copy_of(cut).clone();
        let Err(error) = self.copy(cut, retained).await else {
            self.damaged_since_ms.remove(&cut.partition);
            return Ok(self.copy_of(cut).clone());
        };

        let is_damage = matches!(&error, Error::Log(_, cause) if matches!(**cause, storage::Error::Corrupt { .. }));
        if !is_damage || is_required_topic(&cut.pin.log().partition().topic) {
            return Err(error);
        }

        // The attempt may have dropped chunks in order to read their records again.
        self.copy_of(cut).recover_chunks(before, cut.end);
        let since_ms = *self
            .damaged_since_ms
            .entry(cut.partition)
            .or_insert(retained.end);
        if retained.end - since_ms < DAMAGE_TOLERANCE_MS {
            return Err(error);
        }
        Ok(LogCopy {
            writer: INCOMPLETE,
            ..self.copy_of(cut).clone()
        })
    }

    async fn copy(&mut self, cut: &LogCut, retained: &std::ops::Range<i64>) -> Result<(), Error> {
        self.drop_diverged(cut).await?;
        while self.extend(cut, retained).await? == Extension::OvertakenByCleaner {
            self.copy_of(cut).truncate(0);
        }
        Ok(())
    }

    /// Finds the copies to continue, and removes the chunks whose objects are damaged or
    /// unconfirmed. Returns the layers on which the new index may build.
    async fn prepare(&mut self, point: u64, cuts: &[LogCut]) -> Result<Vec<StoredLayer>, Error> {
        self.repository.begin_point();

        // An earlier attempt may have been dropped halfway.
        self.writes.drain(..).for_each(|write| write.abort());
        self.shared = None;
        if std::mem::replace(&mut self.point, point) != point {
            self.copies.clear();
        }

        let previous = Error::unless_damaged(self.repository.point(point.saturating_sub(1)).await)?;
        let indexes = previous
            .map(|previous| previous.indexes)
            .unwrap_or_default();
        let mut stack = self.own_stack(&indexes).await?;
        self.load_previous_copies(indexes, cuts).await?;

        let mut unusable = self.repository.damaged_objects().await?;
        unusable.append(&mut self.unconfirmed);
        for copy in self.copies.values_mut() {
            copy.truncate_at(&|chunk| unusable.contains(&chunk.object));
        }
        if stack.iter().any(|stored| unusable.contains(&stored.id)) {
            stack.clear();
        }
        Ok(stack)
    }

    /// Returns the layers of this broker's index among those of the previous point. They are
    /// empty if each point has a whole index of its own.
    async fn own_stack(&self, indexes: &[(i32, ObjectId)]) -> Result<Vec<StoredLayer>, Error> {
        let own = indexes.iter().find(|(broker, _)| *broker == self.broker.0);
        let Some((_, id)) = own.filter(|_| self.repository.cache.is_some()) else {
            return Ok(Vec::new());
        };
        Ok(Error::unless_damaged(self.repository.stack(*id).await)?.unwrap_or_default())
    }

    /// Takes the copies that are still missing from the indexes of the previous point.
    async fn load_previous_copies(
        &mut self,
        indexes: Vec<(i32, ObjectId)>,
        cuts: &[LogCut],
    ) -> Result<(), Error> {
        // The indexes of other brokers are needed only for partitions whose leader has changed.
        let (own, others): (Vec<_>, Vec<_>) = indexes
            .into_iter()
            .partition(|(broker, _)| *broker == self.broker.0);

        for (_, id) in own.into_iter().chain(others) {
            if cuts
                .iter()
                .all(|cut| self.copies.contains_key(&cut.partition))
            {
                break;
            }
            let mut index =
                Error::unless_damaged(self.repository.index(id).await)?.unwrap_or_default();
            for (key, copy) in cuts
                .iter()
                .filter_map(|cut| index.remove_entry(&cut.partition))
            {
                self.copies.entry(key).or_insert(copy);
            }
        }

        Ok(())
    }

    fn copy_of(&mut self, cut: &LogCut) -> &mut LogCopy {
        self.copies.entry(cut.partition).or_default()
    }

    /// Drops the chunks that the log has deleted, or has lost in an unclean election or a restore.
    async fn drop_diverged(&mut self, cut: &LogCut) -> Result<(), Error> {
        let log = cut.pin.log();
        let writer = self.process ^ i64::from(cut.leader_epoch.0);
        let is_compacted = log.config().compact;
        let copy = self.copies.entry(cut.partition).or_default();
        copy.start = cut.start;
        copy.tiered = cut
            .tiered
            .as_deref()
            .map(tier::Manifest::encode)
            .unwrap_or_default();

        let from = cut
            .tiered
            .as_ref()
            .map_or(cut.start, |tiered| tiered.end.max(cut.start));
        copy.fit(from, cut.end, is_compacted);

        // Once compaction has removed more than half of what the copy holds, a new copy is cheaper.
        if is_compacted && copy.bytes() > 2 * log.size_in_bytes() {
            copy.truncate(0);
        }

        // After a restart or an election, drop chunks until one ends with a batch that the log has.
        while copy.writer != writer
            && let Some(last) = copy.chunks.last().copied()
        {
            let last_batch = read(&self.threads, cut, last.end.plus(-1), 1).await?;
            if last_batch.last_header_crc == last.last_header_crc {
                break;
            }

            let kept = if is_compacted {
                0
            } else {
                copy.chunks.len() - 1
            };
            copy.truncate(kept);
        }

        copy.writer = writer;
        Ok(())
    }

    /// Adds the rest of the log to its copy.
    async fn extend(
        &mut self,
        cut: &LogCut,
        retained: &std::ops::Range<i64>,
    ) -> Result<Extension, Error> {
        let log = cut.pin.log();
        let copy = self.copies.entry(cut.partition).or_default();
        let mut run = read(&self.threads, cut, copy.end, OBJECT_BYTES).await?;

        // Merging reads chunks from the log again. A damaged log may have lost their records.
        if let Some(first) = copy
            .first_to_merge(run.bytes.len(), retained.start)
            .filter(|_| !log.has_gap())
        {
            copy.truncate(first);
            run = read(&self.threads, cut, copy.end, OBJECT_BYTES).await?;
        }

        let needs_every_offset = log.config().compact
            && !copy.chunks.is_empty()
            && !StorageBug::BackupMissesTombstones.is_planted();
        let shared_ms = (run.bytes.len() < MIN_OWN_BYTES).then_some(retained.end);
        while !(needs_every_offset && run.has_gaps) {
            if run.bytes.is_empty() {
                self.copy_of(cut).end = cut.end;
                return Ok(Extension::Complete);
            }

            if let Some(throttle) = &mut self.throttle {
                throttle.admit(run.bytes.len() as u64).await;
            }
            let chunk = self.store(run, shared_ms);
            let copy = self.copy_of(cut);
            copy.chunks.push(chunk);
            copy.end = chunk.end;

            // A copy that may still have to start over keeps the whole log pinned.
            if !needs_every_offset {
                cut.pin.release_below(chunk.end);
            }

            self.wait_for_writes(PARALLEL_WRITES - 1).await?;
            run = read(&self.threads, cut, chunk.end, OBJECT_BYTES).await?;
        }
        Ok(Extension::OvertakenByCleaner)
    }

    /// Starts to upload batches: in an object of their own, or in the shared one if `shared_ms` is
    /// set.
    fn store(&mut self, run: BatchRun, shared_ms: Option<i64>) -> Chunk {
        let BatchRun {
            bytes,
            end,
            last_header_crc,
            ..
        } = run;
        let size = bytes.len() as u32;
        let crc = tier::crc32c(&bytes);
        let chunk = |object, position| Chunk {
            object,
            position,
            size,
            crc,
            last_header_crc,
            end,
            shared_ms,
        };

        if shared_ms.is_none() {
            let object = self.new_object();
            self.write(object, bytes.into());
            return chunk(object, 0);
        }

        let (object, mut all) = self
            .shared
            .take()
            .unwrap_or_else(|| (self.new_object(), Vec::new()));
        let position = all.len();
        all.extend_from_slice(&bytes);
        self.shared = Some((object, all));
        if position + bytes.len() >= OBJECT_BYTES {
            self.write_shared();
        }
        chunk(object, position as u32)
    }

    fn new_object(&mut self) -> ObjectId {
        let id = ObjectId {
            point: self.point,
            random: rand::random(),
        };
        self.unconfirmed.insert(id);
        id
    }

    fn write_shared(&mut self) {
        if let Some((id, bytes)) = self.shared.take() {
            self.write(id, bytes.into());
        }
    }

    fn write(&mut self, id: ObjectId, bytes: Bytes) {
        let repository = self.repository.clone();
        self.writes.push_back(tokio::spawn(async move {
            repository.create_data(id, bytes).await.map(|()| id)
        }));
    }

    /// Waits until at most `max_left` writes are in flight.
    async fn wait_for_writes(&mut self, max_left: usize) -> Result<(), Error> {
        while self.writes.len() > max_left
            && let Some(write) = self.writes.pop_front()
        {
            self.unconfirmed.remove(&write.await??);
        }
        Ok(())
    }
}
