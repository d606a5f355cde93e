//! Reads records from the tier, and finds them by time.
//!
//! These futures only look into the cache and start loads, which go on without them. So a fetch
//! polls one once, serves its other partitions, and is woken when a load has ended.
use super::{
    READER_THREAD, RemoteLog,
    cache::{Piece, Priority, Slot},
};
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
use std::{
    ops::Range,
    sync::{Arc, atomic::Ordering::Relaxed},
    task::{Context, Poll, Waker},
    time::{Duration, Instant},
};
use storage::{AbortedTransaction, FetchedRecords, Read, TimestampedOffset};
use tier::{BLOCK_BYTES, Block, BlockBatches, Entry, Error, Index, Manifest, Walk};

/// The factor by which the read-ahead window grows with each block that is used.
const READ_AHEAD_GROWTH: u64 = 4;
/// A minimum timestamp that every object meets.
const ANY_TIME: i64 = i64::MIN;
const MAX_READ_AHEAD_OBJECTS: usize = 48;
/// A smaller result is copied, so that a response does not keep a whole block in memory.
const MIN_SHARED_BYTES: usize = 256 << 10;
/// Time between two attempts to find room in a full cache.
const ROOM_INTERVAL: Duration = Duration::from_millis(20);

/// Batches, and the aborted transactions among them.
pub(crate) type TierRecords = (FetchedRecords, Vec<AbortedTransaction>);

type Reading<'a, T> = bucket::Pending<'a, Result<T, storage::Error>>;

impl RemoteLog {
    /// Like [`Self::read`], if that need not wait. Otherwise the partition's waiters are woken when
    /// a load has ended.
    pub(crate) fn try_read(
        self: &Arc<Self>,
        read: Read,
    ) -> Poll<Result<TierRecords, storage::Error>> {
        self.read(read)
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
    }

    /// Reads below the local start. An offset is out of range only if it is deleted.
    pub(crate) fn read(self: &Arc<Self>, read: Read) -> Reading<'_, TierRecords> {
        Box::pin(async move { self.read_in(self.await_manifest().await?, read).await })
    }

    /// Reads the objects of this manifest.
    pub(super) fn read_in(
        self: &Arc<Self>,
        manifest: Arc<Manifest>,
        read: Read,
    ) -> Reading<'_, TierRecords> {
        Box::pin(async move {
            let reader = Reader {
                remote: self.clone(),
                manifest,
            };
            let start = reader.offsets().start;
            if read.from < start {
                return Err(storage::Error::OffsetOutOfRange {
                    requested: read.from,
                    start,
                    end: self.log.log_end_offset(),
                });
            }

            let found = reader
                .read(read)
                .await
                .map_err(|error| self.read_error(&error))?;
            self.counters.fetch_requests.fetch_add(1, Relaxed);
            self.counters
                .fetch_bytes
                .fetch_add(found.0.size as u64, Relaxed);
            Ok(found)
        })
    }

    /// Returns the first record below the local start whose time is at least `timestamp`. Search
    /// the local log before this, since its start moves.
    pub(crate) fn offset_for_timestamp(
        self: &Arc<Self>,
        timestamp: i64,
    ) -> Reading<'_, Option<TimestampedOffset>> {
        Box::pin(async move {
            if self.log.earliest_offset() == self.log.log_start_offset() {
                return Ok(None);
            }
            self.reader()
                .await?
                .find_time(timestamp)
                .await
                .map_err(|error| self.read_error(&error))
        })
    }

    /// Returns the first record with the greatest time below the local start, unless that time is
    /// less than `minimum`.
    pub(crate) fn max_timestamp(
        self: &Arc<Self>,
        minimum: i64,
    ) -> Reading<'_, Option<TimestampedOffset>> {
        Box::pin(async move {
            if self.log.earliest_offset() == self.log.log_start_offset() {
                return Ok(None);
            }
            let greatest = self
                .reader()
                .await?
                .greatest_time(minimum.max(0))
                .await
                .map_err(|error| self.read_error(&error))?;
            self.offset_for_timestamp(greatest).await
        })
    }

    /// Waits until the manifest is read from the bucket, unless that is failing.
    pub(crate) async fn await_manifest(&self) -> Result<Arc<Manifest>, storage::Error> {
        let mut changes = self.manifest.subscribe();
        loop {
            if let Some(manifest) = self.manifest() {
                return Ok(manifest);
            }
            let failure = self.problems.lock().step.clone();
            if let Some(error) = failure {
                return Err(self.read_error(&error));
            }
            self.manifest_wanted.notify_one();
            // The sender lives in `self`.
            let _ = changes.changed().await;
        }
    }

    async fn reader(self: &Arc<Self>) -> Result<Reader, storage::Error> {
        Ok(Reader {
            remote: self.clone(),
            manifest: self.await_manifest().await?,
        })
    }

    /// Damage is reported as that of a local log. All else becomes an error after which clients try
    /// again.
    fn read_error(&self, error: &Error) -> storage::Error {
        self.counters.fetch_errors.fetch_add(1, Relaxed);
        let path = self.tiering.store.to_string().into();
        let why = error.to_string();
        match error {
            Error::Damaged(_) | Error::Missing(_) => storage::Error::Corrupt {
                path,
                position: 0,
                what: why,
            },
            _ => storage::Error::Malformed {
                path,
                what: "remote store just now",
                why,
            },
        }
    }
}

