//! Pure: which records of a partition are finished, and how a commit says so.
//!
//! The committed offset is that of the first unfinished record, so any other consumer can continue
//! there. Its metadata lists what is finished behind it, as `mainstem-finished-1:OFFSET:EPOCH:RUNS`.
//! `RUNS` has the lengths of unfinished and finished runs in turn, as varints, compressed with zlib,
//! in Base64. `OFFSET` makes the list void if a tool changes the offset and keeps the metadata.
//! No listed record has a later leader epoch than `EPOCH`. One that does was written after a
//! truncation, so the list is void from there on.
use crate::admin::CommittedOffset;
use base::varint::{split_varint, write_varint};
use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine as _};
use flate2::{
    Compression,
    read::{ZlibDecoder, ZlibEncoder},
};
use std::{
    collections::{BTreeMap, VecDeque},
    io::Read as _,
    ops::Range,
};

pub(super) const NO_EPOCH: i32 = -1;
const PREFIX: &str = "mainstem-finished-1";
/// Bounds the time to write a list, and the memory to read one.
const MAX_RANGES: usize = 100_000;
const MAX_RANGE_BYTES: usize = 20;

#[derive(Debug)]
pub(super) struct Progress {
    /// The first offset that was not read yet.
    next: i64,
    /// The leader epoch of each unfinished record, by its offset.
    unfinished: BTreeMap<i64, i32>,
    /// The latest leader epoch of the records that were read or inherited.
    latest_epoch: i32,
    /// What an earlier owner of the partition has finished from `next` on, in ascending order.
    inherited: VecDeque<Range<i64>>,
}

/// The progress as an offset with metadata.
pub(super) struct Checkpoint {
    pub(super) offset: CommittedOffset,
    /// How many finished offsets did not fit into the metadata.
    pub(super) unlisted: i64,
}

impl Progress {
    /// Begins at `position`, with what the group's last commit lists as finished.
    pub(super) fn new(position: i64, committed: Option<&CommittedOffset>) -> Self {
        let committed = committed.filter(|committed| committed.offset <= position);
        let (latest_epoch, inherited) = committed
            .and_then(decode)
            .unwrap_or((NO_EPOCH, VecDeque::new()));
        let mut progress = Self {
            next: position,
            unfinished: BTreeMap::new(),
            latest_epoch,
            inherited,
        };
        progress.advance(position);
        progress
    }

    pub(super) fn next(&self) -> i64 {
        self.next
    }

    pub(super) fn first_unfinished(&self) -> i64 {
        self.unfinished.keys().next().copied().unwrap_or(self.next)
    }

    pub(super) fn unfinished(&self) -> usize {
        self.unfinished.len()
    }

    /// Passes over offsets that have no records, such as the markers of transactions.
    pub(super) fn advance(&mut self, position: i64) {
        self.next = self.next.max(position);
        while let Some(first) = self.inherited.front_mut() {
            first.start = first.start.max(self.next);
            if first.start < first.end {
                break;
            }
            self.inherited.pop_front();
        }
    }

    /// Notes that a record was read. Returns `false` if an earlier owner has finished it.
    pub(super) fn read(&mut self, offset: i64, leader_epoch: i32) -> bool {
        if leader_epoch > self.latest_epoch {
            self.latest_epoch = leader_epoch;
            self.inherited.clear();
        }
        self.advance(offset);
        let is_finished = self
            .inherited
            .front()
            .is_some_and(|first| first.contains(&offset));
        self.advance(offset + 1);
        !is_finished && self.unfinished.insert(offset, leader_epoch).is_none()
    }

    pub(super) fn finish(&mut self, offset: i64) {
        self.unfinished.remove(&offset);
    }

    /// If the list is too long, its end is left out. Repeating those records keeps each key's order.
    /// `position_epoch` is the leader epoch at the consumer's position.
    pub(super) fn checkpoint(
        &self,
        position_epoch: Option<i32>,
        max_metadata_bytes: usize,
    ) -> Checkpoint {
        let offset = self.first_unfinished();
        let leader_epoch = self
            .unfinished
            .values()
            .next()
            .copied()
            .or(position_epoch)
            .unwrap_or(NO_EPOCH);
        let finished = self.finished_ranges();

        let mut listed = finished.len().min(MAX_RANGES);
        let mut metadata = encode(offset, self.latest_epoch, &finished[..listed]);
        while metadata.len() > max_metadata_bytes {
            listed = listed * max_metadata_bytes / metadata.len() * 9 / 10;
            metadata = encode(offset, self.latest_epoch, &finished[..listed]);
        }

        Checkpoint {
            offset: CommittedOffset {
                offset,
                leader_epoch,
                metadata,
            },
            unlisted: finished[listed..]
                .iter()
                .map(|range| range.end - range.start)
                .sum(),
        }
    }

