//! The file `OFFSET.txnindex`: the aborted transactions whose markers lie in a segment, oldest
//! first (KIP-98).
//!
//! It exists only where something was aborted. Format (big-endian):
//! `version: i16 = 0, producer id: i64, first offset: i64, last offset: i64, last stable offset: i64`.
use crate::{AbortedTransaction, batch_check::crc32c};
use base::{Offset, ProducerId};
use std::{ops::Range, sync::Arc};

pub(crate) const ENTRY: usize = 34;
/// The bytes under one checksum.
const BLOCK: usize = 64 * ENTRY;
pub(crate) const MADE_ANEW: &str = "the transaction index is missing or wrong, and is made anew";

/// How much is known about the entries of an index.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Trust {
    /// They were made from the markers.
    #[default]
    Proven = 0,
    /// They were found without a manifest. The scrubber or the cleaner compares them with the
    /// markers.
    Adopted = 1,
    /// They must be made anew before anybody reads them.
    Outdated = 2,
}

impl Trust {
    pub(crate) const ALL: [Self; 3] = [Self::Proven, Self::Adopted, Self::Outdated];
}

/// The valid length of an index and its checksums, which the file does not have.
#[derive(Clone, Debug, Default)]
pub(crate) struct IndexDigest {
    length: u32,
    /// For each block, the sum of the CRCs of its entries.
    blocks: Arc<Vec<u32>>,
    pub(crate) trust: Trust,
}

/// What the manifest keeps of a digest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IndexSummary {
    pub(crate) entries: u32,
    pub(crate) checksum: u32,
    pub(crate) trust: Trust,
}

impl IndexSummary {
    /// Whether a file begins with the entries that this was made of.
    pub(crate) fn matches(&self, file: &[u8]) -> bool {
        file.get(..self.entries as usize * ENTRY).map(checksum) == Some(self.checksum)
    }
}

impl IndexDigest {
    pub(crate) fn of(entries: &[u8], trust: Trust) -> Self {
        let mut digest = Self {
            trust,
            ..Self::default()
        };
        digest.extend(entries);
        digest
    }

    pub(crate) fn extend(&mut self, entries: &[u8]) {
        for entry in entries.as_chunks::<ENTRY>().0 {
            let blocks = Arc::make_mut(&mut self.blocks);
            let block = self.length as usize / BLOCK;
            blocks.resize(block + 1, 0);
            blocks[block] = blocks[block].wrapping_add(crc32c(entry));
            self.length += ENTRY as u32;
        }
    }

    pub(crate) fn length(&self) -> u32 {
        self.length
    }

    /// Whether the index is known to have no entries.
    pub(crate) fn is_empty(&self) -> bool {
        self.length == 0 && self.trust != Trust::Outdated
    }

    /// Returns where so many blocks lie at the end of the file.
    pub(crate) fn last_blocks(&self, count: usize) -> Range<usize> {
        self.blocks.len().saturating_sub(count) * BLOCK..self.length as usize
    }

    /// Whether these are the bytes from the block at `start` to the end.
    pub(crate) fn matches(&self, start: usize, bytes: &[u8]) -> bool {
        self.trust != Trust::Outdated
            && start + bytes.len() == self.length as usize
            && bytes
                .chunks(BLOCK)
                .map(checksum)
                .eq(self.blocks[start / BLOCK..].iter().copied())
    }

    pub(crate) fn summary(&self) -> IndexSummary {
        let checksum = self.blocks.iter().copied().fold(0, u32::wrapping_add);
        IndexSummary {
            entries: self.length / ENTRY as u32,
            checksum,
            trust: self.trust,
        }
    }
}

fn checksum(entries: &[u8]) -> u32 {
    entries.chunks(ENTRY).map(crc32c).fold(0, u32::wrapping_add)
}

pub(crate) fn encode(aborted: &AbortedTransaction) -> [u8; ENTRY] {
    let mut bytes = [0; ENTRY];
    let fields = [
        aborted.producer_id.0,
        aborted.first_offset.0,
        aborted.last_offset.0,
        aborted.last_stable_offset.0,
    ];
    for (field, out) in fields.into_iter().zip(bytes[2..].as_chunks_mut().0) {
        *out = field.to_be_bytes();
    }
    bytes
}