/// Reads the tier as one version of the manifest describes it.
#[derive(Clone)]
struct Reader {
    remote: Arc<RemoteLog>,
    manifest: Arc<Manifest>,
}

impl Reader {
    /// The offsets that only the tier has.
    fn offsets(&self) -> Range<Offset> {
        self.manifest.start.max(self.remote.log.earliest_offset())
            ..self.remote.log.log_start_offset()
    }

    /// Returns batches from the one block that has the offset.
    async fn read(&self, read: Read) -> Result<TierRecords, Error> {
        let mut walk = Walk::new(&self.manifest.entries, read.from);
        let entry = self
            .next_object(&mut walk, ANY_TIME)
            .await?
            .ok_or(Error::Conflict)?;
        if read.from < entry.start {
            return Err(Error::Missing(read.from..entry.start));
        }

        let read = Read {
            upper_bound: read.upper_bound.min(entry.end),
            ..read
        };
        let index = self.index(&entry).await?;
        if let Some(block) = index.blocks_from(read.from).first() {
            let slot = self.slot(&entry, Some(*block)).await;
            let end = block.end.min(entry.end);
            self.start_read_ahead(&slot, end);

            let mut found = batches(&slot).await?.read(read);
            if found.size < MIN_SHARED_BYTES {
                for chunk in &mut found.chunks {
                    *chunk = Bytes::copy_from_slice(chunk);
                }
            }

            slot.is_spent.store(found.next_offset >= end, Relaxed);
            if found.size > 0 || found.first_batch_too_large || read.upper_bound < entry.end {
                let aborted = index.aborted(read.from.max(found.base_offset)..found.next_offset);
                return Ok((found, aborted));
            }
        }
        Ok((self.cover_gap(read), Vec::new()))
    }

    /// Returns an empty batch, which leads a reader past offsets whose records compaction has
    /// removed.
    fn cover_gap(&self, read: Read) -> FetchedRecords {
        let log = &self.remote.log;
        let epoch = log.epoch_at(read.from).unwrap_or(LeaderEpoch::NONE);
        let end = log
            .end_offset_for_epoch(epoch)
            .map_or(Offset::MAX, |end| end.end_offset)
            .min(read.upper_bound);
        let last_offset_delta = i32::try_from(end - read.from - 1).unwrap_or(i32::MAX);
        let header = storage::empty_batch(read.from, last_offset_delta.max(0), epoch);

        let chunks = vec![Bytes::copy_from_slice(&header.to_bytes())];
        FetchedRecords {
            chunks,
            size: records::HEADER_LEN,
            base_offset: read.from,
            next_offset: header.next_offset(),
            first_batch_too_large: false,
        }
    }

    /// Reads ahead in the background, if this is the first reader of the slot's block.
    fn start_read_ahead(&self, slot: &Slot, block_end: Offset) {
        let tiering = &self.remote.tiering;
        let window = slot.read_ahead_bytes.swap(0, Relaxed);
        if window == 0 || tiering.is_slow() {
            return;
        }

        let reader = self.clone();
        let task = async move {
            reader.read_ahead(block_end, window).await;
        };
        tiering.spawn(READER_THREAD, Box::pin(task));
    }

