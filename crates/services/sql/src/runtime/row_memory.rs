//! The memory that all push queries and pull queries of a server share for rows that their clients
//! have not taken yet.
use host::{files::OsFileSystem, machine};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

pub(crate) const SETTING: &str = "mainstem.sql.select.memory.bytes";
/// Only whole units count, so a small result needs no shared counter, and works while others hold
/// all memory.
const UNIT_BYTES: usize = 1 << 20;

#[derive(Debug)]
pub(crate) struct RowMemory {
    configured_limit: Option<usize>,
    used: AtomicUsize,
}

impl RowMemory {
    pub(crate) fn new(configured_limit: Option<usize>) -> Self {
        Self {
            configured_limit,
            used: AtomicUsize::new(0),
        }
    }

    /// Returns the error of a query for which there is no room.
    pub(crate) fn refusal(&self) -> String {
        format!(
            "The queries of this server must keep more than {} bytes of rows. Select less, try \
             again later, or raise {SETTING}.",
            self.limit()
        )
    }

    /// The limits of a process can change while it runs. Stacks and the allocator map much that
    /// they never use.
    fn limit(&self) -> usize {
        self.configured_limit.unwrap_or_else(|| {
            let of_mappings = machine::mapping_limit(&OsFileSystem).unwrap_or(u64::MAX) / 6;
            usize::try_from(of_mappings.min(machine::memory(&OsFileSystem) / 2))
                .unwrap_or(usize::MAX)
        })
    }
}

/// A part of that memory, until it is dropped.
#[derive(Default)]
pub(crate) struct Reservation {
    bytes: usize,
    /// The memory and its limit, from the first whole unit on.
    source: Option<(Arc<RowMemory>, usize)>,
}

impl Reservation {
    /// Returns `false`, and changes nothing, if there is no room.
    #[inline]
    pub(crate) fn resize(&mut self, memory: &Arc<RowMemory>, bytes: usize) -> bool {
        let bytes = bytes - bytes % UNIT_BYTES;
        bytes == self.bytes || self.change(memory, bytes)
    }

    #[cold]
    fn change(&mut self, memory: &Arc<RowMemory>, bytes: usize) -> bool {
        let limit = self
            .source
            .get_or_insert_with(|| (Arc::clone(memory), memory.limit()))
            .1;
        let changed = |used: usize| {
            (used - self.bytes)
                .checked_add(bytes)
                .filter(|total| *total <= limit.max(used))
        };
        let has_room = memory.used.fetch_update(Relaxed, Relaxed, changed).is_ok();
        if has_room {
            self.bytes = bytes;
        }
        has_room
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some((memory, _)) = &self.source {
            memory.used.fetch_sub(self.bytes, Relaxed);
        }
    }
}
