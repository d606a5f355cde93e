//! The memory limit of a query, and the decision when a step spills.
use crate::{Environment, Options, Result, SpillSpace, error::error};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// The maximum size of one value, whatever the limit is.
const MAX_VALUE_BYTES: usize = 1 << 29;
/// Smaller changes are not reported to the environment.
const REPORTED_CHANGE_BYTES: usize = 1 << 20;

/// Accounts for the memory of one query. Only one thread at a time runs a query, so the counters
/// need no atomic additions.
pub(crate) struct Memory {
    environment: Arc<dyn Environment>,
    /// The total that the environment was last told.
    reported: AtomicUsize,
    /// The sum of all reservations.
    used: AtomicUsize,
    /// The largest that sum has been.
    peak: AtomicUsize,
    /// The bytes that were written to temporary files.
    spilled: AtomicUsize,
    spill_space: Option<Arc<dyn SpillSpace>>,
    limit: usize,
    /// The name of the setting for `limit`, for the error message.
    setting: &'static str,
}

impl Memory {
    pub(crate) fn new(environment: Arc<dyn Environment>, options: &Options) -> Self {
        Self {
            spill_space: environment.spill_space(),
            environment,
            peak: AtomicUsize::new(0),
            spilled: AtomicUsize::new(0),
            reported: AtomicUsize::new(0),
            used: AtomicUsize::new(0),
            limit: options.max_memory_bytes,
            setting: options.memory_setting,
        }
    }

    pub(super) fn limit(&self) -> usize {
        self.limit
    }

    pub(super) fn free_bytes(&self) -> usize {
        self.limit.saturating_sub(self.used.load(Relaxed))
    }

    pub(super) fn peak_bytes(&self) -> usize {
        self.peak.load(Relaxed)
    }

    pub(super) fn spilled_bytes(&self) -> usize {
        self.spilled.load(Relaxed)
    }

    pub(super) fn count_spilled(&self, bytes: usize) {
        self.spilled.fetch_add(bytes, Relaxed);
    }

    pub(super) fn spill_space(&self) -> Option<&dyn SpillSpace> {
        self.spill_space.as_deref()
    }

    /// Whether a step that keeps so many bytes should keep no more.
    ///
    /// A step cannot take memory away from another. So each stops at half of what the others have
    /// left, which leaves room for the next. A quarter of the limit is set aside for what cannot
    /// spill, such as single values and the buffers of files.
    pub(super) fn should_spill(&self, own_bytes: usize) -> bool {
        let Some(space) = &self.spill_space else {
            return false;
        };
        let spare_bytes = self.free_bytes().saturating_sub(self.limit / 4);
        let negligible_bytes = self.limit / 1024;
        own_bytes
            > spare_bytes
                .max(negligible_bytes)
                .min(space.threshold_bytes())
    }

    /// Makes the environment hear of the next large value, even if the last was as large.
    pub(super) fn forget_report(&self) {
        self.reported.store(0, Relaxed);
    }

    /// Fails unless there is room for this many more bytes. It does not reserve them.
    pub(crate) fn check(&self, bytes: usize) -> Result<()> {
        let Self { limit, setting, .. } = self;
        let total = self.used.load(Relaxed).saturating_add(bytes);
        if total > *limit {
            if self.environment.has_fixed_limit() {
                return Err(error!(
                    PROGRAM_LIMIT_EXCEEDED,
                    "a row or a group needs more than {limit} bytes of memory, which is the limit \
                     of this view (a new one takes it from mainstem.sql.adhoc.memory.bytes)"
                ));
            }
            return Err(error!(
                OUT_OF_MEMORY,
                "the query needs more than {limit} bytes of memory ({setting})"
            )
            .with_hint(format!("Select fewer rows or columns, or raise {setting}.")));
        }

        if bytes > MAX_VALUE_BYTES {
            return Err(error!(
                PROGRAM_LIMIT_EXCEEDED,
                "a value has more than {MAX_VALUE_BYTES} bytes"
            ));
        }

        if total.abs_diff(self.reported.load(Relaxed)) >= REPORTED_CHANGE_BYTES {
            self.environment.reserve_memory(total)?;
            self.reported.store(total, Relaxed);
        }
        Ok(())
    }
}

/// Bytes that count as used until this is dropped.
pub(super) struct Reservation {
    memory: Arc<Memory>,
    bytes: usize,
}

impl Reservation {
    pub(super) fn new(memory: &Arc<Memory>) -> Self {
        Self {
            memory: Arc::clone(memory),
            bytes: 0,
        }
    }

    pub(super) fn grow(&mut self, bytes: usize) -> Result<()> {
        if bytes > 0 {
            self.memory.check(bytes)?;
            let used = self.memory.used.load(Relaxed) + bytes;
            self.memory.used.store(used, Relaxed);
            self.memory
                .peak
                .store(used.max(self.memory.peak_bytes()), Relaxed);
            self.bytes += bytes;
        }
        Ok(())
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Gives all bytes back.
    pub(super) fn release(&mut self) {
        if self.bytes > 0 {
            let used = self.memory.used.load(Relaxed) - std::mem::take(&mut self.bytes);
            self.memory.used.store(used, Relaxed);
        }
    }

    /// Raises the reservation to at least this size. It never shrinks.
    pub(super) fn grow_to(&mut self, bytes: usize) -> Result<()> {
        self.grow(bytes.saturating_sub(self.bytes))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}