/// The front part that can be an index of a segment that starts at `base`.
pub(crate) fn decode(bytes: &[u8], base: Offset) -> Vec<AbortedTransaction> {
    let mut entries: Vec<AbortedTransaction> = Vec::new();
    for chunk in bytes.as_chunks::<ENTRY>().0 {
        let field = |at: usize| {
            i64::from_be_bytes(
                *chunk[2 + 8 * at..]
                    .first_chunk()
                    .expect("an entry has 34 bytes"),
            )
        };

        let entry = AbortedTransaction {
            producer_id: ProducerId(field(0)),
            first_offset: Offset(field(1)),
            last_offset: Offset(field(2)),
            last_stable_offset: Offset(field(3)),
        };
        let grows = entries
            .last()
            .is_none_or(|previous| previous.last_offset < entry.last_offset);
        let sound = chunk[..2] == [0, 0]
            && entry.producer_id.0 >= 0
            && (0..=entry.last_offset.0).contains(&entry.first_offset.0)
            && entry.last_offset >= base;
        if !grows || !sound {
            break;
        }
        entries.push(entry);
    }
    entries
}

/// The transactions among `entries` that overlap `from` to `to`, and whether later segments can
/// have no more of them.
pub(crate) fn overlapping(
    entries: &[AbortedTransaction],
    from: Offset,
    to: Offset,
) -> (Vec<AbortedTransaction>, bool) {
    let found = entries
        .iter()
        .filter(|entry| entry.last_offset >= from && entry.first_offset < to);
    // What is aborted later starts at or beyond the last stable offset. That is trusted only for
    // later segments: earlier releases stored too high a value if they wrote several markers at
    // once.
    (
        found.copied().collect(),
        entries.iter().any(|entry| entry.last_stable_offset >= to),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn aborted(producer_id: i64, first: i64, last: i64, last_stable: i64) -> AbortedTransaction {
        AbortedTransaction {
            producer_id: ProducerId(producer_id),
            first_offset: Offset(first),
            last_offset: Offset(last),
            last_stable_offset: Offset(last_stable),
        }
    }

    #[test]
    fn the_file_is_kafkas() {
        let entry = aborted(1, 2, 0x0304, 5);
        let mut expected = vec![0; ENTRY];
        (
            expected[9],
            expected[17],
            expected[24],
            expected[25],
            expected[33],
        ) = (1, 2, 3, 4, 5);
        assert_eq!(encode(&entry)[..], expected);
        let file = [encode(&entry), encode(&aborted(1, 2, 0x0305, 6))].concat();
        assert_eq!(decode(&file, Offset(0)).len(), 2);
        assert_eq!(decode(&file[..60], Offset(0)), [entry]);
        assert_eq!(decode(&file, Offset(0x0305)), []);
        assert_eq!(decode(&[0xff; 68], Offset(0)), []);
    }

    #[test]
    fn too_high_a_last_stable_offset_hides_nothing() {
        let entries = [aborted(1, 0, 2, 3), aborted(2, 1, 3, 4)];
        assert_eq!(
            overlapping(&entries, Offset(0), Offset(2)),
            (entries.to_vec(), true)
        );
    }

    #[test]
    fn finds_what_overlaps() {
        let entries = [
            aborted(1, 0, 10, 5),
            aborted(2, 5, 20, 15),
            aborted(3, 15, 30, 31),
        ];
        for (from, to, ids, complete) in [
            (0, 5, &[1][..], true),
            (0, 6, &[1, 2], true),
            (11, 16, &[2, 3], true),
            (21, 40, &[3], false),
            (31, 40, &[], false),
        ] {
            let (found, done) = overlapping(&entries, Offset(from), Offset(to));
            assert_eq!(
                found
                    .iter()
                    .map(|entry| entry.producer_id.0)
                    .collect::<Vec<_>>(),
                ids,
                "{from}..{to}"
            );
            assert_eq!(done, complete, "{from}..{to}");
        }
    }
}
