//! Offsets that were given out, and whose records are lost.
//!
//! They are kept in the file `missing-offsets` of the log's folder: the log goes on after them, and
//! after the next start its segments look as if compaction had left the gap. Kafka does not know
//! the file, and ignores it.
use crate::{Error, fs, names, segment::Files};
use base::Offset;
use parking_lot::Mutex;
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
};

#[derive(Debug, Default)]
pub(crate) struct MissingOffsets {
    ranges: Mutex<Ranges>,
    /// Whether any were ever added. Mostly not, and then readers take no lock.
    is_used: AtomicBool,
}

#[derive(Debug, Default)]
struct Ranges {
    /// By the first offset of each: the offset after it.
    all: BTreeMap<i64, i64>,
    /// The file says something else.
    is_unwritten: bool,
}

impl MissingOffsets {
    pub(crate) fn add(&self, from: Offset, to: Offset) {
        if from < to {
            let mut ranges = self.ranges.lock();
            let overlapping: Vec<_> = ranges
                .all
                .extract_if(..to.0, |_, end| *end > from.0)
                .collect();
            let merged = overlapping
                .iter()
                .fold((from.0, to.0), |(from, to), other| {
                    (from.min(other.0), to.max(other.1))
                });
            ranges.all.insert(merged.0, merged.1);
            ranges.is_unwritten |= overlapping != [merged];
            self.is_used.store(true, Relaxed);
        }
    }

    /// Adds what the manifest says.
    pub(crate) fn add_all(&self, ranges: &[(Offset, Offset)]) {
        ranges.iter().for_each(|(from, to)| self.add(*from, *to));
        self.ranges.lock().is_unwritten = false;
    }

    /// The first that are not below the log start.
    pub(crate) fn first(&self, log_start: Offset) -> Option<(Offset, Offset)> {
        if !self.is_used.load(Relaxed) {
            return None;
        }
        let ranges = self.ranges.lock();
        let found = ranges.all.iter().find(|(_, to)| **to > log_start.0);
        found.map(|(from, to)| (Offset(*from), Offset(*to)))
    }

    /// How many are not below the log start.
    pub(crate) fn count(&self, log_start: Offset) -> u64 {
        let mut counted = log_start.0;
        let mut count = 0;
        for (from, to) in &self.ranges.lock().all {
            count += u64::try_from(to.saturating_sub(counted.max(*from))).unwrap_or(0);
            counted = counted.max(*to);
        }
        count
    }

    /// Those of one segment.
    pub(crate) fn within(&self, base: Offset, end: Offset) -> Vec<(Offset, Offset)> {
        self.ranges
            .lock()
            .all
            .range(base.0..end.0)
            .map(|(from, to)| (Offset(*from), Offset(*to)))
            .collect()
    }

    /// These have their records again, or nobody has.
    pub(crate) fn remove(&self, from: Offset, to: Offset) {
        let mut ranges = self.ranges.lock();
        let touched: Vec<_> = ranges
            .all
            .range(..to.0)
            .filter(|(_, end)| **end > from.0)
            .map(|(start, end)| (*start, *end))
            .collect();

        for (start, end) in touched {
            ranges.all.remove(&start);
            if start < from.0 {
                ranges.all.insert(start, from.0);
            }
            if end > to.0 {
                ranges.all.insert(to.0, end);
            }
            ranges.is_unwritten = true;
        }
    }

    fn encode(&self) -> String {
        self.ranges
            .lock()
            .all
            .iter()
            .map(|(from, to)| format!("{from} {to}\n"))
            .collect()
    }
}

impl Files {
    /// Takes over what the file says, as far as the log still reaches.
    pub(crate) fn read_missing(&self) -> Result<(), Error> {
        let path = self.named(names::MISSING_OFFSETS);
        let content = self.directory.read_if_exists(&path)?;
        for line in String::from_utf8_lossy(&content.unwrap_or_default()).lines() {
            // Damage of this file costs what it says.
            let Some((from, to)) = line.split_once(' ') else {
                continue;
            };
            if let (Ok(from), Ok(to)) = (from.parse(), to.parse()) {
                self.missing.add(Offset(from), Offset(to));
            }
        }
        self.missing.ranges.lock().is_unwritten = false;
        Ok(())
    }

    pub(crate) fn write_missing(&self) -> Result<(), Error> {
        if !std::mem::take(&mut self.missing.ranges.lock().is_unwritten) {
            return Ok(());
        }
        let fs = &*self.directory.fs;
        let path = self.named(names::MISSING_OFFSETS);
        let text = self.missing.encode();
        let written = match text.is_empty() {
            true => {
                fs::remove_if_exists(fs, &path).and_then(|()| fs.sync_folder(&self.folder.read()))
            }
            false => fs::replace_file(fs, &path, text.as_bytes()),
        };
        written.map_err(|error| {
            self.missing.ranges.lock().is_unwritten = true;
            self.directory.failed(&path, &error)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_there_again_is_taken_out() {
        for (from, to, left) in [
            (0, 10, "10 20\n30 40\n"),
            (10, 20, "30 40\n"),
            (10, 15, "15 20\n30 40\n"),
            (15, 20, "10 15\n30 40\n"),
            (12, 15, "10 12\n15 20\n30 40\n"),
            (15, 35, "10 15\n35 40\n"),
            (0, i64::MAX, ""),
        ] {
            let missing = MissingOffsets::default();
            missing.add(Offset(10), Offset(20));
            missing.add(Offset(30), Offset(40));
            missing.remove(Offset(from), Offset(to));
            assert_eq!(missing.encode(), left, "{from} to {to}");
        }
    }
}
