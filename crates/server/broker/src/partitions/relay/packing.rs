//! Reads the new batches of many partitions into one object, which has nothing else in it.
use crate::partitions::partition::Partition;
use base::{LeaderEpoch, Offset};
use bytes::Bytes;
use replication::relay::Extent;
use std::{collections::VecDeque, ops::Range, sync::Arc};
use storage::{FetchedRecords, Read};

/// An object ends with the batch that reaches this size.
pub(super) const OBJECT_BYTES: usize = 8 << 20;

/// Records that a round must upload, or send directly.
#[derive(Clone)]
pub(super) struct NewRecords {
    pub partition: Arc<Partition>,
    pub epoch: LeaderEpoch,
    pub offsets: Range<Offset>,
}

pub(super) struct Object {
    pub key: Arc<str>,
    pub content: Bytes,
    pub extents: Vec<(NewRecords, Extent)>,
    /// The direct path reports what is wrong with these.
    pub unreadable: Vec<NewRecords>,
}

/// Takes records from the queue until an object is full. It may wait for the disk.
pub(super) fn pack(key: Arc<str>, queue: &mut VecDeque<NewRecords>) -> Object {
    let mut chunks = Vec::new();
    let mut size = 0;
    let mut packed = Vec::new();
    let mut unreadable = Vec::new();
    while size < OBJECT_BYTES
        && let Some(mut records) = queue.pop_front()
    {
        let Some(found) = read(&records, OBJECT_BYTES - size) else {
            unreadable.push(records);
            continue;
        };

        if found.next_offset < records.offsets.end {
            let mut rest = records.clone();
            rest.offsets.start = found.next_offset;
            queue.push_front(rest);
        }
        records.offsets.end = found.next_offset;
        packed.push((records, size..size + found.size));
        size += found.size;
        chunks.extend(found.chunks);
    }

    let content = Bytes::from(chunks.concat());
    let mut extents = Vec::new();
    for (records, bytes) in packed {
        let extent = Extent {
            offsets: records.offsets.clone(),
            object: key.clone(),
            checksum: tier::crc32c(&content[bytes.clone()]),
            bytes,
        };
        extents.push((records, extent));
    }
    Object {
        key,
        content,
        extents,
        unreadable,
    }
}

fn read(records: &NewRecords, max_bytes: usize) -> Option<FetchedRecords> {
    let log = &records.partition.log;
    let read = Read {
        from: records.offsets.start,
        max_bytes,
        upper_bound: records.offsets.end,
        min_one_batch: true,
    };

    // A read passes over lost records, and a follower would not notice.
    log.read(read)
        .ok()
        .filter(|found| found.size > 0 && !log.has_gap())
}
