//! Compacts a partition in the bucket. One commit swaps the whole cleaned prefix, and its small
//! objects become large ones.
//!
//! The local cleaner leaves tiered logs alone, and replicas drop their copies of that prefix. So no
//! tombstone or marker is removed while an older copy of its records remains.
use super::RemoteLog;
use crate::cluster::dynamic_config;
use base::Offset;
use bytes::Bytes;
use host::clock;
use std::{collections::VecDeque, sync::Arc};
use storage::{
    AbortedTransaction, Read,
    cleaner::{Cleaner, CompactionConfig},
};
use tier::{Block, Entry, Error, Index, Manifest, ObjectBuilder, Pending, Walk};

impl RemoteLog {
    /// Compacts the first `count` entries, and returns the manifest to commit.
    pub(super) fn compact<'a>(&'a self, base: &'a Manifest, count: usize) -> Pending<'a, Manifest> {
        Box::pin(async move {
            let tiering = &self.tiering;
            let old = &base.entries[..count];
            let _memory = tiering.compactions.acquire().await;

            let first_dirty = base.clean_end.max(base.start);
            let end = old[count - 1].end;
            let cleaner = self.cleaner();
            let config = self.config();
            let mut round = cleaner.remote_round(
                first_dirty..end,
                &CompactionConfig::new(&config),
                clock::now_ms(),
            );

            // The first pass maps each key of the dirty records to its latest offset. If the map
            // fills up, the round lowers its clean end.
            let mut scan = Scan::new(self, old, first_dirty);
            while round.clean_end() == end
                && let Some((batches, aborted)) = scan.next().await?
            {
                round = tiering
                    .blocking(move || round.map(batches, aborted).map(|()| round))
                    .await
                    .map_err(unreadable)?;
            }

            // The second pass rewrites the whole prefix without the superseded records.
            let mut scan = Scan::new(self, old, base.start);
            let mut entries = Vec::new();
            let time_ms = old.iter().map(|entry| entry.time_ms).fold(0, i64::max);
            let mut object = ObjectBuilder::new(base.start, time_ms, 0);
            while let Some((batches, aborted)) = scan.next().await? {
                let kept;
                (kept, round) = tiering
                    .blocking(move || (round.clean(batches, aborted), round))
                    .await;

                // Retention removes whole objects, so none grows beyond a segment.
                if object.is_full() || object.size() >= config.segment_size().0 {
                    let next = ObjectBuilder::new(object.offsets.end, time_ms, 0);
                    entries.push(self.put(base, std::mem::replace(&mut object, next)).await?);
                }
                object.push(&kept.map_err(unreadable)?);
            }

            // The last object takes over the end and the producer snapshot of the old prefix.
            object.offsets.end = end;
            if let Some((last, _)) = &scan.object {
                object.producers = self.archive.producers(last).await?;
            }
            entries.push(self.put(base, object).await?);

            // The new objects replace the only copy, so they are verified before the commit.
            for entry in &entries {
                self.read_back(entry.clone()).await?;
            }

            entries.extend_from_slice(&base.entries[count..]);
            Ok(Manifest {
                entries,
                clean_end: round.clean_end(),
                ..base.clone()
            })
        })
    }

    /// Returns a cleaner with the broker's current settings.
    fn cleaner(&self) -> Cleaner {
        let node = &self.tiering.node;
        let settings = dynamic_config::current(node, &node.image())
            .map_or_else(|_| node.config.cleaner.clone(), |config| config.cleaner);
        Cleaner::new(
            settings.log_cleaner_dedupe_buffer_size,
            settings.log_cleaner_io_buffer_load_factor,
        )
    }
}

fn unreadable(error: records::Error) -> Error {
    storage::Error::InvalidBatch(Arc::new(error)).into()
}

/// Reads blocks in order. It bypasses the cache, which is for consumers.
struct Scan<'a> {
    remote: &'a RemoteLog,
    walk: Walk,
    from: Offset,
    /// The object that is being read.
    object: Option<(Entry, Index)>,
    /// Its remaining blocks.
    blocks: VecDeque<Block>,
}

impl<'a> Scan<'a> {
    fn new(remote: &'a RemoteLog, entries: &[Entry], from: Offset) -> Self {
        Self {
            remote,
            walk: Walk::new(entries, from),
            from,
            object: None,
            blocks: VecDeque::new(),
        }
    }

    /// Returns the batches of the next block, and the aborted transactions among them.
    async fn next(&mut self) -> Result<Option<(Bytes, Vec<AbortedTransaction>)>, Error> {
        let remote = self.remote;
        let archive = &self.remote.archive;

        loop {
            let Some(((entry, index), block)) = self.object.as_ref().zip(self.blocks.pop_front())
            else {
                let Some(entry) = archive.next_object(&mut self.walk).await? else {
                    return Ok(None);
                };
                let index = archive
                    .index(&entry)
                    .await
                    .inspect_err(|error| remote.note_read(&entry, None, Some(error)))?;
                self.blocks.extend(index.blocks_from(self.from));
                self.object = Some((entry, index));
                continue;
            };

            remote
                .tiering
                .throttle(&remote.tiering.fetch_limiter, block.extent.length.into())
                .await;

            let batches = archive
                .block(entry, &block)
                .await
                .inspect_err(|error| remote.note_read(entry, Some(&block), Some(error)))?;
            let mut found = batches.read(Read {
                from: self.from,
                max_bytes: usize::MAX,
                upper_bound: entry.end,
                min_one_batch: true,
            });

            if let Some(batches) = found.chunks.pop() {
                return Ok(Some((
                    batches,
                    index.aborted(found.base_offset..found.next_offset),
                )));
            }
        }
    }
}
