//! Reads the batches of one partition from a restore point, first the tiered ones.
use super::SavedTopic;
use crate::{
    Error,
    copy::{Chunk, Key},
    download::Downloads,
    mirror, tiered,
};
use base::{Offset, ProducerId};
use bytes::Bytes;
use protocol::{Message, transaction_records::TransactionLogValue};
use records::{Batches, ControlType, DEFAULT_INFLATED_LIMIT, RecordBatch};
use std::collections::{BTreeMap, VecDeque};
use tier::{Archive, Block, Entry, Walk};
use wire::Reader;

/// The status of a transaction whose commit is decided, in `__transaction_state`.
const PREPARE_COMMIT: i8 = 2;

/// The end of each transaction that is not committed, by its producer and its first offset.
type Aborted = BTreeMap<(ProducerId, Offset), Offset>;

/// The batches of a partition, without markers and without aborted or open transactions.
pub struct CommittedBatches<'a> {
    topic: &'a SavedTopic,
    key: Key,
    batches: AllBatches<'a>,
    /// Finding them takes a second download, so that waits for the first transaction.
    aborted: Option<Aborted>,
}

impl<'a> CommittedBatches<'a> {
    pub(super) fn new(topic: &'a SavedTopic, key: Key) -> Result<Self, Error> {
        Ok(Self {
            topic,
            key,
            batches: AllBatches::new(topic, key)?,
            aborted: None,
        })
    }

    /// Returns the log start offset. The first batch can have deleted records before it.
    pub fn start(&self) -> Offset {
        self.batches.start
    }

    /// Returns the next batch, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        while let Some((batch, is_committed)) = self.next_of_all().await? {
            if is_committed {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    /// Returns the next batch of any kind, and whether it has committed records.
    pub(super) async fn next_of_all(&mut self) -> Result<Option<(RecordBatch, bool)>, Error> {
        let Some(batch) = self.batches.next().await? else {
            return Ok(None);
        };
        let is_committed = !batch.is_control() && !self.is_aborted(&batch).await?;
        Ok(Some((batch, is_committed)))
    }

    async fn is_aborted(&mut self, batch: &RecordBatch) -> Result<bool, Error> {
        if !batch.is_transactional() {
            return Ok(false);
        }
        let aborted = match &mut self.aborted {
            Some(aborted) => aborted,
            unknown => unknown.insert(Box::pin(find_aborted(self.topic, self.key)).await?),
        };

        let earlier = (batch.producer_id, Offset::ZERO)..=(batch.producer_id, batch.base_offset);
        Ok(aborted
            .range(earlier)
            .next_back()
            .is_some_and(|(_, end)| batch.base_offset < *end))
    }
}

impl std::fmt::Debug for CommittedBatches<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("CommittedBatches").field(&self.key).finish()
    }
}

async fn find_aborted(topic: &SavedTopic, key: Key) -> Result<Aborted, Error> {
    let mut batches = AllBatches::new(topic, key)?;
    let mut open = BTreeMap::new();
    let mut aborted = Aborted::new();

    while let Some(batch) = batches.next().await? {
        if batch.is_control() {
            if let Some(first) = open.remove(&batch.producer_id)
                && !is_commit(&batch)?
            {
                aborted.insert((batch.producer_id, first), batch.base_offset);
            }
        } else if batch.is_transactional() {
            open.entry(batch.producer_id).or_insert(batch.base_offset);
        }
    }

    // Other partitions may have the markers of these transactions already.
    if !open.is_empty() {
        for producer in committing_producers(topic).await? {
            open.remove(&producer);
        }
    }
    aborted.extend(
        open.into_iter()
            .map(|transaction| (transaction, Offset::MAX)),
    );
    Ok(aborted)
}

fn is_commit(marker: &RecordBatch) -> Result<bool, Error> {
    let key = keys_and_values(marker)?.pop().map(|(key, _)| key);
    Ok(key.is_some_and(|key| ControlType::from_key(&key).ok() == Some(ControlType::Commit)))
}

/// Returns the producers whose coordinator has decided to commit, and was still writing markers.
async fn committing_producers(topic: &SavedTopic) -> Result<Vec<ProducerId>, Error> {
    let mut by_transactional_id = BTreeMap::new();
    for key in topic.partitions_of("__transaction_state") {
        let mut batches = AllBatches::new(topic, key)?;
        while let Some(batch) = batches.next().await? {
            for (id, value) in keys_and_values(&batch)? {
                let state = value.map(decode_value::<TransactionLogValue>).transpose()?;
                match state.filter(|state| state.transaction_status == PREPARE_COMMIT) {
                    Some(state) => by_transactional_id.insert(id, ProducerId(state.producer_id)),
                    None => by_transactional_id.remove(&id),
                };
            }
        }
    }
    Ok(by_transactional_id.into_values().collect())
}

