//! Remembers which bytes of a log this process has checked, by appending or by reading them. They
//! may be sent without another look for as long as they stay in the page cache.
//!
//! A range belongs to one open file and one number of truncations. So it ends when its file is
//! closed, replaced or cut. What the disk returns must be checked again: a file whose reader has
//! missed the cache loses all its ranges, because the system reads ahead.
use crate::fs::LogFile;
use parking_lot::Mutex;
use std::{
    ops::Range,
    sync::{Arc, Weak},
};

/// The oldest range makes room for another.
const MAX_RANGES: usize = 32;

#[derive(Debug, Default)]
pub(crate) struct CheckedRanges(Mutex<Vec<CheckedRange>>);

#[derive(Debug)]
struct CheckedRange {
    /// While this lives, no other file gets its address.
    file: Weak<dyn LogFile>,
    truncations: u64,
    positions: Range<u32>,
}

impl CheckedRange {
    fn is_in(&self, file: &Arc<dyn LogFile>) -> bool {
        std::ptr::addr_eq(self.file.as_ptr(), Arc::as_ptr(file))
    }

    fn touches(&self, file: &Arc<dyn LogFile>, truncations: u64, positions: &Range<u32>) -> bool {
        let Range { start, end } = self.positions;
        self.is_in(file)
            && self.truncations == truncations
            && start <= positions.end
            && positions.start <= end
    }
}

impl CheckedRanges {
    pub(crate) fn add(&self, file: &Arc<dyn LogFile>, truncations: u64, mut positions: Range<u32>) {
        let mut ranges = self.0.lock();
        // Nearly every append continues the newest range.
        if let [.., last] = &mut ranges[..]
            && last.positions.end == positions.start
            && last.touches(file, truncations, &positions)
        {
            last.positions.end = positions.end;
            return;
        }

        ranges.retain(|range| {
            let is_joined = range.touches(file, truncations, &positions);
            if is_joined {
                positions = range.positions.start.min(positions.start)
                    ..range.positions.end.max(positions.end);
            }
            !is_joined && range.file.strong_count() > 0
        });

        if ranges.len() == MAX_RANGES {
            ranges.remove(0);
        }
        ranges.reserve_exact(1);
        ranges.push(CheckedRange {
            file: Arc::downgrade(file),
            truncations,
            positions,
        });
    }

    pub(crate) fn contain(
        &self,
        file: &Arc<dyn LogFile>,
        truncations: u64,
        positions: &Range<u32>,
    ) -> bool {
        self.0.lock().iter().any(|range| {
            range.touches(file, truncations, positions)
                && range.positions.start <= positions.start
                && positions.end <= range.positions.end
        })
    }

    pub(crate) fn forget(&self, file: &Arc<dyn LogFile>) {
        self.forget_from(file, 0);
    }

    pub(crate) fn forget_from(&self, file: &Arc<dyn LogFile>, position: u32) {
        self.0.lock().retain_mut(|range| {
            if range.is_in(file) {
                range.positions.end = range.positions.end.min(position);
            }
            !range.positions.is_empty()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fs::{Access, FileSystem, MemoryFileSystem};

    #[test]
    fn a_range_counts_for_its_own_file_and_joins_its_neighbours() {
        let fs = MemoryFileSystem::new();
        fs.plant("/d/f", Vec::new());
        let [file, other] = [(); 2].map(|()| fs.open("/d/f".as_ref(), Access::Existing).unwrap());
        let ranges = CheckedRanges::default();
        [0..10, 10..20, 30..40]
            .into_iter()
            .for_each(|positions| ranges.add(&file, 0, positions));
        assert_eq!(
            [0..20, 5..21, 19..31, 30..40].map(|it| ranges.contain(&file, 0, &it)),
            [true, false, false, true]
        );
        assert!(!ranges.contain(&other, 0, &(0..5)) && !ranges.contain(&file, 1, &(0..5)));
        ranges.add(&file, 0, 15..30);
        ranges.add(&file, 1, 40..50);
        assert!(ranges.contain(&file, 0, &(0..40)) && !ranges.contain(&file, 1, &(35..50)));
        (0..100).for_each(|number| ranges.add(&other, 0, 2 * number..2 * number + 1));
        assert_eq!(ranges.0.lock().len(), MAX_RANGES);
        ranges.forget(&other);
        assert!(!ranges.contain(&other, 0, &(198..199)));
    }
}
