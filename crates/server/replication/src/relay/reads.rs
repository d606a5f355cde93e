//! Combines the extents of a response into few requests, because a cloud charges for each.
use super::Extent;
use std::{ops::Range, sync::Arc};

/// A read passes over so many bytes of other followers' partitions.
const MAX_GAP_BYTES: usize = 256 << 10;

/// One request for a part of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeRead {
    /// The key of the object.
    pub object: Arc<str>,
    /// The part of it.
    pub bytes: Range<usize>,
}

impl RangeRead {
    /// Returns where an extent is in the result of this read, if it is there.
    pub fn locate(&self, extent: &Extent) -> Option<Range<usize>> {
        let start = extent.bytes.start.checked_sub(self.bytes.start)?;
        let is_inside = extent.bytes.end <= self.bytes.end && extent.object == self.object;
        is_inside.then(|| start..start + extent.bytes.len())
    }
}

/// Returns reads that cover all these extents.
pub fn plan_reads(mut extents: Vec<&Extent>) -> Vec<RangeRead> {
    extents.sort_by_key(|&extent| (&extent.object, extent.bytes.start));

    let mut reads: Vec<RangeRead> = Vec::new();
    for Extent { object, bytes, .. } in extents {
        match reads.last_mut() {
            Some(last)
                if last.object == *object && bytes.start <= last.bytes.end + MAX_GAP_BYTES =>
            {
                last.bytes.end = last.bytes.end.max(bytes.end);
            }
            _ => reads.push(RangeRead {
                object: object.clone(),
                bytes: bytes.clone(),
            }),
        }
    }
    reads
}