impl SavedTopic {
    /// Returns the partitions of another topic in the same point.
    pub(super) fn partitions_of(&self, name: &str) -> Vec<Key> {
        let Some(topic) = self.image.topic_named(name) else {
            return Vec::new();
        };
        topic
            .partitions
            .keys()
            .map(|index| (topic.id, *index))
            .collect()
    }
}

pub(super) fn keys_and_values(batch: &RecordBatch) -> Result<Vec<(Bytes, Option<Bytes>)>, Error> {
    let records = batch.records(DEFAULT_INFLATED_LIMIT).map_err(unreadable)?;
    let mut all = Vec::new();
    for record in &records {
        let record = record.map_err(unreadable)?;
        let key = Bytes::copy_from_slice(record.key.unwrap_or_default());
        all.push((key, record.value.map(Bytes::copy_from_slice)));
    }
    Ok(all)
}

/// Decodes the value of a coordinator's record, which begins with its version.
pub(super) fn decode_value<M: Message>(value: Bytes) -> Result<M, Error> {
    let mut reader = Reader::new(value);
    let version = reader.read_i16().map_err(unreadable)?;
    M::decode(&mut reader, version).map_err(unreadable)
}

pub(super) fn unreadable(error: impl std::fmt::Display) -> Error {
    Error::Refused(format!(
        "the point has a record that cannot be read: {error}; choose another point"
    ))
}

/// All batches of a partition, each once.
struct AllBatches<'a> {
    start: Offset,
    /// The offset after the last batch that was returned.
    next: Offset,
    archive: Archive,
    objects: Walk,
    blocks: VecDeque<(Entry, Block)>,
    chunks: std::slice::Iter<'a, Chunk>,
    downloads: Downloads,
    current: Batches,
}

impl<'a> AllBatches<'a> {
    fn new(topic: &'a SavedTopic, key: Key) -> Result<Self, Error> {
        let copy = topic
            .logs
            .get(&key)
            .ok_or_else(|| Error::Damaged(format!("for partition {}", key.1), "is in no index"))?;
        let manifest = tiered::manifest(copy)?;
        let mut holes = manifest.iter().flat_map(|manifest| &manifest.holes);
        if let Some(hole) = holes.find(|hole| hole.end > copy.start) {
            return Err(tier::Error::Missing(hole.clone()).into());
        }

        let entries = manifest
            .map(|manifest| manifest.entries)
            .unwrap_or_default();
        Ok(Self {
            start: copy.start,
            next: copy.start,
            archive: mirror::reader(&topic.tier),
            objects: Walk::new(&entries, copy.start),
            blocks: VecDeque::new(),
            chunks: copy.chunks.iter(),
            downloads: Downloads::new(&topic.repository, copy.chunks.clone()),
            current: Batches::new(Bytes::new()),
        })
    }

    async fn next(&mut self) -> Result<Option<RecordBatch>, Error> {
        loop {
            // The first chunk can begin with batches that were deleted or tiered since.
            for batch in self.current.by_ref() {
                let batch = batch.map_err(unreadable)?;
                if batch.next_offset() > self.next {
                    self.next = batch.next_offset();
                    return Ok(Some(batch));
                }
            }

            let Some(bytes) = self.download().await? else {
                return Ok(None);
            };
            self.current = Batches::new(bytes);
        }
    }

    async fn download(&mut self) -> Result<Option<Bytes>, Error> {
        while self.blocks.is_empty()
            && let Some(entry) = self.archive.next_object(&mut self.objects).await?
        {
            let blocks = self.archive.index(&entry).await?.blocks;
            self.blocks
                .extend(blocks.into_iter().map(|block| (entry.clone(), block)));
        }

        if let Some((entry, block)) = self.blocks.pop_front() {
            let read = storage::Read {
                from: entry.start,
                max_bytes: usize::MAX,
                upper_bound: entry.end,
                min_one_batch: true,
            };
            let mut found = self.archive.block(&entry, &block).await?.read(read);
            return Ok(Some(found.chunks.pop().unwrap_or_default()));
        }

        match self.chunks.next() {
            Some(chunk) => self.downloads.take(chunk).await.map(Some),
            None => Ok(None),
        }
    }
}