    fn finished_ranges(&self) -> Vec<Range<i64>> {
        let following = self.unfinished.keys().skip(1).chain([&self.next]);
        let gaps = self
            .unfinished
            .keys()
            .zip(following)
            .map(|(offset, end)| offset + 1..*end);
        gaps.filter(|gap| !gap.is_empty())
            .chain(self.inherited.iter().cloned())
            .collect()
    }
}

fn encode(offset: i64, epoch: i32, finished: &[Range<i64>]) -> String {
    if finished.is_empty() {
        return String::new();
    }

    let mut runs = Vec::new();
    let mut previous = offset;
    for edge in finished.iter().flat_map(|range| [range.start, range.end]) {
        write_varint(edge.abs_diff(previous), &mut runs);
        previous = edge;
    }

    let mut compressed = Vec::new();
    ZlibEncoder::new(&runs[..], Compression::default())
        .read_to_end(&mut compressed)
        .expect("both sides are in memory");
    format!(
        "{PREFIX}:{offset}:{epoch}:{}",
        BASE64_STANDARD_NO_PAD.encode(compressed)
    )
}

/// Returns `None` for the metadata of other programs. Then no record is passed over.
fn decode(committed: &CommittedOffset) -> Option<(i32, VecDeque<Range<i64>>)> {
    let text = committed
        .metadata
        .strip_prefix(&format!("{PREFIX}:{}:", committed.offset))?;
    let (epoch, text) = text.split_once(':')?;
    let compressed = BASE64_STANDARD_NO_PAD.decode(text).ok()?;
    let mut runs = Vec::new();
    ZlibDecoder::new(&compressed[..])
        .take((MAX_RANGES * MAX_RANGE_BYTES) as u64)
        .read_to_end(&mut runs)
        .ok()?;

    let mut rest = &runs[..];
    let mut finished = VecDeque::new();
    let mut end = committed.offset;
    while !rest.is_empty() {
        let start = end.checked_add_unsigned(split_varint(&mut rest)?)?;
        end = start.checked_add_unsigned(split_varint(&mut rest)?)?;
        finished.push_back(start..end);
    }
    Some((epoch.parse().ok()?, finished))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::{
        collection::{btree_set, vec},
        prelude::*,
    };
    use std::collections::BTreeSet;

    proptest! {
        /// Owners come and go on a log with gaps. Each reads a part of it, and finishes some.
        #[test]
        fn the_next_owner_gets_exactly_the_unfinished_records(
            log in btree_set(0..200_i64, 0..150),
            owners in vec((0..150_usize, btree_set(0..200_i64, 0..150)), 1..6),
            limit in prop_oneof![Just(4096_usize), 0..80_usize],
        ) {
            let mut committed = Progress::new(0, None).checkpoint(None, limit).offset;
            let mut finished = BTreeSet::new();
            for (count, succeeding) in owners {
                let mut progress = Progress::new(committed.offset, Some(&committed));
                for offset in log.range(committed.offset..).take(count) {
                    let is_handled = progress.read(*offset, *offset as i32 / 50);
                    prop_assert!(is_handled || finished.contains(offset));
                    prop_assert!(limit < 4096 || is_handled != finished.contains(offset));
                    if succeeding.contains(offset) {
                        progress.finish(*offset);
                        finished.insert(*offset);
                    }
                }
                committed = progress.checkpoint(None, limit).offset;
                prop_assert!(committed.metadata.len() <= limit);
                prop_assert!(log.range(..committed.offset).all(|offset| finished.contains(offset)));
            }
        }
    }

    #[test]
    fn the_list_of_another_offset_or_log_is_void() {
        let metadata = encode(5, 3, &[6..9, 11..12]);
        let at = |offset| CommittedOffset {
            offset,
            leader_epoch: -1,
            metadata: metadata.clone(),
        };
        assert_eq!(decode(&at(5)).unwrap().1, [6..9, 11..12]);
        assert_eq!(decode(&at(0)), None);
        assert!(!Progress::new(5, Some(&at(5))).read(6, 3));
        assert!(Progress::new(5, Some(&at(5))).read(6, 4));
    }
}
