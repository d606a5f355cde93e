//! Decides what it means that a file of a partition cannot be read: a torn tail, a hole, or damage.
//!
//! The last stop tells. After an orderly one everything was on the disk, and so was everything
//! below the recovery point before a crash: what cannot be read there could be read once. Beyond
//! that, a killed process leaves half a write at the end and nothing else. A loss of power can also
//! leave a hole with whole batches after it.
//!
//! With durability `flush`, nearly all that lies beyond the recovery point was flushed and
//! acknowledged, too. There a hole is told from damage by its bytes: a file system gives zeros for
//! the sectors that it has not written.
//!
//! Only a torn tail and what lies after a hole leave the log. What is damaged stays where it is,
//! and so does everything around it. When the recovery point is wrong, more counts as damage than
//! is, and nothing is removed for it.
use base::Offset;

/// How the log was left.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastStop {
    /// Everything was flushed, and the end noted.
    pub(crate) clean: bool,
    /// Everything below was on the disk.
    pub(crate) flushed: Offset,
    /// Only the process ended. The system has kept all that it wrote.
    pub(crate) killed: bool,
    /// Records were flushed before they were acknowledged.
    pub(crate) flushes_each: bool,
}

/// A place beyond the recovery point that cannot be read.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unreadable {
    /// The file ends within the batch.
    pub(crate) is_unfinished: bool,
    /// It begins as the next batch would.
    pub(crate) has_header: bool,
    /// It has zeros as a write leaves them that did not reach the disk.
    pub(crate) has_zeros: bool,
    /// A valid batch follows in the same segment.
    pub(crate) is_followed: bool,
    /// No later segment has records.
    pub(crate) is_last_segment: bool,
}

/// The smallest unit that a disk writes.
const SECTOR: usize = 512;
/// Fewer zeros at the front of a batch can be a part of its offset.
const OFFSET_BYTES: usize = 8;

/// Linux interrupts the write of a killed process only between two pages.
const PAGE: u32 = 4096;

/// Whether a kill explains that a file of this size ends within a batch.
pub(crate) fn can_be_torn_by_kill(size: u32) -> bool {
    size.is_multiple_of(PAGE)
}

/// Whether the bytes of a batch at this position have a sector of zeros, or begin with zeros up to
/// the end of a sector.
pub(crate) fn has_unwritten_sector(position: u32, bytes: &[u8]) -> bool {
    let is_zero = |bytes: &[u8]| bytes.iter().all(|byte| *byte == 0);
    let (first, rest) = bytes.split_at(bytes.len().min(SECTOR - position as usize % SECTOR));
    let (sectors, _) = rest.as_chunks::<SECTOR>();
    first.len() >= OFFSET_BYTES && is_zero(first) || sectors.contains(&[0; SECTOR])
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The end of what was written last. It was not acknowledged as durable, and goes.
    Torn,
    /// As torn, but whole batches follow. The log ends before it; what follows is set aside.
    Hole,
    /// It was whole once. Nothing goes.
    Damage,
}

impl LastStop {
    /// Why something is unreadable that belongs to the records from `offset` on, with or without
    /// readable ones after it.
    pub(crate) fn cause(&self, offset: Offset, is_followed: bool) -> Cause {
        match (self.was_flushed(offset), is_followed) {
            (true, _) => Cause::Damage,
            (false, true) => Cause::Hole,
            (false, false) => Cause::Torn,
        }
    }

    /// Whether a place beyond the recovery point was whole once, because the last stop cannot have
    /// left it like this.
    pub(crate) fn is_damage(&self, place: Unreadable) -> bool {
        let was_batch = !place.is_unfinished && (place.is_followed || place.has_header);
        match self.killed {
            true => was_batch || !place.is_last_segment,
            false => self.flushes_each && was_batch && !place.has_zeros,
        }
    }

    /// Whether the record at `offset`, if there was one, was on the disk.
    pub(crate) fn was_flushed(&self, offset: Offset) -> bool {
        self.clean || offset < self.flushed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_was_not_flushed_can_be_torn() {
        for (clean, flushed, offset, is_followed, expected) in [
            (true, 0, 0, false, Cause::Damage),
            (true, 0, 99, true, Cause::Damage),
            (true, 50, 60, false, Cause::Damage),
            (false, 50, 49, false, Cause::Damage),
            (false, 50, 49, true, Cause::Damage),
            (false, 50, 50, false, Cause::Torn),
            (false, 50, 50, true, Cause::Hole),
            (false, 0, 0, false, Cause::Torn),
            (false, 0, 0, true, Cause::Hole),
        ] {
            let stop = LastStop {
                clean,
                flushed: Offset(flushed),
                killed: false,
                flushes_each: false,
            };
            assert_eq!(
                stop.cause(Offset(offset), is_followed),
                expected,
                "{stop:?}, {offset}, {is_followed}"
            );
        }
    }
}
