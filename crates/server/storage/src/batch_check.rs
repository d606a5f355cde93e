//! Checks batches that pass by in pieces: each has its CRC, and they follow each other.
use crate::numbering::changed_epoch;
use base::{LeaderEpoch, Offset};
use crc_fast::{CrcAlgorithm::Crc32Iscsi, Digest};
use records::MAGIC;

/// What is wrong with batches that pass by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Damage {
    /// The batch at this position does not match its CRC, or is none by its magic.
    Crc(u32),
    /// Offsets go back, an epoch lies between two others that are equal, or a length leads astray:
    /// none of these lies under a CRC, and it may be any of the batches before.
    Order,
    /// The file ends before they do.
    Cut,
}

/// The front of a batch, up to the last field that is looked at.
const HEAD: usize = 27;
/// Where in it the fields are, where the length begins to count, and what the CRC covers.
const LENGTH_AT: usize = 8;
const COUNTED_FROM: usize = 12;
const EPOCH_AT: usize = 12;
const MAGIC_AT: usize = 16;
const CRC_AT: usize = 17;
const COVERED_FROM: usize = 21;
const LAST_OFFSET_DELTA_AT: usize = 23;

pub(crate) struct BatchCheck {
    /// Where the batch lies that is passing.
    start: u32,
    /// Up to where everything was seen; what comes again from before is passed over.
    seen: u32,
    head: [u8; HEAD],
    /// What is left of the batch after the head, once that is whole.
    left: Option<usize>,
    digest: Digest,
    /// The offset after the last batch.
    next_offset: Offset,
    /// The leader epochs of the last two batches before this one.
    epochs: [Option<LeaderEpoch>; 2],
    damage: Option<Damage>,
}

impl BatchCheck {
    /// Begins with the batch at `position`, whose offset is no less than `next_offset`.
    pub(crate) fn from(position: u32, next_offset: Offset) -> Self {
        Self {
            start: position,
            seen: position,
            head: [0; HEAD],
            left: None,
            digest: Digest::new(Crc32Iscsi),
            next_offset,
            epochs: [None; 2],
            damage: None,
        }
    }

    /// Returns the position up to which it has seen everything.
    pub(crate) fn seen(&self) -> u32 {
        self.seen
    }

    /// Takes in the bytes at `position`. Once there was damage, it stays.
    pub(crate) fn take(&mut self, bytes: &[u8], position: u32) -> Result<(), Damage> {
        let again = ((self.seen - position) as usize).min(bytes.len());
        let taken = match self.damage {
            None => self.take_new(&bytes[again..]),
            Some(damage) => Err(damage),
        };
        self.damage = taken.err();
        taken
    }

    /// To be called when all has passed: whether it ended with a batch, and below `next_offset`.
    pub(crate) fn check_end(&mut self, next_offset: Offset) -> Result<(), Damage> {
        if self.start != self.seen || self.next_offset > next_offset {
            self.damage = Some(Damage::Order);
            return Err(Damage::Order);
        }
        Ok(())
    }

    fn take_new(&mut self, mut bytes: &[u8]) -> Result<(), Damage> {
        while !bytes.is_empty() {
            let taken = match self.left {
                None => self.take_head(bytes)?,
                Some(left) => {
                    let taken = left.min(bytes.len());
                    self.digest.update(&bytes[..taken]);
                    self.left = Some(left - taken);
                    taken
                }
            };
            self.seen += taken as u32;
            bytes = &bytes[taken..];

            if self.left == Some(0) {
                if self.digest.finalize() as u32 != self.head_field(CRC_AT) {
                    return Err(Damage::Crc(self.start));
                }
                let epochs = [self.epochs[1], Some(self.epoch())];
                *self = Self {
                    epochs,
                    ..Self::from(self.seen, self.next_offset)
                };
            }
        }
        Ok(())
    }

    fn take_head(&mut self, bytes: &[u8]) -> Result<usize, Damage> {
        let have = (self.seen - self.start) as usize;
        let taken = (HEAD - have).min(bytes.len());
        self.head[have..have + taken].copy_from_slice(&bytes[..taken]);
        if have + taken == HEAD {
            if self.head[MAGIC_AT] != MAGIC.cast_unsigned() {
                return Err(Damage::Crc(self.start));
            }
            let base =
                i64::from_be_bytes(*self.head.first_chunk().expect("the head begins with it"));
            let next = base.checked_add(i64::from(self.head_field(LAST_OFFSET_DELTA_AT)) + 1);
            let size = COUNTED_FROM + self.head_field(LENGTH_AT) as usize;
            let [before, last] = self.epochs;
            let has_changed = last
                .and_then(|last| changed_epoch(before, last, Some(self.epoch())))
                .is_some();
            if base < self.next_offset.0 || size <= HEAD || has_changed {
                return Err(Damage::Order);
            }

            self.next_offset = Offset(next.ok_or(Damage::Order)?);
            self.left = Some(size - HEAD);
            self.digest.update(&self.head[COVERED_FROM..]);
        }
        Ok(taken)
    }

    fn epoch(&self) -> LeaderEpoch {
        LeaderEpoch(self.head_field(EPOCH_AT).cast_signed())
    }

    fn head_field(&self, at: usize) -> u32 {
        u32::from_be_bytes(
            *self.head[at..]
                .first_chunk()
                .expect("the head has it whole"),
        )
    }
}

/// The checksum of batches, and of all other files that have one.
pub(crate) fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::checksum(Crc32Iscsi, bytes) as u32
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::{BatchBuilder, Compression, NewRecord};

    /// One record each, at offsets 5, 6 and 7.
    fn batches() -> [Vec<u8>; 3] {
        [(5, 0), (6, 300), (7, 20)].map(|(offset, length)| {
            let mut builder = BatchBuilder::new(Compression::None).base_offset(Offset(offset));
            builder
                .append(&NewRecord {
                    value: Some(&vec![7; length]),
                    ..NewRecord::default()
                })
                .unwrap();
            builder.build().to_vec()
        })
    }

    /// Takes `bytes`, which lie at 1000, in pieces of `step`, and the last `again` of each piece
    /// twice.
    fn check(bytes: &[u8], step: usize, again: usize) -> Result<(), Damage> {
        let mut check = BatchCheck::from(1000, Offset(5));
        let mut at = 0;
        while at < bytes.len() {
            let end = (at + step).min(bytes.len());
            if let Err(damage) = check.take(&bytes[at..end], 1000 + at as u32) {
                assert_eq!(
                    check.take(&bytes[at..end], 1000 + at as u32),
                    Err(damage),
                    "it stays"
                );
                return Err(damage);
            }
            at = if end == bytes.len() { end } else { end - again };
        }
        check.check_end(Offset(8))
    }

    #[test]
    fn every_damage_is_found_however_the_bytes_come() {
        let batches = batches();
        let whole = batches.concat();
        for (step, again) in [(1, 0), (7, 3), (64, 63), (100, 10), (whole.len(), 0)] {
            assert_eq!(check(&whole, step, again), Ok(()), "in steps of {step}");
            let mut start = 0;
            for batch in &batches {
                for at in (0..batch.len()).filter(|at| !(EPOCH_AT..MAGIC_AT).contains(at)) {
                    let mut damaged = whole.clone();
                    damaged[start + at] ^= 4;
                    let found = check(&damaged, step, again);
                    let expected = Damage::Crc(1000 + start as u32);
                    let context = format!("byte {at} of {start} in steps of {step}");
                    assert!(
                        found == Err(expected) || at < COUNTED_FROM && found.is_err(),
                        "{context}: {found:?}"
                    );
                }
                start += batch.len();
            }
        }
    }
}
