//! Pure: the file `mainstem-manifest`, which says under a checksum what a log's folder must
//! contain.
//!
//! Kafka's files cannot tell a lost segment from retention or compaction, or a lost transaction
//! index from a segment without aborts. Nor does a checksum cover the log start offset or the
//! leader epochs.
//!
//! Kafka and earlier releases ignore the file, and change the folder without it. So a manifest
//! counts only while it [agrees](EndEvidence) with the other files on where the log ended. A log
//! without one opens by Kafka's files alone.
//!
//! ```text
//! log 1 START END CLEANED                                 the version is 1; CLEANED is -1 if it is not known
//! segment BASE SIZE TIMES ABORTS CHECKSUM TRUST           entries of the time index and of the transaction index
//! times CHECKSUM                                          of the last segment's time index, if that is still growing
//! epoch EPOCH START
//! missing FROM TO
//! crc32c CHECKSUM                                         of all bytes before this line; what follows is ignored
//! ```
use crate::{
    batch_check::crc32c,
    epochs::LeaderEpochs,
    txn_index::{IndexSummary, Trust},
};
use base::{LeaderEpoch, Offset};
use std::fmt::{self, Write as _};

const LAST_LINE: &str = "crc32c ";

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Manifest {
    /// The log start offset.
    pub(crate) start: Offset,
    /// The recovery point.
    pub(crate) end: Offset,
    /// Where the last compaction ended.
    pub(crate) cleaned: Option<Offset>,
    /// Those that begin below `end`, oldest first. The last one may have grown since.
    pub(crate) segments: Vec<SegmentSummary>,
    pub(crate) last_times_checksum: Option<u32>,
    pub(crate) epochs: LeaderEpochs,
    pub(crate) missing: Vec<(Offset, Offset)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SegmentSummary {
    pub(crate) base: Offset,
    pub(crate) size: u32,
    pub(crate) time_entries: usize,
    pub(crate) txn_index: IndexSummary,
}

impl Manifest {
    pub(crate) fn segment(&self, base: Offset) -> Option<&SegmentSummary> {
        self.segments
            .binary_search_by_key(&base, |segment| segment.base)
            .ok()
            .map(|at| &self.segments[at])
    }

    /// Whether a segment of this length may be a copy from before its compaction. Such a copy can
    /// also be shorter.
    pub(crate) fn may_be_stale(&self, base: Offset, length: u64) -> bool {
        let differs = |segment: &SegmentSummary| length > 0 && length != u64::from(segment.size);
        self.cleaned > Some(base) && self.segment(base).is_some_and(differs)
    }

    pub(crate) fn encode(&self) -> String {
        let mut text = String::new();
        self.write(&mut text).expect("a string takes everything");
        text
    }

    fn write(&self, text: &mut String) -> fmt::Result {
        writeln!(
            text,
            "log 1 {} {} {}",
            self.start.0,
            self.end.0,
            self.cleaned.map_or(-1, |offset| offset.0)
        )?;

        for SegmentSummary {
            base,
            size,
            time_entries,
            txn_index,
        } in &self.segments
        {
            let IndexSummary {
                entries,
                checksum,
                trust,
            } = *txn_index;
            writeln!(
                text,
                "segment {base} {size} {time_entries} {entries} {checksum} {}",
                trust as u8
            )?;
        }

        if let Some(checksum) = self.last_times_checksum {
            writeln!(text, "times {checksum}")?;
        }
        for (epoch, start) in self.epochs.entries() {
            writeln!(text, "epoch {epoch} {start}")?;
        }
        for (from, to) in &self.missing {
            writeln!(text, "missing {from} {to}")?;
        }

        let checksum = crc32c(text.as_bytes());
        writeln!(text, "{LAST_LINE}{checksum}")
    }

    /// Returns `None` if the file is damaged, or of another version.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(bytes);
        let (body, rest) = text.split_once(LAST_LINE)?;
        if rest.split_once('\n')?.0.parse() != Ok(crc32c(body.as_bytes())) {
            return None;
        }
        let mut manifest = Self::default();
        body.lines().try_for_each(|line| manifest.add_line(line))?;
        Some(manifest)
    }

    fn add_line(&mut self, line: &str) -> Option<()> {
        let (kind, rest) = line.split_once(' ')?;
        let numbers: Vec<i64> = rest
            .split(' ')
            .map(|word| word.parse().ok())
            .collect::<Option<_>>()?;
        let small = |number: i64| u32::try_from(number).ok();

        match (kind, &numbers[..]) {
            ("log", &[1, start, end, cleaned]) => {
                (self.start, self.end) = (Offset(start), Offset(end));
                self.cleaned = (cleaned >= 0).then_some(Offset(cleaned));
            }
            ("segment", &[base, size, times, entries, checksum, trust]) => {
                let trust = Trust::ALL
                    .into_iter()
                    .find(|known| *known as i64 == trust)?;
                self.segments.push(SegmentSummary {
                    base: Offset(base),
                    size: small(size)?,
                    time_entries: small(times)? as usize,
                    txn_index: IndexSummary {
                        entries: small(entries)?,
                        checksum: small(checksum)?,
                        trust,
                    },
                });
            }
            ("times", &[checksum]) => self.last_times_checksum = Some(small(checksum)?),
            ("epoch", &[epoch, start]) => {
                self.epochs
                    .assign(LeaderEpoch(epoch.try_into().ok()?), Offset(start));
            }
            ("missing", &[from, to]) => self.missing.push((Offset(from), Offset(to))),
            _ => return None,
        }
        Some(())
    }
}