    /// Loads about `window` bytes of blocks from an offset on. It stops silently at an error or a
    /// full cache, which the reader then meets by itself.
    async fn read_ahead(&self, from: Offset, window: u64) -> Option<()> {
        let mut walk = Walk::new(&self.manifest.entries, from);
        let mut entries = Vec::new();
        let mut bytes = 0;

        // The indexes are requested together, and further ahead than the blocks, so that their
        // latency is hidden too.
        while bytes < 2 * window
            && entries.len() < MAX_READ_AHEAD_OBJECTS
            && let Some(entry) = self.next_object(&mut walk, ANY_TIME).await.ok()?
            && entry.start < self.offsets().end
        {
            self.load(&entry, None, Priority::Index)?;
            bytes += if entry.start < from { 0 } else { entry.size };
            entries.push(entry);
        }

        // Read-ahead begins with one block, and grows with each block that a reader uses.
        let max_window = self.remote.tiering.read_ahead.lock().bytes();
        let next_window = max_window.min(READ_AHEAD_GROWTH * window);

        let mut left = window;
        for entry in &entries {
            for block in self.index(entry).await.ok()?.blocks_from(from) {
                let slot = self.load(entry, Some(*block), Priority::ReadAhead)?;
                slot.read_ahead_bytes.fetch_max(next_window, Relaxed);
                left = left.checked_sub(block.extent.length.into())?;
            }
        }
        Some(())
    }

