//! The memory limit of a query.
use crate::{Environment, Options, Result, error::error};
use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// The maximum size of one value, whatever the limit is.
const MAX_VALUE_BYTES: usize = 1 << 29;
/// Smaller changes are not reported to the environment.
const REPORTED_CHANGE_BYTES: usize = 1 << 20;

/// Accounts for the memory of one query.
pub(crate) struct Memory {
    environment: Arc<dyn Environment>,
    /// The total that the environment was last told.
    reported: AtomicUsize,
    /// The sum of all reservations.
    used: AtomicUsize,
    limit: usize,
    /// The name of the setting for `limit`, for the error message.
    setting: &'static str,
}

impl Memory {
    pub(crate) fn new(environment: Arc<dyn Environment>, options: &Options) -> Self {
        Self {
            environment,
            reported: AtomicUsize::new(0),
            used: AtomicUsize::new(0),
            limit: options.max_memory_bytes,
            setting: options.memory_setting,
        }
    }

    /// Fails unless there is room for this many more bytes. It does not reserve them.
    pub(crate) fn check(&self, bytes: usize) -> Result<()> {
        let Self { limit, setting, .. } = self;
        let total = self.used.load(Relaxed).saturating_add(bytes);
        if total > *limit {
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
            self.memory.used.fetch_add(bytes, Relaxed);
            self.bytes += bytes;
        }
        Ok(())
    }

    /// Raises the reservation to at least this size. It never shrinks.
    pub(super) fn grow_to(&mut self, bytes: usize) -> Result<()> {
        self.grow(bytes.saturating_sub(self.bytes))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.memory.used.fetch_sub(self.bytes, Relaxed);
    }
}