/// What four files say about where a log ended at its last checkpoint. Any one of them can be
/// wrong.
#[derive(Clone, Copy, Debug)]
pub(crate) struct EndEvidence {
    /// The server stopped in order.
    pub(crate) clean: bool,
    pub(crate) recovery_point: Offset,
    pub(crate) high_watermark: Offset,
    /// The highest offset in the name of a segment or a producer snapshot.
    pub(crate) last_name: Offset,
    pub(crate) manifest: Option<Offset>,
}

impl EndEvidence {
    /// Returns the end after an orderly stop, if a file in the log's folder and one outside agree
    /// on it. Two files inside would also agree in an older copy of the folder.
    pub(crate) fn confirmed_end(&self) -> Option<Offset> {
        let Self {
            clean,
            recovery_point,
            high_watermark,
            last_name,
            manifest,
        } = *self;

        if !clean {
            return None;
        }
        if manifest.is_some_and(|end| end == recovery_point && last_name <= end) {
            return manifest;
        }

        let is_committed =
            high_watermark == last_name && manifest.is_none_or(|end| end == last_name);
        (recovery_point == last_name || is_committed).then_some(last_name)
    }

    /// Returns the recovery point, unless the other files contradict it.
    pub(crate) fn recovery_point(&self) -> Offset {
        let is_alone =
            |end: &Offset| self.recovery_point > self.high_watermark.max(self.last_name).max(*end);
        self.confirmed_end()
            .or(self.manifest.filter(is_alone))
            .unwrap_or(self.recovery_point)
    }

    /// Whether the manifest was written at the last checkpoint or later.
    pub(crate) fn is_manifest_current(&self) -> bool {
        match self.clean {
            true => self.manifest == Some(self.recovery_point().max(self.last_name)),
            false => self.manifest >= Some(self.recovery_point()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_changed_bit_and_every_cut_is_noticed() {
        let txn_index = IndexSummary {
            entries: 2,
            checksum: u32::MAX,
            trust: Trust::Adopted,
        };
        let mut manifest = Manifest {
            start: Offset(3),
            end: Offset(90),
            segments: vec![SegmentSummary {
                base: Offset(0),
                size: 900,
                time_entries: 4,
                txn_index,
            }],
            last_times_checksum: Some(7),
            missing: vec![(Offset(5), Offset(8))],
            ..Manifest::default()
        };
        manifest.epochs.assign(LeaderEpoch(2), Offset(3));

        let bytes = manifest.encode().into_bytes();
        assert_eq!(
            Manifest::decode(&[&bytes[..], b"3 4\ncrc32c 1\n"].concat()),
            Some(manifest)
        );
        for bit in 0..bytes.len() * 8 {
            let mut changed = bytes.clone();
            changed[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                [
                    Manifest::decode(&changed),
                    Manifest::decode(&bytes[..bit / 8])
                ],
                [None, None]
            );
        }
    }
}
