//! Pure: a set of tables that is small enough for an offset. It has the hashes of their names.

use super::names::TableId;
use crc_fast::{CrcAlgorithm::Crc64Nvme, checksum};
use std::{collections::BTreeSet, fmt};

/// The text of a larger set is one hash of all, which can only be compared.
pub(super) const MAX_LISTED: usize = 500;

#[derive(Clone, Debug, Default)]
pub(super) struct TableSet(BTreeSet<u64>);

pub(super) fn hash(id: &TableId) -> u64 {
    checksum(
        Crc64Nvme,
        format!("{}\0{}", id.namespace, id.name).as_bytes(),
    ) >> 16
}

impl TableSet {
    pub(super) fn of<'a>(ids: impl Iterator<Item = &'a TableId>) -> Self {
        let mut set = Self::default();
        ids.for_each(|id| set.insert(id));
        set
    }

    /// Returns `None` if the text does not list the tables.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut set = Self::default();
        for hash in text.split_terminator(',') {
            set.0.insert(u64::from_str_radix(hash, 16).ok()?);
        }
        Some(set)
    }

    pub(super) fn insert(&mut self, id: &TableId) {
        self.0.insert(hash(id));
    }

    pub(super) fn contains(&self, id: &TableId) -> bool {
        self.0.contains(&hash(id))
    }
}

impl fmt::Display for TableSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.len() > MAX_LISTED {
            return write!(
                f,
                "*{:x}",
                self.0
                    .iter()
                    .fold(0_u64, |sum, hash| sum.wrapping_add(*hash))
            );
        }
        self.0.iter().try_for_each(|hash| write!(f, "{hash:x},"))
    }
}