    async fn find_time(&self, timestamp: i64) -> Result<Option<TimestampedOffset>, Error> {
        let Range { start, end } = self.offsets();
        let mut walk = Walk::new(&self.manifest.entries, start);
        while let Some(entry) = self
            .next_object(&mut walk, timestamp)
            .await?
            .filter(|entry| entry.start < end)
        {
            for block in self.index(&entry).await?.blocks_from(start) {
                if block.max_timestamp < timestamp {
                    continue;
                }
                let batches = self.block_once(&entry, *block).await?;
                let offsets = start..entry.end;
                let found = self
                    .remote
                    .tiering
                    .blocking(move || batches.find_time(timestamp, offsets))
                    .await;

                // The first record of that time may be a lost one.
                let ends_at_found = |hole: &&Range<Offset>| {
                    hole.end > start && found.is_some_and(|found| found.offset == hole.end)
                };
                if let Some(hole) = self.manifest.holes.iter().find(ends_at_found) {
                    return Err(Error::Missing(hole.clone()));
                }
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        Ok(None)
    }

    /// Returns the greatest timestamp in the tier, and at least `minimum`. The first object may
    /// have deleted records, which do not count, so only its blocks are read.
    async fn greatest_time(&self, minimum: i64) -> Result<i64, Error> {
        let start = self.offsets().start;
        let whole = self
            .manifest
            .entries
            .iter()
            .filter(|entry| entry.start >= start);
        let mut greatest = whole
            .map(|entry| entry.max_timestamp)
            .fold(minimum, i64::max);
        let mut walk = Walk::new(&self.manifest.entries, start);

        while greatest < i64::MAX
            && let Some(entry) = self.next_object(&mut walk, greatest + 1).await?
        {
            if entry.start >= start {
                greatest = entry.max_timestamp;
                continue;
            }
            for block in self.index(&entry).await?.blocks_from(start).iter().rev() {
                if block.max_timestamp > greatest {
                    let batches = self.block_once(&entry, *block).await?;
                    greatest = greatest.max(batches.max_timestamp(start..entry.end));
                }
            }
        }
        Ok(greatest)
    }

    /// Returns the next object with a record whose time is at least `timestamp`.
    async fn next_object(&self, walk: &mut Walk, timestamp: i64) -> Result<Option<Entry>, Error> {
        loop {
            let page = match walk.find(|entry| entry.max_timestamp >= timestamp) {
                Some(entry) if entry.is_page() => entry,
                found => return Ok(found),
            };
            let Piece::Page(entries) = piece(&*self.slot(&page, None).await).await? else {
                unreachable!("the entry is a page")
            };
            walk.enter(&entries);
        }
    }

    async fn index(&self, entry: &Entry) -> Result<Arc<Index>, Error> {
        let Piece::Index(index) = piece(&*self.slot(entry, None).await).await? else {
            unreachable!("the entry is no page")
        };
        Ok(index)
    }

    /// Loads a block for a single use, so the cache may evict it at once.
    async fn block_once(&self, entry: &Entry, block: Block) -> Result<Arc<BlockBatches>, Error> {
        let slot = self.slot(entry, Some(block)).await;
        slot.is_spent.store(true, Relaxed);
        batches(&slot).await
    }

    /// Like [`Self::load`], but waits until the cache has room.
    async fn slot(&self, entry: &Entry, block: Option<Block>) -> Arc<Slot> {
        let priority = match block {
            Some(_) => Priority::Records,
            None => Priority::Index,
        };

        loop {
            match self.load(entry, block, priority) {
                Some(slot) => return slot,
                None => tokio::time::sleep(ROOM_INTERVAL).await,
            }
        }
    }

    /// Returns the cache's slot for a block, or without one for the entry's index or page. Starts
    /// the load if the slot is new. Returns `None` if the cache has no room.
    fn load(&self, entry: &Entry, block: Option<Block>, priority: Priority) -> Option<Arc<Slot>> {
        let tiering = &self.remote.tiering;
        let extent = block.map_or(entry.index, |block| block.extent);
        let (slot, is_new) = tiering
            .cache
            .slot(&entry.key, extent, priority, Instant::now())?;

        if is_new {
            slot.read_ahead_bytes.store(BLOCK_BYTES as u64, Relaxed);
            let reader = self.clone();
            let entry = entry.clone();
            let slot = slot.clone();
            tiering.spawn(
                READER_THREAD,
                Box::pin(async move {
                    let piece = reader.request(&entry, block).await;
                    drop(slot.loaded.set((piece, Instant::now())));
                    reader.remote.wake_readers();
                }),
            );
        }
        Some(slot)
    }

    /// Reads a piece from the bucket, within the limits on rate and concurrency.
    async fn request(&self, entry: &Entry, block: Option<Block>) -> Result<Piece, Error> {
        let remote = &self.remote;
        let tiering = &self.remote.tiering;
        let extent = block.map_or(entry.index, |block| block.extent);
        tiering
            .throttle(&tiering.fetch_limiter, extent.length.into())
            .await;

        let _permit = tiering.reads.acquire().await;
        let begun = Instant::now();
        let piece = remote.watched(Box::pin(self.download(entry, block))).await;
        if matches!(piece, Ok(Piece::Index(_))) {
            tiering
                .read_ahead
                .lock()
                .note_index_read(begun, Instant::now());
        }

        remote.note_read(entry, block.as_ref(), piece.as_ref().err());
        piece
    }

    async fn download(&self, entry: &Entry, block: Option<Block>) -> Result<Piece, Error> {
        let remote = &self.remote;
        let archive = &self.remote.archive;
        let tiering = &self.remote.tiering;
        let piece = match &block {
            Some(block) => archive
                .block(entry, block)
                .await
                .map(|batches| Piece::Block(batches.into())),
            None if entry.is_page() => archive
                .page(entry)
                .await
                .map(|entries| Piece::Page(entries.into())),
            None => archive
                .index(entry)
                .await
                .map(|index| Piece::Index(index.into())),
        };

        // A later manifest may have dropped the object, which is no damage.
        if matches!(piece, Err(Error::Damaged(_))) {
            let latest = tiering
                .load_manifest(archive)
                .await?
                .map(|latest| latest.number);
            if latest != Some(self.manifest.number) {
                let published = remote.manifest().map(|manifest| manifest.number);
                remote.is_stale.fetch_or(latest != published, Relaxed);
                return Err(Error::Conflict);
            }
        }
        piece
    }
}

async fn piece(slot: &Slot) -> Result<Piece, Error> {
    match slot.loaded.get() {
        Some((piece, _)) => piece.clone(),
        None => slot.loaded.wait().await.0.clone(),
    }
}

async fn batches(slot: &Slot) -> Result<Arc<BlockBatches>, Error> {
    let Piece::Block(batches) = piece(slot).await? else {
        unreachable!("the slot is that of a block")
    };
    Ok(batches)
}
